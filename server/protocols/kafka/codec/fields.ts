/**
 * The schema-driven encoder and decoder for all Kafka messages (see schema.ts). The encoding depends on the version:
 *
 * | type            | non-flexible versions         | flexible versions              |
 * | --------------- | ----------------------------- | ------------------------------ |
 * | string          | int16 length, UTF-8           | unsigned length + 1, UTF-8     |
 * | bytes, records  | int32 length, bytes           | unsigned length + 1, bytes     |
 * | array           | int32 count, elements         | unsigned count + 1, elements   |
 * | null of these   | length or count -1            | 0                              |
 * | struct          | fields                        | fields, tagged fields          |
 * | nullable struct | int8 1 and the struct, or -1  | the same                       |
 *
 * Tagged fields (KIP-482) are an unsigned count, then an unsigned tag, an unsigned length and a value for each field.
 * The decoder skips unknown tags. The encoder writes only the tagged fields that have a value.
 *
 * @module
 */

import { concatBytes, MalformedError } from "../../../../world/mod.ts";
import type { Decoded, Encodable, Fields, FieldType, Scalar } from "./schema.ts";
import { type WireReader, WireWriter } from "./wire.ts";

/**
 * Maximum number of array elements in one message, across all arrays. A decoded element is many times larger than its
 * encoding, so the message size alone doesn't bound memory. The limit exceeds the number of partitions in a cluster.
 */
export const ELEMENTS_MAX = 100_000;
/** Maximum string length, in bytes. As in Kafka, it also applies to compact strings. */
export const STRING_BYTES_MAX = 0x7fff;

/** Number of elements that are encoded or decoded between yields. Each takes about a microsecond. */
export const ELEMENTS_PER_STEP = 2000;
/** Maximum array nesting depth at which the codec yields. This covers topics and their partitions. */
const STEPPED_DEPTH = 2;
/** Maximum string length for which a loop is faster than `TextEncoder`. */
const SHORT_TEXT_MAX = 50;
const ZERO_UUID = "00000000-0000-0000-0000-000000000000";
const NO_BYTES: Readonly<Uint8Array> = new Uint8Array(0);
/** Default values for fields whose schema specifies none. Types that aren't listed default to 0. */
const EMPTY: { readonly [Type in Scalar]?: unknown } = {
  bool: false,
  id64: 0n,
  uuid: ZERO_UUID,
  string: "",
  bytes: NO_BYTES,
  records: NO_BYTES,
};
const ENCODER = new TextEncoder();

/** A computation that yields wherever it can be suspended to let other work run. */
export type Steps<T> = Generator<void, T, void>;

/** Runs all steps synchronously and returns the result. */
export function runSync<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** The API version, which determines a message's encoding together with its schema. */
export interface MessageVersion {
  readonly version: number;
  readonly isFlexible: boolean;
}

/** A schema, normalized for fast traversal. */
export type Layout = readonly FieldLayout[];

/** One field of a {@link Layout}. */
export interface FieldLayout {
  readonly name: string;
  readonly type: TypeLayout;
  readonly since: number;
  readonly until: number;
  readonly nullableSince: number;
  /** The tag, or -1 if the field is not tagged. */
  readonly tag: number;
  /** The value to use if the field is absent. */
  readonly missing: unknown;
}

type TypeLayout = Scalar | { readonly element: TypeLayout } | { readonly struct: Layout };

/** Normalizes a schema for {@link decodeFieldsInSteps} and {@link encodeFieldsInSteps}. */
export function layoutOf(fields: Fields): Layout {
  return Object.entries(fields).map(([name, field]): FieldLayout => {
    const options = typeof field === "object" && "type" in field ? field : { type: field };
    const type = typeLayoutOf(options.type);
    return {
      name,
      type,
      since: options.since ?? 0,
      until: options.until ?? Infinity,
      nullableSince: options.nullable ?? Infinity,
      tag: options.tag ?? -1,
      missing: options.default === undefined ? emptyValue(type) : options.default,
    };
  });
}

function typeLayoutOf(type: FieldType): TypeLayout {
  if (typeof type === "string") return type;
  if (isArrayType(type)) return { element: typeLayoutOf(type[0]) };
  return { struct: layoutOf(type) };
}

function isArrayType(type: FieldType): type is readonly [FieldType] {
  return Array.isArray(type);
}

/** Returns the value of an absent field whose schema specifies no default. */
function emptyValue(type: TypeLayout): unknown {
  if (typeof type === "object") {
    if ("element" in type) return [];
    return Object.fromEntries(type.struct.map(({ missing, name }) => [name, missing]));
  }
  return EMPTY[type] ?? 0;
}

/**
 * Decodes one message. `bytes` and `records` fields are views of the reader's buffer. Fields that are absent in this
 * version get their default values.
 *
 * @throws {MalformedError}
 */
export function decodeFieldsInSteps<F extends Fields>(
  layout: Layout,
  reader: WireReader,
  version: MessageVersion,
): Steps<Decoded<F>> {
  return new FieldsDecoder(reader, version).steps(layout, STEPPED_DEPTH) as Steps<Decoded<F>>;
}

class FieldsDecoder {
  readonly #reader: WireReader;
  readonly #version: number;
  readonly #isFlexible: boolean;
  #elements = 0;
  #stepped = 0;

  constructor(reader: WireReader, { version, isFlexible }: MessageVersion) {
    this.#reader = reader;
    this.#version = version;
    this.#isFlexible = isFlexible;
  }

  /** Like {@link struct}, but yields between array elements. */
  *steps(layout: Layout, depth: number): Steps<Record<string, unknown>> {
    const values: Record<string, unknown> = {};
    for (const field of layout) {
      const { name, type } = field;
      if (field.tag >= 0 || !isInVersion(field, this.#version)) values[name] = field.missing;
      else if (!isArray(type)) values[name] = this.#field(field);
      else {
        const { element } = type;
        const inner = depth > 1 ? structWithArrays(element) : null;
        const count = this.#count();
        const items: unknown[] = [];
        while (items.length < count) {
          items.push(inner ? yield* this.steps(inner, depth - 1) : this.#element(element));
          if (++this.#stepped % ELEMENTS_PER_STEP === 0) yield;
        }
        values[name] = count < 0 ? this.#null(field) : items;
      }
    }
    if (this.#isFlexible) this.#taggedFields(layout, values);
    return values;
  }

  struct(layout: Layout): Record<string, unknown> {
    const values: Record<string, unknown> = {};
    for (const field of layout) {
      const isPresent = field.tag < 0 && isInVersion(field, this.#version);
      values[field.name] = isPresent ? this.#field(field) : field.missing;
    }
    if (this.#isFlexible) this.#taggedFields(layout, values);
    return values;
  }

  #taggedFields(layout: Layout, values: Record<string, unknown>): void {
    const reader = this.#reader;
    for (let left = reader.unsigned(); left > 0; left--) {
      const tag = reader.unsigned();
      const length = reader.unsigned();
      const field = layout.find((each) => each.tag === tag && isInVersion(each, this.#version));
      if (field === undefined) reader.raw(length);
      else values[field.name] = this.#field(field);
    }
  }

  #field(field: FieldLayout): unknown {
    const { type, nullableSince } = field;
    if (this.#version >= nullableSince && isStruct(type) && this.#reader.int8() < 0) return null;
    return this.#value(type) ?? this.#null(field);
  }

  #null({ name, nullableSince }: FieldLayout): null {
    if (this.#version >= nullableSince) return null;
    throw new MalformedError(`Non-nullable field "${name}" is null near byte ${this.#reader.at}.`);
  }

  #value(type: TypeLayout): unknown {
    const reader = this.#reader;
    if (typeof type === "object") {
      return "element" in type ? this.#array(type.element) : this.struct(type.struct);
    }
    switch (type) {
      case "string": {
        const length = this.#length(true);
        if (length > STRING_BYTES_MAX) {
          throw new MalformedError(
            `String of ${length} bytes exceeds the limit of ${STRING_BYTES_MAX}.`,
          );
        }
        return length < 0 ? null : reader.text(length);
      }
      case "bytes":
      case "records": {
        const length = this.#length(false);
        return length < 0 ? null : reader.raw(length);
      }
      default:
        return reader[type]();
    }
  }

  /** Grows the array as elements are decoded, because the count is untrusted. */
  #array(element: TypeLayout): unknown[] | null {
    const count = this.#count();
    if (count < 0) return null;
    const values: unknown[] = [];
    while (values.length < count) values.push(this.#element(element));
    return values;
  }

  /** Reads an array's element count, or -1 for null. */
  #count(): number {
    const count = this.#length(false);
    this.#elements += Math.max(0, count);
    if (this.#elements <= ELEMENTS_MAX) return count;
    throw new MalformedError(`Message exceeds the limit of ${ELEMENTS_MAX} array elements.`);
  }

  #element(type: TypeLayout): unknown {
    const value = this.#value(type);
    if (value !== null) return value;
    throw new MalformedError(`Null array element near byte ${this.#reader.at}.`);
  }

  /** Reads a length or a count, or -1 for null. */
  #length(isShort: boolean): number {
    const reader = this.#reader;
    if (this.#isFlexible) return reader.unsigned() - 1;
    const length = isShort ? reader.int16() : reader.int32();
    if (length < -1) throw new MalformedError(`Invalid length ${length} near byte ${reader.at}.`);
    return length;
  }
}

/**
 * Encodes one message, omitting fields that are absent in this version. A null in a non-nullable field becomes an empty
 * value, and an oversized string is truncated. A response must not fail because the client is old or sent a long name.
 */
export function encodeFieldsInSteps<F extends Fields>(
  layout: Layout,
  value: Encodable<F>,
  writer: WireWriter,
  version: MessageVersion,
): Steps<void> {
  return new FieldsEncoder(writer, version).steps(layout, value as Values, STEPPED_DEPTH);
}

type Values = Readonly<Record<string, unknown>>;

/** An array of structs that is encoded as it grows. A million elements then need no objects, and no large buffer. */
export class EncodedArray<F extends Fields> {
  count = 0;
  lengthBytes = 0;
  readonly #layout: Layout;
  readonly #writer = new WireWriter();
  readonly #encoder: FieldsEncoder;
  readonly #parts: Uint8Array[] = [];

  constructor(element: F, version: MessageVersion) {
    this.#layout = layoutOf(element);
    this.#encoder = new FieldsEncoder(this.#writer, version);
  }

  get parts(): readonly Uint8Array[] {
    this.#closePart();
    return this.#parts;
  }

  push(element: Encodable<F>): void {
    const before = this.#writer.lengthBytes;
    this.#encoder.struct(this.#layout, element as Values);
    this.lengthBytes += this.#writer.lengthBytes - before;
    if (++this.count % ELEMENTS_PER_STEP === 0) this.#closePart();
  }

  #closePart(): void {
    this.#parts.push(concatBytes(this.#writer.parts()));
    this.#writer.clear();
  }
}

class FieldsEncoder {
  readonly #writer: WireWriter;
  readonly #version: MessageVersion;
  #stepped = 0;

  constructor(writer: WireWriter, version: MessageVersion) {
    this.#writer = writer;
    this.#version = version;
  }

  /** Like {@link struct}, but yields between array elements. */
  *steps(layout: Layout, values: Values, depth: number): Steps<void> {
    for (const field of layout) {
      if (field.tag >= 0 || !isInVersion(field, this.#version.version)) continue;
      const value = values[field.name];
      if (value instanceof EncodedArray) {
        this.#length(value.count, false);
        for (const part of value.parts) this.#writer.raw(part);
        continue;
      }
      if (!isArray(field.type) || !Array.isArray(value)) {
        this.#field(field, value === undefined ? field.missing : value);
        continue;
      }
      const { element } = field.type;
      const inner = depth > 1 ? structWithArrays(element) : null;
      this.#length(value.length, false);
      for (const item of value) {
        if (inner) yield* this.steps(inner, item, depth - 1);
        else this.#value(element, item);
        if (++this.#stepped % ELEMENTS_PER_STEP === 0) yield;
      }
    }
    if (this.#version.isFlexible) this.#taggedFields(layout, values);
  }

  struct(layout: Layout, values: Values): void {
    for (const field of layout) {
      if (field.tag >= 0 || !isInVersion(field, this.#version.version)) continue;
      const value = values[field.name];
      this.#field(field, value === undefined ? field.missing : value);
    }
    if (this.#version.isFlexible) this.#taggedFields(layout, values);
  }

  /** Writes the tagged fields that have a value. */
  #taggedFields(layout: Layout, values: Values): void {
    if ((layout.at(-1)?.tag ?? -1) < 0) return this.#writer.unsigned(0);
    const tagged = layout.filter((field) =>
      field.tag >= 0 && isInVersion(field, this.#version.version) &&
      values[field.name] !== undefined
    );
    this.#writer.unsigned(tagged.length);
    for (const field of tagged) {
      const inner = new WireWriter();
      new FieldsEncoder(inner, this.#version).#field(field, values[field.name]);
      const encoded = concatBytes(inner.parts());
      this.#writer.unsigned(field.tag);
      this.#writer.unsigned(encoded.length);
      this.#writer.raw(encoded);
    }
  }

  #field({ type, nullableSince }: FieldLayout, value: unknown): void {
    const isNullAllowed = this.#version.version >= nullableSince;
    if (isNullAllowed && isStruct(type)) {
      this.#writer.int8(value === null ? -1 : 1);
      if (value === null) return;
    }
    this.#value(type, value === null && !isNullAllowed ? emptyValue(type) : value);
  }

  #value(type: TypeLayout, value: unknown): void {
    if (typeof type === "object") {
      if ("element" in type) this.#array(type.element, value as readonly unknown[] | null);
      else this.struct(type.struct, value as Values);
      return;
    }
    switch (type) {
      case "string":
        this.#string(value as string | null);
        break;
      case "bytes":
        this.#bytes(value as Uint8Array | null, false);
        break;
      case "records":
        this.#records(value as Uint8Array | readonly Uint8Array[] | null);
        break;
      default:
        // Unchecked cast: schema.ts guarantees that the value matches the writer method for its type.
        (this.#writer[type] as (value: unknown) => void).call(this.#writer, value);
    }
  }

  #array(element: TypeLayout, values: readonly unknown[] | null): void {
    this.#length(values === null ? -1 : values.length, false);
    for (const value of values ?? []) this.#value(element, value);
  }

  /** Has a fast path for short ASCII names, which are the common case and slow in `TextEncoder`. */
  #string(text: string | null): void {
    if (text === null || !isShortAscii(text)) {
      return this.#bytes(text === null ? null : utf8Of(text), true);
    }
    this.#length(text.length, true);
    for (let index = 0; index < text.length; index++) this.#writer.int8(text.charCodeAt(index));
  }

  #records(records: Uint8Array | readonly Uint8Array[] | null): void {
    if (records === null || records instanceof Uint8Array) return this.#bytes(records, false);
    this.#length(records.reduce((sum, batch) => sum + batch.length, 0), false);
    for (const batch of records) this.#writer.raw(batch);
  }

  #bytes(bytes: Uint8Array | null, isShort: boolean): void {
    this.#length(bytes === null ? -1 : bytes.length, isShort);
    if (bytes !== null) this.#writer.raw(bytes);
  }

  #length(length: number, isShort: boolean): void {
    if (this.#version.isFlexible) this.#writer.unsigned(length + 1);
    else if (isShort) this.#writer.int16(length);
    else this.#writer.int32(length);
  }
}

function isArray(type: TypeLayout): type is { readonly element: TypeLayout } {
  return typeof type === "object" && "element" in type;
}

function structWithArrays(type: TypeLayout): Layout | null {
  if (typeof type !== "object" || isArray(type)) return null;
  return type.struct.some((field) => isArray(field.type)) ? type.struct : null;
}

function isStruct(type: TypeLayout): boolean {
  return typeof type === "object" && "struct" in type;
}

function isInVersion(field: FieldLayout, version: number): boolean {
  return version >= field.since && version <= field.until;
}

function isShortAscii(text: string): boolean {
  if (text.length > SHORT_TEXT_MAX) return false;
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) > 127) return false;
  return true;
}

/** Encodes a string as UTF-8, truncated at a character boundary to {@link STRING_BYTES_MAX}. */
function utf8Of(text: string): Uint8Array {
  if (3 * text.length <= STRING_BYTES_MAX) return ENCODER.encode(text);
  const bytes = new Uint8Array(STRING_BYTES_MAX);
  return bytes.subarray(0, ENCODER.encodeInto(text, bytes).written);
}

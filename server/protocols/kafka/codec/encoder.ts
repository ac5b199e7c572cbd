/**
 * Encodes all Kafka messages by their schemas. `layout.ts` shows the bytes.
 *
 * @module
 */

import { concatBytes, runSync, type Steps } from "../../../../world/mod.ts";
import {
  ELEMENTS_PER_STEP,
  END_OF_ELEMENT,
  generatedFunctions,
  type Scope,
} from "./generated_code.ts";
import {
  emptyValue,
  type FieldLayout,
  isInVersion,
  isStruct,
  type Layout,
  type MessageVersion,
  STRING_BYTES_MAX,
  type TypeLayout,
} from "./layout.ts";
import type { Encodable, Fields } from "./schema.ts";
import { lengthOf, WireWriter } from "../../../../wire/kafka_types.ts";

/** Maximum string length for which a loop is faster than `TextEncoder`. */
const SHORT_TEXT_MAX = 50;
const ENCODER = new TextEncoder();

/**
 * Encodes one message, omitting fields that are absent in this version. A null in a non-nullable
 * field becomes an empty value, and an oversized string is truncated. A response must not fail
 * because the client is old or sent a long name.
 */
export function encodeFieldsInSteps<F extends Fields>(
  fields: F,
  value: Encodable<F>,
  writer: WireWriter,
  version: MessageVersion,
): Steps<void> {
  return encoderOf(fields, version)(value, new SizedWriter(writer, version.isFlexible));
}

const encoderOf = generatedFunctions<(message: unknown, sized: SizedWriter) => Steps<void>>((
  layout,
  scope,
) => `function* encode(message, sized) {
      let stepped = 0;
      ${structCode(layout, { scope, source: "message" })}
    }`);

/** The variable whose value the generated statements write. */
interface Operand {
  readonly scope: Scope;
  readonly source: string;
}

function structCode(layout: Layout, operand: Operand): string {
  const { scope, source } = operand;
  let writes = "";
  let tagCount = "0";
  let tags = "";
  for (const field of layout.filter((each) => isInVersion(each, scope.version))) {
    const write = fieldCode(field, operand);
    const isSet = `(${source}.${field.name} !== undefined)`;
    if (field.tag < 0) writes += write;
    else {
      tagCount += ` + ${isSet}`;
      tags += `if ${isSet} { const end = sized.beginTagged(${field.tag}); ${write} end(); }`;
    }
  }
  return scope.isFlexible ? `${writes} sized.writer.unsigned(${tagCount}); ${tags}` : writes;
}

function fieldCode(
  { missing, name, nullableSince, type }: FieldLayout,
  { scope, source }: Operand,
): string {
  const value = scope.variable();
  const write = valueCode(type, { scope, source: value });
  const load = `let { ${name}: ${value} = ${scope.constant(missing)} } = ${source};`;
  if (scope.version < nullableSince) {
    return `${load} ${value} ??= ${scope.constant(emptyValue(type))}; ${write}`;
  }
  if (!isStruct(type)) return load + write;
  return `${load} sized.writer.int8(${value} ? 1 : -1); if (${value}) { ${write} }`;
}

function valueCode(type: TypeLayout, { scope, source }: Operand): string {
  if (type === "string" || type === "bytes" || type === "records") {
    return `sized.${type}(${source});`;
  }
  if (typeof type === "string") return `sized.writer.${type}(${source});`;
  if ("struct" in type) return structCode(type.struct, { scope, source });
  const element = scope.variable();
  return `for (let index = 0, count = sized.beginArray(${source}); index < count; index++) {
    const ${element} = ${source}[index];
    ${valueCode(type.element, { scope, source: element })}
    ${END_OF_ELEMENT}
  }`;
}

/**
 * An array of structs that is encoded as it grows. A million elements then need no objects, and no
 * large buffer.
 */
export class EncodedArray<F extends Fields> {
  count = 0;
  lengthBytes = 0;
  readonly #element: F;
  readonly #writer = new WireWriter();
  readonly #version: MessageVersion;
  readonly #parts: Uint8Array[] = [];

  constructor(element: F, version: MessageVersion) {
    this.#element = element;
    this.#version = version;
  }

  get parts(): readonly Uint8Array[] {
    this.#closePart();
    return this.#parts;
  }

  push(element: Encodable<F>): void {
    const before = this.#writer.lengthBytes;
    runSync(encodeFieldsInSteps(this.#element, element, this.#writer, this.#version));
    this.lengthBytes += this.#writer.lengthBytes - before;
    if (++this.count % ELEMENTS_PER_STEP === 0) this.#closePart();
  }

  #closePart(): void {
    this.#parts.push(concatBytes(this.#writer.parts()));
    this.#writer.clear();
  }
}

/** Writes the types that begin with a length. Called by the generated code. */
class SizedWriter {
  readonly #isFlexible: boolean;

  constructor(public writer: WireWriter, isFlexible: boolean) {
    this.#isFlexible = isFlexible;
  }

  /** Writes the count, and returns the number of elements that are left to write. */
  beginArray(values: readonly unknown[] | EncodedArray<Fields> | null): number {
    if (values instanceof EncodedArray) {
      this.#length(values.count, false);
      for (const part of values.parts) this.writer.raw(part);
      return 0;
    }
    this.#length(values?.length ?? -1, false);
    return values?.length ?? 0;
  }

  /** Collects the following writes. The returned function writes them as a tagged field. */
  beginTagged(tag: number): () => void {
    const outer = this.writer;
    const inner = new WireWriter();
    this.writer = inner;
    return () => {
      this.writer = outer;
      outer.unsigned(tag);
      outer.unsigned(inner.lengthBytes);
      for (const part of inner.parts()) outer.raw(part);
    };
  }

  /** Has a fast path for short ASCII names, which are the common case and slow in `TextEncoder`. */
  string(text: string | null): void {
    if (text === null || !isShortAscii(text)) {
      return this.bytes(text === null ? null : utf8Of(text), true);
    }
    this.#length(text.length, true);
    for (let index = 0; index < text.length; index++) this.writer.int8(text.charCodeAt(index));
  }

  records(records: Uint8Array | readonly Uint8Array[] | null): void {
    if (records === null || records instanceof Uint8Array) return this.bytes(records);
    this.#length(lengthOf(records), false);
    for (const batch of records) this.writer.raw(batch);
  }

  bytes(bytes: Uint8Array | null, isShort = false): void {
    this.#length(bytes === null ? -1 : bytes.length, isShort);
    if (bytes !== null) this.writer.raw(bytes);
  }

  #length(length: number, isShort: boolean): void {
    if (this.#isFlexible) this.writer.unsigned(length + 1);
    else if (isShort) this.writer.int16(length);
    else this.writer.int32(length);
  }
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

/**
 * Avro. `avsc` parses schemas, and reads and writes the binary encoding. This module maps its
 * values to plain JSON, in which a union has a wrapper only to tell records apart.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import avro from "avsc";
import { decimalFrom, parseExactJson } from "../../../world/exact_json.ts";
import { type Scalar, scalarOf, type ScalarSchema } from "./avro_scalars.ts";
import { isNumber } from "./numbers.ts";
import type { Codec, SchemaSource } from "./types.ts";

type Schema = string | Schema[] | ComplexSchema;
interface ComplexSchema extends ScalarSchema {
  readonly fields?: readonly { name: string; type: Schema; default?: unknown }[];
  readonly items?: Schema;
  readonly values?: Schema;
}
type Members = Record<string, unknown>;

/** Converts the values of one type. */
interface Mapping {
  print(value: unknown): string;
  /** A field's default has Avro's own notation for bytes. */
  parse(json: unknown, at: { path: string; isDefault?: boolean }): unknown;
}

/** The library's cursor in a payload. */
interface Tap {
  readonly buf: Uint8Array;
  pos: number;
  itemsLeft?: number;
  readLong(): number;
}

/**
 * Number of items that a payload may have in addition to one per byte. Nulls and empty records take
 * no bytes.
 */
const FREE_ITEMS_MAX = 10_000;

const LONG = avro.types.LongType.__with({
  fromBuffer: (bytes: Buffer) => bytes.readBigInt64LE(),
  toBuffer: (value: bigint) => Buffer.from(BigInt64Array.of(value).buffer),
  isValid: (value: unknown) => typeof value === "bigint" && BigInt.asIntN(64, value) === value,
  fromJSON: BigInt,
  toJSON: Number,
  compare: (a: bigint, b: bigint) => Math.sign(Number(a - b)),
});

// The library allocates a buffer for each exact long, which only large values need.
const READ_EXACT_LONG = Reflect.get(LONG, "_read");
Reflect.set(Object.getPrototypeOf(LONG), "_read", (tap: Tap) => {
  const { pos } = tap;
  const value = tap.readLong();
  if (Math.abs(value) < 2 ** 51) return BigInt(value);
  tap.pos = pos;
  return READ_EXACT_LONG.call(LONG, tap);
});

// Patch `avsc` to reject an array or a map that claims more items than its payload can hold. The
// library trusts that count, so a few bytes could exhaust the time or memory of the sandbox
// process, which would then have to be restarted.
for (
  const [{ prototype }, member] of [
    [avro.types.ArrayType, "itemsType"],
    [avro.types.MapType, "valuesType"],
  ] as const
) {
  const read = Reflect.get(prototype, "_read");
  Reflect.set(
    prototype,
    "_read",
    function (this: Record<string, { _read(tap: Tap): unknown }>, tap: Tap) {
      const { pos } = tap;
      const require = (count: number) => {
        if (count <= (tap.itemsLeft ??= tap.buf.length + FREE_ITEMS_MAX)) return;
        throw new Error(
          `an array or a map claims more items than ${tap.buf.length} bytes can hold`,
        );
      };
      require(Math.abs(tap.readLong()));
      tap.pos = pos;
      const _read = () => {
        require(1);
        tap.itemsLeft!--;
        return this[member]!._read(tap);
      };
      return read.call({ [member]: { _read } }, tap);
    },
  );
}

/** Parses an Avro schema. */
export function avroCodec({ references, text }: SchemaSource): Codec {
  const registry: Record<string, avro.Type> = Object.assign(Object.create(null), { long: LONG });
  const mappings = new Map<avro.Type, Mapping>();
  const definitions = new Map<string, string>();
  const typeHook = (schema: unknown, outer: { namespace?: string }) => {
    const { name, namespace = outer.namespace, ...rest } =
      (typeof schema === "string" ? { type: schema } : schema) as Record<string, string>;
    if (rest.type === "long") return LONG;
    // As in Java, a name that its namespace lacks may be that of a type without a namespace.
    if (name === undefined) return registry[`${namespace}.${rest.type}`] ?? registry[rest.type!];
    // References may each embed the same type.
    const fullName = namespace && !name.includes(".") ? `${namespace}.${name}` : name;
    const text = JSON.stringify(rest);
    return definitions.getOrInsert(fullName, text) === text ? registry[fullName] : undefined;
  };
  const parse = (text: string) => {
    // The library refuses defaults and sort orders that other implementations accept.
    const schema = JSON.parse(
      text,
      (name, value) =>
        name === "default" || name === "order"
          ? undefined
          : typeof value === "string"
          ? identifierOf(value)
          : value,
    );
    const type = avro.Type.forSchema(schema, {
      registry,
      typeHook,
      wrapUnions: true,
      omitRecordMethods: true,
    });
    return { type, mapping: mappingOf(parseExactJson(text) as Schema, type, mappings) };
  };
  for (const text of new Set(references.map(({ text }) => text))) parse(text);
  const { mapping, type } = parse(text);
  // Confluent's serializers omit the length if the entire value is bytes.
  const isBytes = type.typeName === "bytes";
  return {
    decode: (payload) =>
      mapping.print(
        isBytes
          ? payload
          : type.fromBuffer(Buffer.from(payload.buffer, payload.byteOffset, payload.length)),
      ),
    encode: (json) => {
      const value = mapping.parse(parseExactJson(json), { path: "$" });
      return isBytes ? value as Buffer : type.toBuffer(value);
    },
  };
}

/**
 * The library turns names into code, so it refuses these characters. Other implementations accept
 * them.
 */
function identifierOf(name: string): string {
  return name.replace(/[-$ \P{ASCII}]|(?<=^|\.)\d/gu, (char) => `_u${char.codePointAt(0)}_`);
}

/** @param named The mappings of the named types so far. A type's definition precedes its uses. */
function mappingOf(source: Schema, type: avro.Type, named: Map<avro.Type, Mapping>): Mapping {
  if (named.has(type)) return named.get(type)!;
  if (Array.isArray(source)) {
    const { types } = type as avro.types.WrappedUnionType;
    const objects = types.filter(({ typeName }) => typeName === "record" || typeName === "map");
    return unionOf(
      new Map(types.map((each, i) => [each.branchName!, mappingOf(source[i]!, each, named)])),
      objects.length > 1 ? objects.map(({ branchName }) => branchName!) : [],
    );
  }
  const schema: ComplexSchema = typeof source === "string" ? { type: source } : source;
  if (typeof schema.type !== "string") return mappingOf(schema.type, type, named);
  if (type instanceof avro.types.RecordType) return recordOf(schema, type, named);
  if (type instanceof avro.types.ArrayType) {
    const items = mappingOf(schema.items!, type.itemsType, named);
    return {
      print: (values: unknown[]) => `[${values.map((value) => items.print(value)).join()}]`,
      parse: (json, at) =>
        Array.isArray(json)
          ? json.map((item, i) => items.parse(item, { ...at, path: `${at.path}.${i}` }))
          : mismatch(at, "an array"),
    };
  }
  if (type instanceof avro.types.MapType) {
    const values = mappingOf(schema.values!, type.valuesType as avro.Type, named);
    return {
      print: (map: Members) => {
        const members = Object.entries(map).map(([key, value]) =>
          `${JSON.stringify(key)}:${values.print(value)}`
        );
        return `{${members.join()}}`;
      },
      parse: (json, at) =>
        Object.fromEntries(
          Object.entries(membersOf(json, at)).map((
            [key, value],
          ) => [key, values.parse(value, { ...at, path: `${at.path}.${key}` })]),
        ),
    };
  }
  const mapping = scalarMappingOf(schema, type);
  if (type.name) named.set(type, mapping);
  return mapping;
}

function scalarMappingOf(schema: ScalarSchema, type: avro.Type): Mapping {
  const { expected, parse, print } = type instanceof avro.types.EnumType
    ? enumOf(schema.symbols!)
    : scalarOf(schema);
  const isBinary = ["bytes", "fixed"].includes(schema.type);
  return {
    print,
    parse: (json, at) => {
      try {
        const value = at.isDefault && isBinary
          ? Buffer.from(json as string, "latin1")
          : parse(json);
        if (value !== undefined && type.isValid(value)) return value;
      } catch {
        // The error below names the field.
      }
      return mismatch(at, `${expected}, but got ${JSON.stringify(json).slice(0, 60)}`);
    },
  };
}

function enumOf(symbols: readonly string[]): Scalar {
  const texts = new Map(symbols.map((symbol) => [identifierOf(symbol), JSON.stringify(symbol)]));
  return {
    expected: `one of ${symbols.join(", ")}`,
    print: (value: string) => texts.get(value)!,
    parse: (json: string) => symbols.includes(json) ? identifierOf(json) : undefined,
  };
}

function recordOf(
  schema: ComplexSchema,
  type: avro.types.RecordType,
  named: Map<avro.Type, Mapping>,
): Mapping {
  named.set(type, {
    print: (record: Members) => {
      let text = "{";
      for (const { identifier, label, mapping } of fields) {
        text += label + mapping.print(record[identifier]);
      }
      return `${text}}`;
    },
    parse: (json, at) => {
      const members = membersOf(json, at);
      const names = fields.map(({ name }) => name);
      const unknown = Object.keys(members).find((name) => !names.includes(name));
      if (unknown !== undefined) {
        mismatch({ path: `${at.path}.${unknown}` }, `one of the fields ${names.join(", ")}`);
      }
      return Object.fromEntries(fields.map(({ default: byDefault, identifier, mapping, name }) => {
        const path = `${at.path}.${name}`;
        if (Object.hasOwn(members, name)) {
          return [identifier, mapping.parse(members[name], { ...at, path })];
        }
        if (byDefault === undefined) {
          mismatch({ path }, "a value, because the field has no default");
        }
        return [identifier, mapping.parse(byDefault, { isDefault: true, path })];
      }));
    },
  });
  const fields = schema.fields!.map((field, i) => ({
    name: field.name,
    identifier: type.fields[i]!.name,
    default: field.default,
    label: `${i === 0 ? "" : ","}"${field.name}":`,
    mapping: mappingOf(field.type, type.fields[i]!.type, named),
  }));
  return named.get(type)!;
}

/**
 * It encodes with the first branch that fits, if possible without rounding. Avro's notation
 * `{"BRANCH": VALUE}` selects another. The branches in `wrapped` are shown in that notation.
 */
function unionOf(branches: ReadonlyMap<string, Mapping>, wrapped: readonly string[]): Mapping {
  const original = (name: string) =>
    name.replace(/_u(\d+)_/g, (_, code) => String.fromCodePoint(Number(code)));
  const labels = new Map(wrapped.map((name) => [name, JSON.stringify(original(name))]));
  return {
    print: (value: Members | null) => {
      if (value === null) return "null";
      const name = Object.keys(value)[0]!;
      const text = branches.get(name)!.print(value[name]);
      return labels.has(name) ? `{${labels.get(name)}:${text}}` : text;
    },
    parse: (json, at) => {
      if (json === null && branches.has("null")) return null;
      const members = typeof json === "object" ? Object.entries(json ?? {}) : [];
      const errors = new Set<string>();
      let rounded: Members | undefined;
      const tries = branches.keys().map((name) => [name, json] as const).toArray();
      if (members.length === 1) {
        const named = [identifierOf(members[0]![0]), members[0]![1]] as const;
        tries.splice(labels.has(named[0]) ? 0 : tries.length, 0, named);
      }
      for (const [name, value] of tries) {
        try {
          const branch = branches.get(name);
          if (name === "null" || branch === undefined) continue;
          const parsed = branch.parse(value, at);
          const isFloat = isNumber(value) && (name === "float" || name === "double");
          if (
            !isFloat ||
            decimalFrom(branch.print(parsed))!.digits === decimalFrom(`${value}`)!.digits
          ) return { [name]: parsed };
          if (rounded === undefined || name === "double") rounded = { [name]: parsed };
        } catch (error) {
          if (error instanceof RangeError) throw error;
          errors.add((error as Error).message);
        }
      }
      if (rounded) return rounded;
      throw new Error([...errors].join("; or ") || `${at.path}: expected null`);
    },
  };
}

function membersOf(json: unknown, at: { path: string }): Members {
  const isObject = typeof json === "object" && json !== null && !Array.isArray(json) &&
    !isNumber(json);
  return isObject ? json as Members : mismatch(at, "an object");
}

function mismatch({ path }: { path: string }, expected: string): never {
  throw new Error(`${path}: expected ${expected}`);
}

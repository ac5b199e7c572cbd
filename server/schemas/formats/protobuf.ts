/**
 * Protobuf, by `protobufjs`. The JSON is ProtoJSON, adapted for searches: fields have their
 * declared names, zero values are present, and 64-bit integers and Confluent's decimals are
 * numbers.
 *
 * A payload begins with the path to its message in the file: a count and the indexes, as zigzag
 * varints. A count of 0 selects the first message.
 *
 * @module
 */

import protobuf from "protobufjs";
import descriptors from "protobufjs/google/protobuf/descriptor.json" with { type: "json" };
import protojson from "protobufjs/ext/protojson.js";
import { decimalFrom, ExactNumber, parseExactJson } from "../../../world/exact_json.ts";
import { decimalBytes, decimalText, isNumber, shortFloat, unscaledOf } from "./numbers.ts";
import { builtInImport } from "./protobuf_imports.ts";
import type { Codec, SchemaSource } from "./types.ts";

type Members = Record<string, unknown>;

const DECIMAL = ".confluent.type.Decimal";
const DESCRIPTOR_FIELD = /google\.protobuf\.\w*Descriptor\w*\s/;
const TIME_TYPES = ["Duration", "Timestamp"] as const;

/**
 * Stands in for an `Any`'s type if the schema lacks it. Its JSON is `value`, with the bytes in
 * Base64.
 */
const OPAQUE: protobuf.Type = Object.create(
  protobuf.Root.fromJSON(protobuf.common.get("google/protobuf/wrappers.proto")!).lookupType(
    "BytesValue",
  ),
  {
    decode: { value: (value: Uint8Array) => ({ value }) },
    encode: { value: ({ value = [] }) => ({ finish: () => value }) },
  },
);

/** Parses a `.proto` file. */
export function protobufCodec(source: SchemaSource): Codec {
  const codec = codecOf(load(source));
  let withPlainTimes: Codec | undefined;
  return {
    encode: codec.encode,
    decode(payload) {
      try {
        return codec.decode(payload);
      } catch (error) {
        const { message } = error as Error;
        if (!TIME_TYPES.some((name) => message.startsWith(`google.protobuf.${name} `))) throw error;
        withPlainTimes ??= plainTimesCodecOf(source);
        return withPlainTimes.decode(payload);
      }
    },
  };
}

/**
 * Returns a codec that shows Protobuf's time types as plain `seconds` and `nanos`. It is the
 * fallback for values that are out of range, which ProtoJSON can't format. The library recognizes
 * these types by their full names, so this function renames them.
 */
function plainTimesCodecOf(source: SchemaSource): Codec {
  const types = load(source);
  for (const name of TIME_TYPES) {
    const type = types.root.lookup(`.google.protobuf.${name}`);
    if (type !== null) Object.defineProperty(type, "fullName", { value: `.${name}` });
  }
  return codecOf(types);
}

function codecOf({ file, root }: ReturnType<typeof load>): Codec {
  const resolve = (type: protobuf.Type) => root.lookupType(type.fullName);
  return {
    decode: (payload) => {
      const reader = protobuf.Reader.create(payload);
      const type = resolve(readType(reader, file));
      return JSON.stringify(shown(protojson.toJson(type, type.decode(reader)), type));
    },
    encode: (json, message) => {
      const found = message === undefined
        ? messagesIn(file)[0]
        : typeof message === "string"
        ? file.lookupType(message)
        : readType(protobuf.Reader.create(message), file);
      const path = [];
      if (found === undefined) throw new Error("the schema has no message");
      for (let at: unknown = found; at instanceof protobuf.Type; at = at.parent) {
        path.unshift(messagesIn(at.parent!).indexOf(at));
      }
      const type = resolve(found);
      const writer = protobuf.Writer.create();
      for (const index of path.join() === "0" ? path : [path.length, ...path]) writer.sint32(index);
      return type.encode(protojson.fromJson(type, accepted(parseExactJson(json), type)), writer)
        .finish();
    },
  };
}

/** Returns all types, and separately the file's own, because message indexes count only those. */
function load(
  { references, text }: SchemaSource,
): { file: protobuf.Namespace; root: protobuf.Root } {
  const root = new protobuf.Root();
  const options = { keepCase: true };
  const loaded = new Set<string>();
  const add = (text: string) => {
    const { imports = [], weakImports = [] } = protobuf.parse(text, root, options);
    for (const name of [...imports, ...weakImports]) {
      if (loaded.has(name)) continue;
      loaded.add(name);
      // Most files import the descriptors only to declare options, whose types may be missing.
      const common = name === "google/protobuf/descriptor.proto" && DESCRIPTOR_FIELD.test(text)
        ? descriptors.nested
        : protobuf.common.get(name)?.nested;
      if (common) root.addJSON(common);
      else add(references.find((each) => each.name === name)?.text ?? builtInImport(name));
    }
  };
  add(text);
  // Custom options extend messages that aren't loaded. They don't affect the encoding.
  root.deferred.length = 0;
  root.resolveAll();
  restoreMaps(root);
  root.lookupType = (name) => root.lookup(name, [protobuf.Type]) as protobuf.Type | null ?? OPAQUE;
  const own = protobuf.parse(text, options);
  return { root, file: own.package ? own.root.define(own.package) : own.root };
}

/** Confluent's serializers register a map as `protoc` compiles it: as a list of entries. */
function restoreMaps(space: protobuf.Namespace): void {
  for (const each of space.nestedArray) if (each instanceof protobuf.Namespace) restoreMaps(each);
  if (!(space instanceof protobuf.Type)) return;
  for (const field of space.fieldsArray) {
    const { id, name, options, resolvedType: entry } = field;
    if (!(entry instanceof protobuf.Type) || !entry.options?.map_entry) continue;
    const { 1: key, 2: value } = entry.fieldsById;
    const type = value!.resolvedType?.fullName ?? value!.type;
    const map = new protobuf.MapField(name, id, key!.type, type, options);
    const inOrder = { ...space.fields, [name]: map };
    Object.assign(space.remove(field).add(map), { fields: inOrder }).resolveAll();
  }
}

/** Reads the message indexes. */
function readType(reader: protobuf.Reader, file: protobuf.Namespace): protobuf.Type {
  const count = reader.sint32();
  let found: protobuf.Namespace | undefined = file;
  for (let i = 0; i < Math.max(1, count) && found; i++) {
    found = messagesIn(found)[count === 0 ? 0 : reader.sint32()];
  }
  if (found instanceof protobuf.Type) return found;
  throw new Error("the message indexes select no message of the schema");
}

function messagesIn({ nestedArray }: protobuf.Namespace): protobuf.Type[] {
  return nestedArray.filter((each) => each instanceof protobuf.Type);
}

/** Returns the type of the message in an `Any`, or `null` for other JSON. */
function packedType(json: unknown, { fullName, root }: protobuf.Type): protobuf.Type | null {
  const url = fullName === ".google.protobuf.Any" && (json as Members | null)?.["@type"];
  return typeof url === "string" ? root.lookupType(url.split("/").at(-1)!) : null;
}

function isWellKnown({ fullName }: protobuf.Type): boolean {
  return fullName.startsWith(".google.protobuf.");
}

/** Converts ProtoJSON to the JSON of this module. */
function shown(json: Members, type: protobuf.Type): unknown {
  if (isWellKnown(type)) {
    if (type.name.endsWith("Int64Value")) return new ExactNumber(`${json}`);
    if (Object.is(json, -0)) return new ExactNumber("-0.0");
    if (type.name === "FloatValue" && typeof json === "number") return shortFloat(json);
    const packed = packedType(json, type);
    if (packed === null || isWellKnown(packed) || packed.fullName === DECIMAL) return json;
    return { "@type": json["@type"], ...shown(json, packed) as Members };
  }
  if (type.fullName === DECIMAL) {
    return new ExactNumber(
      decimalText(Uint8Array.fromBase64(`${json.value ?? ""}`), Number(json.scale ?? 0)),
    );
  }
  return Object.fromEntries(type.fieldsArray.map((field) => {
    const { declaringField, jsonName, name, resolvedType } = field;
    const extension = declaringField && `[${declaringField.fullName.slice(1)}]`;
    const key = extension ?? jsonName!;
    const value = Object.hasOwn(json, key) ? json[key] : zeroOf(field);
    return [
      extension ?? name,
      mapValues(value, field, (each) => {
        if (resolvedType instanceof protobuf.Type) return shown(each as Members, resolvedType);
        if (Object.is(each, -0)) return new ExactNumber("-0.0");
        if (field.type === "float" && typeof each === "number") return shortFloat(each);
        return field.type in protobuf.types.long ? new ExactNumber(`${each}`) : each;
      }),
    ];
  }));
}

function zeroOf(
  { bytes, hasPresence, map, repeated, resolvedType, typeDefault }: protobuf.Field,
): unknown {
  if (map || repeated) return map ? {} : [];
  if (hasPresence || resolvedType instanceof protobuf.Type) return undefined;
  return resolvedType ? resolvedType.valuesById[typeDefault] : bytes ? "" : typeDefault;
}

/**
 * Converts the JSON of this module to ProtoJSON, which it also accepts. It leaves invalid values
 * for the library.
 */
function accepted(json: unknown, type: protobuf.Type): unknown {
  const packed = packedType(json, type);
  if (packed && !isWellKnown(packed)) return accepted(json, packed);
  if (packed === OPAQUE && Object.keys(json!).sort().join() !== "@type,value") {
    throw new Error(
      `the schema has no type ${(json as Members)["@type"]}: send its bytes as "value", in Base64`,
    );
  }
  if (type.fullName === DECIMAL && isNumber(json)) {
    const { digits, place } = decimalFrom(`${json}`)!;
    const scale = Math.max(digits.length - place, /\.(\d+)$/.exec(`${json}`)?.[1]?.length ?? 0);
    const unscaled = unscaledOf(json, scale);
    if (unscaled === undefined) throw new Error(`the decimal ${json} has too many digits`);
    return {
      value: decimalBytes(unscaled).toBase64(),
      precision: `${unscaled}`.replace("-", "").length,
      scale,
    };
  }
  if (
    isWellKnown(type) || typeof json !== "object" || json === null || Array.isArray(json) ||
    isNumber(json)
  ) {
    // Only `Struct` and its parts are doubles. For the others, ProtoJSON takes an exact number as a
    // string.
    const isDouble = /^(Struct|Value|ListValue)$/.test(type.name);
    return JSON.parse(
      JSON.stringify(json),
      (_, value, context?: { source?: string }) =>
        !isDouble && Number.isInteger(value) && !Number.isSafeInteger(value)
          ? context!.source
          : value,
    );
  }
  for (const { fullName, jsonName, name } of type.fieldsArray.filter(({ required }) => required)) {
    if (((json as Members)[name] ?? (json as Members)[jsonName!] ?? null) === null) {
      throw new Error(`${fullName}: expected a value, because the field is required`);
    }
  }
  return Object.fromEntries(
    Object.entries(json).map(([key, value]) => {
      const field = type.fieldsArray.find(({ declaringField, jsonName, name }) =>
        declaringField
          ? key === `[${declaringField.fullName.slice(1)}]`
          : key === name || key === jsonName
      );
      return [
        key,
        field === undefined ? value : mapValues(value, field, (each) => {
          if (field.resolvedType instanceof protobuf.Type) {
            return accepted(each, field.resolvedType);
          }
          return each instanceof ExactNumber && field.type !== "string" && !field.bytes
            ? `${each}`
            : each;
        }),
      ];
    }),
  );
}

function mapValues(
  json: unknown,
  { map, repeated }: protobuf.Field,
  convert: (value: unknown) => unknown,
): unknown {
  if (json === undefined || json === null) return json;
  if (repeated && Array.isArray(json)) return json.map(convert);
  if (!map || Object.getPrototypeOf(json) !== Object.prototype) return convert(json);
  return Object.fromEntries(Object.entries(json).map(([key, value]) => [key, convert(value)]));
}

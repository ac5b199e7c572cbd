/**
 * The wire layout of a schema (see schema.ts). The encoding depends on the version:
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
 * Tagged fields (KIP-482) are an unsigned count, then an unsigned tag, an unsigned length and a
 * value for each field. The decoder skips unknown tags. The encoder writes only the tagged fields
 * that have a value.
 *
 * @module
 */

import type { Fields, FieldType, Scalar } from "./schema.ts";

/** Maximum string length, in bytes. As in Kafka, it also applies to compact strings. */
export const STRING_BYTES_MAX = 0x7fff;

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

/** The API version, which determines a message's encoding together with its schema. */
export interface MessageVersion {
  readonly version: number;
  readonly isFlexible: boolean;
}

/** A schema with all options filled in. */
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

/** The type of a {@link FieldLayout}. */
export type TypeLayout = Scalar | { readonly element: TypeLayout } | { readonly struct: Layout };

/** Normalizes a schema. */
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
export function emptyValue(type: TypeLayout): unknown {
  if (typeof type === "object") {
    if ("element" in type) return [];
    return Object.fromEntries(type.struct.map(({ missing, name }) => [name, missing]));
  }
  return EMPTY[type] ?? 0;
}

/** Whether the type has fields. */
export function isStruct(type: TypeLayout): boolean {
  return typeof type === "object" && "struct" in type;
}

/** Whether a version has the field. */
export function isInVersion(field: FieldLayout, version: number): boolean {
  return version >= field.since && version <= field.until;
}

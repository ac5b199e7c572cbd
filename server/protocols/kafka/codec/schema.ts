/**
 * The schema format for Kafka messages, and the TypeScript types that are derived from a schema.
 *
 * A schema lists a message's fields in wire order. A field is either a type or an object with a
 * type and options:
 *
 * | definition                                 | meaning                                                  |
 * | ------------------------------------------ | -------------------------------------------------------- |
 * | `acks: "int16"`                            | an integer, present in all versions                      |
 * | `topics: [{ name: "string" }]`             | an array of structs                                      |
 * | `{ type: "string", since: 3, until: 12 }`  | present only in versions 3 to 12                         |
 * | `{ type: "string", nullable: 1 }`          | nullable in version 1 and later                          |
 * | `{ type: "int32", since: 7, default: -1 }` | -1 in other versions, or if the handler omits the field  |
 *
 * @module
 */

/** Maps each scalar wire type to its TypeScript type. */
export interface ScalarValues {
  bool: boolean;
  int8: number;
  int16: number;
  int32: number;
  /**
   * An offset, a timestamp or a size. Values above 2^53 are rounded, but no log grows that large.
   */
  int64: number;
  float64: number;
  /** An exact 64-bit identifier. Kafka's message definitions call this int64, too. */
  id64: bigint;
  /** A UUID in canonical lowercase form. */
  uuid: string;
  string: string;
  /** A view of the message's buffer. Copy it if it must outlive the message. */
  bytes: Uint8Array;
  /** Record batches in their stored format. Also a view of the message's buffer. */
  records: Uint8Array;
}

/** The name of a primitive type. */
export type Scalar = keyof ScalarValues;

/** A scalar, an array or a struct. */
export type FieldType = Scalar | readonly [FieldType] | Fields;

/** A field with a version range, a default value, a tag or nullability. */
export interface FieldOptions {
  readonly type: FieldType;
  /** The first version that has the field. */
  readonly since?: number;
  /** The last version that has the field. */
  readonly until?: number;
  /** The first version in which the field is nullable. */
  readonly nullable?: number;
  /** The tag of a tagged field (KIP-482). Tagged fields must be listed last, in tag order. */
  readonly tag?: number;
  /** The value to use if the field is absent. Defaults to zero, false or empty. */
  readonly default?: number | bigint | string | boolean | null | readonly [];
}

/** The fields of a message or a struct, in wire order. */
export interface Fields {
  readonly [name: string]: Scalar | readonly [FieldType] | FieldOptions;
}

/** The value of an `authorizedOperations` bit field that was not computed. */
export const OPERATIONS_UNKNOWN = -2147483648;

/** The definition of one API: its key, versions, request and response. */
export interface ApiSchema {
  /** The API key, which is the first field of the request header. */
  readonly key: number;
  /** The minimum and maximum supported versions. */
  readonly versions: readonly [number, number];
  /**
   * The first flexible version (KIP-482), with compact lengths and tagged fields. Unknown tags are
   * skipped.
   */
  readonly flexible: number;
  /**
   * Exempts the API from the byte-rate quota. Set it for requests that connect, maintain group
   * membership, renew leases or end transactions. If these were throttled, a member would be
   * removed from its group and its successor would reread the same data, or a transaction would
   * time out. The data that these requests store is still throttled (calls/costs.ts).
   */
  readonly isQuotaExempt?: true;
  /**
   * Marks an `isQuotaExempt` API whose response grows with the cluster, such as Metadata. Users
   * over quota get a separate rate limit for these APIs.
   */
  readonly isLookup?: true;
  /**
   * Sends the response before the event loop turn ends, so the client can proceed while the node
   * serves others.
   */
  readonly isPrompt?: true;
  readonly request: Fields;
  readonly response: Fields;
}

type DecodedType<T> = T extends Scalar ? ScalarValues[T]
  : T extends readonly [infer Element] ? readonly DecodedType<Element>[]
  : Decoded<T>;

type DecodedField<F> = F extends { readonly type: infer T }
  ? DecodedType<T> | (F extends { readonly nullable: number } ? null : never)
  : DecodedType<F>;

/**
 * The decoded form of a schema. Fields that are absent in the version have their default values.
 */
export type Decoded<F> = { readonly [Name in keyof F]: DecodedField<F[Name]> };

type EncodableType<T> = T extends "records" ? Uint8Array | readonly Uint8Array[]
  : T extends Scalar ? ScalarValues[T]
  : T extends readonly [infer Element] ? readonly EncodableType<Element>[]
  : Encodable<T>;

type EncodableField<F> = F extends { readonly type: infer T }
  ? EncodableType<T> | (F extends { readonly nullable: number } ? null : never)
  : EncodableType<F>;

type Omittable = { readonly default: unknown };

/** The encoder's input for a schema. Fields with a default value are optional. */
export type Encodable<F> =
  & {
    readonly [Name in keyof F as F[Name] extends Omittable ? never : Name]: EncodableField<F[Name]>;
  }
  & {
    readonly [Name in keyof F as F[Name] extends Omittable ? Name : never]?: EncodableField<
      F[Name]
    >;
  };

/** Defines an array field that defaults to empty in versions that don't have it. */
export function optional<const Element extends FieldType, const Options extends object>(
  type: readonly [Element],
  options: Options,
): Options & { readonly type: readonly [Element]; readonly default: readonly [] } {
  return { ...options, type, default: [] };
}

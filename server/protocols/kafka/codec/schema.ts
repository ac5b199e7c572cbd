/**
 * The form of the tables that describe Kafka's messages, and the TypeScript types that follow from them.
 *
 * A table lists a message's fields in their order on the wire. A field is a type, or an object that also says which
 * versions have it:
 *
 * | in the table                                   | meaning                                                 |
 * | ---------------------------------------------- | ------------------------------------------------------- |
 * | `acks: "int16"`                                | a number that all versions have                         |
 * | `topics: [{ name: "string" }]`                 | an array of structs                                     |
 * | `{ type: "string", since: 3, until: 12 }`      | only versions 3 to 12 have it                           |
 * | `{ type: "string", nullable: 1 }`              | may be null from version 1 on                           |
 * | `{ type: "int32", since: 7, default: -1 }`     | -1 in other versions, and where an answer leaves it out |
 *
 * @module
 */

/** What each type is in TypeScript. */
export interface ScalarValues {
  bool: boolean;
  int8: number;
  int16: number;
  int32: number;
  /** An offset, a time or a size. Beyond 2^53 it is rounded: no log gets there. */
  int64: number;
  float64: number;
  /** 64 bits that name something, exactly. The definitions of Kafka call this int64 too. */
  id64: bigint;
  /** In the textual form, lower case. */
  uuid: string;
  string: string;
  /** A view of the message's bytes. Copy it to keep it longer than the message. */
  bytes: Uint8Array;
  /** Record batches, as they are stored. A view like `bytes`. */
  records: Uint8Array;
}

/** The types that have no fields. */
export type Scalar = keyof ScalarValues;

/** A scalar, an array of a type, or a struct. */
export type FieldType = Scalar | readonly [FieldType] | Fields;

/** A field that some versions lack, or that may be missing or null. */
export interface FieldOptions {
  readonly type: FieldType;
  /** The first version that has the field. */
  readonly since?: number;
  /** The last version that has it. */
  readonly until?: number;
  /** The first version in which it may be null. */
  readonly nullable?: number;
  /** It is a tagged field (KIP-482) with this number. Such fields come last, in the order of their tags. */
  readonly tag?: number;
  /** Its value where it is missing. Without this: zero, false, or nothing in it. */
  readonly default?: number | bigint | string | boolean | null | readonly [];
}

/** The fields of a message or a struct, in their order on the wire. */
export interface Fields {
  readonly [name: string]: Scalar | readonly [FieldType] | FieldOptions;
}

/** The default of fields that say, as a set of bits, what a client may do: nobody computed it. */
export const OPERATIONS_UNKNOWN = -2147483648;

/** One API: a kind of request, and its response. */
export interface ApiSchema {
  /** The number that a request's header begins with. */
  readonly key: number;
  /** The first and last version that the tables describe. */
  readonly versions: readonly [number, number];
  /** From this version on, lengths are variable and structs may have tagged fields (KIP-482). Unknown ones are skipped. */
  readonly flexible: number;
  /**
   * With these requests, members connect and stay in their group, workers keep their leases, and transactions end.
   * ⛔ Bytes on the wire don't delay them: a member that has read a lot would be taken for dead, and the next one would
   * read the same again. A transaction would time out. What they store is still throttled (auth/call_costs.ts).
   */
  readonly isNeverDelayed?: true;
  /** An exception to `isNeverDelayed`: its response grows with the cluster, so a user in debt has a separate limit for it. */
  readonly isLookup?: true;
  /** Its response doesn't wait for the end of the turn: the client can work while the node serves others. */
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

/** What the decoder makes of a table's bytes. Fields that the version lacks have their default. */
export type Decoded<F> = { readonly [Name in keyof F]: DecodedField<F[Name]> };

type EncodableType<T> = T extends "records" ? Uint8Array | readonly Uint8Array[]
  : T extends Scalar ? ScalarValues[T]
  : T extends readonly [infer Element] ? readonly EncodableType<Element>[]
  : Encodable<T>;

type EncodableField<F> = F extends { readonly type: infer T }
  ? EncodableType<T> | (F extends { readonly nullable: number } ? null : never)
  : EncodableType<F>;

type Omittable = { readonly default: unknown };

/** What the encoder takes for a table: fields with a default may be left out. */
export type Encodable<F> =
  & {
    readonly [Name in keyof F as F[Name] extends Omittable ? never : Name]: EncodableField<F[Name]>;
  }
  & {
    readonly [Name in keyof F as F[Name] extends Omittable ? Name : never]?: EncodableField<
      F[Name]
    >;
  };

/** A list that some versions lack. Where it is missing, it is empty. */
export function optional<const Element extends FieldType, const Options extends object>(
  type: readonly [Element],
  options: Options,
): Options & { readonly type: readonly [Element]; readonly default: readonly [] } {
  return { ...options, type, default: [] };
}

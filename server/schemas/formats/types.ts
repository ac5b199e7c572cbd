/**
 * The messages between a node and its sandbox. Each is one line of JSON.
 *
 * @module
 */

/** A schema with all that it refers to. */
export interface SchemaSource {
  readonly format: "AVRO" | "JSON" | "PROTOBUF";
  readonly text: string;
  /** Each reference follows those that it depends on. */
  readonly references: readonly { readonly name: string; readonly text: string }[];
}

/**
 * A batch of conversions. The response is an array of {@link Outcome} for the first inputs, at
 * least one.
 */
export interface CodecRequest {
  readonly operation: "decode" | "encode";
  readonly schema: SchemaSource;
  /** The Protobuf message to encode. Default: the first in the file. */
  readonly messageName?: string | undefined;
  /**
   * The beginning of a payload, in Base64. It selects the Protobuf message instead of
   * `messageName`.
   */
  readonly like?: string | undefined;
  /** Whether the inputs may be windowed keys. */
  readonly mayHaveWindow?: boolean | undefined;
  /** The concatenated inputs, in Base64. */
  readonly bytes: string;
  readonly lengths: readonly number[];
}

/** JSON after decoding, Base64 after encoding, or an error, which is the input's by default. */
export type Outcome = string | { readonly error: string; readonly isSchemaFault?: boolean };

/** A parsed schema. Both methods throw for invalid input. Payloads exclude the schema id. */
export interface Codec {
  decode(payload: Uint8Array): string;
  /** @param message The name of a Protobuf message, or a payload of it. */
  encode(json: string, message?: string | Uint8Array): Uint8Array;
}

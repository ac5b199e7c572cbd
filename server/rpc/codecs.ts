/**
 * Codecs for RPC requests and responses.
 *
 * @module
 */

import { decodeField, encodeField, type Field } from "../../world/mod.ts";
import type { Reply } from "./rpc_connection.ts";

/**
 * Converts between a value and a complete body. Only a response may be encoded as a `LargeBody`.
 */
export interface Codec<T, Body extends Reply = Uint8Array> {
  encode(value: T): Body;
  decode(body: Uint8Array): T;
}

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();
const BIGINT = "$bigint";

/**
 * Raw bytes. ⚠ A request is a view of the read buffer, so a handler must copy anything it uses
 * after an `await`.
 */
export const RAW: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (body) => body };

/**
 * The default codec. `undefined` encodes as an empty body. Bytes, maps, `Infinity` and `bigint` are
 * unsupported.
 */
export function json<T>(): Codec<T> {
  return {
    encode: (value) => ENCODER.encode(JSON.stringify(value)),
    decode: (body) => body.length === 0 ? undefined : JSON.parse(DECODER.decode(body)),
  };
}

/**
 * Slower JSON that encodes a `bigint` as `{"$bigint": "digits"}`. Clients must not control its
 * object keys.
 */
export function jsonWithBigints<T>(): Codec<T> {
  const replace = (_: string, value: unknown) =>
    typeof value === "bigint" ? { [BIGINT]: `${value}` } : value;
  const revive = (_: string, value: Record<string, string> | null) =>
    value?.[BIGINT] === undefined ? value : BigInt(value[BIGINT]);
  return {
    encode: (value) => ENCODER.encode(JSON.stringify(value, replace)),
    decode(body) {
      const text = DECODER.decode(body);
      return text === "" ? undefined : JSON.parse(text, text.includes(BIGINT) ? revive : undefined);
    },
  };
}

/**
 * A binary codec (`world/fields.ts`). For bodies that carry bytes, are sent per partition, or are
 * from non-members.
 */
export function binary<T>(field: Field<T>): Codec<T> {
  return {
    encode: (value) => encodeField(field, value),
    decode: (body) => decodeField(field, body),
  };
}

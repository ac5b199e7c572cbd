/**
 * The encodings of requests and responses between nodes.
 *
 * @module
 */

import { decodeField, encodeField, type Field } from "../../world/mod.ts";
import type { Reply } from "./rpc_connection.ts";

/** Converts between a value and a whole body. Only a response's `Body` may be a `LongBody`. */
export interface Codec<T, Body extends Reply = Uint8Array> {
  encode(value: T): Body;
  decode(body: Uint8Array): T;
}

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();
const BIGINT = "$bigint";

/** The body itself. ⚠ A request is a view of the read buffer: a handler copies what it needs after an `await`. */
export const RAW: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (body) => body };

/** The default. `undefined` is an empty body. It can't carry bytes, maps, `Infinity` or a `bigint`. */
export function json<T>(): Codec<T> {
  return {
    encode: (value) => ENCODER.encode(JSON.stringify(value)),
    decode: (body) => body.length === 0 ? undefined : JSON.parse(DECODER.decode(body)),
  };
}

/** JSON in which a `bigint` is `{"$bigint": "digits"}`. It is slower. ⛔ Clients must not choose the keys of its objects. */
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

/** A table of fields (`world/fields.ts`). For bodies that carry bytes, are sent for each partition, or come from visitors. */
export function binary<T>(field: Field<T>): Codec<T> {
  return {
    encode: (value) => encodeField(field, value),
    decode: (body) => decodeField(field, body),
  };
}

/**
 * Converts between JSON and schema-encoded payloads. It runs in the *sandbox*, a separate process.
 * ⛔ Never import this in a node's process: schemas are compiled to code, and payloads can take any
 * time and memory.
 *
 * @module
 */

import { avroCodec } from "./avro.ts";
import { jsonSchemaCodec } from "./json_schema.ts";
import { protobufCodec } from "./protobuf.ts";
import type { Codec, CodecRequest, Outcome, SchemaSource } from "./types.ts";
import { withWindows } from "./windowed_keys.ts";

const FORMATS = { AVRO: avroCodec, JSON: jsonSchemaCodec, PROTOBUF: protobufCodec } as const;
/** Maximum length of one result, and the total after which a batch ends, in characters. */
const RESULT_CHARS_MAX = 2 * 1024 * 1024;
const BATCH_CHARS = 256 * 1024;
/** Time after which a batch ends, so that other clients get their turn, in milliseconds. */
const BATCH_MS = 20;
const ERROR_CHARS_MAX = 500;
/**
 * Maximum total length of the cached schemas, in characters. Each counts with at least
 * {@link SCHEMA_CHARS_MIN}.
 */
const CACHE_CHARS_MAX = 1024 * 1024;
const SCHEMA_CHARS_MIN = 4096;

class InvalidSchemaError extends Error {}

/** Owns the parsed schemas of a sandbox. */
export class Converter {
  readonly #codecs = new Map<string, Codec>();
  #cachedChars = 0;

  constructor(readonly nowMs: () => number) {}

  convert(
    { bytes, lengths, like, mayHaveWindow, messageName, operation, schema }: CodecRequest,
  ): Outcome[] {
    const codec = mayHaveWindow ? withWindows(this.#codecOf(schema)) : this.#codecOf(schema);
    const message = like === undefined ? messageName : Uint8Array.fromBase64(like);
    const all = Uint8Array.fromBase64(bytes);
    const outcomes: Outcome[] = [];
    const endMs = this.nowMs() + BATCH_MS;
    const decoder = new TextDecoder("utf-8", { fatal: true });
    let at = 0;
    let chars = 0;
    for (const length of lengths) {
      const input = all.subarray(at, at + length);
      at += length;
      try {
        const result = operation === "decode"
          ? codec.decode(input)
          : codec.encode(decoder.decode(input), message).toBase64();
        if (result.length > RESULT_CHARS_MAX) {
          throw new Error(`the result exceeds ${RESULT_CHARS_MAX} characters`);
        }
        chars += result.length;
        outcomes.push(result);
      } catch (error) {
        chars += ERROR_CHARS_MAX;
        const isSchemaFault = error instanceof InvalidSchemaError;
        outcomes.push({ error: reasonOf(error), ...isSchemaFault && { isSchemaFault } });
      }
      if (chars > BATCH_CHARS || this.nowMs() > endMs) break;
    }
    return outcomes;
  }

  #codecOf(schema: SchemaSource): Codec {
    if (this.#cachedChars > CACHE_CHARS_MAX) {
      this.#codecs.clear();
      this.#cachedChars = 0;
    }
    return this.#codecs.getOrInsertComputed(JSON.stringify(schema), ({ length }) => {
      this.#cachedChars += Math.max(length, SCHEMA_CHARS_MIN);
      try {
        return FORMATS[schema.format](schema);
      } catch (cause) {
        const error = new InvalidSchemaError(`invalid schema: ${reasonOf(cause)}`);
        const fail = () => {
          throw error;
        };
        return { decode: fail, encode: fail };
      }
    });
  }
}

function reasonOf(error: unknown): string {
  const { message } = error as Error;
  return /call stack/.test(message)
    ? "the value is nested too deeply, or the schema never ends"
    : message.slice(0, ERROR_CHARS_MAX);
}

/**
 * The windowed keys of Kafka Streams, as in `{"key":{"id":7},"windowStart":1798000000000}`.
 * Big-endian numbers follow the key's payload:
 *
 * | window | bytes |
 * | --- | --- |
 * | session | 8 `windowEnd`, 8 `windowStart` |
 * | time | 8 `windowStart` |
 * | time, in a changelog | 8 `windowStart`, 4 `sequence` |
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { parseExactJson } from "../../../world/exact_json.ts";
import type { Codec } from "./types.ts";

/** The sizes of the fields in bytes, in their order. */
type Layout = Readonly<Record<string, number>>;

const LAYOUTS: readonly Layout[] = [
  { windowEnd: 8, windowStart: 8 },
  { windowStart: 8 },
  { windowStart: 8, sequence: 4 },
];
/** A larger number is no time in Unix milliseconds: it is after the year 2500. */
const TIME_MS_MAX = 2 ** 44;

/** Returns a codec that tries the windowed forms if the key itself doesn't fit the schema. */
export function withWindows(codec: Codec): Codec {
  return {
    decode: (payload) =>
      firstSuccess(
        () => codec.decode(payload),
        (layout) => decodeWindowed(payload, { codec, layout }),
      ),
    encode: (json, message) =>
      firstSuccess(() => codec.encode(json, message), (layout) => {
        const { key, ...window } = parseExactJson(json) as Record<string, unknown>;
        return Buffer.concat([
          codec.encode(JSON.stringify(key), message),
          encodeWindow(window, layout),
        ]);
      }),
  };
}

/** @throws the error of `plain`. */
function firstSuccess<Result>(plain: () => Result, windowed: (layout: Layout) => Result): Result {
  try {
    return plain();
  } catch (error) {
    for (const layout of LAYOUTS) {
      try {
        return windowed(layout);
      } catch {
        // It has another layout, or none.
      }
    }
    throw error;
  }
}

function decodeWindowed(
  payload: Uint8Array,
  { codec, layout }: { codec: Codec; layout: Layout },
): string {
  const members: string[] = [];
  let end = payload.length;
  for (const [name, bytes] of Object.entries(layout).reverse()) {
    const value = parseInt(payload.subarray(end - bytes, end).toHex(), 16);
    if (end < bytes || value > TIME_MS_MAX) throw new Error("no window");
    members.unshift(`"${name}":${value}`);
    end -= bytes;
  }
  return `{"key":${codec.decode(payload.subarray(0, end))},${members.join()}}`;
}

function encodeWindow(window: Record<string, unknown>, layout: Layout): Uint8Array {
  if (Object.keys(window).length !== Object.keys(layout).length) throw new Error("no window");
  const digits = Object.entries(layout).map(([name, bytes]) => {
    const text = BigInt(`${window[name]}`).toString(16);
    if (text.length > 2 * bytes) throw new Error("no window");
    return text.padStart(2 * bytes, "0");
  });
  return Uint8Array.fromHex(digits.join(""));
}

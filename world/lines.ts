/**
 * Splits a byte stream into lines, or into records with another delimiter.
 *
 * @module
 */

import { concatBytes, copyShort } from "./bytes.ts";

const LINE_FEED = 0x0a;

/** Options of {@link readLines}. */
export interface LineOptions {
  /** The delimiter. Default: a line feed. */
  endByte?: number;
  /** Maximum length of a record, in bytes. Default: no limit. */
  lengthBytesMax?: number;
}

/**
 * Yields the lines of `source` without their line feeds. A CR before the line feed is preserved.
 * Any bytes after the last line feed form a final line. The caller owns the returned arrays.
 *
 * @throws {RangeError} as soon as a line exceeds `lengthBytesMax`, without buffering the remainder.
 */
export async function* readLines(
  source: AsyncIterable<Uint8Array>,
  { endByte = LINE_FEED, lengthBytesMax = Infinity }: LineOptions = {},
): AsyncGenerator<Uint8Array> {
  let rest: Uint8Array[] = [];
  let restBytes = 0;
  for await (const chunk of source) {
    let start = 0;
    for (let end = chunk.indexOf(endByte, start); end >= 0; end = chunk.indexOf(endByte, start)) {
      validateLength(restBytes + end - start, lengthBytesMax);
      if (rest.length === 0) yield copyShort(chunk.subarray(start, end));
      else {
        rest.push(chunk.subarray(start, end));
        yield concatBytes(rest);
        rest = [];
        restBytes = 0;
      }
      start = end + 1;
    }
    if (start < chunk.length) {
      rest.push(chunk.slice(start));
      restBytes += chunk.length - start;
      validateLength(restBytes, lengthBytesMax);
    }
  }
  if (rest.length > 0) yield concatBytes(rest);
}

function validateLength(lengthBytes: number, lengthBytesMax: number): void {
  if (lengthBytes <= lengthBytesMax) return;
  throw new RangeError(`The line exceeds the limit of ${lengthBytesMax} bytes.`);
}

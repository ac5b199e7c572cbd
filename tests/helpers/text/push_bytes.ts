/**
 * Feeds a `FrameReader` without a connection.
 *
 * @module
 */

import type { FrameReader } from "../../../wire/mod.ts";

/** Copies `source` into the reader's buffer, as one or more reads. */
export function pushBytes(reader: FrameReader, source: Uint8Array): void {
  for (let at = 0; at < source.length;) {
    const space = reader.space();
    const part = source.subarray(at, at + space.length);
    space.set(part);
    reader.filled(part.length);
    at += part.length;
  }
}

/**
 * Reads records without their store, so that another thread can do it. The store only says where they are.
 *
 * ⛔ Nothing keeps the store from giving that space to another log meanwhile. But each frame names its log, its extent and its
 * position, under a checksum. So a read returns records that the log has had at these positions, or fails.
 *
 * @module
 */

import type { DiskRead } from "../../world/mod.ts";
import { DataFile, Extent, ExtentCursor, FRAME_HEADER_BYTES } from "../layout/mod.ts";
import type { Crc32c, LocatedFrames, ReadFile, ReadResult } from "../common/mod.ts";
import { ReadBuilder } from "./read_builder.ts";

/** The frames are damaged or gone, or their file can't be read. `Log.read` finds out which it is. */
export class UnreadableFramesError extends Error {
  override readonly name = "UnreadableFramesError";
}

/** What reads frames. */
export interface FrameReaderParts {
  readonly readFile: ReadFile;
  readonly crc32c: Crc32c;
  /** Memory for the reads. A result is valid until the next one is asked for. */
  readonly window: Uint8Array;
}

/** Yields all records that were located, in order. @throws {UnreadableFramesError} */
export async function* readFrames(
  frames: LocatedFrames,
  parts: FrameReaderParts,
): AsyncGenerator<ReadResult> {
  const { fileName, from, to } = frames, cursor = cursorAt(frames, parts);
  for (let position = from; position < to;) {
    const out = new ReadBuilder(position, { maxBytes: Infinity, maxRecords: to - position });
    while (cursor.at.position < to) {
      // The next load overwrites what was taken.
      const verdict = cursor.tryJudge() ?? (out.count > 0 ? null : await cursor.judge());
      if (verdict !== "frame") break;
      out.take({ ...cursor.header, body: cursor.body() }, { at: cursor.at, reach: to });
      cursor.advance();
    }
    const read = out.finish({ mayMove: true });
    const isInside = read.firstPosition === position && position + read.count <= to;
    if (read.count === 0 || !isInside) {
      throw new UnreadableFramesError(`${fileName} has no valid frame for position ${position}`);
    }
    yield read;
    position += read.count;
  }
}

function cursorAt(frames: LocatedFrames, parts: FrameReaderParts): ExtentCursor {
  const { at, endLocation, fileName: name, logId, place, salt } = frames, { window } = parts;
  let last: { fileOffset: number; bytes: Uint8Array } = { fileOffset: 0, bytes: new Uint8Array(0) };
  const read = async (reads: readonly DiskRead[]) => {
    for (const read of reads) {
      const { buffer, bufferOffset, fileOffset, length } = read;
      const into = buffer.subarray(bufferOffset, bufferOffset + length);
      // The last read has ended in this frame. No result has touched its beginning.
      const kept = last.bytes.subarray(fileOffset - last.fileOffset).subarray(0, length);
      into.set(kept);
      const rest = { fileOffset: fileOffset + kept.length, into: into.subarray(kept.length) };
      read.got = kept.length + await parts.readFile(name, rest).catch((error) => {
        throw new UnreadableFramesError(`${name}: ${error.message}`);
      });
      last = { fileOffset, bytes: into.subarray(0, read.got) };
    }
  };
  const extent = new Extent({
    ...frames,
    file: new DataFile(0, { name, handle: -1, sizeBytes: 0 }),
    first: at,
    sizeBytes: endLocation,
    usedBytes: endLocation,
    lastControl: -1,
  });
  return new ExtentCursor(extent, { disk: { read }, key: { crc: parts.crc32c, salt } }, {
    logId,
    at,
    place,
    endLocation,
    window,
    windowBytes: Math.max(window.length, FRAME_HEADER_BYTES),
  });
}

/**
 * Reads records from locations that `Log.locate` returned. It needs no store, so it can run on
 * another thread.
 *
 * The store may reassign the space to another log during the read. However, each frame's checksum
 * covers its log id, extent and position. A read therefore either returns records that the log once
 * had at these positions, or fails.
 *
 * @module
 */

import type { DiskRead } from "../../world/mod.ts";
import { DataFile, Extent, ExtentCursor, FRAME_HEADER_BYTES } from "../layout/mod.ts";
import type { Crc32c, LocatedFrames, ReadFile, ReadResult } from "../common/mod.ts";
import { ReadBuilder } from "./read_builder.ts";

/**
 * The frames are corrupt or were freed, or their file is unreadable. `Log.read` can distinguish
 * these cases.
 */
export class UnreadableFramesError extends Error {
  override readonly name = "UnreadableFramesError";
}

/** Dependencies of {@link readFrames}. */
export interface FrameReaderDeps {
  readonly readFile: ReadFile;
  readonly crc32c: Crc32c;
  /** The read buffer. Each result is valid until the next one is requested. */
  readonly window: Uint8Array;
}

/** Yields the located records in order. @throws {UnreadableFramesError} */
export async function* readFrames(
  frames: LocatedFrames,
  deps: FrameReaderDeps,
): AsyncGenerator<ReadResult> {
  const { fileName, from, to } = frames;
  const cursor = cursorAt(frames, deps);
  for (let position = from; position < to;) {
    const out = new ReadBuilder(position, { maxBytes: Infinity, maxRecords: to - position });
    while (cursor.at.position < to) {
      // Yield collected records before loading more, because a load overwrites the window.
      const verdict = cursor.tryValidate() ?? (out.count > 0 ? null : await cursor.validate());
      if (verdict !== "frame") break;
      out.take({ ...cursor.header, body: cursor.body() }, { at: cursor.at, validEnd: to });
      cursor.advance();
    }
    const read = out.finish();
    const isInside = read.firstPosition === position && position + read.count <= to;
    if (read.count === 0 || !isInside) {
      throw new UnreadableFramesError(`${fileName} has no valid frame for position ${position}`);
    }
    yield read;
    position += read.count;
  }
}

function cursorAt(frames: LocatedFrames, deps: FrameReaderDeps): ExtentCursor {
  const { at, endLocation, fileName: name, logId, location, salt } = frames;
  const { window } = deps;
  let last: { fileOffset: number; bytes: Uint8Array } = { fileOffset: 0, bytes: new Uint8Array(0) };
  const read = async (reads: readonly DiskRead[]) => {
    for (const read of reads) {
      const { buffer, bufferOffset, fileOffset, length } = read;
      const into = buffer.subarray(bufferOffset, bufferOffset + length);
      // Reuse the start of this frame from the previous read. No result has overwritten those
      // bytes.
      const overlap = last.bytes.subarray(fileOffset - last.fileOffset).subarray(0, length);
      into.set(overlap);
      const rest = { fileOffset: fileOffset + overlap.length, into: into.subarray(overlap.length) };
      read.got = overlap.length + await deps.readFile(name, rest).catch((error) => {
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
  return new ExtentCursor(
    extent,
    { disk: { read }, key: { crc: deps.crc32c, salt } },
    {
      logId,
      at,
      location,
      endLocation,
      window,
      windowBytes: Math.max(window.length, FRAME_HEADER_BYTES),
    },
  );
}

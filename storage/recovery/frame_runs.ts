/**
 * Locates the frames of logs, from their images or by a search of the data files.
 *
 * @module
 */

import {
  type DataFile,
  decodeFrameHeader,
  Extent,
  ExtentCursor,
  type ExtentImage,
  FRAME_ALIGN_BYTES,
  FRAME_EPOCH_AT,
  FRAME_HEADER_BYTES,
  FrameHeader,
  type LogImage,
  type LogPoint,
} from "../layout/mod.ts";
import type { RecoveryDeps } from "./tail_scan.ts";

/** Maximum read size, in bytes. */
const WINDOW_BYTES = 1 << 20;

/** Adjacent frames of one log. They fill the used part of `extent`. */
export interface FrameRun {
  readonly logId: number;
  readonly extent: ExtentImage;
  readonly end: LogPoint;
}

/** Returns one run for each extent of a warm log. */
export function frameRunsOf({ extents, id, knownEnd }: LogImage): FrameRun[] {
  return extents.map((extent, index) => ({
    logId: id,
    extent,
    end: extents[index + 1]?.first ?? knownEnd,
  }));
}

/** Returns a cursor at the run's first frame. */
export function cursorOfRun({ end, extent, logId }: FrameRun, deps: RecoveryDeps): ExtentCursor {
  return new ExtentCursor(
    new Extent({ ...extent, file: deps.files.get(extent.fileNumber) }),
    deps,
    {
      logId,
      validEnd: end,
      at: extent.first,
      location: 0,
      endLocation: extent.usedBytes,
      windowBytes: WINDOW_BYTES,
    },
  );
}

/**
 * Reads all data files, and returns the valid frames of one journal epoch. The salt excludes forged
 * frames.
 */
export async function findFrameRuns(deps: RecoveryDeps, journalEpoch: number): Promise<FrameRun[]> {
  const runs: FrameRun[] = [];
  const buffer = new Uint8Array(WINDOW_BYTES);
  const view = new DataView(buffer.buffer);
  const header = new FrameHeader();
  for (const file of deps.files.all()) {
    for (let fileOffset = 0; fileOffset < file.disk!.sizeBytes;) {
      const length = Math.min(buffer.length, file.disk!.sizeBytes - fileOffset);
      const read = { file: file.disk!, fileOffset, buffer, bufferOffset: 0, length, got: 0 };
      await deps.disk.read([read]);
      if (read.got < FRAME_HEADER_BYTES) break;
      let at = 0;
      for (; at + FRAME_HEADER_BYTES <= read.got; at += FRAME_ALIGN_BYTES) {
        if (view.getUint32(at + FRAME_EPOCH_AT, true) !== journalEpoch) continue;
        decodeFrameHeader(view, at, header);
        const run = await followFrames(deps, { file, header, start: fileOffset + at });
        if (run.extent.usedBytes === 0) continue;
        runs.push(run);
        at += run.extent.usedBytes - FRAME_ALIGN_BYTES;
      }
      fileOffset += at;
    }
  }
  return runs;
}

/** Returns the run that starts with this unverified header. It is empty if the frame is invalid. */
async function followFrames(
  deps: RecoveryDeps,
  { file, header, start }: { file: DataFile; header: FrameHeader; start: number },
): Promise<FrameRun> {
  const { firstOffset: offset, firstPosition: position, generation, journalEpoch, logId } = header;
  const sizeBytes = file.disk!.sizeBytes - start;
  const first = { position, offset, payload: 0 };
  const place = { fileNumber: file.number, start, sizeBytes, usedBytes: sizeBytes };
  const extent = { ...place, journalEpoch, generation, first, lastControl: -1, hasStaleTail: true };
  const cursor = cursorOfRun({ logId, extent, end: first }, deps);
  while (await cursor.validate() === "frame") cursor.advance();
  return { logId, extent: { ...extent, usedBytes: cursor.location }, end: cursor.at };
}

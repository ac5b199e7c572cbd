/**
 * Reads the newest frames of a busy log from the tail cache.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import type { ReadLimits } from "../common/mod.ts";
import {
  decodeFrameHeader,
  FRAME_HEADER_BYTES,
  frameEnd,
  FrameHeader,
  type LogTarget,
} from "../layout/mod.ts";
import type { CachedRun, LogState } from "../writing/mod.ts";
import { positionInBody } from "./journaled_reads.ts";
import { ReadBuilder } from "./read_builder.ts";

/** Collects the records from the target on, or `null` if the runs don't contain it. */
export function collectCached(
  runs: readonly CachedRun[],
  { limits, log, target }: { limits: ReadLimits; log: LogState; target: LogTarget },
): ReadBuilder | null {
  // W4: the frames of the commit in flight are cached too, but that commit may still fail.
  const validEnd = log.extentsWritten.position;
  const header = new FrameHeader();
  const isByOffset = target.measure === "offset";
  let out: ReadBuilder | null = null;
  let { position } = runs[0]!;
  for (const { chunk, end, position: runPosition, start } of runs) {
    if (runPosition !== position) break;
    for (let at = start; at < end && position < validEnd && !out?.isFull;) {
      decodeFrameHeader(chunk.view, at, header);
      const { bodyBytes, count, entryCount, firstOffset: offset, isContinued } = header;
      if ((isByOffset ? offset + entryCount : position + count) > target.at) {
        const bodyStart = at + FRAME_HEADER_BYTES;
        const first = { position, offset, payload: 0 };
        const body = chunk.bytes.subarray(bodyStart, bodyStart + bodyBytes);
        out ??= new ReadBuilder(
          isByOffset ? positionInBody(body, first, target.at) : target.at,
          limits,
        );
        assert(position + count <= log.writtenPosition, "W4: the cache serves only written frames");
        out.take({ count, entryCount, body, isContinued }, { at: first, validEnd });
      }
      position += count;
      at = frameEnd(at, bodyBytes);
    }
  }
  if (out !== null) out.isCutShort = !out.isFull && position < log.writtenPosition;
  return out;
}

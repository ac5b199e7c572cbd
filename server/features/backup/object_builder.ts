/**
 * Makes objects of records. The node's thread only plans them: it says where the records are. Reading, checking and packing
 * them is done here, in the bucket's thread if there is one.
 *
 * @module
 */

import {
  type FrameReaderParts,
  type LocatedFrames,
  readFrames,
  type ReadResult,
} from "../../../storage/mod.ts";
import { type Clock, getU32, type ObjectStore, sleep } from "../../../world/mod.ts";
import { DataObjectWriter, type SegmentHeader } from "./data_object.ts";
import type { SegmentId } from "./names.ts";

/** What tells two objects apart. The last four bytes of each are a checksum of all that it holds. */
export interface Fingerprint {
  lengthBytes: number;
  checksum: number;
  /** Of a segment's object: see `SegmentInfo.sha256`. */
  sha256?: string;
}

/**
 * What comes next in an object. `spreadMs`: the frames' reads are spread over so many milliseconds. `pieceOf`: in a tail object,
 * the records since the last such step were of this segment.
 */
export type BuildStep =
  | { frames: LocatedFrames; spreadMs?: number }
  | { records: ReadResult }
  | { pieceOf: SegmentId };

/** An object that is to be made. */
export interface ObjectPlan {
  /** `null` for a tail object. */
  readonly header: SegmentHeader | null;
  readonly blockBytes: number;
  readonly steps: AsyncGenerator<BuildStep[]>;
  /** Is filled if the last byte was made, also if the store fails after that. */
  readonly fingerprint: Fingerprint;
}

/** Where an object is written; `null`: nowhere, only its fingerprint is wanted. */
export type ObjectTarget = { name: string; isCreateOnly: boolean } | null;

/** Makes an object. Fails as `ObjectStore.put` does, or with an `UnreadableFramesError`: then no object appears. */
export type ObjectBuilder = (plan: ObjectPlan, target: ObjectTarget) => Promise<void>;

type Writer = Pick<ObjectStore, "put">;
type Reader = Omit<FrameReaderParts, "window"> & { readonly clock: Clock };

/** A builder that works in the calling thread. */
export function objectBuilderOf({ store, ...reader }: Reader & { store: Writer }): ObjectBuilder {
  return (plan, target) =>
    writeBody(bodyOf(plan, reader), { store, target, fingerprint: plan.fingerprint });
}

/** Writes a body, and fills `fingerprint` at its end. */
export async function writeBody(
  body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { fingerprint, store, target }: { store: Writer; target: ObjectTarget; fingerprint: Fingerprint },
): Promise<void> {
  async function* noted() {
    let lengthBytes = 0, checksum = 0;
    for await (const bytes of body) {
      lengthBytes += bytes.length;
      checksum = getU32(bytes, bytes.length - 4);
      yield bytes;
    }
    Object.assign(fingerprint, { lengthBytes, checksum });
  }
  if (target === null) { for await (const _ of noted()); }
  else await store.put(target.name, noted(), { isCreateOnly: target.isCreateOnly });
}

async function* bodyOf(plan: ObjectPlan, reader: Reader): AsyncGenerator<Uint8Array> {
  const writer = new DataObjectWriter(plan.header, reader.crc32c, plan.blockBytes);
  const parts = { ...reader, window: new Uint8Array(plan.blockBytes) };
  yield writer.start;
  for await (const steps of plan.steps) {
    for (const step of steps) {
      if ("pieceOf" in step) {
        writer.endChunk(step.pieceOf);
        continue;
      }
      for await (const read of "frames" in step ? spreadReads(step, parts) : [step.records]) {
        writer.add(read);
        yield read.bytes;
      }
    }
  }
  const end = writer.end();
  if (writer.sha256 !== null) plan.fingerprint.sha256 = writer.sha256;
  yield end;
}

/** A whole extent at once would take a processor from clients for many milliseconds. */
async function* spreadReads(
  { frames, spreadMs = 0 }: Extract<BuildStep, { frames: unknown }>,
  parts: Reader & FrameReaderParts,
): AsyncGenerator<ReadResult> {
  const { clock } = parts;
  let dueMs = clock.nowMs(), leftBytes = frames.lengthBytes;
  for await (const read of readFrames(frames, parts)) {
    const bytes = Math.min(read.bytes.length, leftBytes);
    leftBytes -= bytes;
    dueMs += spreadMs * bytes / frames.lengthBytes;
    yield read;
    if (dueMs >= clock.nowMs() + 1) await sleep(clock, dueMs - clock.nowMs());
  }
}

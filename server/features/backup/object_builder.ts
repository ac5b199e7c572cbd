/**
 * Builds data objects from log records. The main thread only locates the records. This module
 * reads, verifies and encodes them, on the bucket worker thread if there is one.
 *
 * @module
 */

import {
  type FrameReaderDeps,
  type LocatedFrames,
  readFrames,
  type ReadResult,
} from "../../../storage/mod.ts";
import { type Clock, getU32, type ObjectStore, sleep } from "../../../world/mod.ts";
import { DataObjectWriter, type SegmentHeader } from "./data_object.ts";
import type { SegmentId } from "./names.ts";

/**
 * Identifies an object's content. `checksum` is the object's last four bytes: the CRC of its index.
 * The index has a checksum of each block, so this value depends on all records.
 */
export interface Fingerprint {
  lengthBytes: number;
  checksum: number;
  /** Set for a segment object. See `SegmentInfo.sha256`. */
  sha256?: string;
}

/**
 * One step in building a bucket object:
 *
 * - `frames`: read these parts of the data files, spread over `spreadMs`, and add their records.
 * - `records`: add records that were already read.
 * - `chunkOf`: the records since the previous `chunkOf` belong to this segment. It is for objects
 *   that hold records of several segments.
 */
export type BuildStep =
  | { frames: LocatedFrames; spreadMs?: number }
  | { records: ReadResult }
  | { chunkOf: SegmentId };

/** Describes an object to build. */
export interface ObjectPlan {
  /** `null` for a tail object. */
  readonly header: SegmentHeader | null;
  readonly blockBytes: number;
  readonly steps: AsyncGenerator<BuildStep[]>;
  /** Output. It is set once the last byte has been produced, even if the upload then fails. */
  readonly fingerprint: Fingerprint;
}

/** The destination of an object. With `null`, only the fingerprint is computed. */
export type ObjectTarget = { name: string; isCreateOnly: boolean } | null;

/**
 * Builds and uploads an object. Throws the errors of `ObjectStore.put`. If a frame can't be read,
 * it throws `UnreadableFramesError` and creates no object.
 */
export type ObjectBuilder = (plan: ObjectPlan, target: ObjectTarget) => Promise<void>;

type Writer = Pick<ObjectStore, "put">;
type Reader = Omit<FrameReaderDeps, "window"> & { readonly clock: Clock };

/** Returns a builder that runs on the calling thread. */
export function objectBuilderOf({ store, ...reader }: Reader & { store: Writer }): ObjectBuilder {
  return (plan, target) =>
    writeBody(bodyOf(plan, reader), { store, target, fingerprint: plan.fingerprint });
}

/** Uploads a body, and sets `fingerprint` after its last byte. */
export async function writeBody(
  body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { fingerprint, store, target }: { store: Writer; target: ObjectTarget; fingerprint: Fingerprint },
): Promise<void> {
  async function* withFingerprint() {
    let lengthBytes = 0;
    let checksum = 0;
    for await (const bytes of body) {
      lengthBytes += bytes.length;
      checksum = getU32(bytes, bytes.length - 4);
      yield bytes;
    }
    Object.assign(fingerprint, { lengthBytes, checksum });
  }
  if (target === null) {
    for await (const _ of withFingerprint());
  } else await store.put(target.name, withFingerprint(), { isCreateOnly: target.isCreateOnly });
}

async function* bodyOf(plan: ObjectPlan, reader: Reader): AsyncGenerator<Uint8Array> {
  const writer = new DataObjectWriter(plan.header, reader.crc32c, plan.blockBytes);
  const deps = { ...reader, window: new Uint8Array(plan.blockBytes) };
  yield writer.start;
  for await (const steps of plan.steps) {
    for (const step of steps) {
      if ("chunkOf" in step) {
        writer.endChunk(step.chunkOf);
        continue;
      }
      for await (const read of "frames" in step ? spreadReads(step, deps) : [step.records]) {
        writer.add(read);
        yield read.bytes;
      }
    }
  }
  const end = writer.end();
  if (writer.sha256 !== null) plan.fingerprint.sha256 = writer.sha256;
  yield end;
}

/**
 * Spreads the reads over time. Reading a whole extent in one burst would occupy a CPU for many
 * milliseconds.
 */
async function* spreadReads(
  { frames, spreadMs = 0 }: Extract<BuildStep, { frames: unknown }>,
  deps: Reader & FrameReaderDeps,
): AsyncGenerator<ReadResult> {
  const { clock } = deps;
  let dueMs = clock.nowMs();
  let leftBytes = frames.lengthBytes;
  for await (const read of readFrames(frames, deps)) {
    const bytes = Math.min(read.bytes.length, leftBytes);
    leftBytes -= bytes;
    dueMs += spreadMs * bytes / frames.lengthBytes;
    yield read;
    if (dueMs >= clock.nowMs() + 1) await sleep(clock, dueMs - clock.nowMs());
  }
}

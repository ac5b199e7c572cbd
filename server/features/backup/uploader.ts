/**
 * Writes objects from this node's logs, as the planner asks. It finds the records and keeps the pace, and
 * `object_builder.ts` reads them.
 *
 * @module
 */

import {
  type LocatedFrames,
  type ReadResult,
  UnreadableFramesError,
} from "../../../storage/mod.ts";
import { getU32, isObjectStoreError, sleep } from "../../../world/mod.ts";
import { errorCodeOf } from "../../common/mod.ts";
import { BoundedLog, logNameOf } from "../../replication/mod.ts";
import {
  type BackupContext,
  type LogRange,
  RANGE_COST_BYTES,
  type UploadJob,
  type UploadResult,
} from "./backup_calls.ts";
import { reportConflict } from "./claims.ts";
import { readBlocks, readTailIndex } from "./data_object.ts";
import {
  chunkObjectName,
  parseSegmentObjectName,
  parseTailName,
  segmentObjectName,
  sharedTailName,
} from "./names.ts";
import {
  type BuildStep,
  type Fingerprint,
  type ObjectTarget,
  writeBody,
} from "./object_builder.ts";
import { checkedIndexOf, type CheckOptions, isUnusable } from "./object_check.ts";

/** Bytes of one read by this thread. Checking and copying them takes about a tenth of a millisecond. */
const READ_BYTES = 256 * 1024;
/** Reads that have waited for the bucket may make up for so much time, milliseconds. */
const CATCH_UP_MS = 1000;

/** Makes an object once more, and fills `fingerprint` when its last byte is made. */
type Write = (target: ObjectTarget, fingerprint: Fingerprint) => Promise<void>;

/** One attempt at a job. */
interface Attempt {
  readonly failures: UploadResult["failures"];
  /** This thread reads all records itself, so that the store notes what is damaged. */
  readonly readsHere: boolean;
}

/** A range can't be read here. */
class UnreadableError extends Error {}

/** One per node. */
export class Uploader {
  readonly #context: BackupContext;
  readonly #signal: AbortSignal;
  /** Whoever asks again, after a timeout or as the next planner, gets the result of the same upload. */
  readonly #running: Map<string, Promise<UploadResult>> = new Map();
  /** When the next read is due, by the key of its pace. */
  readonly #dueMs: Map<string, number> = new Map();
  #sequence = 0;

  constructor(context: BackupContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  /** @throws {ObjectStoreError | RejectedError} Then nothing counts as uploaded. */
  upload(job: UploadJob): Promise<UploadResult> {
    const name = this.#nameOf(job);
    const running = this.#running.get(name) ??
      this.#upload(name, job, { failures: [], readsHere: false }).finally(() =>
        this.#running.delete(name)
      );
    this.#running.set(name, running);
    return running;
  }

  /** Writes a moment or a snapshot. Fails as {@link upload} does. */
  async put(name: string, bytes: Uint8Array, options: { looksFirst: boolean }): Promise<void> {
    const { store } = this.#context;
    const write: Write = (target, fingerprint) =>
      writeBody([bytes], { store, target, fingerprint });
    await this.#putOnce(name, write, options);
  }

  #nameOf({ folder, object, ranges }: UploadJob): string {
    const { writer } = this.#context;
    if (object.kind === "segment") return segmentObjectName(folder, object.header);
    if (object.kind === "piece") return chunkObjectName(folder, ranges[0]!);
    return sharedTailName(folder, { ...object, writer, sequence: ++this.#sequence });
  }

  async #upload(name: string, job: UploadJob, attempt: Attempt): Promise<UploadResult> {
    const { blockBytes, buildObject } = this.#context, { failures } = attempt;
    const header = job.object.kind === "segment" ? job.object.header : null;
    const write: Write = (target, fingerprint) =>
      buildObject({ header, blockBytes, fingerprint, steps: this.#paced(job, attempt) }, target);
    try {
      const readsBlocks = job.object.kind === "segment" && job.object.isRepair === true;
      const options = { looksFirst: header !== null, readsBlocks };
      const { sha256 = null } = await this.#putOnce(name, write, options);
      return { name, failures, sha256 };
    } catch (error) {
      if (error instanceof UnreadableError) return { name, failures, sha256: null };
      if (!(error instanceof UnreadableFramesError)) throw error;
      const fields = { object: name, reason: error.message };
      this.#context.logger.log("info", "an upload reads its logs again, through the store", fields);
      return await this.#upload(name, job, { failures: [], readsHere: true });
    }
  }

  /**
   * ⛔ A name has one content. If the name is taken, or the answer is lost, the object counts only if it is the same as this
   * one. `looksFirst`: also for a store that ignores `isCreateOnly`.
   *
   * ⛔ Returns the fingerprint of this node's own bytes. A digest that came from the bucket would prove nothing.
   */
  async #putOnce(
    name: string,
    write: Write,
    options: { looksFirst: boolean } & CheckOptions,
  ): Promise<Fingerprint> {
    const own = { lengthBytes: -1, checksum: 0 };
    let found = options.looksFirst ? await this.#look(name, options) : null;
    if (found === null || found === "unusable") {
      try {
        await write({ name, isCreateOnly: found === null }, own);
        return own;
      } catch (error) {
        const mayBeThere = isObjectStoreError(error, "exists") ||
          (isObjectStoreError(error, "unavailable") && own.lengthBytes >= 0);
        found = mayBeThere ? await this.#look(name, options) : null;
        if (found === "unusable" && !options.looksFirst) {
          return await this.#putOnce(name, write, { looksFirst: true });
        }
        if (found === null || found === "unusable") throw error;
      }
    }
    const expected = own.lengthBytes < 0 ? await fingerprintOf(write) : own;
    if (isSameObject(found, expected)) return expected;
    const context = { ...this.#context, folder: name.slice(0, name.indexOf("/")) };
    throw await reportConflict(context, `${name} has other bytes than this cluster has for it`);
  }

  /**
   * `unusable`: it is archived or damaged, and is written again. ⛔ It is never deleted for that: the request may arrive once
   * more when the new object is the only copy.
   */
  async #look(name: string, options: CheckOptions): Promise<Fingerprint | "unusable" | null> {
    try {
      const { bytes, lengthBytes } = await this.#context.store.get(name, { last: 4 });
      const found = { lengthBytes, checksum: getU32(bytes, 0) };
      // Its last bytes don't show damage in its blocks, and a repair uploads the same name again.
      if (parseTailName(name)?.kind === "pieces") {
        for (const piece of await readTailIndex(this.#context, name)) {
          await readBlocks(this.#context, name, [piece]);
        }
      }
      if (parseSegmentObjectName(name) === null) return found;
      const { sha256 } = await checkedIndexOf(this.#context, { name, sha256: null }, options);
      return { ...found, sha256 };
    } catch (error) {
      if (isObjectStoreError(error, "missing")) return null;
      if (isUnusable(error)) return "unusable";
      throw error;
    }
  }

  /** Yields the steps for about a block at a time, or for one extent. */
  async *#paced(job: UploadJob, attempt: Attempt): AsyncGenerator<BuildStep[]> {
    let steps: BuildStep[] = [], costBytes = 0;
    for await (const step of this.#steps(job, attempt)) {
      steps.push(step);
      if ("pieceOf" in step) costBytes += RANGE_COST_BYTES;
      else costBytes += "frames" in step ? step.frames.lengthBytes : step.records.bytes.length;
      if (costBytes < this.#context.blockBytes) continue;
      const dueMs = this.#book(job.pace, costBytes);
      if ("frames" in step) step.spreadMs = dueMs - this.#context.clock.nowMs();
      yield steps;
      await this.#pauseUntil(dueMs);
      [steps, costBytes] = [[], 0];
    }
    yield steps;
    await this.#pauseUntil(this.#book(job.pace, costBytes));
  }

  async *#steps({ object, ranges }: UploadJob, attempt: Attempt): AsyncGenerator<BuildStep> {
    for (const [at, range] of ranges.entries()) {
      for (let position = range.from; position < range.to;) {
        const step = await this.#stepAt(range, position, attempt).catch((error) => {
          const isDamaged = errorCodeOf(error) === "corrupt";
          attempt.failures.push({ range: at, isDamaged, reason: (error as Error).message });
          return null;
        });
        // One partition doesn't keep the others from their backup.
        if (step === null && ranges.length > 1) break;
        if (step === null) throw new UnreadableError();
        yield step;
        position = "frames" in step ? step.frames.to : position + step.records.count;
      }
      if (object.kind !== "segment") yield { pieceOf: range };
    }
  }

  /** Records that are still in the journal come from this thread's memory. */
  async #stepAt(
    range: LogRange,
    position: number,
    { readsHere }: Attempt,
  ): Promise<{ frames: LocatedFrames } | { records: ReadResult }> {
    const name = logNameOf(range);
    const log = this.#context.logs.get(name);
    if (log === undefined || log.endPosition < range.to) {
      throw new Error(`node ${this.#context.nodeId} lacks records of ${name}`);
    }
    const bounded = new BoundedLog(log, range.to);
    // It is tried again and again, so it doesn't read all that is before the damage.
    const damage = log.damage.find(({ endPosition, firstPosition }) =>
      firstPosition < range.to && endPosition > position
    );
    if (damage) await bounded.readAt(Math.max(position, damage.firstPosition), { maxBytes: 1 });
    const frames = readsHere ? null : await bounded.locateAt(position);
    if (frames !== null) return { frames };
    const maxBytes = Math.min(READ_BYTES, this.#context.blockBytes);
    return { records: await bounded.readAt(position, { maxBytes }) };
  }

  /** Returns the time at which the pace has allowed these bytes, too. */
  #book({ bytesPerSecond, key }: UploadJob["pace"], lengthBytes: number): number {
    const nowMs = this.#context.clock.nowMs();
    const beforeMs = this.#dueMs.get(key) ?? -Infinity;
    // After a longer time it is the next round, which has nothing to make up for.
    const fromMs = beforeMs < nowMs - 2 * CATCH_UP_MS
      ? nowMs
      : Math.max(beforeMs, nowMs - CATCH_UP_MS);
    const dueMs = fromMs + 1000 * lengthBytes / bytesPerSecond;
    this.#dueMs.set(key, dueMs);
    return dueMs;
  }

  async #pauseUntil(dueMs: number): Promise<void> {
    const { clock } = this.#context, nowMs = clock.nowMs();
    this.#signal.throwIfAborted();
    if (dueMs >= nowMs + 1) await sleep(clock, dueMs - nowMs, this.#signal);
    else await clock.turns.next("background");
  }
}

function isSameObject(a: Fingerprint, b: Fingerprint): boolean {
  return a.lengthBytes === b.lengthBytes && a.checksum === b.checksum && a.sha256 === b.sha256;
}

async function fingerprintOf(write: Write): Promise<Fingerprint> {
  const fingerprint = { lengthBytes: 0, checksum: 0 };
  await write(null, fingerprint);
  return fingerprint;
}

/**
 * Uploads objects from this node's logs at the planner's request. It locates the records and
 * enforces the rate limit. `object_builder.ts` reads them.
 *
 * @module
 */

import {
  type LocatedFrames,
  type ReadResult,
  UnreadableFramesError,
} from "../../../storage/mod.ts";
import { getU32, isObjectStoreError, sleep } from "../../../world/mod.ts";
import { errorCodeOf, RateLimit } from "../../common/mod.ts";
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
import { type CheckOptions, isUnusable, verifiedIndex } from "./object_check.ts";

/** Size of one read on the main thread, in bytes. Verifying and copying it takes about 0.1 ms. */
const READ_BYTES = 256 * 1024;
/**
 * Maximum time by which reads may fall behind the rate limit and still catch up, in milliseconds.
 */
const CATCH_UP_MS = 1000;

/** Produces an object, and sets `fingerprint` after its last byte. It can be called repeatedly. */
type Write = (target: ObjectTarget, fingerprint: Fingerprint) => Promise<void>;

/** One attempt at a job. */
interface Attempt {
  readonly failures: UploadResult["failures"];
  /**
   * Whether the main thread reads the records through the log store, instead of the worker reading
   * the data files directly. Only the log store records the corruption that it finds.
   */
  readonly usesLogStore: boolean;
}

/** A range cannot be read from the local log store. */
class UnreadableError extends Error {}

/** Runs the node's upload jobs. Owns their deduplication and their rate limits. */
export class Uploader {
  readonly #context: BackupContext;
  readonly #signal: AbortSignal;
  /**
   * Uploads in progress, by object name. A retry, or a request from a new planner, joins the
   * existing upload.
   */
  readonly #running: Map<string, Promise<UploadResult>> = new Map();
  /** The rate limits, by key. */
  readonly #limits: Map<string, RateLimit> = new Map();
  #sequence = 0;

  constructor(context: BackupContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  /**
   * Uploads one object.
   * @throws {ObjectStoreError | RejectedError} in which case nothing counts as uploaded.
   */
  upload(job: UploadJob): Promise<UploadResult> {
    const name = this.#nameOf(job);
    const running = this.#running.get(name) ??
      this.#upload(name, job, { failures: [], usesLogStore: false }).finally(() =>
        this.#running.delete(name)
      );
    this.#running.set(name, running);
    return running;
  }

  /** Uploads a restore point or a snapshot. Throws the same errors as {@link upload}. */
  async put(name: string, bytes: Uint8Array, options: { checksFirst: boolean }): Promise<void> {
    const { store } = this.#context;
    const write: Write = (target, fingerprint) =>
      writeBody([bytes], { store, target, fingerprint });
    await this.#putOnce(name, write, options);
  }

  #nameOf({ prefix, object, ranges }: UploadJob): string {
    const { writer } = this.#context;
    if (object.kind === "segment") return segmentObjectName(prefix, object.header);
    if (object.kind === "piece") return chunkObjectName(prefix, ranges[0]!);
    return sharedTailName(prefix, { ...object, writer, sequence: ++this.#sequence });
  }

  async #upload(name: string, job: UploadJob, attempt: Attempt): Promise<UploadResult> {
    const { blockBytes, buildObject } = this.#context;
    const { failures } = attempt;
    const header = job.object.kind === "segment" ? job.object.header : null;
    const write: Write = (target, fingerprint) =>
      buildObject(
        { header, blockBytes, fingerprint, steps: this.#throttledSteps(job, attempt) },
        target,
      );
    try {
      const readsBlocks = job.object.kind === "segment" && job.object.isRepair === true;
      const options = { checksFirst: header !== null, readsBlocks };
      const { sha256 = null } = await this.#putOnce(name, write, options);
      return { name, failures, sha256 };
    } catch (error) {
      if (error instanceof UnreadableError) return { name, failures, sha256: null };
      if (!(error instanceof UnreadableFramesError)) throw error;
      const fields = { object: name, reason: error.message };
      this.#context.logger.log("info", "retrying an upload through the log store", fields);
      return await this.#upload(name, job, { failures: [], usesLogStore: true });
    }
  }

  /**
   * Writes an object, unless it already exists with the same content. ⛔ A name always has the same
   * content. So if the object exists or the response is lost, the upload succeeds only if the
   * stored content matches the local data. With `checksFirst`, it looks for the object before
   * writing, for object stores that ignore `isCreateOnly`.
   *
   * ⛔ Returns the fingerprint of the local data, never that of the stored object. Later checks
   * compare the bucket with it, so one that came from the bucket would prove nothing.
   */
  async #putOnce(
    name: string,
    write: Write,
    options: { checksFirst: boolean } & CheckOptions,
  ): Promise<Fingerprint> {
    const own = { lengthBytes: -1, checksum: 0 };
    let found = options.checksFirst ? await this.#findExisting(name, options) : null;
    if (found === null || found === "unusable") {
      try {
        await write({ name, isCreateOnly: found === null }, own);
        return own;
      } catch (error) {
        const mayBeThere = isObjectStoreError(error, "exists") ||
          (isObjectStoreError(error, "unavailable") && own.lengthBytes >= 0);
        found = mayBeThere ? await this.#findExisting(name, options) : null;
        if (found === "unusable" && !options.checksFirst) {
          return await this.#putOnce(name, write, { checksFirst: true });
        }
        if (found === null || found === "unusable") throw error;
      }
    }
    const expected = own.lengthBytes < 0 ? await fingerprintOf(write) : own;
    if (isSameObject(found, expected)) return expected;
    const context = { ...this.#context, prefix: name.slice(0, name.indexOf("/")) };
    throw await reportConflict(context, `${name} differs from this cluster's data`);
  }

  /**
   * Returns the fingerprint of an existing object, or `unusable` if it is archived or corrupt and
   * must be overwritten. ⛔ Never delete such an object. A delayed delete request could arrive when
   * the new object is the only copy.
   */
  async #findExisting(
    name: string,
    options: CheckOptions,
  ): Promise<Fingerprint | "unusable" | null> {
    try {
      const { bytes, lengthBytes } = await this.#context.store.get(name, { last: 4 });
      const found = { lengthBytes, checksum: getU32(bytes, 0) };
      // For an object under `tail/pieces`, read every block, because the checksum of its index
      // doesn't reveal a corrupt block. A repair of such an object uploads to the same name, and
      // would otherwise accept the corrupt one as already uploaded.
      if (parseTailName(name)?.kind === "pieces") {
        for (const chunk of await readTailIndex(this.#context, name)) {
          await readBlocks(this.#context, name, [chunk]);
        }
      }
      if (parseSegmentObjectName(name) === null) return found;
      const { sha256 } = await verifiedIndex(this.#context, { name, sha256: null }, options);
      return { ...found, sha256 };
    } catch (error) {
      if (isObjectStoreError(error, "missing")) return null;
      if (isUnusable(error)) return "unusable";
      throw error;
    }
  }

  /** Yields the steps at the job's rate, in batches of about one block or one extent. */
  async *#throttledSteps(job: UploadJob, attempt: Attempt): AsyncGenerator<BuildStep[]> {
    let steps: BuildStep[] = [];
    let costBytes = 0;
    for await (const step of this.#steps(job, attempt)) {
      steps.push(step);
      if ("chunkOf" in step) costBytes += RANGE_COST_BYTES;
      else costBytes += "frames" in step ? step.frames.lengthBytes : step.records.bytes.length;
      if (costBytes < this.#context.blockBytes) continue;
      const dueMs = this.#charge(job.rateLimit, costBytes);
      if ("frames" in step) step.spreadMs = dueMs - this.#context.clock.nowMs();
      yield steps;
      await this.#sleepUntil(dueMs);
      [steps, costBytes] = [[], 0];
    }
    yield steps;
    await this.#sleepUntil(this.#charge(job.rateLimit, costBytes));
  }

  async *#steps({ object, ranges }: UploadJob, attempt: Attempt): AsyncGenerator<BuildStep> {
    for (const [at, range] of ranges.entries()) {
      for (let position = range.from; position < range.to;) {
        const step = await this.#stepAt(range, position, attempt).catch((error) => {
          const isCorrupt = errorCodeOf(error) === "corrupt";
          attempt.failures.push({ range: at, isCorrupt, reason: (error as Error).message });
          return null;
        });
        // In a shared object, one unreadable range must not fail the others.
        if (step === null && ranges.length > 1) break;
        if (step === null) throw new UnreadableError();
        yield step;
        position = "frames" in step ? step.frames.to : position + step.records.count;
      }
      if (object.kind !== "segment") yield { chunkOf: range };
    }
  }

  /**
   * Returns the next step of a range. Records that are still in the journal are read from memory.
   */
  async #stepAt(
    range: LogRange,
    position: number,
    { usesLogStore }: Attempt,
  ): Promise<{ frames: LocatedFrames } | { records: ReadResult }> {
    const name = logNameOf(range);
    const log = this.#context.logs.get(name);
    if (log === undefined || log.endPosition < range.to) {
      throw new Error(`node ${this.#context.nodeId} is missing log records of ${name}`);
    }
    const bounded = new BoundedLog(log, range.to);
    // Fail fast on known corruption, so that retries do not reread everything before it.
    const damage = log.damage.find(({ endPosition, firstPosition }) =>
      firstPosition < range.to && endPosition > position
    );
    if (damage) await bounded.readAt(Math.max(position, damage.firstPosition), { maxBytes: 1 });
    const frames = usesLogStore ? null : await bounded.locateAt(position);
    if (frames !== null) return { frames };
    const maxBytes = Math.min(READ_BYTES, this.#context.blockBytes);
    return { records: await bounded.readAt(position, { maxBytes }) };
  }

  /** Charges bytes to the rate limit, and returns the time at which the next read may start. */
  #charge({ bytesPerSecond, key }: UploadJob["rateLimit"], lengthBytes: number): number {
    const nowMs = this.#context.clock.nowMs();
    const burstMs = 2 * CATCH_UP_MS;
    const limit = this.#limits.get(key) ?? RateLimit.ofTime(nowMs, { burstMs });
    this.#limits.set(key, limit);
    const behindMs = limit.balance(nowMs);
    // A full burst means that a new cycle has started, which has nothing to catch up on.
    const expiredMs = behindMs === burstMs ? behindMs : Math.max(0, behindMs - CATCH_UP_MS);
    limit.take(expiredMs + 1000 * lengthBytes / bytesPerSecond, nowMs);
    return nowMs - limit.balance(nowMs);
  }

  async #sleepUntil(dueMs: number): Promise<void> {
    const { clock } = this.#context;
    const nowMs = clock.nowMs();
    this.#signal.throwIfAborted();
    if (dueMs >= nowMs + 1) await sleep(clock, dueMs - nowMs, this.#signal);
    else await clock.scheduler.next("background");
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

/**
 * Writes objects from this node's logs, as the planner asks. It holds one read of each: the store takes them as a stream.
 *
 * @module
 */

import type { ReadResult } from "../../storage/mod.ts";
import { getU32, isObjectStoreError, nextTurn, sleep } from "../../world/mod.ts";
import { errorCodeOf, RefusedError } from "../common/mod.ts";
import { logNameOf } from "../replication/mod.ts";
import {
  type BackupContext,
  type LogRange,
  RANGE_COST_BYTES,
  type UploadJob,
  type UploadResult,
} from "./backup_calls.ts";
import { DataObjectWriter } from "./data_object.ts";
import {
  parseSegmentObjectName,
  pieceObjectName,
  segmentObjectName,
  sharedTailName,
} from "./names.ts";
import { checkedDigestOf, isUnusable } from "./object_check.ts";

/** Bytes of one read. Checking and copying them takes about a tenth of a millisecond. */
const READ_BYTES = 256 * 1024;
/** Reads between two pauses. One from memory doesn't wait for anything. */
const READS_PER_TURN = 8;
/** Reads that have waited for the bucket may make up for so much time, milliseconds. */
const CATCH_UP_MS = 1000;

/** What tells two objects apart. The last four bytes of each are a checksum of all that it holds. */
interface Fingerprint {
  lengthBytes: number;
  checksum: number;
}

type Body = () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** A range can't be read here. */
class UnreadableError extends Error {}

/** One per node. */
export class Uploader {
  /** What shows that another cluster with this id writes to the bucket. From then on this node writes nothing. */
  conflict: string | null = null;
  readonly #context: BackupContext;
  readonly #signal: AbortSignal;
  /** Whoever asks again, after a timeout or as the next planner, gets the result of the same upload. */
  readonly #running: Map<string, Promise<UploadResult>> = new Map();
  /** When the next read is due, by the key of its pace. */
  readonly #dueMs: Map<string, number> = new Map();
  #sequence = 0;
  #reads = 0;

  constructor(context: BackupContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  /** @throws {ObjectStoreError | RefusedError} Then nothing counts as uploaded. */
  upload(job: UploadJob): Promise<UploadResult> {
    const name = this.#nameOf(job), key = `${name} ${job.isDry}`;
    const running = this.#running.get(key) ??
      this.#upload(name, job).finally(() => this.#running.delete(key));
    this.#running.set(key, running);
    return running;
  }

  /** Writes a moment or a snapshot. Fails as {@link upload} does. */
  async put(name: string, bytes: Uint8Array, options: { looksFirst: boolean }): Promise<void> {
    await this.#putOnce(name, () => [bytes], options);
  }

  /** Notes a {@link conflict}, and returns the error to throw. */
  foundCopy(evidence: string): RefusedError {
    this.conflict ??= `another cluster with this id writes to the bucket: ${evidence}. ` +
      `If these machines are copies of others, start them without --bucket, or with another one`;
    return new RefusedError(this.conflict);
  }

  #nameOf({ object, ranges }: UploadJob): string {
    const { folder, writer } = this.#context;
    if (object.kind === "segment") return segmentObjectName(folder, object.header);
    if (object.kind === "piece") return pieceObjectName(folder, ranges[0]!);
    return sharedTailName(folder, { ...object, writer, sequence: ++this.#sequence });
  }

  async #upload(name: string, job: UploadJob): Promise<UploadResult> {
    const failures: UploadResult["failures"] = [];
    const body = () => this.#body(job, failures);
    try {
      const { checksum } = job.isDry
        ? await fingerprintOf(body)
        : await this.#putOnce(name, body, { looksFirst: job.object.kind === "segment" });
      return { name, checksum, failures };
    } catch (error) {
      if (error instanceof UnreadableError) return { name, checksum: 0, failures };
      throw error;
    }
  }

  /**
   * ⛔ A name has one content. If the name is taken, or the answer is lost, the object counts only if it is the same as this
   * one. `looksFirst`: also for a store that ignores `isCreateOnly`.
   */
  async #putOnce(name: string, body: Body, options: { looksFirst: boolean }): Promise<Fingerprint> {
    if (this.conflict !== null) throw new RefusedError(this.conflict);
    const own = { lengthBytes: -1, checksum: 0 };
    let found = options.looksFirst ? await this.#look(name) : null;
    if (found === null || found === "unusable") {
      try {
        await this.#context.store.put(name, noting(body, own), { isCreateOnly: found === null });
        return own;
      } catch (error) {
        const mayBeThere = isObjectStoreError(error, "exists") ||
          (isObjectStoreError(error, "unavailable") && own.lengthBytes >= 0);
        found = mayBeThere ? await this.#look(name) : null;
        if (found === "unusable" && !options.looksFirst) {
          return await this.#putOnce(name, body, { looksFirst: true });
        }
        if (found === null || found === "unusable") throw error;
      }
    }
    const { checksum, lengthBytes } = own.lengthBytes < 0 ? await fingerprintOf(body) : own;
    if (found.lengthBytes === lengthBytes && found.checksum === checksum) return found;
    throw this.foundCopy(`${name} has other bytes than this cluster has for it`);
  }

  /**
   * `unusable`: it is archived or damaged, and is written again. ⛔ It is never deleted for that: the request may arrive once
   * more when the new object is the only copy.
   */
  async #look(name: string): Promise<Fingerprint | "unusable" | null> {
    try {
      const { bytes, lengthBytes } = await this.#context.store.get(name, { last: 4 });
      if (parseSegmentObjectName(name) !== null) await checkedDigestOf(this.#context, name);
      return { lengthBytes, checksum: getU32(bytes, 0) };
    } catch (error) {
      if (isObjectStoreError(error, "missing")) return null;
      if (isUnusable(error)) return "unusable";
      throw error;
    }
  }

  async *#body(job: UploadJob, failures: UploadResult["failures"]): AsyncGenerator<Uint8Array> {
    const { blockBytes, crc32c } = this.#context;
    const { object, pace, ranges } = job;
    const header = object.kind === "segment" ? object.header : null;
    const writer = new DataObjectWriter(header, crc32c, blockBytes);
    const window = new Uint8Array(2 * Math.min(READ_BYTES, blockBytes));
    yield writer.start;
    for (const [at, range] of ranges.entries()) {
      if (at > 0) await this.#pause(pace, RANGE_COST_BYTES);
      for (let position = range.from; position < range.to;) {
        const read = await this.#read(range, { position, window }).catch((error) => {
          const isDamaged = errorCodeOf(error) === "corrupt";
          failures.push({ range: at, isDamaged, reason: (error as Error).message });
          return null;
        });
        // One partition doesn't keep the others from their backup.
        if (read === null && ranges.length > 1) break;
        if (read === null) throw new UnreadableError();
        writer.add(read);
        yield read.bytes;
        position += read.count;
        await this.#pause(pace, read.bytes.length);
      }
      if (header === null) writer.endPiece(range);
    }
    yield writer.end();
  }

  async #read(range: LogRange, at: { position: number; window: Uint8Array }): Promise<ReadResult> {
    const { position, window } = at, name = logNameOf(range);
    const log = this.#context.logs.get(name);
    const lacking = () => new Error(`node ${this.#context.nodeId} lacks records of ${name}`);
    if (log === undefined || log.endPosition < range.to) throw lacking();
    // It is tried again and again, so it doesn't read all that is before the damage.
    const damage = log.damage.find(({ endPosition, firstPosition }) =>
      firstPosition < range.to && endPosition > position
    );
    if (damage) await log.read(Math.max(position, damage.firstPosition), { maxBytes: 1 });
    const limits = { maxBytes: window.length / 2, maxRecords: range.to - position, window };
    let read = await log.read(position, limits);
    // The other replicas may have committed it before this node has written it.
    if (read.count === 0) read = await log.sync().then(() => log.read(position, limits));
    const isInside = read.firstPosition === position && position + read.count <= range.to;
    if (read.count === 0 || !isInside) throw lacking();
    return read;
  }

  async #pause({ bytesPerSecond, key }: UploadJob["pace"], lengthBytes: number): Promise<void> {
    const { clock } = this.#context, nowMs = clock.nowMs();
    const beforeMs = this.#dueMs.get(key) ?? -Infinity;
    // After a longer time it is the next round, which has nothing to make up for.
    const fromMs = beforeMs < nowMs - 2 * CATCH_UP_MS
      ? nowMs
      : Math.max(beforeMs, nowMs - CATCH_UP_MS);
    const dueMs = fromMs + 1000 * lengthBytes / bytesPerSecond;
    this.#dueMs.set(key, dueMs);
    this.#signal.throwIfAborted();
    if (dueMs >= nowMs + 1) await sleep(clock, dueMs - nowMs, this.#signal);
    else if (++this.#reads % READS_PER_TURN === 0) await nextTurn(clock);
  }
}

/** Passes the body on, and fills `fingerprint` at its end. */
async function* noting(body: Body, fingerprint: Fingerprint): AsyncGenerator<Uint8Array> {
  let lengthBytes = 0, checksum = 0;
  for await (const bytes of body()) {
    lengthBytes += bytes.length;
    checksum = getU32(bytes, bytes.length - 4);
    yield bytes;
  }
  Object.assign(fingerprint, { lengthBytes, checksum });
}

async function fingerprintOf(body: Body): Promise<Fingerprint> {
  const fingerprint = { lengthBytes: 0, checksum: 0 };
  for await (const _ of noting(body, fingerprint));
  return fingerprint;
}

/**
 * Gets ranges of logs into the bucket, for the planner: chooses the nodes, puts short ranges into shared objects, and asks the
 * next holder after a failure. It also has each sealed segment uploaded as an object, and records that in metadata.
 *
 * @module
 */

import { type BackgroundJob, REQUEST_TIMEOUT_MS, segmentSubject } from "../../common/mod.ts";
import {
  isBackedUp,
  isCompacted,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
  topicOfPartition,
} from "../../metadata/mod.ts";
import {
  type FolderContext,
  type LogRange,
  RANGE_COST_BYTES,
  type UploadJob,
  type UploadResult,
} from "./backup_calls.ts";
import type { Claims } from "./claims.ts";
import { segmentIdOf, segmentObjectName } from "./names.ts";

/** Objects that a node writes at a time for one purpose. Each takes a request, or some tens of milliseconds. */
const JOBS_MAX = 4;
/** What the store holds of one object, bytes. Those that a node writes at a time for one purpose hold twice as much at most. */
const HELD_BYTES = 16 * 1024 * 1024;
/**
 * In the daily rewrite, a piece of this size gets an object of its own, in bytes. That is one request a day. A shared
 * object of days stays long, and is copied whenever one of its pieces is deleted (`tail_erasure.ts`).
 */
const DAY_CHUNK_BYTES = 1024 * 1024;
/** Ranges in a shared object. Its job and its index are encoded in one turn of the event loop. */
const SHARED_RANGES_MAX = 4096;
/** Nothing is read more slowly. */
const BYTES_PER_SECOND_MIN = 4_000_000;
/** An upload that is slower is given to the next holder. */
const SLOWEST_BYTES_PER_MS = 250;
/** For so many rounds after a failure, a node is asked last. */
const AVOIDED_CYCLES = 5;
/** Segments in one pass of {@link Uploads.storeSegments}, and in one command. */
const PASS_SEGMENTS_MAX = 20_000;
const COMMAND_SEGMENTS_MAX = 500;
/** The backoff after refused uploads doubles this many times, up to 15 cycles for a segment and 7 for all of them. */
const DOUBLINGS_MAX = { segment: 4, pass: 3 } as const;
/** Uploads are failing after this many cycles, and no sooner than after this time in milliseconds. */
const GRACE = { cycles: 3, msMin: 10_000 } as const;
/** Longer than the time limit for the largest segment, milliseconds. */
const STALLED_AFTER_MS = 2 * 3_600_000;
/** The rank of a segment whose last upload was refused. */
const RANK_REJECTED = 2;
/** The subject for failures to record uploaded segments. */
const RECORDING = "the update of metadata";

/** A node has begun to send an object, and has failed. Each retry may send all its data again. */
class UploadError extends Error {}

/** A range that is to be in the bucket. */
export class Upload {
  readonly range: LogRange;
  readonly segment: SegmentInfo;
  /** An estimate. */
  readonly bytes: number;
  /** It is the whole sealed segment, and becomes that one's object. */
  readonly isObject: boolean;
  readonly isCompacted: boolean;
  /** ⛔ Only after a good answer. */
  isDone = false;
  /** The nodes that were asked. True: the node's replica is damaged. */
  readonly tried: Map<number, boolean> = new Map();
  reason = "none of its nodes answers";
  /** The failure of the last request that had this range. `null`: no such request has failed. */
  error: UploadError | null = null;
  /** Lower ones come first. */
  rank = 0;
  /** It hasn't begun in time, and no node is asked any more. */
  isPostponed = false;

  constructor(
    partition: PartitionInfo,
    segment: SegmentInfo,
    part: { from: number; to: number; bytes: number } | null,
  ) {
    const { bytes, from, to } = part ?? { from: 0, to: segment.length!, bytes: segment.bytes! };
    this.range = { ...segmentIdOf(partition, segment), from, to };
    this.segment = segment;
    this.bytes = Math.max(0, bytes);
    this.isObject = part === null;
    this.isCompacted = isCompacted(partition.topic);
  }
}

/** Why something is uploaded. */
interface Purpose {
  /** `segments`: only objects of segments, which are recorded in metadata. */
  readonly kind: "minutes" | "days" | "segments";
  /** The bucket's time, for names. */
  readonly timeMs: number;
  /** The reads are spread over so many milliseconds. */
  readonly spreadMs: number;
  /** What a node hasn't begun after so many milliseconds is postponed. Default: nothing is. */
  readonly patienceMs?: number;
}

/** One per planner. */
export class Uploads {
  /** The tail objects that were written. The planner empties this. */
  readonly tails: string[] = [];
  readonly #context: FolderContext;
  readonly #signal: AbortSignal;
  readonly #claims: Claims;
  /** The SHA-256 of each uploaded segment that metadata doesn't know yet. */
  readonly #uploaded: WeakMap<SegmentInfo, string> = new WeakMap();
  readonly #failedMs: Map<number, number> = new Map();
  readonly #job: BackgroundJob;
  /** The result of the last pass of {@link storeSegments}. */
  #lost: string[] = [];
  #unrecorded: Upload[] = [];
  #recordedMs = 0;

  constructor(context: FolderContext, { claims, signal }: { claims: Claims; signal: AbortSignal }) {
    this.#claims = claims;
    this.#context = context;
    this.#signal = signal;
    this.#job = context.jobs.register({
      name: "segment-upload",
      impact: "sealed segments are not uploaded, so they can't leave the disks",
      advice: 'Watch the free space. See "When the backup fails" in OPERATIONS.md',
      graceMs: Math.max(GRACE.cycles * context.everyMs, GRACE.msMin),
      stalledAfterMs: STALLED_AFTER_MS,
    });
    signal.addEventListener("abort", () => this.#job.stop());
  }

  /** Whether the bucket has the segment's object. */
  hasObject(segment: SegmentInfo): boolean {
    return segment.stored !== null || this.#uploaded.has(segment);
  }

  /** Whether a sealed segment failed because no node will ever be able to read it. */
  isLost({ segment, tried }: Upload): boolean {
    const { declaredLost, nodes } = this.#context.metadata.state;
    return segment.count !== null &&
      segment.replicas.every((node) =>
        tried.get(node) || declaredLost.has(node) || !nodes.has(node)
      );
  }

  /** Resolves when each one is done, or all its holders were asked. @throws as `Claims.claim()` does. */
  async run(uploads: readonly Upload[], purpose: Purpose): Promise<void> {
    // ⛔ Rule 12. All uploads of the planner pass here. So does each restore point, also if it needs no upload.
    await this.#claims.claim();
    for (let left = uploads, { spreadMs } = purpose; left.length > 0; spreadMs /= 8) {
      const byNode = new Map<number, Upload[]>();
      // ⛔ What such a node writes would count as uploaded, and be nowhere for a restore.
      const unseen = this.#context.unseenNodes();
      await this.#context.clock.turns.forEach(left, (upload) => {
        const node = this.#holderOf(upload.segment, [...upload.tried.keys(), ...unseen]);
        if (node === undefined) return;
        upload.tried.set(node, false);
        byNode.get(node)?.push(upload) ?? byNode.set(node, [upload]);
      });
      const wave = { ...purpose, spreadMs };
      await Promise.all([...byNode].map(([node, own]) => this.#runAt(node, own, wave)));
      this.#signal.throwIfAborted();
      left = [...byNode.values()].flat().filter(({ isDone, isPostponed }) =>
        !isDone && !isPostponed
      );
    }
  }

  /** Uploads the sealed segments that have no object, the oldest first. Returns the names of those that are lost. */
  async storeSegments(): Promise<string[]> {
    const backoff = { stepMs: this.#context.everyMs, doublingsMax: DOUBLINGS_MAX.pass };
    if (this.#job.isBackingOff("", backoff)) return this.#lost;
    await this.#job.track(this.#storeDue()).catch((error) => {
      if (!(error instanceof UploadError)) throw error;
    });
    return this.#lost;
  }

  /** @throws {UploadError} if uploads have failed, and none has succeeded. */
  async #storeDue(): Promise<void> {
    const { clock, everyMs, folder, metadata } = this.#context;
    const uploads: Upload[] = [];
    await clock.turns.forEach(metadata.state.partitions.values(), (partition) => {
      for (const segment of isBackedUp(partition.topic) ? partition.segments : []) {
        const isDue = segment.stored === null && segment.count !== null &&
          segment.replicas.length > 0 && uploads.length < PASS_SEGMENTS_MAX;
        if (isDue) uploads.push(new Upload(partition, segment, null));
      }
    });
    uploads.sort((a, b) => a.segment.sealedMs - b.segment.sealedMs);
    this.#recordedMs = clock.nowMs();
    const pending = new Set(uploads.map(({ range }) => segmentSubject(range)));
    this.#job.retain((subject) => subject === RECORDING ? pending.size > 0 : pending.has(subject));
    const due = this.#dueOf(uploads);
    // An idle cluster makes no claim.
    if (due.length > 0) await this.run(due, { kind: "segments", timeMs: 0, spreadMs: everyMs / 2 });
    await this.#record();
    const failed = due.filter(({ isDone }) => !isDone);
    this.#lost = failed.filter((upload) => this.isLost(upload))
      .map(({ range }) => segmentObjectName(folder, range));
    // Refused uploads come first: a report names the first failure.
    const refused = failed.filter(({ error }) => error !== null);
    for (const { error, range } of refused) this.#job.failed(error, segmentSubject(range));
    for (const upload of failed) {
      const { error, range, rank, reason } = upload;
      // It wasn't sent, so it gets no backoff. One that was refused earlier keeps that error.
      const isNews = rank < RANK_REJECTED || this.isLost(upload);
      if (error === null && isNews) this.#job.failed(reason, segmentSubject(range));
    }
    if (refused.length > 0 && failed.length === due.length) throw refused[0]!.error;
  }

  /**
   * Leaves out the uploads that are backing off, and ranks the others. ⛔ Refused segments come last, and before them the
   * others of their topics. A node gets no more uploads after its first failure, so they would block all newer segments.
   */
  #dueOf(uploads: readonly Upload[]): Upload[] {
    const backoff = { stepMs: this.#context.everyMs, doublingsMax: DOUBLINGS_MAX.segment };
    const refused = new Set(
      uploads.filter(({ range }) =>
        this.#job.failureOf(segmentSubject(range))?.error instanceof UploadError
      ),
    );
    const topicOf = ({ range }: Upload) => topicOfPartition(range.partition);
    const topics = new Set([...refused].map(topicOf));
    for (const upload of uploads) {
      upload.rank = refused.has(upload) ? RANK_REJECTED : Number(topics.has(topicOf(upload)));
    }
    return uploads.filter((upload) =>
      !refused.has(upload) || !this.#job.isBackingOff(segmentSubject(upload.range), backoff)
    );
  }

  /** The one that led the segment comes first: it has it in its page cache. */
  #holderOf(segment: SegmentInfo, except: readonly number[]): number | undefined {
    const { clock, everyMs, isLive } = this.#context;
    const sinceMs = clock.nowMs() - AVOIDED_CYCLES * everyMs;
    const rankOf = (node: number) =>
      (this.#failedMs.get(node) ?? -Infinity) > sinceMs ? 2 : Number(node !== segment.leader);
    return segment.replicas.filter((node) => !except.includes(node) && isLive(node))
      .sort((a, b) => rankOf(a) - rankOf(b))[0];
  }

  /** After the first failure of the node or its way to the bucket, it gets no more of them. */
  async #runAt(node: number, uploads: Upload[], purpose: Purpose): Promise<void> {
    const bytesPerSecond = Math.max(
      BYTES_PER_SECOND_MIN,
      1000 * costOf(uploads) / purpose.spreadMs,
    );
    const pace = { key: `${purpose.kind} ${node}`, bytesPerSecond };
    const running = new Set<Promise<void>>();
    let heldBytes = 0, failure: string | null = null;
    const { clock } = this.#context, endMs = clock.nowMs() + (purpose.patienceMs ?? Infinity);
    const ranks = [...Map.groupBy(uploads, ({ rank }) => rank)].sort(([a], [b]) => a - b);
    for (const group of ranks.values().flatMap(([, ofRank]) => this.#grouped(ofRank, purpose))) {
      const bytes = Math.min(bytesOf(group), HELD_BYTES);
      while (running.size >= JOBS_MAX || heldBytes + bytes > 2 * HELD_BYTES) {
        await Promise.race(running);
      }
      if (failure !== null || this.#signal.aborted) break;
      if (clock.nowMs() > endMs) {
        for (const upload of group) upload.isPostponed = true;
        continue;
      }
      heldBytes += bytes;
      const job = this.#runJob(node, group, { ...purpose, pace }).catch((error) => {
        failure = `node ${node}: ${(error as Error).message}`;
        const refusal = new UploadError(failure);
        for (const upload of group) upload.error = refusal;
        this.#failedMs.set(node, clock.nowMs());
      }).finally(() => {
        heldBytes -= bytes;
        running.delete(job);
      });
      running.add(job);
    }
    await Promise.all(running);
    if (failure !== null) { for (const upload of uploads) upload.reason = failure; }
  }

  /**
   * Compacted topics share objects only with each other. Their segments often go before they have an object, and then the
   * pieces stay for as long as their moments.
   */
  *#grouped(uploads: readonly Upload[], { kind }: Purpose): Generator<Upload[]> {
    const { sharedBytes } = this.#context, pieceBytes = this.#chunkBytesOf(kind);
    for (const isCompacted of [true, false]) {
      let shared: Upload[] = [], bytes = 0;
      for (const upload of uploads) {
        if (upload.isCompacted !== isCompacted) continue;
        if (upload.isObject || upload.bytes >= pieceBytes) {
          yield [upload];
          continue;
        }
        if (bytes + upload.bytes > sharedBytes || shared.length === SHARED_RANGES_MAX) {
          if (shared.length > 0) yield shared;
          [shared, bytes] = [[], 0];
        }
        shared.push(upload);
        bytes += upload.bytes;
      }
      if (shared.length > 0) yield shared;
    }
  }

  /** A piece of this size gets an object of its own. */
  #chunkBytesOf(kind: Purpose["kind"]): number {
    const { pieceBytes } = this.#context;
    return kind === "days" ? Math.min(pieceBytes, DAY_CHUNK_BYTES) : pieceBytes;
  }

  async #runJob(
    node: number,
    group: Upload[],
    { kind, pace, timeMs }: Purpose & Pick<UploadJob, "pace">,
  ): Promise<void> {
    const first = group[0]!;
    if (kind === "segments") return await this.#store(node, first, pace);
    if (first.isObject) return void (first.isDone = await this.#putObject(node, first, pace));
    const isShared = first.bytes < this.#chunkBytesOf(kind);
    const object = isShared ? { kind, timeMs } : { kind: "piece" as const };
    const { failures, name } = await this.#send(node, group, { object, pace });
    const failed = new Set(failures.map(({ range }) => range));
    for (const [at, upload] of group.entries()) upload.isDone = !failed.has(at);
    if (failed.size < group.length && kind === "minutes") this.tails.push(name);
  }

  /** Returns whether the bucket has the segment's object now. */
  async #putObject(node: number, upload: Upload, pace: UploadJob["pace"]): Promise<boolean> {
    if (this.hasObject(upload.segment)) return true;
    const { sha256 } = await this.#send(node, [upload], { object: objectOf(upload), pace });
    if (sha256 !== null) this.#uploaded.set(upload.segment, sha256);
    return sha256 !== null;
  }

  /** The object is what one replica has. Before the replicas go for its sake, `tiers.ts` compares it with them. */
  async #store(node: number, upload: Upload, pace: UploadJob["pace"]): Promise<void> {
    const { clock, everyMs, metadata } = this.#context;
    const { range, segment } = upload;
    const partition = metadata.state.partitions.get(range.partition);
    const isCurrent = partition && segmentOf(partition, range.segment) === segment;
    if (!isCurrent || segment.stored !== null) return void (upload.isDone = true);
    upload.isDone = await this.#putObject(node, upload, pace);
    if (!upload.isDone) return;
    this.#job.succeeded(segmentSubject(range));
    const isFull = this.#unrecorded.push(upload) >= COMMAND_SEGMENTS_MAX;
    if (isFull || clock.nowMs() - this.#recordedMs > everyMs / 4) await this.#record();
  }

  /** After a failure the next pass finds them again. */
  async #record(): Promise<void> {
    const { clock, folder, metadata } = this.#context;
    const uploads = this.#unrecorded;
    this.#unrecorded = [];
    this.#recordedMs = clock.nowMs();
    if (uploads.length === 0) return;
    const segments = uploads.map(({ range, segment }) => ({
      ...range,
      sha256: this.#uploaded.get(segment) ?? null,
    }));
    try {
      await metadata.propose({ kind: "storeSegments", folder, segments });
      this.#job.forget(RECORDING);
    } catch (error) {
      this.#job.failed(error, RECORDING);
    }
    // ⛔ Also after a failure: the command may be applied, and a sweep may then find that the object has vanished.
    for (const { segment } of uploads) this.#uploaded.delete(segment);
  }

  async #send(
    node: number,
    group: readonly Upload[],
    job: Omit<UploadJob, "folder" | "ranges">,
  ): Promise<UploadResult> {
    const { call, folder, silentMs } = this.#context;
    const timeoutMs = Math.max(silentMs, REQUEST_TIMEOUT_MS) +
      Math.ceil(costOf(group) / SLOWEST_BYTES_PER_MS);
    const ranges = group.map(({ range }) => range);
    const result = await call(node, "upload", { ...job, folder, ranges }, timeoutMs);
    for (const { isDamaged, range, reason } of result.failures) {
      group[range]!.tried.set(node, isDamaged);
      group[range]!.reason = reason;
    }
    return result;
  }
}

/** The sum of their estimates. */
export function bytesOf(uploads: readonly Upload[]): number {
  return uploads.reduce((sum, { bytes }) => sum + bytes, 0);
}

function costOf(uploads: readonly Upload[]): number {
  return bytesOf(uploads) + RANGE_COST_BYTES * uploads.length;
}

function objectOf({ range, segment }: Upload): UploadJob["object"] {
  const { from: _, to: length, ...id } = range;
  const { count, sha256, timestampMsMax } = segment;
  const header = { ...id, count: count!, length, timestampMsMax };
  // A segment keeps its digest when it no longer counts as stored.
  return { kind: "segment", header, ...sha256 !== null && { isRepair: true } };
}

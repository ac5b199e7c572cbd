/**
 * Schedules uploads for the planner. It assigns log ranges to nodes, groups small ranges into
 * shared objects, and retries on another replica after a failure. It also uploads each sealed
 * segment and records that in metadata.
 *
 * ⛔ Before it uploads, it checks that no other cluster uses the bucket prefix (rule 12 in
 * docs/internals/backup.md).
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
  type LogRange,
  type PrefixContext,
  RANGE_COST_BYTES,
  type UploadJob,
  type UploadResult,
} from "./backup_calls.ts";
import type { Claims } from "./claims.ts";
import { segmentIdOf, segmentObjectName } from "./names.ts";

/**
 * Maximum number of concurrent uploads per node and purpose. Each is one request of some tens of
 * milliseconds.
 */
const JOBS_MAX = 4;
/**
 * Bytes that the object store buffers per upload. The uploads of one node and purpose buffer at
 * most twice this.
 */
const BUFFER_BYTES = 16 * 1024 * 1024;
/**
 * Once a day, the uploaded ranges of each open segment are merged into one chunk. A chunk of at
 * least this many bytes gets its own object, at the cost of one request. Smaller chunks share an
 * object. Large ones are kept out of it, because a shared object is rewritten whenever one of its
 * chunks is deleted (`tail_erasure.ts`).
 */
const DAY_CHUNK_BYTES = 1024 * 1024;
/**
 * Maximum number of ranges per shared object. Its job and its index are encoded in one event loop
 * turn.
 */
const SHARED_RANGES_MAX = 4096;
/** Lower bound of the read rate limit. */
const BYTES_PER_SECOND_MIN = 4_000_000;
/** Minimum upload rate. A slower upload times out and is retried on the next replica. */
const SLOWEST_BYTES_PER_MS = 250;
/** Number of cycles for which a node is tried last after a failure. */
const AVOIDED_CYCLES = 5;
/**
 * Maximum number of segments per pass of {@link Uploads.storeSegments}, and per metadata command.
 */
const PASS_SEGMENTS_MAX = 20_000;
const COMMAND_SEGMENTS_MAX = 500;
/**
 * How many times the retry delay may double after uploads have started and then failed. `segment`
 * is for one segment, which waits up to 15 backup cycles. `pass` is for the job that uploads all
 * sealed segments, which waits up to 7.
 */
const DOUBLINGS_MAX = { segment: 4, pass: 3 } as const;
/**
 * Grace period before failing uploads are reported: `cycles` backup cycles, but at least `msMin`
 * milliseconds.
 */
const GRACE = { cycles: 3, msMin: 10_000 } as const;
/**
 * Time after which the job counts as stalled, in milliseconds. It exceeds the timeout for the
 * largest segment.
 */
const STALLED_AFTER_MS = 2 * 3_600_000;
/** The rank of a segment whose last upload was rejected. */
const RANK_REJECTED = 2;
/** The job subject for failures to record uploaded segments in metadata. */
const RECORDING = "the metadata update";

/** An upload failed after it had started. Each retry may resend all its data. */
class UploadError extends Error {}

/** A log range to upload, and the state of its attempts. */
export class Upload {
  readonly range: LogRange;
  readonly segment: SegmentInfo;
  /** Estimated size, in bytes. */
  readonly bytes: number;
  /** Whether the range is an entire sealed segment, which is uploaded as a segment object. */
  readonly isObject: boolean;
  readonly isCompacted: boolean;
  /** ⛔ Set only after a successful response. */
  isDone = false;
  /** The nodes tried so far. The value is true if the node's replica is corrupt. */
  readonly tried: Map<number, boolean> = new Map();
  reason = "no replica is available";
  /**
   * The error of the last failed request that included this range, or `null` if none has failed.
   */
  error: UploadError | null = null;
  /** Priority. Lower ranks are uploaded first. */
  rank = 0;
  /** Whether the upload did not start in time, and is left to a later cycle. */
  isPostponed = false;

  constructor(
    partition: PartitionInfo,
    segment: SegmentInfo,
    chunk: { from: number; to: number; bytes: number } | null,
  ) {
    const { bytes, from, to } = chunk ?? { from: 0, to: segment.length!, bytes: segment.bytes! };
    this.range = { ...segmentIdOf(partition, segment), from, to };
    this.segment = segment;
    this.bytes = Math.max(0, bytes);
    this.isObject = chunk === null;
    this.isCompacted = isCompacted(partition.topic);
  }
}

/** The kind and timing of a set of uploads. */
interface Purpose {
  /** `segments` uploads only segment objects, and records them in metadata. */
  readonly kind: "minutes" | "days" | "segments";
  /** The bucket time to use in object names. */
  readonly timeMs: number;
  /** Time over which the reads are spread, in milliseconds. */
  readonly spreadMs: number;
  /**
   * Time after which uploads that have not started are postponed, in milliseconds. Default: no
   * limit.
   */
  readonly timeoutMs?: number;
}

/** Dispatches one planner's uploads to the nodes, and owns the `segment-upload` job. */
export class Uploads {
  /** The tail objects written so far. The planner removes those that it has referenced. */
  readonly tails: string[] = [];
  readonly #context: PrefixContext;
  readonly #signal: AbortSignal;
  readonly #claims: Claims;
  /** The SHA-256 of each uploaded segment that is not recorded in metadata yet. */
  readonly #uploaded: WeakMap<SegmentInfo, string> = new WeakMap();
  readonly #failedMs: Map<number, number> = new Map();
  readonly #job: BackgroundJob;
  /** The result of the last pass of {@link storeSegments}. */
  #lostObjects: string[] = [];
  #unrecorded: Upload[] = [];
  #recordedMs = 0;

  constructor(context: PrefixContext, { claims, signal }: { claims: Claims; signal: AbortSignal }) {
    this.#claims = claims;
    this.#context = context;
    this.#signal = signal;
    this.#job = context.jobs.register({
      name: "segment-upload",
      impact: "sealed segments are not uploaded, so they cannot be offloaded",
      advice: "Monitor free disk space. See docs/operating/runbooks/backup.md#backup-lag",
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

  /**
   * Resolves when each upload has succeeded or been tried on all replicas.
   * @throws the errors of `Claims.claim()`.
   */
  async run(uploads: readonly Upload[], purpose: Purpose): Promise<void> {
    // ⛔ Rule 12. Every upload and every restore point passes through here, even a restore point
    // without uploads.
    await this.#claims.claim();
    for (let todo = uploads, { spreadMs } = purpose; todo.length > 0; spreadMs /= 8) {
      const byNode = new Map<number, Upload[]>();
      // ⛔ Skip nodes with a different bucket. Their objects would count as uploaded, but no restore
      // would find them.
      const unseen = this.#context.unseenNodes();
      await this.#context.clock.scheduler.forEach(todo, (upload) => {
        const node = this.#replicaFor(upload.segment, [...upload.tried.keys(), ...unseen]);
        if (node === undefined) return;
        upload.tried.set(node, false);
        byNode.get(node)?.push(upload) ?? byNode.set(node, [upload]);
      });
      const wave = { ...purpose, spreadMs };
      await Promise.all([...byNode].map(([node, own]) => this.#runOnNode(node, own, wave)));
      this.#signal.throwIfAborted();
      todo = [...byNode.values()].flat().filter(({ isDone, isPostponed }) =>
        !isDone && !isPostponed
      );
    }
  }

  /**
   * Uploads the sealed segments that have no object, oldest first. Returns the object names of lost
   * segments.
   */
  async storeSegments(): Promise<string[]> {
    const backoff = { stepMs: this.#context.everyMs, doublingsMax: DOUBLINGS_MAX.pass };
    if (this.#job.isBackingOff("", backoff)) return this.#lostObjects;
    await this.#job.track(this.#storeDue()).catch((error) => {
      if (!(error instanceof UploadError)) throw error;
    });
    return this.#lostObjects;
  }

  /** Runs one pass. @throws {UploadError} if uploads have failed and none has succeeded. */
  async #storeDue(): Promise<void> {
    const { clock, everyMs, prefix, metadata } = this.#context;
    const uploads: Upload[] = [];
    await clock.scheduler.forEach(metadata.state.partitions.values(), (partition) => {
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
    const due = this.#selectDue(uploads);
    // Skip the claim if there is nothing to upload, so that an idle cluster writes nothing.
    if (due.length > 0) await this.run(due, { kind: "segments", timeMs: 0, spreadMs: everyMs / 2 });
    await this.#record();
    const failed = due.filter(({ isDone }) => !isDone);
    this.#lostObjects = failed.filter((upload) => this.isLost(upload))
      .map(({ range }) => segmentObjectName(prefix, range));
    // Record rejected uploads first, because a status report shows the first failure.
    const rejected = failed.filter(({ error }) => error !== null);
    for (const { error, range } of rejected) this.#job.failed(error, segmentSubject(range));
    for (const upload of failed) {
      const { error, range, rank, reason } = upload;
      // Report the uploads that were never sent (`error` is `null`). They get `reason` as their
      // failure, which causes no backoff. If an earlier upload of the segment was sent and failed,
      // keep that error instead, unless the segment's data is now lost.
      const isNewFailure = rank < RANK_REJECTED || this.isLost(upload);
      if (error === null && isNewFailure) this.#job.failed(reason, segmentSubject(range));
    }
    if (rejected.length > 0 && failed.length === due.length) throw rejected[0]!.error;
  }

  /**
   * Returns the uploads that are not in backoff, and sets the order in which they run:
   *
   * 1. segments of topics without a rejected upload;
   * 2. other segments of the topics with a rejected upload;
   * 3. the segments whose upload was rejected before.
   *
   * A node stops at its first failed upload. In any other order, one segment that is always
   * rejected would block all newer ones.
   */
  #selectDue(uploads: readonly Upload[]): Upload[] {
    const backoff = { stepMs: this.#context.everyMs, doublingsMax: DOUBLINGS_MAX.segment };
    const rejected = new Set(
      uploads.filter(({ range }) =>
        this.#job.failureOf(segmentSubject(range))?.error instanceof UploadError
      ),
    );
    const topicOf = ({ range }: Upload) => topicOfPartition(range.partition);
    const topics = new Set([...rejected].map(topicOf));
    for (const upload of uploads) {
      upload.rank = rejected.has(upload) ? RANK_REJECTED : Number(topics.has(topicOf(upload)));
    }
    return uploads.filter((upload) =>
      !rejected.has(upload) || !this.#job.isBackingOff(segmentSubject(upload.range), backoff)
    );
  }

  /**
   * Chooses the live replica to upload from. Healthy nodes come first (`rankOf`). Among equally
   * healthy ones, it avoids a node whose upload has failed recently, and prefers the leader, whose
   * page cache has the data.
   */
  #replicaFor(segment: SegmentInfo, except: readonly number[]): number | undefined {
    const { clock, everyMs, isLive, rankOf } = this.#context;
    const sinceMs = clock.nowMs() - AVOIDED_CYCLES * everyMs;
    const costOfNode = (node: number) =>
      (this.#failedMs.get(node) ?? -Infinity) > sinceMs ? 2 : Number(node !== segment.leader);
    return segment.replicas.filter((node) => !except.includes(node) && isLive(node))
      .sort((a, b) => rankOf(a) - rankOf(b) || costOfNode(a) - costOfNode(b))[0];
  }

  /**
   * Runs uploads on one node. Stops after the first failure of the node or of its bucket access.
   */
  async #runOnNode(node: number, uploads: Upload[], purpose: Purpose): Promise<void> {
    const bytesPerSecond = Math.max(
      BYTES_PER_SECOND_MIN,
      1000 * costOf(uploads) / purpose.spreadMs,
    );
    const rateLimit = { key: `${purpose.kind} ${node}`, bytesPerSecond };
    const running = new Set<Promise<void>>();
    let bufferedBytes = 0;
    let failure: string | null = null;
    const { clock } = this.#context;
    const endMs = clock.nowMs() + (purpose.timeoutMs ?? Infinity);
    const ranks = [...Map.groupBy(uploads, ({ rank }) => rank)].sort(([a], [b]) => a - b);
    for (const group of ranks.values().flatMap(([, ofRank]) => this.#grouped(ofRank, purpose))) {
      const bytes = Math.min(bytesOf(group), BUFFER_BYTES);
      while (running.size >= JOBS_MAX || bufferedBytes + bytes > 2 * BUFFER_BYTES) {
        await Promise.race(running);
      }
      if (failure !== null || this.#signal.aborted) break;
      if (clock.nowMs() > endMs) {
        for (const upload of group) upload.isPostponed = true;
        continue;
      }
      bufferedBytes += bytes;
      const job = this.#runJob(node, group, { ...purpose, rateLimit }).catch((error) => {
        failure = `node ${node}: ${(error as Error).message}`;
        const rejection = new UploadError(failure);
        for (const upload of group) upload.error = rejection;
        this.#failedMs.set(node, clock.nowMs());
      }).finally(() => {
        bufferedBytes -= bytes;
        running.delete(job);
      });
      running.add(job);
    }
    await Promise.all(running);
    if (failure !== null) {
      for (const upload of uploads) upload.reason = failure;
    }
  }

  /**
   * Groups uploads into objects: small chunks share one. Chunks of compacted topics share only with
   * each other, because they are kept longer. A chunk can normally be deleted once its whole
   * segment is uploaded, but compaction often replaces the segment before that. The chunk is then
   * needed until its restore points expire, and keeps its whole object alive.
   */
  *#grouped(uploads: readonly Upload[], { kind }: Purpose): Generator<Upload[]> {
    const { sharedBytes } = this.#context;
    const pieceBytes = this.#chunkBytesOf(kind);
    for (const isCompacted of [true, false]) {
      let shared: Upload[] = [];
      let bytes = 0;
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

  /** Returns the size at which a chunk gets its own object. */
  #chunkBytesOf(kind: Purpose["kind"]): number {
    const { pieceBytes } = this.#context;
    return kind === "days" ? Math.min(pieceBytes, DAY_CHUNK_BYTES) : pieceBytes;
  }

  async #runJob(
    node: number,
    group: Upload[],
    { kind, rateLimit, timeMs }: Purpose & Pick<UploadJob, "rateLimit">,
  ): Promise<void> {
    const first = group[0]!;
    if (kind === "segments") return await this.#store(node, first, rateLimit);
    if (first.isObject) {
      first.isDone = await this.#putObject(node, first, rateLimit);
      return;
    }
    const isShared = first.bytes < this.#chunkBytesOf(kind);
    const object = isShared ? { kind, timeMs } : { kind: "piece" as const };
    const { failures, name } = await this.#send(node, group, { object, rateLimit });
    const failed = new Set(failures.map(({ range }) => range));
    for (const [at, upload] of group.entries()) upload.isDone = !failed.has(at);
    if (failed.size < group.length && kind === "minutes") this.tails.push(name);
  }

  /** Uploads a segment object unless it exists. Returns whether the bucket now has it. */
  async #putObject(
    node: number,
    upload: Upload,
    rateLimit: UploadJob["rateLimit"],
  ): Promise<boolean> {
    if (this.hasObject(upload.segment)) return true;
    const { sha256 } = await this.#send(node, [upload], { object: objectOf(upload), rateLimit });
    if (sha256 !== null) this.#uploaded.set(upload.segment, sha256);
    return sha256 !== null;
  }

  /**
   * Uploads a segment from one replica. `tiers.ts` compares the object with the replicas before
   * offloading them.
   */
  async #store(node: number, upload: Upload, rateLimit: UploadJob["rateLimit"]): Promise<void> {
    const { clock, everyMs, metadata } = this.#context;
    const { range, segment } = upload;
    const partition = metadata.state.partitions.get(range.partition);
    const isCurrent = partition && segmentOf(partition, range.segment) === segment;
    if (!isCurrent || segment.stored !== null) {
      upload.isDone = true;
      return;
    }
    upload.isDone = await this.#putObject(node, upload, rateLimit);
    if (!upload.isDone) return;
    this.#job.succeeded(segmentSubject(range));
    const isFull = this.#unrecorded.push(upload) >= COMMAND_SEGMENTS_MAX;
    if (isFull || clock.nowMs() - this.#recordedMs > everyMs / 4) await this.#record();
  }

  /** Records the uploaded segments in metadata. After a failure, the next pass finds them again. */
  async #record(): Promise<void> {
    const { clock, prefix, metadata } = this.#context;
    const uploads = this.#unrecorded;
    this.#unrecorded = [];
    this.#recordedMs = clock.nowMs();
    if (uploads.length === 0) return;
    const segments = uploads.map(({ range, segment }) => ({
      ...range,
      sha256: this.#uploaded.get(segment) ?? null,
    }));
    try {
      await metadata.propose({ kind: "storeSegments", prefix, segments });
      this.#job.forget(RECORDING);
    } catch (error) {
      this.#job.failed(error, RECORDING);
    }
    // Forget these uploads even if the command has failed. It may still be applied. If the object
    // is later found missing, a remembered upload would keep it from being uploaded again.
    for (const { segment } of uploads) this.#uploaded.delete(segment);
  }

  async #send(
    node: number,
    group: readonly Upload[],
    job: Omit<UploadJob, "prefix" | "ranges">,
  ): Promise<UploadResult> {
    const { call, prefix, silentMs } = this.#context;
    const timeoutMs = Math.max(silentMs, REQUEST_TIMEOUT_MS) +
      Math.ceil(costOf(group) / SLOWEST_BYTES_PER_MS);
    const ranges = group.map(({ range }) => range);
    const result = await call(node, "upload", { ...job, prefix, ranges }, timeoutMs);
    for (const { isCorrupt, range, reason } of result.failures) {
      group[range]!.tried.set(node, isCorrupt);
      group[range]!.reason = reason;
    }
    return result;
  }
}

/** Returns the total estimated size of the uploads. */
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
  // A digest indicates a repair, because a segment keeps it after being marked as not uploaded.
  return { kind: "segment", header, ...sha256 !== null && { isRepair: true } };
}

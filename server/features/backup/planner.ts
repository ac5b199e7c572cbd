/**
 * The backup planner. In each backup cycle it queries the partitions' end offsets, schedules
 * uploads of the new data, and writes a restore point. Its state can be rebuilt from metadata and
 * the latest restore point. Two concurrent planners are safe.
 *
 * The comments below cite rules 2, 3, M4, M5 and M7 of docs/internals/backup.md, and B3 of
 * docs/internals/compaction.md.
 *
 * @module
 */

import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import {
  assert,
  AssertionError,
  Backoff,
  LogLimiter,
  ObjectStoreError,
  sleep,
} from "../../../world/mod.ts";
import { type BackgroundJob, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import { isFolded, mayReuseOffsets, type SegmentInfo } from "../../metadata/mod.ts";
import {
  isAwaited,
  lagThresholdMsOf,
  type LogEnd,
  type PlannerStatus,
  type PrefixContext,
} from "./backup_calls.ts";
import { Claims, reportConflict } from "./claims.ts";
import { MetadataLog, type Snapshot } from "./metadata_log.ts";
import { unlessUnusable } from "./object_check.ts";
import {
  checksumIn,
  encodeRestorePoint,
  isSameLogEnd,
  type ListedRestorePoint,
  listRestorePoints,
  readRestorePoint,
} from "./restore_point.ts";
import type { RestorePoint, RestorePointPartition } from "./restore_point_types.ts";
import { restorePointObjectName, snapshotObjectName } from "./names.ts";
import { type FailingSince, NO_END, Survey, type Surveyed } from "./survey.ts";
import { Sweeper } from "./sweep.ts";
import type { Uploader } from "./uploader.ts";
import { bytesOf, Upload, Uploads } from "./uploads.ts";
import { Verifier } from "./verifier.ts";

/**
 * Initial backoff after a failed cycle, in milliseconds. It doubles up to a quarter of the cycle
 * interval.
 */
const RETRY_MS_MIN = 100;
/**
 * Number of consecutive cycles with bucket errors after which another node should become the
 * planner.
 */
const UNREACHABLE_CYCLES = 3;
/**
 * Number of consecutive failed cycles after which a sweep frees space, in case the bucket is full.
 */
const FULL_CYCLES = 3;
/** Maximum time for which nodes defer log deletions for a cycle, in cycle intervals. */
const DEFERRED_DELETE_CYCLES = 5;
/** Maximum number of names in each list of the planner's status. */
const SHOWN_MAX = 10;
/** Maximum number of tail objects that a restore point names. */
const TAILS_MAX = 1000;
const WARNING_INTERVAL_MS = 30_000;
/** Maximum plausible lead of the bucket's clock over cluster time, in milliseconds. */
const CLOCK_SKEW_MS_MAX = 86_400_000;

/** Dependencies of {@link Planner}, in addition to its context. */
export interface PlannerDeps {
  readonly uploader: Uploader;
  readonly sweepsAtOnce: boolean;
  /** Returns the index of the last Raft entry that this node has applied. */
  readonly applied: () => number;
}

/** The result of one cycle's offset survey. */
interface SurveyResult
  extends Pick<RestorePoint, "commands" | "indexAfter" | "indexBefore" | "startMs"> {
  readonly snapshot: Snapshot;
  readonly partitions: readonly Surveyed[];
}

/** A summary of the latest restore point. */
interface RestorePointSummary extends Pick<RestorePoint, "indexBefore" | "timeMs"> {
  readonly partitions: ReadonlyMap<string, RestorePointPartition>;
}

/**
 * Runs backup cycles from its construction until {@link stop}. Owns the sweeper, the verifier and
 * the claims.
 */
export class Planner {
  readonly #context: PrefixContext;
  readonly #deps: PlannerDeps;
  readonly #stop = new AbortController();
  readonly #uploads: Uploads;
  readonly #log: MetadataLog;
  readonly #sweeper: Sweeper;
  readonly #claims: Claims;
  readonly #verifier: Verifier;
  readonly #job: BackgroundJob;
  readonly #unresponsiveSinceMs: FailingSince = new Map();
  #failingSinceMs: FailingSince = new Map();
  /** ⛔ Rule 3. End of the contiguous chunks in the bucket for each segment, by {@link keyOf}. */
  #covered: Map<string, LogEnd> = new Map();
  /**
   * The latest restore point. `undefined` until the bucket has been listed, and `null` if there is
   * none.
   */
  #newest: RestorePointSummary | null | undefined;
  /** Local time before which all acknowledged messages are in the bucket. */
  #currentMs: number | null = null;
  /** Like `#currentMs`, but ignoring unresponsive partitions. */
  #plannedMs = -Infinity;
  /**
   * Lets a new planner report the backup lag before its first cycle has succeeded.
   *
   * - `currentMs`: the time up to which the backup is complete, estimated from the latest restore
   *   point.
   * - `reportFromMs`: when the status starts to use the estimate. If the lag would raise an alert,
   *   that is after one backup interval or a failed cycle. An idle cluster has an old restore point
   *   but no lag, and the first cycle will show that.
   */
  #inherited: { currentMs: number; reportFromMs: number } | null = null;
  /**
   * Raft index of the last metadata change. A restore point with older metadata is out of date. The
   * tokens that the backup itself commits before its uploads (`claims.ts`) don't count as changes.
   */
  #changedIndex: number;
  #isIdle = true;
  #isRestorePointDue = false;
  /**
   * Time of the last attempted restore point. A write that appeared to fail may still reach the
   * bucket, so the next restore point must have a later time.
   */
  #triedMs = 0;
  #isStoring = false;
  #running: readonly Upload[] = [];
  /** Bytes that the last cycle did not upload because it exceeded the limit on uploads. */
  #backlogBytes = 0;
  #lostObjects: string[] = [];
  #silent: string[] = [];
  #error: string | null = null;
  #bucketFailures = 0;
  readonly #clockWarnings = new LogLimiter({ intervalMs: WARNING_INTERVAL_MS });

  constructor(context: PrefixContext, deps: PlannerDeps) {
    this.#context = context;
    this.#deps = deps;
    const { everyMs, jobs, machine, metadata } = context;
    const { signal } = this.#stop;
    const claims = new Claims(context);
    this.#claims = claims;
    const uploads = new Uploads(context, { claims, signal });
    this.#uploads = uploads;
    this.#log = new MetadataLog(context);
    const nowMs = () => this.#bucketMs();
    const renew = () => {
      this.#isRestorePointDue = true;
      this.#log.renew();
    };
    const changedIndex = () => this.#changedIndex;
    this.#verifier = new Verifier(context, { uploads, signal, nowMs, renew, changedIndex });
    this.#sweeper = new Sweeper(context, {
      uploads,
      claims,
      signal,
      sweepsAtOnce: deps.sweepsAtOnce,
      nowMs,
      coveredOf: (partition, segment) => this.#coveredOf(partition, segment),
      isCorrupt: (name) => this.#verifier.inspector.isCorrupt(name),
      renew,
    });
    this.#job = jobs.register({
      name: "backup-cycle",
      impact: "no new restore point is written",
      advice: "See docs/operating/runbooks/backup.md#backup-lag",
      // `check` already fails on backup lag, which is tracked across planner changes.
      severity: "note",
      // A failover typically causes one or two failed cycles.
      graceMs: 2 * everyMs,
      stalledAfterMs: Math.max(context.cycleMsMax, 10 * everyMs),
    });
    this.#changedIndex = machine.index;
    let { claimCount } = metadata.state.backup;
    const unfollow = machine.follow((applied) => {
      const before = claimCount;
      ({ claimCount } = metadata.state.backup);
      if (applied === null || claimCount !== before + 1) this.#changedIndex = machine.index;
    });
    signal.addEventListener("abort", unfollow);
    this.#run();
  }

  stop(): void {
    this.#stop.abort(new UnavailableError("this node is no longer the backup planner"));
    this.#log.close();
    this.#job.stop();
  }

  /** The planner's status. `isNetworkIsolated` means that this node cannot reach the bucket. */
  get status(): PlannerStatus & { isNetworkIsolated: boolean } {
    const nowMs = this.#context.clock.nowMs();
    const old = this.#inherited;
    const currentMs = this.#currentMs ?? (old && nowMs >= old.reportFromMs ? old.currentMs : null);
    const { verifiedMs } = this.#verifier;
    return {
      unverifiedMs: verifiedMs === null ? null : nowMs - verifiedMs,
      backupLagMs: currentMs === null ? null : nowMs - currentMs,
      restorePointMs: this.#newest?.timeMs ?? null,
      pendingBytes: this.#backlogBytes + bytesOf(this.#running.filter(({ isDone }) => !isDone)),
      error: this.#error,
      silent: this.#silent,
      missing: this.#lostObjects.slice(0, SHOWN_MAX),
      sweepError: this.#sweeper.error,
      isNetworkIsolated: this.#bucketFailures >= UNREACHABLE_CYCLES,
    };
  }

  async #run(): Promise<void> {
    const { clock, everyMs, random } = this.#context;
    const { signal } = this.#stop;
    const backoff = new Backoff({ minMs: RETRY_MS_MIN, maxMs: everyMs / 4 });
    for (let failures = 0; !signal.aborted;) {
      const cycleStartMs = clock.nowMs();
      // Sealed segments are uploaded between cycles, or concurrently if a cycle exceeds its
      // interval.
      const timer = clock.after(everyMs, () => this.#storeSegments());
      const cancel = () => timer.cancel();
      signal.addEventListener("abort", cancel);
      try {
        await this.#job.track(this.#runCycle());
        const isRestorable = this.#context.metadata.state.backup.damage === null;
        if (this.#failingSinceMs.size === 0 && isRestorable) this.#currentMs = cycleStartMs;
        [this.#plannedMs, this.#error, this.#bucketFailures, failures] = [cycleStartMs, null, 0, 0];
        this.#sweeper.maybeSweep();
      } catch (error) {
        if (error instanceof AssertionError) throw error;
        failures++;
        if (!signal.aborted) this.#onFailed(error as Error, failures);
      }
      if (this.#isBucketUsable) this.#verifier.maybeVerify();
      signal.removeEventListener("abort", cancel);
      cancel();
      this.#storeSegments();
      const delayMs = failures === 0
        ? cycleStartMs + everyMs - clock.nowMs()
        : backoff.delayMs(failures, random);
      await sleep(clock, Math.max(0, delayMs), signal).catch(() => {});
    }
  }

  #onFailed(error: Error, failures: number): void {
    this.#error = error.message;
    if (this.#inherited !== null) this.#inherited.reportFromMs = -Infinity;
    if (error instanceof ObjectStoreError) {
      this.#bucketFailures++;
      // The bucket failed, so do not count the failure against individual partitions.
      this.#failingSinceMs.clear();
    }
    // A full bucket fails every cycle until a sweep frees space.
    if (failures >= FULL_CYCLES && this.#isBucketUsable) this.#sweeper.maybeFreeSpace();
  }

  /** Whether the bucket is readable and the prefix belongs to this cluster. */
  get #isBucketUsable(): boolean {
    const { conflict } = this.#context.metadata.state.backup;
    const isRunning = !this.#stop.signal.aborted && this.#newest !== undefined;
    return isRunning && conflict === null && this.#bucketFailures < UNREACHABLE_CYCLES;
  }

  async #storeSegments(): Promise<void> {
    const canUpload = this.#newest !== undefined && this.#bucketFailures === 0;
    if (!canUpload || this.#isStoring || this.#stop.signal.aborted) return;
    this.#isStoring = true;
    try {
      this.#lostObjects = await this.#uploads.storeSegments();
    } catch (error) {
      // The `segment-upload` job has recorded the error.
      if (error instanceof AssertionError) throw error;
    } finally {
      this.#isStoring = false;
    }
  }

  async #runCycle(): Promise<void> {
    const { everyMs } = this.#context;
    await this.#claims.requireNoConflict();
    if (this.#newest === undefined) await this.#takeOver();
    await this.#verifier.checkNewest();
    // An idle cluster writes nothing to the bucket.
    if (this.#isIdle && !this.#isRestorePointDue && await this.#isStillIdle()) {
      await this.#claims.requirePrefixOwnership();
      return;
    }
    const startMs = await this.#bucketMs();
    this.#bucketFailures = 0;
    await this.#deferDeletes(Math.max(DEFERRED_DELETE_CYCLES * everyMs, REQUEST_TIMEOUT_MS));
    try {
      const surveyResult = await this.#runSurvey(startMs);
      this.#isIdle = this.#isUnchanged(surveyResult.partitions);
      if (!this.#isIdle || this.#isRestorePointDue) await this.#writeRestorePoint(surveyResult);
    } finally {
      this.#running = [];
      if (!this.#stop.signal.aborted) await this.#deferDeletes(0);
    }
  }

  /**
   * Initializes the planner from the latest restore point. Using an older one would only cause
   * duplicate uploads.
   */
  async #takeOver(): Promise<void> {
    const { clock, everyMs, prefix, metadata, cycleMsMax, store } = this.#context;
    let listed: ListedRestorePoint | undefined;
    // List only the latest day. A bucket that denies deletes accumulates years of restore points.
    for (const day of (await store.prefixes(`${prefix}/restore-points/`)).reverse()) {
      listed ??= (await listRestorePoints(store, prefix, day)).at(-1);
    }
    const restorePoint = listed &&
      await unlessUnusable(readRestorePoint(this.#context, listed.name));
    await this.#refreshMetadata();
    const isClaimed = await this.#claims.requirePrefixOwnership();
    if (!restorePoint) {
      this.#newest = null;
      return;
    }
    // A claim precedes every restore point. Without one, the restore point's origin cannot be
    // established.
    if (!isClaimed) throw await reportConflict(this.#context, `${listed!.name} has no claim`);
    for (const name of restorePoint.tails) {
      this.#verifier.inspector.unlisted.add(`${prefix}/${name}`);
    }
    const currentMs = clock.nowMs() - Math.max(0, await store.nowMs() - restorePoint.startMs);
    let isAhead = restorePoint.indexAfter > this.#deps.applied();
    await clock.scheduler.forEach(restorePoint.partitions, ({ bytes, name, second }) => {
      const info = metadata.state.partitions.get(name);
      for (const segment of info?.segments ?? []) {
        if (segment.number > second.segment || segment.generation > 0 || isFolded(segment)) {
          continue;
        }
        const end = segment.number === second.segment ? { ...second, bytes } : endOf(segment);
        if (segment.count !== null && !mayReuseOffsets(segment)) {
          isAhead ||= segment.length! < end.position;
        } else isAhead ||= segment.count === null && segment.number < second.segment;
        // The latest restore point shows how much of this segment was uploaded in chunks. Rely on
        // that only if the segment is open or was sealed recently. Otherwise garbage collection may
        // have deleted the chunks in favor of an object with the whole segment, which may have been
        // lost since.
        const isRecent = segment.count === null || clock.wallMs() - segment.sealedMs < cycleMsMax;
        if (segment.stored === null && isRecent) {
          this.#covered.set(keyOf(name, segment.number), end);
        }
      }
    });
    if (isAhead) {
      throw await reportConflict(this.#context, `${listed!.name} is ahead of this cluster`);
    }
    this.#plannedMs = currentMs;
    await this.#setNewest(restorePoint);
    const delayMs = clock.nowMs() - currentMs > lagThresholdMsOf(everyMs) ? everyMs : 0;
    if (listed!.isWhole) this.#inherited = { currentMs, reportFromMs: clock.nowMs() + delayMs };
  }

  async #setNewest({ indexBefore, partitions: all, timeMs }: RestorePoint): Promise<void> {
    await this.#context.clock.scheduler.next("background");
    const partitions = new Map(all.map((partition) => [partition.name, partition]));
    this.#newest = { indexBefore, timeMs, partitions };
    this.#silent = all.filter(({ isUnresponsive }) => isUnresponsive).slice(0, SHOWN_MAX).map((
      { name },
    ) => name);
  }

  /**
   * Returns the time by the bucket's clock, or the cluster's time if the bucket's is more than a
   * day ahead. ⛔ One bad value would otherwise expire all restore points, and date all later ones
   * in the future. The bucket's time is still used if there is no restore point yet, or if the
   * latest one is also more than a day ahead.
   */
  async #bucketMs(): Promise<number> {
    const { clock, logger, store } = this.#context;
    const reportedMs = await store.nowMs();
    const limitMs = clock.wallMs() + CLOCK_SKEW_MS_MAX;
    if (reportedMs <= limitMs || (this.#newest?.timeMs ?? Infinity) > limitMs) {
      return Math.floor(reportedMs);
    }
    if (this.#clockWarnings.admit(clock.nowMs())) {
      const bucketTime = new Date(reportedMs).toISOString();
      logger.log("warn", "the bucket's clock is far ahead; using cluster time for the backup", {
        bucketTime,
      });
    }
    return Math.floor(clock.wallMs());
  }

  /**
   * Refreshes metadata. Without a quorum no leader can respond, so that time does not count as
   * unresponsiveness.
   */
  async #refreshMetadata(): Promise<void> {
    await this.#context.metadata.refresh().catch((error) => {
      this.#unresponsiveSinceMs.clear();
      throw error;
    });
  }

  #survey(): Survey {
    const own = { unresponsiveSinceMs: this.#unresponsiveSinceMs, signal: this.#stop.signal };
    return new Survey(this.#context, own);
  }

  async #isStillIdle(): Promise<boolean> {
    await this.#refreshMetadata();
    if (!this.#isUnchanged([])) return false;
    const survey = this.#survey();
    await survey.queryFirstPass().finally(survey.close);
    const partitions = survey.result();
    for (const partition of partitions) partition.second = partition.first;
    return this.#isUnchanged(partitions);
  }

  /** Whether the latest restore point already has the current metadata and these end offsets. */
  #isUnchanged(partitions: readonly Surveyed[]): boolean {
    const newest = this.#newest;
    if (!newest || newest.indexBefore < this.#changedIndex) return false;
    return partitions.every(({ first, info, isUnresponsive, second }) => {
      const old = newest.partitions.get(info.name);
      if (old?.isUnresponsive !== isUnresponsive) return false;
      return isUnresponsive || (isSameLogEnd(old.first, first) && isSameLogEnd(old.second, second));
    });
  }

  /**
   * Asks all live nodes not to delete logs for `ms`, so that the segments of this cycle still exist
   * when they are uploaded. Compaction or retention can remove a segment within a second, so a busy
   * `$offsets` topic alone would otherwise fail every cycle.
   */
  async #deferDeletes(ms: number): Promise<void> {
    const { call, isLive, metadata } = this.#context;
    const nodes = [...metadata.state.nodes.keys()].filter(isLive);
    const calls = nodes.map((node) => call(node, "deferDeletes", ms).catch(() => {}));
    await Promise.all(calls.filter((_, at) => isAwaited(this.#context, nodes[at]!)));
  }

  async #runSurvey(startMs: number): Promise<SurveyResult> {
    await this.#refreshMetadata();
    const snapshot = await this.#log.begin(startMs);
    const survey = this.#survey();
    try {
      await this.#context.clock.scheduler.next("background");
      await survey.queryFirstPass();
      await survey.querySecondPass();
      return {
        startMs,
        snapshot,
        indexBefore: survey.indexBefore,
        partitions: survey.result(),
        indexAfter: this.#context.machine.index,
        commands: this.#log.commandsSince(snapshot),
      };
    } finally {
      survey.close();
    }
  }

  async #writeRestorePoint(
    { snapshot, partitions: surveyed, ...surveyResult }: SurveyResult,
  ): Promise<void> {
    const { clock, prefix, store, writer } = this.#context;
    const { uploader } = this.#deps;
    // ⛔ Date the restore point by the bucket's clock, because this node's may be wrong (rule M7 in
    // docs/internals/backup.md). If the time is a whole second, the bucket probably omits
    // milliseconds, so assume the end of that second.
    const reportedMs = await this.#bucketMs();
    const latestMs = reportedMs % 1000 === 0 ? reportedMs + 999 : reportedMs;
    const timeMs = Math.max(latestMs, (this.#newest?.timeMs ?? 0) + 1, this.#triedMs + 1);
    this.#triedMs = timeMs;
    const wasDue = this.#isRestorePointDue;
    // ⛔ M4. Upload everything that the restore point references before writing it.
    const partitions = await this.#upload(surveyed, timeMs);
    const snapshotName = snapshotObjectName(prefix, snapshot.index);
    if (snapshot.object !== null) {
      await uploader.put(snapshotName, snapshot.object, { checksFirst: true });
      snapshot.object = null;
    }
    const tails = this.#uploads.tails.slice(-TAILS_MAX).map((name) =>
      name.slice(prefix.length + 1)
    );
    const restorePoint = {
      ...surveyResult,
      timeMs,
      snapshotIndex: snapshot.index,
      tails,
      partitions,
    };
    const isWhole = !partitions.some(({ isUnresponsive }) => isUnresponsive);
    const name = restorePointObjectName(prefix, { ...restorePoint, writer, isWhole });
    if (await this.#hasTimedOut(surveyResult)) throw cycleTimeout();
    this.#stop.signal.throwIfAborted();
    await clock.scheduler.next("background");
    const object = encodeRestorePoint(restorePoint);
    const failure = await uploader.put(name, object, { checksFirst: false })
      .then(() => null, (error: Error) => error);
    if (await this.#hasTimedOut(surveyResult)) {
      await store.delete(name);
      throw cycleTimeout();
    }
    if (failure !== null) throw failure;
    snapshot.usedMs = surveyResult.startMs;
    // Keep the tail objects that a repair has added meanwhile.
    const referenced = new Set(tails.map((name) => `${prefix}/${name}`));
    for (const name of referenced) this.#verifier.inspector.unlisted.add(name);
    const addedTails = this.#uploads.tails.splice(0).filter((name) => !referenced.has(name));
    this.#uploads.tails.push(...addedTails);
    if (wasDue && snapshot.budgetBytes > 0) this.#isRestorePointDue = false;
    await this.#setNewest(restorePoint);
    this.#verifier.onRestorePoint({
      indexBefore: restorePoint.indexBefore,
      objects: [
        { name, checksum: checksumIn(object) },
        { name: snapshotName, checksum: snapshot.checksum },
      ],
      surveyed,
      partitions: this.#newest!.partitions,
    });
  }

  /**
   * Whether the cycle has timed out. ⛔ M5. A planner paused for days could otherwise reference
   * deleted segments.
   */
  async #hasTimedOut({ startMs }: { startMs: number }): Promise<boolean> {
    return await this.#bucketMs() - startMs > this.#context.cycleMsMax;
  }

  /**
   * Uploads the records that the bucket lacks, up to the end offsets that this cycle has queried
   * (`Surveyed.second`, see `survey.ts`).
   * Returns the partition entries of the restore point.
   */
  async #upload(surveyed: readonly Surveyed[], timeMs: number): Promise<RestorePointPartition[]> {
    const { clock, everyMs, sealedUploadsMax, sharedBytes, silentMs } = this.#context;
    const uploadsMax = surveyed.length + sealedUploadsMax;
    const covered = new Map<string, LogEnd>();
    const planned: { partition: Surveyed; uploads: Upload[] }[] = [];
    let count = 0;
    let bytes = 0;
    await clock.scheduler.forEach(surveyed, (partition) => {
      const uploads = this.#plan(partition, covered);
      if (uploads === null) {
        const evidence = `the backup has more data for ${partition.info.name} than this cluster`;
        return reportConflict(this.#context, evidence).then((error) => Promise.reject(error));
      }
      const ownBytes = bytesOf(uploads);
      // Rank by size, so that small uploads do not wait behind large ones.
      const rank = Math.ceil(Math.log2(Math.max(1, ownBytes / sharedBytes)) / 4);
      for (const upload of uploads) {
        upload.rank = partition.info.name === INTERNAL_OFFSETS_TOPIC ? -1 : rank;
      }
      bytes += ownBytes;
      count += uploads.length;
      if (count <= uploadsMax) planned.push({ partition, uploads });
    });
    this.#covered = covered;
    this.#backlogBytes = count > uploadsMax ? bytes : 0;
    if (count > uploadsMax) throw new UnavailableError(`${count} segments are awaiting upload`);
    this.#running = planned.flatMap(({ uploads }) => uploads);
    // Limit the time in which this cycle may start uploads. Otherwise, enabling the backup of a
    // 1 TB topic would leave all other topics without a new restore point for hours. The small
    // uploads start first. Partitions whose uploads haven't started by `timeoutMs` are marked
    // unresponsive in this restore point, and continue in the next cycle.
    //
    // The limit applies only if the backup is up to date: by default, it is one minute if the last
    // successful cycle began less than five minutes ago. The very first cycle, and the first one
    // after an outage, have no limit and wait for all uploads.
    const waitMs = Math.max(everyMs, silentMs);
    const isUpToDate = clock.nowMs() - this.#plannedMs < DEFERRED_DELETE_CYCLES * waitMs;
    const timeoutMs = isUpToDate ? waitMs : Infinity;
    const purpose = { kind: "minutes" as const, timeMs, spreadMs: everyMs / 2, timeoutMs };
    await this.#uploads.run(this.#running, purpose);
    this.#uploads.tails.splice(0, this.#uploads.tails.length - TAILS_MAX);
    const failingSinceMs: FailingSince = new Map();
    const partitions: RestorePointPartition[] = [];
    let problem: string | undefined;
    await clock.scheduler.forEach(planned, ({ partition, uploads }) => {
      const result = this.#recordResults(partition, uploads, failingSinceMs);
      if (typeof result === "string") problem ??= result;
      else partitions.push(result);
    });
    this.#failingSinceMs = failingSinceMs;
    if (problem !== undefined) throw new UnavailableError(problem);
    return partitions;
  }

  /**
   * Returns the uploads that a partition needs in this cycle. Returns `null` if the bucket has more
   * of an open segment than this cluster has, which indicates a clone. For each segment that
   * already has chunks in the bucket, it stores their end in `covered`.
   */
  #plan(partition: Surveyed, covered: Map<string, LogEnd>): Upload[] | null {
    const { info, segments } = partition;
    const uploads: Upload[] = [];
    if (partition.isUnresponsive) partition.second = this.#uploadedEnd(partition, segments.at(-1)!);
    for (const segment of segments) {
      const from = this.#coveredOf(info.name, segment);
      if (from !== NO_END) covered.set(keyOf(info.name, segment.number), from);
      if (segment.number > partition.second.segment) continue;
      // A segment without replicas or object is a hole left by a restore.
      if (this.#uploads.hasObject(segment) || segment.replicas.length === 0) continue;
      const to = endIn(partition, segment);
      const bytes = to.bytes - from.bytes;
      if (to.position < from.position && segment.count === null) return null;
      if (to.position <= from.position) continue;
      // The segment object is needed eventually. Upload it now if a chunk would duplicate most of
      // it.
      const isObject = segment.generation > 0 || (segment.count !== null &&
        bytes >= Math.max(this.#context.pieceBytes, segment.bytes! / 2));
      const chunk = isObject ? null : { from: from.position, to: to.position, bytes };
      uploads.push(new Upload(info, segment, chunk));
    }
    return uploads;
  }

  /**
   * Records a partition's upload results. Returns its restore point entry, or the reason why the
   * cycle fails.
   */
  #recordResults(
    partition: Surveyed,
    uploads: readonly Upload[],
    failingSinceMs: FailingSince,
  ): RestorePointPartition | string {
    const { clock, metadata, silentMs } = this.#context;
    const { topicEpoch, name } = partition.info;
    const now = metadata.state.partitions.get(name);
    let firstSegment = 0;
    let failed: Upload | undefined;
    for (const upload of uploads) {
      const { isDone, isObject, segment } = upload;
      if (this.#uploads.hasObject(segment)) continue;
      if (isDone) {
        if (!isObject) this.#covered.set(keyOf(name, segment.number), endIn(partition, segment));
      } else if (now?.topicEpoch === topicEpoch && segment.number < now.segments[0]!.number) {
        // The segment was deleted before its upload. Omit it. Otherwise a topic with a retention of
        // a few seconds would fail almost every cycle.
        [firstSegment, failed] = [segment.number + 1, undefined];
      } else if (this.#uploads.isLost(upload)) this.#verifier.inspector.lost.add(segment);
      else failed ??= upload;
    }
    let { first, isUnresponsive, second } = partition;
    if (failed !== undefined) {
      const problem = `failed to upload ${name}: ${failed.reason}`;
      // The topic was deleted, so the next cycle omits it.
      if (now?.topicEpoch !== topicEpoch) return problem;
      failingSinceMs.set(name, this.#failingSinceMs.get(name) ?? clock.nowMs());
      const isDue = failed.isPostponed || clock.nowMs() - failingSinceMs.get(name)! >= silentMs;
      // ⛔ Fail the cycle if a sealed segment of the offsets topic wasn't uploaded, and that topic
      // has been compacted. Compaction may have removed a key's old value in favor of one that
      // isn't uploaded. A restore point that ended at this segment would then have neither value
      // (rule B3 in docs/internals/compaction.md).
      const losesKeys = name === INTERNAL_OFFSETS_TOPIC && failed.segment.count !== null &&
        partition.info.compaction.generation > 0;
      if (!isDue || losesKeys) return problem;
      [isUnresponsive, second] = [true, this.#uploadedEnd(partition, failed.segment)];
    }
    for (const upload of uploads) {
      const { isDone, segment } = upload;
      if (isDone || segment.number < firstSegment || segment.number > second.segment) continue;
      assert(
        this.#uploads.hasObject(segment) || this.#uploads.isLost(upload) ||
          (segment.number === second.segment &&
            second.position <= this.#coveredOf(name, segment).position),
        "M4: a restore point ends before the first record that is not uploaded",
      );
    }
    const old = this.#newest?.partitions.get(name)?.first;
    const canReuseOld = old?.segment === second.segment && old.position <= second.position;
    const { bytes } = second;
    if (isUnresponsive) first = { ...(canReuseOld ? old : second), bytes };
    return { name, topicEpoch, first, second, bytes, firstSegment, isUnresponsive };
  }

  /** Returns the end of this segment's data in the bucket. */
  #uploadedEnd({ info }: Surveyed, segment: SegmentInfo): Surveyed["second"] {
    const covered = this.#coveredOf(info.name, segment);
    const exceedsSeal = segment.count !== null && covered.position > segment.length!;
    return { ...exceedsSeal ? endOf(segment) : covered, segment: segment.number };
  }

  #coveredOf(partition: string, { generation, number }: SegmentInfo): LogEnd {
    return generation > 0 ? NO_END : this.#covered.get(keyOf(partition, number)) ?? NO_END;
  }
}

/**
 * Returns a segment's key in `#covered`. It needs no topic epoch, because a partition name never
 * reuses a segment number, even after its topic is deleted.
 */
function keyOf(partition: string, segment: number): string {
  return `${segment} ${partition}`;
}

/**
 * Returns where the segment ends in the restore point: at the high watermark that this backup
 * cycle has queried if it is the last segment, and otherwise at its sealed end. ⛔ Uncommitted
 * records must never be uploaded (rule 2 in docs/internals/backup.md).
 */
function endIn({ second }: Surveyed, segment: SegmentInfo): LogEnd {
  return segment.number === second.segment ? second : endOf(segment);
}

function endOf({ bytes, count, length }: SegmentInfo): LogEnd {
  return { position: length ?? 0, offset: count ?? 0, bytes: bytes ?? 0 };
}

function cycleTimeout(): UnavailableError {
  return new UnavailableError("backup cycle timed out; no restore point was written");
}

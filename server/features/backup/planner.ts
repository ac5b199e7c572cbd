/**
 * Plans the backup: in each round it asks how far the partitions are, has the rest uploaded, and writes a moment. It knows
 * nothing that it can't learn again from metadata and the newest moment, and two planners at a time do no harm.
 *
 * @module
 */

import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import {
  AssertionError,
  Backoff,
  LogLimiter,
  MalformedError,
  ObjectStoreError,
  sleep,
} from "../../../world/mod.ts";
import { type BackgroundJob, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import { isFolded, type SegmentInfo } from "../../metadata/mod.ts";
import type { FolderContext, LogEnd, PlannerStatus } from "./backup_calls.ts";
import { Claims, reportConflict } from "./claims.ts";
import { MetadataLog, type Snapshot } from "./metadata_log.ts";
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

/** The pause after a failed round doubles from this up to a quarter of the time between rounds, milliseconds. */
const RETRY_MS_MIN = 100;
/** After so many rounds in which the bucket didn't answer this node, another one should plan. */
const UNREACHABLE_CYCLES = 3;
/** After this number of consecutive failed cycles the bucket may be full, and a sweep frees what it can. */
const FULL_CYCLES = 3;
/** For so many rounds' time at most, nodes keep the logs that a round may need. */
const DEFERRED_DELETE_CYCLES = 5;
/** Names in the status, and tail objects that a moment names. */
const SHOWN_MAX = 10;
const TAILS_MAX = 1000;
const WARNING_MS = 30_000;
/** A bucket whose clock is further ahead of the cluster's may be wrong, milliseconds. */
const AHEAD_MS_MAX = 86_400_000;

/** What a planner needs besides. */
export interface PlannerParts {
  readonly uploader: Uploader;
  readonly sweepsAtOnce: boolean;
  /** The index of the last entry of Raft that this node has applied. */
  readonly applied: () => number;
}

/** What the questions of a round have found. */
interface Asked extends Pick<RestorePoint, "commands" | "indexAfter" | "indexBefore" | "startMs"> {
  readonly snapshot: Snapshot;
  readonly partitions: readonly Surveyed[];
}

/** The newest moment. */
interface Newest extends Pick<RestorePoint, "indexBefore" | "timeMs"> {
  readonly partitions: ReadonlyMap<string, RestorePointPartition>;
}

/** Runs from its creation until {@link stop}. */
export class Planner {
  readonly #context: FolderContext;
  readonly #parts: PlannerParts;
  readonly #stop = new AbortController();
  readonly #uploads: Uploads;
  readonly #log: MetadataLog;
  readonly #sweeper: Sweeper;
  readonly #claims: Claims;
  readonly #verifier: Verifier;
  readonly #job: BackgroundJob;
  readonly #unresponsiveSinceMs: FailingSince = new Map();
  #failingSinceMs: FailingSince = new Map();
  /** ⛔ Rule 3. How far the pieces in the bucket go without a gap, by {@link keyOf}. */
  #covered: Map<string, LogEnd> = new Map();
  /** `undefined`: the bucket wasn't asked yet. */
  #newest: Newest | null | undefined;
  /** By the node's clock: the bucket has all that was acknowledged before. */
  #currentMs: number | null = null;
  /** The same for the partitions that aren't silent. */
  #plannedMs = -Infinity;
  /** The same by the moment of an earlier planner. It isn't shown at once, since nothing may have changed for days. */
  #inherited: { currentMs: number; shownFromMs: number } | null = null;
  /** The Raft index of the last command that was no claim. A claim alone needs no new restore point. */
  #changedIndex: number;
  #isIdle = true;
  #isRestorePointDue = false;
  /** The time of the last moment that was begun. ⛔ One that failed may arrive later, and must not count as the newest then. */
  #triedMs = 0;
  #isStoring = false;
  #running: readonly Upload[] = [];
  /** What the last round would have uploaded, if that was too much for it. */
  #backlogBytes = 0;
  #lost: string[] = [];
  #silent: string[] = [];
  #error: string | null = null;
  #unanswered = 0;
  readonly #clockWarnings = new LogLimiter({ intervalMs: WARNING_MS });

  constructor(context: FolderContext, parts: PlannerParts) {
    this.#context = context;
    this.#parts = parts;
    const { everyMs, jobs, machine, metadata } = context, { signal } = this.#stop;
    const claims = this.#claims = new Claims(context);
    const uploads = this.#uploads = new Uploads(context, { claims, signal });
    this.#log = new MetadataLog(context);
    const nowMs = () => this.#bucketMs();
    const renew = () => {
      this.#isRestorePointDue = true;
      this.#log.renew();
    };
    this.#verifier = new Verifier(context, { uploads, signal, nowMs, renew });
    this.#sweeper = new Sweeper(context, {
      uploads,
      claims,
      signal,
      sweepsAtOnce: parts.sweepsAtOnce,
      nowMs,
      coveredOf: (partition, segment) => this.#coveredOf(partition, segment),
      isDamaged: (name) => this.#verifier.isDamaged(name),
      renew,
    });
    this.#job = jobs.register({
      name: "backup-cycle",
      impact: "no new restore point is written",
      advice: 'See "When the backup fails" in OPERATIONS.md',
      // `check` fails when the backup is late. That age continues when another node becomes the planner.
      severity: "note",
      // Most failovers cost a cycle or two.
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
    this.#stop.abort(new UnavailableError("this node no longer plans the backup"));
    this.#log.close();
    this.#job.stop();
  }

  /** `isNetworkIsolated`: this node doesn't reach the bucket. */
  get status(): PlannerStatus & { isNetworkIsolated: boolean } {
    const nowMs = this.#context.clock.nowMs(), old = this.#inherited;
    const currentMs = this.#currentMs ?? (old && nowMs >= old.shownFromMs ? old.currentMs : null);
    const { verifiedMs } = this.#verifier;
    return {
      unverifiedMs: verifiedMs === null ? null : nowMs - verifiedMs,
      backupLagMs: currentMs === null ? null : nowMs - currentMs,
      restorePointMs: this.#newest?.timeMs ?? null,
      pendingBytes: this.#backlogBytes + bytesOf(this.#running.filter(({ isDone }) => !isDone)),
      error: this.#error,
      silent: this.#silent,
      missing: this.#lost.slice(0, SHOWN_MAX),
      sweepError: this.#sweeper.error,
      isNetworkIsolated: this.#unanswered >= UNREACHABLE_CYCLES,
    };
  }

  async #run(): Promise<void> {
    const { clock, everyMs, random } = this.#context, { signal } = this.#stop;
    const backoff = new Backoff({ minMs: RETRY_MS_MIN, maxMs: everyMs / 4 });
    for (let failures = 0; !signal.aborted;) {
      const beganMs = clock.nowMs();
      // The objects of segments take turns with the rounds, unless a round is long.
      const timer = clock.after(everyMs, () => this.#storeSegments());
      const cancel = () => timer.cancel();
      signal.addEventListener("abort", cancel);
      try {
        await this.#job.track(this.#round());
        const isRestorable = this.#context.metadata.state.backup.damage === null;
        if (this.#failingSinceMs.size === 0 && isRestorable) this.#currentMs = beganMs;
        [this.#plannedMs, this.#error, this.#unanswered, failures] = [beganMs, null, 0, 0];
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
      const pauseMs = failures === 0
        ? beganMs + everyMs - clock.nowMs()
        : backoff.delayMs(failures, random);
      await sleep(clock, Math.max(0, pauseMs), signal).catch(() => {});
    }
  }

  #onFailed(error: Error, failures: number): void {
    this.#error = error.message;
    if (error instanceof ObjectStoreError) {
      this.#unanswered++;
      // It wasn't their fault.
      this.#failingSinceMs.clear();
    }
    // ⛔ A full bucket refuses every cycle, and only a sweep can end that.
    if (failures >= FULL_CYCLES && this.#isBucketUsable) this.#sweeper.maybeFreeSpace();
  }

  /** Whether the bucket answers reads, and the folder is this cluster's. */
  get #isBucketUsable(): boolean {
    const { conflict } = this.#context.metadata.state.backup;
    const isRunning = !this.#stop.signal.aborted && this.#newest !== undefined;
    return isRunning && conflict === null && this.#unanswered < UNREACHABLE_CYCLES;
  }

  async #storeSegments(): Promise<void> {
    const isWanted = this.#newest !== undefined && this.#unanswered === 0;
    if (!isWanted || this.#isStoring || this.#stop.signal.aborted) return;
    this.#isStoring = true;
    try {
      this.#lost = await this.#uploads.storeSegments();
    } catch (error) {
      // The job of the segment uploads has recorded it.
      if (error instanceof AssertionError) throw error;
    } finally {
      this.#isStoring = false;
    }
  }

  async #round(): Promise<void> {
    const { everyMs } = this.#context;
    await this.#claims.mustHaveNoConflict();
    if (this.#newest === undefined) await this.#takeOver();
    await this.#verifier.checkNewest();
    // An idle cluster writes nothing to the bucket.
    if (this.#isIdle && !this.#isRestorePointDue && await this.#isStillIdle()) {
      return void await this.#claims.mustOwnFolder();
    }
    const startMs = await this.#bucketMs();
    this.#unanswered = 0;
    await this.#withhold(Math.max(DEFERRED_DELETE_CYCLES * everyMs, REQUEST_TIMEOUT_MS));
    try {
      const asked = await this.#ask(startMs);
      this.#isIdle = this.#isUnchanged(asked.partitions);
      if (!this.#isIdle || this.#isRestorePointDue) await this.#writeRestorePoint(asked);
    } finally {
      this.#running = [];
      if (!this.#stop.signal.aborted) await this.#withhold(0);
    }
  }

  /** Learns from the newest moment how far the bucket is. From an older one, it would only upload something twice. */
  async #takeOver(): Promise<void> {
    const { clock, everyMs, folder, metadata, cycleMsMax, store } = this.#context;
    let listed: ListedRestorePoint | undefined;
    // A bucket that allows no deletions has years of them.
    for (const day of (await store.folders(`${folder}/moments/`)).reverse()) {
      listed ??= (await listRestorePoints(store, folder, day)).at(-1);
    }
    const moment = listed && await readRestorePoint(this.#context, listed.name).catch((error) => {
      const isGone = error.kind === "missing" || error.kind === "archived";
      if (!isGone && !(error instanceof MalformedError)) throw error;
    });
    await this.#confirm();
    const isClaimed = await this.#claims.mustOwnFolder();
    if (!moment) return void (this.#newest = null);
    // Its claim was written before it. Without that, nothing says whose history it is.
    if (!isClaimed) throw await reportConflict(this.#context, `${listed!.name} has no claim`);
    this.#verifier.onTails(moment.tails.map((name) => `${folder}/${name}`));
    const currentMs = clock.nowMs() - Math.max(0, await store.nowMs() - moment.startMs);
    let isAhead = moment.indexAfter > this.#parts.applied();
    await clock.turns.forEach(moment.partitions, ({ bytes, name, second }) => {
      const info = metadata.state.partitions.get(name);
      for (const segment of info?.segments ?? []) {
        if (segment.number > second.segment || segment.generation > 0 || isFolded(segment)) {
          continue;
        }
        const end = segment.number === second.segment ? { ...second, bytes } : endOf(segment);
        if (segment.count !== null && !segment.mayHaveLost) {
          isAhead ||= segment.length! < end.position;
        } else isAhead ||= segment.count === null && segment.number < second.segment;
        // An older one may have had an object that has vanished. Its pieces are deleted.
        const isYoung = segment.count === null || clock.wallMs() - segment.sealedMs < cycleMsMax;
        if (segment.stored === null && isYoung) {
          this.#covered.set(keyOf(name, segment.number), end);
        }
      }
    });
    if (isAhead) {
      throw await reportConflict(this.#context, `${listed!.name} is ahead of this cluster`);
    }
    this.#plannedMs = currentMs;
    if (listed!.isWhole) this.#inherited = { currentMs, shownFromMs: clock.nowMs() + everyMs };
    await this.#remember(moment);
  }

  async #remember({ indexBefore, partitions: all, timeMs }: RestorePoint): Promise<void> {
    await this.#context.clock.turns.next("background");
    const partitions = new Map(all.map((partition) => [partition.name, partition]));
    this.#newest = { indexBefore, timeMs, partitions };
    this.#silent = all.filter(({ isUnresponsive }) => isUnresponsive).slice(0, SHOWN_MAX).map((
      { name },
    ) => name);
  }

  /**
   * The bucket's time. ⛔ If the cluster's clock and the newest moment both say that it is far ahead, the cluster's counts.
   * Otherwise one wrong answer makes the sweep delete the whole week, and all later moments follow one in the future.
   */
  async #bucketMs(): Promise<number> {
    const { clock, logger, store } = this.#context;
    const toldMs = await store.nowMs(), limitMs = clock.wallMs() + AHEAD_MS_MAX;
    if (toldMs <= limitMs || (this.#newest?.timeMs ?? Infinity) > limitMs) {
      return Math.floor(toldMs);
    }
    if (this.#clockWarnings.admit(clock.nowMs())) {
      const told = new Date(toldMs).toISOString();
      logger.log("warn", "the bucket's clock is far ahead: the backup uses the cluster's", {
        told,
      });
    }
    return Math.floor(clock.wallMs());
  }

  /** Without a majority no partition can answer, and none is silent for that. */
  async #confirm(): Promise<void> {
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
    await this.#confirm();
    if (!this.#isUnchanged([])) return false;
    const survey = this.#survey();
    await survey.queryFirstPass().finally(survey.close);
    const partitions = survey.result();
    for (const partition of partitions) partition.second = partition.first;
    return this.#isUnchanged(partitions);
  }

  /** Whether the newest moment has the present metadata, and these answers. */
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
   * Compaction may replace a segment within a second, and retention delete it. If the nodes didn't keep its log until the end
   * of the round, a busy `$offsets` alone would spoil each round.
   */
  async #withhold(ms: number): Promise<void> {
    const { call, isLive, metadata } = this.#context;
    const nodes = [...metadata.state.nodes.keys()].filter(isLive);
    await Promise.allSettled(nodes.map((node) => call(node, "withhold", ms)));
  }

  async #ask(startMs: number): Promise<Asked> {
    await this.#confirm();
    const snapshot = await this.#log.begin(startMs);
    const survey = this.#survey();
    try {
      await this.#context.clock.turns.next("background");
      await survey.queryFirstPass();
      await survey.askAgain();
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

  async #writeRestorePoint({ snapshot, partitions: surveyed, ...asked }: Asked): Promise<void> {
    const { clock, folder, store, writer } = this.#context;
    const { uploader } = this.#parts;
    // ⛔ M7. No node's clock counts. A store that tells whole seconds may mean the end of that second.
    const toldMs = await this.#bucketMs();
    const latestMs = toldMs % 1000 === 0 ? toldMs + 999 : toldMs;
    const timeMs = Math.max(latestMs, (this.#newest?.timeMs ?? 0) + 1, this.#triedMs + 1);
    this.#triedMs = timeMs;
    const wasDue = this.#isRestorePointDue;
    // ⛔ M4. All that the moment names is in the bucket before it.
    const partitions = await this.#upload(surveyed, timeMs);
    const snapshotName = snapshotObjectName(folder, snapshot.index);
    if (snapshot.object !== null) {
      await uploader.put(snapshotName, snapshot.object, { looksFirst: true });
      snapshot.object = null;
    }
    const tails = this.#uploads.tails.slice(-TAILS_MAX).map((name) =>
      name.slice(folder.length + 1)
    );
    const moment = { ...asked, timeMs, snapshotIndex: snapshot.index, tails, partitions };
    const isWhole = !partitions.some(({ isUnresponsive }) => isUnresponsive);
    const name = restorePointObjectName(folder, { ...moment, writer, isWhole });
    if (await this.#isLate(asked)) throw tooLong();
    this.#stop.signal.throwIfAborted();
    await clock.turns.next("background");
    const object = encodeRestorePoint(moment);
    const failure = await uploader.put(name, object, { looksFirst: false })
      .then(() => null, (error: Error) => error);
    if (await this.#isLate(asked)) {
      await store.delete(name);
      throw tooLong();
    }
    if (failure !== null) throw failure;
    snapshot.usedMs = asked.startMs;
    // A repair may have added others meanwhile.
    const named = new Set(tails.map((name) => `${folder}/${name}`));
    this.#verifier.onTails([...named]);
    const later = this.#uploads.tails.splice(0).filter((name) => !named.has(name));
    this.#uploads.tails.push(...later);
    if (wasDue && snapshot.budgetBytes > 0) this.#isRestorePointDue = false;
    await this.#remember(moment);
    this.#verifier.onRestorePoint({
      indexBefore: moment.indexBefore,
      objects: [
        { name, checksum: checksumIn(object) },
        { name: snapshotName, checksum: snapshot.checksum },
      ],
      surveyed,
      partitions: this.#newest!.partitions,
    });
  }

  /** ⛔ M5. Otherwise a planner stands still for eight days, and then writes a moment whose segments the sweep has deleted. */
  async #isLate({ startMs }: { startMs: number }): Promise<boolean> {
    return await this.#bucketMs() - startMs > this.#context.cycleMsMax;
  }

  /** Uploads what the bucket lacks up to the second answers, and returns the partitions as the moment has them. */
  async #upload(surveyed: readonly Surveyed[], timeMs: number): Promise<RestorePointPartition[]> {
    const { clock, everyMs, sealedUploadsMax, sharedBytes, silentMs } = this.#context;
    const uploadsMax = surveyed.length + sealedUploadsMax;
    const covered = new Map<string, LogEnd>();
    const planned: { partition: Surveyed; uploads: Upload[] }[] = [];
    let count = 0, bytes = 0;
    await clock.turns.forEach(surveyed, (partition) => {
      const uploads = this.#plan(partition, covered);
      if (uploads === null) {
        const evidence = `it has more of ${partition.info.name} than this cluster`;
        return reportConflict(this.#context, evidence).then((error) => Promise.reject(error));
      }
      const ownBytes = bytesOf(uploads);
      // Partitions with little to upload don't wait behind one with much.
      const rank = Math.ceil(Math.log2(Math.max(1, ownBytes / sharedBytes)) / 4);
      for (const upload of uploads) {
        upload.rank = partition.info.name === INTERNAL_OFFSETS_TOPIC ? -1 : rank;
      }
      bytes += ownBytes;
      if ((count += uploads.length) <= uploadsMax) planned.push({ partition, uploads });
    });
    this.#covered = covered;
    this.#backlogBytes = count > uploadsMax ? bytes : 0;
    if (count > uploadsMax) throw new UnavailableError(`${count} segments wait for their upload`);
    this.#running = planned.flatMap(({ uploads }) => uploads);
    // A backup that is up to date doesn't wait for a large topic that joins it. The first one waits for all, and so does the
    // next one after an outage.
    const waitMs = Math.max(everyMs, silentMs);
    const patienceMs = clock.nowMs() - this.#plannedMs < DEFERRED_DELETE_CYCLES * waitMs
      ? waitMs
      : Infinity;
    const purpose = { kind: "minutes" as const, timeMs, spreadMs: everyMs / 2, patienceMs };
    await this.#uploads.run(this.#running, purpose);
    this.#uploads.tails.splice(0, this.#uploads.tails.length - TAILS_MAX);
    const failingSinceMs: FailingSince = new Map(), partitions: RestorePointPartition[] = [];
    let problem: string | undefined;
    await clock.turns.forEach(planned, ({ partition, uploads }) => {
      const result = this.#conclude(partition, uploads, failingSinceMs);
      if (typeof result === "string") problem ??= result;
      else partitions.push(result);
    });
    this.#failingSinceMs = failingSinceMs;
    if (problem !== undefined) throw new UnavailableError(problem);
    return partitions;
  }

  /** Returns what is to be uploaded of a partition. `covered` gets what is still of use. `null`: the bucket has more. */
  #plan(partition: Surveyed, covered: Map<string, LogEnd>): Upload[] | null {
    const { info, segments } = partition, uploads: Upload[] = [];
    if (partition.isUnresponsive) partition.second = this.#standing(partition, segments.at(-1)!);
    for (const segment of segments) {
      const from = this.#coveredOf(info.name, segment);
      if (from !== NO_END) covered.set(keyOf(info.name, segment.number), from);
      if (segment.number > partition.second.segment) continue;
      // Without replicas it is a hole that a restore has left.
      if (this.#uploads.hasObject(segment) || segment.replicas.length === 0) continue;
      const to = endIn(partition, segment), bytes = to.bytes - from.bytes;
      if (to.position < from.position && segment.count === null) return null;
      if (to.position <= from.position) continue;
      // Its object is needed anyway. If most of it would be in the tail, too, only the object is written.
      const isObject = segment.generation > 0 || (segment.count !== null &&
        bytes >= Math.max(this.#context.pieceBytes, segment.bytes! / 2));
      const part = isObject ? null : { from: from.position, to: to.position, bytes };
      uploads.push(new Upload(info, segment, part));
    }
    return uploads;
  }

  /** Notes what was uploaded of a partition. Returns its place in the moment, or why there can be no moment. */
  #conclude(
    partition: Surveyed,
    uploads: readonly Upload[],
    failingSinceMs: FailingSince,
  ): RestorePointPartition | string {
    const { clock, metadata, silentMs } = this.#context;
    const { topicEpoch, name } = partition.info, now = metadata.state.partitions.get(name);
    let firstSegment = 0, failed: Upload | undefined;
    for (const upload of uploads) {
      const { isDone, isObject, segment } = upload;
      if (this.#uploads.hasObject(segment)) continue;
      if (isDone) {
        if (!isObject) this.#covered.set(keyOf(name, segment.number), endIn(partition, segment));
      } else if (now?.topicEpoch === topicEpoch && segment.number < now.segments[0]!.number) {
        // It was trimmed before its upload. With a retention of seconds there would hardly be any moment otherwise.
        [firstSegment, failed] = [segment.number + 1, undefined];
      } else if (this.#uploads.isLost(upload)) this.#verifier.onLost(segment);
      else failed ??= upload;
    }
    let { first, isUnresponsive, second } = partition;
    if (failed !== undefined) {
      const problem = `${name} could not be uploaded: ${failed.reason}`;
      // The next round is without the deleted topic.
      if (now?.topicEpoch !== topicEpoch) return problem;
      failingSinceMs.set(name, this.#failingSinceMs.get(name) ?? clock.nowMs());
      const isDue = failed.isPostponed || clock.nowMs() - failingSinceMs.get(name)! >= silentMs;
      // ⛔ B3. This topic is compacted without the bucket. If it ended at a sealed segment, it would lack keys.
      const losesKeys = name === INTERNAL_OFFSETS_TOPIC && failed.segment.count !== null &&
        partition.info.compaction.generation > 0;
      if (!isDue || losesKeys) return problem;
      [isUnresponsive, second] = [true, this.#standing(partition, failed.segment)];
    }
    const old = this.#newest?.partitions.get(name)?.first;
    const isOldGood = old?.segment === second.segment && old.position <= second.position;
    const { bytes } = second;
    if (isUnresponsive) first = { ...(isOldGood ? old : second), bytes };
    return { name, topicEpoch, first, second, bytes, firstSegment, isUnresponsive };
  }

  /** Where the bucket ends in this segment. */
  #standing({ info }: Surveyed, segment: SegmentInfo): Surveyed["second"] {
    const covered = this.#coveredOf(info.name, segment);
    const isCut = segment.count !== null && covered.position > segment.length!;
    return { ...isCut ? endOf(segment) : covered, segment: segment.number };
  }

  #coveredOf(partition: string, { generation, number }: SegmentInfo): LogEnd {
    return generation > 0 ? NO_END : this.#covered.get(keyOf(partition, number)) ?? NO_END;
  }
}

/** A partition never has a number twice, not even after its topic was deleted. */
function keyOf(partition: string, segment: number): string {
  return `${segment} ${partition}`;
}

/** How much of a segment the moment names. ⛔ Rule 2: a leader's answer and a seal have only committed records. */
function endIn({ second }: Surveyed, segment: SegmentInfo): LogEnd {
  return segment.number === second.segment ? second : endOf(segment);
}

function endOf({ bytes, count, length }: SegmentInfo): LogEnd {
  return { position: length ?? 0, offset: count ?? 0, bytes: bytes ?? 0 };
}

function tooLong(): UnavailableError {
  return new UnavailableError("the round took too long for a moment: the next one has less to do");
}

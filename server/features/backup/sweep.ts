/**
 * Daily garbage collection of the bucket. A sweep deletes the objects that no retained restore
 * point needs, and *consolidates* open segments: it replaces the small chunks that each backup
 * cycle has uploaded with fewer, larger ones. It deletes before it writes, because the bucket may
 * be full.
 *
 * ⛔ Records are deleted only if they are obsolete for all retained restore points, or are
 * duplicated in a higher-level object. From low to high, the levels are `tail/minutes`, then
 * `tail/days` and `tail/pieces`, then the object with the whole segment. Two concurrent sweeps
 * therefore cannot each rely on an object that the other deletes. The exception is an object with
 * chunks of several segments, which may be replaced by a copy without its obsolete chunks
 * (`tail_erasure.ts`). A listing that omits the newest objects only makes a sweep delete less.
 *
 * The comments below cite rules 7, 8, 12, M5 and M6 of docs/internals/backup.md, and F3 of
 * docs/internals/backup.md.
 *
 * @module
 */

import {
  assert,
  isObjectStoreError,
  listObjects,
  MalformedError,
  type ObjectInfo,
  ObjectStoreError,
} from "../../../world/mod.ts";
import { type BackgroundJob, forEachConcurrently, SerialTasks } from "../../common/mod.ts";
import {
  foldedRangeOf,
  isBackedUp,
  isManifestObsolete,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { segmentWith } from "../../replication/mod.ts";
import type { LogEnd, PrefixContext } from "./backup_calls.ts";
import type { Claims } from "./claims.ts";
import { type Chunk, chunkIdOf, readSegmentIndex, readTailIndex } from "./data_object.ts";
import { Deletions } from "./deletions.ts";
import { FoldedLogs } from "./folded_logs.ts";
import { unlessUnusable } from "./object_check.ts";
import {
  type ListedRestorePoint,
  listRestorePoints,
  readRestorePoint,
  readStateBefore,
} from "./restore_point.ts";
import {
  type ChunkId,
  parseManifestName,
  parseSegmentObjectName,
  parseTailName,
  type SegmentId,
  segmentObjectName,
  snapshotObjectName,
  sweepObjectName,
  timeInName,
} from "./names.ts";
import { SCAN_LIMIT, ScanStore } from "./scan_store.ts";
import { TailCoverage } from "./tail_coverage.ts";
import { reduceTail } from "./tail_erasure.ts";
import { Upload, type Uploads } from "./uploads.ts";

/** Delay before a failed or incomplete sweep is retried, as a fraction of the sweep interval. */
const RETRY_RATIO = 1 / 24;
/** Time over which the consolidation spreads its reads, as a fraction of the sweep interval. */
const SPREAD_RATIO = 1 / 48;
/** Maximum number of segment object lengths that a sweep caches. */
const LENGTHS_MAX = 100_000;
const UNREADABLE_ADVICE =
  "The object may contain deleted messages. Restore an intact version, or delete it from the bucket: " +
  "older restore points may then be incomplete";

/** Dependencies of {@link Sweeper}, provided by the planner. */
export interface SweepDeps {
  readonly uploads: Uploads;
  readonly claims: Claims;
  readonly signal: AbortSignal;
  /** Whether the first sweep runs regardless of when the previous one ran. */
  readonly sweepsAtOnce: boolean;
  /** Returns the bucket's time. */
  readonly nowMs: () => Promise<number>;
  /** Returns the end of a segment's data that restore points cover. */
  readonly coveredOf: (partition: string, segment: SegmentInfo) => LogEnd;
  /** Whether a verification has found the object corrupt. */
  readonly isCorrupt: (name: string) => boolean;
  /** Requests a new restore point, so that the old ones of an idle cluster can also expire. */
  readonly renew: () => void;
}

/** Schedules and runs the sweeps of one planner. */
export class Sweeper {
  /** The error of the last sweep, or `null` if it succeeded. */
  error: string | null = null;
  readonly #context: PrefixContext;
  readonly #deps: SweepDeps;
  readonly #job: BackgroundJob;
  readonly #scan: ScanStore;
  /**
   * Pending deletes. Add to them only inside {@link #runConcurrently}, which flushes the last
   * batch.
   */
  readonly #deletions: Deletions;
  /** Local times at which the next sweep and the next {@link maybeFreeSpace} are due. */
  #dueMs = -Infinity;
  #freeingDueMs = -Infinity;
  #hasSwept = false;
  /** Cached lengths of generation 0 segment objects, by name. −1 if the object is unreadable. */
  readonly #lengths: Map<string, Promise<number>> = new Map();

  constructor(context: PrefixContext, deps: SweepDeps) {
    this.#scan = new ScanStore(context, deps.signal);
    this.#context = { ...context, store: this.#scan.store };
    this.#deps = deps;
    this.#deletions = new Deletions(context.store, () => this.#throwIfCancelled());
    this.#job = context.jobs.register({
      name: "bucket-sweep",
      impact: "expired and deleted data remains in the bucket",
      advice: "It is retried automatically. See docs/operating/backup.md#configure-a-bucket",
      // Report after two consecutive failures.
      graceMs: RETRY_RATIO * context.sweepEveryMs / 2,
      stalledAfterMs: Math.max(context.sweepEveryMs, context.cycleMsMax),
    });
    deps.signal.addEventListener("abort", () => this.#job.stop());
  }

  /** Starts a sweep if one is due. Call it after a successful backup cycle. */
  async maybeSweep(): Promise<void> {
    const { clock, sweepEveryMs } = this.#context;
    if (this.#job.isRunning || clock.nowMs() < this.#dueMs) return;
    let delayMs = RETRY_RATIO * sweepEveryMs;
    await this.#run(async () => delayMs = await this.#sweepIfDue() ?? delayMs);
    this.#dueMs = clock.nowMs() + delayMs;
  }

  /**
   * Deletes expired objects without writing, regardless of the sweep schedule. Call it when cycles
   * keep failing.
   */
  async maybeFreeSpace(): Promise<void> {
    const { clock, sweepEveryMs } = this.#context;
    if (this.#job.isRunning || clock.nowMs() < this.#freeingDueMs) return;
    await this.#run(async () => {
      const nowMs = await this.#deps.nowMs();
      if (await this.#mayDelete()) await this.#deleteTails(await this.#deleteExpired(nowMs));
    });
    this.#freeingDueMs = clock.nowMs() + RETRY_RATIO * sweepEveryMs;
  }

  async #run(work: () => Promise<unknown>): Promise<void> {
    this.#scan.begin();
    await this.#job.run(work);
    this.error = this.#job.failureOf()?.error.message ?? null;
    this.#lengths.clear();
  }

  /**
   * Runs a sweep (the bucket's garbage collection) if one is due. An empty object in the bucket
   * records the time of the last one. Returns the delay until the next sweep, or `null` to retry.
   */
  async #sweepIfDue(): Promise<number | null> {
    const { prefix, store, sweepEveryMs } = this.#context;
    const nowMs = await this.#deps.nowMs();
    const markers = await Array.fromAsync(listObjects(store, `${prefix}/sweeps/`));
    const sinceMs = nowMs - timeInName(markers.at(-1)?.name ?? "");
    const isForced = this.#deps.sweepsAtOnce && !this.#hasSwept;
    if (!isForced && sinceMs >= 0 && sinceMs < sweepEveryMs) return sweepEveryMs - sinceMs;
    // Check this first, to avoid listing years of restore points in a bucket that denies deletes.
    const mayDelete = await this.#mayDelete();
    const oldest = mayDelete ? await this.#deleteExpired(nowMs) : null;
    const isComplete = await this.#consolidate(nowMs);
    this.#hasSwept ||= isComplete;
    this.#deps.renew();
    if (mayDelete) await this.#deleteTails(oldest);
    // Do this last, because it needs free space in the bucket.
    const isReduced = oldest === null || await this.#reduceTails(oldest);
    if (!isComplete || !isReduced) return null;
    const marker = sweepObjectName(prefix, nowMs);
    await store.put(marker, new Uint8Array(0));
    for (const { name } of mayDelete ? markers : []) if (name !== marker) await store.delete(name);
    return sweepEveryMs;
  }

  /**
   * Whether the bucket allows deletes. The guard warns if not.
   * @throws if the prefix belongs to another cluster.
   */
  async #mayDelete(): Promise<boolean> {
    const { prefix, store } = this.#context;
    // ⛔ Rule 12. An object that has expired for this cluster may be the only copy of another
    // cluster's segment.
    await this.#deps.claims.requirePrefixOwnership();
    return await store.delete(sweepObjectName(prefix, 0)).then(() => true, (error) => {
      if (isObjectStoreError(error, "denied")) return false;
      throw error;
    });
  }

  /**
   * Deletes all expired objects except tail objects. Returns the result of
   * {@link #expireRestorePoints}.
   */
  async #deleteExpired(nowMs: number): Promise<FoldedLogs | null> {
    const { oldestName } = this.#deps.claims;
    const oldest = await this.#expireRestorePoints(nowMs);
    if (oldest !== null) await this.#deleteSegments(oldest);
    if (oldest !== null) await this.#deleteManifests(oldest.state);
    await this.#forEach(
      "claims/",
      ({ name }) => name < oldestName ? this.#deletions.add(name) : undefined,
    );
    return oldest;
  }

  /**
   * Uploads the ranges of open segments that no consolidated chunk covers. This also replaces lost
   * tail objects.
   */
  async #consolidate(timeMs: number): Promise<boolean> {
    const { clock, metadata, sweepEveryMs } = this.#context;
    const coverage = await this.#listConsolidated();
    const uploads: Upload[] = [];
    await clock.scheduler.forEach(metadata.state.partitions.values(), (partition) => {
      const open = openSegmentOf(partition);
      if (!isBackedUp(partition.topic)) return;
      const end = this.#deps.coveredOf(partition.name, open);
      if (this.#willSealSoon(partition, { bytes: end.bytes, timeMs })) return;
      const range = { partition: partition.name, segment: open.number, from: 0, to: end.position };
      for (const [from, to] of coverage.gapsIn(range)) {
        const bytes = end.bytes * (to - from) / end.position;
        uploads.push(new Upload(partition, open, { from, to, bytes }));
      }
    });
    const spreadMs = SPREAD_RATIO * sweepEveryMs;
    if (uploads.length === 0) return true;
    await this.#deps.uploads.run(uploads, { kind: "days", timeMs, spreadMs });
    return uploads.every(({ isDone, range }) => isDone || metadata.state.isGone(range));
  }

  /**
   * Whether to skip merging the open segment's uploaded chunks into larger objects, because the
   * segment will probably be sealed and uploaded whole soon. That is assumed if the chunks are
   * large, and the partition has sealed a segment within the last garbage collection interval. If
   * the guess is wrong, the next garbage collection merges them.
   */
  #willSealSoon(
    { segments }: PartitionInfo,
    { bytes, timeMs }: { bytes: number; timeMs: number },
  ): boolean {
    const { keepMs, pieceBytes, sweepEveryMs } = this.#context;
    // Never skip the merging if the backup's retention is less than two garbage collection
    // intervals. Unmerged chunks stay in objects that they share with other segments. Some would
    // expire before the next garbage collection, and each shared object would have to be rewritten
    // without them.
    if (keepMs < 2 * sweepEveryMs || bytes < pieceBytes) return false;
    return Math.abs(timeMs - (segments.at(-2)?.sealedMs ?? -Infinity)) < sweepEveryMs;
  }

  /** Returns the ranges of open segments that `days` objects or large chunks cover. */
  async #listConsolidated(): Promise<TailCoverage> {
    const coverage = new TailCoverage();
    const add = (chunk: ChunkId) => this.#isOpen(chunk) && coverage.add(chunk);
    for (const kind of ["days", "pieces"]) {
      await this.#forEach(`tail/${kind}/`, async ({ isArchived, name }) => {
        const parsed = isArchived || this.#deps.isCorrupt(name) ? null : parseTailName(name);
        if (parsed?.kind === "pieces") add(parsed.chunk);
        else if (parsed !== null) (await this.#chunksOf(name))?.map(chunkIdOf).forEach(add);
      });
    }
    return coverage;
  }

  /**
   * Deletes expired restore points and their snapshots. Returns the oldest metadata that a retained
   * restore point has, which decides what else is obsolete. Returns `null` if no restore point is
   * old enough to expire, or if the oldest metadata is unreadable. A backup cycle that is still
   * running could then need objects that look obsolete.
   */
  async #expireRestorePoints(nowMs: number): Promise<FoldedLogs | null> {
    const { prefix, keepMs, cycleMsMax, metadata, store } = this.#context;
    // ⛔ Stale metadata may lack a longer backup retention. Applying that change cancels this sweep.
    await metadata.refresh();
    await this.#throwIfCancelled();
    const restorePoints = await listRestorePoints(store, prefix);
    // ⛔ Keep everything that a running backup cycle may need (rule M5 in
    // docs/internals/backup.md). Such a cycle began at most `cycleMsMax` ago, and may reuse a
    // metadata snapshot that was last used `cycleMsMax` before that. So `limitMs` is at least
    // twice `cycleMsMax` in the past.
    const limitMs = nowMs - Math.max(keepMs, cycleMsMax) - cycleMsMax;
    // Retain the restore point that `--at` selects for the oldest retained time.
    const first = restorePoints.findLastIndex(({ timeMs }) => timeMs <= limitMs);
    if (first < 0) return null;
    const lastComplete = restorePoints.findLast(({ isWhole }) => isWhole);
    const isRetained = (restorePoint: ListedRestorePoint, at: number) =>
      at >= first || restorePoint === lastComplete;
    const retained = restorePoints.filter(isRetained);
    // ⛔ Delete restore points before any object that they reference.
    const expired = restorePoints.filter((restorePoint, at) => !isRetained(restorePoint, at));
    assert(
      retained.some(({ timeMs }) => timeMs <= nowMs - keepMs),
      "M5: the oldest time within the backup retention stays restorable",
    );
    assert(
      retained.some(({ isWhole }) => isWhole) || !expired.some(({ isWhole }) => isWhole),
      "a sweep keeps a complete restore point",
    );
    await this.#runConcurrently(expired, ({ name }) => this.#deletions.add(name));
    const snapshotIndex = retained.reduce((min, m) => Math.min(min, m.snapshotIndex), Infinity);
    const kept = snapshotObjectName(prefix, snapshotIndex);
    await this.#forEach("meta/", ({ name }) => name < kept ? this.#deletions.add(name) : undefined);
    // ⛔ M5. Order by Raft index, not by time, because two planners may overlap. Skip unreadable
    // restore points.
    for (const { name } of retained.toSorted((a, b) => a.indexBefore - b.indexBefore)) {
      const state = await unlessUnusable(
        readRestorePoint(this.#context, name).then((restorePoint) =>
          readStateBefore(this.#context, { prefix, restorePoint })
        ),
      );
      if (state !== null) return new FoldedLogs(this.#context, state);
      // Give up if the last restore point before `limitMs` is unreadable. A later one may have
      // newer metadata than a running cycle, so objects that this cycle needs would look obsolete.
      if (name === restorePoints[first]!.name) break;
    }
    return null;
  }

  /**
   * ⛔ Rule 7. Deletes only segments that are obsolete in the oldest metadata. Segments newer than
   * it are kept.
   */
  #deleteSegments(oldest: FoldedLogs): Promise<void> {
    return this.#forEach("segments/", async ({ name }) => {
      const id = parseSegmentObjectName(name);
      if (id !== null && await oldest.isGone(id)) {
        assertObsolete(oldest.state, id);
        await this.#deletions.add(name);
      }
    });
  }

  /** ⛔ F3. A manifest replaced by a fold is kept while a retained restore point references it. */
  #deleteManifests(oldest: MetadataState): Promise<void> {
    return this.#forEach("manifests/", async ({ name }) => {
      const id = parseManifestName(name);
      if (id !== null && isManifestObsolete(oldest, id)) await this.#deletions.add(name);
    });
  }

  async #deleteTails(oldest: FoldedLogs | null): Promise<void> {
    // ⛔ Use a fresh listing, because a restore finds only listed objects.
    const coverage = await this.#listConsolidated();
    const isConsolidated = (chunk: Chunk) => coverage.gapsIn(chunkIdOf(chunk)).length === 0;
    await this.#forEach("tail/", async ({ name }) => {
      const parsed = parseTailName(name);
      if (parsed === null || (parsed.kind === "pieces" && this.#isOpen(parsed.chunk))) return;
      const isGone = parsed.kind === "pieces" && await oldest?.isGone(parsed.chunk);
      const chunks = isGone ? [] : await this.#chunksOf(name);
      if (chunks === null) return;
      for (const chunk of chunks) {
        if (await oldest?.isGone(chunk) || (parsed.kind === "minutes" && isConsolidated(chunk))) {
          continue;
        }
        if (this.#isOpen(chunk)) return;
        // ⛔ The segment object replaces this chunk only if it is long enough. A recovery with data
        // loss can seal a segment below what was already uploaded, and older restore points then
        // need more of the segment than its object has.
        const sealedLength = oldest &&
          segmentWith(oldest.state, { ...chunk, generation: 0 })?.length;
        const neededLength = Math.min(chunk.position + chunk.count, sealedLength ?? Infinity);
        if (await this.#lengthOf(chunk) < neededLength) return;
      }
      await this.#deletions.add(name);
    });
  }

  /**
   * Removes obsolete chunks from the remaining shared objects. Returns whether all were removed.
   */
  async #reduceTails(oldest: FoldedLogs): Promise<boolean> {
    let isDone = true;
    const unreadable: Error[] = [];
    // Reduce one object at a time, because the store buffers the entire copy in memory.
    const reductions = new SerialTasks();
    // Continue past an unreadable object, so that the others are still erased. Fail at the end, so
    // `check` reports it.
    const onError = (error: unknown) => {
      if (error instanceof MalformedError || isObjectStoreError(error, "archived")) {
        unreadable.push(error as Error);
      } else if (!isObjectStoreError(error, "missing")) throw error; // Another sweep may delete it.
    };
    const reduce = async ({ name }: ObjectInfo) => {
      const chunks = await readTailIndex(this.#context, name).catch(onError) ?? [];
      const areGone: (boolean | null)[] = [];
      for (const chunk of chunks) areGone.push(await oldest.isGone(chunk));
      const kept = chunks.filter((_, at) => !areGone[at]);
      if (kept.length === chunks.length || kept.length === 0) return;
      // A copy that retains an obsolete chunk could collide with the name of another copy. See
      // `reducedTailName`.
      if (areGone.includes(null)) {
        return onError(
          new MalformedError(`cannot erase chunks from ${name}: a segment manifest is unreadable`),
        );
      }
      const reduction = reductions.run(async () => {
        await this.#throwIfCancelled();
        return await reduceTail(this.#context, { name, kept }).catch(onError);
      });
      if (!await reduction) isDone = false;
    };
    for (const kind of ["days", "minutes"]) await this.#forEach(`tail/${kind}/`, reduce);
    if (unreadable.length === 0) return isDone;
    const others = unreadable.length > 1 ? ` (${unreadable.length} objects are unreadable)` : "";
    const advice = UNREADABLE_ADVICE;
    throw new ObjectStoreError("invalid", `${unreadable[0]!.message}${others}`, { advice });
  }

  /**
   * Returns the length of the chunk's segment object. ⛔ M6. Only generation 0 contains the chunk's
   * records.
   */
  #lengthOf(chunk: Chunk): Promise<number> {
    const name = segmentObjectName(this.#context.prefix, { ...chunk, generation: 0 });
    if (this.#lengths.size >= LENGTHS_MAX) this.#lengths.clear();
    return this.#lengths.getOrInsertComputed(name, async () => {
      const index = await unlessUnusable(readSegmentIndex(this.#context, { name, sha256: null }));
      return index?.digest.length ?? -1;
    });
  }

  #chunksOf(name: string): Promise<Chunk[] | null> {
    return unlessUnusable(readTailIndex(this.#context, name));
  }

  #isOpen({ partition, segment }: { partition: string; segment: number }): boolean {
    const info = this.#context.metadata.state.partitions.get(partition);
    return info !== undefined && openSegmentOf(info).number === segment;
  }

  /** Visits the objects under `path`. ⛔ Rule 8. It lists only the cluster's own prefix. */
  #forEach(path: string, visit: (object: ObjectInfo) => Promise<void> | void): Promise<void> {
    const { prefix, store } = this.#context;
    return this.#runConcurrently(listObjects(store, `${prefix}/${path}`), visit);
  }

  /**
   * Visits items concurrently until the first failure. ⛔ It flushes all deletes, because later
   * steps rely on them.
   */
  async #runConcurrently<T>(
    items: Iterable<T> | AsyncIterable<T>,
    visit: (item: T) => Promise<void> | void,
  ): Promise<void> {
    // Send the buffered deletes even if an item fails. Otherwise one object that always fails would
    // keep the objects before it from ever being deleted.
    await forEachConcurrently(items, async (item) => {
      await this.#throwIfCancelled();
      await visit(item);
    }, SCAN_LIMIT).finally(() => this.#deletions.flush());
  }

  async #throwIfCancelled(): Promise<void> {
    this.#deps.signal.throwIfAborted();
    // A backup cycle may detect a conflict during the sweep.
    await this.#deps.claims.requireNoConflict();
  }
}

/**
 * Asserts that the metadata of the oldest retained restore point doesn't need a segment that is
 * about to be deleted. It doesn't also check the current metadata: a forged restore point could
 * contradict that, fail the assertion, and so stop the node.
 */
function assertObsolete(oldest: MetadataState, id: SegmentId): void {
  const partition = oldest.partitions.get(id.partition);
  if (partition === undefined || foldedRangeOf(partition, id.segment) !== undefined) return;
  assert(
    id.segment < openSegmentOf(partition).number && segmentWith(oldest, id) === undefined,
    "Rule 7: a sweep keeps the segments of the oldest restore point, and all newer ones",
  );
}

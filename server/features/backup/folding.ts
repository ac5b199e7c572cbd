/**
 * Keeps metadata small by *folding* offloaded segments: their metadata entries are replaced with
 * one entry, a *folded range*, and a *manifest* object in the bucket lists them
 * (`metadata/backup/folds.ts`). This module also applies retention within a range, and unfolds a
 * range for compaction or to bring it back to local disks. `tiers.ts` runs it on the partition's
 * leader.
 *
 * ⛔ A manifest is read back before metadata refers to it (rule F1 in
 * docs/internals/backup.md).
 *
 * @module
 */

import { assert, sha256Of } from "../../../world/mod.ts";
import type { BucketBounds } from "../../common/mod.ts";
import {
  estimatedSnapshotBytes,
  foldableIn,
  type FoldedRange,
  type FoldedSegment,
  isFolded,
  isOffloaded,
  localRetentionOf,
  METADATA_WARNING_BYTES,
  neededUnfolded,
  type PartitionInfo,
  promotedEndOf,
  segmentCountOf,
  type SegmentInfo,
  splitFirst,
  summaryOf,
  type UnfoldedSegment,
  withAborts,
} from "../../metadata/mod.ts";
import { firstRetained, openSizeOf } from "../../replication/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { encodeManifest, type Folded, readManifest, readRange } from "./manifest.ts";
import { manifestObjectName } from "./names.ts";
import { isUnusable } from "./object_check.ts";
import { segmentsFromObjects } from "./lost_manifest.ts";

/**
 * Number of segments awaiting rehydration at which no further range is unfolded for rehydration.
 */
const REHYDRATING_MAX = 10_000;

/** Size limits for folds. */
export type FoldBounds = Pick<BucketBounds, "foldEntriesMin" | "manifestSegmentsMax">;

/** A segment or folded range that is due for background work. */
export interface Due {
  readonly partition: PartitionInfo;
  readonly segment: SegmentInfo;
}

/** Finds due work in the partitions that this node leads, and performs one unit of it per call. */
export class Folding {
  readonly #context: BackupContext;
  /**
   * Small ranges whose manifests are lost. They are skipped, so that later segments can still be
   * folded.
   */
  readonly #unreadable: WeakSet<SegmentInfo> = new WeakSet();

  constructor(context: BackupContext) {
    this.#context = context;
  }

  /** Returns the first entry of each partition's next fold. */
  findFoldable(prefix: string): Promise<Due[]> {
    return this.#find((partition) =>
      localRetentionOf(partition.topic) === null ? undefined : this.#nextRun(partition, prefix)?.[0]
    );
  }

  /** Folds the partition's oldest run of entries. */
  async fold({ partition }: Due, prefix: string): Promise<void> {
    const run = this.#isCurrent(partition) ? this.#nextRun(partition, prefix) : null;
    if (run === null) return;
    assert(
      run.every(({ replicas, stored }) => replicas.length === 0 && stored === prefix),
      "only segments that are offloaded to the current prefix are folded",
    );
    const sequence = (partition.foldCount ?? 0) + 1;
    const entries = withAborts(partition, run);
    const bytes = await this.#encode(partition, { run, entries });
    const sha256 = sha256Of(bytes);
    const { topicEpoch, name: partitionName } = partition;
    const id = { partition: partitionName, sequence, sha256 };
    const name = manifestObjectName(prefix, { ...id, topicEpoch });
    await this.#context.store.put(name, bytes);
    // ⛔ F1. Read the manifest back, because after `foldSegments` commits it is the only record of
    // these segments.
    await readManifest(this.#context, { name, sha256 });
    const replaced = entries.map((entry) => ({ ...entry, sha256: entry.sha256! }));
    await this.#context.metadata.propose({ kind: "foldSegments", ...id, prefix, replaced });
  }

  /**
   * Encodes a manifest: the bucket object that lists all segments of these adjacent metadata
   * entries. This is a separate method so that the decoded segments become garbage when it returns,
   * before V8 moves them to its old generation.
   */
  async #encode(
    partition: PartitionInfo,
    { entries, run }: { run: readonly SegmentInfo[]; entries: readonly FoldedSegment[] },
  ): Promise<Uint8Array> {
    const segments: FoldedSegment[] = [];
    for (const [at, entry] of run.entries()) {
      if (!isFolded(entry)) segments.push(entries[at]!);
      else segments.push(...await this.#segmentsOf({ partition, range: entry }));
    }
    return encodeManifest(segments);
  }

  async #segmentsOf(folded: Folded): Promise<FoldedSegment[]> {
    try {
      return (await readRange(this.#context, folded)).all();
    } catch (error) {
      if (isUnusable(error)) this.#unreadable.add(folded.range);
      throw error;
    }
  }

  #nextRun(partition: PartitionInfo, prefix: string): SegmentInfo[] | null {
    const { foldEntriesMin, manifestSegmentsMax, metadata } = this.#context;
    const isFoldable = foldableIn(partition, { prefix, queues: metadata.state.queues });
    return nextRunOf(partition.segments, {
      foldEntriesMin,
      manifestSegmentsMax,
      isFoldable: (entry) => isFoldable(entry) && !this.#unreadable.has(entry),
    });
  }

  /**
   * Returns the ranges whose first segment has expired. Regular retention deletes the fully expired
   * ranges.
   */
  findExpired(): Promise<Due[]> {
    return this.#find((partition) => {
      const range = partition.segments[0]!;
      if (!isFolded(range) || range.manifest.segmentCount === 1) return undefined;
      return this.#firstRetained(partition, splitFirst(range)) > range.number ? range : undefined;
    });
  }

  /** Removes the expired segments of the range from metadata. The manifest is not modified. */
  async trim({ partition, segment }: Due): Promise<void> {
    const range = segment as FoldedRange;
    const all = (await readRange(this.#context, { partition, range })).all();
    if (!this.#isCurrent(partition) || partition.segments[0] !== range) return;
    const first = this.#firstRetained(partition, all);
    const rest = all.filter(({ number }) => number >= first);
    if (rest.length === 0 || rest.length === all.length) return;
    await this.#context.metadata.propose({
      kind: "trimFolded",
      ...rangeIdOf(partition, range),
      rest: summaryOf(rest),
    });
  }

  /**
   * Returns the index of the first segment that the topic's retention keeps. For this calculation,
   * the segments `first` take the place of the partition's first metadata entry, which may stand
   * for many offloaded segments. Returns 0, which deletes nothing, if this node is no longer the
   * leader.
   */
  #firstRetained(partition: PartitionInfo, first: readonly SegmentInfo[]): number {
    const { clock, segments } = this.#context;
    const led = segments.leaderSegment(partition.name);
    if (led === undefined) return 0;
    const promotedEnd = promotedEndOf(this.#context.metadata.state, partition);
    const view = { ...openSizeOf(led), promotedEnd, wallMs: clock.earliestWallMs() };
    return firstRetained(
      { ...partition, segments: [...first, ...partition.segments.slice(1)] },
      view,
    );
  }

  /**
   * Returns each partition's newest range that must be unfolded. Rehydration is limited by
   * {@link REHYDRATING_MAX}.
   */
  async findNeeded(): Promise<Due[]> {
    const { clock, metadata } = this.#context;
    const found = await this.#find((partition) => {
      if (!partition.segments.some(isFolded)) return undefined;
      const isNeeded = neededUnfolded(partition);
      return partition.segments.findLast((entry) => isFolded(entry) && isNeeded(entry));
    });
    if (found.length === 0) return found;
    const isRehydrating = ({ topic }: PartitionInfo) => localRetentionOf(topic) === null;
    let waiting = 0;
    await clock.scheduler.forEach(metadata.state.partitions.values(), (partition) => {
      if (!isRehydrating(partition)) return;
      waiting += partition.segments.filter((each) => isOffloaded(each) && !isFolded(each)).length;
    });
    return found.filter(({ partition, segment }) => {
      if (!isRehydrating(partition)) return true;
      if (waiting >= REHYDRATING_MAX) return false;
      waiting += segmentCountOf(segment);
      return true;
    });
  }

  /**
   * Replaces the range in metadata with its segments. With `isManifestLost`, they are derived from
   * their objects.
   */
  async unfold({ partition, segment }: Due, { isManifestLost = false } = {}): Promise<void> {
    const range = segment as FoldedRange;
    if (estimatedSnapshotBytes(this.#context.metadata.state) >= METADATA_WARNING_BYTES) {
      throw new Error(
        "cannot load more offloaded segments from their manifests: the cluster metadata is near its size limit",
      );
    }
    const segments = isManifestLost
      ? await segmentsFromObjects(this.#context, { partition, range })
      : (await readRange(this.#context, { partition, range }))
        .all() as UnfoldedSegment[];
    if (!this.#isCurrent(partition) || !partition.segments.includes(range)) return;
    await this.#context.metadata.propose({
      kind: "unfoldSegments",
      ...rangeIdOf(partition, range),
      segments,
    });
  }

  async #find(entryOf: (partition: PartitionInfo) => SegmentInfo | undefined): Promise<Due[]> {
    const { clock, metadata, segments } = this.#context;
    const found: Due[] = [];
    await clock.scheduler.forEach(metadata.state.partitions.values(), (partition) => {
      if (partition.segments.length === 1 || segments.leaderSegment(partition.name) === undefined) {
        return;
      }
      const segment = entryOf(partition);
      if (segment !== undefined) found.push({ partition, segment });
    });
    return found;
  }

  #isCurrent(partition: PartitionInfo): boolean {
    return this.#context.metadata.state.partitions.get(partition.name) === partition;
  }
}

/**
 * Selects adjacent metadata entries of offloaded segments to *fold*: to replace with one entry, and
 * list in a manifest in the bucket. Returns the oldest sequence that is long enough, or `null`. It
 * needs `foldEntriesMin` entries, or only two if the manifest has no room for the next entry.
 */
export function nextRunOf(
  entries: readonly SegmentInfo[],
  { foldEntriesMin, isFoldable, manifestSegmentsMax }: FoldBounds & {
    isFoldable: (entry: SegmentInfo) => boolean;
  },
): SegmentInfo[] | null {
  let run: SegmentInfo[] = [];
  let count = 0;
  // The open segment is never foldable, so it terminates the last run.
  for (const entry of entries) {
    const canFold = isFoldable(entry);
    if (!canFold || count + segmentCountOf(entry) > manifestSegmentsMax) {
      if (run.length >= (canFold ? 2 : foldEntriesMin)) return run;
      [run, count] = [[], 0];
    }
    if (!canFold) continue;
    run.push(entry);
    count += segmentCountOf(entry);
  }
  return null;
}

function rangeIdOf(
  { name }: PartitionInfo,
  { manifest: { lastNumber }, sha256 }: FoldedRange,
): { partition: string; lastNumber: number; sha256: string } {
  return { partition: name, lastNumber, sha256: sha256! };
}

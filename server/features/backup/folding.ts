/**
 * What a partition's leader does with folded ranges (`metadata/folds.ts`): it folds offloaded segments, trims a range when
 * retention has reached it, and unfolds one whose segments must return to the disks or be compacted. `tiers.ts` runs this.
 *
 * @module
 */

import { type ObjectStore, sha256Of } from "../../../world/mod.ts";
import type { BucketBounds } from "../../common/mod.ts";
import {
  estimatedSnapshotBytes,
  foldableIn,
  type FoldedRange,
  type FoldedSegment,
  isFolded,
  isOffloaded,
  localRetentionOf,
  type Metadata,
  METADATA_WARNING_BYTES,
  neededUnfolded,
  type PartitionInfo,
  segmentCountOf,
  type SegmentInfo,
  summaryOf,
  type UnfoldedSegment,
  withAborts,
} from "../../metadata/mod.ts";
import {
  earliestWallMs,
  firstRetained,
  openPartOf,
  type SegmentClock,
  type Segments,
} from "../../replication/mod.ts";
import type { ObjectSource } from "./data_object.ts";
import { encodeManifest, type Folded, readManifest, readRange } from "./manifest.ts";
import { manifestObjectName } from "./names.ts";
import { isUnusable } from "./object_check.ts";

/** No further range is unfolded for the way back to the disks while this number of segments waits for its copies. */
const RETURNING_MAX = 10_000;

/** The sizes of folds. */
export type FoldBounds = Pick<BucketBounds, "foldEntriesMin" | "manifestSegmentsMax">;

/** What {@link Folding} needs. */
export interface FoldingParts extends ObjectSource {
  store: Pick<ObjectStore, "get" | "put">;
  metadata: Pick<Metadata, "propose" | "state">;
  segments: Pick<Segments, "led">;
  clock: SegmentClock;
  bounds: FoldBounds;
}

/** An entry of a partition that something is to be done for. */
export interface Due {
  readonly partition: PartitionInfo;
  readonly segment: SegmentInfo;
}

/** Its message names no topic, so everybody who may ask `check` may see it. */
export class ReportedError extends Error {}

/** Finds the work in the partitions that this node leads, and does one piece of it at each call. */
export class Folding {
  readonly #parts: FoldingParts;
  /** Short ranges whose manifests are lost. They must not keep the segments after them in metadata. */
  readonly #unreadable: WeakSet<SegmentInfo> = new WeakSet();

  constructor(parts: FoldingParts) {
    this.#parts = parts;
  }

  /** The first entry of each partition's next fold. */
  findFoldable(folder: string): Promise<Due[]> {
    return this.#find((partition) =>
      localRetentionOf(partition.topic) === null ? undefined : this.#nextRun(partition, folder)?.[0]
    );
  }

  /** Folds the partition's oldest run of entries. */
  async fold({ partition }: Due, folder: string): Promise<void> {
    const run = this.#isCurrent(partition) ? this.#nextRun(partition, folder) : null;
    if (run === null) return;
    const sequence = (partition.foldCount ?? 0) + 1, entries = withAborts(partition, run);
    const bytes = await this.#encode(partition, { run, entries }), sha256 = sha256Of(bytes);
    const { topicEpoch, name: partitionName } = partition;
    const id = { partition: partitionName, sequence, sha256 };
    const name = manifestObjectName(folder, { ...id, topicEpoch });
    await this.#parts.store.put(name, bytes);
    // ⛔ F1. After the command, only the manifest knows these segments.
    await readManifest(this.#parts, { name, sha256 });
    const replaced = entries.map((entry) => ({ ...entry, sha256: entry.sha256! }));
    await this.#parts.metadata.propose({ kind: "foldSegments", ...id, folder, replaced });
  }

  /** The decoded rows die here. If they lived until the end of the fold, they would reach the old generation. */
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
      return (await readRange(this.#parts, folded)).all();
    } catch (error) {
      if (isUnusable(error)) this.#unreadable.add(folded.range);
      throw error;
    }
  }

  #nextRun(partition: PartitionInfo, folder: string): SegmentInfo[] | null {
    const isFoldable = foldableIn(partition, { folder, queues: this.#parts.metadata.state.queues });
    return nextRunOf(partition.segments, {
      ...this.#parts.bounds,
      isFoldable: (entry) => isFoldable(entry) && !this.#unreadable.has(entry),
    });
  }

  /** The ranges whose first segment can be deleted. Retention deletes whole ranges, and all before them, by itself. */
  findExpired(): Promise<Due[]> {
    return this.#find((partition) => {
      const range = partition.segments[0]!;
      if (!isFolded(range) || range.manifest.segmentCount === 1) return undefined;
      return this.#firstRetained(partition, splitFirst(range)) > range.number ? range : undefined;
    });
  }

  /** Deletes the expired segments of the range from metadata. The manifest stays as it is. */
  async trim({ partition, segment }: Due): Promise<void> {
    const range = segment as FoldedRange;
    const all = (await readRange(this.#parts, { partition, range })).all();
    if (!this.#isCurrent(partition) || partition.segments[0] !== range) return;
    const first = this.#firstRetained(partition, all);
    const rest = all.filter(({ number }) => number >= first);
    if (rest.length === 0 || rest.length === all.length) return;
    await this.#parts.metadata.propose({
      kind: "trimFolded",
      ...namesOf(partition, range),
      rest: summaryOf(rest),
    });
  }

  /** What retention says if the partition's first entry is replaced by these. 0: this node no longer leads it. */
  #firstRetained(partition: PartitionInfo, first: readonly SegmentInfo[]): number {
    const { clock, segments } = this.#parts, led = segments.led(partition.name);
    if (led === undefined) return 0;
    const view = { ...openPartOf(led), wallMs: earliestWallMs(clock) };
    return firstRetained(
      { ...partition, segments: [...first, ...partition.segments.slice(1)] },
      view,
    );
  }

  /** The newest range of each partition that must be unfolded. Those that return to the disks wait for earlier ones. */
  async findNeeded(): Promise<Due[]> {
    const { clock, metadata } = this.#parts;
    const found = await this.#find((partition) => {
      if (!partition.segments.some(isFolded)) return undefined;
      const isNeeded = neededUnfolded(partition);
      return partition.segments.findLast((entry) => isFolded(entry) && isNeeded(entry));
    });
    if (found.length === 0) return found;
    const isRehydrating = ({ topic }: PartitionInfo) => localRetentionOf(topic) === null;
    let waiting = 0;
    await clock.turns.forEach(metadata.state.partitions.values(), (partition) => {
      if (!isRehydrating(partition)) return;
      waiting += partition.segments.filter((each) => isOffloaded(each) && !isFolded(each)).length;
    });
    return found.filter(({ partition, segment }) => {
      if (!isRehydrating(partition)) return true;
      if (waiting >= RETURNING_MAX) return false;
      waiting += segmentCountOf(segment);
      return true;
    });
  }

  /** Puts the segments of the range back into metadata. */
  async unfold({ partition, segment }: Due): Promise<void> {
    const range = segment as FoldedRange;
    if (estimatedSnapshotBytes(this.#parts.metadata.state) >= METADATA_WARNING_BYTES) {
      throw new ReportedError("metadata has no room for more segments");
    }
    const segments = (await readRange(this.#parts, { partition, range }))
      .all() as UnfoldedSegment[];
    if (!this.#isCurrent(partition) || !partition.segments.includes(range)) return;
    await this.#parts.metadata.propose({
      kind: "unfoldSegments",
      ...namesOf(partition, range),
      segments,
    });
  }

  async #find(entryOf: (partition: PartitionInfo) => SegmentInfo | undefined): Promise<Due[]> {
    const { clock, metadata, segments } = this.#parts, found: Due[] = [];
    await clock.turns.forEach(metadata.state.partitions.values(), (partition) => {
      if (partition.segments.length === 1 || segments.led(partition.name) === undefined) return;
      const segment = entryOf(partition);
      if (segment !== undefined) found.push({ partition, segment });
    });
    return found;
  }

  #isCurrent(partition: PartitionInfo): boolean {
    return this.#parts.metadata.state.partitions.get(partition.name) === partition;
  }
}

/** The oldest adjacent entries that are worth a fold: there are enough of them, or the next one doesn't fit. */
export function nextRunOf(
  entries: readonly SegmentInfo[],
  { foldEntriesMin, isFoldable, manifestSegmentsMax }: FoldBounds & {
    isFoldable: (entry: SegmentInfo) => boolean;
  },
): SegmentInfo[] | null {
  let run: SegmentInfo[] = [], count = 0;
  // The open segment ends the last run.
  for (const entry of entries) {
    const mayJoin = isFoldable(entry);
    if (!mayJoin || count + segmentCountOf(entry) > manifestSegmentsMax) {
      if (run.length >= (mayJoin ? 2 : foldEntriesMin)) return run;
      [run, count] = [[], 0];
    }
    if (!mayJoin) continue;
    run.push(entry);
    count += segmentCountOf(entry);
  }
  return null;
}

/** The range as two entries, for retention: its first segment, and the rest. */
function splitFirst(range: FoldedRange): SegmentInfo[] {
  const { first } = range.manifest;
  return [{ ...range, ...first }, {
    ...range,
    number: range.number + 1,
    baseOffset: range.baseOffset + first.count,
    count: range.count! - first.count,
    length: range.length! - first.length,
    bytes: range.bytes! - first.bytes,
  }];
}

function namesOf(
  { name }: PartitionInfo,
  { manifest: { lastNumber }, sha256 }: FoldedRange,
): { partition: string; lastNumber: number; sha256: string } {
  return { partition: name, lastNumber, sha256: sha256! };
}

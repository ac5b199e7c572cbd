/**
 * Looks up logs by their names where metadata has only a folded range, for the sweep and the verification.
 *
 * @module
 */

import { BoundedMap } from "../../common/mod.ts";
import {
  type FoldedRange,
  foldedRangeOf,
  isPassed,
  type MetadataState,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import type { RangeSegments } from "../../replication/mod.ts";
import type { ObjectSource } from "./data_object.ts";
import { type Folded, readRange } from "./manifest.ts";
import { isUnusable } from "./object_check.ts";

/** Manifests that are kept. A list of the bucket has the objects of one range together. */
const MANIFESTS_MAX = 64;

/** One log of a segment. */
export interface LogId {
  readonly partition: string;
  readonly segment: number;
  readonly generation?: number | undefined;
}

/** One state of metadata, and the manifests that it names. */
export class FoldedLogs {
  readonly state: MetadataState;
  readonly #source: ObjectSource & { folder: string };
  readonly #read = new BoundedMap<FoldedRange, Promise<RangeSegments | null>>(MANIFESTS_MAX);

  constructor(source: ObjectSource & { folder: string }, state: MetadataState) {
    this.#source = source;
    this.state = state;
  }

  /**
   * Like `MetadataState.isGone()`, also within folded ranges. ⛔ F2. It returns `null` in a range whose manifest is missing or
   * damaged: nothing there may be deleted.
   *
   * @throws {ObjectStoreError} if the bucket doesn't answer.
   */
  async isGone(id: LogId): Promise<boolean | null> {
    const partition = this.state.partitions.get(id.partition);
    const range = partition && foldedRangeOf(partition, id.segment);
    if (partition === undefined || range === undefined) return this.state.isGone(id);
    const hasAllNumbers = range.number + range.manifest.segmentCount > range.manifest.lastNumber;
    if (hasAllNumbers && partition.compaction.generation === 0) return false;
    const listed = await this.#segmentsOf({ partition, range });
    if (listed === null) return null;
    const segment = listed.withNumber(id.segment);
    return segment === undefined || isPassed(partition, segment, id.generation ?? 0);
  }

  /** The folded segment that has this log; `undefined`: there is none, or its manifest is missing or damaged. */
  async find(id: LogId): Promise<SegmentInfo | undefined> {
    const partition = this.state.partitions.get(id.partition);
    const range = partition && foldedRangeOf(partition, id.segment);
    const segment = range && (await this.#segmentsOf({ partition, range }))?.withNumber(id.segment);
    return segment?.generation === (id.generation ?? 0) ? segment : undefined;
  }

  #segmentsOf(folded: Folded): Promise<RangeSegments | null> {
    const known = this.#read.get(folded.range) ?? this.#load(folded);
    this.#read.renew(folded.range, known);
    return known;
  }

  /** An old state may name a folder that was deleted after its objects were copied. */
  async #load(folded: Folded): Promise<RangeSegments | null> {
    for (const folder of new Set([folded.range.stored!, this.#source.folder])) {
      try {
        return await readRange(this.#source, folded, folder);
      } catch (error) {
        if (!isUnusable(error)) throw error;
      }
    }
    return null;
  }
}

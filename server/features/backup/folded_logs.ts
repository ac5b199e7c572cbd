/**
 * Looks up segments inside folded ranges, for the bucket's garbage collection and verification. A
 * *folded range* is one metadata entry that replaces those of many offloaded segments. Only its
 * *manifest*, an object in the bucket, lists these segments.
 *
 * ⛔ Nothing in a range may be deleted while its manifest is unreadable (rule F2 in
 * docs/internals/backup.md).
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
import type { RangeSegments, SegmentTarget } from "../../replication/mod.ts";
import type { ObjectSource } from "./data_object.ts";
import { type Folded, readRange } from "./manifest.ts";
import { unlessUnusable } from "./object_check.ts";

/**
 * Maximum number of cached manifests. Few are needed, because a listing returns a range's objects
 * consecutively.
 */
const MANIFESTS_MAX = 64;

/** One metadata state, with a cache of the manifests that it references. */
export class FoldedLogs {
  readonly state: MetadataState;
  readonly #source: ObjectSource & { prefix: string };
  readonly #manifests = new BoundedMap<FoldedRange, Promise<RangeSegments | null>>(MANIFESTS_MAX);

  constructor(source: ObjectSource & { prefix: string }, state: MetadataState) {
    this.#source = source;
    this.state = state;
  }

  /**
   * Whether the segment has been deleted or replaced. Unlike `MetadataState.isGone()`, this also
   * works for an offloaded segment that is listed only in a manifest in the bucket. Returns `null`
   * if that manifest is unreadable. ⛔ The caller must then keep the segment's objects (rule F2 in
   * docs/internals/backup.md).
   *
   * @throws {ObjectStoreError} if the bucket is unavailable.
   */
  async isGone(id: SegmentTarget): Promise<boolean | null> {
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

  /**
   * Returns the folded segment with this id, or `undefined` if there is none or its manifest is
   * unreadable.
   */
  async find(id: SegmentTarget): Promise<SegmentInfo | undefined> {
    const partition = this.state.partitions.get(id.partition);
    const range = partition && foldedRangeOf(partition, id.segment);
    const segment = range && (await this.#segmentsOf({ partition, range }))?.withNumber(id.segment);
    return segment?.generation === (id.generation ?? 0) ? segment : undefined;
  }

  #segmentsOf(folded: Folded): Promise<RangeSegments | null> {
    const segments = this.#manifests.get(folded.range) ?? this.#load(folded);
    this.#manifests.renew(folded.range, segments);
    return segments;
  }

  /**
   * Reads a folded range's manifest, or returns `null` if it is missing, archived or corrupt. It
   * looks under the bucket prefix that is recorded in the range, and then under the current prefix,
   * because the objects may have been moved there since.
   */
  async #load(folded: Folded): Promise<RangeSegments | null> {
    for (const prefix of new Set([folded.range.stored!, this.#source.prefix])) {
      const segments = await unlessUnusable(readRange(this.#source, folded, prefix));
      if (segments !== null) return segments;
    }
    return null;
  }
}

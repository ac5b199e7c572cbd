/**
 * Plans and copies one partition of the data directories. Complete segments are copied unchanged,
 * and the others are salvaged.
 *
 * @module
 */

import { type RecordBatch, RecordReader } from "../../../../storage/mod.ts";
import {
  isFolded,
  isInternal,
  isOffloaded,
  openSegmentOf,
  type PartitionInfo,
  recordSalvageOutcome,
  type SegmentInfo,
} from "../../../metadata/mod.ts";
import {
  type Control,
  decodeControl,
  logNameOf,
  NO_CONTROL,
  targetOf,
} from "../../../replication/segment/mod.ts";
import { PatchedLog, rebuildSegment, type Rebuilt, salvagedFieldsOf } from "../../salvage/mod.ts";
import { copiesOf, type DirectorySource, type FoundSegment } from "./directory_segments.ts";
import type { Hole } from "./folded_ranges.ts";
import { type PlannedPartition, SKIPPED_SEGMENTS } from "./plan.ts";
import type { RestoredPartition } from "./restored_partition.ts";

/**
 * Receives each chunk of a partition, and the partition offset and log position at which it starts.
 */
export type ChunkVisitor = (
  chunk: { bytes: Uint8Array; firstOffset: number; position: number },
) => void;

/** Owns the plan of one partition. Call {@link plan} once, and then {@link copyTo}. */
export class DirectoryPartition {
  readonly lost: Hole[] = [];
  /** The ranges of transactions whose outcome is lost. */
  readonly hidden: Hole[] = [];
  /** The segments that only the bucket has. */
  readonly inBucket: SegmentInfo[] = [];
  /** Whether records with producer, queue or cursor state are lost. */
  isStateLost = false;
  /** Size of the records to copy, in bytes. */
  bytes = 0;
  /**
   * The partition's metadata as it was read. It is never modified, because the restore salvages
   * each damaged segment twice, to plan and to copy, and both must find the same loss.
   */
  readonly #original: PartitionInfo;
  readonly #source: DirectorySource;
  readonly #found: readonly FoundSegment[];
  readonly #hasQueues: boolean;
  /**
   * The segments to copy, by number. `control` is the last control state of a complete one, and
   * otherwise `null`.
   */
  readonly #local = new Map<number, { found: FoundSegment; control: Control | null }>();

  constructor(
    source: DirectorySource,
    options: { partition: PartitionInfo; found: readonly FoundSegment[]; hasQueues: boolean },
  ) {
    this.#source = source;
    this.#original = options.partition;
    this.#found = options.found;
    this.#hasQueues = options.hasQueues;
  }

  /** Whether the partition may have had higher offsets than its plan. */
  get isEndGuessed(): boolean {
    return this.#found.at(-1)!.isBaseGuessed === true;
  }

  /** Reads all records, and determines the losses. */
  async plan(
    { visit, wallMs }: { visit: ChunkVisitor; wallMs: number },
  ): Promise<PlannedPartition> {
    const { compaction } = this.#original;
    const generation = 1 +
      this.#found.reduce(
        (max, { segment }) => Math.max(max, segment.generation),
        compaction.generation,
      );
    const info: PartitionInfo = {
      ...this.#original,
      segments: [],
      compaction: { ...compaction, generation },
    };
    for (const found of this.#found) {
      const segment = { ...found.segment };
      info.segments.push(segment);
      if (!found.hasSeal) segment.sealedMs = wallMs;
      if (await this.#isOnlyInBucket(found)) this.inBucket.push(segment);
      else await this.#planSegment(found, { info, visit });
    }
    const last = info.segments.at(-1)!;
    if (!last.mayHaveLost) last.isTruncatedByRestore = true;
    last.mayHaveLost = true;
    // `RestoredPartition.close()` adds the aborts of the last segment.
    const earlier = new Set(info.segments.slice(0, -1).map(({ number }) => number));
    info.aborted = info.aborted.filter(({ segment }) => earlier.has(segment));
    return {
      info,
      endOffset: last.baseOffset + last.count!,
      first: { segment: last.number, position: last.length!, offset: last.count! },
      nextSegment: Math.max(last.number, openSegmentOf(this.#original).number) + SKIPPED_SEGMENTS,
      status: "whole",
    };
  }

  /** Reads the records again, and writes them. Returns false if they differ from the plan. */
  async copyTo(
    target: RestoredPartition,
    onRecords: (records: Uint8Array) => void,
  ): Promise<boolean> {
    let bytes = 0;
    for (const { segment } of target.wanted) {
      const { control, found } = this.#local.get(segment.number)!;
      const at = { firstPosition: 0, firstOffset: 0 };
      const write = async ({ bytes: records, count, entryCount }: RecordBatch) => {
        await target.take(segment, { ...at, bytes: records, count, entryCount });
        at.firstPosition += count;
        at.firstOffset += entryCount;
        bytes += records.length;
        onRecords(records);
      };
      if (control === null) await this.#salvage(found, write);
      else {
        const log = this.#open(found);
        for await (const chunk of log.chunks()) await write(chunk);
        if (!log.isComplete) return false;
      }
    }
    return bytes === this.bytes;
  }

  async #isOnlyInBucket(found: FoundSegment): Promise<boolean> {
    const { hasSeal, logs, segment } = found;
    const { name, producersSegment, queuesSegment } = this.#original;
    if (!hasSeal || segment.stored === null || isInternal(name)) return false;
    // An empty segment may have no log on any node.
    if (segment.length === 0 && !isFolded(segment)) return false;
    // The closing segment is built from local state.
    const hasState = segment.number === producersSegment || segment.number === queuesSegment;
    if (isOffloaded(segment)) return true;
    const { stores } = this.#source;
    const isLocal = stores.length === 1 && stores[0]!.logs.has(logNameOf(targetOf(name, segment)));
    if (hasState || isLocal) return false;
    // ⛔ The partial copy of a stale directory must not replace the complete one in the bucket.
    return logs.length === 0 || !(await this.#scan(found, () => {})).log.isComplete;
  }

  /** Completes the last segment of `info`. */
  async #planSegment(
    found: FoundSegment,
    { info, visit }: { info: PartitionInfo; visit: ChunkVisitor },
  ): Promise<void> {
    const segment = info.segments.at(-1)!;
    const { baseOffset, count, length, number } = segment;
    const scanned = await this.#scan(found, visit);
    const { isComplete } = scanned.log;
    this.#local.set(number, { found, control: isComplete ? scanned.control : null });
    if (isComplete) this.bytes += scanned.bytes;
    if (isComplete && found.hasSeal) return;

    const result = isComplete
      ? { ...scanned, hidden: [], length: length! }
      : await this.#salvage(found, ({ bytes }) => {
        this.bytes += bytes.length;
        return Promise.resolve();
      });
    const { abortedFrom, expectedChanges: _, lost, ...sizes } = salvagedFieldsOf(segment, result);
    Object.assign(segment, sizes, isComplete ? {} : { generation: info.compaction.generation });
    recordSalvageOutcome(info, {
      abortedFrom,
      lost,
      segment: number,
      endOffset: baseOffset + count!,
    });
    this.#recordLosses(result);
    if (found.hasSeal || found === this.#found.at(-1)) return;
    const { cursor, queuesAt, tableAt } = result.control;
    info.cursor = Math.max(info.cursor, cursor);
    if (tableAt !== null) info.producersSegment = Math.max(info.producersSegment ?? 0, number);
    if (queuesAt !== null) info.queuesSegment = Math.max(info.queuesSegment ?? 0, number);
  }

  #recordLosses({ hidden, log }: Pick<Rebuilt, "hidden" | "log">): void {
    const { deleteRecordsOffset, name: partition } = this.#original;
    for (const { endOffset, firstOffset: first } of log.lost) {
      if (endOffset <= deleteRecordsOffset) continue;
      const firstOffset = this.lost.at(-1)?.endOffset === first
        ? this.lost.pop()!.firstOffset
        : Math.max(first, deleteRecordsOffset);
      this.lost.push({ partition, firstOffset, endOffset });
    }
    for (const { first, last } of hidden) {
      this.hidden.push({ partition, firstOffset: first, endOffset: last + 1 });
    }
    this.isStateLost ||= log.lostControlCount > 0;
  }

  async #scan(found: FoundSegment, visit: ChunkVisitor) {
    const result = { log: this.#open(found), control: NO_CONTROL, bytes: 0 };
    let firstOffset = found.segment.baseOffset;
    let position = 0;
    for await (const { bytes, count, entryCount } of result.log.chunks()) {
      for (const reader = new RecordReader(bytes); reader.next();) {
        if (reader.isControl) result.control = decodeControl(reader.payload());
      }
      visit({ bytes, firstOffset, position });
      position += count;
      firstOffset += entryCount;
      result.bytes += bytes.length;
    }
    return result;
  }

  #open(found: FoundSegment): PatchedLog {
    return new PatchedLog(found.segment, {
      ...this.#source,
      copies: copiesOf(found, this.#source),
    });
  }

  /**
   * Returns the offloaded offsets that may belong to a transaction that the given local segment
   * aborts or leaves open, or `null` if there are none. The restore doesn't read offloaded
   * segments, so it estimates this range from metadata.
   */
  #unreadRangeOf({ number }: SegmentInfo): { first: number; last: number } | null {
    const { aborted, firstUnstableOffset, producersSegment } = this.#original;
    const stored = this.inBucket.findLast((each) => each.number < number);
    if (stored === undefined) return null;
    const abortedFrom = aborted.find(({ segment }) => segment === number)?.abortedFrom;
    const openFrom = number >= (producersSegment ?? 0) ? firstUnstableOffset : null;
    const first = Math.min(abortedFrom ?? Infinity, openFrom ?? Infinity);
    const last = stored.baseOffset + stored.count! - 1;
    return first <= last ? { first, last } : null;
  }

  #salvage(
    { hasSeal, segment }: FoundSegment,
    write: (records: RecordBatch) => Promise<void>,
  ): Promise<Rebuilt> {
    const { number } = segment;
    const unreadable = this.inBucket.findLast((each) => each.number < number)?.number ?? 0;
    const segments = this.#found.map((each) => each.segment).filter((each) =>
      each.number > unreadable
    );
    const partition = { ...this.#original, segments };
    if (!hasSeal) {
      // ⛔ The metadata of this segment's seal is lost. Assume the worst: any transaction may be
      // aborted or open, and the segment may have the latest producer and queue state.
      partition.aborted = [{ segment: number, abortedFrom: 0, endOffset: Infinity }];
      partition.firstUnstableOffset = 0;
      partition.producersSegment = number;
      partition.queuesSegment = this.#hasQueues ? number : null;
    }
    const localOf = (sealed: { segment: SegmentInfo }) => this.#local.get(sealed.segment.number)!;
    return rebuildSegment(
      {
        crc32c: this.#source.crc32c,
        segments: { manifests: undefined },
        pause: () => Promise.resolve(),
        copies: {
          open: (sealed) => ({
            copies: copiesOf(localOf(sealed).found, this.#source),
            backup: undefined,
          }),
          mayHaveState: (sealed, kind) => Promise.resolve(localOf(sealed).control?.[kind] !== null),
        },
      },
      { partition, segment, unread: this.#unreadRangeOf(segment) },
      write,
    );
  }
}

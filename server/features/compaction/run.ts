/**
 * One run of compaction for one partition: reads the keys of what is new, then replaces the segments from the first one
 * on. It may end at any moment: each swap leaves a partition that is right.
 *
 * @module
 */

import { RecordBatchBuilder } from "../../../storage/mod.ts";
import type { Clock, Random } from "../../../world/mod.ts";
import type { NewLogUpload } from "../backup/mod.ts";
import type { StoredRecords } from "../../records/mod.ts";
import {
  copiesNeeded,
  isHole,
  isInternal,
  type Metadata,
  type PartitionInfo,
  segmentBytesOf,
  type SegmentInfo,
  type StoredObject,
} from "../../metadata/mod.ts";
import { wallStamp } from "../../replication/mod.ts";
import { addGap, type Cleaned, type CleanerThread, EMPTY_LOG, type LogEnd } from "./cleaner.ts";
import { NewLog, type NewLogParts } from "./new_log.ts";
import { endOf, mayJoin, type Plan } from "./plan.ts";

/** What a run needs of its node. */
export interface RunParts extends NewLogParts {
  nodeEpoch: string;
  metadata: Pick<Metadata, "propose" | "state">;
  clock: Clock;
  random: Random;
  cleaner: CleanerThread;
  /** The node's limit of a segment. */
  segmentBytes: number;
  /** Memory for keys. */
  keyBytesMax: number;
  /**
   * Reads some records of a sealed segment, from the one with that offset of the partition up to `end`, at the pace of
   * compaction. What isn't a committed message is a blank. The bytes are valid until the next call.
   */
  read: (range: { offset: number; end: number }) => Promise<StoredRecords>;
  /** Resolves when the open segment knows the partition's producers. */
  carryOver: () => Promise<void>;
  /** Resolves when the queues use no list of delayed messages in the segments up to this one any more. */
  carryLists: (lastSegment: number) => Promise<void>;
  /** Seals the open segment. */
  seal: () => Promise<void>;
  /** The other nodes that a new log should be on. */
  others: () => readonly number[];
  /** Resolves when the bucket has a new log; `null`: the partition is compacted without the backup. */
  upload: (log: Omit<NewLogUpload, "bytesPerSecond">) => Promise<StoredObject | null>;
  /** Called after each swap, with the bytes by which the partition has become shorter. */
  onSwapped: (removedBytes: number) => void;
}

/** See the top of this file. */
export class CompactionRun {
  readonly #parts: RunParts;
  readonly #partition: PartitionInfo;
  readonly #plan: Plan;
  /** The sealed segments as they were planned. If one has changed since, its swap is refused. */
  readonly #segments: readonly SegmentInfo[];
  readonly #cleanedBefore: number;
  /** The last one that this run was given, or the partition's before the run. */
  #generation: number;
  /** The segment that a log of this generation may replace; `null`: none. */
  #begunFor: SegmentInfo | null = null;
  #carriedOver = 0;
  #keyless = 0;

  constructor(parts: RunParts, partition: PartitionInfo, plan: Plan) {
    this.#parts = parts;
    this.#partition = partition;
    this.#plan = plan;
    this.#segments = partition.segments.slice(0, -1);
    this.#cleanedBefore = partition.compaction.cleanedBefore;
    this.#generation = partition.compaction.generation;
  }

  /** Rejects if it is given up. Then metadata may still say that it is in progress. */
  async run(): Promise<void> {
    const { cleanBefore, purgeBefore, stateOnly } = this.#plan;
    await this.#carryLists();
    await this.#carryOver();
    if (stateOnly !== undefined) return await this.#removeState(stateOnly);
    // From now on other nodes leave the partition to this one, also if they get to lead it.
    await this.#begin(this.#segments[0]!);
    const { endOffset: readBefore, firstTombstone } = await this.#noteKeys();
    const cleanedBefore = Math.min(cleanBefore, readBefore);
    const end = Math.max(cleanedBefore, purgeBefore);
    const left = this.#segments.filter((s) => s.baseOffset < end && endOf(s) <= cleanBefore);
    // ⛔ From the oldest on, one after the other, and none is left out. Otherwise a value stays whose tombstone goes, or an
    // aborted message whose marker goes.
    while (left.length > 0) left.splice(0, await this.#cleanFirst(left));
    await this.#parts.metadata.propose({
      kind: "endCompaction",
      ...this.#names,
      result: {
        cleanedBefore,
        readBefore,
        purgedBefore: purgeBefore,
        hasTombstones: firstTombstone < cleanedBefore,
        ms: wallStamp(this.#parts.clock),
        keyless: this.#keyless,
      },
    });
  }

  /** The cleaner knows no keys, so it keeps each committed message. */
  async #removeState({ groups, mustSeal }: NonNullable<Plan["stateOnly"]>): Promise<void> {
    const { cleaner, keyBytesMax, random, seal } = this.#parts;
    const generation = this.#generation;
    await cleaner.begin({ keyBytesMax, seed: random.nextU32() });
    for (const group of groups) {
      for (const left = [...group]; left.length > 0;) left.splice(0, await this.#cleanFirst(left));
    }
    if (this.#generation > generation) {
      await this.#parts.metadata.propose({ kind: "endCompaction", ...this.#names, result: null });
    }
    if (mustSeal) await seal();
  }

  /** ⛔ Q13. A new log has no control records, and delayed messages are listed in those. */
  async #carryLists(): Promise<void> {
    const { cleanBefore, stateOnly } = this.#plan;
    const last = stateOnly?.lastSegment ??
      this.#segments.findLast(({ baseOffset }) => baseOffset < cleanBefore)?.number ?? 0;
    const hasLists = (this.#partition.listsFrom ?? Infinity) <= last;
    if (hasLists || stateOnly?.mustSeal) await this.#parts.carryLists(last);
  }

  /** ⛔ A new log has no control records. Without the table of producers, a repeated batch would be stored twice. The same holds for the queues. */
  async #carryOver(): Promise<void> {
    const { producersSegment, queuesSegment } = this.#partition;
    const known = this.#segments.findLast((segment) =>
      [producersSegment, queuesSegment].includes(segment.number) &&
      endOf(segment) <= this.#plan.cleanBefore
    );
    if (known === undefined) return;
    await this.#parts.carryOver();
    this.#carriedOver = known.number;
  }

  /** The first pass. If the keys don't fit, it ends early, and the next run goes on from there. */
  async #noteKeys(): Promise<{ endOffset: number; firstTombstone: number }> {
    const { cleaner, keyBytesMax, random, read } = this.#parts;
    await cleaner.begin({ keyBytesMax, seed: random.nextU32() });
    const start = Math.max(this.#cleanedBefore, this.#segments[0]!.baseOffset);
    let noted = { endOffset: start, firstTombstone: Infinity, isFull: false };
    for (const segment of this.#segments) {
      const end = Math.min(endOf(segment), this.#plan.readBefore);
      if (isHole(segment) && !noted.isFull) noted.endOffset = Math.max(noted.endOffset, end);
      while (noted.endOffset < end && !noted.isFull) {
        noted = await cleaner.note(await read({ offset: noted.endOffset, end }));
      }
    }
    return noted;
  }

  /** Cleans the first of these segments, and joins some behind it. Returns how many are done. */
  async #cleanFirst(segments: readonly SegmentInfo[]): Promise<number> {
    const [first, second] = segments as [SegmentInfo, SegmentInfo?];
    // A hole has no records. It stays, so that readers are still told of the loss.
    if (isHole(first)) return 1;
    const partition = this.#partition;
    const { topic } = partition;
    const limits = { partition, segmentBytes: segmentBytesOf(topic, this.#parts.segmentBytes) };
    const isJoined = second !== undefined && first.count! > 0 &&
      mayJoin({ segments: [first], bytes: first.bytes! }, second, limits);
    if (!isJoined && await this.#isUnchangedByCleaning(first)) return 1;
    if (this.#begunFor !== first) await this.#begin(first);
    this.#begunFor = null;
    const log = new NewLog(this.#parts, {
      target: { partition: partition.name, segment: first.number, generation: this.#generation },
      topic,
      others: this.#parts.others(),
      copiesNeeded: copiesNeeded(this.#parts.metadata.state, topic),
    });
    const joined: SegmentInfo[] = [];
    let end = EMPTY_LOG;
    for (const segment of segments) {
      const written = { segments: joined, bytes: log.bytes };
      if (joined.length > 0 && !mayJoin(written, segment, limits)) break;
      for await (const cleaned of this.#cleaned(segment, end)) {
        await log.append(cleaned.records);
        this.#keyless += cleaned.keyless;
        end = cleaned.end;
      }
      joined.push(segment);
    }
    await this.#swap(log, { joined, end });
    return joined.length;
  }

  /** Reads the segment until something would be removed. */
  async #isUnchangedByCleaning(segment: SegmentInfo): Promise<boolean> {
    if (segment.stateBytes !== undefined && segment.count! > 0) return false;
    let keyless = 0;
    for await (const cleaned of this.#cleaned(segment, EMPTY_LOG)) {
      // The blanks of a compacted log are gaps.
      if (cleaned.hasLost || (cleaned.hasMarks && segment.generation === 0)) return false;
      keyless += cleaned.keyless;
    }
    this.#keyless += keyless;
    return true;
  }

  /** The second pass over one segment, piece by piece. */
  async *#cleaned(segment: SegmentInfo, end: LogEnd): AsyncGenerator<Cleaned> {
    const { cleaner, read } = this.#parts;
    const { lastOffset, purgeBefore } = this.#plan;
    const joinsBatches = isInternal(this.#partition.name);
    for (let offset = segment.baseOffset; offset < endOf(segment);) {
      const records = await read({ offset, end: endOf(segment) });
      if (records.firstOffset !== offset) throw new Error(`the log at ${offset} has changed`);
      const cleaned = await cleaner.clean({
        ...records,
        end,
        purgeBefore,
        lastOffset,
        joinsBatches,
      });
      ({ end, endOffset: offset } = cleaned);
      yield cleaned;
    }
  }

  async #swap(
    log: NewLog,
    { end, joined }: { joined: readonly SegmentInfo[]; end: LogEnd },
  ): Promise<void> {
    const gap = new RecordBatchBuilder(0);
    addGap(gap, end);
    await log.append(gap);
    const replicas = await log.finish();
    const { baseOffset, number: segment } = joined[0]!;
    const { count } = log, timestampMsMax = end.timestampMs;
    const header = { ...this.#names, segment, baseOffset, count, length: count, timestampMsMax };
    // ⛔ B2. Restore points name only the newest generation, so they would end at this log until its upload.
    const object = await this.#parts.upload({ header, replicas });
    await this.#parts.metadata.propose({
      kind: "replaceSegments",
      ...this.#names,
      segments: joined.map(({ generation, number }) => ({ number, generation })),
      count,
      bytes: log.bytes,
      timestampMsMax,
      replicas,
      carriedOver: this.#carriedOver,
      keepsMessages: this.#plan.stateOnly !== undefined,
      object,
    });
    const oldBytes = joined.reduce(
      (sum, { bytes, stateBytes = 0 }) => sum + bytes! + stateBytes,
      0,
    );
    this.#parts.onSwapped(oldBytes - log.bytes);
  }

  /** ⛔ Refused if another run has begun one since this run's last: then this run ends. */
  async #begin(segment: SegmentInfo): Promise<void> {
    const { nodeEpoch, nodeId: node } = this.#parts;
    this.#generation++;
    const owner = { segment: segment.number, node, nodeEpoch };
    await this.#parts.metadata.propose({ kind: "beginRewrite", ...this.#names, ...owner });
    this.#begunFor = segment;
  }

  get #names(): { partition: string; topicEpoch: number; generation: number } {
    const { topicEpoch, name } = this.#partition;
    return { partition: name, topicEpoch, generation: this.#generation };
  }
}

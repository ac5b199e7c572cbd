/**
 * One compaction run for one partition. It indexes the keys of the part that isn't compacted yet,
 * and then replaces the segments oldest first. A run can stop at any point, because each
 * replacement leaves the partition consistent.
 *
 * The comments below cite rule B2 of docs/internals/compaction.md, and Q13 of
 * docs/internals/queues.md.
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";
import { RecordBatchBuilder } from "../../../storage/mod.ts";
import type { NewLogUpload } from "../backup/mod.ts";
import type { StoredRecords } from "../../records/mod.ts";
import {
  copiesNeeded,
  hasControlRecords,
  isBackedUp,
  isHole,
  isInternal,
  type PartitionInfo,
  segmentBytesOf,
  type SegmentInfo,
  type StoredObject,
} from "../../metadata/mod.ts";
import { type OpenSegment, wallTimestampMs } from "../../replication/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { addGap, type CleanerThread, type CleanResult, EMPTY_LOG, type LogEnd } from "./cleaner.ts";
import { type CompactionContext, DISABLED_REASON } from "./context.ts";
import { NewLog, otherReplicasFor } from "./new_log.ts";
import { endOf, mayJoin, type Plan } from "./plan.ts";
import { assertSafePlan } from "./plan_invariants.ts";

/** The inputs of one {@link CompactionRun}. */
export interface RunDeps {
  partition: PartitionInfo;
  plan: Plan;
  cleaner: CleanerThread;
  /**
   * Reads the next records of a sealed segment between two partition offsets, at the compaction
   * rate limit. Anything other than a committed message is returned as a *gap record*, which has
   * only offsets and no data. The bytes are valid until the next call.
   */
  read: (range: { offset: number; end: number }) => Promise<StoredRecords>;
  /** Called after each swap, with the number of bytes reclaimed. */
  onSwapped: (removedBytes: number) => void;
}

/** Executes one compaction plan. `Compactor` creates an instance for each run. */
export class CompactionRun {
  readonly #context: CompactionContext;
  readonly #deps: RunDeps;
  readonly #partition: PartitionInfo;
  readonly #plan: Plan;
  /**
   * The sealed segments at planning time. Metadata rejects the swap of a segment that has changed
   * since.
   */
  readonly #segments: readonly SegmentInfo[];
  readonly #cleanedBefore: number;
  /** The open segment at planning time. */
  readonly #firstOpen: OpenSegment;
  /** The last generation assigned to this run. Initially the partition's generation. */
  #generation: number;
  /** The segment for which the current generation is reserved, or `null` if there is none. */
  #reservedFor: SegmentInfo | null = null;
  /** The segments that the second pass has reached. Only assertions read it. */
  readonly #visited: Set<SegmentInfo> = new Set();
  #carriedOver = 0;
  #keyless = 0;

  constructor(context: CompactionContext, deps: RunDeps) {
    const { partition, plan } = deps;
    this.#context = context;
    this.#deps = deps;
    this.#partition = partition;
    this.#plan = plan;
    this.#segments = partition.segments.slice(0, -1);
    this.#cleanedBefore = partition.compaction.cleanedBefore;
    this.#firstOpen = context.segments.leaderSegment(partition.name)!;
    this.#generation = partition.compaction.generation;
    assertSafePlan(plan, {
      partition,
      lastStableOffset: this.#firstOpen.lastStableOffset,
      hasBackup: context.backup !== null && isBackedUp(partition.topic),
    });
  }

  /** Reads the uncompacted messages, and returns whether a tombstone may be among them. */
  async mayHaveTombstone(): Promise<boolean> {
    await this.#resetCleaner();
    const { endOffset, firstTombstone } = await this.#indexKeys();
    return firstTombstone < Infinity || endOffset < this.#plan.readBefore;
  }

  /** Runs the compaction. After a failure, metadata may still show the run as in progress. */
  async run(): Promise<void> {
    const { cleanBefore, purgeBefore, stateOnly } = this.#plan;
    await this.#carryLists();
    await this.#copyState();
    if (stateOnly !== undefined) return await this.#removeState(stateOnly);
    const { name } = this.#partition;
    // ⛔ A deleted key must not reappear from another partition.
    const kept = purgeBefore === 0 || isInternal(name)
      ? []
      : await this.#context.shadowingTombstones(name, purgeBefore);
    // Reserve the partition, so that other nodes do not compact it even if they become its leader.
    await this.#reserveGeneration(this.#segments[0]!);
    await this.#resetCleaner(kept);
    const { endOffset: readBefore, firstTombstone } = await this.#indexKeys();
    const cleanedBefore = Math.min(cleanBefore, readBefore);
    const end = Math.max(cleanedBefore, purgeBefore);
    const left = this.#segments.filter((s) => s.baseOffset < end && endOf(s) <= cleanBefore);
    // ⛔ Clean the segments sequentially, oldest first, without skipping any. Otherwise a value
    // could outlive its tombstone, or an aborted message its marker.
    while (left.length > 0) left.splice(0, await this.#cleanFirst(left));
    await this.#context.metadata.propose({
      kind: "endCompaction",
      ...this.#runId,
      result: {
        cleanedBefore,
        readBefore,
        purgedBefore: purgeBefore,
        hasTombstones: firstTombstone < cleanedBefore,
        ms: wallTimestampMs(this.#context.clock),
        keyless: this.#keyless,
      },
    });
  }

  /**
   * Rewrites segments without their queue state. The key map is empty, so every committed message
   * is kept.
   */
  async #removeState({ groups, mustSeal }: NonNullable<Plan["stateOnly"]>): Promise<void> {
    const generation = this.#generation;
    await this.#resetCleaner();
    for (const group of groups) {
      for (const left = [...group]; left.length > 0;) left.splice(0, await this.#cleanFirst(left));
    }
    if (this.#generation > generation) {
      await this.#context.metadata.propose({ kind: "endCompaction", ...this.#runId, result: null });
    }
    if (mustSeal) await this.#openSegment.seal();
  }

  async #resetCleaner(keptTombstones: readonly number[] = []): Promise<void> {
    const { config, memory, random } = this.#context;
    const keyBytesMax = config.bounds?.keyBytes ?? memory.bytesOf("compaction");
    await this.#deps.cleaner.begin({ keptTombstones, keyBytesMax, seed: random.nextU32() });
  }

  /** Looked up on each use, because copying the delay lists may cause a segment roll. */
  get #openSegment(): OpenSegment {
    return this.#context.segments.leaderSegment(this.#partition.name) ?? this.#firstOpen;
  }

  /**
   * ⛔ Q13. Moves the delay lists first. They are stored in control records, which compaction
   * removes.
   */
  async #carryLists(): Promise<void> {
    const { cleanBefore, stateOnly } = this.#plan;
    const last = stateOnly?.lastSegment ??
      this.#segments.findLast(({ baseOffset }) => baseOffset < cleanBefore)?.number ?? 0;
    const hasLists = (this.#partition.listsFrom ?? Infinity) <= last;
    if (!hasLists && !stateOnly?.mustSeal) return;
    await this.#context.queues.carryLists(this.#partition.name, last);
  }

  /**
   * ⛔ Copies the producer and queue state to the open segment, before the sealed segments are
   * compacted. That state is stored in control records, which compaction removes. Without the
   * producer state, a retried batch would be stored twice.
   */
  async #copyState(): Promise<void> {
    const { producersSegment, queuesSegment } = this.#partition;
    const lastWithState = this.#segments.findLast((segment) =>
      [producersSegment, queuesSegment].includes(segment.number) &&
      endOf(segment) <= this.#plan.cleanBefore
    );
    if (lastWithState === undefined) return;
    await this.#openSegment.batches.carryOver();
    await this.#openSegment.queues.carryOver();
    this.#carriedOver = lastWithState.number;
  }

  /**
   * The first pass. It stops early if the key map is full, and the next run continues from there.
   */
  async #indexKeys(): Promise<{ endOffset: number; firstTombstone: number }> {
    const { cleaner, read } = this.#deps;
    const start = Math.max(this.#cleanedBefore, this.#segments[0]!.baseOffset);
    let indexed = { endOffset: start, firstTombstone: Infinity, isFull: false };
    for (const segment of this.#segments) {
      const end = Math.min(endOf(segment), this.#plan.readBefore);
      if (isHole(segment) && !indexed.isFull) indexed.endOffset = Math.max(indexed.endOffset, end);
      while (indexed.endOffset < end && !indexed.isFull) {
        indexed = await cleaner.index(await read({ offset: indexed.endOffset, end }));
      }
    }
    return indexed;
  }

  /**
   * Cleans the first segment, merging the following ones if possible. Returns the number of
   * segments processed.
   */
  async #cleanFirst(segments: readonly SegmentInfo[]): Promise<number> {
    const [first, second] = segments as [SegmentInfo, SegmentInfo?];
    this.#visited.add(first);
    // Keep a hole (a range lost in a restore) as it is, so that consumers are still notified of the
    // data loss.
    if (isHole(first)) return 1;
    const partition = this.#partition;
    const segmentBytes = segmentBytesOf(partition.topic, this.#context.config.maxSegmentBytes);
    const limits = { partition, segmentBytes };
    const canMerge = second !== undefined && first.count! > 0 &&
      mayJoin({ segments: [first], bytes: first.bytes! }, second, limits);
    if (!canMerge && await this.#isUnchangedByCleaning(first)) return 1;
    if (this.#reservedFor !== first) await this.#reserveGeneration(first);
    this.#reservedFor = null;
    const target = {
      partition: partition.name,
      segment: first.number,
      generation: this.#generation,
    };
    const log = new NewLog(this.#context, target, {
      durability: partition.topic.durability,
      others: otherReplicasFor(this.#context, partition),
      copiesNeeded: copiesNeeded(this.#context.metadata.state, partition.topic),
    });
    const merged: SegmentInfo[] = [];
    let end = EMPTY_LOG;
    for (const segment of segments) {
      const written = { segments: merged, bytes: log.bytes };
      if (merged.length > 0 && !mayJoin(written, segment, limits)) break;
      for await (const cleaned of this.#cleanChunks(segment, end)) {
        await log.append(cleaned.records);
        this.#keyless += cleaned.keyless;
        end = cleaned.end;
      }
      merged.push(segment);
      this.#visited.add(segment);
    }
    await this.#swap(log, { merged, end });
    return merged.length;
  }

  /**
   * Whether cleaning would leave the segment unchanged. Stops reading at the first removable
   * record.
   */
  async #isUnchangedByCleaning(segment: SegmentInfo): Promise<boolean> {
    if (segment.stateBytes !== undefined && segment.count! > 0) return false;
    let keyless = 0;
    for await (const cleaned of this.#cleanChunks(segment, EMPTY_LOG)) {
      // In an already compacted segment, `hasGapsOrTxns` only indicates gap records, which need no
      // rewrite.
      if (cleaned.hasRemovals || (cleaned.hasGapsOrTxns && hasControlRecords(segment))) {
        return false;
      }
      keyless += cleaned.keyless;
    }
    this.#keyless += keyless;
    return true;
  }

  /** Runs the second pass over one segment, in chunks. */
  async *#cleanChunks(segment: SegmentInfo, end: LogEnd): AsyncGenerator<CleanResult> {
    const { cleaner, read } = this.#deps;
    const { lastOffset, purgeBefore } = this.#plan;
    const joinsBatches = isInternal(this.#partition.name);
    for (let offset = segment.baseOffset; offset < endOf(segment);) {
      const records = await read({ offset, end: endOf(segment) });
      if (records.firstOffset !== offset) {
        throw new Error(`the log changed at offset ${offset} during compaction`);
      }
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
    { end, merged }: { merged: readonly SegmentInfo[]; end: LogEnd },
  ): Promise<void> {
    assert(
      this.#plan.stateOnly !== undefined ||
        this.#segments[this.#visited.size - 1] === merged.at(-1),
      "a segment is replaced only after all earlier ones are cleaned",
    );
    const gap = new RecordBatchBuilder(0);
    addGap(gap, end);
    await log.append(gap);
    const replicas = await log.finish();
    const { baseOffset, number: segment } = merged[0]!;
    const { count } = log;
    const timestampMsMax = end.timestampMs;
    const header = { ...this.#runId, segment, baseOffset, count, length: count, timestampMsMax };
    // ⛔ Upload the compacted segment before it replaces the originals in metadata. Later restore
    // points reference only the compacted version, so without its object they would have to end
    // before this segment (rule B2 in docs/internals/compaction.md).
    const object = await this.#upload({ header, replicas });
    await this.#context.metadata.propose({
      kind: "replaceSegments",
      ...this.#runId,
      segments: merged.map(({ generation, number }) => ({ number, generation })),
      count,
      bytes: log.bytes,
      timestampMsMax,
      replicas,
      carriedOver: this.#carriedOver,
      keepsMessages: this.#plan.stateOnly !== undefined,
      object,
    });
    const oldBytes = merged.reduce(
      (sum, { bytes, stateBytes = 0 }) => sum + bytes! + stateBytes,
      0,
    );
    this.#deps.onSwapped(oldBytes - log.bytes);
  }

  /**
   * Uploads a compacted segment. Returns `null` if the partition's compaction does not wait for the
   * backup.
   */
  async #upload(log: Omit<NewLogUpload, "bytesPerSecond">): Promise<StoredObject | null> {
    const { backup, bytesPerSecond } = this.#context;
    if (bytesPerSecond === 0) throw new UnavailableError(DISABLED_REASON);
    if (backup === null || !isBackedUp(this.#partition.topic)) return null;
    return await backup.upload({ ...log, bytesPerSecond });
  }

  /**
   * Reserves the next generation. Fails, and thereby ends this run, if another run has reserved one
   * meanwhile.
   */
  async #reserveGeneration(segment: SegmentInfo): Promise<void> {
    const { nodeEpoch, nodeId: node } = this.#context;
    this.#generation++;
    const owner = { segment: segment.number, node, nodeEpoch };
    await this.#context.metadata.propose({ kind: "beginRewrite", ...this.#runId, ...owner });
    this.#reservedFor = segment;
  }

  get #runId(): { partition: string; topicEpoch: number; generation: number } {
    const { topicEpoch, name } = this.#partition;
    return { partition: name, topicEpoch, generation: this.#generation };
  }
}

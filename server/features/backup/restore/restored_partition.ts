/**
 * Builds one partition of the new cluster from its downloaded segments.
 *
 * ```text
 * … 56 │ 57, truncated at the restore point │ 1057: producers, transaction markers, queues │ 1058,
 * open
 * ```
 *
 * Missing data at the start of the partition is omitted. Elsewhere it becomes a *hole*: a segment
 * without replicas. Reads in a hole fail, and its offsets are never reused.
 *
 * The comments below cite rule M1 of docs/internals/backup.md, and M8 of docs/internals/restore.md.
 *
 * @module
 */

import { type Crc32c, type RecordBatch, RecordReader } from "../../../../storage/mod.ts";
import { MalformedError } from "../../../../world/mod.ts";
import {
  isFolded,
  isHole,
  isMostlyState,
  type MetadataState,
  NEVER_COMPACTED,
  type PartitionInfo,
  type SegmentInfo,
  withEpochStart,
} from "../../../metadata/mod.ts";
import { LOST_QUEUES } from "../../../replication/mod.ts";
import {
  BoundedLog,
  type Control,
  decodeControl,
  largestTimestampOf,
  lastControlOf,
  ProducerTable,
  readProducers,
  readQueues,
  type StoredLogs,
  targetOf,
} from "../../../replication/segment/mod.ts";
import type { PlacedRecords } from "../backup_records.ts";
import { type Closing, encodeClosing, restoredQueues } from "./closing_segment.ts";
import { readCommitted } from "./committed_records.ts";
import type { Hole } from "./folded_ranges.ts";
import {
  type ClusterPlan,
  type PlannedPartition,
  type RestorePlan,
  type SegmentToRestore,
  wantedOf,
} from "./plan.ts";
import type { RestoredLogs } from "./restored_logs.ts";

/** Dependencies shared by all partitions of a restore. */
export interface PartitionDeps {
  readonly plan: ClusterPlan;
  readonly logs: RestoredLogs;
  readonly storedLogs: StoredLogs;
  readonly crc32c: Crc32c;
  readonly nodeId: number;
  readonly wallMs: number;
}

/**
 * Restores one partition. The caller passes its records to {@link take}, and then calls
 * {@link close}.
 */
export class RestoredPartition {
  readonly wanted: SegmentToRestore[];
  readonly holes: Hole[] = [];
  readonly #deps: PartitionDeps;
  readonly #planned: PlannedPartition;
  readonly #info: PartitionInfo;
  /** The last control record before the first pass's position, within that segment. */
  #firstPassControl: Control | null = null;

  constructor(deps: PartitionDeps, planned: PlannedPartition) {
    this.#deps = deps;
    this.#planned = planned;
    this.#info = planned.info;
    const { inBucket } = deps.plan;
    this.wanted = wantedOf(planned).filter(({ segment }) => !inBucket?.has(segment));
    const replicas = deps.plan.state.shared([deps.nodeId]);
    // ⛔ M8. Shift times so that ages are preserved. Otherwise retention would immediately delete
    // week-old data.
    const later = (ms: number) =>
      ms && Math.min(deps.wallMs, ms + Math.max(0, deps.wallMs - deps.plan.restorePoint.timeMs));
    for (const segment of this.#info.segments) {
      Object.assign(segment, { leader: deps.nodeId, leaderNodeEpoch: "", replicas });
      delete segment.isFactorRaised;
      const object = inBucket?.get(segment);
      Object.assign(segment, object ? { ...object, replicas: [] } : { stored: null, sha256: null });
      Object.assign(segment, { isSealing: false, sealedMs: later(segment.sealedMs) });
      if (!isFolded(segment)) continue;
      const first = { ...segment.manifest.first, sealedMs: later(segment.manifest.first.sealedMs) };
      Object.assign(segment, { manifest: { ...segment.manifest, first } });
    }
    const { compaction } = this.#info;
    const tombstones = compaction.tombstones.map(({ before, ms }) => ({ before, ms: later(ms) }));
    this.#info.compaction = { ...compaction, rewrite: null, tombstones };
  }

  /** Appends the next records of a segment. */
  take(segment: SegmentInfo, records: PlacedRecords): Promise<void> {
    const { first } = this.#planned;
    if (segment.number === first.segment) {
      const reader = new RecordReader(records.bytes);
      let last: Uint8Array | null = null;
      for (let at = records.firstPosition; at < first.position && reader.next();) {
        if (reader.isControl) last = reader.payload();
        at += reader.positions;
      }
      if (last !== null) this.#firstPassControl = decodeControl(last);
    }
    return this.#deps.logs.append(this.#info, segment, records);
  }

  /** Whether some records are missing from the backup. If so, call {@link markHoles}. */
  get hasHoles(): boolean {
    return this.wanted.some(({ end, position }) => position < end);
  }

  /**
   * Turns each segment that the backup has only in part into a hole: a segment without data. The
   * last segment is an exception. It may span days and many objects, so its readable parts are
   * kept.
   */
  async markHoles(plan: RestorePlan): Promise<void> {
    const { logs } = this.#deps;
    const info = this.#info;
    const { segments } = info;
    for (const wanted of this.wanted.filter(({ end, position }) => position < end)) {
      if (wanted === this.wanted.at(-1)) await this.#salvage(wanted, plan);
      else {
        await logs.delete(info, wanted.segment);
        this.#makeHole(wanted.segment);
      }
    }
    // Leading holes are dropped, so the last segment must report the data loss.
    if (this.holes.length > 0) {
      for (const segment of segments) {
        delete segment.isTruncatedByRestore;
      }
    }
    const isEmpty = (segment: SegmentInfo) => segment.length === 0 || isHole(segment);
    while (segments.length > 0 && isEmpty(segments[0]!)) segments.shift();
  }

  #makeHole(segment: SegmentInfo): void {
    const { baseOffset: firstOffset, count } = segment;
    Object.assign(segment, { replicas: [], mayHaveLost: true, bytes: 0 });
    this.holes.push({ partition: this.#info.name, firstOffset, endOffset: firstOffset + count! });
  }

  /**
   * Handles a segment of which the backup lacks some records. The segment ends before the first
   * missing record, and the committed messages after that go into new segments. Control records
   * from that part are dropped, because the positions that they reference are no longer valid.
   */
  async #salvage(wanted: SegmentToRestore, plan: RestorePlan): Promise<void> {
    const { logs } = this.#deps;
    const info = this.#info;
    const { segment } = wanted;
    const { endOffset, nextSegment } = this.#planned;
    const { endOffset: count = 0, endPosition: length = 0 } = logs.get(info, segment) ?? {};
    Object.assign(segment, { count, length });
    let end = segment.baseOffset + count;
    let run: SegmentInfo | null = null;
    const skipTo = (offset: number) => {
      if (offset > end) this.#makeHole(this.#add({ baseOffset: end, count: offset - end }));
    };
    await readCommitted(plan, { segments: [wanted] }, async (records) => {
      if (run === null || records.firstOffset > end) {
        if (info.segments.at(-1)!.number + 3 >= nextSegment) return;
        skipTo(records.firstOffset);
        run = this.#add({ baseOffset: records.firstOffset, count: 0 });
      }
      run.count = run.count! + records.count;
      run.length = run.count;
      run.bytes! += records.bytes.length;
      end = records.firstOffset + records.count;
      await logs.append(info, run, records);
    });
    skipTo(endOffset);
    await logs.written();
  }

  /** Appends the closing segment. Resolves before the append is durable. */
  async close(): Promise<void> {
    const { crc32c, logs, plan, wallMs } = this.#deps;
    const info = this.#info;
    const { endOffset: baseOffset, nextSegment: number } = this.#planned;
    for (const { segment } of this.wanted) {
      const { endOffset = segment.count } = logs.get(info, segment) ?? {};
      if (endOffset === segment.count) continue;
      throw new MalformedError(
        `Segment ${segment.number} of ${info.name} has ${endOffset} offsets, expected ${segment.count}.`,
      );
    }
    const last = this.wanted.at(-1)?.segment;
    const log = last && logs.get(info, last);
    if (log !== undefined) {
      const control = await lastControlOf(log);
      // A salvaged segment's size is known, and its `extraBytes` includes lost records.
      if (last!.generation === 0) {
        last!.bytes = log.payloadBytes - (control?.extraBytes ?? 0);
        setStateBytes(last!, control);
      }
      last!.timestampMsMax = await largestTimestampOf(log);
      this.#recordAborts(last!, control);
    }
    const firstOffset = info.segments[0]?.baseOffset ?? baseOffset;
    info.deleteRecordsOffset = Math.min(info.deleteRecordsOffset, baseOffset);
    const cursor = Math.max(
      this.#firstPassControl?.cursor ?? info.cursor,
      firstOffset,
      info.deleteRecordsOffset,
    );
    info.cursor = Math.min(cursor, baseOffset);
    const closing: Closing = {
      number,
      baseOffset,
      cursor: info.cursor,
      producers: await this.#readProducers(),
      ...await this.#readQueueState(firstOffset),
      isCommitted: (transaction) => plan.coordinator.isCommitted(transaction),
    };
    const { control, records } = encodeClosing(closing, { crc32c, wallMs });
    info.producersSegment = control.tableAt === null ? null : number;
    info.queuesSegment = control.queuesAt === null ? null : number;
    info.listsFrom = control.listsFrom;
    if (records.count === 0) return;
    const { count: length, entryCount: count } = records;
    const segment = this.#add({ number, baseOffset, count, length, bytes: records.bytes.length });
    this.#recordAborts(segment, control);
    await logs.append(info, segment, records);
  }

  /**
   * Replaces the partition's content with these records, starting at offset 0. Used for the offsets
   * topic.
   */
  async replaceWith(all: Iterable<RecordBatch>): Promise<void> {
    const info = this.#info;
    info.segments.length = 0;
    delete info.lost;
    Object.assign(info, { cursor: 0, deleteRecordsOffset: 0, compaction: NEVER_COMPACTED });
    Object.assign(info, { producersSegment: null, queuesSegment: null, listsFrom: null });
    const segment = this.#add({ number: this.#planned.nextSegment, baseOffset: 0, count: 0 });
    for (const records of all) {
      segment.count = segment.count! + records.count;
      segment.length = segment.count;
      segment.bytes! += records.bytes.length;
      await this.#deps.logs.append(info, segment, records);
    }
  }

  /** Adds the partition to the new cluster's metadata, with an open segment. */
  addTo(state: MetadataState): void {
    const { advertisedLeader: _leader, assigned: _nodes, ...info } = this.#info;
    const { segments } = info;
    const { endOffset, nextSegment } = this.#planned;
    const last = segments.at(-1);
    const open = this.#add({
      number: nextSegment + 1,
      baseOffset: last === undefined ? endOffset : last.baseOffset + last.count!,
      count: null,
      length: null,
      bytes: null,
      sealedMs: 0,
    });
    const aborted = info.aborted.filter(({ segment }) => segment >= segments[0]!.number);
    const { cleanedBefore, purgedBefore, readBefore } = info.compaction;
    const compaction = {
      ...info.compaction,
      cleanedBefore: Math.min(cleanedBefore, open.baseOffset),
      readBefore: Math.min(readBefore, open.baseOffset),
      purgedBefore: Math.min(purgedBefore, open.baseOffset),
    };
    state.topics.get(info.topic.name)!.partitions[info.index] = {
      ...info,
      aborted,
      compaction,
      firstUnstableOffset: null,
      epochStarts: withEpochStart(info, { leaderEpoch: nextSegment, offset: endOffset }),
    };
  }

  #add(fields: Pick<SegmentInfo, "baseOffset" | "count"> & Partial<SegmentInfo>): SegmentInfo {
    const { nodeId, plan, wallMs } = this.#deps;
    const { segments } = this.#info;
    segments.push({
      number: (segments.at(-1)?.number ?? 0) + 1,
      generation: 0,
      stored: null,
      sha256: null,
      leader: nodeId,
      leaderNodeEpoch: "",
      replicas: plan.state.shared([nodeId]),
      isSealing: false,
      length: fields.count,
      bytes: 0,
      mayHaveLost: false,
      sealedMs: wallMs,
      replicaChanges: 0,
      timestampMsMax: -1,
      ...fields,
    });
    return segments.at(-1)!;
  }

  #recordAborts({ baseOffset, count, number }: SegmentInfo, control: Control | null): void {
    const abortedFrom = control?.transactions.abortedFrom ?? null;
    const info = this.#info;
    if (abortedFrom === null) return;
    const endOffset = baseOffset + count!;
    info.aborted = [...info.aborted, { segment: number, abortedFrom, endOffset }];
  }

  /**
   * Finds the newest segment below number `before` that has a producer table (`tableAt`) or queue
   * state (`queuesAt`). Returns `null` if there is no such state, and `"lost"` if there was but it
   * can't be read.
   *
   * `inMetadata` is the segment that has the state according to metadata. If the partition was
   * unresponsive during the backup, that segment may not be restored, and the earlier segments are
   * searched instead.
   */
  async #findLast(
    kind: "tableAt" | "queuesAt",
    { before, inMetadata }: { before: number; inMetadata: number | null },
  ): Promise<{ log: BoundedLog; control: Control; segment: SegmentInfo } | "lost" | null> {
    if (inMetadata === null) return null;
    const info = this.#info;
    const candidates = info.segments.filter(({ number }) =>
      inMetadata < before ? number === inMetadata : number < before
    );
    for (const segment of candidates.reverse()) {
      // Do not search past a folded range. An older record would be mistaken for the latest.
      if (isFolded(segment)) return "lost";
      const { logs, storedLogs } = this.#deps;
      const log = storedLogs(targetOf(info.name, segment)) ?? logs.get(info, segment);
      const control = await lastControlOf(log);
      if (control === null || control[kind] === null) continue;
      return { log: referencedLog(control, { log, segment }), control, segment };
    }
    return inMetadata < before ? "lost" : null;
  }

  async #readProducers(): Promise<ProducerTable | null> {
    const last = this.wanted.at(-1)?.segment.number ?? 0;
    const own = await this.#findLast("tableAt", { before: last + 1, inMetadata: last });
    const found = own !== "lost"
      ? own
      : await this.#findLast("tableAt", { before: last, inMetadata: this.#info.producersSegment });
    if (found === null || found === "lost") return found && new ProducerTable();
    return await readProducers(found.log, { baseOffset: found.segment.baseOffset, nowMs: 0 });
  }

  /**
   * Returns the partition's queue state from the start of the backup cycle. ⛔ Messages are
   * captured later in the cycle. So if a message counts as acknowledged, whatever its worker
   * produced before the acknowledgement is restored too (rule M1 in docs/internals/backup.md).
   */
  async #readQueueState(firstOffset: number): Promise<Pick<Closing, "listsFrom" | "queues">> {
    const { logs, plan } = this.#deps;
    const info = this.#info;
    const { first } = this.#planned;
    const all = [...plan.state.queues.of(info.topic.name).values()];
    if (all.length === 0) return { queues: new Uint8Array(0), listsFrom: null };
    const segment = info.segments.find(({ number }) => number === first.segment);
    const log = segment && logs.get(info, segment);
    const control = this.#firstPassControl;
    const found = log && control !== null && control.queuesAt !== null
      ? { log: referencedLog(control, { log, segment }), control }
      : await this.#findLast("queuesAt", { before: first.segment, inMetadata: info.queuesSegment });
    if (found === "lost") return { queues: Uint8Array.of(LOST_QUEUES), listsFrom: null };
    const record = found ? await readQueues(found.log, found.control.queuesAt!) : new Uint8Array(0);
    const atEnd = all.filter(({ fromMs, partitions }) =>
      fromMs === null && info.index < partitions
    );
    const endOffset = segment
      ? segment.baseOffset + Math.min(first.offset, segment.count!)
      : firstOffset;
    return {
      queues: restoredQueues(record, { atEnd: atEnd.map(({ id }) => id), endOffset }),
      listsFrom: found?.control.listsFrom ?? null,
    };
  }
}

/**
 * Returns the log that `control` refers to.
 * @throws {MalformedError} if a position is outside the segment.
 */
function referencedLog(
  control: Control,
  { log, segment }: { log: ConstructorParameters<typeof BoundedLog>[0]; segment: SegmentInfo },
): BoundedLog {
  const position = Math.max(control.queuesAt ?? -1, control.tableAt ?? -1);
  if (position >= segment.length!) {
    throw new MalformedError(
      `A control record refers to log position ${position}, but segment ${segment.number} has only ${segment.length} log records.`,
    );
  }
  return new BoundedLog(log, segment.length!);
}

/**
 * Sets the segment's `stateBytes` if it consists mostly of queue state, so that compaction later
 * rewrites it. A seal normally records that, but the last restored segment was cut off, not sealed.
 */
function setStateBytes(segment: SegmentInfo, control: Control | null): void {
  const { extraBytes = 0, queuesAt = null } = control ?? {};
  if (isMostlyState({ bytes: segment.bytes!, extraBytes, hasQueues: queuesAt !== null })) {
    segment.stateBytes = extraBytes;
  } else delete segment.stateBytes;
}

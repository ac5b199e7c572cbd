/**
 * Plans a restore: which segments of each partition are restored, and where the last one ends. It
 * only reads. The *first pass* and the *second pass* are the backup cycle's two queries of all high
 * watermarks (`../survey.ts`).
 *
 * The comments below cite rules 8, M3 and M6 of docs/internals/backup.md.
 *
 * @module
 */

import { RecordReader } from "../../../../storage/mod.ts";
import { MalformedError } from "../../../../world/mod.ts";
import { type ListedRestorePoint, readRestorePoint, readStateBefore } from "../restore_point.ts";
import { validateMetadataState } from "../restore_point_checks.ts";
import type { RestorePoint, RestorePointPartition, SurveyedEnd } from "../restore_point_types.ts";
import { segmentIdOf } from "../names.ts";
import { transactionNumber } from "../../../common/mod.ts";
import {
  decodeOffsetRecord,
  INTERNAL_OFFSETS_TOPIC,
  OffsetTable,
} from "../../groups/offsets/mod.ts";
import { messagesOf } from "../../../records/mod.ts";
import {
  type Change,
  type CommandOf,
  decodeCommand,
  hasClusterPassword,
  hasLogins,
  isHole,
  isInternal,
  isMostlyState,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  recordsPassword,
  type SegmentInfo,
  WRITABLE_SEGMENT_NUMBER_MAX,
} from "../../../metadata/mod.ts";
import { decodeStep } from "../../../replication/segment/mod.ts";
import {
  type Backup,
  CorruptRestorePointError,
  isoText,
  RestoreError,
  withUntrusted,
} from "./backup.ts";
import { BackupRecords, type Wanted } from "../backup_records.ts";
import { CoordinatorState } from "./coordinator_state.ts";
import type { EarlierLogins } from "./restored_logins.ts";

/**
 * Number of segment numbers that a restore skips in each partition (rule 8 in
 * docs/internals/backup.md). A segment's number is also its Kafka leader epoch, and the old cluster
 * may have gone on after the restore point. Without the skip, a client that has seen leader epoch
 * 58 would ignore restored metadata with epoch 57, and keep connecting to the old leader.
 */
export const SKIPPED_SEGMENTS = 1000;

/** The restore plan for one partition. */
export interface PlannedPartition {
  /**
   * The partition's metadata as it is restored: the segments from the start of the backup cycle,
   * plus those created during it. All are sealed. The last one is cut off at the restore point, and
   * lacks the fields that are derived from its records. The consumers' state (`cursor` and
   * `queuesSegment`) is older: it is from the start of the segment that was open when the cycle
   * first queried the partition.
   */
  readonly info: PartitionInfo;
  /** The offset after its last message. */
  endOffset: number;
  /**
   * The end found by the first pass. Queues and the shared cursor are restored as of this position.
   */
  readonly first: SurveyedEnd;
  /** The number of its first new segment. */
  readonly nextSegment: number;
  /**
   * `silent`: the partition was unresponsive and is stale. `excluded`: it is not backed up, and is
   * restored empty.
   */
  readonly status: "whole" | "silent" | "excluded";
}

/** The part of a plan that doesn't depend on the source of the records. */
export interface ClusterPlan
  extends
    Pick<RestorePlan, "coordinator" | "cursors" | "inBucket" | "logins" | "partitions" | "state"> {
  readonly restorePoint: Pick<RestorePoint, "timeMs">;
}

/** A restore plan. Executing it modifies it, so it can be used only once. */
export interface RestorePlan {
  readonly backup: Backup;
  readonly restorePoint: RestorePoint;
  readonly records: BackupRecords;
  /** Topics, users and settings. Its partitions are replaced by `partitions`. */
  readonly state: MetadataState;
  readonly logins: EarlierLogins;
  /** All partitions except the offsets topic. */
  readonly partitions: readonly PlannedPartition[];
  /** The offsets topic, or `null` if there is none. */
  readonly cursors: PlannedPartition | null;
  readonly coordinator: CoordinatorState;
  /**
   * Number of incomplete segments of the offsets topic. If nonzero, committed offsets may be stale,
   * and committed transactions may be restored as aborted.
   */
  readonly lostOffsetsSegments: number;
  /**
   * The segments that are restored in place, with their objects (`in_place_restore.ts`). Default:
   * none.
   */
  readonly inBucket?: ReadonlyMap<SegmentInfo, { stored: string; sha256: string }>;
  /** Approximate payload bytes to download. */
  readonly bytes: number;
}

/**
 * Plans a restore from a restore point, its metadata and the offsets topic.
 *
 * @param options.atMs See {@link Backup.restorePointAt}.
 * @param options.topic If set, only this topic is restored.
 * @throws {RestoreError | ObjectStoreError}
 */
export async function planRestore(
  backup: Backup,
  { atMs, topic }: { atMs?: number | undefined; topic?: string | undefined } = {},
): Promise<RestorePlan> {
  const listed = backup.restorePointAt(atMs);
  const hasTime = atMs !== undefined;
  return await withUntrusted(listed.timeMs, () => planListed(backup, { listed, topic, hasTime }));
}

async function planListed(
  backup: Backup,
  { hasTime, listed, topic }: {
    listed: ListedRestorePoint;
    topic: string | undefined;
    hasTime: boolean;
  },
): Promise<RestorePlan> {
  const { restorePoint, state } = await readMetadata(backup, listed);
  const cycle = replayCycle(state, restorePoint);
  if (topic !== undefined) {
    await validateRequestedTopic(backup, { restorePoint, state, topic, hasTime });
    keepOnly(state, topic);
  }
  const newest = await newestSegments(backup, restorePoint);
  const ends = new Map(restorePoint.partitions.map((surveyed) => [surveyed.name, surveyed]));
  const all = [...state.partitions.values()].map((now) => {
    const last = Math.max(openSegmentOf(now).number, newest.get(now.name) ?? 0);
    const planned = planPartition(now, { cycle, surveyed: ends.get(now.name), restorePoint });
    return { ...planned, nextSegment: last + SKIPPED_SEGMENTS };
  });
  const records = new BackupRecords(backup, {
    tails: restorePoint.tails.map((name) => `${backup.clusterId}/${name}`),
    isNeeded({ partition, segment }, from) {
      const end = state.partitions.has(partition) ? ends.get(partition)?.second : undefined;
      return end !== undefined && (segment - end.segment || from - end.position) < 0;
    },
  });
  const cursors = all.find(({ info }) => info.name === INTERNAL_OFFSETS_TOPIC) ?? null;
  const partitions = all.filter((planned) => planned !== cursors);
  const { coordinator, lostOffsetsSegments } = await readCoordinator(records, cursors);
  await truncateUnknownCommits(partitions, { coordinator, records });
  const bytes = partitions.reduce((sum, planned) => sum + bytesOf(planned), 0);
  return {
    backup,
    restorePoint,
    records,
    state,
    logins: await loginsOf(backup, { listed, state }),
    partitions,
    cursors,
    coordinator,
    lostOffsetsSegments,
    bytes,
  };
}

/**
 * ⛔ A restore point from before the first login must not open the cluster again, and neither must
 * one of a release that didn't record its password.
 */
async function loginsOf(
  backup: Backup,
  { listed, state }: { listed: ListedRestorePoint; state: MetadataState },
): Promise<EarlierLogins> {
  const states = [state];
  const later = backup.restorePoints.filter(({ timeMs }) => timeMs > listed.timeMs);
  while (states.length === 1 && later.length > 0 && !hasLogins(state)) {
    const point = later.pop()!;
    try {
      states.push((await withUntrusted(point.timeMs, () => readMetadata(backup, point))).state);
    } catch (error) {
      if (!(error instanceof CorruptRestorePointError)) throw error;
    }
  }
  const hadPassword = states.some(hasClusterPassword);
  const mayHaveHadUsers = states.some(hasLogins);
  const isUnknown = !hadPassword && !mayHaveHadUsers && !states.some(recordsPassword);
  return { hadPassword, mayHaveHadUsers, isUnknown };
}

/** Returns the approximate payload bytes of a partition. */
export function bytesOf({ info }: PlannedPartition): number {
  return info.segments.reduce((sum, { bytes }) => sum + bytes!, 0);
}

/** A segment of a plan, for {@link BackupRecords.read}. */
export interface SegmentToRestore extends Wanted {
  readonly planned: PlannedPartition;
  readonly segment: SegmentInfo;
}

/**
 * Returns a read range for each segment. Folded ranges must be expanded before reading
 * (`folded_ranges.ts`).
 */
export function wantedOf(planned: PlannedPartition): SegmentToRestore[] {
  return planned.info.segments.map((segment) => segmentToRestore(planned, segment));
}

/** Returns the read range that covers one segment. */
export function segmentToRestore(
  planned: PlannedPartition,
  segment: SegmentInfo,
): SegmentToRestore {
  return {
    planned,
    segment,
    id: segmentIdOf(planned.info, segment),
    stored: segment.stored,
    sha256: segment.sha256,
    position: 0,
    end: segment.length!,
  };
}

/**
 * Returns the segments that the backup must contain. Holes that already existed in the cluster are
 * excluded.
 */
export function expectedOf({ partitions }: RestorePlan): SegmentToRestore[] {
  return partitions.flatMap(wantedOf).filter(({ segment }) => !isHole(segment));
}

async function readMetadata(
  backup: Backup,
  { name, timeMs }: ListedRestorePoint,
): Promise<{ restorePoint: RestorePoint; state: MetadataState }> {
  const restorePoint = await readRestorePoint(backup, name);
  // Compare the times, so that a renamed old restore point cannot pose as the latest.
  if (restorePoint.timeMs !== timeMs) {
    throw new MalformedError(
      `The object ${name} is the restore point of ${isoText(restorePoint.timeMs)}.`,
    );
  }
  return {
    restorePoint,
    state: await readStateBefore(backup, { prefix: backup.clusterId, restorePoint }),
  };
}

/** Segment metadata observed during the backup cycle. Both maps use {@link keyOf}. */
interface CycleMetadata {
  /** Each partition's state before the first pass, or at its creation if that was later. */
  readonly before: Map<string, PartitionInfo>;
  readonly seals: Map<string, CommandOf<"sealSegment">>;
}

function keyOf(partition: string, segment: number): string {
  return `${partition} ${segment}`;
}

/**
 * Applies the metadata commands that were committed during the backup cycle. That advances `state`
 * from before the cycle's first query of end offsets to after its last one.
 */
function replayCycle(state: MetadataState, { commands, indexBefore }: RestorePoint): CycleMetadata {
  const cycle: CycleMetadata = { before: new Map(), seals: new Map() };
  const capture = (partition: PartitionInfo | undefined) => {
    const key = partition && keyOf(partition.name, partition.topicEpoch);
    if (key === undefined || cycle.before.has(key)) return;
    const segments = partition!.segments.map((segment) => ({ ...segment }));
    cycle.before.set(key, { ...partition!, segments });
  };
  state.partitions.forEach(capture);
  for (const { bytes } of commands.filter(({ index }) => index > indexBefore)) {
    const command = decodeCommand(bytes);
    const changes: Change[] = [];
    if (state.apply(command, changes).ok && command.kind === "sealSegment") {
      cycle.seals.set(keyOf(command.partition, command.segment), command);
    }
    for (const change of changes) {
      if (change.kind === "partition") capture(state.partitions.get(change.partition));
    }
  }
  validateMetadataState(state);
  return cycle;
}

/**
 * Checks that the restore point contains the requested topic. A running producer recreates a
 * deleted topic immediately, so without `--at`, the latest topic with that name may not be the
 * intended one.
 *
 * @throws {RestoreError}
 */
async function validateRequestedTopic(
  backup: Backup,
  { hasTime, ...requested }: RequestedTopic & { hasTime: boolean },
): Promise<void> {
  const { restorePoint, state, topic } = requested;
  const time = isoText(restorePoint.timeMs);
  const exists = state.topics.has(topic) && !isInternal(topic);
  if (exists && hasTime) return;
  const lastMs = await lastTimeBeforeDeletion(backup, requested);
  if (exists && lastMs === null) return;
  const last = lastMs !== null && `The last restore point with it is --at ${isoText(lastMs)}`;
  throw new RestoreError(
    exists
      ? `topic ${topic} was deleted and recreated. ${last}, and the new topic is in --at ${time}`
      : last
      ? `topic ${topic} did not exist at ${time}: it was deleted. ${last}`
      : `topic ${topic} did not exist at ${time}. Use --dry-run to list the topics of a restore point`,
  );
}

interface RequestedTopic {
  readonly topic: string;
  readonly restorePoint: RestorePoint;
  readonly state: MetadataState;
}

/**
 * Returns the time of the last restore point before the topic's latest deletion, or `null` if none
 * contains it.
 */
async function lastTimeBeforeDeletion(
  backup: Backup,
  { restorePoint, state, topic }: RequestedTopic,
): Promise<number | null> {
  const next = state.deleted.get(topic);
  const { restorePoints } = backup;
  if (next === undefined) return null;
  let low = 0;
  let high = restorePoints.findIndex(({ timeMs }) => timeMs === restorePoint.timeMs);
  let lastMs: number | null = null;
  while (low < high) {
    const middle = (low + high) >> 1;
    const { timeMs } = restorePoints[middle]!;
    const then = await withUntrusted(timeMs, () => readMetadata(backup, restorePoints[middle]!));
    replayCycle(then.state, then.restorePoint);
    if (then.state.deleted.get(topic) === next) high = middle;
    else [low, lastMs] = [middle + 1, then.state.topics.has(topic) ? timeMs : null];
  }
  return lastMs;
}

function keepOnly(state: MetadataState, topic: string): void {
  for (const { topicEpoch, name } of [...state.topics.values()]) {
    if (name === topic || isInternal(name)) continue;
    state.apply({ kind: "deleteTopic", topic: name, topicEpoch }, []);
  }
}

/**
 * Returns each partition's highest segment number in the backup, which clients may have seen as a
 * leader epoch.
 */
async function newestSegments(
  backup: Backup,
  restorePoint: RestorePoint,
): Promise<Map<string, number>> {
  const { name, timeMs } = backup.restorePoints.at(-1)!;
  // Ignore errors. A corrupt latest restore point may be the reason for `--at`.
  const newest = timeMs === restorePoint.timeMs
    ? null
    : await readRestorePoint(backup, name).catch(() => null);
  const ends = newest?.partitions.filter(({ second }) =>
    second.segment < WRITABLE_SEGMENT_NUMBER_MAX
  );
  return new Map(ends?.map(({ name, second }) => [name, second.segment]));
}

/**
 * Determines which segments of a partition are restored, and where it ends. ⛔ It uses the segments
 * as they were when the backup cycle began, plus those created since, and ignores later
 * compactions (rule M6 in docs/internals/backup.md). Otherwise:
 *
 * 1. The backup cycle queries the end of the offsets topic.
 * 2. The group `billing` commits offset 200, and compaction removes its earlier commit of 100.
 * 3. The restore uses the compacted segment, up to the end that was queried. Neither commit is
 *    restored.
 */
function planPartition(
  now: PartitionInfo,
  { surveyed, restorePoint, cycle }: {
    surveyed: RestorePointPartition | undefined;
    restorePoint: RestorePoint;
    cycle: CycleMetadata;
  },
): Omit<PlannedPartition, "nextSegment"> {
  const info = cycle.before.get(keyOf(now.name, now.topicEpoch))!;
  if (surveyed === undefined) {
    const { baseOffset: endOffset, number: segment } = openSegmentOf(now);
    const first = { segment, position: 0, offset: 0 };
    const empty = { ...info, segments: [], producersSegment: null, queuesSegment: null };
    return { info: empty, endOffset, first, status: "excluded" };
  }
  const { first, firstSegment, second } = surveyed;
  const { segments } = info;
  for (let open = segments.at(-1)!; open.number < second.segment; open = segments.at(-1)!) {
    const seal = cycle.seals.get(keyOf(info.name, open.number));
    if (seal === undefined) {
      throw new MalformedError(
        `${info.name} ends in segment ${second.segment}, which is missing from its metadata.`,
      );
    }
    const { abortedFrom, bytes, count, length, mayHaveLost, sealedMs, timestampMsMax } = seal;
    const endOffset = open.baseOffset + count;
    segments.push({ ...open, number: open.number + 1, baseOffset: endOffset });
    Object.assign(open, { bytes, count, length, mayHaveLost, sealedMs, timestampMsMax });
    if (isMostlyState(seal)) open.stateBytes = seal.extraBytes;
    if (seal.hasProducers) info.producersSegment = open.number;
    if (seal.hasProducers && abortedFrom !== null && count > 0) {
      info.aborted = [...info.aborted, { segment: open.number, abortedFrom, endOffset }];
    }
    if (open.number < first.segment) {
      info.cursor = seal.cursor;
      if (seal.hasQueues) info.queuesSegment = open.number;
    }
    if (count === 0 && !seal.hasProducers && !seal.hasQueues) segments.splice(-2, 1);
  }
  // An unresponsive partition may end in a segment that was sealed before the cycle.
  const at = segments.findIndex(({ number }) => number >= second.segment);
  const last = segments[at]!;
  const isCut = last.number === second.segment;
  segments.length = at + 1;
  const planned = {
    info,
    endOffset: 0,
    first,
    status: surveyed.isUnresponsive ? "silent" : "whole",
  } as const;
  // The digest belongs to the object of a different generation.
  if (last.generation > 0) Object.assign(last, { stored: null, sha256: null });
  Object.assign(last, {
    generation: 0,
    bytes: isCut ? surveyed.bytes : 0,
    sealedMs: restorePoint.timeMs,
  });
  truncateAt(planned, isCut ? second : { segment: last.number, position: 0, offset: 0 });
  segments.splice(0, segments.filter(({ number }) => number < firstSegment).length);
  return planned;
}

/** Truncates the planned partition at `end`. */
function truncateAt(planned: Omit<PlannedPartition, "nextSegment">, end: SurveyedEnd): void {
  const { info, info: { segments } } = planned;
  segments.length = segments.findIndex(({ number }) => number === end.segment) + 1;
  const last = segments.at(-1)!;
  // Ending a segment at the restore point is intended, and `isTruncatedByRestore` keeps that from
  // being reported as data loss. Don't set it if the segment may already have lost messages, or if
  // the backup couldn't capture the partition completely. Those losses must be reported.
  if (!last.mayHaveLost && planned.status === "whole") last.isTruncatedByRestore = true;
  Object.assign(last, { count: end.offset, length: end.position, mayHaveLost: true });
  planned.endOffset = last.baseOffset + end.offset;
  info.aborted = info.aborted.filter(({ segment }) => segment < end.segment);
}

/**
 * Reads the offsets topic. Segments are read sequentially, because the last value of each key wins.
 */
async function readCoordinator(
  records: BackupRecords,
  cursors: PlannedPartition | null,
): Promise<Pick<RestorePlan, "coordinator" | "lostOffsetsSegments">> {
  const all = cursors === null ? [] : wantedOf(cursors);
  const { offset = 0, segment = 0 } = cursors?.first ?? {};
  const table = new OffsetTable();
  let lostOffsetsSegments = 0;
  for (const wanted of all) {
    const isComplete = await records.readAroundGaps(wanted, (_, { bytes, firstOffset }) => {
      const chunk = { bytes, firstOffset: wanted.id.baseOffset + firstOffset };
      for (const message of messagesOf(chunk)) {
        table.apply(decodeOffsetRecord(message), message.offset);
      }
    });
    if (!isComplete) lostOffsetsSegments++;
  }
  const coordinator = new CoordinatorState(table, transactionNumber(segment, offset));
  return { coordinator, lostOffsetsSegments };
}

/**
 * ⛔ Truncates each partition before the first commit marker that was written during the backup
 * cycle, and whose commit is not in the restored offsets topic (rule M3 in
 * docs/internals/backup.md). Otherwise:
 *
 * 1. Transaction T commits after the backup has captured the end of the offsets topic.
 * 2. When it captures the other partitions, T's marker is in partition `a` but not yet in `b`.
 * 3. The restore aborts T in `b`, so only half of T is restored.
 */
async function truncateUnknownCommits(
  partitions: readonly PlannedPartition[],
  { coordinator, records }: Pick<RestorePlan, "coordinator" | "records">,
): Promise<void> {
  const late = partitions.flatMap((planned) => {
    const { first } = planned;
    return wantedOf(planned).filter(({ id }) => id.segment >= first.segment).map((wanted) => {
      const position = wanted.id.segment === first.segment ? first.position : 0;
      // A commit is two log records: an internal control record, and then Kafka's commit marker.
      // `step` is the location of the record just read, if that is such a control record and the
      // restored offsets topic lacks the commit. If the marker follows, `cut` is set to `step`, and
      // the partition is truncated there.
      return {
        ...wanted,
        position,
        step: null as SurveyedEnd | null,
        cut: null as SurveyedEnd | null,
      };
    });
  });
  await records.read(late, (wanted, { bytes, firstOffset: offset, firstPosition: position }) => {
    const reader = new RecordReader(bytes);
    const { segment } = wanted.id;
    for (; wanted.cut === null && reader.next(); position += reader.positions) {
      if (reader.isBlank) wanted.cut = wanted.step;
      const step = reader.isControl ? decodeStep(reader.payload()) : null;
      const isUnknown = step !== null && !step.isBegin && step.aborts === null &&
        !coordinator.isDecided(step.transaction);
      wanted.step = isUnknown ? { segment, position, offset } : null;
      offset += reader.offsets;
    }
  });
  for (const { cut, planned } of late.toReversed()) if (cut !== null) truncateAt(planned, cut);
}

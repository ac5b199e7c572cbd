/**
 * Works out what a moment brings back: which segments of each partition, and where the last one ends. It only reads.
 *
 * @module
 */

import { RecordReader } from "../../../../storage/mod.ts";
import { MalformedError } from "../../../../world/mod.ts";
import { type ListedRestorePoint, readRestorePoint, readStateBefore } from "../restore_point.ts";
import { mustBeValidState } from "../restore_point_checks.ts";
import type { Answer, RestorePoint, RestorePointPartition } from "../restore_point_types.ts";
import { segmentIdOf } from "../names.ts";
import { transactionNumber } from "../../../common/mod.ts";
import { decodeEntry, INTERNAL_OFFSETS_TOPIC, OffsetTable } from "../../groups/offsets/mod.ts";
import { messagesOf } from "../../../records/mod.ts";
import {
  type Change,
  type CommandOf,
  decodeCommand,
  isHole,
  isInternal,
  isMostlyState,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  WRITABLE_SEGMENT_NUMBER_MAX,
} from "../../../metadata/mod.ts";
import { stepIn } from "../../../replication/segment/mod.ts";
import { type Backup, isoText, RestoreError, withUntrusted } from "./backup.ts";
import { BackupRecords, type Wanted } from "./backup_records.ts";
import { CoordinatorState } from "./coordinator_state.ts";

/**
 * ⛔ Rule 8. New segments skip so many numbers. Otherwise a client knows the leader epoch 58, is told 57, and keeps asking
 * the dead leader.
 */
export const SKIPPED_SEGMENTS = 1000;

/** What comes back of one partition. */
export interface PlannedPartition {
  /**
   * As metadata had it before step 1, with the segments that have begun since. All of them are sealed, the last one where the
   * moment ends. What only that one's records can tell is missing. `cursor` and `queuesSegment` are as before the segment
   * of the first answer.
   */
  readonly info: PartitionInfo;
  /** The offset after its last message. */
  endOffset: number;
  /** Up to here its queues and its shared cursor count. */
  readonly first: Answer;
  /** The number of its first new segment. */
  readonly nextSegment: number;
  /** `silent`: it is older than the rest. `excluded`: its topic is not backed up, and comes back empty. */
  readonly status: "whole" | "silent" | "excluded";
}

/** What a restore will do. Use it once. */
export interface RestorePlan {
  readonly backup: Backup;
  readonly moment: RestorePoint;
  readonly records: BackupRecords;
  /** Topics, users and settings. Its partitions are replaced by those below. */
  readonly state: MetadataState;
  /** Without the topic of cursors. */
  readonly partitions: readonly PlannedPartition[];
  /** The topic of cursors; `null`: there is none. */
  readonly cursors: PlannedPartition | null;
  readonly coordinator: CoordinatorState;
  /** Segments of the topic of cursors that the backup lacks in part. Positions may be older, and transactions aborted. */
  readonly lostOffsetsSegments: number;
  /** The segments that are not downloaded, with their objects: see `in_place_restore.ts`. Default: none. */
  readonly inBucket?: ReadonlyMap<SegmentInfo, { stored: string; sha256: string }>;
  /** Payload bytes of all other segments, about. */
  readonly bytes: number;
}

/**
 * Reads a moment, its metadata, and the topic of cursors.
 *
 * @param options.atMs See {@link Backup.restorePointAt}.
 * @param options.topic Only this one comes back.
 * @throws {RestoreError | ObjectStoreError}
 */
export async function planRestore(
  backup: Backup,
  { atMs, topic }: { atMs?: number | undefined; topic?: string | undefined } = {},
): Promise<RestorePlan> {
  const listed = backup.restorePointAt(atMs), hasTime = atMs !== undefined;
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
  const { moment, state } = await readMetadata(backup, listed);
  const round = replayRound(state, moment);
  if (topic !== undefined) {
    await mustMatchRequest(backup, { moment, state, topic, hasTime });
    keepOnly(state, topic);
  }
  const newest = await newestSegments(backup, moment);
  const answers = new Map(moment.partitions.map((answered) => [answered.name, answered]));
  const all = [...state.partitions.values()].map((now) => {
    const last = Math.max(openSegmentOf(now).number, newest.get(now.name) ?? 0);
    const planned = planPartition(now, { round, answered: answers.get(now.name), moment });
    return { ...planned, nextSegment: last + SKIPPED_SEGMENTS };
  });
  const records = new BackupRecords(backup, {
    tails: moment.tails.map((name) => `${backup.clusterId}/${name}`),
    isNeeded({ partition, segment }, from) {
      const end = state.partitions.has(partition) ? answers.get(partition)?.second : undefined;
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
    moment,
    records,
    state,
    partitions,
    cursors,
    coordinator,
    lostOffsetsSegments,
    bytes,
  };
}

/** Payload bytes of a partition, about. */
export function bytesOf({ info }: PlannedPartition): number {
  return info.segments.reduce((sum, { bytes }) => sum + bytes!, 0);
}

/** A segment of a plan, for {@link BackupRecords.read}. */
export interface SegmentToRestore extends Wanted {
  readonly planned: PlannedPartition;
  readonly segment: SegmentInfo;
}

/** All records of the partition's entries. ⛔ A folded range can't be read as it is: see `folded_ranges.ts`. */
export function wantedOf(planned: PlannedPartition): SegmentToRestore[] {
  return planned.info.segments.map((segment) => segmentToRestore(planned, segment));
}

/** All records of one segment. */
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

/** The segments that the backup must have. A hole that the cluster had is no fault of its backup. */
export function expectedOf({ partitions }: RestorePlan): SegmentToRestore[] {
  return partitions.flatMap(wantedOf).filter(({ segment }) => !isHole(segment));
}

async function readMetadata(
  backup: Backup,
  { name, timeMs }: ListedRestorePoint,
): Promise<{ moment: RestorePoint; state: MetadataState }> {
  const moment = await readRestorePoint(backup, name);
  // Otherwise a copy of an old restore point could pass for the newest one.
  if (moment.timeMs !== timeMs) {
    throw new MalformedError(`The object ${name} has the content of ${isoText(moment.timeMs)}.`);
  }
  return { moment, state: await readStateBefore(backup, { folder: backup.clusterId, moment }) };
}

/** What metadata said of segments during the round. Both are by {@link keyOf}. */
interface Round {
  /** Each partition before step 1, or when it was created. */
  readonly before: Map<string, PartitionInfo>;
  readonly seals: Map<string, CommandOf<"sealSegment">>;
}

function keyOf(partition: string, segment: number): string {
  return `${partition} ${segment}`;
}

/** Takes the state from before step 1 to step 3. */
function replayRound(state: MetadataState, { commands, indexBefore }: RestorePoint): Round {
  const round: Round = { before: new Map(), seals: new Map() };
  const note = (partition: PartitionInfo | undefined) => {
    const key = partition && keyOf(partition.name, partition.topicEpoch);
    if (key === undefined || round.before.has(key)) return;
    const segments = partition!.segments.map((segment) => ({ ...segment }));
    round.before.set(key, { ...partition!, segments });
  };
  state.partitions.forEach(note);
  for (const { bytes } of commands.filter(({ index }) => index > indexBefore)) {
    const command = decodeCommand(bytes), changes: Change[] = [];
    if (state.apply(command, changes).ok && command.kind === "sealSegment") {
      round.seals.set(keyOf(command.partition, command.segment), command);
    }
    for (const change of changes) {
      if (change.kind === "partition") note(state.partitions.get(change.partition));
    }
  }
  mustBeValidState(state);
  return round;
}

/**
 * A producer that still runs creates a deleted topic again at once. So without a time, the newest topic of that name may
 * not be the one that is meant.
 *
 * @throws {RestoreError}
 */
async function mustMatchRequest(
  backup: Backup,
  { hasTime, ...asked }: RequestedTopic & { hasTime: boolean },
): Promise<void> {
  const { moment, state, topic } = asked, time = isoText(moment.timeMs);
  const isThere = state.topics.has(topic) && !isInternal(topic);
  if (isThere && hasTime) return;
  const lastMs = await beforeDeletion(backup, asked);
  if (isThere && lastMs === null) return;
  const last = lastMs !== null && `The last moment that has it is --at ${isoText(lastMs)}`;
  throw new RestoreError(
    isThere
      ? `${topic} was deleted, and another topic has its name now. ${last}, and the new one is --at ${time}`
      : last
      ? `there was no topic ${topic} at ${time}: it was deleted. ${last}`
      : `there was no topic ${topic} at ${time}. --dry-run lists the topics, also with --at`,
  );
}

interface RequestedTopic {
  readonly topic: string;
  readonly moment: RestorePoint;
  readonly state: MetadataState;
}

/** The time of the last moment with the topic of this name that was deleted last; `null`: none has it. */
async function beforeDeletion(
  backup: Backup,
  { moment, state, topic }: RequestedTopic,
): Promise<number | null> {
  const next = state.deleted.get(topic), { moments } = backup;
  if (next === undefined) return null;
  let low = 0, high = moments.findIndex(({ timeMs }) => timeMs === moment.timeMs);
  let lastMs: number | null = null;
  while (low < high) {
    const middle = (low + high) >> 1, { timeMs } = moments[middle]!;
    const then = await withUntrusted(timeMs, () => readMetadata(backup, moments[middle]!));
    replayRound(then.state, then.moment);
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

/** The last segment of each partition that the backup knows: clients may know it, too. */
async function newestSegments(backup: Backup, moment: RestorePoint): Promise<Map<string, number>> {
  const { name, timeMs } = backup.moments.at(-1)!;
  // It may be damaged, and the reason for `--at`.
  const newest = timeMs === moment.timeMs
    ? null
    : await readRestorePoint(backup, name).catch(() => null);
  const ends = newest?.partitions.filter(({ second }) =>
    second.segment < WRITABLE_SEGMENT_NUMBER_MAX
  );
  return new Map(ends?.map(({ name, second }) => [name, second.segment]));
}

/**
 * ⛔ M6. The segments are those from before step 1, and those that began since. Otherwise:
 *
 * 1. The topic of cursors is asked.
 * 2. `billing` commits 200, and compaction removes its 100.
 * 3. Step 3 reads metadata. Restored: neither of them.
 */
function planPartition(
  now: PartitionInfo,
  { answered, moment, round }: {
    answered: RestorePointPartition | undefined;
    moment: RestorePoint;
    round: Round;
  },
): Omit<PlannedPartition, "nextSegment"> {
  const info = round.before.get(keyOf(now.name, now.topicEpoch))!;
  if (answered === undefined) {
    const { baseOffset: endOffset, number: segment } = openSegmentOf(now);
    const first = { segment, position: 0, offset: 0 };
    const empty = { ...info, segments: [], producersSegment: null, queuesSegment: null };
    return { info: empty, endOffset, first, status: "excluded" };
  }
  const { first, firstSegment, second } = answered, { segments } = info;
  for (let open = segments.at(-1)!; open.number < second.segment; open = segments.at(-1)!) {
    const seal = round.seals.get(keyOf(info.name, open.number));
    if (seal === undefined) {
      throw new MalformedError(
        `${info.name} ends in segment ${second.segment}, which its metadata lacks.`,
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
  // A silent partition may end in a segment that was sealed before the round.
  const at = segments.findIndex(({ number }) => number >= second.segment);
  const last = segments[at]!, isCut = last.number === second.segment;
  segments.length = at + 1;
  const planned = {
    info,
    endOffset: 0,
    first,
    status: answered.isUnresponsive ? "silent" : "whole",
  } as const;
  // The digest is that of another generation's object.
  if (last.generation > 0) Object.assign(last, { stored: null, sha256: null });
  Object.assign(last, {
    generation: 0,
    bytes: isCut ? answered.bytes : 0,
    sealedMs: moment.timeMs,
  });
  endAt(planned, isCut ? second : { segment: last.number, position: 0, offset: 0 });
  segments.splice(0, segments.filter(({ number }) => number < firstSegment).length);
  return planned;
}

/** Lets the partition end here, in one of its segments. */
function endAt(planned: Omit<PlannedPartition, "nextSegment">, end: Answer): void {
  const { info, info: { segments } } = planned;
  segments.length = segments.findIndex(({ number }) => number === end.segment) + 1;
  const last = segments.at(-1)!;
  // A silent partition lacks messages from before the moment, too.
  if (!last.mayHaveLost && planned.status === "whole") last.isTruncatedByRestore = true;
  Object.assign(last, { count: end.offset, length: end.position, mayHaveLost: true });
  planned.endOffset = last.baseOffset + end.offset;
  info.aborted = info.aborted.filter(({ segment }) => segment < end.segment);
}

/** Reads each segment after the one before, since the last entry of a key counts. */
async function readCoordinator(
  records: BackupRecords,
  cursors: PlannedPartition | null,
): Promise<Pick<RestorePlan, "coordinator" | "lostOffsetsSegments">> {
  const all = cursors === null ? [] : wantedOf(cursors);
  const { offset = 0, segment = 0 } = cursors?.first ?? {};
  const table = new OffsetTable();
  let lostOffsetsSegments = 0;
  for (const wanted of all) {
    const isWhole = await records.readAroundGaps(wanted, (_, { bytes, firstOffset }) => {
      const some = { bytes, firstOffset: wanted.id.baseOffset + firstOffset };
      for (const message of messagesOf(some)) table.apply(decodeEntry(message), message.offset);
    });
    if (!isWhole) lostOffsetsSegments++;
  }
  const coordinator = new CoordinatorState(table, transactionNumber(segment, offset));
  return { coordinator, lostOffsetsSegments };
}

/**
 * ⛔ M3. Behind its first answer, a partition ends before the first commit that the topic of cursors doesn't know. Otherwise:
 *
 * 1. T is committed after step 2.
 * 2. In step 3 its marker is in `a`, and not yet in `b`.
 * 3. The restore aborts it in `b`: half of T is back.
 */
async function truncateUnknownCommits(
  partitions: readonly PlannedPartition[],
  { coordinator, records }: Pick<RestorePlan, "coordinator" | "records">,
): Promise<void> {
  const late = partitions.flatMap((planned) => {
    const { first } = planned;
    return wantedOf(planned).filter(({ id }) => id.segment >= first.segment).map((wanted) => {
      const position = wanted.id.segment === first.segment ? first.position : 0;
      /** `step`: the last record, if it ends an unknown transaction and aborts nothing. `cut`: its marker has followed. */
      return { ...wanted, position, step: null as Answer | null, cut: null as Answer | null };
    });
  });
  await records.read(late, (wanted, { bytes, firstOffset: offset, firstPosition: position }) => {
    const reader = new RecordReader(bytes), { segment } = wanted.id;
    for (; wanted.cut === null && reader.next(); position += reader.positions) {
      if (reader.isBlank) wanted.cut = wanted.step;
      const step = reader.isControl ? stepIn(reader.payload()) : null;
      const isUnknown = step !== null && !step.isBegin && step.aborts === null &&
        !coordinator.isDecided(step.transaction);
      wanted.step = isUnknown ? { segment, position, offset } : null;
      offset += reader.offsets;
    }
  });
  for (const { cut, planned } of late.toReversed()) if (cut !== null) endAt(planned, cut);
}

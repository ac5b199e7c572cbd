/**
 * Reads where the consumers of a partition were at the restore point, for `walrus restore --as`.
 *
 * @module
 */

import { RecordReader } from "../../../../storage/mod.ts";
import { joinBytes } from "../../../../world/mod.ts";
import { isFolded, type QueueInfo } from "../../../metadata/mod.ts";
import { LOST_QUEUES } from "../../../replication/mod.ts";
import { decodeControl, decodeQueues as decodeRecord } from "../../../replication/segment/mod.ts";
import { decodeQueues, decodeStartState, encodeStartState } from "../../queues/queue_record.ts";
import { QueueState, type StoredQueue } from "../../queues/queue_state.ts";
import { restoredQueues } from "./closing_segment.ts";
import { type PlannedPartition, type RestorePlan, segmentToRestore } from "./plan.ts";

/** One queue in one partition. */
export interface RestoredQueue {
  readonly info: QueueInfo;
  /** See `encodeStartState`. */
  readonly state: Uint8Array;
  /** Whether it restarts at an earlier message, and so repeats some that were acknowledged. */
  readonly isRewound: boolean;
  readonly hasDeadLetters: boolean;
}

/**
 * Returns a partition's shared cursor (the read position of `GET`) and the state of its queues.
 * A backup captures both before it captures the messages. So if a message counts as consumed, the
 * output that its consumer wrote is restored too (rule M1 in docs/internals/backup.md).
 *
 * @param options.stateBytesMax Size of a queue's state above which it rewinds to its oldest pending
 * message.
 */
export async function readCursorAndQueues(
  plan: RestorePlan,
  { planned, stateBytesMax }: { planned: PlannedPartition; stateBytesMax: number },
): Promise<{ cursor: number; queues: RestoredQueue[] }> {
  const { first, info } = planned;
  const all = [...plan.state.queues.of(info.topic.name).values()];
  const last = await scanControls(plan, { planned, number: first.segment, end: first.position });
  const cursor = last.cursor ?? info.cursor;
  if (all.length === 0) return { cursor, queues: [] };
  let { chain } = last;
  let isLost = !last.isComplete && chain.length === 0;
  if (chain.length === 0 && info.queuesSegment !== null) {
    const number = info.queuesSegment;
    if (number < first.segment) ({ chain } = await scanControls(plan, { planned, number }));
    isLost = chain.length === 0;
  }
  const record = joinBytes(chain);
  isLost ||= record[0] === LOST_QUEUES;
  // ⛔ A queue that was created for new messages only, and has no stored state, normally starts at
  // the end. But if the backup lacks records, its state may be among them, and it may have a
  // backlog. It then starts at the first message.
  const atEnd = all.filter(({ fromMs, partitions }) =>
    last.isComplete && fromMs === null && info.index < partitions
  ).map(({ id }) => id);
  const endOffset = last.baseOffset + first.offset;
  const states = isLost
    ? new Map<number, StoredQueue>()
    : decodeQueues(restoredQueues(record, { atEnd, endOffset }), { nowMs: 0, dateMs: 0 });
  const queues = all.map((queue) => {
    // An imported queue has no state record until it is used.
    const imported = isLost ? undefined : queue.startStates[info.index];
    const stored = states.get(queue.id) ??
      (imported?.length ? decodeStartState(imported) : QueueState.at(0).stored);
    const hasDeadLetters = stored.deadLetterRanges.length > 0;
    const exact = encodeStartState({ ...stored, deadLetterRanges: [] });
    // Delay lists are control records of the original logs, which an import doesn't copy.
    const isRewound = isLost || stored.lists.length > 0 ||
      (stored.runs.length > 0 && exact.length > stateBytesMax);
    const state = isRewound
      ? encodeStartState(QueueState.at(new QueueState(stored).start).stored)
      : exact;
    return { info: queue, state, isRewound, hasDeadLetters };
  });
  return { cursor, queues };
}

/**
 * Reads a segment's control records up to position `end`, or up to the first record that the backup
 * lacks. Returns the last shared cursor, and the latest queue state as a `chain` of records, each
 * of which has the changes since the previous one.
 */
async function scanControls(
  { records }: RestorePlan,
  { end = Infinity, number, planned }: { planned: PlannedPartition; number: number; end?: number },
): Promise<
  { baseOffset: number; chain: Uint8Array[]; cursor: number | null; isComplete: boolean }
> {
  const segment = planned.info.segments.find((each) => each.number === number);
  const chain: Uint8Array[] = [];
  let cursor: number | null = null;
  if (segment === undefined || isFolded(segment)) {
    return { baseOffset: 0, chain, cursor, isComplete: end === 0 };
  }
  const wanted = segmentToRestore(planned, segment);
  await records.read([wanted], (_, { bytes, firstPosition }) => {
    const reader = new RecordReader(bytes);
    for (let at = firstPosition; at < end && reader.next(); at += reader.positions) {
      if (!reader.isControl) continue;
      const control = decodeControl(reader.payload());
      cursor = control.cursor;
      if (control.queuesAt !== at) continue;
      const { bytes: changes, previousAt } = decodeRecord(reader.payload());
      if (previousAt === null) chain.length = 0;
      chain.push(changes.slice());
    }
  });
  const isComplete = wanted.position >= Math.min(end, wanted.end);
  return { baseOffset: segment.baseOffset, chain, cursor, isComplete };
}

/**
 * An operator's decision on one pending message, wherever the queue keeps it: in its runs, in a
 * delay list, or nowhere yet, because it hasn't read that far.
 *
 * @module
 */

import {
  type Expecting,
  OffsetOutOfRangeError,
  READ_BYTES_MAX,
  RejectedError,
  requireExpected,
} from "../../common/mod.ts";
import { type QueueInfo, requireFormat } from "../../metadata/mod.ts";
import { deliverAfterOf } from "./control_headers.ts";
import { type InspectedQueue, jobVersionOf, runOf, statusOf } from "./job_states.ts";
import type { LedPartition } from "./led_partition.ts";
import type { QueueDeps } from "./queue_deps.ts";
import type { JobDecision, LeaderDecision } from "./queue_messages.ts";
import { readMessage } from "./queue_reads.ts";
import { DECISIONS_FORMAT } from "./queue_record.ts";
import type { QueueSettings } from "./queue_settings.ts";
import type { CurrentTime, JobRequest, Run } from "./queue_types.ts";

/** Maximum number of decisions on messages that the queue hasn't read yet. */
export const AHEAD_MAX = 4000;

/** Maximum number of reads to reach a message that is to be rejected. */
const READS_MAX = 4;

/** An isolated leader may deliver for this long after its successor starts, in milliseconds. */
const DEPOSED_MS_MAX = 2000;

/** The messages that an earlier leader could deliver: those before `end` and due by `dateMs`. */
export interface Takeover {
  readonly end: number;
  readonly dateMs: number;
  /** When that leader's last segment was sealed. It delivered nothing for a later queue. */
  readonly sealedMs: number;
}

/** One queue in one partition. */
export interface DecidingQueue extends InspectedQueue {
  readonly info: Pick<QueueInfo, "createdMs" | "id" | "name">;
  readonly takeover: Takeover;
  readonly partition: LedPartition<Pick<QueueDeps, "metadata" | "reads" | "routes">>;
  readonly policy: QueueSettings;
}

/**
 * Returns whether the job is now as the action asks.
 *
 * @throws {RejectedError} if a worker holds a job that was to be cancelled.
 */
export function requireNotRunning({ outcome, worker }: JobDecision, action: JobRequest): boolean {
  if (outcome !== "running" || action === "run") return outcome === "done" || outcome === "running";
  throw new RejectedError(`the job is running on ${worker}, so it can't be cancelled`);
}

/**
 * Applies the decision in memory.
 *
 * @throws {ChangedError | RejectedError} if nothing was changed.
 */
export async function decideOnJob(
  queue: DecidingQueue,
  decision: Expecting & { offset: number; action: JobRequest },
): Promise<LeaderDecision> {
  const { info: { id }, lists, partition, policy, state } = queue;
  const { offset } = decision;
  const action = decision.action === "run" ? "release" : decision.action;
  const requireState = (run: Run | null, at: CurrentTime) =>
    requireExpected(
      decision,
      "the job or its queue",
      // Without a job, only the queue's identity can match.
      () => run === null ? `${id}` : jobVersionOf(id, statusOf(run, at)),
    );
  const requireDecisions = (name: string) =>
    requireFormat(partition.deps.metadata.state, { name, format: DECISIONS_FORMAT });
  const dueMs = state.runAt(offset) === undefined ? await dueTimeOf(queue, offset) : 0;
  const search = lists.newSearch([{ dateMs: dueMs ?? 0, first: offset }]);
  // The message may move between the runs and the lists during each read.
  while (search.isOpen()) await search.step();
  const at = queue.update();
  if (search.isOpen()) return await decideOnJob(queue, decision);
  const found = search.found(offset);
  const run = runOf(state, search, { offset, dueMs });
  requireState(run?.cause === null ? run : null, at);
  if (run === null) return whyNotPending(queue, { offset, exists: dueMs !== null });
  if (run.cause !== null) return { outcome: "deadLettered" };
  if (run.lease !== null && (decision.action === "run" || action === "cancel")) {
    return { outcome: "running", worker: run.lease.worker };
  }
  const done = {
    outcome: "done",
    mayHaveRun: mayHaveRun(queue, { ...run, first: offset }),
  } as const;
  if (state.runAt(offset) === undefined && found.length === 0) {
    requireDecisions("a decision on a job that the queue hasn't reached");
    if (action === "reject") {
      throw new RejectedError("the queue hasn't reached this job, so it can't fail yet: cancel it");
    }
    if (state.ahead.length >= AHEAD_MAX) {
      throw new RejectedError(
        `${AHEAD_MAX} jobs ahead of the queue are already cancelled or released in ` +
          `${partition.name}: start its workers, and retry when they have caught up`,
      );
    }
    state.recordDecision({ offset, isCancelled: action === "cancel" });
    return done;
  }
  if (found.length > 0) {
    requireDecisions("a decision on one of so many delayed jobs");
    lists.remove(found, offset);
    state.admit(found[0]!.run);
  }
  state.decide(offset, action, { at, policy });
  return done;
}

/**
 * Adds the unread messages up to `offset` to the runs, if they fit, because only a message in the
 * runs can fail. Workers receive them as usual.
 */
export async function readAheadTo(
  { info, partition, policy: { isUncommitted }, state }: DecidingQueue,
  offset: number,
): Promise<void> {
  const end = offset + 1;
  for (let reads = 0; reads < READS_MAX; reads++) {
    const { next: first } = state.stored;
    if (end <= first || end - first > state.capacity) return;
    if (end > partition.readableRange({ isUncommitted }).end) return;
    const { dateMs } = partition.now();
    const range = { first, end, queue: info.name, bytesMax: READ_BYTES_MAX, dateMs };
    const request = { ...range, aheadEnd: end, hasBatch: false, isUncommitted };
    // Reference records only inside the callback. A local variable would retain a large message
    // during the next read.
    const isAdded = await partition.deps.reads.read(state, partition.name, request).then((read) => {
      read.release();
      if (read.unreadable.length > 0) return false; // a take request counts these as lost
      if (read.invalid.length > 0) return false; // a take request reports these
      state.pass(read);
      return true;
    });
    if (!isAdded) return;
  }
}

/** A take writes nothing, so no leader knows which due messages its predecessor has delivered. */
function mayHaveRun({ info, takeover }: DecidingQueue, run: Run): boolean {
  if (run.attempts > 0 || run.lease !== null || run.closes !== undefined) return true;
  if (run.first >= takeover.end || info.createdMs > takeover.sealedMs) return false;
  return run.dateMs <= takeover.dateMs + DEPOSED_MS_MAX;
}

function whyNotPending(
  { partition, state }: DecidingQueue,
  { exists, offset }: { offset: number; exists: boolean },
): LeaderDecision {
  if (state.isCancelled(offset)) return { outcome: "cancelled" };
  const isDeleted = offset < partition.readableRange().first;
  const outcome = isDeleted ? "deleted" : exists ? "finished" : "noSuchJob";
  const { deadLetterRanges } = state.stored;
  return state.mayBeDeadLettered(offset) ? { outcome, deadLetterRanges } : { outcome };
}

/** Returns the time in a message's header, or 0. Returns `null` if there is no such message. */
async function dueTimeOf(
  { partition, policy, state }: DecidingQueue,
  offset: number,
): Promise<number | null> {
  const { end, first } = partition.readableRange({ isUncommitted: true });
  if (offset < first || offset >= end) return null;
  // The queue will skip an aborted message. But it may have read one under another isolation
  // level, and a message of an open transaction may still become a job.
  const isUncommitted = policy.isUncommitted || offset < state.stored.next ||
    offset >= partition.readableRange(policy).end;
  const { deps: { routes }, name } = partition;
  const message = await readMessage(routes, name, offset, { isUncommitted }).catch(
    (error) => {
      if (!(error instanceof OffsetOutOfRangeError)) throw error;
    },
  );
  if (message?.offset !== offset) return null;
  const dueMs = deliverAfterOf(message.headers, partition.now());
  return typeof dueMs === "string" ? 0 : dueMs;
}

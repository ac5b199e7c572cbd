/**
 * Finds the states of messages on a partition's leader, wherever the queue keeps them: in its runs,
 * in a delay list, or nowhere yet, because it hasn't read that far. It changes no job.
 *
 * @module
 */

import { versionOf } from "../../common/mod.ts";
import type { DelayListReader } from "./delay_list_reader.ts";
import type { ListSearch } from "./delay_list_search.ts";
import type { LedPartition } from "./led_partition.ts";
import type { JobLookup, JobStatus, LeaderStatuses } from "./queue_messages.ts";
import type { QueueState } from "./queue_state.ts";
import type { CurrentTime, Run } from "./queue_types.ts";

/** The fields of a job that is no longer pending. */
export const NO_DELIVERY = { attempts: null, dueMs: null, worker: null } as const;

/** One queue in one partition. */
export interface InspectedQueue {
  readonly partition: Pick<LedPartition<unknown>, "readableRange">;
  readonly state: QueueState;
  readonly lists: DelayListReader;
  /** Expires leases, and returns the time. */
  readonly update: () => CurrentTime;
}

/** Returns the states of the messages, all at the same moment. */
export async function lookUpJobs(
  queue: InspectedQueue,
  lookup: JobLookup,
): Promise<LeaderStatuses> {
  const { lists, partition, state } = queue;
  const { from, messages } = lookup;
  const search = lists.newSearch(
    messages.map(({ dueMs, offset }) => ({ dateMs: dueMs, first: offset })),
  );
  let at: CurrentTime;
  do {
    // A message may move between the runs and the lists during each read, and in the update.
    while (search.isOpen()) await search.step();
    at = queue.update();
  } while (search.isOpen());
  const { first } = partition.readableRange();
  const jobs = messages.filter(({ offset }) => offset >= first).map((message): JobStatus => {
    const { offset } = message;
    const run = runOf(state, search, message);
    if (run !== null) return { offset, ...statusOf(run, at) };
    if (state.isCancelled(offset)) return { offset, state: "cancelled", ...NO_DELIVERY };
    const mayBeDead = state.mayBeDeadLettered(offset);
    return { offset, state: mayBeDead ? "notPending" : "finished", ...NO_DELIVERY };
  });
  const { deadLetterRanges } = state.stored;
  return { jobs, nextPending: nextPendingOf(state, from), deadLetterRanges };
}

/**
 * Returns a pending message's run, or `null`. An unread message gets a run that the queue doesn't
 * store. Call it only while the search isn't open.
 *
 * @param message `dueMs` is the time in its header, or `null` if the offset has no message.
 */
export function runOf(
  state: QueueState,
  search: ListSearch,
  { dueMs, offset }: { offset: number; dueMs: number | null },
): Run | null {
  const stored = state.runAt(offset) ?? search.found(offset)[0]?.run;
  if (stored !== undefined) return stored;
  if (offset < state.stored.next || dueMs === null) return null;
  const [unread] = state.withDecisions([{ first: offset, end: offset + 1, dateMs: dueMs }]);
  return unread === undefined ? null : { ...unread, attempts: 0, lease: null, cause: null };
}

/** Returns the state of a run's messages, as operators see it. */
export function statusOf(
  { attempts, cause, dateMs, lease }: Omit<Run, "end" | "first">,
  at: Pick<CurrentTime, "dateMs">,
): Omit<JobStatus, "offset"> {
  const status = { ...NO_DELIVERY, attempts };
  if (cause !== null) return { ...status, state: "deadLettered" };
  if (lease !== null) return { ...status, state: "acquired", worker: lease.worker };
  if (dateMs > at.dateMs) return { ...status, state: "delayed", dueMs: dateMs };
  return { ...status, state: "available" };
}

/** A job's identity is the id of its queue. */
export function jobVersionOf(
  queueId: number,
  { attempts, state, worker }: Omit<JobStatus, "offset">,
): string {
  return versionOf(queueId, state, attempts, worker);
}

/** Returns the first offset at or after `from` that may have a pending message. */
function nextPendingOf({ stored: { lists, next, runs } }: QueueState, from: number): number {
  const inLists = lists.filter(({ endOffset }) => endOffset > from)
    .map(({ lowestOffset }) => lowestOffset);
  const inRuns = runs.find(({ end }) => end > from)?.first ?? next;
  return Math.max(from, Math.min(inRuns, ...inLists));
}

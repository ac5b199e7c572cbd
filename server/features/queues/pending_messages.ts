/**
 * Single messages of a queue in one partition, for an operator: which aren't finished, and what is in them.
 *
 * @module
 */

import { READ_BYTES_MAX } from "../../common/mod.ts";
import type { PartitionQueues } from "./partition_queues.ts";
import type { PendingMessage } from "./queue_messages.ts";
import { readMessages } from "./queue_reads.ts";
import type { QueueState } from "./queue_state.ts";
import type { Run } from "./queue_types.ts";

/** Messages of each state that are shown. */
export const SHOWN_MAX = 10;
/** How much of a value is shown, bytes. */
const PREVIEW_BYTES = 200;
/** Reads that look for new messages to show. */
const READS_MAX = 4;
const DECODER = new TextDecoder();

/**
 * Returns the first messages that wait, are delayed, and are taken. Those in lists are left out.
 *
 * New ones become runs for that, so that the operator can decide on them. A worker gets them as before.
 */
export async function pendingMessages(
  partition: PartitionQueues,
  { isUncommitted, queue, state }: { queue: string; state: QueueState; isUncommitted: boolean },
): Promise<PendingMessage[]> {
  const { index, name, parts: { reads, routes } } = partition;
  for (let turn = 0; turn < READS_MAX; turn++) {
    const { next: first } = state.stored, at = partition.now();
    const count = Math.min(SHOWN_MAX - state.counts(at).due, state.room);
    const end = Math.min(partition.mustFindEndOffsets({ isUncommitted }).end, first + count);
    if (end <= first) break;
    const wanted = { first, end, queue, bytesMax: READ_BYTES_MAX, dateMs: at.dateMs };
    const reading = { ...wanted, aheadEnd: end, hasSome: false, isUncommitted };
    // ⛔ Records stay inside callbacks here. This function would keep a long message while it waits for the next read.
    const isPassed = await reads.read(state, name, reading).then((read) => {
      read.release();
      if (read.unreadable.length > 0) return false; // a take counts these as lost
      if (read.invalid.length > 0) return false; // a take reports these
      state.pass(read);
      return true;
    });
    if (!isPassed) break;
  }
  const { dateMs } = partition.now();
  const stateOf = (run: Run): PendingMessage["state"] =>
    run.lease ? "taken" : run.dateMs > dateMs ? "delayed" : "waiting";
  const byState = Map.groupBy(state.stored.runs.filter(({ cause }) => cause === null), stateOf);
  const shown = [...byState].flatMap(([state, runs]) =>
    runs.values().flatMap(function* ({ attempts, dateMs, end, first, lease }) {
      const job = { partition: index, state, attempts, worker: lease?.worker ?? null };
      const dueMs = state === "delayed" ? dateMs : null;
      for (let offset = first; offset < end; offset++) yield { ...job, offset, dueMs };
    }).take(SHOWN_MAX).toArray()
  );
  const jobs: PendingMessage[] = [];
  for (const job of shown) {
    const { offset } = job;
    if (offset < partition.mustFindEndOffsets().first) continue;
    await readMessages(routes, name, { offset, count: 1 }).then(({ messages: [message] }) => {
      if (message?.offset !== offset) return; // compaction has replaced it
      jobs.push({ ...job, timestampMs: message.timestampMs, preview: previewOf(message.value) });
    });
  }
  return jobs;
}

/** The beginning of a value, as text. */
export function previewOf(value: Uint8Array | null): string | null {
  return value && DECODER.decode(value.subarray(0, PREVIEW_BYTES));
}

/**
 * Lists a sample of a queue's pending messages in one partition, with previews, for an operator.
 *
 * @module
 */

import { READ_BYTES_MAX } from "../../common/mod.ts";
import type { LedPartition } from "./led_partition.ts";
import type { QueueDeps } from "./queue_deps.ts";
import type { PendingMessage } from "./queue_messages.ts";
import { readMessage } from "./queue_reads.ts";
import type { QueueState } from "./queue_state.ts";
import type { Run } from "./queue_types.ts";
import { jobStateOf } from "./job_decisions.ts";

/** Maximum number of messages listed per state. */
export const LISTED_MAX = 10;
/** Maximum size of a value preview, in bytes. */
const PREVIEW_BYTES = 200;
/** Maximum number of reads for new messages to list. */
const READS_MAX = 4;
const DECODER = new TextDecoder();

/**
 * Returns the first few available, delayed and acquired messages of a queue in one partition. Omits
 * delayed messages that were moved to disk (`delay_lists.ts`).
 *
 * If it lists messages that the queue hasn't read yet, it adds them to the queue's in-memory state
 * as available, so that the operator can release or reject them. Workers receive them as usual.
 */
export async function pendingMessages(
  partition: LedPartition<Pick<QueueDeps, "reads" | "routes">>,
  { isUncommitted, queue, state }: { queue: string; state: QueueState; isUncommitted: boolean },
): Promise<PendingMessage[]> {
  const { index, name, deps: { reads, routes } } = partition;
  for (let attempt = 0; attempt < READS_MAX; attempt++) {
    const { next: first } = state.stored;
    const at = partition.now();
    const count = Math.min(LISTED_MAX - state.counts(at).due, state.capacity);
    const end = Math.min(partition.readableRange({ isUncommitted }).end, first + count);
    if (end <= first) break;
    const range = { first, end, queue, bytesMax: READ_BYTES_MAX, dateMs: at.dateMs };
    const request = { ...range, aheadEnd: end, hasBatch: false, isUncommitted };
    // Reference records only inside callbacks. A local variable would retain a large message during
    // the next read.
    const isAdded = await reads.read(state, name, request).then((read) => {
      read.release();
      if (read.unreadable.length > 0) return false; // a take request counts these as lost
      if (read.invalid.length > 0) return false; // a take request reports these
      state.pass(read);
      return true;
    });
    if (!isAdded) break;
  }
  const { dateMs } = partition.now();
  const stateOf = (run: Run) => jobStateOf(run, { dateMs }).state;
  const byState = Map.groupBy(state.stored.runs.filter(({ cause }) => cause === null), stateOf);
  const sample = [...byState].flatMap(([state, runs]) =>
    runs.values().flatMap(function* ({ attempts, dateMs, end, first, lease }) {
      const entry = { partition: index, state, attempts, worker: lease?.worker ?? null };
      const dueMs = state === "delayed" ? dateMs : null;
      for (let offset = first; offset < end; offset++) yield { ...entry, offset, dueMs };
    }).take(LISTED_MAX).toArray()
  );
  const listed: PendingMessage[] = [];
  for (const entry of sample) {
    const { offset } = entry;
    if (offset < partition.readableRange().first) continue;
    await readMessage(routes, name, offset).then((message) => {
      if (message?.offset !== offset) return; // compaction has removed the message
      listed.push({
        ...entry,
        timestampMs: message.timestampMs,
        preview: previewOf(message.value),
      });
    });
  }
  return listed;
}

/** Returns a prefix of the value, decoded as UTF-8. */
export function previewOf(value: Uint8Array | null): string | null {
  return value && DECODER.decode(value.subarray(0, PREVIEW_BYTES));
}

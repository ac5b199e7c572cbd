/**
 * Completes the leaders' answers about jobs (`job_states.ts`) on the node that lists them. That
 * node reads the messages and the dead letters, so a leader only consults its queue's state.
 *
 * @module
 */

import { findHighWatermark, routeOffsetAt, type Routes } from "../../controller/mod.ts";
import { type Message, MessageReader, SERVER_EPOCH } from "../../records/mod.ts";
import { deliverAfterOf, isForOtherQueue, TARGET_QUEUE_HEADER } from "./control_headers.ts";
import { NO_DELIVERY, statusOf } from "./job_states.ts";
import { type DeadLetterSearch, deadLettersOf } from "./pending_dead_letters.ts";
import type {
  JobLookup,
  JobMessage,
  JobStatus,
  JobStatuses,
  LeaderStatuses,
} from "./queue_messages.ts";
import { HELD_DATE_MS, readRecords } from "./queue_reads.ts";

const TARGET_QUEUE_BYTES = new TextEncoder().encode(TARGET_QUEUE_HEADER);

/** Reads a message's control headers for a queue. The result doesn't reference the message. */
export function jobMessageOf(
  { headers, offset }: Message,
  { dateMs, queue }: { queue: string; dateMs: number },
): JobMessage {
  const time = deliverAfterOf(headers, { dateMs });
  const namesOtherQueue = headers[0]?.name === TARGET_QUEUE_HEADER &&
    isForOtherQueue([null, null, TARGET_QUEUE_BYTES, headers[0].value], queue);
  return { offset, dueMs: typeof time === "string" ? HELD_DATE_MS : time, namesOtherQueue };
}

/** Omits the copies that a redrive has appended for other queues. They are no jobs of this one. */
export async function withoutForeignCopies(
  routes: Routes,
  partition: string,
  messages: readonly JobMessage[],
): Promise<JobMessage[]> {
  const { decompression } = routes;
  const own: JobMessage[] = [];
  for (const message of messages) {
    const { namesOtherQueue, offset } = message;
    if (namesOtherQueue) {
      // The header counts only in a batch that the server wrote (`control_headers.ts`).
      const records = await readRecords(routes, partition, { offset, count: 1 });
      if (decompression.mustWait(records.bytes.length)) await decompression.next();
      const reader = new MessageReader(records, { offset, decompression });
      if (reader.next() && reader.producerEpoch === SERVER_EPOCH) continue;
    }
    own.push(message);
  }
  return own;
}

/** Returns the states with which a queue would start. `fromMs` is its `QueueInfo.fromMs`. */
export async function initialStatuses(
  routes: Routes,
  partition: string,
  { dateMs, from, fromMs, messages }: JobLookup & { dateMs: number; fromMs: number | null },
): Promise<JobStatuses> {
  const found = fromMs
    ? await routeOffsetAt(routes, partition, fromMs, { stopsAtHole: true })
    : null;
  const start = fromMs === 0 ? 0 : found?.offset ?? await findHighWatermark(routes, partition);
  const jobs = messages.map(({ dueMs, offset }): JobStatus => {
    if (offset < start) return { offset, state: "finished", ...NO_DELIVERY };
    const run = { attempts: 0, dateMs: dueMs, lease: null, cause: null };
    return { offset, ...statusOf(run, { dateMs }) };
  });
  return { jobs, nextPending: Math.max(from, start) };
}

/** Searches the dead letters for the jobs that a leader has reported as `notPending`. */
export async function withDeadLetters(
  routes: Routes,
  search: Omit<DeadLetterSearch, "topic">,
  { deadLetterRanges: ranges, jobs, nextPending, partition }: LeaderStatuses & {
    partition: number;
  },
): Promise<JobStatuses> {
  const offsets = jobs.filter(({ state }) => state === "notPending").map(({ offset }) => offset);
  const { attempts, isComplete } = await deadLettersOf(routes, search, {
    partition,
    offsets,
    ranges,
  });
  const resolve = (job: JobStatus): JobStatus => {
    if (attempts.has(job.offset)) {
      return { ...job, state: "deadLettered", attempts: attempts.get(job.offset)! };
    }
    return job.state === "notPending" && isComplete ? { ...job, state: "finished" } : job;
  };
  return { jobs: jobs.map(resolve), nextPending };
}

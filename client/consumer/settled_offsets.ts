/**
 * Finds the end of a read that must have every message that was acknowledged before it started.
 *
 * That end is the high watermark. An open transaction hides all later messages of its partition,
 * also those of other producers, so the read first waits until such transactions have ended.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import type { Consumer, ListedOffsets } from "./consumer.ts";
import { OpenTransactionError, TopicRecreatedError } from "../common/errors.ts";
import { parseTopicPartition } from "../common/message.ts";

const POLL_MS = { min: 10, max: 500 } as const;

/** Options of {@link settledOffsets}. */
export interface SettleOptions {
  readonly consumer: Pick<Consumer, "offsets" | "transactionIn">;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly group?: string | undefined;
  /** The offset before which to stop, or one for each partition. */
  readonly until?: number | readonly number[] | undefined;
}

/** Returns the offset before which a read of the partition stops. */
export function untilOf(until: SettleOptions["until"], partition: number): number {
  return typeof until === "object" ? until[partition] ?? 0 : until ?? Infinity;
}

/**
 * Lists the offsets of a topic or partition, and waits until their high watermarks are stable. It
 * returns those as `lastStableOffset`.
 *
 * @throws {OpenTransactionError} after `timeoutMs`.
 */
export async function settledOffsets(
  name: string,
  options: SettleOptions,
): Promise<ListedOffsets[]> {
  const { clock, consumer, group, signal, timeoutMs, until } = options;
  const { topic } = parseTopicPartition(name);
  const first = await consumer.offsets(name, group);
  const startMs = clock.nowMs();
  const ends = first.map(({ endOffset, lastStableOffset, partition }) =>
    lastStableOffset === null
      ? null
      : Math.max(lastStableOffset, Math.min(endOffset!, untilOf(until, partition)))
  );
  const stable = first.map(({ lastStableOffset }) => lastStableOffset);
  for (;;) {
    const index = ends.findIndex((end, at) => end !== null && stable[at]! < end);
    if (index < 0) return first.map((each, at) => ({ ...each, lastStableOffset: ends[at]! }));
    const waitedMs = clock.nowMs() - startMs;
    if (waitedMs >= timeoutMs) {
      const { partition } = first[index]!;
      const offset = stable[index];
      const transaction = await consumer.transactionIn(topic, partition);
      throw new OpenTransactionError(
        `${transaction} hides the messages of ${topic}/${partition} from offset ${offset} on. ` +
          `It has not ended within ${timeoutMs} ms: raise the timeout, or see walrus cli transactions.`,
      );
    }
    await sleep(clock, Math.min(POLL_MS.max, POLL_MS.min + waitedMs / 2), signal);
    const listed = await consumer.offsets(name, undefined);
    if (listed[0]!.topicId !== first[0]!.topicId) {
      throw new TopicRecreatedError(`The topic ${topic} was deleted and created again.`);
    }
    for (const at of stable.keys()) stable[at] = listed[at]!.lastStableOffset ?? stable[at]!;
  }
}

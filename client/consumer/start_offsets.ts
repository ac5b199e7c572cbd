/**
 * Converts the start of a loop, such as `"earliest"` or −10, to offsets.
 *
 * @module
 */

import { type Consumer, type ListedOffsets, requireLastStableOffset } from "./consumer.ts";

/** Maximum number of offsets that one step of the search for the last messages covers. */
const STEP_OFFSETS_MAX = 100_000;
/** Maximum number of partitions that are searched at a time. */
const SEARCHES_MAX = 8;

/**
 * The start in each partition: an offset, −n for the last n messages, or an array with one offset
 * per partition.
 */
export type TailStart = "earliest" | "latest" | number | readonly number[];

interface StartOptions {
  readonly consumer: Pick<Consumer, "fetch">;
  readonly topic: string;
  readonly from: TailStart;
  readonly signal: AbortSignal;
}

/** Returns the start offset of each partition. The caller is responsible for retries. */
export async function startOffsetsOf(
  partitions: readonly ListedOffsets[],
  options: StartOptions,
): Promise<number[]> {
  const { from } = options;
  if (typeof from !== "number" || from >= 0) {
    return partitions.map((listed) => {
      if (from === "earliest") return listed.logStartOffset;
      if (typeof from === "object") return from[listed.partition] ?? listed.logStartOffset;
      if (from !== "latest") return from;
      return Math.max(listed.logStartOffset, requireLastStableOffset(listed).lastStableOffset);
    });
  }
  const offsets: number[] = [];
  const remaining = partitions.entries();
  await Promise.all(Array.from({ length: SEARCHES_MAX }, async () => {
    for (const [index, listed] of remaining) {
      offsets[index] = await offsetOfLast(-from, listed, options);
    }
  }));
  return offsets;
}

/**
 * Returns the offset of the first of the last `count` messages. Transaction markers, aborted
 * messages and compaction leave offsets without a message, so it reads backward in growing steps.
 */
async function offsetOfLast(
  count: number,
  listed: ListedOffsets,
  { consumer, signal, topic }: StartOptions,
): Promise<number> {
  const { lastStableOffset, logStartOffset, partition, topicId } = requireLastStableOffset(listed);
  for (let end = lastStableOffset, step = 0; end - count > logStartOffset;) {
    step = Math.min(STEP_OFFSETS_MAX, Math.max(count, 2 * step));
    const start = Math.max(logStartOffset, end - step);
    const found: number[] = [];
    for (let offset = start; offset < end;) {
      const options = { signal, topicId, waitMs: 1000 };
      const { messages, nextOffset } = await consumer.fetch(
        `${topic}/${partition}`,
        offset,
        options,
      );
      for (const message of messages) if (message.offset < end) found.push(message.offset);
      offset = nextOffset;
    }
    if (found.length >= count) return found.at(-count)!;
    count -= found.length;
    end = start;
  }
  return logStartOffset;
}

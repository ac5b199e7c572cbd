/**
 * Converts the times of `tail` to offsets.
 *
 * @module
 */

import { queryText } from "../../client/common/api_path.ts";
import type { WalrusClient } from "../../client/mod.ts";
import type { MessagePage } from "../../server/protocols/http/api.ts";
import { splitPartition } from "../../wire/mod.ts";

/** Maximum number of concurrent lookups. */
const LOOKUPS_IN_FLIGHT = 8;

/** Unix milliseconds. `untilMs` is exclusive. */
export interface TimeRange {
  readonly sinceMs: number;
  readonly untilMs: number;
}

/**
 * Returns the offset of each partition's first message at or after `time`, or its end offset if
 * there is none.
 */
export function offsetsAt(
  client: WalrusClient,
  { name, time }: { name: string; time: Date },
): Promise<number[]> {
  return inEachPartition(client, name, async (read, end) => {
    const { messages, unreadable } = await read({ time: Math.max(0, time.getTime()) });
    return messages[0]?.offset ?? unreadable[0]?.firstOffset ?? end;
  });
}

/**
 * Returns the offset after each partition's last message in the time range, or 0. Timestamps may be
 * out of order, so that can be far behind the first message that is too new.
 */
export function endsOfRange(
  client: WalrusClient,
  { name, signal, sinceMs, untilMs }: TimeRange & { name: string; signal: AbortSignal },
): Promise<number[]> {
  const range = { ...sinceMs > 0 && { since: sinceMs }, until: Math.max(0, untilMs) };
  return inEachPartition(client, name, async (read) => {
    let before: string | undefined;
    while (sinceMs < untilMs && !signal.aborted) {
      const page = await read({ ...range, before });
      const last = page.messages[0]?.offset ?? page.unreadable[0]?.lastOffset;
      if (last !== undefined || page.isEnd) return (last ?? -1) + 1;
      before = page.before;
    }
    return 0;
  });
}

/** Calls `find` with a function that reads one message, and the partition's end offset. */
async function inEachPartition(
  client: WalrusClient,
  name: string,
  find: (
    read: (query: Parameters<typeof queryText>[0]) => Promise<MessagePage>,
    end: number,
  ) => Promise<number>,
): Promise<number[]> {
  const path = `GET /v1/topics/${splitPartition(name)!.topic}/messages` as const;
  // ⛔ List the end offsets first. Otherwise the tail would skip a message that arrives after a
  // lookup.
  const remaining = (await client.offsets(name)).values();
  const offsets: number[] = [];
  await Promise.all(Array.from({ length: LOOKUPS_IN_FLIGHT }, async () => {
    for (const { lastStableOffset, partition } of remaining) {
      offsets[partition] = await find(
        (query) =>
          client.http<MessagePage>(`${path}${queryText({ ...query, partition, limit: 1 })}`),
        lastStableOffset,
      );
    }
  }));
  return offsets;
}

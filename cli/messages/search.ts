/**
 * The filters of `tail`. The node applies them, through the route that HTTP clients search with.
 *
 * @module
 */

import { queryText } from "../../client/common/api_path.ts";
import { INTERNALS } from "../../client/internals.ts";
import { requireLastStableOffset } from "../../client/consumer/consumer.ts";
import { OffsetOutOfRangeError } from "../../client/common/errors.ts";
import { LoopErrors } from "../../client/calls/loop_errors.ts";
import type { TailOptions, WalrusClient } from "../../client/mod.ts";
import { messageOfJson } from "../../client/common/received_message.ts";
import { settledOffsets, untilOf } from "../../client/consumer/settled_offsets.ts";
import { startOffsetsOf } from "../../client/consumer/start_offsets.ts";
import { splitPartition } from "../../wire/mod.ts";
import type { MessagePage } from "../../server/protocols/http/api.ts";
import { pause } from "../shell/signals.ts";
import type { PrintedMessage } from "./json_lines.ts";
import type { TailFlags } from "../shell/message_flags.ts";

/** Interval at which a search that follows the topic looks for new messages. */
const POLL_MS = 200;
/** An outage that is shorter than this is not reported. */
const FAILOVER_MS = 3000;

/** Returns the filters as query parameters, or `null` if there are none. */
export function filterQueryOf({ field, header, key, search }: TailFlags): string | null {
  if ((field ?? header ?? key ?? search) === undefined) return null;
  const query = queryText({ decode: "true", limit: 1000, field, header, search });
  // The empty key is a key too.
  return key === undefined ? query : `${query}&key=${encodeURIComponent(key)}`;
}

/** Options of {@link search}. */
export type SearchOptions =
  & Required<Pick<TailOptions, "follow" | "from" | "onError" | "onTrimmed" | "onUnreadable">>
  & Pick<TailOptions, "until">
  & { name: string; filter: string; signal: AbortSignal; onUntested: (text: string) => void };

/** Yields the matches of each page, in offset order for each partition. */
export async function* search(
  client: WalrusClient,
  options: SearchOptions,
): AsyncGenerator<PrintedMessage[]> {
  const { filter, follow, from, name, onError, signal, until = Infinity } = options;
  const { topic } = splitPartition(name)!;
  const { clock, consumer, timeoutMs } = client[INTERNALS].tailDeps;
  const loop = { clock, name: `search of ${name}`, quietMs: FAILOVER_MS, onError, fail() {} };
  const errors = new LoopErrors("consumerStart", loop);
  const retry = <T>(send: () => Promise<T>) =>
    errors.retry(send, { signal, timeoutMs: follow ? Infinity : timeoutMs });
  const list = () =>
    retry(async () => {
      const listing = follow
        ? consumer.offsets(name, undefined)
        : settledOffsets(name, { clock, consumer, signal, timeoutMs, until });
      return (await listing).map(requireLastStableOffset);
    });
  try {
    let listed = await list();
    const { topicId } = listed[0]!;
    const starts = await retry(() => startOffsetsOf(listed, { consumer, from, signal, topic }));
    const offsets = new Map(listed.map(({ partition }, index) => [partition, starts[index]!]));
    for (const { lastStableOffset, partition } of listed) {
      if (offsets.get(partition)! <= lastStableOffset) continue;
      throw new OffsetOutOfRangeError(`${topic}/${partition} ends at offset ${lastStableOffset}.`);
    }
    while (true) {
      for (const { lastStableOffset, partition } of listed) {
        const end = Math.min(lastStableOffset, untilOf(until, partition));
        for (let offset = offsets.get(partition) ?? 0; offset < end;) {
          const query = `${filter}&after=${partition}:${offset}@${topicId}&endOffset=${end}`;
          const request = `GET /v1/topics/${topic}/messages${query}` as const;
          const page = await retry(() => client.http<MessagePage>(request, undefined, { signal }));
          reportGaps(page, { ...options, end });
          yield page.messages.filter((each) => each.offset < end)
            .map((each) => ({ ...messageOfJson(each), decoded: each.decoded }));
          const next = Math.min(end, Number(/:(\d+)@/.exec(page.after)![1]));
          if (next === offset) await pause(POLL_MS, signal);
          offset = next;
          offsets.set(partition, offset);
        }
      }
      if (!follow) return;
      errors.phase = "running";
      await pause(POLL_MS, signal);
      signal.throwIfAborted();
      listed = await list();
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

function reportGaps(
  { trimmed, undecoded, unreadable, untested }: MessagePage,
  { end, onTrimmed, onUnreadable, onUntested }: SearchOptions & { end: number },
): void {
  for (const { firstOffset: offset, logStartOffset, partition } of trimmed) {
    if (offset < end) {
      onTrimmed({ partition, offset, count: Math.min(end, logStartOffset) - offset });
    }
  }
  for (const { firstOffset: offset, lastOffset, partition } of unreadable) {
    if (offset < end) {
      onUnreadable({ partition, offset, count: Math.min(end, lastOffset + 1) - offset });
    }
  }
  if (undecoded) onUntested(`${undecoded} messages were searched without their schema.`);
  if (untested) onUntested(`${untested} messages are too large for --field.`);
}

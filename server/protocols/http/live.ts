/**
 * Follows the messages of a topic, as server-sent events. The id of each event is the place behind its message, which a
 * browser sends when it connects again. So it misses nothing, and gets nothing twice.
 *
 * @module
 */

import { type Clock, untilAborted } from "../../../world/mod.ts";
import type { Broker, TopicDescription } from "../../broker/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import type { MergedReader } from "./merged_reader.ts";
import { formatPageCursor } from "./page_cursor.ts";

/** After so much silence an event without data tells the place, and finds broken connections, milliseconds. */
const SILENCE_MS_MAX = 15_000;
/** Characters that are sent together, at least. */
const CHUNK_CHARS = 64 * 1024;
/** But on a busy topic, whose end is never reached, they wait at most so long for that, milliseconds. */
const CHUNK_MS_MAX = 20;
/** How long a browser waits before it connects again, milliseconds. */
const RECONNECT_MS = 250;
/** What was read ahead is dropped if a client doesn't take an event for so long, milliseconds. */
const UNTAKEN_MS = 250;

const ENCODER = new TextEncoder();

/** What to follow. */
export interface LiveParts {
  readonly broker: Pick<Broker, "describeTopic" | "growth">;
  readonly clock: Clock;
  readonly reader: Pick<MergedReader, "forget" | "next" | "places">;
  readonly topic: TopicDescription;
  /** Whether the client wants all partitions. */
  readonly isWhole: boolean;
  /** Aborts when nothing more shall be sent. */
  readonly ended: AbortSignal;
}

/** Returns the body of the response. */
export function liveEvents(parts: LiveParts): ReadableStream<Uint8Array> {
  const events = eventsOf(parts);
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await events.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    async cancel() {
      await events.return(undefined);
    },
  }, { highWaterMark: 0 });
}

async function* eventsOf(
  { broker, clock, ended, isWhole, reader, topic }: LiveParts,
): AsyncGenerator<Uint8Array, void, undefined> {
  const idLine = () =>
    `id: ${formatPageCursor({ isWhole, places: reader.places }, topic.topicId)}\n`;
  const hasMorePartitions = async () => {
    const now = isWhole ? await broker.describeTopic(topic.name) : null;
    return now !== null && now.partitions.length > topic.partitions.length;
  };
  // With the first event a browser knows where it is, even if no message ever comes.
  let text = `retry: ${RECONNECT_MS}\n${idLine()}\n`;
  let sentMs = clock.nowMs();
  /** Size of the messages in the text. A long one is only a placeholder there (long_values.ts). */
  let messageBytes = 0;
  /** Adds the next message; false at the end. ⛔ Apart, so that no copy of it stays while the client doesn't take the event. */
  const addNext = async () => {
    const read = await reader.next();
    if (read?.found) text += `${idLine()}data: ${JSON.stringify(read.found)}\n\n`;
    messageBytes += read?.sizeBytes ?? 0;
    return read !== null;
  };
  while (!ended.aborted) {
    const isEnd = !await addNext();
    if (text === "" && clock.nowMs() - sentMs >= SILENCE_MS_MAX) text = `${idLine()}\n`;
    const isDue = isEnd || Math.max(text.length, messageBytes) >= CHUNK_CHARS ||
      clock.nowMs() - sentMs >= CHUNK_MS_MAX;
    if (text !== "" && isDue) {
      const event = ENCODER.encode(text);
      text = "";
      messageBytes = 0;
      const timer = clock.after(UNTAKEN_MS, () => reader.forget());
      try {
        yield event;
      } finally {
        timer.cancel();
      }
      sentMs = clock.nowMs();
    }
    if (!isEnd) continue;
    // The client connects again, and then gets their messages, too.
    if (await hasMorePartitions()) return;
    const waits = [...reader.places].map(([partition, offset]) => (
      { partition: partitionName(topic.name, partition), offset }
    ));
    const growth = broker.growth(waits, SILENCE_MS_MAX);
    await untilAborted([ended], growth.done);
    if (ended.aborted) growth.cancel();
  }
}

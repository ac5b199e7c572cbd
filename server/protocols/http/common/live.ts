/**
 * Tails a topic as server-sent events. Each event's id is the page cursor after its message. A
 * browser sends the last id when it reconnects, so it neither misses nor repeats messages.
 *
 * A deleted range is an event named `trimmed`, which `onmessage` doesn't receive. Its id is the
 * cursor after the range. A client that reconnects therefore gets the event again only if it had
 * not received it.
 *
 * @module
 */

import { type Clock, untilAborted } from "../../../../world/mod.ts";
import type { Broker, TopicDescription } from "../../../broker/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import type { MergedReader } from "../../../features/search/merged_reader.ts";
import { MessageWriter } from "./message_writer.ts";
import { formatPageCursor } from "./page_cursor.ts";

/**
 * Keepalive interval, in milliseconds. The empty event carries the cursor and detects broken
 * connections.
 */
const KEEPALIVE_MS = 15_000;
/** Target size of one write, in bytes. */
const CHUNK_BYTES = 64 * 1024;
/** Maximum time to accumulate a write on a busy topic, in milliseconds. */
const CHUNK_MS_MAX = 20;
/** Reconnect delay for browsers, in milliseconds. */
const RECONNECT_MS = 250;
/** Time that a write may block before the read-ahead is dropped, in milliseconds. */
const STALLED_WRITE_MS = 250;

/** Dependencies and parameters of a live stream. */
export interface LiveDeps {
  readonly broker: Pick<Broker, "describeTopic" | "waitForData">;
  readonly clock: Clock;
  readonly reader: Pick<MergedReader, "dropReadAhead" | "maybeNext" | "next" | "places">;
  readonly topic: TopicDescription;
  /** Whether the client requested all partitions. */
  readonly isAllPartitions: boolean;
  /** Aborts when the stream must end. */
  readonly ended: AbortSignal;
  /**
   * Called when the reader holds no read-ahead: it has caught up, or the client has stopped
   * reading.
   */
  readonly onIdle?: () => void;
}

/** Returns the response body. */
export function liveEvents(deps: LiveDeps): ReadableStream<Uint8Array> {
  return ReadableStream.from(eventsOf(deps));
}

async function* eventsOf(
  { broker, clock, ended, isAllPartitions, onIdle, reader, topic }: LiveDeps,
): AsyncGenerator<Uint8Array, void, undefined> {
  const idLine = () =>
    `id: ${formatPageCursor({ isAllPartitions, places: reader.places }, topic.topicId)}\n`;
  const hasMorePartitions = async () => {
    const current = isAllPartitions ? await broker.describeTopic(topic.name) : null;
    return current !== null && current.partitions.length > topic.partitions.length;
  };
  // The first event gives the browser its cursor, even if no message ever arrives.
  let out = new MessageWriter().ascii(`retry: ${RECONNECT_MS}\n${idLine()}\n`);
  let sentMs = clock.nowMs();
  /** Size of the messages in `out`, where large values are only placeholders (large_values.ts). */
  let messageBytes = 0;
  /**
   * Adds the next message and those that are already read, or returns false. A separate function,
   * so that no message is retained across `yield`.
   */
  const addNext = async () => {
    let read = await reader.next();
    if (read === null) return false;
    do {
      const { found, isUndecoded, isUntested, offset, partition, trimmed } = read;
      if (found) out.ascii(idLine()).ascii("data: ").bytes(found).ascii("\n\n");
      else if (trimmed || isUntested || isUndecoded) {
        out.ascii(`event: ${trimmed ? "trimmed" : "untested"}\n${idLine()}data: `)
          .json(trimmed ?? { partition, offset, isUndecoded }).ascii("\n\n");
      }
      messageBytes += read.sizeBytes;
      read = Math.max(out.length, messageBytes) < CHUNK_BYTES ? reader.maybeNext() : null;
    } while (read !== null);
    return true;
  };
  while (!ended.aborted) {
    const isEnd = !await addNext();
    if (isEnd) onIdle?.();
    if (out.length === 0 && clock.nowMs() - sentMs >= KEEPALIVE_MS) out.ascii(`${idLine()}\n`);
    const isDue = isEnd || Math.max(out.length, messageBytes) >= CHUNK_BYTES ||
      clock.nowMs() - sentMs >= CHUNK_MS_MAX;
    if (out.length > 0 && isDue) {
      const event = out.take();
      messageBytes = 0;
      const timer = clock.after(STALLED_WRITE_MS, () => {
        reader.dropReadAhead();
        onIdle?.();
      });
      try {
        yield event;
      } finally {
        timer.cancel();
      }
      sentMs = clock.nowMs();
    }
    if (!isEnd) continue;
    // An idle stream must not retain the writer's memory.
    out = new MessageWriter();
    // End the stream if partitions were added. The client reconnects and then receives them too.
    if (await hasMorePartitions()) return;
    const waits = [...reader.places].map(([partition, offset]) => (
      { partition: partitionName(topic.name, partition), offset }
    ));
    const growth = broker.waitForData(waits, KEEPALIVE_MS);
    await untilAborted([ended], growth.done);
    if (ended.aborted) growth.cancel();
  }
}

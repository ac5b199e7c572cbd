/**
 * Copies a tombstone to every partition that contains its key (docs/internals/compaction.md).
 *
 * A key can be in several partitions if partitions were added or clients use different
 * partitioners. Compaction works per partition. A single tombstone would only hide the other
 * values, and never erase them.
 *
 * @module
 */

import { TooLargeError } from "../../storage/mod.ts";
import type { Broker } from "./broker.ts";
import type { Message } from "../records/mod.ts";
import { parsePartitionName, partitionName } from "../metadata/mod.ts";
import { TOMBSTONE_COPY_HEADER } from "../../wire/mod.ts";

/** Maximum record overhead of a copy, excluding its key, in bytes. */
const COPY_OVERHEAD_BYTES = 64;
const ENCODER = new TextEncoder();

/** A message of a request, with its target partition. */
export interface RoutedMessage extends Pick<Message, "key" | "value"> {
  readonly partition: string;
  /**
   * Whether the client specified the partition. If so, a tombstone applies only to that partition.
   */
  readonly isPinned: boolean;
}

/** A tombstone for another partition. It is appended after the request's own messages. */
export interface TombstoneCopy extends Pick<Message, "headers" | "key" | "value"> {
  readonly partition: string;
}

/**
 * Returns the tombstone copies that a request needs. Call it before appending anything.
 *
 * @throws {UnavailableError} if a partition of the topic is unavailable.
 * @throws {TooLargeError} if the copies exceed `maxFrameBytes`.
 */
export async function tombstoneCopies(
  { broker, maxFrameBytes }: { broker: Broker; maxFrameBytes: number },
  messages: readonly RoutedMessage[],
): Promise<TombstoneCopy[]> {
  if (!messages.some(isDeletion)) return [];
  const copies: TombstoneCopy[] = [];
  let bytes = 0;
  const byTopic = Map.groupBy(messages, ({ partition }) => parsePartitionName(partition).topic);
  for (const [topic, topicMessages] of byTopic) {
    // Group the messages by key, and keep the keys whose last message is a tombstone.
    const deleted = [...Map.groupBy(topicMessages, ({ key }) => key?.toBase64()).values()]
      .filter((keyMessages) => isDeletion(keyMessages.at(-1)!));
    if (deleted.length === 0) continue;
    const found = await broker.tables.partitionsWith(topic, deleted.map(([first]) => first!.key!));
    if (found === null) continue;
    for (const [at, keyMessages] of deleted.entries()) {
      const { key } = keyMessages[0]!;
      const own = keyMessages.map(indexOf);
      const origin = own.at(-1)!;
      const headers = [{ name: TOMBSTONE_COPY_HEADER, value: ENCODER.encode(`${origin}`) }];
      for (const index of new Set([...found[at]!, ...own])) {
        if (index === origin) continue;
        bytes += key!.length + COPY_OVERHEAD_BYTES;
        if (bytes > maxFrameBytes) throw tooManyCopies(topic, maxFrameBytes);
        copies.push({ partition: partitionName(topic, index), key, value: null, headers });
      }
    }
  }
  return copies;
}

function isDeletion({ isPinned, key, value }: RoutedMessage): boolean {
  return value === null && key !== null && !isPinned;
}

function indexOf({ partition }: RoutedMessage): number {
  return parsePartitionName(partition).index;
}

function tooManyCopies(topic: string, bytesMax: number): Error {
  return new TooLargeError(
    `the tombstones for all partitions of ${topic} exceed ${bytesMax} bytes: ` +
      "delete fewer keys per request",
  );
}

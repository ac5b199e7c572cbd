/**
 * Makes the deletion of a key reach each partition that has the key (spec/DECISIONS.md, 82).
 *
 * A key can be in several partitions: the topic has got more of them, or clients use different partitioners. Compaction works
 * within one partition. So a tombstone in only one of them hides the other values until compaction removes it, and then the
 * key is back.
 *
 * @module
 */

import { TooLargeError } from "../../../storage/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { Message } from "../../records/mod.ts";
import { parsePartitionName, partitionName } from "../../metadata/mod.ts";
import { TOMBSTONE_COPY_HEADER } from "../../features/compaction/key_lookup/mod.ts";

/** What a copy takes in a batch besides its key, at most, bytes. */
const COPY_OVERHEAD_BYTES = 64;
const ENCODER = new TextEncoder();

/** A message of a request, and the name of the partition that it goes to. */
export interface RoutedMessage extends Pick<Message, "key" | "value"> {
  readonly partition: string;
  /** Whether the client has named the partition. Then a tombstone is for that partition only. */
  readonly isPinned: boolean;
}

/** A tombstone for another partition. It is appended after the request's own messages. */
export interface TombstoneCopy extends Pick<Message, "headers" | "key" | "value"> {
  readonly partition: string;
}

/**
 * Returns the copies that the tombstones of a request need. Call it before anything is appended.
 *
 * @throws {UnavailableError} if a partition of the topic can't be read now.
 * @throws {TooLargeError} if the copies have more than `maxFrameBytes`.
 */
export async function tombstoneCopies(
  { broker, maxFrameBytes }: { broker: Broker; maxFrameBytes: number },
  messages: readonly RoutedMessage[],
): Promise<TombstoneCopy[]> {
  if (!messages.some(isDeletion)) return [];
  const copies: TombstoneCopy[] = [];
  let bytes = 0;
  const byTopic = Map.groupBy(messages, ({ partition }) => parsePartitionName(partition).topic);
  for (const [topic, ofTopic] of byTopic) {
    // All messages of each key that the request leaves deleted.
    const deleted = [...Map.groupBy(ofTopic, ({ key }) => key?.toBase64()).values()]
      .filter((ofKey) => isDeletion(ofKey.at(-1)!));
    if (deleted.length === 0) continue;
    const found = await broker.tables.partitionsWith(topic, deleted.map(([first]) => first!.key!));
    if (found === null) continue;
    for (const [at, ofKey] of deleted.entries()) {
      const { key } = ofKey[0]!, own = ofKey.map(indexOf), home = own.at(-1)!;
      const headers = [{ name: TOMBSTONE_COPY_HEADER, value: ENCODER.encode(`${home}`) }];
      for (const index of new Set([...found[at]!, ...own])) {
        if (index === home) continue;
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
    `the tombstones for all partitions of ${topic} have more than ${bytesMax} bytes: ` +
      "delete fewer keys in one request",
  );
}

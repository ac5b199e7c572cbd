/**
 * Converts the records that a coordinator appends into fetched messages, for tests without a log.
 *
 * @module
 */

import {
  type KeyedMessages,
  type Message,
  messagesOf,
  ValueBatches,
} from "../../server/records/mod.ts";
import { crc32cByTables } from "../../storage/mod.ts";

/** A message of the offsets topic. */
export type KeyedMessage = Pick<Message, "key" | "offset" | "value">;

/** Encodes the records as a leader does, and decodes them as messages. */
export function keyedMessagesOf(entries: KeyedMessages, firstOffset: number): KeyedMessage[] {
  const batches = new ValueBatches({ clock: { wallMs: () => 0 }, crc32c: crc32cByTables });
  return [...messagesOf({ bytes: batches.pack(entries, 0).bytes, firstOffset })];
}

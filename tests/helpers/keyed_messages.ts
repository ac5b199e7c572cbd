/**
 * What a reader gets of entries that a coordinator appends, for tests without a log.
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

/** A message of the topic of cursors. */
export type KeyedMessage = Pick<Message, "key" | "offset" | "value">;

/** Packs the entries as a leader does, and reads them. */
export function keyedMessagesOf(entries: KeyedMessages, firstOffset: number): KeyedMessage[] {
  const batches = new ValueBatches({ clock: { wallMs: () => 0 }, crc32c: crc32cByTables });
  return [...messagesOf({ bytes: batches.pack(entries, 0).bytes, firstOffset })];
}

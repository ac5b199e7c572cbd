/**
 * Reads the messages that a queue gives out, and finds out which of them must wait.
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { READ_BYTES_MAX } from "../common/mod.ts";
import { type Message, MessageReader, type StoredRecords } from "../messages/mod.ts";
import { routeFetch, type Routes } from "../partitions/mod.ts";
import { DELAY_MS_MAX } from "./queue_settings.ts";
import type { FoundMessages, Span } from "./queue_state.ts";

/** No queue gives out a message before the time in this header: milliseconds since 1970, or ISO 8601 with a zone. */
export const DELIVER_AFTER = "deliver-after";

const DELIVER_AFTER_BYTES = new TextEncoder().encode(DELIVER_AFTER);
const DECODER = new TextDecoder();
const TIME_BYTES_MAX = 40;
const ISO_TIME = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/;

/** A span of the log, with all messages in it. */
export interface ReadSpan extends Span, StoredRecords {
  readonly messages: FoundMessages[];
  /** Messages in it that no reader can unpack. */
  readonly unreadable: Span[];
  /** The size of its messages, unpacked. */
  readonly sizeBytes: number;
  readonly leaderEpoch: number;
  /** The bytes are invalid after this. */
  readonly release: () => void;
}

/** Reads from the beginning of `wanted`, which is before the stable end. It may end earlier. */
export async function readSpan(
  routes: Routes,
  partition: string,
  wanted: Span & { bytesMax: number; dateMs: number },
): Promise<ReadSpan> {
  const { bytesMax: maxBytes, first: offset } = wanted;
  const { unpacking } = routes;
  const found = await routeFetch(routes, partition, {
    offset,
    count: wanted.end - offset,
    maxBytes,
  });
  if (unpacking.isSpent) await unpacking.next();
  const records = { bytes: found.bytes, firstOffset: found.firstOffset ?? offset };
  const messages: { first: number; end: number; dateMs: number }[] = [];
  const unreadable: Span[] = [];
  const onUnreadable = (count: number, first: number) =>
    unreadable.push({ first, end: first + count });
  const reader = new MessageReader(records, { offset, onUnreadable, unpacking });
  let sizeBytes = 0, end: number | null = null;
  while (end === null && reader.next()) {
    let last = messages.at(-1);
    const dateMs = reader.hasHeaders ? deliverAfterIn(reader.fields(), wanted.dateMs) : 0;
    if (last?.end === reader.offset && last.dateMs === dateMs) last.end++;
    else messages.push(last = { first: reader.offset, end: reader.offset + 1, dateMs });
    sizeBytes += reader.sizeBytes;
    if (last.end >= wanted.end || sizeBytes >= maxBytes) end = last.end;
  }
  return {
    ...{ ...records, first: offset, end: end ?? reader.endOffset, messages, unreadable, sizeBytes },
    leaderEpoch: found.leaderEpoch ?? 0,
    release: found.release ?? (() => {}),
  };
}

/** Returns 0 unless the fields have a time that is ahead. One that is more than a year ahead is a mistake. */
function deliverAfterIn(fields: readonly (Uint8Array | null)[], nowMs: number): number {
  for (let index = 2; index < fields.length; index += 2) {
    const name = fields[index]!, value = fields[index + 1];
    if (name.length !== DELIVER_AFTER_BYTES.length || !value || value.length > TIME_BYTES_MAX) {
      continue;
    }
    if (!name.every((byte, at) => byte === DELIVER_AFTER_BYTES[at])) continue;
    const text = DECODER.decode(value);
    const ms = /^\d+$/.test(text) ? Number(text) : ISO_TIME.test(text) ? Date.parse(text) : 0;
    return ms > nowMs && ms <= nowMs + DELAY_MS_MAX ? ms : 0;
  }
  return 0;
}

/** Copies the records from the first to the last one that has some of these offsets. */
export function recordsWith({ bytes, firstOffset }: StoredRecords, span: Span): StoredRecords {
  const reader = new RecordReader(bytes);
  let start = 0, end = 0, first = firstOffset;
  for (let offset = firstOffset; offset < span.end && reader.next(); offset += reader.offsets) {
    end = reader.end;
    if (offset + reader.offsets > span.first) continue;
    start = end;
    first = offset + reader.offsets;
  }
  return { bytes: bytes.slice(start, end), firstOffset: first };
}

/** Reads some committed messages from an offset on. `end`: where to go on. */
export async function readMessages(
  routes: Routes,
  partition: string,
  { count, offset }: { offset: number; count: number },
): Promise<{ messages: Message[]; end: number }> {
  const { unpacking } = routes;
  const found = await routeFetch(routes, partition, { offset, count, maxBytes: READ_BYTES_MAX });
  const records = { bytes: found.bytes.slice(), firstOffset: found.firstOffset ?? offset };
  found.release?.();
  if (unpacking.isSpent) await unpacking.next();
  const reader = new MessageReader(records, { offset, unpacking });
  const messages: Message[] = [];
  while (messages.length < count && reader.next()) messages.push(reader.message());
  return { messages, end: messages.length < count ? reader.endOffset : reader.offset + 1 };
}

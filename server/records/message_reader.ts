/**
 * Reads single messages from stored records, whatever kind of record holds them.
 *
 * A batch that can't be unpacked is skipped, or what is left of it: one client's broken batch must not keep others from
 * the messages behind it.
 *
 * @module
 */

import { decompressedBytesMaxOf } from "./decompressed_size.ts";
import { RecordReader } from "../../storage/mod.ts";
import {
  type Message,
  MESSAGE_OVERHEAD_BYTES,
  type MessageHeader,
  NO_TIMESTAMP,
} from "./message.ts";
import {
  BATCH_HEADER_BYTES,
  codecOf,
  maxTimestampOf,
  RecordBatchError,
  recordCountOf,
} from "./record_batch.ts";
import { BatchReader } from "./records.ts";
import { type DecompressionBudget, ELEMENT_BYTES } from "./decompression_budget.ts";

/** Records as a log has them. Control records among them are skipped. */
export interface StoredRecords {
  readonly bytes: Uint8Array;
  /** Offset of the first message in them. */
  readonly firstOffset: number;
}

/** How to read messages. */
export interface MessageReaderOptions {
  /** The first message that is wanted. It may lie inside a batch. Default: the first of all. */
  readonly offset?: number;
  /** Passes over batches that say that all their messages are older, milliseconds since 1970. */
  readonly sinceMs?: number;
  /** Called with the number of messages that were skipped because they can't be read, and the offset of the first. */
  readonly onUnreadable?: ((messages: number, firstOffset: number) => void) | undefined;
  /** The node's. If its share is used up, the reader ends before the next batch. */
  readonly unpacking?: DecompressionBudget | undefined;
}

/** A header as an object, with its texts, costs as much as so many that are only copied. */
const OBJECT_COST = 16;
const NO_HEADERS: readonly MessageHeader[] = Object.freeze<MessageHeader[]>([]);

/** Goes through messages without an object for each: `while (reader.next()) use(reader.bytes, reader.start, reader.end)`. */
export class MessageReader {
  /** Offset of the current message. */
  offset = -1;
  /** Whether the reader has ended before a batch, which must wait for `DecompressionBudget.next()`. */
  isCut = false;
  /** Holds the current message's value. Changes from message to message. */
  bytes: Uint8Array;
  /** Where the value starts in `bytes`. */
  start = 0;
  /** Where it ends. A value of `null` has no bytes. */
  end = 0;
  readonly #records: RecordReader;
  readonly #options: MessageReaderOptions;
  readonly #fromOffset: number;
  /** The batch that holds the current message. */
  #batch: BatchReader | null = null;
  /** Offset after the messages of the current record. */
  #recordEndOffset: number;
  /** Offset of the first message in `#batch`. */
  #batchOffset = 0;

  constructor(records: StoredRecords, options: MessageReaderOptions = {}) {
    this.bytes = records.bytes;
    this.#records = new RecordReader(records.bytes);
    this.#options = options;
    this.#fromOffset = options.offset ?? records.firstOffset;
    this.#recordEndOffset = records.firstOffset;
  }

  /** The offset after the last message, once `next()` has returned false. */
  get endOffset(): number {
    return this.#recordEndOffset;
  }

  /** Milliseconds since 1970, or -1. */
  get timestampMs(): number {
    return this.#batch?.timestampMs ?? NO_TIMESTAMP;
  }

  /** The producer epoch of the current message's batch, or -1. */
  get producerEpoch(): number {
    return this.#batch?.header.producerEpoch ?? -1;
  }

  get hasHeaders(): boolean {
    return (this.#batch?.headerCount ?? 0) > 0;
  }

  /** Moves to the next message; false at the end. */
  next(): boolean {
    while (!this.#nextInBatch()) {
      if (this.isCut || !this.#records.next()) return false;
      const { bytes, end, isBatch, isBlank, offsets, start } = this.#records;
      const offset = this.#recordEndOffset;
      this.#recordEndOffset += offsets;
      if (this.#recordEndOffset <= this.#fromOffset || offsets === 0 || isBlank) continue;
      const { sinceMs, unpacking } = this.#options;
      if (isBatch && sinceMs !== undefined && maxTimestampOf(this.#records.payload()) < sinceMs) {
        continue;
      }
      if (isBatch) {
        this.isCut = unpacking?.mustWait(end - start) === true &&
          !unpacking.mayPass(workBytesMaxOf(this.#records.payload()));
        if (this.isCut) this.#recordEndOffset = Math.max(offset, this.#fromOffset);
        else this.#openBatch(offset);
        continue;
      }
      this.offset = offset;
      this.bytes = bytes;
      this.start = start;
      this.end = end;
      return true;
    }
    return true;
  }

  /** Size of the current message as limits count it: its bytes, and more for each header. */
  get sizeBytes(): number {
    return this.#batch?.sizeBytes ?? MESSAGE_OVERHEAD_BYTES + this.end - this.start;
  }

  /** The current message, with views of its bytes. */
  message(): Message {
    const { offset } = this;
    if (this.#batch !== null) {
      this.#options.unpacking?.spend(0, OBJECT_COST * this.#batch.headerCount);
      return this.#batch.message(offset);
    }
    const value = this.bytes.subarray(this.start, this.end);
    return { offset, timestampMs: this.timestampMs, key: null, value, headers: NO_HEADERS };
  }

  /** The fields of the current message, as views: key, value, and name and value of each header. */
  fields(): (Uint8Array | null)[] {
    if (this.#batch === null) return [null, this.bytes.subarray(this.start, this.end)];
    this.#options.unpacking?.spend(0, this.#batch.headerCount);
    return this.#batch.fields();
  }

  #openBatch(offset: number): void {
    this.offset = offset - 1;
    this.#batchOffset = offset;
    const { unpacking } = this.#options;
    const startMs = unpacking?.nowMs();
    try {
      const batch = new BatchReader(this.#records.payload());
      const workBytes = batch.bytes.length + ELEMENT_BYTES * batch.header.recordCount;
      unpacking?.spendSince(startMs!, workBytes);
      this.#batch = batch;
      this.bytes = batch.bytes;
    } catch (error) {
      unpacking?.spendSince(startMs!);
      this.#skipBatch(error);
    }
  }

  #nextInBatch(): boolean {
    const batch = this.#batch;
    if (batch === null) return false;
    try {
      while (this.offset + 1 < this.#recordEndOffset && batch.next()) {
        this.offset = this.#batchOffset + batch.place;
        if (this.offset < this.#fromOffset) continue;
        this.start = batch.start;
        this.end = batch.end;
        return true;
      }
      this.#batch = null;
    } catch (error) {
      this.#skipBatch(error);
    }
    return false;
  }

  /** Skips the rest of the batch after the current message. */
  #skipBatch(error: unknown): void {
    if (!(error instanceof RecordBatchError)) throw error;
    this.#batch = null;
    const firstOffset = Math.max(this.offset + 1, this.#fromOffset);
    const messages = this.#recordEndOffset - firstOffset;
    const { onUnreadable, unpacking } = this.#options;
    onUnreadable?.(messages, firstOffset);
    if (unpacking !== undefined) unpacking.unreadable += messages;
  }
}

/** Upper bound for the work of opening a batch, in bytes. */
function workBytesMaxOf(batch: Uint8Array): number {
  try {
    const codec = codecOf(batch), records = batch.subarray(BATCH_HEADER_BYTES);
    const bytes = codec === "none" ? records.length : decompressedBytesMaxOf(codec, records);
    return bytes + ELEMENT_BYTES * recordCountOf(batch);
  } catch {
    return Infinity; // The batch is damaged. Opening it reports that.
  }
}

/** Iterates over messages. Their bytes are views. */
export function* messagesOf(
  records: StoredRecords,
  options?: MessageReaderOptions,
): Generator<Message, void, undefined> {
  const reader = new MessageReader(records, options);
  while (reader.next()) yield reader.message();
}

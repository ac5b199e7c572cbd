/**
 * Reads individual messages from log records of any kind.
 *
 * If a batch can't be decoded, its remaining messages are skipped. One client's corrupt batch must
 * not block consumers from reading later messages.
 *
 * @module
 */

import type { RecordMark } from "../../wire/record_reader.ts";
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

/** Encoded log records. Readers skip the control records among them. */
export interface StoredRecords {
  readonly bytes: Uint8Array;
  /** Offset of the first message. */
  readonly firstOffset: number;
}

/** The place of the message with `offset` in the batch that starts at `batchOffset`. */
export interface MessageMark {
  readonly batchOffset: number;
  readonly offset: number;
  readonly record: RecordMark;
}

/** Options of a {@link MessageReader}. */
export interface MessageReaderOptions {
  /** The offset to start at, which may be inside a batch. Default: the first message. */
  readonly offset?: number;
  /** The mark of an earlier reader of the same records. It saves the walk through its batch. */
  readonly mark?: MessageMark | undefined;
  /**
   * Skips batches whose maximum timestamp is before this time, in milliseconds since the Unix
   * epoch.
   */
  readonly sinceMs?: number;
  /**
   * Called with the number of unreadable messages that were skipped, and the offset of the first.
   */
  readonly onUnreadable?: ((messages: number, firstOffset: number) => void) | undefined;
  /** The node's decompression budget. When it is spent, the reader stops before the next batch. */
  readonly decompression?: DecompressionBudget | undefined;
}

/** Cost of decoding a header into an object, relative to copying it. */
const OBJECT_COST = 16;
const NO_HEADERS: readonly MessageHeader[] = Object.freeze<MessageHeader[]>([]);

/**
 * An allocation-free cursor over messages:
 * `while (reader.next()) use(reader.bytes, reader.start, reader.end)`.
 */
export class MessageReader {
  /** Offset of the current message. */
  offset = -1;
  /**
   * Whether the reader stopped early because the next batch must wait for
   * `DecompressionBudget.next()`.
   */
  isThrottled = false;
  /** The buffer that contains the current message's value. It may change with each message. */
  bytes: Uint8Array;
  /** Start of the value in `bytes`. */
  start = 0;
  /** End of the value in `bytes`. A `null` value is empty. */
  end = 0;
  readonly #records: RecordReader;
  readonly #options: MessageReaderOptions;
  readonly #fromOffset: number;
  /** The batch that contains the current message. */
  #batch: BatchReader | null = null;
  /** The offset after the last message of the current log record. */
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

  /**
   * The offset after the current log record, or after the last one once `next()` has returned
   * false.
   */
  get endOffset(): number {
    return this.#recordEndOffset;
  }

  /** The current message's timestamp, in milliseconds since the Unix epoch, or -1. */
  get timestampMs(): number {
    return this.#batch?.timestampMs ?? NO_TIMESTAMP;
  }

  /** The producer epoch of the current message's batch, or -1. */
  get producerEpoch(): number {
    return this.#batch?.header.producerEpoch ?? -1;
  }

  /** Start of the current message's key, value and headers in `bytes`. */
  get fieldsStart(): number {
    return this.#batch?.fieldsAt ?? this.start;
  }

  get fieldsEnd(): number {
    return this.#batch?.recordEnd ?? this.end;
  }

  /** The place of the current message, or `undefined` if it is in no batch. */
  get mark(): MessageMark | undefined {
    if (this.#batch === null) return undefined;
    return { batchOffset: this.#batchOffset, offset: this.offset, record: this.#batch.mark };
  }

  get hasHeaders(): boolean {
    return (this.#batch?.headerCount ?? 0) > 0;
  }

  /** Advances to the next message. Returns false at the end. */
  next(): boolean {
    while (!this.#nextInBatch()) {
      if (this.isThrottled || !this.#records.next()) return false;
      const { bytes, end, isBatch, isBlank, offsets, start } = this.#records;
      const offset = this.#recordEndOffset;
      this.#recordEndOffset += offsets;
      if (this.#recordEndOffset <= this.#fromOffset || offsets === 0 || isBlank) continue;
      const { sinceMs, decompression } = this.#options;
      if (isBatch && sinceMs !== undefined && maxTimestampOf(this.#records.payload()) < sinceMs) {
        continue;
      }
      if (isBatch) {
        this.isThrottled = decompression?.mustWait(end - start) === true &&
          !decompression.mayPass(workBytesMaxOf(this.#records.payload()));
        if (this.isThrottled) this.#recordEndOffset = Math.max(offset, this.#fromOffset);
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

  /**
   * The size of the current message for limits: its bytes, plus an overhead per message and header.
   */
  get sizeBytes(): number {
    return this.#batch?.sizeBytes ?? MESSAGE_OVERHEAD_BYTES + this.end - this.start;
  }

  /** Returns the current message. Its byte fields are views. */
  message(): Message {
    const { offset } = this;
    if (this.#batch !== null) {
      this.#options.decompression?.spend(0, OBJECT_COST * this.#batch.headerCount);
      return this.#batch.message(offset);
    }
    const value = this.bytes.subarray(this.start, this.end);
    return { offset, timestampMs: this.timestampMs, key: null, value, headers: NO_HEADERS };
  }

  /**
   * Returns views of the current message's key and value, followed by the key and value of each
   * header.
   */
  fields(): (Uint8Array | null)[] {
    if (this.#batch === null) return [null, this.bytes.subarray(this.start, this.end)];
    this.#options.decompression?.spend(0, this.#batch.headerCount);
    return this.#batch.fields();
  }

  #openBatch(offset: number): void {
    this.offset = offset - 1;
    this.#batchOffset = offset;
    const { decompression, mark } = this.#options;
    const startMs = decompression?.nowMs();
    try {
      const batch = new BatchReader(this.#records.payload());
      const workBytes = batch.bytes.length + ELEMENT_BYTES * batch.header.recordCount;
      decompression?.spendSince(startMs!, workBytes);
      this.#batch = batch;
      this.bytes = batch.bytes;
      if (mark?.batchOffset === offset && mark.offset <= this.#fromOffset) batch.seek(mark.record);
    } catch (error) {
      decompression?.spendSince(startMs!);
      this.#skipBatch(error);
    }
  }

  #nextInBatch(): boolean {
    const batch = this.#batch;
    if (batch === null) return false;
    try {
      while (this.offset + 1 < this.#recordEndOffset && batch.next()) {
        this.offset = this.#batchOffset + batch.relativeOffset;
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

  /** Skips the remainder of a corrupt batch. */
  #skipBatch(error: unknown): void {
    if (!(error instanceof RecordBatchError)) throw error;
    this.#batch = null;
    const firstOffset = Math.max(this.offset + 1, this.#fromOffset);
    const messages = this.#recordEndOffset - firstOffset;
    const { onUnreadable, decompression } = this.#options;
    onUnreadable?.(messages, firstOffset);
    if (decompression !== undefined) decompression.unreadable += messages;
  }
}

/** Returns an upper bound for the cost of opening a batch, in bytes. */
function workBytesMaxOf(batch: Uint8Array): number {
  try {
    const bytes = decompressedBytesMaxOf(codecOf(batch), batch.subarray(BATCH_HEADER_BYTES));
    return bytes + ELEMENT_BYTES * recordCountOf(batch);
  } catch {
    return Infinity; // The batch is corrupt, which is reported when it is opened.
  }
}

/** Iterates over messages. Their byte fields are views. */
export function* messagesOf(
  records: StoredRecords,
  options?: MessageReaderOptions,
): Generator<Message, void, undefined> {
  const reader = new MessageReader(records, options);
  while (reader.next()) yield reader.message();
}

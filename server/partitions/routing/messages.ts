/**
 * The bodies of the RPCs that nodes make for their clients. Each is a table of fields, except the responses of reads:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | only from a leader: 0 if it doesn't lead the segment, and nothing follows |
 * | 8, n | only from a leader: the high watermark, and the `transactionSummary` there |
 * | 8 | offset of the first record |
 * | 4 | number of records |
 * | rest | packed records |
 *
 * @module
 */

import { BATCH_MESSAGES_MAX, countRecords, type RecordBatch } from "../../../storage/mod.ts";
import {
  bool,
  ByteReader,
  ByteWriter,
  type Field,
  MalformedError,
  mapped,
  orNull,
  string,
  struct,
  u32,
  U32_MAX,
  u64,
} from "../../../world/mod.ts";
import {
  type BatchResult,
  type ConsumedEntries,
  type TransactionSummary,
  transactionSummary,
} from "../../replication/mod.ts";
import { type Codec, RemoteError, type Reply } from "../../rpc/mod.ts";
import { rejectionOf, type TransactionalWrite } from "../../common/mod.ts";
import type { LocatedMessages, RequestedMessages } from "../cache/mod.ts";

const NO_DETAIL = new Uint8Array(0);
/** Records of this size are sent from where they are, bytes. Copying shorter ones costs less than a write. */
const LONG_READ_BYTES = 32 * 1024;

/** Appends messages to an open segment that the called node leads: all, or none. */
export interface AppendRequest {
  partition: string;
  segment: number;
  /** Whether a batch has values of `PUT`: see `NodeConfig.maxTextSegmentEntries`. */
  hasPuts: boolean;
  /** For batches of a transaction, which are all of one producer and epoch; `null`: these are others. */
  write: TransactionalWrite | null;
  batch: RecordBatch;
}

/** Consumes entries from the shared cursor, on the leader of the open segment. */
export interface ConsumeRequest {
  partition: string;
  segment: number;
  count: number;
  /** The leader may say that there is nothing without asking a majority: the caller does that. */
  isUnconfirmed: boolean;
}

/** Reads committed entries of a segment that the called node holds. */
export interface ReadRequest extends RequestedMessages {
  partition: string;
  segment: number;
  /** Of the segment's log. Default: 0. */
  generation?: number | undefined;
}

/**
 * Reads committed entries of an open segment that the called node leads. Here `offset` is counted from the partition's
 * beginning. `count` 0 only asks for the high watermark.
 */
export interface ReadOpenRequest extends Omit<ReadRequest, "generation">, Isolation {
  /** How long to wait if nothing is committed at the offset yet, milliseconds. */
  waitMs: number;
}

/** What a reader gets of transactions. */
export interface Isolation {
  /** All messages, also undecided and aborted ones. Default: only committed ones. */
  readonly isUncommitted?: boolean | undefined;
}

/** A high watermark of a partition, and what was undecided and aborted there. */
export interface Watermarks {
  /** Offset after the partition's last committed entry. */
  readonly highWatermark: number;
  /** Of the open segment. */
  readonly transactions: TransactionSummary;
}

/** Records of an open segment, with aborted ones; none if there is nothing for the reader at the offset yet. */
export interface OpenSegmentRecords extends LocatedMessages, Watermarks {}

/** Records that a client sends. They are read as a view. */
const newRecords: Field<RecordBatch> = {
  write: (writer, { bytes }) => void writer.bytes(bytes),
  read(reader) {
    const bytes = reader.bytes();
    const counts = countRecords(bytes);
    if (counts !== null && counts.count === counts.entryCount && counts.count > 0) {
      return { bytes, ...counts };
    }
    throw new MalformedError(`append of ${bytes.length} bytes that are not packed entries`);
  },
};

/** An offset, an error with its code, or an offset with a time. */
export const batchResult: Field<BatchResult> = {
  write(writer, answer) {
    if (typeof answer === "number") return void writer.u8(0).u64(answer);
    if ("appendMs" in answer) return void writer.u8(2).u64(answer.offset).u64(answer.appendMs);
    const { code, message } = rejectionOf(answer);
    writer.u8(1).u16(code).string(message);
  },
  read(reader) {
    const form = reader.u8();
    if (form === 0) return reader.u64();
    if (form === 1) return new RemoteError(reader.u16(), reader.string(), NO_DETAIL);
    if (form === 2) return { offset: reader.u64(), appendMs: reader.u64() };
    throw new MalformedError(`an answer to an append has no form ${form}`);
  },
};

function mustHoldRecords(bytes: Uint8Array, count: number): Uint8Array {
  const counts = countRecords(bytes);
  if (counts?.entryCount === count && counts.count === count) return bytes;
  throw new MalformedError(`${bytes.length} bytes that are not ${count} packed messages`);
}

export const appendRequest: Field<AppendRequest> = struct({
  partition: string,
  segment: u32,
  hasPuts: bool,
  write: orNull(struct<TransactionalWrite>({ transactionalId: string, mayAdd: bool })),
  batch: newRecords,
});

export const consumedEntries: Field<ConsumedEntries> = {
  write: (writer, { bytes, count, isExhausted }) =>
    void writer.bool(isExhausted).u32(count).bytes(bytes),
  read(reader) {
    const isExhausted = reader.bool(), count = reader.u32();
    return { isExhausted, count, bytes: mustHoldRecords(reader.bytes(), count) };
  },
};

/**
 * A larger limit is lowered, and the caller reads again. ⛔ The response's count has 32 bits, and exceeds the limit if
 * the first record begins before the offset.
 */
const limit: Field<number> = mapped(u32, {
  from: (value: number) => Math.min(value, U32_MAX - 2 * BATCH_MESSAGES_MAX),
  to: (value) => value,
});

const READ_FIELDS = { partition: string, segment: u32, offset: u64, count: limit, maxBytes: limit };
export const readRequest: Field<ReadRequest> = struct<ReadRequest>({
  ...READ_FIELDS,
  generation: mapped<number | undefined, number>(u32, { from: (value) => value ?? 0, to: Number }),
});
export const readOpenRequest: Field<ReadOpenRequest> = struct<ReadOpenRequest>({
  ...READ_FIELDS,
  waitMs: u32,
  isUncommitted: mapped<boolean | undefined, boolean>(bool, { from: Boolean, to: Boolean }),
});

/** Encoding releases the entries when they are no longer needed. */
export const readResponse: Codec<LocatedMessages, Reply> = {
  encode: (entries) => writeEntries(new ByteWriter(), entries),
  decode: (body) => readEntries(new ByteReader(body)),
};

/** The same. `null`: the node doesn't lead the segment, or it is closed. */
export const readOpenResponse: Codec<OpenSegmentRecords | null, Reply> = {
  encode(entries) {
    const writer = new ByteWriter().bool(entries !== null);
    if (entries === null) return writer.view;
    transactionSummary.write(writer.u64(entries.highWatermark), entries.transactions);
    return writeEntries(writer, entries);
  },
  decode(body) {
    const reader = new ByteReader(body);
    if (!reader.bool()) return null;
    return {
      highWatermark: reader.u64(),
      transactions: transactionSummary.read(reader),
      ...readEntries(reader),
    };
  },
};

function writeEntries(
  writer: ByteWriter,
  { bytes, count, firstOffset, release = () => {}, headroomBefore }: LocatedMessages,
): Reply {
  writer.u64(firstOffset).u32(count);
  if (bytes.length >= LONG_READ_BYTES) {
    return { head: writer.view, rest: bytes, release, headroomBefore };
  }
  writer.raw(bytes);
  release();
  return writer.view;
}

function readEntries(reader: ByteReader): LocatedMessages {
  const firstOffset = reader.u64(), count = reader.u32();
  return { bytes: mustHoldRecords(reader.rest(), count), count, firstOffset };
}

/** Whether a reader waits for the bucket. */
export interface Patience {
  /** It doesn't: it gets a `WouldBlockError`, and the records are fetched for its next attempt. Default: false. */
  isNonBlocking?: boolean | undefined;
}

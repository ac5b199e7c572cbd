/**
 * The calls that nodes make for their clients.
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 4 append | {@link APPEND}: partition string, segment (4), has `PUT`s (1), transaction, packed records | answers |
 * | 5 consume | {@link CONSUME} | exhausted (1), count (4), packed entries |
 * | 6 read | {@link readRequest}, its offset is in the segment | count (4), packed records, offset of the first in the segment (8; may be missing) |
 * | 14 read open | the same with an offset in the partition, wait ms (4), also undecided ones (1) | high watermark in the partition (8), `transactionSummary` there, count (4), packed records, offset of the first in the partition (8; may be missing) |
 *
 * If the offset of the first is missing, it is the requested one.
 *
 * An append has an answer for each record batch. An answer is 0 (1) and
 * the offset of the first message in the partition (8), or 1 (1) and why it was refused: code (2), text string,
 * or 2 (1), the offset (8) and the time that the leader gave the batch (8).
 *
 * Replies of leaders begin with 1 (1), or are 0 (1): the node doesn't lead the segment, or it is closed. Then nothing was
 * done: call the next leader.
 *
 * @module
 */

import { BATCH_MESSAGES_MAX, countRecords, type RecordBatch } from "../../../storage/mod.ts";
import {
  bool,
  ByteReader,
  ByteWriter,
  type Field,
  list,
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
  type BatchAnswer,
  type ConsumedEntries,
  type Entries,
  type TransactionSummary,
  transactionSummary,
} from "../../replication/mod.ts";
import { type NodeCall, RemoteError, type Reply } from "../../rpc/mod.ts";
import { refusalOf, type TransactionalWrite } from "../../common/mod.ts";
import type { PlacedEntries, WantedEntries } from "../cache/mod.ts";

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
export interface ReadRequest extends WantedEntries {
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
export interface OpenEntries extends PlacedEntries, Watermarks {}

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
export const batchAnswer: Field<BatchAnswer> = {
  write(writer, answer) {
    if (typeof answer === "number") return void writer.u8(0).u64(answer);
    if ("appendMs" in answer) return void writer.u8(2).u64(answer.offset).u64(answer.appendMs);
    const { code, message } = refusalOf(answer);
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

/** A count, and records with as many messages. */
const entries: Field<Entries> = {
  write: (writer, { bytes, count }) => void writer.u32(count).bytes(bytes),
  read(reader) {
    const count = reader.u32();
    const bytes = reader.bytes();
    const counts = countRecords(bytes);
    if (counts?.entryCount === count && counts.count === count) return { bytes, count };
    throw new MalformedError(`${bytes.length} bytes that are not ${count} packed messages`);
  },
};

/** The reply is `null` if the node doesn't lead the segment, or it is closed. */
export const APPEND: Readonly<NodeCall<AppendRequest, BatchAnswer[] | null>> = {
  method: "append",
  request: struct({
    partition: string,
    segment: u32,
    hasPuts: bool,
    write: orNull(struct<TransactionalWrite>({ transactionalId: string, mayAdd: bool })),
    batch: newRecords,
  }),
  reply: orNull(list(batchAnswer)),
};

/** The same. */
export const CONSUME: Readonly<NodeCall<ConsumeRequest, ConsumedEntries | null>> = {
  method: "consume",
  request: struct({ partition: string, segment: u32, count: u32, isUnconfirmed: bool }),
  reply: orNull({
    write(writer, taken) {
      writer.bool(taken.isExhausted);
      entries.write(writer, taken);
    },
    read: (reader) => ({ isExhausted: reader.bool(), ...entries.read(reader) }),
  }),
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

/** Releases the entries when they are no longer needed. */
export function writeReadReply(
  { bytes, count, firstOffset, release = () => {}, roomBefore }: PlacedEntries,
  { offset }: Pick<ReadRequest, "offset">,
  writer: ByteWriter = new ByteWriter(),
): Reply {
  writer.u32(count);
  if (bytes.length >= LONG_READ_BYTES && firstOffset === offset) {
    return { head: writer.u32(bytes.length).view, rest: bytes, release, roomBefore };
  }
  writer.bytes(bytes).u64(firstOffset);
  release();
  return writer.view;
}

export function readReadReply(
  body: Uint8Array,
  { offset }: Pick<ReadRequest, "offset">,
  reader: ByteReader = new ByteReader(body),
): PlacedEntries {
  const found = entries.read(reader);
  return { ...found, firstOffset: reader.remainingBytes > 0 ? reader.u64() : offset };
}

/** `null`: not the leader, or closed. Releases the entries when they are no longer needed. */
export function writeReadOpenReply(
  read: OpenEntries | null,
  request: Pick<ReadRequest, "offset">,
): Reply {
  const writer = new ByteWriter().bool(read !== null);
  if (read === null) return writer.view;
  transactionSummary.write(writer.u64(read.highWatermark), read.transactions);
  return writeReadReply(read, request, writer);
}

export function readReadOpenReply(
  body: Uint8Array,
  request: Pick<ReadRequest, "offset">,
): OpenEntries | null {
  const reader = new ByteReader(body);
  if (!reader.bool()) return null;
  const committed = { highWatermark: reader.u64(), transactions: transactionSummary.read(reader) };
  return { ...committed, ...readReadReply(body, request, reader) };
}

/** Whether a reader waits for the bucket. */
export interface Patience {
  /** It doesn't: it gets a `NotYetError`, and the records are fetched for its next attempt. Default: false. */
  isImpatient?: boolean | undefined;
}

/**
 * Message types and codecs of forwarded requests. Most are declared as field tables. Read responses
 * have this layout:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | leader reads only: 0 if the node is not the leader, in which case the response ends here |
 * | 8, n | leader reads only: the high watermark and its `transactionSummary` |
 * | 8 | offset of the first record |
 * | 4 | number of records |
 * | remainder | encoded records |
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
/**
 * Minimum size of records that are sent without copying, in bytes. Below it, a copy is cheaper than
 * an extra write.
 */
const LARGE_READ_BYTES = 32 * 1024;

/** Appends messages atomically to an open segment that the receiver leads. */
export interface AppendRequest {
  partition: string;
  segment: number;
  /** Whether any batch contains `PUT` values. See `NodeConfig.maxTextSegmentEntries`. */
  hasPuts: boolean;
  /**
   * Set for transactional batches, which must all have the same producer id and epoch. Otherwise
   * `null`.
   */
  write: TransactionalWrite | null;
  batch: RecordBatch;
}

/** Consumes messages from the shared cursor, on the leader of the open segment. */
export interface ConsumeRequest {
  partition: string;
  segment: number;
  count: number;
  /**
   * Whether the leader may return an empty result without a leadership check. The caller then
   * performs the check.
   */
  isUnconfirmed: boolean;
}

/** Reads committed messages from the receiver's replica of a segment. */
export interface ReadRequest extends RequestedMessages {
  partition: string;
  segment: number;
  /** Generation of the segment's log. Default: 0. */
  generation?: number | undefined;
}

/**
 * Reads committed messages from an open segment that the receiver leads. `offset` is a partition
 * offset. A `count` of 0 requests only the high watermark.
 */
export interface ReadOpenRequest extends Omit<ReadRequest, "generation">, Isolation {
  /** Maximum time to wait for the offset to be committed, in milliseconds. */
  waitMs: number;
}

/** The isolation level of a read. */
export interface Isolation {
  /**
   * True for `read_uncommitted`, which includes open and aborted transactions. Default:
   * `read_committed`.
   */
  readonly isUncommitted?: boolean | undefined;
}

/** A partition's high watermark, and the transaction state at that offset. */
export interface Watermarks {
  /** The offset after the last committed message. */
  readonly highWatermark: number;
  /** The transaction state of the open segment. */
  readonly transactions: TransactionSummary;
}

/** Unfiltered records of an open segment. Empty if no message is visible at the offset yet. */
export interface OpenSegmentRecords extends LocatedMessages, Watermarks {}

/** Codec for the records of an append. Decoding returns a view, not a copy. */
const newRecords: Field<RecordBatch> = {
  write: (writer, { bytes }) => {
    writer.bytes(bytes);
  },
  read(reader) {
    const bytes = reader.bytes();
    const counts = countRecords(bytes);
    if (counts !== null && counts.count === counts.entryCount && counts.count > 0) {
      return { bytes, ...counts };
    }
    throw new MalformedError(`malformed log records in an append of ${bytes.length} bytes`);
  },
};

/** Codec for a batch result: a base offset, an error, or a base offset with its log append time. */
export const batchResult: Field<BatchResult> = {
  write(writer, result) {
    if (typeof result === "number") {
      writer.u8(0).u64(result);
      return;
    }
    if ("appendMs" in result) {
      writer.u8(2).u64(result.offset).u64(result.appendMs);
      return;
    }
    const { code, message } = rejectionOf(result);
    writer.u8(1).u16(code).string(message);
  },
  read(reader) {
    const form = reader.u8();
    if (form === 0) return reader.u64();
    if (form === 1) return new RemoteError(reader.u16(), reader.string(), NO_DETAIL);
    if (form === 2) return { offset: reader.u64(), appendMs: reader.u64() };
    throw new MalformedError(`unknown result type ${form} in an append response`);
  },
};

function validateRecords(bytes: Uint8Array, count: number): Uint8Array {
  const counts = countRecords(bytes);
  if (counts?.entryCount === count && counts.count === count) return bytes;
  throw new MalformedError(
    `malformed log records: expected ${count} messages in ${bytes.length} bytes`,
  );
}

export const appendRequest: Field<AppendRequest> = struct({
  partition: string,
  segment: u32,
  hasPuts: bool,
  write: orNull(struct<TransactionalWrite>({ transactionalId: string, mayAdd: bool })),
  batch: newRecords,
});

export const consumedEntries: Field<ConsumedEntries> = {
  write: (writer, { bytes, count, isExhausted }) => {
    writer.bool(isExhausted).u32(count).bytes(bytes);
  },
  read(reader) {
    const isExhausted = reader.bool();
    const count = reader.u32();
    return { isExhausted, count, bytes: validateRecords(reader.bytes(), count) };
  },
};

/**
 * Codec for a read's limit on messages or bytes. It caps the value a little below 2^32, so a caller
 * that wants more gets less and reads again. The margin is two batches. A response has whole
 * batches, so it can exceed the limit at both ends, and its message count must still fit into 32
 * bits.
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

/** Codec for a read response. The encoder releases the records once they are copied or sent. */
export const readResponse: Codec<LocatedMessages, Reply> = {
  encode: (entries) => writeEntries(new ByteWriter(), entries),
  decode: (body) => readEntries(new ByteReader(body)),
};

/**
 * Like {@link readResponse}, for leader reads. `null` if the node is not the leader or the segment
 * is closed.
 */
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
  if (bytes.length >= LARGE_READ_BYTES) {
    return { head: writer.view, rest: bytes, release, headroomBefore };
  }
  writer.raw(bytes);
  release();
  return writer.view;
}

function readEntries(reader: ByteReader): LocatedMessages {
  const firstOffset = reader.u64();
  const count = reader.u32();
  return { bytes: validateRecords(reader.rest(), count), count, firstOffset };
}

/** Whether a read may block on the bucket. */
export interface BlockingMode {
  /**
   * If true, the read throws `WouldBlockError`, and the records load in the background. Default:
   * false.
   */
  isNonBlocking?: boolean | undefined;
}

/**
 * Control records: the log records of a segment that are not messages. The last control record is
 * sufficient to find the shared cursor (the read position of `GET` requests), the first unstable
 * offset, and the positions of the producer and queue state. A *delay list* is a queue's index of
 * delayed messages, stored in one or more parts.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | kind: 1 cursor; 2 cursor and producers; 3 transaction begin; 4 transaction end; 5 queue snapshot; 6 delay list part; 7 queue changes; 8 placeholder for a lost record, whose fields are 0 |
 * | 8 | shared cursor: offset of the message that the next `GET` returns. Kind 1 ends here |
 * | 8 | 1 + position of the last record with a producer table, which may be this record; 0 if none |
 * | 8 | 1 + position of the last record of kind 5 or 7; 0 if none |
 * | 4 | only if the previous field isn't 0: the oldest segment with a delay list that it references; 0 if none |
 * | 8 | total bytes by which the earlier control records exceed the size of kind 1 |
 * | 1… | {@link transactionSummary} |
 * | … | kind 2, if the table position is this record's: the producer table (`producer_table.ts`) |
 * | … | kind 5: a snapshot of the queues (`queues/queue_record.ts`) |
 * | 8, … | kind 7: position of the previous record of kind 5 or 7, and the changes since that record |
 * | … | kind 6: the part (`queues/delay_list_part.ts`) |
 * | 8, 4, 8 | kinds 3, 4: producer id, producer epoch, transaction number |
 * | 1… | kinds 3, 4: a flag for whether it aborts messages, and if so an {@link abortList} |
 *
 * Future kinds must have the same header as kind 2, so that this version can recover segments of a
 * newer version.
 *
 * @module
 */

import { CorruptionError, type Log } from "../../../storage/mod.ts";
import {
  bigU64,
  ByteReader,
  ByteWriter,
  type Field,
  list,
  MalformedError,
  mapped,
  orNull,
  struct,
  u32,
  u64,
} from "../../../world/mod.ts";
import type { PartitionInfo } from "../../metadata/mod.ts";
import type { ProducerTable, ProducerTransaction } from "./producer_table.ts";

const KIND_CURSOR = 1;
const KIND_PRODUCERS = 2;
const KIND_BEGINS = 3;
const KIND_ENDED = 4;
const KIND_QUEUES = 5;
const KIND_LIST_PART = 6;
const KIND_QUEUE_CHANGES = 7;
const KIND_LOST = 8;

/**
 * The transaction state that reads need, at one position in a segment. Offsets are partition
 * offsets.
 */
export interface TransactionSummary {
  /** First offset of the oldest open transaction, or `null` if none is open. */
  readonly firstUnstableOffset: number | null;
  /**
   * First offset of the oldest transaction that was aborted in this segment, or `null` if there is
   * none.
   */
  readonly abortedFrom: number | null;
  /** Position of the last record with an {@link AbortList}. */
  readonly abortsAt: number | null;
}

/** The state with no open or aborted transactions. */
export const NO_TRANSACTIONS: TransactionSummary = {
  firstUnstableOffset: null,
  abortedFrom: null,
  abortsAt: null,
};

/** Returns the initial transaction state of the partition's open segment. */
export function inheritedTransactions({ firstUnstableOffset }: PartitionInfo): TransactionSummary {
  return firstUnstableOffset === null
    ? NO_TRANSACTIONS
    : { ...NO_TRANSACTIONS, firstUnstableOffset };
}

/** Encodes a {@link TransactionSummary}. It uses one byte if there are no transactions. */
export const transactionSummary: Field<TransactionSummary> = mapped(
  orNull(struct<TransactionSummary>({
    firstUnstableOffset: orNull(u64),
    abortedFrom: orNull(u64),
    abortsAt: orNull(u64),
  })),
  {
    from: (summary) =>
      summary.firstUnstableOffset === null && summary.abortedFrom === null ? null : summary,
    to: (stored) => stored ?? NO_TRANSACTIONS,
  },
);

/** An offset range in which a producer's transactional batches are aborted. */
export interface AbortedRange {
  readonly producerId: bigint;
  readonly first: number;
  /** Offset of the abort marker. */
  readonly last: number;
}

/** Part of a segment's aborted transactions, in the order of their markers. */
export interface AbortList {
  readonly ranges: readonly AbortedRange[];
  /** Position of the record with the previous list, or `null` if there is none. */
  readonly beforeAt: number | null;
}

/** Encodes an {@link AbortList} in control records and RPC responses. */
export const abortList: Field<AbortList> = struct<AbortList>({
  ranges: list(struct<AbortedRange>({ producerId: bigU64, first: u64, last: u64 })),
  beforeAt: orNull(u64),
});

/** The transaction fields of a record of kind 3 or 4. */
export interface TransactionStep extends ProducerTransaction {
  /** True if the transaction begins with the batch after this record, and false if it ends. */
  readonly isBegin: boolean;
  readonly aborts: AbortList | null;
}

const STEP = struct<Omit<TransactionStep, "isBegin">>({
  producerId: bigU64,
  producerEpoch: u32,
  transaction: bigU64,
  aborts: orNull(abortList),
});

/** The state in a control record. */
export interface Control {
  /** Offset of the message that the next `GET` returns. */
  readonly cursor: number;
  /** Position of the last record with a producer table, or `null` if the segment has none yet. */
  readonly tableAt: number | null;
  /** Position of the last queue state record, or `null` if the segment has none yet. */
  readonly queuesAt: number | null;
  /**
   * The oldest segment with a delay list that the queue state references, or `null` if there is
   * none.
   */
  readonly listsFrom: number | null;
  /**
   * Total bytes by which the control records up to this one exceed {@link CURSOR_RECORD_BYTES}
   * each.
   */
  readonly extraBytes: number;
  /**
   * The transaction state. It is inherited from the previous segment until this segment has a
   * producer table.
   */
  readonly transactions: TransactionSummary;
}

/** The state of a segment without control records. */
export const NO_CONTROL: Control = {
  cursor: 0,
  tableAt: null,
  queuesAt: null,
  listsFrom: null,
  extraBytes: 0,
  transactions: NO_TRANSACTIONS,
};

/** Payload bytes of a record of kind 1. */
export const CURSOR_RECORD_BYTES = 9;

/**
 * Encodes a record that moves the shared cursor to `offset`. `before` is the previous control
 * state.
 */
export function encodeMove(before: Control, offset: number): Uint8Array {
  return before.tableAt === null && before.queuesAt === null
    ? new ByteWriter(CURSOR_RECORD_BYTES).u8(KIND_CURSOR).u64(offset).view
    : beginRecord(KIND_PRODUCERS, { ...before, cursor: offset }).view;
}

/**
 * Encodes a record at `position` with a snapshot of the producer table. `before` is the previous
 * control state.
 */
export function encodeTable(
  before: Control,
  { table, position, nowMs }: { table: ProducerTable; position: number; nowMs: number },
): Uint8Array {
  const transactions = { ...before.transactions, firstUnstableOffset: table.firstUnstableOffset() };
  const writer = beginRecord(KIND_PRODUCERS, { ...before, tableAt: position, transactions });
  table.write(writer, nowMs);
  return writer.view;
}

/**
 * Encodes a transaction's begin or end, in a segment with a producer table. `transactions` is the
 * resulting state.
 */
export function encodeStep(
  before: Control,
  { step, transactions }: { step: TransactionStep; transactions: TransactionSummary },
): Uint8Array {
  const writer = beginRecord(step.isBegin ? KIND_BEGINS : KIND_ENDED, { ...before, transactions });
  STEP.write(writer, step);
  return writer.view;
}

/**
 * Encodes the placeholder that keeps the position of a lost control record. It is never a log's
 * last one.
 */
export function encodePlaceholder(): Uint8Array {
  return beginRecord(KIND_LOST, NO_CONTROL).view;
}

/** Whether a control record is the placeholder for a lost one. */
export function isPlaceholder(payload: Uint8Array): boolean {
  return payload[0] === KIND_LOST;
}

/** The delay lists that a queue state record references. */
export interface DelayListRefs {
  /** The parts of the new lists. */
  readonly parts: readonly Uint8Array[];
  /** See {@link Control}. */
  readonly listsFrom: number | null;
  /**
   * Whether the record has only the changes since the segment's last queue state record. Default: a
   * snapshot.
   */
  readonly isChange?: boolean;
}

/** Encodes the delay list parts and then the queue state, as records starting at `position`. */
export function encodeQueuesRecords(
  before: Control,
  { isChange, listsFrom, parts, position, queues }: DelayListRefs & {
    queues: Uint8Array;
    position: number;
  },
): Uint8Array[] {
  let last = before;
  const records = parts.map((part) => {
    const record = beginRecord(KIND_LIST_PART, last).raw(part).view;
    last = decodeControl(record);
    return record;
  });
  const control = { ...last, queuesAt: position + parts.length, listsFrom };
  const writer = beginRecord(isChange ? KIND_QUEUE_CHANGES : KIND_QUEUES, control);
  if (isChange) writer.u64(before.queuesAt!);
  return [...records, writer.raw(queues).view];
}

/**
 * Returns the content of a record of kind 5, 6 or 7. For kind 7, also returns the position of the
 * previous record.
 *
 * @throws {MalformedError}
 */
export function decodeQueues(
  payload: Uint8Array,
): { bytes: Uint8Array; previousAt: number | null } {
  const reader = bodyReaderOf(payload);
  const previousAt = payload[0] === KIND_QUEUE_CHANGES ? reader.u64() : null;
  return { bytes: reader.rest(), previousAt };
}

function beginRecord(kind: number, control: Control): ByteWriter {
  const writer = new ByteWriter(96).u8(kind).u64(control.cursor);
  writer.u64((control.tableAt ?? -1) + 1).u64((control.queuesAt ?? -1) + 1);
  if (control.queuesAt !== null) writer.u32(control.listsFrom ?? 0);
  transactionSummary.write(writer.u64(control.extraBytes), control.transactions);
  return writer;
}

/**
 * Decodes the state in a control record.
 *
 * @param inherited The segment's initial transaction state, which a record of kind 1 omits.
 * @throws {MalformedError}
 */
export function decodeControl(
  payload: Uint8Array,
  inherited: TransactionSummary = NO_TRANSACTIONS,
): Control {
  return readControl(new ByteReader(payload), inherited);
}

/** Returns a reader for the body of a record, after the common header. @throws {MalformedError} */
export function bodyReaderOf(payload: Uint8Array): ByteReader {
  const reader = new ByteReader(payload);
  readControl(reader, NO_TRANSACTIONS);
  return reader;
}

/**
 * Decodes a transaction's begin or end. Returns `null` for other kinds of records.
 * @throws {MalformedError}
 */
export function decodeStep(payload: Uint8Array): TransactionStep | null {
  const kind = payload[0];
  if (kind !== KIND_BEGINS && kind !== KIND_ENDED) return null;
  return { ...STEP.read(bodyReaderOf(payload)), isBegin: kind === KIND_BEGINS };
}

function readControl(reader: ByteReader, inherited: TransactionSummary): Control {
  const lengthBytes = reader.remainingBytes;
  const kind = reader.u8();
  if (kind === 0) throw new MalformedError("Invalid control record kind 0.");
  const cursor = reader.u64();
  if (kind === KIND_CURSOR) {
    return { ...NO_CONTROL, cursor, transactions: inherited };
  }
  const tableAt = positionOf(reader.u64());
  const queuesAt = positionOf(reader.u64());
  const listsFrom = queuesAt === null ? null : reader.u32() || null;
  const extraBytes = reader.u64() + lengthBytes - CURSOR_RECORD_BYTES;
  const transactions = transactionSummary.read(reader);
  return { cursor, tableAt, queuesAt, listsFrom, extraBytes, transactions };
}

function positionOf(stored: number): number | null {
  return stored === 0 ? null : stored - 1;
}

/**
 * Returns the state in the log's last control record, or `null` if there is none or it is
 * unreadable. It doesn't throw for a corrupt record, because that would keep a recovery from
 * sealing the segment, and block the partition. This is safe: the log remembers the corruption, so
 * the recovery doesn't count this replica toward its quorum.
 */
export async function lastControlOf(
  log: Pick<Log, "endOffset" | "endPosition" | "lastControl"> | undefined,
): Promise<Control | null> {
  // A control record has a position but no offset, so equal counts mean that there is none.
  if (log === undefined || log.endPosition === log.endOffset) return null;
  try {
    const record = await log.lastControl();
    return record && decodeControl(record.payload);
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof MalformedError) return null;
    throw error;
  }
}

/**
 * Control records: the records in a segment's log that are not messages. The last one alone says where the shared
 * cursor is, what is undecided, and where to find what is known of producers and queues.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | kind: 1 cursor; 2 cursor and producers; 3 a transaction begins; 4 a transaction has ended; 5 queues; 6 a part of a queue's list; 7 changes of queues |
 * | 8 | the shared cursor: offset of the entry that the next `GET` returns. Kind 1 ends here |
 * | 8 | 1 + position of the last record with a table of producers; 0: none. It may be this one |
 * | 8 | the same for the last record of kind 5 or 7 |
 * | 4 | if that isn't 0: the oldest segment with a list that it names; 0: none |
 * | 8 | by how much the control records before this one are longer than records of kind 1, bytes |
 * | 1… | {@link transactionSummary} |
 * | … | kind 2, if the position is its own: the table (`producer_table.ts`) |
 * | … | kind 5: a snapshot of the queues (`queues/queue_record.ts`) |
 * | 8, … | kind 7: position of the record of kind 5 or 7 before it, and the changes since that one |
 * | … | kind 6: the part (`queues/delay_list_part.ts`) |
 * | 8, 4, 8 | kinds 3, 4: producer id, epoch, the transaction's number |
 * | 1… | kinds 3, 4: whether it aborts messages, and then an {@link abortList} |
 *
 * Later kinds begin like kind 2. So this version can recover a segment that a later one wrote.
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

/** What readers must know of transactions, at some place in a segment. Offsets are those of the partition. */
export interface TransactionSummary {
  /** First offset of the oldest open transaction; `null`: none is open. */
  readonly firstUnstableOffset: number | null;
  /** First offset of the oldest transaction that was aborted in this segment; `null`: none was. */
  readonly abortedFrom: number | null;
  /** Position of the last record with an {@link AbortList}. */
  readonly abortsAt: number | null;
}

/** Nothing is open, and nothing was aborted. */
export const NO_TRANSACTIONS: TransactionSummary = {
  firstUnstableOffset: null,
  abortedFrom: null,
  abortsAt: null,
};

/** What the partition's open segment begins with. */
export function inheritedTransactions({ firstUnstableOffset }: PartitionInfo): TransactionSummary {
  return firstUnstableOffset === null
    ? NO_TRANSACTIONS
    : { ...NO_TRANSACTIONS, firstUnstableOffset };
}

/** One byte where there are no transactions. */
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

/** A producer's transactional batches between these offsets are aborted. */
export interface AbortedRange {
  readonly producerId: bigint;
  readonly first: number;
  /** The offset of the marker. */
  readonly last: number;
}

/** Some transactions that were aborted in a segment, in the order of their markers. */
export interface AbortList {
  readonly ranges: readonly AbortedRange[];
  /** Position of the record with those before them; `null`: there are none. */
  readonly beforeAt: number | null;
}

/** In a record, or in a reply to another node. */
export const abortList: Field<AbortList> = struct<AbortList>({
  ranges: list(struct<AbortedRange>({ producerId: bigU64, first: u64, last: u64 })),
  beforeAt: orNull(u64),
});

/** What a record of kind 3 or 4 says of its transaction. */
export interface TransactionStep extends ProducerTransaction {
  /** It begins with the batch behind the record. Otherwise it has ended. */
  readonly isBegin: boolean;
  readonly aborts: AbortList | null;
}

const STEP = struct<Omit<TransactionStep, "isBegin">>({
  producerId: bigU64,
  producerEpoch: u32,
  transaction: bigU64,
  aborts: orNull(abortList),
});

/** What a control record says. */
export interface Control {
  /** Offset of the entry that the next `GET` returns. */
  readonly cursor: number;
  /** Position of the last record with a table of producers. `null`: the segment has none so far. */
  readonly tableAt: number | null;
  /** The same for the last record with the queues. */
  readonly queuesAt: number | null;
  /** The oldest segment with a list that this record with the queues names; `null`: it names none. */
  readonly listsFrom: number | null;
  /** By how much the control records up to this one are longer than {@link CURSOR_RECORD_BYTES} each. */
  readonly extraBytes: number;
  /** Until the segment has a table, it is as at the end of the segment before. */
  readonly transactions: TransactionSummary;
}

/** The control records of a segment that has none. */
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

/** The bytes of the record that follows `before` and says that the shared cursor is at `offset`. */
export function encodeMove(before: Control, offset: number): Uint8Array {
  return before.tableAt === null && before.queuesAt === null
    ? new ByteWriter(CURSOR_RECORD_BYTES).u8(KIND_CURSOR).u64(offset).view
    : beginRecord(KIND_PRODUCERS, { ...before, cursor: offset }).view;
}

/** The bytes of the record that follows `before`, at `position`, and has a table of producers. */
export function encodeTable(
  before: Control,
  { table, position, nowMs }: { table: ProducerTable; position: number; nowMs: number },
): Uint8Array {
  const transactions = { ...before.transactions, firstUnstableOffset: table.firstUnstableOffset() };
  const writer = beginRecord(KIND_PRODUCERS, { ...before, tableAt: position, transactions });
  table.write(writer, nowMs);
  return writer.view;
}

/** The bytes of the record that follows `before`, in a segment with a table. `transactions`: as they are after the step. */
export function encodeStep(
  before: Control,
  { step, transactions }: { step: TransactionStep; transactions: TransactionSummary },
): Uint8Array {
  const writer = beginRecord(step.isBegin ? KIND_BEGINS : KIND_ENDED, { ...before, transactions });
  STEP.write(writer, step);
  return writer.view;
}

/** The lists of a record with the queues. */
export interface NamedLists {
  /** Those of the lists that are new. */
  readonly parts: readonly Uint8Array[];
  /** See {@link Control}. */
  readonly listsFrom: number | null;
  /** Whether the record has only the changes since the segment's last record of the queues. Default: it is a snapshot. */
  readonly isChange?: boolean;
}

/** The bytes of the records that follow `before`, from `position` on: the parts, and then the queues. */
export function encodeQueuesRecords(
  before: Control,
  { isChange, listsFrom, parts, position, queues }: NamedLists & {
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
 * Returns the content of a record of kind 5, 6 or 7, and the position of the record that it continues, if any.
 *
 * @throws {MalformedError}
 */
export function queuesIn(payload: Uint8Array): { bytes: Uint8Array; previousAt: number | null } {
  const reader = tableIn(payload);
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
 * @param inherited What the segment began with. A record of kind 1 doesn't repeat it.
 * @throws {MalformedError}
 */
export function decodeControl(
  payload: Uint8Array,
  inherited: TransactionSummary = NO_TRANSACTIONS,
): Control {
  return readControl(new ByteReader(payload), inherited);
}

/** Returns a reader of the table, the queues or the part in a record that has them. @throws {MalformedError} */
export function tableIn(payload: Uint8Array): ByteReader {
  const reader = new ByteReader(payload);
  readControl(reader, NO_TRANSACTIONS);
  return reader;
}

/** `null`: the record neither begins nor ends a transaction. @throws {MalformedError} */
export function stepIn(payload: Uint8Array): TransactionStep | null {
  const kind = payload[0];
  if (kind !== KIND_BEGINS && kind !== KIND_ENDED) return null;
  return { ...STEP.read(tableIn(payload)), isBegin: kind === KIND_BEGINS };
}

function readControl(reader: ByteReader, inherited: TransactionSummary): Control {
  const lengthBytes = reader.remainingBytes;
  const kind = reader.u8();
  if (kind === 0) throw new MalformedError("A control record has no kind.");
  const cursor = reader.u64();
  if (kind === KIND_CURSOR) {
    return { ...NO_CONTROL, cursor, transactions: inherited };
  }
  const tableAt = positionOf(reader.u64()), queuesAt = positionOf(reader.u64());
  const listsFrom = queuesAt === null ? null : reader.u32() || null;
  const extraBytes = reader.u64() + lengthBytes - CURSOR_RECORD_BYTES;
  const transactions = transactionSummary.read(reader);
  return { cursor, tableAt, queuesAt, listsFrom, extraBytes, transactions };
}

function positionOf(stored: number): number | null {
  return stored === 0 ? null : stored - 1;
}

/**
 * What the last control record says. `null` if there is none, or it can't be read: a segment that can't be sealed would
 * block its partition. If it is corrupt, the log has noted that, so this replica isn't certain.
 */
export async function lastControlOf(
  log: Pick<Log, "endOffset" | "endPosition" | "lastControl"> | undefined,
): Promise<Control | null> {
  // Each control record has a position, and no offset.
  if (log === undefined || log.endPosition === log.endOffset) return null;
  try {
    const record = await log.lastControl();
    return record && decodeControl(record.payload);
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof MalformedError) return null;
    throw error;
  }
}

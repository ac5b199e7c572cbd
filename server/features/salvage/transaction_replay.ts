/**
 * Rebuilds a segment's producer table and its aborted transactions from a log in which some ranges
 * (*holes*) are lost. It does no I/O.
 *
 * A transaction ends with a control record and a marker, and either one shows the outcome. If a
 * hole could contain both, the transactions that were open before it are *in doubt*. ⛔ Their
 * messages are hidden, unless an intact record or the seal shows what became of them (rule D4 in
 * docs/internals/placement.md).
 *
 * @module
 */

import type { RecordReader } from "../../../storage/mod.ts";
import { GAP_PRODUCER_ID, UNKNOWN_TRANSACTION } from "../../common/mod.ts";
import { decodeBatchHeader, isAbortMarker } from "../../records/mod.ts";
import {
  type AbortedRange,
  bodyReaderOf,
  decodeControl,
  decodeStep,
  isPlaceholder,
  ProducerTable,
  type ProducerTransaction,
  type TransactionStep,
} from "../../replication/mod.ts";

/** The part of a transaction that precedes a hole. */
interface Doubt extends AbortedRange, ProducerTransaction {
  /**
   * Whether an abort record may be missing. `unchecked` until the next intact control record tells.
   */
  abort: "unchecked" | "possible" | "none";
  hasEnded: boolean;
}

/**
 * What metadata says about the transactions at the end of a segment. If a recovery has sealed the
 * segment, these offsets may be estimates that are too low.
 */
export interface SealedTransactions {
  /** See `AbortedIn`. `null` if no transaction was aborted in the segment. */
  readonly abortedFrom: number | null;
  /** The exact value at the end of the segment, or `undefined` if it is unknown. */
  readonly firstUnstableOffset: number | null | undefined;
  /**
   * A bound for the transactions that reach into this segment: one that began before this offset is
   * known to have committed. Metadata shows that it is neither open, nor aborted in this or a later
   * segment.
   */
  readonly committedBefore: number;
}

/** Replays one segment. All times in its table are 0, so the ages of a snapshot are preserved. */
export class TransactionReplay {
  table = new ProducerTable();
  /** Whether {@link table} descends from a snapshot. */
  hasSnapshot = false;
  /** By producer and first offset. A range of all producers may begin where a transaction does. */
  readonly #aborted: Map<string, AbortedRange> = new Map();
  #doubts: Doubt[] = [];
  /** The position of the first placeholder since the last intact control record. */
  #lostFrom = Infinity;
  #isAfterPlaceholder = false;

  /**
   * Continues the replay of an earlier segment, because the first snapshot of this one may be lost.
   */
  inherit(
    earlier: TransactionReplay,
    { committedBefore }: Pick<SealedTransactions, "committedBefore">,
  ): void {
    this.table = earlier.table;
    for (const open of [...this.table.openTransactions()]) {
      if (open.openFrom < committedBefore) this.#record(open, null);
    }
    this.#doubts = earlier.#doubts.filter(({ hasEnded }) => !hasEnded);
  }

  /** Replays the next record. `offset` is a partition offset. */
  add(record: RecordReader, { offset, position }: { position: number; offset: number }): void {
    const payload = record.payload();
    const mayEndTransactions = this.#isAfterPlaceholder;
    this.#isAfterPlaceholder = record.isControl && isPlaceholder(payload);
    if (this.#isAfterPlaceholder) {
      this.#lostFrom = Math.min(this.#lostFrom, position);
      return;
    }
    if (record.isControl) return this.#addControl(payload, { offset, position });
    const header = payload.length === 0 ? null : decodeBatchHeader(payload);
    if (header === null || (header.isControl && header.producerId === GAP_PRODUCER_ID)) {
      this.table.allowGaps();
      if (mayEndTransactions) this.#doubtAll(offset);
    } else if (header.isControl) {
      this.#addMarker(header, { offset, isAbort: isAbortMarker(payload, 0) });
    } else if (header.producerId >= 0n) {
      this.table.replay(header, { offset, nowMs: 0 });
      if (!header.isTransactional || this.#openFromOf(header) !== null) return;
      this.#record({ ...header, transaction: UNKNOWN_TRANSACTION }, offset);
    }
  }

  /**
   * Ends the replay. In the result, `hidden` has the transactions that count as aborted because
   * their outcome is lost. `aborted` has those and the really aborted ones, ordered by their last
   * offset.
   *
   * @param options.mayLackHidden Whether the list of the transactions that an earlier salvage has
   * hidden may be lost.
   */
  finish(
    sealed: SealedTransactions,
    { mayLackHidden }: { mayLackHidden: boolean },
  ): { aborted: AbortedRange[]; hidden: AbortedRange[] } {
    const { abortedFrom, committedBefore, firstUnstableOffset } = sealed;
    if (firstUnstableOffset !== undefined) this.#learnFirstUnstable(firstUnstableOffset);
    const known = [...this.#aborted.values()];
    const byProducer = Map.groupBy(known, ({ producerId }) => producerId);
    const isKnown = ({ first, last, producerId }: Doubt) =>
      first > last ||
      byProducer.get(producerId)?.some((range) => range.first <= first && last <= range.last);
    const hidden = this.#doubts.filter((doubt) => {
      const mayBeAborted = (doubt.abort !== "none" || mayLackHidden) &&
        doubt.first >= (abortedFrom ?? Infinity);
      const mayBeOpen = !doubt.hasEnded && doubt.first >= committedBefore;
      return (mayBeAborted || mayBeOpen) && !isKnown(doubt);
    }).map(({ first, last, producerId }) => ({ producerId, first, last }));
    // The table lists open transactions in the order in which they were recorded.
    const open = [...this.table.openTransactions()].sort((a, b) => a.openFrom - b.openFrom);
    for (const each of open) this.#record(each, null);
    for (const each of open) this.#record(each, each.openFrom);
    return { aborted: [...known, ...hidden].sort((a, b) => a.last - b.last), hidden };
  }

  /**
   * Closes the open transactions without their numbers, so that a producer's next batch can join
   * again.
   */
  #doubtAll(offset: number): void {
    for (const doubt of this.#doubts) {
      if (!doubt.hasEnded && doubt.abort === "none") doubt.abort = "unchecked";
    }
    for (const { openFrom: first, ...open } of [...this.table.openTransactions()]) {
      this.#doubts.push({ ...open, first, last: offset - 1, abort: "unchecked", hasEnded: false });
      this.#record({ ...open, transaction: UNKNOWN_TRANSACTION }, null);
    }
  }

  #addControl(
    payload: Uint8Array,
    { offset, position }: { position: number; offset: number },
  ): void {
    const { tableAt, transactions } = decodeControl(payload);
    const step = decodeStep(payload);
    // Each control record links to the previous abort. One that lists many aborts links further
    // back.
    const { beforeAt = transactions.abortsAt, ranges = [] } = step?.aborts ?? {};
    const isAbortLost = ranges.length > 1 || (beforeAt ?? -1) >= this.#lostFrom;
    for (const doubt of this.#doubts) {
      if (doubt.abort === "unchecked") doubt.abort = isAbortLost ? "possible" : "none";
    }
    this.#lostFrom = Infinity;
    for (const range of ranges) this.#addAborted(range);
    if (step !== null) this.#addStep(step, offset);
    if (tableAt === position) this.#addSnapshot(payload);
    if (tableAt !== null) this.#learnFirstUnstable(transactions.firstUnstableOffset);
  }

  #addAborted(range: AbortedRange): void {
    this.#aborted.set(`${range.producerId} ${range.first}`, range);
  }

  #addStep(step: TransactionStep, offset: number): void {
    if (step.producerId === GAP_PRODUCER_ID) return; // the abort list of an earlier salvage
    const doubts = this.#doubtsOf(step);
    const same = doubts.find(({ transaction }) => transaction === step.transaction);
    if (same !== undefined) this.#resolve(same);
    for (const doubt of doubts) doubt.hasEnded = true;
    this.#record(step, step.isBegin ? offset : null);
  }

  #addSnapshot(payload: Uint8Array): void {
    this.table = ProducerTable.read(bodyReaderOf(payload), 0);
    this.hasSnapshot = true;
    this.#doubts = this.#doubts.filter((doubt) =>
      doubt.first < (this.#openFromOf(doubt) ?? Infinity)
    );
    for (const doubt of this.#doubts) doubt.hasEnded = true;
  }

  /** Has an effect only if the control record before the marker is lost. */
  #addMarker(
    producer: Omit<ProducerTransaction, "transaction">,
    { isAbort, offset }: { offset: number; isAbort: boolean },
  ): void {
    for (const doubt of this.#doubtsOf(producer)) {
      doubt.hasEnded = true;
      if (isAbort) doubt.abort = "possible";
    }
    const { producerId } = producer;
    const first = this.#openFromOf(producer);
    if (first === null) return;
    if (isAbort) this.#addAborted({ producerId, first, last: offset });
    this.#record({ ...producer, transaction: this.table.transactionOf(producerId)!.number }, null);
  }

  /** The transaction that began at this offset is still open, and all earlier ones have ended. */
  #learnFirstUnstable(offset: number | null): void {
    for (const doubt of this.#doubts) doubt.hasEnded ||= doubt.first < (offset ?? Infinity);
    const open = this.#doubts.find(({ first, hasEnded }) => first === offset && !hasEnded);
    if (open === undefined) return;
    this.#resolve(open);
    this.#record(open, open.first);
  }

  /** Removes the doubts about a transaction that has continued past all holes. */
  #resolve({ first, producerId }: Doubt): void {
    this.#doubts = this.#doubts.filter((doubt) =>
      doubt.producerId !== producerId || doubt.first < first
    );
  }

  #doubtsOf({ producerId }: { producerId: bigint }): Doubt[] {
    return this.#doubts.filter((doubt) => doubt.producerId === producerId && !doubt.hasEnded);
  }

  #openFromOf({ producerId }: { producerId: bigint }): number | null {
    return this.table.transactionOf(producerId)?.openFrom ?? null;
  }

  #record(transaction: ProducerTransaction, openFrom: number | null): void {
    this.table.recordTransaction(transaction, { openFrom, nowMs: 0 });
  }
}

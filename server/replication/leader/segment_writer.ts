/**
 * The writer of an open segment. Only it appends, and only it knows what is committed. `open_segment.ts` connects it
 * to the streams to the other replicas, and to the planned seal.
 *
 * @module
 */

import { mustBeWritable } from "../../metadata/mod.ts";
import {
  type AppendWaiter,
  batchOf,
  DiskFullError,
  hasMessages,
  type Log,
  RECORD_HEADER_BYTES,
  type RecordBatch,
  RecordBatchBuilder,
  StoreFailedError,
  TooLargeError,
} from "../../../storage/mod.ts";
import { joinBytes } from "../../../world/mod.ts";
import {
  APPEND_BYTES_MAX,
  NotLeaderError,
  OutcomeUnknownError,
  REQUEST_TIMEOUT_MS,
  SegmentClosedError,
  withLimit,
} from "../../common/mod.ts";
import { AcceptedAppend } from "./accepted_append.ts";
import { CommitTracker, type SegmentPoint } from "./commit_tracker.ts";
import {
  type Control,
  decodeControl,
  encodeMove,
  encodeTable,
  type ProducerTable,
  type SegmentEmitter,
  type TransactionSummary,
} from "../segment/mod.ts";
import type { ReplicaStreams } from "./replica_feed.ts";
import type { SegmentContext } from "./segment_context.ts";
import { DISK_STALL_MS, StallDetector, STALLED_MS } from "./stall_detector.ts";

/** How long a node with a full disk keeps a segment that has other replicas, milliseconds. */
export const DISK_FULL_GRACE_MS = 2000;

const STALL = `no majority confirmed anything for ${STALLED_MS} ms`;
const STALLED_DISK = `this node's disk wrote nothing for ${DISK_STALL_MS} ms`;

/** What the writers of a node share. */
export type WriterContext = Pick<
  SegmentContext,
  | "coarseClock"
  | "leadershipChecks"
  | "isClusterDiskFull"
  | "leases"
  | "meter"
  | "nodeId"
  | "onReadable"
  | "room"
  | "store"
>;

/** What a writer is made from. */
export interface SegmentWriterParts {
  partition: string;
  /** The segment's number, and the offset of its first entry in the partition. */
  number: number;
  baseOffset: number;
  replicas: readonly number[];
  /** This node's replica. Everything in it is committed when the writer is made. */
  log: Log;
  /** What the last control record in the log says, or held before the segment. */
  control: Control;
  /** The largest timestamp in the log. */
  timestampMsMax?: number;
  /** `textEntries`: see `NodeConfig.maxTextSegmentEntries`. */
  limits: { entries: number; bytes: number; textEntries?: number | undefined };
  /** To the other replicas. */
  streams: Pick<ReplicaStreams, "append" | "wake">;
  /** Called for the first append, and for the first one after {@link SegmentWriter.markIdle}. */
  onBusy: () => void;
  /** Called once, when the writer has closed the segment: it is full, or a disk doesn't answer. */
  onClosed: () => void;
  /** Called once, when the writer has abandoned the segment: a recovery must seal it. */
  onAbandoned: (reason: string) => void;
  emit?: SegmentEmitter;
}

/** Where a segment ends: its number of entries, and of entries and control records. */
export interface SegmentEnd {
  offset: number;
  position: number;
}

/** Appends in order, and knows what is committed. Once closed, it stays closed. */
export class SegmentWriter {
  readonly #tracker: CommitTracker<AcceptedAppend>;
  readonly #context: WriterContext;
  readonly #emit: SegmentEmitter;
  #closing: { resolve: () => void; reject: (error: Error) => void }[] | null = null;
  readonly baseOffset: number;
  readonly #partition: string;
  /** What appends are told once the segment is abandoned. The error is made when one needs it: thousands end at once. */
  #abandoned: string | null = null;
  /** A stream reads from the log, and must be woken when more is written there. */
  isAwaited = false;
  /** Appends that are on their way to this node's disk. */
  #inFlight = 0;
  readonly log: Log;
  /** `null`: there are no other replicas. */
  readonly #streams: SegmentWriterParts["streams"] | null;
  /** {@link applyPutLimit} lowers it. */
  #entriesMax: number;
  readonly #bytesMax: number;
  #isBusy = false;
  #isClosed = false;
  /** When the disk began to refuse appends because it is full. */
  #fullSinceMs: number | null = null;
  /** The log's end after the last append. If it is smaller now, the log has taken records back. */
  #endPosition: number;
  #timestampMsMax = -Infinity;
  #takenBack = 0;
  readonly number: number;
  readonly #parts: SegmentWriterParts;
  /** See {@link isCutShort}. */
  #isCutShort = false;
  /** Once it is abandoned: since when nothing was committed and written here, or when it was abandoned. */
  #waitingSinceMs = 0;
  /** Ends the waits for a store that has too much to write. Those of an abandoned writer stay here until it has room. */
  #storeWaits: Set<() => void> | null = null;
  readonly #stalls = new StallDetector();

  constructor(context: WriterContext, parts: SegmentWriterParts) {
    this.log = parts.log;
    this.#context = context;
    this.#parts = parts;
    this.number = parts.number;
    this.baseOffset = parts.baseOffset;
    this.#partition = parts.partition;
    this.#streams = parts.replicas.length === 1 ? null : parts.streams;
    this.#entriesMax = parts.limits.entries;
    this.#bytesMax = parts.limits.bytes;
    this.#emit = parts.emit;
    this.#endPosition = parts.log.endPosition;
    this.#timestampMsMax = parts.timestampMsMax ?? -1;
    this.#tracker = new CommitTracker<AcceptedAppend>(parts.replicas, {
      position: parts.log.endPosition,
      offset: parts.log.endOffset,
      bytes: parts.log.payloadBytes,
      control: parts.control,
    });
  }

  /** For messages. */
  get #name(): string {
    return `${this.#partition}/${this.number}`;
  }

  get #isAlone(): boolean {
    return this.#streams === null;
  }

  /**
   * The end of what is committed: records, entries, and payload bytes, control records included. ⛔ Readers
   * take what is undecided from here, too: an end that is only appended may be lost.
   */
  get committed(): Readonly<SegmentPoint> {
    return this.#tracker.committed;
  }

  /** Two parts of that, for each message to a replica. */
  get committedOffset(): number {
    return this.#tracker.committedOffset;
  }
  get committedTransactions(): TransactionSummary {
    return this.#tracker.committedTransactions;
  }

  /**
   * Committed entries that this node's own log has written. They may lag behind `committed`, since a majority of
   * other replicas is sometimes faster than this node's disk.
   */
  get readableOffset(): number {
    return this.#tracker.doneOffset;
  }

  /** Everything accepted is committed, and written to this node's own log. */
  get isQuiescent(): boolean {
    return this.#tracker.donePosition === this.log.endPosition;
  }

  /**
   * The segment ends where a majority has everything, though the log has more: a disk didn't answer. ⛔ Nothing behind that
   * end was acknowledged, or will be.
   */
  get isCutShort(): boolean {
    return this.#isCutShort;
  }

  /** The writer has abandoned the segment: a recovery must seal it. */
  get isAbandoned(): boolean {
    return this.#abandoned !== null;
  }

  /** It was abandoned, and this node's disk hasn't done everything yet that appends waited for before. */
  get isDiskLagging(): boolean {
    return this.#abandoned !== null && (this.#inFlight > 0 || !!this.#storeWaits?.size);
  }

  /** The same, and nothing has moved for {@link DISK_STALL_MS}. */
  get isDiskUnresponsive(): boolean {
    return this.isDiskLagging &&
      this.#context.coarseClock.nowMs() - this.#waitingSinceMs >= DISK_STALL_MS;
  }

  /** Whether the next append must wait for the store. */
  get mustWaitForStore(): boolean {
    return this.#context.store.backlogged;
  }

  /**
   * Whether `committed` was the partition's end at most one lease duration ago. Without a lease, others may have
   * sealed the segment and continued in the next one.
   */
  get hasLease(): boolean {
    return this.#context.leases.isValid;
  }

  /**
   * Whether the partition ends here, as far as this node knows. Only {@link confirmHighWatermark} makes sure. It is false once the
   * segment is closed: its seal may be committed, and others may append to the next segment, before this node knows.
   */
  get mayBeEnd(): boolean {
    return this.#context.leases.isValid && !this.#isClosed;
  }

  /**
   * Asks a majority (leadership_check.ts). True: everything that was acknowledged before this call is before `committed`.
   * False: nobody can tell now, or `isWanted` has returned false.
   */
  async confirmHighWatermark(isWanted: () => boolean): Promise<boolean> {
    if (!this.mayBeEnd) return false;
    const question = this.#context.leadershipChecks.ask();
    const isAnswered = question.isAnswered ||
      await question.answer(() => this.mayBeEnd && isWanted());
    // ⛔ The answer may have brought the seal.
    return isAnswered && !this.#isClosed;
  }

  get isFull(): boolean {
    return this.log.endOffset >= this.#entriesMax || this.log.payloadBytes >= this.#bytesMax;
  }

  /** Call it before an append with values of `PUT`: see `NodeConfig.maxTextSegmentEntries`. */
  applyPutLimit(): void {
    this.#entriesMax = Math.min(this.#entriesMax, this.#parts.limits.textEntries ?? Infinity);
  }

  /**
   * Returns `null` if the segment and the store take an append now, otherwise a promise. ⛔ After it, call this again,
   * and wait for nothing else before the append: another one that waited may just have filled the segment.
   *
   * @throws {NotLeaderError | SegmentClosedError}
   */
  mustWait(): Promise<void> | null {
    this.mustAccept();
    return this.#context.store.backlogged ? this.#waitForStore() : null;
  }

  /**
   * Appends records immediately, which {@link mustWait} has allowed: all of them, even beyond the segment's limit, or none.
   * They are copied before this returns. `caller` is resolved when they are committed, with the offset of the first one in
   * the segment. It is rejected with:
   *
   * - `NotLeaderError`, `SegmentClosedError`: nothing was appended.
   * - `OutcomeUnknownError`: no majority confirmed them in time, a recovery took over, or this node's disk failed after a
   *   replica may have stored them.
   * - `DiskFullError`, or another error of the storage: nothing is kept, here or on another replica.
   *
   * Only the first outcome counts, and more may follow. ⛔ The writer reports it in the middle of its work: the caller may
   * neither throw nor call the writer.
   */
  appendWhole(caller: AppendWaiter, batch: RecordBatch): void {
    this.#append(batch, caller, this.#context.coarseClock.nowMs());
    if (this.isFull) this.#closeNow();
  }

  /** Returns the largest timestamp of the segment, this one included. */
  recordTimestamp(timestampMs: number): number {
    return this.#timestampMsMax = Math.max(this.#timestampMsMax, timestampMs);
  }

  /** The largest timestamp of the segment, milliseconds since 1970. -1: unknown. */
  get timestampMsMax(): number {
    return this.#timestampMsMax;
  }

  /** Whether too few nodes have free disk space for this segment, or the next one, to take anything. */
  get isClusterDiskFull(): boolean {
    return this.#context.isClusterDiskFull(this.#parts.replicas.length);
  }

  /**
   * Refuses a batch for which a majority has no room. It would delay the cursor's moves behind it until a recovery
   * copies it to full disks, with space from their reserve. Also refuses it at the end of the segment numbers.
   */
  mustHaveCapacityFor(lengthBytes: number): void {
    mustBeWritable(this.#partition, this.number);
    if (this.#isAlone || this.#context.room.mayFit(lengthBytes) || !this.isClusterDiskFull) return;
    throw new DiskFullError(
      "Too few nodes have room on their disks. Nothing was appended; make room and try again.",
    );
  }

  /**
   * Waits until the store takes appends again, or the segment is abandoned. After {@link DISK_STALL_MS} another node should
   * take over.
   */
  async #waitForStore(): Promise<void> {
    const { coarseClock: clock, store } = this.#context;
    const { promise: over, resolve: wake } = Promise.withResolvers<void>();
    const waits = this.#storeWaits ??= new Set();
    waits.add(wake);
    store.drained().then(() => {
      waits.delete(wake);
      wake();
    });
    if (await withLimit(clock, DISK_STALL_MS, over)) return;
    if (this.#isAlone) throw new NotLeaderError(STALLED_DISK);
    this.abandon(STALLED_DISK);
  }

  /** What the last control record says that can be part of the sealed segment. */
  get control(): Control {
    return this.#isCutShort ? this.#tracker.committed.control : this.#tracker.lastControl;
  }

  /** Appends a move of the shared cursor. A full segment still takes it while it is open. */
  moveCursor(offset: number): Promise<void> {
    return this.appendControl((before) => [encodeMove(before, offset)]);
  }

  /** Appends a table of producers. It repeats where the cursor is. `isUrgent`: also if the disks are full. */
  appendTable(
    table: ProducerTable,
    { isUrgent, nowMs }: { isUrgent: boolean; nowMs: number },
  ): Promise<void> {
    return this.appendControl((before, position) => {
      const record = encodeTable(before, { table, position, nowMs });
      if (!isUrgent) this.mustHaveCapacityFor(record.length);
      return [record];
    });
  }

  /**
   * Appends the beginning or the end of a transaction immediately, which {@link mustWait} has allowed. ⛔ The record and what
   * follows it are one append, so no replica has one without the other.
   *
   * @param behind The first batches, or the marker; `null`: nothing.
   */
  appendStep(payload: Uint8Array, behind: RecordBatch | null): Promise<number> {
    const caller = Promise.withResolvers<number>();
    const record = batchOf(payload, "control");
    const batch = behind === null ? record : {
      bytes: joinBytes([record.bytes, behind.bytes]),
      count: 1 + behind.count,
      entryCount: behind.entryCount,
    };
    this.#append(batch, caller, this.#context.coarseClock.nowMs(), decodeControl(payload));
    if (this.isFull) this.#closeNow();
    return caller.promise;
  }

  /** Appends control records at once, before it returns. `encode` gets what the one before them says, and their position. */
  async appendControl(
    encode: (before: Control, position: number) => readonly Uint8Array[],
  ): Promise<void> {
    this.mustAccept();
    this.recordRollback();
    const payloads = encode(this.control, this.log.endPosition);
    const bytes = payloads.reduce((sum, { length }) => sum + RECORD_HEADER_BYTES + length, 0);
    const batch = new RecordBatchBuilder(bytes);
    for (const payload of payloads) batch.add(payload, 0, payload.length, "control");
    const caller = Promise.withResolvers<number>();
    const nowMs = this.#context.coarseClock.nowMs();
    const control = decodeControl(payloads.at(-1)!, this.control.transactions);
    this.#append(batch, caller, nowMs, control);
    await caller.promise;
  }

  /** Resolves when everything that is in the log now is committed, and fails as the last append does. */
  async allCommitted(): Promise<void> {
    this.recordRollback();
    if (this.isQuiescent) return;
    if (this.#abandoned) throw new OutcomeUnknownError(this.#abandoned);
    const last = this.#tracker.last!;
    const waiter = Promise.withResolvers<number>();
    (last.others ??= []).push(waiter);
    await waiter.promise;
  }

  /**
   * Returns how often the log has taken records back. That happens when an append fails: then the log removes all that
   * wasn't durable, and continues from there. ⛔ Not if there are other replicas: they may hold the removed records, so
   * nothing may be appended at their positions.
   *
   * @throws {SegmentClosedError}
   */
  recordRollback(): number {
    const { endPosition } = this.log;
    if (endPosition !== this.#endPosition) {
      if (!this.#isAlone) {
        this.abandon("this node's disk failed an append");
        this.mustAccept();
      }
      this.#tracker.retract(endPosition);
      this.#endPosition = endPosition;
      this.#takenBack++;
    }
    return this.#takenBack;
  }

  /** What {@link recordRollback} would return, if it has nothing to note; otherwise -1. */
  get takenBack(): number {
    return this.log.endPosition === this.#endPosition ? this.#takenBack : -1;
  }

  /** @throws {NotLeaderError | SegmentClosedError} if nothing may be appended here now. */
  mustAccept(): void {
    if (this.#isClosed) {
      throw new SegmentClosedError(`${this.#name} is closed: the next segment takes appends`);
    }
    if (!this.#context.leases.isValid) {
      throw new NotLeaderError(
        `node ${this.#context.nodeId} holds no lease for ${this.#name}: ` +
          `it has not heard from a majority recently`,
      );
    }
  }

  /** How many records the replica lacks. */
  lagOf(replica: number): number {
    return this.log.endPosition - this.#tracker.durableOn(replica);
  }

  /** Everything before `position` is durable on another replica. */
  acknowledge(replica: number, position: number): void {
    this.#acknowledge(replica, position, null);
    this.#maybeClosed();
  }

  /** Nobody calls {@link expire} any more, until `onBusy` is called again. */
  markIdle(): void {
    this.#isBusy = false;
  }

  /**
   * Ends appends that have waited too long for a majority or a disk. Abandons the segment if nothing is committed for
   * long.
   */
  expire(nowMs: number): void {
    this.#maybeHandleStall(nowMs);
    const late = () =>
      new OutcomeUnknownError(
        `too few replicas of ${this.#name} confirmed it within ${REQUEST_TIMEOUT_MS} ms ` +
          `(nodes ${this.#parts.replicas.join(", ")}): it may or may not be kept`,
      );
    for (let next = this.#tracker.waiting; next !== null; next = next.next) {
      if (next.deadlineMs < 0 || next.deadlineMs > nowMs) continue;
      next.deadlineMs = -1; // it may still be committed
      next.refuse(late());
    }
  }

  /**
   * Accepts no more appends. Resolves when everything accepted is committed or refused: from then on `committed`
   * is final. ⛔ Nothing is acknowledged after that (spec/DESIGN.md §6).
   *
   * @throws {OutcomeUnknownError} if the segment is abandoned meanwhile.
   */
  close(): Promise<void> {
    if (!this.#isClosed) this.#emit?.({ kind: "close" });
    this.#isClosed = true;
    return new Promise((resolve, reject) => {
      (this.#closing ??= []).push({ resolve, reject });
      this.#maybeClosed();
    });
  }

  /**
   * ⛔ Accepts and acknowledges nothing from here on. A recovery seals the segment, or this node's own log failed to
   * keep records that other replicas may hold.
   *
   * @param end Where the segment was sealed: what lies behind was certainly not kept. `null`: nobody knows yet.
   */
  abandon(reason: string, end: SegmentEnd | null = null): void {
    if (this.#abandoned) return;
    this.#emit?.({ kind: "abandon" });
    this.#isClosed = true;
    this.#waitingSinceMs = reason === STALLED_DISK
      ? -Infinity
      : this.#stalls.sinceMs ?? this.#context.coarseClock.nowMs();
    this.#abandoned =
      `${this.#name} was taken from its leader (${reason}): it may or may not be kept`;
    this.#tracker.finish();
    let cutOff: Error | undefined, unknown: Error | undefined;
    // The disk may never answer, and these appends wait for it even if a majority of others has them.
    for (let next = this.#tracker.waiting; next !== null; next = next.next) {
      if (end !== null && next.isBehind(end)) {
        next.refuse(
          cutOff ??= new SegmentClosedError(
            `${this.#name} was sealed before it: nothing was appended`,
          ),
        );
      } else if (end !== null && next.position <= this.#tracker.committedPosition) {
        next.answer();
      } else next.refuse(unknown ??= new OutcomeUnknownError(this.#abandoned));
    }
    for (const wake of this.#storeWaits ?? []) wake();
    this.#maybeClosed();
    this.#parts.onAbandoned(this.#abandoned);
  }

  #maybeHandleStall(nowMs: number): void {
    const stall = this.#stalls.check({
      endPosition: this.log.endPosition,
      committedPosition: this.#tracker.committedPosition,
      donePosition: this.#tracker.donePosition,
      isAlone: this.#isAlone,
      isCutShort: this.#isCutShort,
      hasLease: this.hasLease,
    }, nowMs);
    if (stall === null) return;
    if (!stall.isLocalDisk) this.#markStalled();
    if (stall.action === "cutShort") return this.#cutShort();
    if (stall.action === "abandon") return this.abandon(stall.isLocalDisk ? STALLED_DISK : STALL);
    const error = new OutcomeUnknownError(`${STALLED_DISK}: it may or may not be kept`);
    for (let next = this.#tracker.waiting; next !== null; next = next.next) next.refuse(error);
  }

  /**
   * Ends the segment at what is committed, as a planned rollover does. The seal says that the rest is nowhere. So its
   * clients need not be told that the outcome is unknown: it goes to the next segment. If the seal isn't committed soon,
   * the writer abandons the segment.
   */
  #cutShort(): void {
    this.#isCutShort = true;
    this.#tracker.finish();
    this.#closeNow();
    this.#maybeClosed();
  }

  /**
   * If the cause was full disks, remember the length. Then the next segment that this node leads needn't try an append
   * of that length.
   */
  #markStalled(): void {
    const first = this.#tracker.waiting;
    if (first && this.isClusterDiskFull) {
      this.#context.room.rejectedByReplicas(first.lengthBytes);
    }
  }

  /** @param nowMs By the clock; `null`: it wasn't read yet. */
  #acknowledge(replica: number, position: number, nowMs: number | null): void {
    const tracker = this.#tracker;
    const { committedPosition: before, committedTransactions, doneOffset: readable } = tracker;
    tracker.acknowledge(replica, position);
    const length = tracker.committedPosition;
    if (length === before && replica !== this.#context.nodeId) return;
    if (length !== before) this.#emit?.({ kind: "commit", length });
    for (let done = tracker.takeDone(); done !== null; done = tracker.takeDone()) {
      this.#answer(done, nowMs ??= this.#context.coarseClock.nowMs());
    }
    const { committedOffset, committedTransactions: transactions, doneOffset } = tracker;
    if (doneOffset === readable && transactions === committedTransactions) return;
    const lastStableOffset = transactions.firstUnstableOffset ?? this.baseOffset + committedOffset;
    this.#context.onReadable(this.#partition, this.baseOffset + doneOffset, lastStableOffset);
  }

  /** @param control What it says, if it begins with a control record. */
  #append(batch: RecordBatch, caller: AppendWaiter, acceptedMs: number, control?: Control): void {
    try {
      mustFitIntoMessage(batch);
      this.recordRollback();
    } catch (error) {
      return caller.reject(error);
    }
    const { log } = this;
    const position = log.endPosition;
    const append = new AcceptedAppend(this, caller, batch);
    append.acceptedMs = acceptedMs;
    append.firstOffset = log.endOffset;
    append.hasMessages = control === undefined ? batch.entryCount > 0 : hasMessages(batch);
    append.control = control ?? this.#tracker.lastControl;
    log.appendFor(append, batch);
    // The log has refused the batch (the store has failed, or the batch is too large). The append will hear why.
    if (log.endPosition === position) return;
    append.position = this.#endPosition = log.endPosition;
    append.offset = log.endOffset;
    append.bytes = log.payloadBytes;
    if (append.hasMessages) this.#fullSinceMs = null;
    this.#tracker.appended(append);
    this.#emit?.({ kind: "append", position, batch });
    if (!this.#isBusy) this.#parts.onBusy();
    this.#isBusy = true;
    this.#streams?.append(position, batch);
    this.#inFlight++;
  }

  /**
   * For the appends: this node's own disk has one, and counts as one replica. It is answered once a majority has it.
   */
  onWritten(append: AcceptedAppend): void {
    const { position } = append;
    if (position < 0) return append.answer(); // the batch was empty
    this.#inFlight--;
    if (this.#abandoned !== null) return append.refuse(new OutcomeUnknownError(this.#abandoned));
    this.#tracker.written(append);
    const nowMs = this.#context.coarseClock.nowMs();
    append.deadlineMs = Math.floor(nowMs) + REQUEST_TIMEOUT_MS;
    this.#emit?.({ kind: "acknowledge", length: position });
    this.#acknowledge(this.#context.nodeId, position, nowMs);
    if (this.isAwaited) {
      this.isAwaited = false;
      this.#streams?.wake();
    }
    this.#maybeClosed();
  }

  /** For the appends: this node's own disk doesn't have one. */
  onNotWritten(append: AcceptedAppend, error: Error): void {
    if (append.position < 0) {
      this.#recordImmediateRejection(append, error);
      return append.refuse(error);
    }
    this.#inFlight--;
    this.#emit?.({ kind: "takeBack", length: this.log.endPosition });
    if (error instanceof DiskFullError) this.#context.room.refused(append.lengthBytes);
    if (this.#isAlone) {
      this.recordRollback();
      append.refuse(asOutcome(error));
    } else {
      // ⛔ Other replicas may hold the records that this log has removed. So their positions must not be written again.
      // And a recovery may commit them, so the client must not be told that they were refused.
      this.abandon(`this node's disk failed an append (${error.message})`);
      append.refuse(new OutcomeUnknownError(this.#abandoned!));
    }
    this.#maybeClosed();
  }

  #answer(append: AcceptedAppend, nowMs: number): void {
    const { acceptedMs, entries, lengthBytes } = append;
    if (append.hasMessages) {
      this.#context.room.taken(lengthBytes);
      this.#context.meter.add({ entries, lengthBytes }, nowMs - acceptedMs);
    }
    append.answer();
  }

  /**
   * A node with a full disk gives the segment to another node with room, but only after a while: it may soon have room
   * again. The only replica can't be given away, so its node reports the full disk at once.
   */
  #recordImmediateRejection({ lengthBytes }: AcceptedAppend, error: Error): void {
    if (!(error instanceof DiskFullError)) return;
    const { coarseClock, room } = this.#context;
    const nowMs = coarseClock.nowMs();
    this.#fullSinceMs ??= nowMs;
    const isOnly = this.#isAlone;
    if (!isOnly && nowMs - this.#fullSinceMs < DISK_FULL_GRACE_MS) return;
    room.refused(lengthBytes);
    if (!isOnly && !this.isClusterDiskFull) this.abandon("this node's disk is full");
  }

  #closeNow(): void {
    if (this.#isClosed) return;
    this.#emit?.({ kind: "close" });
    this.#isClosed = true;
    this.#parts.onClosed();
  }

  #maybeClosed(): void {
    if (this.#closing === null) return;
    const abandoned = this.#abandoned;
    if (abandoned) {
      for (const { reject } of this.#closing.splice(0)) {
        reject(new OutcomeUnknownError(abandoned));
      }
    }
    const isDrained = this.#inFlight === 0 && this.committed.position === this.log.endPosition;
    if (isDrained || this.#isCutShort) {
      for (const { resolve } of this.#closing.splice(0)) resolve();
    }
  }
}

/** ⛔ No other replica could ever get a longer append. The segment could neither go on nor be sealed. */
function mustFitIntoMessage({ bytes: { length } }: RecordBatch): void {
  if (length <= APPEND_BYTES_MAX) return;
  throw new TooLargeError(`an append has ${length} bytes, and the limit is ${APPEND_BYTES_MAX}`);
}

/** After a failed sync, the entry may still be there when the node is started again (spec/DECISIONS.md, 15). */
function asOutcome(error: unknown): unknown {
  if (!(error instanceof StoreFailedError)) return error;
  return new OutcomeUnknownError(
    `this node's disk failed, it may or may not be kept: ${error.message}`,
  );
}

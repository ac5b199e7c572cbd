/**
 * The writer of an open segment. It is the only component that appends to the segment, and it
 * determines what is committed. `open_segment.ts` connects it to the replication streams and the
 * segment roll.
 *
 * @module
 */

import { requireWritable } from "../../metadata/mod.ts";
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
import { assert, joinBytes } from "../../../world/mod.ts";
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
} from "../segment/mod.ts";
import type { ReplicaStreams } from "./replica_feed.ts";
import type { SegmentContext } from "./segment_context.ts";
import { StallDetector } from "./stall_detector.ts";

/**
 * How long a leader with a full disk retains leadership of a replicated segment, in milliseconds.
 */
export const DISK_FULL_GRACE_MS = 2000;

const STALLED_QUORUM = "a write quorum has stopped acknowledging";
const STALLED_DISK = "the local disk has stalled";

/** Dependencies that all segment writers of a node share. */
export type WriterContext = Pick<
  SegmentContext,
  | "clock"
  | "leadershipChecks"
  | "isClusterDiskFull"
  | "leases"
  | "meter"
  | "nodeId"
  | "onReadable"
  | "diskSpace"
  | "store"
  | "timeouts"
>;

/** Per-segment dependencies of a {@link SegmentWriter}. */
export interface SegmentWriterDeps {
  partition: string;
  /** The segment's number, and the offset of its first message in the partition. */
  number: number;
  baseOffset: number;
  replicas: readonly number[];
  /** The local replica. All of its existing records are committed. */
  log: Log;
  /**
   * The state in the log's last control record, or else the state inherited from the previous
   * segment.
   */
  control: Control;
  /** The maximum timestamp in the log. */
  timestampMsMax?: number;
  /** `textEntries`: see `NodeConfig.maxTextSegmentEntries`. */
  limits: { entries: number; bytes: number; textEntries?: number | undefined };
  /** The streams to the followers. */
  streams: Pick<ReplicaStreams, "append" | "wake">;
  /** Called for the first append, and for the first one after {@link SegmentWriter.markIdle}. */
  onBusy: () => void;
  /** Called once, when the writer closes the segment because it is full or a disk has stalled. */
  onClosed: () => void;
  /** Called once, when the writer abandons the segment. A recovery must then seal it. */
  onAbandoned: (reason: string) => void;
  emit?: SegmentEmitter;
}

/** The end of a segment: `offset` counts messages, and `position` also counts control records. */
export interface SegmentEnd {
  offset: number;
  position: number;
}

/**
 * Orders the appends of an open segment, and completes them when they are committed. Closing is
 * permanent.
 */
export class SegmentWriter {
  readonly #tracker: CommitTracker<AcceptedAppend>;
  readonly #context: WriterContext;
  /** Settles the result of {@link close}. `null` until it is called. */
  #closing: PromiseWithResolvers<void> | null = null;
  readonly baseOffset: number;
  /**
   * The error message if the segment is abandoned. Errors are created lazily: thousands of segments
   * may end together.
   */
  #abandoned: string | null = null;
  /** Whether a stream is reading from the log, and must be woken after the next local write. */
  hasWaitingReader = false;
  /** Number of appends in flight to the local disk. */
  #inFlight = 0;
  readonly log: Log;
  /** `null` if the segment has no followers. */
  readonly #streams: SegmentWriterDeps["streams"] | null;
  /** Maximum number of messages in the segment. {@link applyPutLimit} lowers it. */
  #entriesMax: number;
  #isBusy = false;
  #isClosed = false;
  /** When the full disk started to reject appends. */
  #fullSinceMs: number | null = null;
  /** The log end after the last append. A lower log end means that the log has rolled back. */
  #endPosition: number;
  #timestampMsMax = -Infinity;
  #rollbacks = 0;
  readonly #deps: SegmentWriterDeps;
  /** See {@link isSealedEarly}. */
  #isSealedEarly = false;
  /** Whether {@link close} has resolved. The seal may be in flight from then on. */
  #isLengthFinal = false;
  /** Set on abandonment: when appends last made progress, or else the time of abandonment. */
  #waitingSinceMs = 0;
  /**
   * One wake-up callback for each append that waits because the log store has too many unwritten
   * bytes. A callback is removed only when the store has caught up, even if it was called earlier
   * because the writer gave up the segment. `isDiskLagging` can thus tell from a non-empty set that
   * the disk is still behind.
   */
  #storeWaits: Set<() => void> | null = null;
  readonly #stalls: StallDetector;

  constructor(context: WriterContext, deps: SegmentWriterDeps) {
    this.log = deps.log;
    this.#context = context;
    this.#stalls = new StallDetector(context.timeouts);
    this.#deps = deps;
    this.baseOffset = deps.baseOffset;
    this.#streams = deps.replicas.length === 1 ? null : deps.streams;
    this.#entriesMax = deps.limits.entries;
    this.#endPosition = deps.log.endPosition;
    this.#timestampMsMax = deps.timestampMsMax ?? -1;
    this.#tracker = new CommitTracker<AcceptedAppend>(deps.replicas, {
      position: deps.log.endPosition,
      offset: deps.log.endOffset,
      bytes: deps.log.payloadBytes,
      control: deps.control,
    });
  }

  /** Names the segment in errors. */
  get #name(): string {
    return `segment ${this.#deps.number} of ${this.#deps.partition}`;
  }

  get #isSoleReplica(): boolean {
    return this.#streams === null;
  }

  /**
   * The end of the committed records. Reads must also take the transaction state from here, because
   * an uncommitted transaction end may be lost.
   */
  get committed(): Readonly<SegmentPoint> {
    return this.#tracker.committed;
  }

  /**
   * Number of committed messages that are written to the local log. It can lag behind `committed`,
   * because the followers may form a quorum before the local write completes.
   */
  get readableOffset(): number {
    return this.#tracker.readable.offset;
  }

  /** The end position of the last accepted append, whether committed or not. */
  get acceptedPosition(): number {
    return this.#tracker.last.position;
  }

  /** Whether `committed` can no longer change, so that the leader may seal the segment there. */
  get isLengthFinal(): boolean {
    return this.#isLengthFinal;
  }

  /** Whether all accepted appends are committed and written to the local log. */
  get isQuiescent(): boolean {
    return this.#tracker.readable.position === this.log.endPosition;
  }

  /**
   * Whether appends stalled, so that the writer ended the segment at the commit position and cut
   * off the uncommitted records after it. ⛔ Those records are never acknowledged.
   */
  get isSealedEarly(): boolean {
    return this.#isSealedEarly;
  }

  /** Whether the writer has abandoned the segment. A recovery must then seal it. */
  get isAbandoned(): boolean {
    return this.#abandoned !== null;
  }

  /**
   * Whether the segment is abandoned, and local disk operations that started earlier are still
   * pending.
   */
  get isDiskLagging(): boolean {
    return this.#abandoned !== null && (this.#inFlight > 0 || !!this.#storeWaits?.size);
  }

  /** Whether {@link isDiskLagging} holds, and there has been no progress for `diskStallMs`. */
  get isDiskUnresponsive(): boolean {
    return this.isDiskLagging &&
      this.#context.clock.nowMs() - this.#waitingSinceMs >= this.#context.timeouts.diskStallMs;
  }

  /** Whether the next append must wait for the log store's backlog. */
  get mustWaitForStore(): boolean {
    return this.#context.store.backlogged;
  }

  /**
   * Whether this node has had recent contact with the Raft quorum. If so, `committed` was the
   * partition's high watermark at most one lease duration ago. Otherwise other nodes may long since
   * have sealed the segment and continued in the next one.
   */
  get hasLease(): boolean {
    return this.#context.leases.isValid;
  }

  /**
   * Whether this node believes that it still leads the partition: it has had recent contact with
   * the Raft quorum, and hasn't closed the segment. Only {@link confirmHighWatermark} proves it.
   * The result is false from the close on, not only from the seal: the next leader may learn of the
   * seal before this node does, and accept appends.
   */
  get isActiveLeader(): boolean {
    return this.#context.leases.isValid && !this.#isClosed;
  }

  /**
   * Confirms with a Raft read index that no other node has taken over the partition. If it returns
   * true, `committed` includes everything that was acknowledged before this call. Returns false if
   * that can't be confirmed now, or if `isWanted` returns false during the wait.
   */
  async confirmHighWatermark(isWanted: () => boolean): Promise<boolean> {
    if (!this.isActiveLeader) return false;
    const check = this.#context.leadershipChecks.request();
    const isConfirmed = check.isConfirmed ||
      await check.wait(() => this.isActiveLeader && isWanted());
    // The check may have applied a seal to local metadata.
    return isConfirmed && !this.#isClosed;
  }

  get isFull(): boolean {
    return this.log.endOffset >= this.#entriesMax ||
      this.log.payloadBytes >= this.#deps.limits.bytes;
  }

  /** Applies `NodeConfig.maxTextSegmentEntries`. Call it before appending values from `PUT`. */
  applyPutLimit(): void {
    this.#entriesMax = Math.min(this.#entriesMax, this.#deps.limits.textEntries ?? Infinity);
  }

  /**
   * Returns `null` if the segment and the log store can accept an append now, or else a promise.
   * After awaiting it, call this again, and await nothing else before the append: another waiting
   * append may have filled the segment.
   *
   * @throws {NotLeaderError | SegmentClosedError}
   */
  mustWait(): Promise<void> | null {
    this.ensureWritable();
    return this.#context.store.backlogged ? this.#waitForStore() : null;
  }

  /**
   * Appends records atomically, even beyond the segment's limit. Call it only when {@link mustWait}
   * returns `null`. The records are copied before this returns. When they are committed, `caller`
   * is resolved with the first offset relative to the segment. If the append fails, `caller` is
   * rejected with:
   *
   * - `NotLeaderError`, `SegmentClosedError`: nothing was appended.
   * - `OutcomeUnknownError`: the write quorum timed out, a recovery started, or the local disk
   *   failed after a follower may have stored the records.
   * - `DiskFullError` or another storage error: no replica retains the records.
   *
   * `caller` must ignore all outcomes after the first. It is called inside the writer's operations,
   * so it must not throw or call the writer.
   */
  appendAtomically(caller: AppendWaiter, batch: RecordBatch): void {
    this.#append(batch, caller);
    if (this.isFull) this.#closeNow();
  }

  /** Records a timestamp, and returns the segment's new maximum. */
  recordTimestamp(timestampMs: number): number {
    this.#timestampMsMax = Math.max(this.#timestampMsMax, timestampMs);
    return this.#timestampMsMax;
  }

  /** The segment's maximum timestamp, in milliseconds since the Unix epoch. -1 if unknown. */
  get timestampMsMax(): number {
    return this.#timestampMsMax;
  }

  /** Whether too few nodes have free space for this segment or its successor to accept appends. */
  get isClusterDiskFull(): boolean {
    return this.#context.isClusterDiskFull(this.#deps.replicas.length);
  }

  /**
   * Throws `DiskFullError` if too few nodes have disk space to commit a batch of this size. If the
   * batch were appended anyway, it could not commit, and neither could any later record. That would
   * block even `GET` consumers until a failover, because each `GET` appends its new read position.
   * Also throws if the partition has run out of segment numbers.
   */
  requireCapacityFor(lengthBytes: number): void {
    requireWritable(this.#deps.partition, this.#deps.number);
    if (
      this.#isSoleReplica || this.#context.diskSpace.mayFit(lengthBytes) || !this.isClusterDiskFull
    ) {
      return;
    }
    throw new DiskFullError(
      `Too few nodes have free disk space for ${this.#deps.partition}. Nothing was appended; free disk space and retry.`,
    );
  }

  /**
   * Waits until the log store has written its backlog, or the writer has given up the segment. If
   * that takes longer than `diskStallMs`, the writer gives it up, so that another node becomes
   * leader.
   *
   * A segment without followers can't fail over, so the writer keeps it, and the call throws
   * `NotLeaderError` instead. The node is still the leader. But that error tells the router that
   * nothing was appended, so it retries until the request's timeout.
   */
  async #waitForStore(): Promise<void> {
    const { clock, store, timeouts } = this.#context;
    const { promise: over, resolve: wake } = Promise.withResolvers<void>();
    const waits = this.#storeWaits ??= new Set();
    waits.add(wake);
    store.drained().then(() => {
      waits.delete(wake);
      wake();
    });
    if (await withLimit(clock, timeouts.diskStallMs, over)) return;
    if (this.#isSoleReplica) throw new NotLeaderError(STALLED_DISK);
    this.abandon(STALLED_DISK);
  }

  /** The state in the last control record that can be part of the sealed segment. */
  get control(): Control {
    return this.#isSealedEarly ? this.#tracker.committed.control : this.#tracker.last.control;
  }

  /** Appends a move of the shared cursor. A full segment accepts it until the segment is closed. */
  moveCursor(offset: number): Promise<void> {
    return this.appendControl((before) => [encodeMove(before, offset)]);
  }

  /**
   * Appends a snapshot of the producer table, which also carries the cursor. `isUrgent` skips the
   * free space check.
   */
  appendTable(
    table: ProducerTable,
    { isUrgent, nowMs }: { isUrgent: boolean; nowMs: number },
  ): Promise<void> {
    return this.appendControl((before, position) => {
      const record = encodeTable(before, { table, position, nowMs });
      if (!isUrgent) this.requireCapacityFor(record.length);
      return [record];
    });
  }

  /**
   * Appends the control record (`payload`) that begins or ends a transaction, followed by
   * `batches`. They form one append, so no replica has one without the other. Call it only when
   * {@link mustWait} returns `null`.
   *
   * @param batches The transaction's first batches, its commit or abort marker, or `null`.
   */
  appendStep(payload: Uint8Array, batches: RecordBatch | null): Promise<number> {
    const caller = Promise.withResolvers<number>();
    const record = batchOf(payload, "control");
    const batch = batches === null ? record : {
      bytes: joinBytes([record.bytes, batches.bytes]),
      count: 1 + batches.count,
      entryCount: batches.entryCount,
    };
    this.#append(batch, caller, decodeControl(payload));
    if (this.isFull) this.#closeNow();
    return caller.promise;
  }

  /**
   * Appends control records synchronously. `encode` receives the previous control state and the
   * records' position.
   */
  async appendControl(
    encode: (before: Control, position: number) => readonly Uint8Array[],
  ): Promise<void> {
    this.ensureWritable();
    this.recordRollback();
    const payloads = encode(this.control, this.log.endPosition);
    const bytes = payloads.reduce((sum, { length }) => sum + RECORD_HEADER_BYTES + length, 0);
    const batch = new RecordBatchBuilder(bytes);
    for (const payload of payloads) batch.add(payload, 0, payload.length, "control");
    const caller = Promise.withResolvers<number>();
    const control = decodeControl(payloads.at(-1)!, this.control.transactions);
    this.#append(batch, caller, control);
    await caller.promise;
  }

  /**
   * Resolves when all records currently in the log are committed. Rejects if the last append fails.
   */
  async allCommitted(): Promise<void> {
    this.recordRollback();
    if (this.isQuiescent) return;
    if (this.#abandoned) throw new OutcomeUnknownError(this.#abandoned);
    const waiter = Promise.withResolvers<number>();
    this.#tracker.waiting.at(-1)!.waiters.push(waiter);
    await waiter.promise;
  }

  /**
   * Checks whether the log has rolled back since the last append, and returns the total number of
   * rollbacks. A *rollback* happens when a write fails: the log removes all records that aren't
   * durable, and continues from there.
   *
   * ⛔ Only a segment without followers can continue after that. A replicated segment is abandoned:
   * followers may have the removed records, so their positions must not be reused.
   *
   * @throws {SegmentClosedError} if the segment was abandoned for this reason.
   */
  recordRollback(): number {
    const { endPosition } = this.log;
    if (endPosition !== this.#endPosition) {
      if (!this.#isSoleReplica) {
        this.abandon("a local disk write failed");
        this.ensureWritable();
      }
      this.#tracker.retract(endPosition);
      this.#endPosition = endPosition;
      this.#rollbacks++;
    }
    return this.#rollbacks;
  }

  /**
   * The number of rollbacks, or -1 if {@link recordRollback} has not recorded the latest one yet.
   */
  get rollbacks(): number {
    return this.log.endPosition === this.#endPosition ? this.#rollbacks : -1;
  }

  /** @throws {NotLeaderError | SegmentClosedError} if the segment can't accept appends now. */
  ensureWritable(): void {
    if (this.#isClosed) {
      throw new SegmentClosedError(`${this.#name} is closed: retry on the next segment`);
    }
    if (!this.#context.leases.isValid) {
      throw new NotLeaderError(
        `node ${this.#context.nodeId} holds no lease for ${this.#name}: ` +
          `it has lost contact with the quorum`,
      );
    }
  }

  /** Returns a replica's lag, in log records. */
  lagOf(replica: number): number {
    return this.log.endPosition - this.#tracker.durableOn(replica);
  }

  /** Records a follower's durable position. */
  acknowledge(replica: number, position: number): void {
    this.#acknowledge(replica, position);
    this.#maybeFinishClose();
  }

  /**
   * Records that calls of {@link expire} have stopped. The next append calls `onBusy` to resume
   * them.
   */
  markIdle(): void {
    this.#isBusy = false;
  }

  /**
   * Times out appends that wait for the write quorum or a disk. Abandons the segment if commits
   * have stalled.
   */
  expire(nowMs: number): void {
    this.#maybeHandleStall(nowMs);
    const timeoutError = () =>
      new OutcomeUnknownError(
        `timed out after ${REQUEST_TIMEOUT_MS} ms waiting for a write quorum of ${this.#name} ` +
          `(nodes ${this.#deps.replicas.join(", ")}): the outcome is unknown`,
      );
    for (const next of this.#tracker.waiting) {
      if (next.deadlineMs < 0 || next.deadlineMs > nowMs) continue;
      next.deadlineMs = -1; // it may still be committed
      next.fail(timeoutError());
    }
  }

  /**
   * Stops accepting appends. Resolves when every accepted append is committed or rejected, which
   * makes `committed` final. ⛔ Nothing is acknowledged after that (docs/internals/replication.md).
   *
   * @throws {OutcomeUnknownError} if the segment is abandoned meanwhile.
   */
  close(): Promise<void> {
    if (!this.#isClosed) this.#deps.emit?.({ kind: "close" });
    this.#isClosed = true;
    this.#closing ??= Promise.withResolvers();
    this.#maybeFinishClose();
    return this.#closing.promise;
  }

  /**
   * Gives up the segment, and completes the pending appends at once, most with an unknown outcome.
   * ⛔ No later append is accepted or acknowledged. Called, for example, if a failover is sealing
   * the segment, or if the local log lost records that followers may have.
   *
   * @param end The sealed end, if it is known. Pending appends beyond it then fail as not stored,
   * and committed ones before it succeed.
   */
  abandon(reason: string, end: SegmentEnd | null = null): void {
    if (this.#abandoned) return;
    this.#deps.emit?.({ kind: "abandon" });
    this.#isClosed = true;
    this.#waitingSinceMs = reason === STALLED_DISK
      ? -Infinity
      : this.#stalls.sinceMs ?? this.#context.clock.nowMs();
    this.#abandoned = `the leader abandoned ${this.#name} (${reason}): the outcome is unknown`;
    this.#tracker.finish();
    let discarded: Error | undefined;
    let unknown: Error | undefined;
    // Complete the appends now. Otherwise even the committed ones would wait for the local disk,
    // which may be stalled.
    for (const next of this.#tracker.waiting) {
      if (end !== null && next.isBeyond(end)) {
        next.fail(
          discarded ??= new SegmentClosedError(
            `${this.#name} was sealed before this append: nothing was appended`,
          ),
        );
      } else if (end !== null && next.position <= this.#tracker.committed.position) {
        next.succeed();
      } else next.fail(unknown ??= new OutcomeUnknownError(this.#abandoned));
    }
    for (const wake of this.#storeWaits ?? []) wake();
    this.#maybeFinishClose();
    this.#deps.onAbandoned(this.#abandoned);
  }

  #maybeHandleStall(nowMs: number): void {
    const stall = this.#stalls.check({
      endPosition: this.log.endPosition,
      committedPosition: this.#tracker.committed.position,
      readablePosition: this.#tracker.readable.position,
      isSoleReplica: this.#isSoleReplica,
      isSealedEarly: this.#isSealedEarly,
      hasLease: this.hasLease,
    }, nowMs);
    if (stall === null) return;
    this.#context.meter.work.addDelay(this.#context.timeouts.quorumStallMs);
    if (!stall.isLocalDisk) this.#markStalled();
    if (stall.action === "sealEarly") return this.#sealEarly();
    if (stall.action === "abandon") {
      return this.abandon(stall.isLocalDisk ? STALLED_DISK : STALLED_QUORUM);
    }
    const error = new OutcomeUnknownError(`${STALLED_DISK}: the outcome is unknown`);
    for (const next of this.#tracker.waiting) next.fail(error);
  }

  /**
   * Handles stalled appends by closing the segment at the commit position, where this leader then
   * seals it. The uncommitted appends are thus certainly not stored, and can be retried on the next
   * segment. A failover would leave their outcome unknown. If the seal isn't committed soon, the
   * writer gives up the segment to a failover after all.
   */
  #sealEarly(): void {
    this.#isSealedEarly = true;
    this.#tracker.finish();
    this.#closeNow();
    this.#maybeFinishClose();
  }

  /**
   * Called when appends have stalled waiting for the followers. If too few nodes have disk space,
   * records the size of the oldest waiting append. The next segment that this node leads can then
   * reject an append of that size immediately, instead of stalling too.
   */
  #markStalled(): void {
    const [first] = this.#tracker.waiting;
    if (first && this.isClusterDiskFull) {
      this.#context.diskSpace.rejectedByReplicas(first.lengthBytes);
    }
  }

  #acknowledge(replica: number, position: number): void {
    const tracker = this.#tracker;
    const { committed: committedBefore, readable: readableBefore } = tracker;
    tracker.acknowledge(replica, position);
    const { committed } = tracker;
    const { transactions } = committed.control;
    if (committed !== committedBefore) {
      assert(
        2 * tracker.copiesOf(committed.position) > this.#deps.replicas.length,
        "a committed append is durable on a majority of the segment's replicas",
      );
      assert(!this.#isLengthFinal, "nothing commits after the sealed length is chosen");
      assert(this.#abandoned === null, "nothing commits in an abandoned segment");
      this.#deps.emit?.({ kind: "commit", length: committed.position });
    } else if (replica !== this.#context.nodeId) return;
    for (let done = tracker.takeCompleted(); done !== null; done = tracker.takeCompleted()) {
      this.#succeed(done);
    }
    const { offset } = tracker.readable;
    if (offset === readableBefore.offset && transactions === committedBefore.control.transactions) {
      return;
    }
    const lastStableOffset = transactions.firstUnstableOffset ?? this.baseOffset + committed.offset;
    this.#context.onReadable(this.#deps.partition, this.baseOffset + offset, lastStableOffset);
  }

  /** @param control The new control state, if the batch starts with a control record. */
  #append(batch: RecordBatch, caller: AppendWaiter, control?: Control): void {
    try {
      validateAppendSize(batch);
      this.recordRollback();
    } catch (error) {
      return caller.reject(error);
    }
    const { log } = this;
    const position = log.endPosition;
    const append = new AcceptedAppend(this, caller, batch);
    append.acceptedMs = this.#context.clock.nowMs();
    append.firstOffset = log.endOffset;
    append.hasMessages = control === undefined ? batch.entryCount > 0 : hasMessages(batch);
    append.control = control ?? this.#tracker.last.control;
    assert(!this.#isLengthFinal, "nothing is appended after the sealed length is chosen");
    assert(
      this.#isSoleReplica || position === this.acceptedPosition,
      "a replicated segment never reuses a position",
    );
    log.appendFor(append, batch);
    // The log rejected the batch (the store has failed, or the batch is too large). `onNotWritten`
    // gets the error.
    if (log.endPosition === position) return;
    this.#endPosition = log.endPosition;
    append.position = this.#endPosition;
    append.offset = log.endOffset;
    append.bytes = log.payloadBytes;
    if (append.hasMessages) this.#fullSinceMs = null;
    this.#tracker.appended(append);
    this.#deps.emit?.({ kind: "append", position, batch });
    if (!this.#isBusy) this.#deps.onBusy();
    this.#isBusy = true;
    this.#streams?.append(position, batch);
    this.#inFlight++;
  }

  /**
   * Called when the local write has completed, which counts as one replica toward the write quorum.
   */
  onWritten(append: AcceptedAppend): void {
    const { position } = append;
    if (position < 0) return append.succeed(); // the batch was empty
    this.#inFlight--;
    if (this.#abandoned !== null) return append.fail(new OutcomeUnknownError(this.#abandoned));
    this.#tracker.written(append);
    append.deadlineMs = Math.floor(this.#context.clock.nowMs()) + REQUEST_TIMEOUT_MS;
    this.#deps.emit?.({ kind: "acknowledge", length: position });
    this.#acknowledge(this.#context.nodeId, position);
    if (this.hasWaitingReader) {
      this.hasWaitingReader = false;
      this.#streams?.wake();
    }
    this.#maybeFinishClose();
  }

  /** Called when the local write has failed. */
  onNotWritten(append: AcceptedAppend, error: Error): void {
    if (append.position < 0) {
      this.#recordImmediateRejection(append, error);
      return append.fail(error);
    }
    this.#inFlight--;
    this.#deps.emit?.({ kind: "takeBack", length: this.log.endPosition });
    if (error instanceof DiskFullError) this.#context.diskSpace.rejectedLocally(append.lengthBytes);
    if (this.#isSoleReplica) {
      this.recordRollback();
      append.fail(asOutcome(error));
    } else {
      // The failed write removed records from the local log that followers may have. ⛔ Their
      // positions must not be reused, so give up the segment. The failover may still keep those
      // records, so the client must get an unknown outcome instead of a rejection.
      this.abandon(`a local disk write failed (${error.message})`);
      append.fail(new OutcomeUnknownError(this.#abandoned!));
    }
    this.#maybeFinishClose();
  }

  #succeed(append: AcceptedAppend): void {
    assert(append.position <= this.committed.position, "only a committed append is acknowledged");
    const { clock, diskSpace, meter } = this.#context;
    if (append.hasMessages) {
      diskSpace.committed(append.lengthBytes);
      meter.add(append, clock.nowMs() - append.acceptedMs);
    }
    append.succeed();
  }

  /**
   * Handles an append that the log rejected at once because the local disk is full. If the disk is
   * still full after {@link DISK_FULL_GRACE_MS}, the leader abandons the segment, so that a node
   * with free space takes over. A segment without followers can't fail over, so its node reports
   * the full disk immediately.
   */
  #recordImmediateRejection({ lengthBytes }: AcceptedAppend, error: Error): void {
    if (!(error instanceof DiskFullError)) return;
    const { clock, diskSpace } = this.#context;
    const nowMs = clock.nowMs();
    if (this.#isSoleReplica) diskSpace.rejectedLocally(lengthBytes);
    else if (this.#fullSinceMs === null) {
      this.#fullSinceMs = nowMs;
      // A client may retry only after seconds. The segment then already has its next leader.
      clock.after(DISK_FULL_GRACE_MS, () => {
        if (this.#fullSinceMs === nowMs && diskSpace.isFull && !this.#isClosed) {
          this.#leaveFullDisk();
        }
      });
    } else if (nowMs - this.#fullSinceMs >= DISK_FULL_GRACE_MS) {
      diskSpace.rejectedLocally(lengthBytes);
      this.#leaveFullDisk();
    }
  }

  #leaveFullDisk(): void {
    if (!this.isClusterDiskFull) this.abandon("the local disk is full");
  }

  #closeNow(): void {
    if (this.#isClosed) return;
    this.#deps.emit?.({ kind: "close" });
    this.#isClosed = true;
    this.#deps.onClosed();
  }

  #maybeFinishClose(): void {
    if (this.#closing === null) return;
    const isDrained = this.#inFlight === 0 && this.committed.position === this.log.endPosition;
    if (this.#abandoned) this.#closing.reject(new OutcomeUnknownError(this.#abandoned));
    else if (isDrained || this.#isSealedEarly) {
      this.#isLengthFinal = true;
      this.#closing.resolve();
    }
  }
}

/**
 * A larger append could never be replicated, so the segment could neither advance nor be sealed.
 */
function validateAppendSize({ bytes: { length } }: RecordBatch): void {
  if (length <= APPEND_BYTES_MAX) return;
  throw new TooLargeError(`append of ${length} bytes exceeds the limit of ${APPEND_BYTES_MAX}`);
}

/**
 * After a failed sync, and after some writes to a full disk, the records may still be present after
 * a restart (docs/internals/crash-recovery.md).
 */
function asOutcome(error: unknown): unknown {
  const isUnknown = error instanceof StoreFailedError ||
    (error instanceof DiskFullError && error.mayBeStored);
  if (!isUnknown) return error;
  return new OutcomeUnknownError(
    `the local disk failed, so the outcome is unknown: ${error.message}`,
  );
}

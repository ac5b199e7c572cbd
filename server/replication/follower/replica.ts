/**
 * The local replica of a segment that another node leads, or that is closed.
 *
 * It accepts appends only at its log end, and reports its durable position. ⛔ Once fenced, it
 * acknowledges nothing to the leader, not even records that it already has.
 * docs/internals/failover.md shows the race that this prevents.
 *
 * @module
 */

import {
  DiskFullError,
  type FsyncPolicy,
  type Log,
  type LogStore,
  type RecordBatch,
  splitRecords,
} from "../../../storage/mod.ts";
import {
  type DiskSpace,
  logNameOf,
  openReplicaLog,
  type SegmentEmitter,
  type SegmentTarget,
  targetOf,
  type TransactionSummary,
} from "../segment/mod.ts";

/** Records, and their position in a segment's log. */
export interface LocatedBatch {
  /** Position of the first record. */
  position: number;
  batch: RecordBatch;
}

/** A batch in the replication stream. */
export interface StreamedBatch extends LocatedBatch, CommittedState {}

/** A leader's high watermark. */
export interface CommittedState {
  /** Number of committed messages in the segment. */
  committed: number;
  /** The transaction state at that high watermark. */
  transactions: TransactionSummary;
}

/** An append from a segment's leader to a follower. */
export interface ReplicatedAppend extends Omit<SegmentTarget, "generation">, StreamedBatch {}

/** A replica's log end and durable position. Positions include control records. */
export interface ReplicaExtent {
  /** The position after the last record. */
  end: number;
  /** The position after the last record that is durable under the topic's fsync policy. */
  durable: number;
}

/** Owns the log of one follower replica. Called by `Replicas`. */
export class Replica {
  readonly partition: string;
  readonly segment: number;
  readonly emit: SegmentEmitter;
  /** Whether a recovery has fenced the replica through this object. Only assertions read it. */
  isFenced = false;
  #log: Log | undefined;
  /** End position of this object's last append. Any later records were already in the log. */
  #appendedEnd = 0;
  /** All records before this position are durable. */
  #durable = 0;
  /** The committed message count that the leader last sent. */
  #committed = 0;
  #transactions: TransactionSummary | null = null;
  /**
   * The pending sync of recovered records, which must complete before they are acknowledged. `null`
   * if none.
   */
  #recoverySync: Promise<void> | null = null;
  /**
   * ⛔ Whether the log has records that this object didn't append, and that may therefore not be
   * synced.
   */
  #hasRecoveredRecords = false;
  readonly generation: number | undefined;
  readonly #store: LogStore;
  /** The name of the replica's log. */
  readonly name: string;
  readonly #durability: FsyncPolicy | null;
  readonly #diskSpace: Pick<DiskSpace, "rejectedLocally"> | undefined;
  /** Serializes all changes to the log end, except the leader's appends. */
  #lastRepair: Promise<unknown> = Promise.resolve();
  #repairCount = 0;

  constructor(
    store: LogStore,
    deps: {
      partition: string;
      segment: number;
      generation?: number | undefined;
      durability: FsyncPolicy | null;
      emit?: SegmentEmitter;
      diskSpace?: Pick<DiskSpace, "rejectedLocally">;
      /** Overrides the log name. */
      name?: string;
    },
  ) {
    this.#store = store;
    this.name = deps.name ?? logNameOf(deps);
    this.partition = deps.partition;
    this.segment = deps.segment;
    this.generation = deps.generation;
    this.#durability = deps.durability;
    this.emit = deps.emit;
    this.#diskSpace = deps.diskSpace;
    this.#log = store.get(this.name);
  }

  /** Identifies the log in RPCs. */
  get target(): SegmentTarget {
    return targetOf(this.partition, { number: this.segment, generation: this.generation ?? 0 });
  }

  /** The replica's log. It is created by the first append. */
  get log(): Log | undefined {
    return this.#log;
  }

  /** Whether the log has been deleted from the log store. */
  get isDeleted(): boolean {
    return this.#log !== undefined && this.#store.get(this.name) !== this.#log;
  }

  get extent(): ReplicaExtent {
    return { end: this.#log?.endPosition ?? 0, durable: this.#durable };
  }

  /** Number of local messages that the leader has reported as committed. */
  get committedMessageCount(): number {
    return Math.min(this.#committed, this.entries);
  }

  /** Updates the committed message count from a leader's batch. Ignores stale values. */
  learnCommitted({ committed, transactions }: CommittedState): void {
    if (committed < this.#committed) return;
    this.#committed = committed;
    this.#transactions = transactions;
  }

  /**
   * The transaction state that the leader sent with its committed count, or `null` if none has
   * arrived.
   */
  get transactions(): TransactionSummary | null {
    return this.#transactions;
  }

  /** Number of messages in the log. */
  get entries(): number {
    return this.#log?.endOffset ?? 0;
  }

  /** Syncs all records, including appends in flight, and returns the extent. */
  async settle(): Promise<ReplicaExtent> {
    if (this.#log) {
      await this.#log.sync();
      this.#durable = Math.max(
        this.#durable,
        Math.min(this.#log.durablePosition, this.#log.endPosition),
      );
    }
    return this.extent;
  }

  /**
   * Appends the records that the log doesn't have yet, and resolves when they are durable. If the
   * batch starts beyond the log end, nothing is appended, and the result reports the log end.
   * `copiedFrom` is the source node if the records come from another replica instead of the leader.
   */
  append(located: LocatedBatch, options: { copiedFrom?: number } = {}): Promise<ReplicaExtent> {
    // Don't await before the append: batches must be appended in arrival order.
    const log = this.#log ??= openReplicaLog(this.#store, this.name, this.#durability);
    const start = log.endPosition;
    this.#hasRecoveredRecords ||= start !== this.#appendedEnd && start > this.#durable;
    if (!this.#hasRecoveredRecords) return this.#appendMissing(log, located, options.copiedFrom);
    const synced = this.#syncRecovered();
    const appended = this.#appendMissing(log, located, options.copiedFrom);
    return Promise.all([appended, synced]).then(([{ durable }]) => {
      this.#durable = Math.max(this.#durable, durable);
      return this.extent;
    });
  }

  #appendMissing(
    log: Log,
    { batch, position }: LocatedBatch,
    from: number | undefined,
  ): Promise<ReplicaExtent> {
    const start = log.endPosition;
    const overlap = start - position;
    if (overlap < 0) return Promise.resolve(this.extent);
    if (overlap >= batch.count) return this.settle();
    const missing = overlap === 0 ? batch : splitRecords(batch, overlap).after;
    const end = start + missing.count;
    const lengthBytes = missing.bytes.length;
    const { promise, reject, resolve } = Promise.withResolvers<ReplicaExtent>();
    let isAccepted = false;
    const onDurable = () => {
      if (!this.#hasRecoveredRecords) this.#durable = Math.max(this.#durable, end);
      resolve({ end: this.extent.end, durable: Math.max(this.#durable, end) });
    };
    const onRejected = (error: unknown) => {
      // If the log never accepted the records (it was deleted, or the store has failed), there is
      // nothing to roll back.
      if (isAccepted) this.emit?.({ kind: "takeBack", length: this.extent.end });
      if (error instanceof DiskFullError) this.#diskSpace?.rejectedLocally(lengthBytes);
      reject(error);
    };
    log.appendFor({ resolve: onDurable, reject: onRejected }, missing);
    if (log.endPosition !== end) return promise;
    isAccepted = true;
    this.#appendedEnd = end;
    if (from === undefined) this.emit?.({ kind: "replicaAppend", position: start, batch: missing });
    else this.emit?.({ kind: "copy", position: start, batch: missing, from });
    return promise;
  }

  /**
   * If the sync fails, the next append retries it, because a full disk may have free space by then.
   */
  #syncRecovered(): Promise<void> {
    return this.#recoverySync ??= this.settle()
      .then(() => {
        this.#hasRecoveredRecords = false;
      })
      .finally(() => this.#recoverySync = null);
  }

  /**
   * Runs `work`, which changes the log end during a recovery or after a seal. Calls run one at a
   * time, in order.
   */
  repair<T>(work: () => Promise<T>): Promise<T> {
    this.#repairCount++;
    const result = this.#lastRepair.then(work);
    this.#lastRepair = result.catch(() => {}).finally(() => this.#repairCount--);
    return result;
  }

  /**
   * Whether the log has exactly `length` records, all synced and intact, and no repair is in
   * progress.
   */
  isComplete(length: number): boolean {
    if (this.#repairCount > 0 || this.isDeleted) return false;
    if (this.#log === undefined) return length === 0;
    const { damage, durablePosition, endPosition } = this.#log;
    return endPosition === length && durablePosition === length && damage.length === 0;
  }

  /**
   * Deletes the replica's log, so that it can be copied again from the start. It is used to replace
   * a corrupt replica. Call it only within `repair`, and only once a temporary log on this disk has
   * all records that are still needed.
   */
  async discard(): Promise<void> {
    this.emit?.({ kind: "discard" });
    await this.#store.delete(this.name);
    this.emit?.({ kind: "deleted" });
    this.#log = undefined;
    this.#durable = 0;
    this.#appendedEnd = 0;
    this.#hasRecoveredRecords = false;
  }

  /**
   * Truncates records that are not part of the sealed segment. Call it only within `repair`.
   *
   * If a full disk rejects the truncation's sync, the records are gone from the log all the same.
   * The store persists that once it has space.
   */
  async truncate(position: number): Promise<void> {
    const log = this.#log;
    if (log === undefined || log.endPosition <= position) return;
    try {
      await log.truncateTail(position);
    } catch (error) {
      if (log.endPosition === position) this.#recordTruncation(position, "cutUnsynced");
      throw error;
    }
    this.#recordTruncation(position, "cut");
  }

  #recordTruncation(length: number, kind: "cut" | "cutUnsynced"): void {
    this.#durable = Math.min(this.#durable, length);
    this.emit?.({ kind, length });
  }
}

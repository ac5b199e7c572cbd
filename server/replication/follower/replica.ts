/**
 * The local replica of a segment that another node leads, or that is closed.
 *
 * It accepts appends only at its log end, and reports its durable position. ⛔ Once fenced, it acknowledges nothing to
 * the leader, not even records that it already has. docs/internals/failover.md shows the race that this prevents.
 *
 * @module
 */

import {
  type AppendWaiter,
  DiskFullError,
  type Durability,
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
export interface StreamedBatch extends LocatedBatch {
  /** Number of committed messages in the segment when the batch was sent. */
  committed: number;
  /** The transaction state at that high watermark. */
  transactions: TransactionSummary;
}

/** A replica's log end and durable position. Positions include control records. */
export interface ReplicaExtent {
  /** The position after the last record. */
  end: number;
  /** The position after the last record that is durable under the topic's fsync policy. */
  durable: number;
}

/** Callbacks for the outcome of an append. ⛔ They may run inside a log store operation, and must not throw. */
export interface ExtentWaiter {
  resolve(extent: ReplicaExtent): void;
  reject(error: unknown): void;
}

/** An append that is waiting to become durable in the replica's log. */
class ReplicaAppend implements AppendWaiter {
  /** Whether the log has accepted the records. */
  isAccepted = false;

  constructor(
    readonly replica: Replica,
    readonly waiter: ExtentWaiter,
    readonly end: number,
    readonly lengthBytes: number,
  ) {}

  resolve(): void {
    this.replica.onDurable(this);
  }

  reject(error: unknown): void {
    this.replica.onRejected(this, error);
  }
}

/** Owns the log of one follower replica. Called by `Replicas`. */
export class Replica {
  readonly partition: string;
  readonly segment: number;
  /** The leader that this replica was last validated against. Cached by {@link Replicas}. */
  leader = 0;
  readonly #emit: SegmentEmitter;
  #log: Log | undefined;
  /** End position of this object's last append. Any later records were already in the log. */
  #appendedEnd = 0;
  /** All records before this position are durable. */
  #durable = 0;
  /** The committed message count that the leader last sent. */
  #committed = 0;
  #transactions: TransactionSummary | null = null;
  /** The pending sync of recovered records, which must complete before they are acknowledged. `null` if none. */
  #opening: Promise<void> | null = null;
  /** ⛔ Whether the log has records that this object didn't append, and that may therefore not be synced. */
  #hasRecoveredRecords = false;
  readonly generation: number | undefined;
  readonly #store: LogStore;
  readonly #name: string;
  readonly #durability: Durability | null;
  readonly #diskSpace: Pick<DiskSpace, "rejectedLocally"> | undefined;
  /** Serializes all changes to the log end, except the leader's appends. */
  #repairs: Promise<unknown> = Promise.resolve();
  #repairing = 0;

  constructor(
    store: LogStore,
    parts: {
      partition: string;
      segment: number;
      generation?: number | undefined;
      durability: Durability | null;
      emit?: SegmentEmitter;
      diskSpace?: Pick<DiskSpace, "rejectedLocally">;
      /** Overrides the log name. */
      name?: string;
    },
  ) {
    this.#store = store;
    this.#name = parts.name ?? logNameOf(parts);
    this.partition = parts.partition;
    this.segment = parts.segment;
    this.generation = parts.generation;
    this.#durability = parts.durability;
    this.#emit = parts.emit;
    this.#diskSpace = parts.diskSpace;
    this.#log = store.get(this.#name);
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
    return this.#log !== undefined && this.#store.get(this.#name) !== this.#log;
  }

  get extent(): ReplicaExtent {
    return { end: this.#log?.endPosition ?? 0, durable: this.#durable };
  }

  /** Number of local messages that the leader has reported as committed. */
  get committedMessageCount(): number {
    return Math.min(this.#committed, this.entries);
  }

  /** Updates the committed message count from a leader's batch. Ignores stale values. */
  learnCommitted({ committed, transactions }: StreamedBatch): void {
    if (committed < this.#committed) return;
    this.#committed = committed;
    this.#transactions = transactions;
  }

  /** The transaction state that the leader sent with its committed count, or `null` if none has arrived. */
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
   * Appends the records that the log doesn't have yet, and resolves when they are durable. If the batch starts beyond
   * the log end, nothing is appended, and the result reports the log end. `copiedFrom` is the source node if the
   * records come from another replica instead of the leader.
   */
  append(located: LocatedBatch, options: { copiedFrom?: number } = {}): Promise<ReplicaExtent> {
    const waiter = Promise.withResolvers<ReplicaExtent>();
    this.appendFor(waiter, located, options.copiedFrom);
    return waiter.promise;
  }

  /** Callback form of {@link append}, since a node may follow thousands of segments. May call back synchronously. */
  appendFor(waiter: ExtentWaiter, { batch, position }: LocatedBatch, copiedFrom?: number): void {
    // Don't await before the append: batches must be appended in arrival order.
    const log = this.#log ??= openReplicaLog(this.#store, this.#name, this.#durability);
    const start = log.endPosition;
    this.#hasRecoveredRecords ||= start !== this.#appendedEnd && start > this.#durable;
    if (this.#hasRecoveredRecords) waiter = this.#afterOpening(waiter);
    const known = start - position;
    if (known < 0) return waiter.resolve(this.extent);
    if (known >= batch.count) return pass(this.settle(), waiter);
    const fresh = known === 0 ? batch : splitRecords(batch, known).after;
    const append = new ReplicaAppend(this, waiter, start + fresh.count, fresh.bytes.length);
    log.appendFor(append, fresh);
    if (log.endPosition !== append.end) return;
    append.isAccepted = true;
    this.#appendedEnd = append.end;
    this.#emitAppend(start, fresh, copiedFrom);
  }

  /** Called by `ReplicaAppend` when its records are durable. */
  onDurable({ end, waiter }: ReplicaAppend): void {
    if (!this.#hasRecoveredRecords) this.#durable = Math.max(this.#durable, end);
    waiter.resolve({ end: this.#log?.endPosition ?? 0, durable: Math.max(this.#durable, end) });
  }

  /** Called by `ReplicaAppend` when it fails. */
  onRejected({ isAccepted, lengthBytes, waiter }: ReplicaAppend, error: unknown): void {
    // If the log never accepted the records (it was deleted, or the store has failed), there is nothing to roll back.
    if (isAccepted) this.#emit?.({ kind: "takeBack", length: this.#log?.endPosition ?? 0 });
    if (error instanceof DiskFullError) this.#diskSpace?.rejectedLocally(lengthBytes);
    waiter.reject(error);
  }

  /** Wraps a waiter so that it resolves only after the recovered records are synced. */
  #afterOpening(waiter: ExtentWaiter): ExtentWaiter {
    // If the sync fails, the next append retries it, because a full disk may have free space by then.
    const opening = this.#opening ??= this.settle().then(() =>
      void (this.#hasRecoveredRecords = false)
    )
      .finally(() => this.#opening = null);
    opening.catch(() => {}); // there may be no other handler
    const resolve = async ({ durable }: ReplicaExtent) => {
      await opening;
      this.#durable = Math.max(this.#durable, durable);
      return this.extent;
    };
    return {
      resolve: (extent) => pass(resolve(extent), waiter),
      reject: (error) => waiter.reject(error),
    };
  }

  /** Runs `work`, which changes the log end during a recovery or after a seal. Calls run one at a time, in order. */
  repair<T>(work: () => Promise<T>): Promise<T> {
    this.#repairing++;
    const result = this.#repairs.then(work);
    this.#repairs = result.catch(() => {}).finally(() => this.#repairing--);
    return result;
  }

  /** Whether the log has exactly `length` records, all synced and intact, and no repair is in progress. */
  isComplete(length: number): boolean {
    if (this.#repairing > 0 || this.isDeleted) return false;
    if (this.#log === undefined) return length === 0;
    const { damage, durablePosition, endPosition } = this.#log;
    return endPosition === length && durablePosition === length && damage.length === 0;
  }

  /**
   * Deletes the log, so that it can be copied again. Call it only within `repair`, and only if this disk has another
   * copy of all records that are still needed.
   */
  async discard(): Promise<void> {
    this.#emit?.({ kind: "discard" });
    await this.#store.delete(this.#name);
    this.#emit?.({ kind: "deleted" });
    this.#log = undefined;
    this.#durable = this.#appendedEnd = 0;
    this.#hasRecoveredRecords = false;
  }

  /** Truncates records that are not part of the sealed segment. Call it only within `repair`. */
  async truncate(position: number): Promise<void> {
    if (this.#log === undefined || this.#log.endPosition <= position) return;
    await this.#log.truncateTail(position);
    this.#emit?.({ kind: "cut", length: position });
    this.#durable = Math.min(this.#durable, position);
  }

  /** Emits an event for the length that is acknowledged to the leader. */
  emitAcknowledged(length: number): void {
    this.#emit?.({ kind: "acknowledge", length });
  }

  /** Emits an event for the length up to which copied records are durable. */
  emitSynced(length: number): void {
    this.#emit?.({ kind: "sync", length });
  }

  #emitAppend(position: number, batch: RecordBatch, from: number | undefined): void {
    if (from === undefined) this.#emit?.({ kind: "replicaAppend", position, batch });
    else this.#emit?.({ kind: "copy", position, batch, from });
  }
}

/** Forwards the outcome of a promise to a waiter. */
function pass(promise: Promise<ReplicaExtent>, waiter: ExtentWaiter): void {
  promise.then((extent) => waiter.resolve(extent), (error) => waiter.reject(error));
}

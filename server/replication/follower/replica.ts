/**
 * The local replica of a segment that another node leads, or that is closed.
 *
 * It accepts appends only at its log end, and reports its durable position. ⛔ Once fenced, it acknowledges nothing to the
 * leader, not even records that it already has. docs/internals/replication.md shows the race that this prevents.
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
  isTaken = false;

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
    this.replica.onRefused(this, error);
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
  /** ⛔ The log has records that it didn't append itself, and that may not be synced. */
  #hasFound = false;
  readonly generation: number | undefined;
  readonly #store: LogStore;
  readonly #name: string;
  readonly #durability: Durability | null;
  readonly #room: Pick<DiskSpace, "refused"> | undefined;
  /** All changes of the log's end but the writer's appends. They run one after the other. */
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
      room?: Pick<DiskSpace, "refused">;
      /** The name of its log, if it isn't the usual one. */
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
    this.#room = parts.room;
    this.#log = store.get(this.#name);
  }

  /** Names its log for other nodes. */
  get target(): SegmentTarget {
    return targetOf(this.partition, { number: this.segment, generation: this.generation ?? 0 });
  }

  /** The log. A replica that never got a record has none. */
  get log(): Log | undefined {
    return this.#log;
  }

  /** Its log was deleted meanwhile, so its records are on no disk any more. */
  get isDeleted(): boolean {
    return this.#log !== undefined && this.#store.get(this.#name) !== this.#log;
  }

  get extent(): ReplicaExtent {
    return { end: this.#log?.endPosition ?? 0, durable: this.#durable };
  }

  /** Entries that are here and committed, as far as the writer has told. */
  get committedMessageCount(): number {
    return Math.min(this.#committed, this.entries);
  }

  /** The writer says that so many entries are committed. An older message changes nothing. */
  learnCommitted({ committed, transactions }: StreamedBatch): void {
    if (committed < this.#committed) return;
    this.#committed = committed;
    this.#transactions = transactions;
  }

  /** What the writer has told of transactions with that count; `null`: nothing yet. */
  get transactions(): TransactionSummary | null {
    return this.#transactions;
  }

  /** Entries before the end. */
  get entries(): number {
    return this.#log?.endOffset ?? 0;
  }

  /** Syncs all records, including appends that are on their way at the call, and returns the extent. */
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
   * Appends those records of `placed` that are new, if it begins at or before the end. Resolves when they are durable.
   * After a gap nothing is appended, and the answer says where the end is. `copiedFrom`: the records come from that
   * node's replica, not from the writer.
   */
  append(placed: LocatedBatch, options: { copiedFrom?: number } = {}): Promise<ReplicaExtent> {
    const waiter = Promise.withResolvers<ReplicaExtent>();
    this.appendFor(waiter, placed, options.copiedFrom);
    return waiter.promise;
  }

  /** The same without a promise: a node may follow thousands of segments. The waiter may be called at once. */
  appendFor(waiter: ExtentWaiter, { batch, position }: LocatedBatch, copiedFrom?: number): void {
    // No wait before the append, so that batches are appended in the order in which they arrive.
    const log = this.#log ??= openReplicaLog(this.#store, this.#name, this.#durability);
    const start = log.endPosition;
    this.#hasFound ||= start !== this.#appendedEnd && start > this.#durable;
    if (this.#hasFound) waiter = this.#afterOpening(waiter);
    const known = start - position;
    if (known < 0) return waiter.resolve(this.extent);
    if (known >= batch.count) return pass(this.settle(), waiter);
    const fresh = known === 0 ? batch : splitRecords(batch, known).after;
    const append = new ReplicaAppend(this, waiter, start + fresh.count, fresh.bytes.length);
    log.appendFor(append, fresh);
    if (log.endPosition !== append.end) return;
    append.isTaken = true;
    this.#appendedEnd = append.end;
    this.#emitAppend(start, fresh, copiedFrom);
  }

  /** For its appends. */
  onDurable({ end, waiter }: ReplicaAppend): void {
    if (!this.#hasFound) this.#durable = Math.max(this.#durable, end);
    waiter.resolve({ end: this.#log?.endPosition ?? 0, durable: Math.max(this.#durable, end) });
  }

  /** The same. */
  onRefused({ isTaken, lengthBytes, waiter }: ReplicaAppend, error: unknown): void {
    // If the log refused it at once (it was deleted, or the store has failed), there is nothing to take back.
    if (isTaken) this.#emit?.({ kind: "takeBack", length: this.#log?.endPosition ?? 0 });
    if (error instanceof DiskFullError) this.#room?.refused(lengthBytes);
    waiter.reject(error);
  }

  /** Returns a waiter that passes its answer on once the records that were found are synced. */
  #afterOpening(waiter: ExtentWaiter): ExtentWaiter {
    // After a failure the next append tries again: a full disk may have room by then.
    const opening = this.#opening ??= this.settle().then(() => void (this.#hasFound = false))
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

  /**
   * Runs `work`, which changes the end of the log for a recovery or after a seal. Waits until earlier work of this
   * kind is done.
   */
  repair<T>(work: () => Promise<T>): Promise<T> {
    this.#repairing++;
    const result = this.#repairs.then(work);
    this.#repairs = result.catch(() => {}).finally(() => this.#repairing--);
    return result;
  }

  /** Whether it has exactly so many records, all of them synced and none corrupt, and nobody repairs it. */
  isWhole(length: number): boolean {
    if (this.#repairing > 0 || this.isDeleted) return false;
    if (this.#log === undefined) return length === 0;
    const { damage, durablePosition, endPosition } = this.#log;
    return endPosition === length && durablePosition === length && damage.length === 0;
  }

  /**
   * Deletes the log, to begin anew. Call it only within `repair`, and only if all its records are elsewhere on this
   * disk, or are not needed.
   */
  async discard(): Promise<void> {
    this.#emit?.({ kind: "discard" });
    await this.#store.delete(this.#name);
    this.#emit?.({ kind: "deleted" });
    this.#log = undefined;
    this.#durable = this.#appendedEnd = 0;
    this.#hasFound = false;
  }

  /** Cuts records that are not part of the sealed segment. Call it only within `repair`. */
  async cut(position: number): Promise<void> {
    if (this.#log === undefined || this.#log.endPosition <= position) return;
    await this.#log.truncateTail(position);
    this.#emit?.({ kind: "cut", length: position });
    this.#durable = Math.min(this.#durable, position);
  }

  /** Reports that the writer is told this length. */
  emitAcknowledged(length: number): void {
    this.#emit?.({ kind: "acknowledge", length });
  }

  /** Reports that copied records are durable up to this length. */
  emitSynced(length: number): void {
    this.#emit?.({ kind: "sync", length });
  }

  #emitAppend(position: number, batch: RecordBatch, from: number | undefined): void {
    if (from === undefined) this.#emit?.({ kind: "replicaAppend", position, batch });
    else this.#emit?.({ kind: "copy", position, batch, from });
  }
}

/** Tells a waiter what a promise says. */
function pass(promise: Promise<ReplicaExtent>, waiter: ExtentWaiter): void {
  promise.then((extent) => waiter.resolve(extent), (error) => waiter.reject(error));
}

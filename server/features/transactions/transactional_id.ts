/**
 * The state machine of one transactional id: its producer, and its current or last transaction. It
 * has no clock and does no I/O. The coordinator changes a copy, appends it, and installs it when
 * the append is committed.
 *
 * ```text
 * empty ─► open ─► committing ─► committed ─┐   The producer then begins the next transaction,
 *           └────► aborting ───► aborted ───┤   or a new producer resets the id to empty.
 * ```
 *
 * Before KIP-890 (the "old protocol"), a producer keeps its epoch across transactions. With
 * KIP-890, every EndTxn bumps the epoch, so a delayed request can't affect the next transaction.
 *
 * {@link SAVED} is the layout of a record with the complete state. An addition to a large open
 * transaction is written as a small {@link CHANGE} record instead. The complete state is written
 * again only when the changes add up to its size, so the log grows linearly with the requests.
 *
 * ⛔ After a restore from backup, each id gets a new producer id, and older producers are fenced
 * (rule M9 in docs/internals/restore.md).
 *
 * @module
 */

import {
  bigU64,
  bytes,
  decodeField,
  encodeField,
  type Field,
  list,
  mapped,
  oneOf,
  orNull,
  string,
  struct,
  u32,
  u64,
} from "../../../world/mod.ts";
import {
  ConcurrentTransactionsError,
  InvalidTransactionStateError,
  LimitExceededError,
  type PartitionWithEpoch,
  ProducerFencedError,
  type TransactionEnd,
  type TransactionNumber,
  UnknownProducerError,
} from "../../common/mod.ts";
import { type OffsetAppend, shareOf, type StoredId } from "../groups/offsets/mod.ts";
import { assertContained } from "../contract/mod.ts";

/**
 * The highest epoch that is issued to a producer. The next epoch is reserved for markers that fence
 * the producer.
 */
export const EPOCH_MAX = 32_766;
/** Maximum number of partitions, and of offsets, in a transaction. */
export const TRANSACTION_PARTS_MAX = 10_000;
/** Maximum size of an id with its transaction, in bytes. It is written as one record. */
const SIZE_BYTES_MAX = 4 * 1024 * 1024;
/** Coordinator memory per id, and per partition or offset, excluding strings, in bytes. */
const ID_BYTES = 600;
const ENTRY_BYTES = 100;
/**
 * A state up to this many bytes is always written in full. A change record and its tombstone would
 * be as large.
 */
const FULL_STATE_BYTES_MAX = 512;
/** Log overhead of a change, excluding the id's name, in bytes. */
const CHANGE_OVERHEAD_BYTES = 100;

/** All transaction states. Records store a state as its index in this list. */
export const TRANSACTION_STATES = [
  "empty",
  "open",
  "committing",
  "aborting",
  "committed",
  "aborted",
] as const;

/**
 * In `committing` and `aborting`, the outcome is decided but some partitions may not have the
 * marker yet.
 */
export type TransactionState = typeof TRANSACTION_STATES[number];

/** The producer id and epoch, which a producer sends in every request. */
export interface ProducerEpoch {
  readonly producerId: bigint;
  readonly epoch: number;
}

/** An offset that is committed for a group if the transaction commits. */
export interface PendingOffset {
  readonly groupId: string;
  readonly partition: string;
  readonly topicEpoch: number;
  /** The offset in the offsets topic at which it became pending. */
  readonly storedAt: number;
  /** The value of the record that commits it (groups/offsets/offset_record.ts). */
  readonly value: Uint8Array | null;
}

/** The external inputs of a state transition. */
export interface CurrentTime {
  readonly wallMs: number;
  /** The number to assign to a transaction that begins now. */
  readonly transaction: TransactionNumber;
  readonly newProducerId: () => bigint;
  /** Whether this cluster may have issued the producer id. */
  readonly isOwnProducerId: (producerId: bigint) => boolean;
}

/** An InitProducerId request: a producer starts, or recovers from an error. */
export interface ProducerStart {
  readonly timeoutMs: number;
  /** The user whose memory quota the id is charged to. Default: none. */
  readonly owner?: string;
  /**
   * The producer's current id and epoch (KIP-360). Default: a new producer, which fences all
   * others.
   */
  readonly current?: ProducerEpoch | null;
  /**
   * If set and the last transaction committed with a result, the call returns that result and
   * changes nothing.
   */
  readonly isIdempotent?: boolean;
}

/** An EndTxn request. */
export interface Decision {
  readonly isCommit: boolean;
  /** Whether the producer predates KIP-890, and so keeps its epoch. Default: false. */
  readonly isOldProtocol?: boolean;
  /**
   * A result to store with the commit, for idempotent retries. See
   * {@link ProducerStart.isIdempotent}.
   */
  readonly result?: string;
}

interface Saved {
  owner: string;
  /** The current producer. Producer id 0 with epoch 0 means that the id is new. */
  producer: ProducerEpoch;
  /**
   * The id and epoch before the last bump, as long as the producer may have missed the response and
   * retry.
   */
  previous: ProducerEpoch | null;
  timeoutMs: number;
  /** Wall-clock time of the last change. */
  usedMs: number;
  state: TransactionState;
  transaction: TransactionNumber;
  /**
   * Wall-clock time at which the transaction began. The timeout counts from it, even after a
   * coordinator failover.
   */
  startedMs: number;
  /** The producer id and epoch for the markers, while the transaction is completing. */
  marker: ProducerEpoch | null;
  result: string | null;
  /** Keyed by partition name. */
  partitions: Map<string, PartitionWithEpoch>;
  /** Keyed by {@link offsetKey}. */
  offsets: Map<string, PendingOffset>;
}

/** Additions to the open transaction. */
export interface TransactionChange {
  usedMs: number;
  readonly partitions: PartitionWithEpoch[];
  readonly offsets: PendingOffset[];
}

/** The sizes of an id's records in the log. */
interface LogUsage {
  readonly stateBytes: number;
  /** Number of change records since the last state record. */
  readonly changes: number;
  readonly changeBytes: number;
}

function keyedMap<T>(items: Field<T[]>, keyOf: (item: T) => string): Field<Map<string, T>> {
  return mapped(items, {
    from: (map) => [...map.values()],
    to: (items) => new Map(items.map((each) => [keyOf(each), each])),
  });
}

/**
 * Returns a map key for a group and partition. It is unambiguous because partition names contain no
 * spaces.
 */
export function offsetKey(
  { groupId, partition }: Pick<PendingOffset, "groupId" | "partition">,
): string {
  return `${partition} ${groupId}`;
}

const PRODUCER = struct<ProducerEpoch>({ producerId: bigU64, epoch: u32 });
const PARTITIONS = list(struct<PartitionWithEpoch>({ partition: string, topicEpoch: u32 }));
const OFFSET = struct<Omit<PendingOffset, "groupId">>({
  partition: string,
  topicEpoch: u32,
  storedAt: u64,
  value: orNull(bytes),
});
/** Pending offsets, grouped so that each group id is written once. */
const OFFSETS = mapped(list(struct({ groupId: string, offsets: list(OFFSET) })), {
  from: (all: PendingOffset[]) =>
    Array.from(
      Map.groupBy(all, ({ groupId }) => groupId),
      ([groupId, offsets]) => ({ groupId, offsets }),
    ),
  to: (groups) =>
    groups.flatMap(({ groupId, offsets }) => offsets.map((each) => ({ groupId, ...each }))),
});
const CHANGE = struct<TransactionChange>({ usedMs: u64, partitions: PARTITIONS, offsets: OFFSETS });
/** `summarizeId()` also decodes the fields up to `state`. */
const SAVED = struct<Saved>({
  owner: string,
  producer: PRODUCER,
  previous: orNull(PRODUCER),
  timeoutMs: u32,
  usedMs: u64,
  state: oneOf(TRANSACTION_STATES),
  transaction: bigU64,
  startedMs: u64,
  marker: orNull(PRODUCER),
  result: orNull(string),
  partitions: keyedMap(PARTITIONS, ({ partition }) => partition),
  offsets: keyedMap(OFFSETS, offsetKey),
});

/** Decodes the value of a change record. @throws {MalformedError} */
export function decodeTransactionChange(encoded: Uint8Array): TransactionChange {
  return decodeField(CHANGE, encoded);
}

/**
 * Owns the state of one id. The coordinator calls it. A method that throws has no effect, unless
 * documented.
 */
export class TransactionalId {
  readonly name: string;
  readonly #saved: Saved;
  #entriesBytes: number;
  #logged: LogUsage = { stateBytes: 0, changes: 0, changeBytes: 0 };
  /**
   * The unpersisted changes: additions to the open transaction, `"state"` for any other change, or
   * `null` for none.
   */
  #unwritten: TransactionChange | "state" | null = null;
  #committedOffsets: readonly PendingOffset[] = [];

  private constructor(name: string, saved: Saved, entriesBytes: number) {
    this.name = name;
    this.#saved = saved;
    this.#entriesBytes = entriesBytes;
  }

  /** Returns the initial state, for an id that was never used or has expired. */
  static unknown(name: string): TransactionalId {
    return new TransactionalId(name, {
      owner: "",
      producer: { producerId: 0n, epoch: 0 },
      previous: null,
      timeoutMs: 0,
      usedMs: 0,
      state: "empty",
      transaction: 0n,
      startedMs: 0,
      marker: null,
      result: null,
      partitions: new Map(),
      offsets: new Map(),
    }, 0);
  }

  /** Restores an id from its state record and change records. @throws {MalformedError} */
  static decode(
    name: string,
    { changes, state }: Pick<StoredId, "changes" | "state">,
  ): TransactionalId {
    const saved = decodeField(SAVED, state);
    const entriesBytes = bytesOf(saved.partitions.values()) + bytesOf(saved.offsets.values());
    const id = new TransactionalId(name, saved, entriesBytes);
    id.#logged = { ...id.#logged, stateBytes: state.length };
    for (const change of changes) {
      id.#apply(decodeTransactionChange(change));
      id.#logged = id.#loggedWith(change);
    }
    return id;
  }

  /**
   * Adds the records for the unpersisted changes to `append`. Discard this copy if the append
   * fails.
   */
  writeTo(append: Pick<OffsetAppend, "saveChange" | "saveId">): void {
    const { changes, stateBytes } = this.#logged;
    if (
      this.#unwritten !== "state" && this.#unwritten !== null && stateBytes > FULL_STATE_BYTES_MAX
    ) {
      const change = encodeField(CHANGE, this.#unwritten);
      const logged = this.#loggedWith(change);
      if (logged.changeBytes <= stateBytes) {
        this.#logged = logged;
        return append.saveChange(this.name, { index: changes, change });
      }
    }
    const state = this.encode();
    append.saveId(this.name, state);
    for (let index = 0; index < changes; index++) {
      append.saveChange(this.name, { index, change: null });
    }
    this.#logged = { stateBytes: state.length, changes: 0, changeBytes: 0 };
  }

  #loggedWith(change: Uint8Array): LogUsage {
    const { changeBytes, changes, stateBytes } = this.#logged;
    const entryBytes = CHANGE_OVERHEAD_BYTES + this.name.length + change.length;
    return { stateBytes, changes: changes + 1, changeBytes: changeBytes + entryBytes };
  }

  /** Encodes the complete state. */
  encode(): Uint8Array {
    return encodeField(SAVED, this.#saved);
  }

  /** Returns a copy with no unpersisted changes. */
  copy(): TransactionalId {
    const saved = { ...this.#saved };
    saved.partitions = new Map(saved.partitions);
    saved.offsets = new Map(saved.offsets);
    const copy = new TransactionalId(this.name, saved, this.#entriesBytes);
    copy.#logged = this.#logged;
    return copy;
  }

  /** The persistent state. */
  get saved(): Readonly<Saved> {
    return this.#saved;
  }

  /** Whether there are unpersisted changes. */
  get isChanged(): boolean {
    return this.#unwritten !== null;
  }

  /**
   * The offsets of a transaction that this copy has committed. They must be in the same append as
   * the state.
   */
  get committedOffsets(): readonly PendingOffset[] {
    return this.#committedOffsets;
  }

  /**
   * The offsets that may still take effect: those of the open transaction, and
   * {@link committedOffsets}.
   */
  get pendingOffsets(): readonly PendingOffset[] {
    return [...this.#saved.offsets.values(), ...this.#committedOffsets];
  }

  get isEnding(): boolean {
    return this.#saved.marker !== null;
  }

  /** Whether no transaction is open or completing. */
  get isIdle(): boolean {
    return this.#saved.state !== "open" && !this.isEnding;
  }

  /** See {@link shareOf}. */
  get share(): string {
    return shareOf(this.name, this.#saved.owner);
  }

  /** The memory that is charged while the id is loaded, in bytes. */
  get sizeBytes(): number {
    return ID_BYTES + this.name.length + (this.#saved.result?.length ?? 0) + this.#entriesBytes;
  }

  get #isUnknown(): boolean {
    return this.#saved.timeoutMs === 0;
  }

  /**
   * Handles InitProducerId. Bumps the producer epoch, which fences all earlier producers with this
   * transactional id. The exception: with `isIdempotent`, if the last transaction has committed
   * with a stored `result`, this returns that result and changes nothing.
   *
   * @throws {ConcurrentTransactionsError} until the previous transaction has completed. This call
   * aborts an open one.
   * @throws {ProducerFencedError}
   */
  start(
    { isIdempotent = false, current = null, owner = "", timeoutMs }: ProducerStart,
    now: CurrentTime,
  ): ProducerEpoch & { result: string | null } {
    const saved = this.#saved;
    if (isIdempotent && saved.result !== null) return { ...saved.producer, result: saved.result };
    const isRetry = isSame(current, saved.previous);
    if (current !== null && !this.#isUnknown && !isRetry && !isSame(current, saved.producer)) {
      throw this.#fencedError(current);
    }
    // ⛔ Fence a producer whose transactional id is unknown, if its producer id dates from before a
    // restore from backup. The application may have consumed input beyond the restored offsets, and
    // must restart from them (rule M9 in docs/internals/restore.md). If the transactional id has
    // merely expired, the producer may continue (KIP-360).
    if (current !== null && this.#isUnknown && !now.isOwnProducerId(current.producerId)) {
      throw new ProducerFencedError(
        `producer id ${current.producerId} of ${this.name} was not issued by this ` +
          "cluster since its last restore: restart the application",
      );
    }
    if (saved.state === "open") {
      this.#decide(false, this.#bumpEpoch(now), now);
      saved.previous = current;
    }
    this.#requireCompleted();
    if (this.#isUnknown) saved.producer = { producerId: now.newProducerId(), epoch: 0 };
    else if (!isRetry) this.#bumpEpoch(now);
    saved.previous = current;
    saved.owner = owner;
    saved.timeoutMs = timeoutMs;
    saved.state = "empty";
    saved.result = null;
    this.#touch(now);
    return { ...saved.producer, result: null };
  }

  /**
   * Adds partitions and offsets to the open transaction, and returns its number. Begins a
   * transaction if none is open.
   *
   * @throws {UnknownProducerError | ProducerFencedError | ConcurrentTransactionsError |
   * LimitExceededError}
   */
  add(
    producer: ProducerEpoch,
    { offsets = [], partitions = [] }: {
      partitions?: readonly PartitionWithEpoch[];
      offsets?: readonly PendingOffset[];
    },
    now: CurrentTime,
  ): TransactionNumber {
    const saved = this.#saved;
    this.validateProducer(producer);
    this.#requireCompleted();
    // A delayed request for a deleted topic must not replace the re-created partition, which would
    // miss its marker.
    const added = partitions.filter((each) => this.#topicEpochOf(each) < each.topicEpoch);
    this.#requireCapacity(added, offsets);
    if (saved.state !== "open") {
      saved.state = "open";
      saved.transaction = now.transaction;
      saved.startedMs = now.wallMs;
      // This request proves that the producer has received its current epoch, so it won't retry
      // with the previous one.
      saved.previous = null;
      saved.result = null;
      this.#touch(now);
    } else if (added.length === 0 && offsets.length === 0) return saved.transaction;
    const change = { usedMs: now.wallMs, partitions: added, offsets: [...offsets] };
    this.#apply(change);
    const earlier = this.#unwritten;
    if (earlier === null) this.#unwritten = change;
    else if (earlier !== "state") {
      earlier.usedMs = change.usedMs;
      for (const each of added) earlier.partitions.push(each);
      for (const each of offsets) earlier.offsets.push(each);
    }
    return saved.transaction;
  }

  #apply({ offsets, partitions, usedMs }: TransactionChange): void {
    const saved = this.#saved;
    for (const each of partitions) this.#put(saved.partitions, each.partition, each);
    for (const each of offsets) this.#put(saved.offsets, offsetKey(each), each);
    saved.usedMs = usedMs;
  }

  /**
   * Verifies that the transaction is open and includes the partition, and returns the number that
   * identifies the transaction. Producers that predate KIP-890 need this check, because they add
   * partitions explicitly.
   *
   * ⛔ If the transaction is completing, this fails instead of waiting. The request is then a
   * delayed one from that transaction, and after a wait it would join the next one.
   *
   * @throws {UnknownProducerError | ProducerFencedError | InvalidTransactionStateError}
   */
  requireOpen(producer: ProducerEpoch, partition: PartitionWithEpoch | null): TransactionNumber {
    this.validateProducer(producer);
    if (this.#saved.state !== "open") throw this.#stateError("has no open transaction");
    if (partition === null || this.#topicEpochOf(partition) === partition.topicEpoch) {
      return this.#saved.transaction;
    }
    throw this.#stateError(`has not added ${partition.partition} to its transaction`);
  }

  /**
   * Commits or aborts the open transaction, and returns the producer's new id and epoch. A retry
   * gets the same result.
   *
   * @throws {UnknownProducerError | ProducerFencedError | InvalidTransactionStateError |
   * ConcurrentTransactionsError}
   */
  end(
    producer: ProducerEpoch,
    { isCommit, isOldProtocol = false, result }: Decision,
    now: CurrentTime,
  ): ProducerEpoch {
    const saved = this.#saved;
    const { state } = saved;
    const wasCommit = state === "committing" || state === "committed";
    const isDecided = state !== "empty" && state !== "open";
    // With KIP-890, a request with the current epoch is never a retry. It refers to the next
    // transaction.
    if (isDecided && isSame(producer, isOldProtocol ? saved.producer : saved.previous)) {
      if (isCommit === wasCommit) return saved.producer;
      // The coordinator has aborted the transaction. Applications restart the producer on this
      // error.
      if (isCommit && !isOldProtocol) throw this.#fencedError(producer);
      throw this.#stateError(`has already ${wasCommit ? "committed" : "aborted"} its transaction`);
    }
    this.validateProducer(producer);
    this.#requireCompleted();
    // A KIP-890 producer can't tell whether its batch arrived, so it may abort when no transaction
    // is open.
    if (state !== "open" && (isCommit || isOldProtocol)) {
      throw this.#stateError("has no open transaction");
    }
    this.#decide(isCommit, isOldProtocol ? saved.producer : this.#bumpEpoch(now), now);
    if (isCommit) saved.result = result ?? null;
    return saved.producer;
  }

  /**
   * Aborts the open transaction on the coordinator's initiative, and fences its producer. Returns
   * false if none is open. The producer can recover with the next epoch, unless another producer
   * has started in the meantime.
   */
  abort(now: CurrentTime): boolean {
    if (this.#saved.state !== "open") return false;
    this.#decide(false, this.#bumpEpoch(now), now);
    return true;
  }

  /** Returns the markers that are still to be sent for a decided transaction. */
  ends(): TransactionEnd[] {
    const { marker, partitions, state, transaction } = this.#saved;
    if (marker === null) return [];
    return Array.from(partitions.values(), ({ topicEpoch, partition }) => ({
      partition,
      topicEpoch,
      producerId: marker.producerId,
      producerEpoch: marker.epoch,
      transaction,
      isCommit: state === "committing",
    }));
  }

  /**
   * Records that a partition has committed its marker. The next transaction can begin only after
   * all have.
   */
  onEnded(partition: string): void {
    const { partitions } = this.#saved;
    this.#entriesBytes -= bytesOf([partitions.get(partition)!]);
    partitions.delete(partition);
    this.#maybeFinish();
  }

  /**
   * Resets the id after a restore from backup, which has already ended all transactions in their
   * partitions.
   *
   * ⛔ The id gets a new producer id (rule M9 in docs/internals/restore.md). The lost cluster may
   * have issued epochs after the backup. With the old producer id, such an epoch would be issued
   * again, and the zombie producer that has it could write into the new transaction.
   */
  restore(now: Pick<CurrentTime, "newProducerId" | "wallMs">): void {
    const saved = this.#saved;
    saved.offsets.clear();
    saved.partitions.clear();
    this.#entriesBytes = 0;
    if (!this.isIdle) this.#maybeFinish();
    saved.producer = { producerId: now.newProducerId(), epoch: 0 };
    saved.previous = null;
    this.#touch(now);
  }

  /**
   * Fences all producers of an id whose latest records in the offsets topic may be lost.
   *
   * ⛔ The stored epoch may be lower than one that was already issued. The coordinator would then
   * accept a zombie producer, and partitions that have seen the higher epoch would reject the next
   * producer. Setting the epoch to its maximum avoids both: the next InitProducerId overflows it,
   * and so assigns a new producer id.
   */
  fenceAfterLoss(): void {
    const saved = this.#saved;
    saved.producer = { ...saved.producer, epoch: EPOCH_MAX };
    saved.previous = null;
  }

  /** Called when the id's record and its {@link committedOffsets} are committed. */
  onWritten(): void {
    this.#unwritten = null;
    this.#committedOffsets = [];
  }

  /** Marks the current state as needing a write. */
  save(): void {
    if (!this.#isUnknown) this.#unwritten = "state";
  }

  /**
   * @throws {UnknownProducerError | ProducerFencedError} unless this is the id's current producer
   * and epoch.
   */
  validateProducer(producer: ProducerEpoch): void {
    const { previous, producer: { epoch, producerId } } = this.#saved;
    const isKnown = producer.producerId === producerId || isSame(producer, previous);
    if (this.#isUnknown || !isKnown) {
      throw new UnknownProducerError(
        this.#isUnknown
          ? `transactional id ${this.name} has expired or was never initialized: restart the producer`
          : `transactional id ${this.name} is not assigned to producer ${producer.producerId}: ` +
            "restart the producer",
      );
    }
    if (producer.producerId !== producerId || producer.epoch !== epoch) {
      throw this.#fencedError(producer);
    }
  }

  /**
   * Bumps the epoch, and returns the id and epoch for fencing markers. Assigns a new producer id on
   * epoch overflow.
   */
  #bumpEpoch({ newProducerId }: CurrentTime): ProducerEpoch {
    const saved = this.#saved;
    const bumped = { producerId: saved.producer.producerId, epoch: saved.producer.epoch + 1 };
    saved.previous = saved.producer;
    saved.producer = bumped.epoch > EPOCH_MAX ? { producerId: newProducerId(), epoch: 0 } : bumped;
    return bumped;
  }

  #decide(isCommit: boolean, marker: ProducerEpoch, now: CurrentTime): void {
    const saved = this.#saved;
    assertContained(!isCommit || saved.state === "open", "only an open transaction commits");
    if (isCommit) this.#committedOffsets = [...this.#committedOffsets, ...saved.offsets.values()];
    this.#entriesBytes -= bytesOf(saved.offsets.values());
    saved.offsets.clear();
    saved.state = isCommit ? "committing" : "aborting";
    saved.marker = marker;
    saved.result = null;
    this.#maybeFinish();
    this.#touch(now);
  }

  #maybeFinish(): void {
    const saved = this.#saved;
    if (saved.partitions.size > 0) return;
    saved.state = saved.state === "committing" ? "committed" : "aborted";
    saved.marker = null;
  }

  #touch({ wallMs }: Pick<CurrentTime, "wallMs">): void {
    this.#saved.usedMs = wallMs;
    this.#unwritten = "state";
  }

  /** Returns the topic epoch with which the partition was added to the transaction, or -1. */
  #topicEpochOf({ partition }: PartitionWithEpoch): number {
    return this.#saved.partitions.get(partition)?.topicEpoch ?? -1;
  }

  #put<T extends Entry>(entries: Map<string, T>, key: string, entry: T): void {
    const replaced = entries.get(key);
    this.#entriesBytes += bytesOf([entry]) - bytesOf(replaced === undefined ? [] : [replaced]);
    entries.set(key, entry);
  }

  #requireCapacity(
    partitions: readonly PartitionWithEpoch[],
    offsets: readonly PendingOffset[],
  ): void {
    const saved = this.#saved;
    const newOffsets = offsets.filter((each) => !saved.offsets.has(offsetKey(each))).length;
    const count = Math.max(
      saved.partitions.size + partitions.length,
      saved.offsets.size + newOffsets,
    );
    const sizeBytes = this.sizeBytes + bytesOf(partitions) + bytesOf(offsets);
    if (count <= TRANSACTION_PARTS_MAX && sizeBytes <= SIZE_BYTES_MAX) return;
    throw new LimitExceededError(
      count > TRANSACTION_PARTS_MAX
        ? `the transaction of ${this.name} would have ${count} partitions or offsets, ` +
          `which exceeds the limit of ${TRANSACTION_PARTS_MAX}: commit more often`
        : `the transaction of ${this.name} would need ${sizeBytes} bytes of state, ` +
          `which exceeds the limit of ${SIZE_BYTES_MAX} bytes: commit more often`,
    );
  }

  #requireCompleted(): void {
    if (!this.isEnding) return;
    const [first] = this.#saved.partitions.keys();
    throw new ConcurrentTransactionsError(
      `the previous transaction of ${this.name} is still completing in ${first}: retry`,
    );
  }

  #fencedError({ epoch }: ProducerEpoch): ProducerFencedError {
    return new ProducerFencedError(
      `transactional id ${this.name} has epoch ${this.#saved.producer.epoch}, not ${epoch}: ` +
        `a newer producer has fenced this one, or the transaction timed out and was aborted`,
    );
  }

  #stateError(what: string): InvalidTransactionStateError {
    return new InvalidTransactionStateError(`the producer of ${this.name} ${what}`);
  }
}

type Entry = PartitionWithEpoch | PendingOffset;

function bytesOf(entries: Iterable<Entry>): number {
  let sum = 0;
  for (const entry of entries) {
    const offsetBytes = "value" in entry ? entry.groupId.length + (entry.value?.length ?? 0) : 0;
    // An offset is stored twice, because the offset table also has a copy of the id.
    sum += ENTRY_BYTES + entry.partition.length + 2 * offsetBytes;
  }
  return sum;
}

function isSame(a: ProducerEpoch | null, b: ProducerEpoch | null): boolean {
  return a !== null && b !== null && a.producerId === b.producerId && a.epoch === b.epoch;
}

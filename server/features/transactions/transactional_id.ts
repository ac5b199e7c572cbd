/**
 * One transactional id: who may use it, and its open or last transaction. It has no clock and writes nothing. The coordinator
 * changes a copy, appends it, and lets it count when that is committed.
 *
 * ```text
 * empty ─► open ─► committing ─► committed ─┐   From there a producer begins the next transaction,
 *           └────► aborting ───► aborted ───┤   or a new producer makes the id empty.
 * ```
 *
 * With Kafka's old protocol, a producer keeps its epoch. With the new one (KIP-890), each end gives it the next epoch, so
 * a late request can't hit the next transaction.
 *
 * {@link SAVED} is the layout of the whole state. What is added to a large open transaction is written as a {@link CHANGE}.
 * The state is written again when the changes are as long as it is, so the log grows in proportion to the requests.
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
  u8,
} from "../../../world/mod.ts";
import {
  InvalidTransactionStateError,
  type PartitionWithEpoch,
  ProducerFencedError,
  ShareFullError,
  type TransactionEnd,
  TransactionEndingError,
  type TransactionNumber,
  UnknownProducerError,
} from "../../common/mod.ts";
import type { OffsetAppend, StoredId } from "../groups/offsets/mod.ts";

/** The last epoch that a producer gets. The one after it is left for the markers that fence it. */
export const EPOCH_MAX = 32_766;
/** Partitions of a transaction, and offsets that it commits. */
export const TRANSACTION_PARTS_MAX = 10_000;
/** Bytes of an id with its transaction. It is written as one entry. */
const SIZE_BYTES_MAX = 4 * 1024 * 1024;
/** What an id, and each partition or offset, takes in the coordinator's memory without its texts, bytes. */
const ID_BYTES = 600;
const PART_BYTES = 100;
/** A state up to this length is always written whole, bytes. A change and its tombstone would take about as much. */
const ONE_SHOT_BYTES_MAX = 512;
/** What the log adds to a change besides the id's name, bytes. */
const CHANGE_OVERHEAD_BYTES = 100;
/** Transactions of an id are counted up to this number: see `IdTable`. */
export const USES_MAX = 2;

/** All states. An entry has a state's place in this list. */
export const TRANSACTION_STATES = [
  "empty",
  "open",
  "committing",
  "aborting",
  "committed",
  "aborted",
] as const;

/** `committing` and `aborting`: it is decided, and some partitions may not know that yet. */
export type TransactionState = typeof TRANSACTION_STATES[number];

/** What a producer says in each request. */
export interface ProducerEpoch {
  readonly producerId: bigint;
  readonly epoch: number;
}

/** An offset that a group gets if the transaction is committed. */
export interface PendingOffset {
  readonly groupId: string;
  readonly partition: string;
  readonly topicEpoch: number;
  /** The offset in the coordinator's log at which it became pending. */
  readonly storedAt: number;
  /** Of the entry that commits it (offsets/offset_record.ts). */
  readonly value: Uint8Array | null;
}

/** What a change needs to know of the world. */
export interface CurrentTime {
  readonly wallMs: number;
  /** The number of a transaction that begins now. */
  readonly transaction: TransactionNumber;
  readonly newProducerId: () => bigint;
  /** Whether this cluster may have issued the id. */
  readonly isOwnProducerId: (producerId: bigint) => boolean;
}

/** A producer starts, or recovers from an error. */
export interface ProducerStart {
  readonly timeoutMs: number;
  /** Whose share the id is part of. Default: nobody's. */
  readonly owner?: string;
  /** What the producer had so far (KIP-360). Default: it is a new one, and fences all others. */
  readonly known?: ProducerEpoch | null;
  /** If the last transaction was committed with a result, nothing changes. */
  readonly isOnce?: boolean;
}

/** A producer ends its transaction. */
export interface Decision {
  readonly isCommit: boolean;
  /** Whether the producer keeps its epoch. Default: false. */
  readonly isOldProtocol?: boolean;
  /** Kept with a commit, for who asks to do the same again: see {@link ProducerStart.isOnce}. */
  readonly result?: string;
}

interface Saved {
  owner: string;
  /** Epoch 0 of producer 0: the id is new. */
  producer: ProducerEpoch;
  /** Who had the id before, if it may not have heard of its successor and may ask for it again. */
  previous: ProducerEpoch | null;
  timeoutMs: number;
  /** When it changed last, by the wall clock. */
  usedMs: number;
  state: TransactionState;
  transaction: TransactionNumber;
  /** When the transaction began, by the wall clock. Its timeout counts from then, also at a new coordinator. */
  startedMs: number;
  /** Number of transactions that it has begun, up to {@link USES_MAX}. */
  uses: number;
  /** What the markers say, while the transaction ends. */
  marker: ProducerEpoch | null;
  result: string | null;
  /** By their names. */
  partitions: Map<string, PartitionWithEpoch>;
  /** By {@link offsetKey}. */
  offsets: Map<string, PendingOffset>;
}

/** What requests have added to the open transaction. */
export interface TransactionChange {
  usedMs: number;
  readonly partitions: PartitionWithEpoch[];
  readonly offsets: PendingOffset[];
}

/** What the log has of an id. */
interface Logged {
  readonly stateBytes: number;
  /** The changes since that state. */
  readonly changes: number;
  readonly changeBytes: number;
}

function keyed<T>(items: Field<T[]>, keyOf: (item: T) => string): Field<Map<string, T>> {
  return mapped(items, {
    from: (map) => [...map.values()],
    to: (items) => new Map(items.map((each) => [keyOf(each), each])),
  });
}

/** Whether the id is one of those that the broker uses by itself, for clients that speak no protocol of transactions. */
export function isReservedId(transactionalId: string): boolean {
  return transactionalId.startsWith("$");
}

/** Names the position of a group in a partition. No partition has a space in its name. */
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
/** Each group's name is written once. */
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
const SAVED = struct<Saved>({
  owner: string,
  producer: PRODUCER,
  previous: orNull(PRODUCER),
  timeoutMs: u32,
  usedMs: u64,
  state: oneOf(TRANSACTION_STATES),
  transaction: bigU64,
  startedMs: u64,
  uses: u8,
  marker: orNull(PRODUCER),
  result: orNull(string),
  partitions: keyed(PARTITIONS, ({ partition }) => partition),
  offsets: keyed(OFFSETS, offsetKey),
});

/** @throws {MalformedError} */
export function decodeTransactionChange(encoded: Uint8Array): TransactionChange {
  return decodeField(CHANGE, encoded);
}

/** Each call checks first and changes then: one that throws has changed nothing, unless it says so. */
export class TransactionalId {
  readonly name: string;
  readonly #saved: Saved;
  #partsBytes: number;
  #logged: Logged = { stateBytes: 0, changes: 0, changeBytes: 0 };
  /** What the log lacks: only additions to the open transaction, or anything; `null`: nothing. */
  #unwritten: TransactionChange | "state" | null = null;
  #committedOffsets: readonly PendingOffset[] = [];

  private constructor(name: string, saved: Saved, partsBytes: number) {
    this.name = name;
    this.#saved = saved;
    this.#partsBytes = partsBytes;
  }

  /** An id that no producer has used, or that is forgotten. */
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
      uses: 0,
      marker: null,
      result: null,
      partitions: new Map(),
      offsets: new Map(),
    }, 0);
  }

  /** @throws {MalformedError} */
  static decode(name: string, { changes, state }: StoredId): TransactionalId {
    const saved = decodeField(SAVED, state);
    const partsBytes = bytesOf(saved.partitions.values()) + bytesOf(saved.offsets.values());
    const id = new TransactionalId(name, saved, partsBytes);
    id.#logged = { ...id.#logged, stateBytes: state.length };
    for (const change of changes) {
      id.#apply(decodeTransactionChange(change));
      id.#logged = id.#loggedWith(change);
    }
    return id;
  }

  /** Adds the entries that bring the log up to date. Discard this copy if the append fails. */
  writeTo(append: Pick<OffsetAppend, "saveChange" | "saveId">): void {
    const { changes, stateBytes } = this.#logged;
    if (
      this.#unwritten !== "state" && this.#unwritten !== null && stateBytes > ONE_SHOT_BYTES_MAX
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

  #loggedWith(change: Uint8Array): Logged {
    const { changeBytes, changes, stateBytes } = this.#logged;
    const entryBytes = CHANGE_OVERHEAD_BYTES + this.name.length + change.length;
    return { stateBytes, changes: changes + 1, changeBytes: changeBytes + entryBytes };
  }

  /** Encodes the whole state. */
  encode(): Uint8Array {
    return encodeField(SAVED, this.#saved);
  }

  /** A copy that counts as unchanged. */
  copy(): TransactionalId {
    const saved = { ...this.#saved };
    saved.partitions = new Map(saved.partitions);
    saved.offsets = new Map(saved.offsets);
    const copy = new TransactionalId(this.name, saved, this.#partsBytes);
    copy.#logged = this.#logged;
    return copy;
  }

  /** All that is kept of it. */
  get saved(): Readonly<Saved> {
    return this.#saved;
  }

  /** Whether it must be written. */
  get isChanged(): boolean {
    return this.#unwritten !== null;
  }

  /** The offsets of a transaction that this copy has committed. ⛔ They belong into the same append. */
  get committedOffsets(): readonly PendingOffset[] {
    return this.#committedOffsets;
  }

  /** The offsets that a group may yet get: those of the open transaction, and {@link committedOffsets}. */
  get pendingOffsets(): readonly PendingOffset[] {
    return [...this.#saved.offsets.values(), ...this.#committedOffsets];
  }

  get isEnding(): boolean {
    return this.#saved.marker !== null;
  }

  /** No transaction is open or ending. */
  get isIdle(): boolean {
    return this.#saved.state !== "open" && !this.isEnding;
  }

  /** The share that it is part of. Reserved ids have one of their own, so neither kind pushes the other out. */
  get share(): string {
    return isReservedId(this.name) ? `$${this.#saved.owner}` : this.#saved.owner;
  }

  /** What it takes of its owner's share. */
  get sizeBytes(): number {
    return ID_BYTES + this.name.length + (this.#saved.result?.length ?? 0) + this.#partsBytes;
  }

  get #isUnknown(): boolean {
    return this.#saved.timeoutMs === 0;
  }

  /**
   * Gives a producer the next epoch, which fences all before it. `result`: see {@link ProducerStart.isOnce}.
   *
   * @throws {TransactionEndingError} until the last transaction has ended. One that was open is aborted by this call.
   * @throws {ProducerFencedError}
   */
  start(
    { isOnce = false, known = null, owner = "", timeoutMs }: ProducerStart,
    moment: CurrentTime,
  ): ProducerEpoch & { result: string | null } {
    const saved = this.#saved;
    if (isOnce && saved.result !== null) return { ...saved.producer, result: saved.result };
    const isRepeated = isSame(known, saved.previous);
    if (known !== null && !this.#isUnknown && !isRepeated && !isSame(known, saved.producer)) {
      throw this.#fenced(known);
    }
    // ⛔ M9. A producer whose id has expired may recover (KIP-360). One from before a restore may not: it has read too far.
    if (known !== null && this.#isUnknown && !moment.isOwnProducerId(known.producerId)) {
      throw new ProducerFencedError(
        `the producer ${known.producerId} of ${this.name} is from before a restore, or from another cluster: ` +
          "restart the application",
      );
    }
    if (saved.state === "open") {
      this.#decide(false, this.#raiseEpoch(moment), moment);
      saved.previous = known;
    }
    this.#mustHaveEnded();
    if (this.#isUnknown) saved.producer = { producerId: moment.newProducerId(), epoch: 0 };
    else if (!isRepeated) this.#raiseEpoch(moment);
    saved.previous = known;
    saved.owner = owner;
    saved.timeoutMs = timeoutMs;
    saved.state = "empty";
    saved.result = null;
    this.#touch(moment);
    return { ...saved.producer, result: null };
  }

  /**
   * Adds partitions and offsets to the open transaction, and returns its number. If none is open, one begins.
   *
   * @throws {UnknownProducerError | ProducerFencedError | TransactionEndingError | ShareFullError}
   */
  add(
    producer: ProducerEpoch,
    { offsets = [], partitions = [] }: {
      partitions?: readonly PartitionWithEpoch[];
      offsets?: readonly PendingOffset[];
    },
    moment: CurrentTime,
  ): TransactionNumber {
    const saved = this.#saved;
    this.mustBeProducer(producer);
    this.#mustHaveEnded();
    // ⛔ A late join for a deleted topic must not replace the partition of the next one: that would never hear of the end.
    const added = partitions.filter((each) => this.#topicEpochOf(each) < each.topicEpoch);
    this.#mustHaveCapacity(added, offsets);
    if (saved.state !== "open") {
      saved.state = "open";
      saved.transaction = moment.transaction;
      saved.startedMs = moment.wallMs;
      // The producer has heard of its epoch.
      saved.previous = saved.result = null;
      saved.uses = Math.min(saved.uses + 1, USES_MAX);
      this.#touch(moment);
    } else if (added.length === 0 && offsets.length === 0) return saved.transaction;
    const change = { usedMs: moment.wallMs, partitions: added, offsets: [...offsets] };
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
   * For the old protocol, whose producers say first what they will write to. Returns the number of the open transaction.
   * ⛔ It never waits for the last one to end: what comes then is late, and must not become part of the next one.
   *
   * @throws {UnknownProducerError | ProducerFencedError | InvalidTransactionStateError}
   */
  mustBeOpen(producer: ProducerEpoch, partition: PartitionWithEpoch | null): TransactionNumber {
    this.mustBeProducer(producer);
    if (this.#saved.state !== "open") throw this.#invalid("has no open transaction");
    if (partition === null || this.#topicEpochOf(partition) === partition.topicEpoch) {
      return this.#saved.transaction;
    }
    throw this.#invalid(`has not added ${partition.partition} to its transaction`);
  }

  /**
   * Decides the open transaction. Returns what the producer is from here on. A repetition gets the same answer.
   *
   * @throws {UnknownProducerError | ProducerFencedError | InvalidTransactionStateError | TransactionEndingError}
   */
  end(
    producer: ProducerEpoch,
    { isCommit, isOldProtocol = false, result }: Decision,
    moment: CurrentTime,
  ): ProducerEpoch {
    const saved = this.#saved;
    const { state } = saved;
    const wasCommit = state === "committing" || state === "committed";
    const isDecided = state !== "empty" && state !== "open";
    // ⛔ With the new protocol, the present epoch is never a repetition: it is that of the next transaction.
    if (isDecided && isSame(producer, isOldProtocol ? saved.producer : saved.previous)) {
      if (isCommit === wasCommit) return saved.producer;
      // The coordinator has aborted it: programs take this error for a reason to start again.
      if (isCommit && !isOldProtocol) throw this.#fenced(producer);
      throw this.#invalid(`has ${wasCommit ? "committed" : "aborted"} its transaction already`);
    }
    this.mustBeProducer(producer);
    this.#mustHaveEnded();
    // A producer of the new protocol can't know whether its batch has arrived, so it may abort nothing.
    if (state !== "open" && (isCommit || isOldProtocol)) {
      throw this.#invalid("has no open transaction");
    }
    this.#decide(isCommit, isOldProtocol ? saved.producer : this.#raiseEpoch(moment), moment);
    if (isCommit) saved.result = result ?? null;
    return saved.producer;
  }

  /**
   * Aborts the open transaction without its producer, and refuses what that sends from here on. Returns false if none is
   * open. Unless another producer has started meanwhile, it can get the next epoch.
   */
  abort(moment: CurrentTime): boolean {
    if (this.#saved.state !== "open") return false;
    this.#decide(false, this.#raiseEpoch(moment), moment);
    return true;
  }

  /** What the partitions of a decided transaction are to be told. */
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

  /** The end is committed in this partition. ⛔ The next transaction begins only when that is so in all of them. */
  onEnded(partition: string): void {
    const { partitions } = this.#saved;
    this.#partsBytes -= bytesOf([partitions.get(partition)!]);
    partitions.delete(partition);
    this.#maybeFinish();
  }

  /**
   * For a restore, which has ended all transactions in their partitions. ⛔ The id gets another producer (M9). Otherwise the
   * next one gets an epoch that the lost cluster has given already, and an old process writes into its transaction.
   */
  restore(moment: Pick<CurrentTime, "newProducerId" | "wallMs">): void {
    const saved = this.#saved;
    saved.offsets.clear();
    saved.partitions.clear();
    this.#partsBytes = 0;
    if (!this.isIdle) this.#maybeFinish();
    saved.producer = { producerId: moment.newProducerId(), epoch: 0 };
    saved.previous = null;
    this.#touch(moment);
  }

  /** Its entry is committed, and so are its {@link committedOffsets}. */
  onWritten(): void {
    this.#unwritten = null;
    this.#committedOffsets = [];
  }

  /** Has it written as it is. */
  save(): void {
    if (!this.#isUnknown) this.#unwritten = "state";
  }

  /** @throws {UnknownProducerError | ProducerFencedError} unless this is the producer that has the id now. */
  mustBeProducer(producer: ProducerEpoch): void {
    const { previous, producer: { epoch, producerId } } = this.#saved;
    const isKnown = producer.producerId === producerId || isSame(producer, previous);
    if (this.#isUnknown || !isKnown) {
      throw new UnknownProducerError(
        `the transactional id ${this.name} is forgotten, or has another producer than ` +
          `${producer.producerId}: start the producer again`,
      );
    }
    if (producer.producerId !== producerId || producer.epoch !== epoch) {
      throw this.#fenced(producer);
    }
  }

  /** Returns what markers say that fence the producer so far. When its epochs run out, the id gets another one. */
  #raiseEpoch({ newProducerId }: CurrentTime): ProducerEpoch {
    const saved = this.#saved;
    const raised = { producerId: saved.producer.producerId, epoch: saved.producer.epoch + 1 };
    saved.previous = saved.producer;
    saved.producer = raised.epoch > EPOCH_MAX ? { producerId: newProducerId(), epoch: 0 } : raised;
    return raised;
  }

  #decide(isCommit: boolean, marker: ProducerEpoch, moment: CurrentTime): void {
    const saved = this.#saved;
    if (isCommit) this.#committedOffsets = [...this.#committedOffsets, ...saved.offsets.values()];
    this.#partsBytes -= bytesOf(saved.offsets.values());
    saved.offsets.clear();
    saved.state = isCommit ? "committing" : "aborting";
    saved.marker = marker;
    saved.result = null;
    this.#maybeFinish();
    this.#touch(moment);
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

  /** Of the transaction's partition with this name; −1: it has none. */
  #topicEpochOf({ partition }: PartitionWithEpoch): number {
    return this.#saved.partitions.get(partition)?.topicEpoch ?? -1;
  }

  #put<T extends Part>(parts: Map<string, T>, key: string, part: T): void {
    const known = parts.get(key);
    this.#partsBytes += bytesOf([part]) - bytesOf(known === undefined ? [] : [known]);
    parts.set(key, part);
  }

  #mustHaveCapacity(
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
    throw new ShareFullError(
      `the transaction of ${this.name} would have ${count} partitions or offsets, which take ${sizeBytes} bytes. ` +
        `At most ${TRANSACTION_PARTS_MAX} and ${SIZE_BYTES_MAX} are allowed: commit more often`,
    );
  }

  #mustHaveEnded(): void {
    if (!this.isEnding) return;
    const [first] = this.#saved.partitions.keys();
    throw new TransactionEndingError(
      `the last transaction of ${this.name} has not ended in ${first} yet: try again`,
    );
  }

  #fenced({ epoch }: ProducerEpoch): ProducerFencedError {
    return new ProducerFencedError(
      `${this.name} has the epoch ${this.#saved.producer.epoch} now, not ${epoch}: another producer has ` +
        `started with this transactional id, or its transaction took too long and was aborted`,
    );
  }

  #invalid(what: string): InvalidTransactionStateError {
    return new InvalidTransactionStateError(`the producer of ${this.name} ${what}`);
  }
}

type Part = PartitionWithEpoch | PendingOffset;

function bytesOf(parts: Iterable<Part>): number {
  let sum = 0;
  for (const part of parts) {
    const offsetBytes = "value" in part ? part.groupId.length + (part.value?.length ?? 0) : 0;
    // An offset is kept once more, in the table's copy of the id.
    sum += PART_BYTES + part.partition.length + 2 * offsetBytes;
  }
  return sum;
}

function isSame(a: ProducerEpoch | null, b: ProducerEpoch | null): boolean {
  return a !== null && b !== null && a.producerId === b.producerId && a.epoch === b.epoch;
}

/**
 * What the coordinator of transactions and the leaders of partitions say to each other (spec/DECISIONS.md, 54).
 *
 * @module
 */

import { asInt32, asU32, type Random, sha256Of } from "../../world/mod.ts";

/** A random id for a producer: 63 bits. */
export function newProducerId(random: Random): bigint {
  return BigInt(random.nextU32() >>> 1) << 32n | BigInt(random.nextU32());
}

/**
 * The producer ids that one cluster gives to transactional producers: a tag of 15 bits that follows from the cluster's id, and
 * 48 random bits. A restored cluster has another tag, so it recognizes a producer from before the restore (M9).
 */
export class TransactionalProducerIds {
  readonly tag: bigint;
  readonly #random: Random;

  constructor(clusterId: string, random: Random) {
    this.tag = BigInt(`0x${sha256Of(new TextEncoder().encode(clusterId)).slice(0, 4)}`) >> 1n;
    this.#random = random;
  }

  readonly newProducerId = (): bigint =>
    this.tag << 48n | BigInt.asUintN(48, newProducerId(this.#random));

  readonly isOwnProducerId = (producerId: bigint): boolean => producerId >> 48n === this.tag;
}

/**
 * Names a transaction: the number of the coordinator's segment, and a running number in it. ⛔ It only grows, and is never
 * 0. With the old protocol all transactions of a producer have the same epoch, so a late message could hit the next one.
 */
export type TransactionNumber = bigint;

/** `serial` is below 2^32. */
export function transactionNumber(segment: number, serial: number): TransactionNumber {
  return BigInt(asInt32(segment)) << 32n | BigInt(asU32(serial));
}

/** The number of the coordinator's segment. Kafka's markers and tools call it the coordinator's epoch. */
export function coordinatorEpochOf(transaction: TransactionNumber): number {
  return Number(transaction >> 32n);
}

/** A partition of one topic, and not of a later one with the same name. */
export interface PartitionWithEpoch {
  /** See `partition_name.ts`. */
  readonly partition: string;
  readonly topicEpoch: number;
}

/** What a request with transactional batches says besides them. */
export interface TransactionalWrite {
  readonly transactionalId: string;
  /** The new protocol: the batch itself adds its partition to the transaction. */
  readonly mayAdd: boolean;
}

/** A partition's leader has the first batch of a producer that has no open transaction there. */
export interface TransactionJoin extends PartitionWithEpoch, TransactionalWrite {
  readonly producerId: bigint;
  readonly producerEpoch: number;
}

/**
 * Asks the coordinator, wherever it is. Resolves with the producer's open transaction, once a committed entry says that the
 * partition belongs to it. It settles within the time limit of a request, and may be repeated.
 *
 * @throws {ProducerFencedError | UnknownProducerError | InvalidTransactionStateError | TransactionEndingError} or the
 * `RemoteError` with such a code. After any other error the producer sends its batch again.
 */
export type JoinTransaction = (join: TransactionJoin) => Promise<TransactionNumber>;

/** The coordinator's decision, for one partition. */
export interface TransactionEnd extends PartitionWithEpoch {
  readonly producerId: bigint;
  /** The producer's newest epoch. From here on the partition refuses older ones. */
  readonly producerEpoch: number;
  readonly transaction: TransactionNumber;
  readonly isCommit: boolean;
}

/** What a partition knows of a producer. */
export interface ProducerDescription {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Sequence number of its last message; −1: none in this epoch. */
  readonly lastSequence: number;
  /** For how long it has sent nothing, milliseconds. */
  readonly silentMs: number;
  /** Its newest transaction here, open or ended; 0: none. */
  readonly transaction: TransactionNumber;
  /** Offset of the first message of that transaction; `null`: it isn't open. */
  readonly openFrom: number | null;
  /** For how long it has been open, milliseconds; 0: it isn't. */
  readonly openMs: number;
}

/** A transaction that is open in a partition. */
export interface OpenTransaction extends PartitionWithEpoch, ProducerDescription {
  readonly openFrom: number;
  /** Offset after the partition's last committed message. Readers of committed messages wait for what lies between. */
  readonly endOffset: number;
}

/** What the coordinator, administrators and reports ask of partitions, wherever their leaders are. */
export interface TransactionPartitions {
  /**
   * Resolves when the end is committed in the partition, or the partition is deleted. All calls of one turn for one node
   * travel together. It rejects after the time limit of a request, or on a failure: then call it again.
   *
   * An administrator aborts a transaction this way, too, with the number and the epoch that {@link producers} gives.
   */
  end(end: TransactionEnd): Promise<void>;
  /** @throws {UnknownTopicError | UnavailableError} */
  producers(partition: string): Promise<ProducerDescription[]>;
  /** The oldest open transaction of each partition that this node leads, as far as it knows them now. */
  oldestOpenHere(): OpenTransaction[];
}

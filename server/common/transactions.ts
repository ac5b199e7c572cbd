/**
 * The interface between the transaction coordinator and partition leaders
 * (docs/internals/transactions.md). Rule M9 is defined in docs/internals/restore.md.
 *
 * @module
 */

import { asInt32, asU32, type Random, sha256Of } from "../../world/mod.ts";

/** Returns a random 63-bit producer id. */
export function newProducerId(random: Random): bigint {
  return BigInt(random.nextU32() >>> 1) << 32n | BigInt(random.nextU32());
}

/**
 * Generates the ids of transactional producers: a 15-bit tag derived from the cluster id, and 48
 * random bits. A cluster that is restored from a backup has a new id. By the tag, it recognizes and
 * fences the producers from before the restore (rule M9 in docs/internals/restore.md).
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
 * Identifies a transaction. The high 32 bits are the number of the current segment of the
 * coordinator's log, and the low 32 bits count within that segment. ⛔ It only increases, and no
 * coordinator assigns 0. In Kafka's old transaction protocol, a producer's transactions share one
 * epoch, so without this number a late message could affect the next transaction.
 */
export type TransactionNumber = bigint;

/** `serial` is below 2^32. */
export function transactionNumber(segment: number, serial: number): TransactionNumber {
  return BigInt(asInt32(segment)) << 32n | BigInt(asU32(serial));
}

/**
 * Returns the coordinator's segment number. Transaction markers and Kafka tools call it the
 * coordinator epoch.
 */
export function coordinatorEpochOf(transaction: TransactionNumber): number {
  return Number(transaction >> 32n);
}

/** A partition with its topic epoch, which distinguishes it from that of a re-created topic. */
export interface PartitionWithEpoch {
  /** See `partition_name.ts`. */
  readonly partition: string;
  readonly topicEpoch: number;
}

/** The transaction context of a request with transactional batches. */
export interface TransactionalWrite {
  readonly transactionalId: string;
  /**
   * Whether the batch implicitly adds its partition to the transaction, as in the new transaction
   * protocol.
   */
  readonly mayAdd: boolean;
}

/**
 * A request to add a partition to a transaction. The partition leader sends it on the transaction's
 * first batch.
 */
export interface TransactionJoin extends PartitionWithEpoch, TransactionalWrite {
  readonly producerId: bigint;
  readonly producerEpoch: number;
}

/**
 * Asks the transaction coordinator, which may be remote, to include a partition in a producer's
 * open transaction. Resolves with the transaction's number once the coordinator has committed the
 * partition's membership to its log. It is idempotent, and settles within the request timeout.
 *
 * @throws {ProducerFencedError | UnknownProducerError | InvalidTransactionStateError |
 * ConcurrentTransactionsError} or a `RemoteError` with such a code. After any other error, the
 * producer retries its batch.
 */
export type JoinTransaction = (join: TransactionJoin) => Promise<TransactionNumber>;

/** The coordinator's commit or abort decision for one partition. */
export interface TransactionEnd extends PartitionWithEpoch {
  readonly producerId: bigint;
  /** The producer's latest epoch. From now on, the partition rejects older epochs. */
  readonly producerEpoch: number;
  readonly transaction: TransactionNumber;
  readonly isCommit: boolean;
}

/** A producer's state in one partition. */
export interface ProducerDescription {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Sequence number of the last message, or −1 if there is none in this epoch. */
  readonly lastSequence: number;
  /** Time since the producer's last write, in milliseconds. */
  readonly silentMs: number;
  /**
   * The producer's latest transaction in this partition, open or completed, or 0 if there is none.
   */
  readonly transaction: TransactionNumber;
  /** First offset of that transaction, or `null` if it is not open. */
  readonly openFrom: number | null;
  /** How long that transaction has been open, in milliseconds, or 0 if it is not open. */
  readonly openMs: number;
}

/** A transaction that is open in a partition. */
export interface OpenTransaction extends PartitionWithEpoch, ProducerDescription {
  readonly openFrom: number;
  /** The high watermark. `read_committed` consumers cannot read from `openFrom` to here yet. */
  readonly endOffset: number;
}

/**
 * Operations on local or remote partition leaders, for the coordinator, admin requests and status
 * reports.
 */
export interface TransactionPartitions {
  /**
   * Writes a transaction's commit or abort marker to one partition. Resolves when the marker is
   * committed to the log, or the partition is deleted. Calls to one node in the same event loop
   * turn are batched. Rejects on a failure or after the request timeout, and the caller must retry.
   *
   * An admin request also aborts a transaction this way, using the number and epoch from
   * {@link producers}.
   */
  end(end: TransactionEnd): Promise<void>;
  /** @throws {UnknownTopicError | UnavailableError} */
  producers(partition: string): Promise<ProducerDescription[]>;
}

/** The number of a transaction whose begin record was lost. No coordinator assigns it. */
export const UNKNOWN_TRANSACTION: TransactionNumber = 0n;

/**
 * A producer id that no client has. Salvage, which rebuilds a damaged segment from its readable
 * parts, uses it in two ways (docs/internals/placement.md):
 *
 * - Lost messages are replaced by a *gap*: offsets without messages. If a gap ends the segment, its
 *   last offset is an abort marker with this id. A Kafka consumer advances only by the batches that
 *   it receives, so it might otherwise never reach the end of the partition.
 * - If lost records leave it unknown which transactions were aborted in a range of offsets, that
 *   range is listed as aborted with this id. Readers then hide the transactional batches of every
 *   producer in the range.
 */
export const GAP_PRODUCER_ID = 0n;

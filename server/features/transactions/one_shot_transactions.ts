/**
 * One-shot transactions, which arrive in a single request (docs/internals/transactions.md). The
 * receiving node acts as a KIP-890 producer: it initializes an id, adds the group's offsets,
 * appends the batches, and commits.
 *
 * | request | transactional id |
 * | ------- | ---------------- |
 * | with an idempotency key | `$http/USER/KEY`. A retry gets the stored result, or fences the open transaction |
 * | without a key | `$node/USER/NODE/N`. Later requests reuse the id |
 *
 * @module
 */

import {
  errorCodeOf,
  OffsetOutOfRangeError,
  OutcomeUnknownError,
  type TransactionalWrite,
  UnavailableError,
  wireMessage,
} from "../../common/mod.ts";
import { type MemberOfGeneration, NON_MEMBER } from "../groups/mod.ts";
import type { BatchProducer } from "../../records/mod.ts";
import { type Clock, sleep } from "../../../world/mod.ts";
import type { TransactionCalls } from "./transaction_calls.ts";
import type { Producer } from "./transaction_api.ts";

/**
 * Transaction timeout, in milliseconds. If the node crashes, `read_committed` consumers are blocked
 * for this long.
 */
const TIMEOUT_MS = 15_000;
/**
 * Timeout and poll interval while another transaction has a pending commit for the same offset, in
 * milliseconds.
 */
const PENDING_WAIT_MS = 2000;
const PENDING_CHECK_MS = 50;
/** The codes of transient errors, after which a retry may succeed. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  "notLeader",
  "unstableOffsetCommit",
  "outcomeUnknown",
  "producerFenced",
  "segmentClosed",
  "concurrentTransactions",
  "unavailable",
  "unknownProducer",
]);

/** A conditional update of a group's committed offset in one partition. */
export interface OffsetCommitChange {
  readonly partition: string;
  /**
   * The id of the topic that the offsets refer to, or `null` for the current topic with this name.
   */
  readonly topicId: string | null;
  /** The expected committed offset, or `null` if the group must have none. */
  readonly from: number | null;
  readonly to: number;
}

/** The contents of a one-shot transaction. */
export interface OneShotTransaction {
  /** The idempotency key, scoped to the owner. `null` if the request is not idempotent. */
  readonly key: string | null;
  /** The batches to append, at most one per partition. */
  readonly batches: readonly {
    readonly partition: string;
    readonly pack: (producer: BatchProducer) => Uint8Array;
  }[];
  /** The offsets to commit. Without `member`, the group must be empty. */
  readonly group:
    | {
      readonly name: string;
      readonly member?: MemberOfGeneration;
      readonly positions: readonly OffsetCommitChange[];
    }
    | null;
  /**
   * Builds the result from the base offset of each batch. It must not exceed `RESULT_BYTES_MAX`.
   */
  readonly resultOf: (offsets: readonly number[]) => string;
  readonly owner?: string;
}

/** Dependencies of {@link OneShotTransactions}. */
export interface OneShotTransactionsDeps {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly calls: Pick<TransactionCalls, "addOffsets" | "end" | "init">;
  /** Returns the maximum transaction timeout that the coordinator allows. */
  readonly timeoutMsMax: () => number;
  /** Appends a batch, and resolves with its base offset. */
  readonly append: (name: string, batch: Uint8Array, write: TransactionalWrite) => Promise<number>;
  /** Returns the partition's high watermark. */
  readonly endOf: (partition: string, topicId: string | null) => Promise<number>;
}

/**
 * Runs one-shot transactions, and owns the node's pool of reusable transactional ids. The HTTP API
 * calls it.
 */
export class OneShotTransactions {
  readonly #deps: OneShotTransactionsDeps;
  /** The numbers of the unused ids for requests without a key. */
  readonly #freeNumbers: number[] = [];
  #lastNumber = 0;

  constructor(deps: OneShotTransactionsDeps) {
    this.#deps = deps;
  }

  /**
   * Commits the transaction atomically and returns its result. If its key was already committed,
   * returns the stored result and writes nothing.
   *
   * @throws {OffsetMismatchError} if the group's committed offset isn't the expected one. No
   * message was appended.
   * @throws {OutcomeUnknownError} if the transaction may have committed. Any other error means that
   * it did not.
   */
  async commit(transaction: OneShotTransaction): Promise<string> {
    const { key, owner = "" } = transaction;
    const user = encodeURIComponent(owner);
    if (key !== null) return await this.#commit(`$http/${user}/${key}`, transaction);
    const number = this.#freeNumbers.pop() ?? ++this.#lastNumber;
    const result = await this.#commit(`$node/${user}/${this.#deps.nodeId}/${number}`, transaction);
    // Reuse the id only after a success. After a failure, its transaction may be stuck on a
    // partition without a quorum, and would block the next request that uses the id.
    this.#freeNumbers.push(number);
    return result;
  }

  async #commit(id: string, transaction: OneShotTransaction): Promise<string> {
    const { calls, timeoutMsMax } = this.#deps;
    const { key, owner = "" } = transaction;
    const start = {
      owner,
      timeoutMs: Math.min(TIMEOUT_MS, timeoutMsMax()),
      isIdempotent: key !== null,
    };
    const { result: storedResult, ...producer } = await calls.init(id, start).catch((error) => {
      throw toAbortError(error);
    });
    if (storedResult !== null) return storedResult;
    let result: string;
    try {
      await this.#addOffsetCommits(producer, transaction);
      result = transaction.resultOf(await this.#append(producer, transaction));
    } catch (error) {
      // If the abort fails, the transaction times out. It can't be committed, because only this
      // call has the epoch.
      await calls.end(producer, { isCommit: false }).catch(() => {});
      throw toAbortError(error);
    }
    try {
      await calls.end(producer, { isCommit: true, isAwaited: true, ...key !== null && { result } });
      return result;
    } catch (error) {
      // The outcome is unknown for any error, because it may come from a retry after the first
      // attempt committed.
      throw new OutcomeUnknownError(
        `the transaction may or may not have committed (${wireMessage(error)}): ` +
          "retry only if the request has an Idempotency-Key",
      );
    }
  }

  /**
   * Runs before the appends. If the offset check fails, even `read_uncommitted` consumers see no
   * messages.
   */
  async #addOffsetCommits(
    producer: Producer,
    { group, owner = "" }: OneShotTransaction,
  ): Promise<void> {
    if (group === null) return;
    const { calls, clock, endOf } = this.#deps;
    const offsets = await Promise.all(group.positions.map(async (position) => {
      const { from, partition, to, topicId } = position;
      const end = await endOf(partition, topicId);
      if (to <= end) return { partition, from, offset: to, leaderEpoch: -1, metadata: "" };
      const text = `offset ${to} is beyond the high watermark ${end} of ${partition}`;
      throw new OffsetOutOfRangeError(text);
    }));
    const request = { groupId: group.name, member: group.member ?? NON_MEMBER, offsets, owner };
    for (const endMs = clock.nowMs() + PENDING_WAIT_MS;; await sleep(clock, PENDING_CHECK_MS)) {
      try {
        return await calls.addOffsets(producer, request);
      } catch (error) {
        if (errorCodeOf(error) !== "unstableOffsetCommit" || clock.nowMs() >= endMs) throw error;
      }
    }
  }

  async #append(producer: Producer, { batches }: OneShotTransaction): Promise<number[]> {
    const { epoch: producerEpoch, producerId, transactionalId } = producer;
    // Encode all batches first, so that none is sent if one is too large.
    const writer = { producerId, producerEpoch, baseSequence: 0, isTransactional: true };
    const packed = batches.map(({ pack }) => pack(writer));
    const write = { transactionalId, mayAdd: true };
    return await Promise.all(
      batches.map(({ partition }, i) => this.#deps.append(partition, packed[i]!, write)),
    );
  }
}

/**
 * Maps a transient error before the commit to a retriable error. A retry is safe, because all
 * appends are aborted.
 */
function toAbortError(error: unknown): unknown {
  if (!TRANSIENT_CODES.has(errorCodeOf(error))) return error;
  const reason = (error as Error).message;
  return new UnavailableError(`the transaction was not committed (${reason}): retry`);
}

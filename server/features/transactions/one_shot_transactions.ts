/**
 * Transactions that come as a whole, in one request (spec/DECISIONS.md, 56). The node that gets the request is their
 * producer, with the new protocol: it takes an id, adds the group's positions, appends the batches, and commits.
 *
 * | request | transactional id |
 * | ------- | ---------------- |
 * | with a key | `$http/USER/KEY`. The commit keeps the answer, so a repetition finds it, or fences what is open |
 * | without | `$node/USER/NODE/N`. The next request uses it again |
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
import { NOBODY } from "../groups/mod.ts";
import type { BatchProducer } from "../../records/mod.ts";
import { type Clock, sleep } from "../../../world/mod.ts";
import type { TransactionCalls } from "./transaction_calls.ts";
import type { Producer } from "./transaction_coordinator.ts";

/** If the node dies in the middle, readers wait so long, milliseconds. */
const TIMEOUT_MS = 15_000;
/** How long a request waits for another transaction that may move the same position, and how often it looks, milliseconds. */
const PENDING_WAIT_MS = 2000;
const PENDING_CHECK_MS = 50;
/** After these errors the same request may succeed. */
const PASSING: ReadonlySet<string> = new Set([
  "notLeader",
  "offsetPending",
  "outcomeUnknown",
  "producerFenced",
  "segmentClosed",
  "transactionEnding",
  "unavailable",
  "unknownProducer",
]);

/** How a transaction moves a group in one partition. */
export interface OffsetCommitChange {
  readonly partition: string;
  /** The topic that the offsets belong to; `null`: whichever has the name now. */
  readonly topicId: string | null;
  /** Where the group must be; `null`: it must have no position. */
  readonly from: number | null;
  readonly to: number;
}

/** All that a transaction does. */
export interface OneShotTransaction {
  /** Names it among those of its owner, so that it can be repeated; `null`: it isn't repeated. */
  readonly key: string | null;
  /** At most one for each partition. */
  readonly batches: readonly {
    readonly partition: string;
    readonly pack: (producer: BatchProducer) => Uint8Array;
  }[];
  /** A group without members. */
  readonly group:
    | { readonly name: string; readonly positions: readonly OffsetCommitChange[] }
    | null;
  /** Makes the result from the first offset of each batch: at most `RESULT_BYTES_MAX`. */
  readonly resultOf: (offsets: readonly number[]) => string;
  readonly owner?: string;
}

/** What they need. */
export interface OneShotTransactionsParts {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly calls: Pick<TransactionCalls, "addOffsets" | "end" | "init">;
  /** The longest timeout that the coordinator allows. */
  readonly timeoutMsMax: () => number;
  /** Resolves with the offset of the first message. */
  readonly append: (name: string, batch: Uint8Array, write: TransactionalWrite) => Promise<number>;
  /** The offset of the partition's next message. */
  readonly endOf: (partition: string, topicId: string | null) => Promise<number>;
}

/** One per node. */
export class OneShotTransactions {
  readonly #parts: OneShotTransactionsParts;
  /** Numbers of ids for requests without a key that are not in use. */
  readonly #free: number[] = [];
  #numbers = 0;

  constructor(parts: OneShotTransactionsParts) {
    this.#parts = parts;
  }

  /**
   * Commits all of it or nothing, and returns its result. If its key was committed before, nothing is done, and the result
   * is that one's.
   *
   * @throws {PositionMovedError} if the group isn't where the transaction says. No message was appended.
   * @throws {OutcomeUnknownError} if it may be committed. After all other errors it is not.
   */
  async commit(transaction: OneShotTransaction): Promise<string> {
    const { key, owner = "" } = transaction;
    const user = encodeURIComponent(owner);
    if (key !== null) return await this.#commit(`$http/${user}/${key}`, transaction);
    const number = this.#free.pop() ?? ++this.#numbers;
    const result = await this.#commit(`$node/${user}/${this.#parts.nodeId}/${number}`, transaction);
    // ⛔ Not after a failure. The id may wait for a partition without a majority, and others would wait with it.
    this.#free.push(number);
    return result;
  }

  async #commit(id: string, transaction: OneShotTransaction): Promise<string> {
    const { calls, timeoutMsMax } = this.#parts;
    const { key, owner = "" } = transaction;
    const start = { owner, timeoutMs: Math.min(TIMEOUT_MS, timeoutMsMax()), isOnce: key !== null };
    const { result: earlier, ...producer } = await calls.init(id, start).catch((error) => {
      throw notCommitted(error);
    });
    if (earlier !== null) return earlier;
    let result: string;
    try {
      await this.#addOffsetCommits(producer, transaction);
      result = transaction.resultOf(await this.#append(producer, transaction));
    } catch (error) {
      // If this fails, the timeout does it. Nobody can commit it: only this call knows the epoch.
      await calls.end(producer, { isCommit: false }).catch(() => {});
      throw notCommitted(error);
    }
    try {
      await calls.end(producer, { isCommit: true, isAwaited: true, ...key !== null && { result } });
      return result;
    } catch (error) {
      // ⛔ Whatever the error says: it may be that of a repetition, and the first attempt may be committed.
      throw new OutcomeUnknownError(
        `the transaction may be committed or not (${wireMessage(error)}): ` +
          "repeat the request only if it has an Idempotency-Key",
      );
    }
  }

  /** ⛔ Before the batches: if the group has moved, even those who read uncommitted messages see none. */
  async #addOffsetCommits(
    producer: Producer,
    { group, owner = "" }: OneShotTransaction,
  ): Promise<void> {
    if (group === null) return;
    const { calls, clock, endOf } = this.#parts;
    const offsets = await Promise.all(group.positions.map(async (position) => {
      const { from, partition, to, topicId } = position;
      const end = await endOf(partition, topicId);
      if (to <= end) return { partition, from, offset: to, leaderEpoch: -1, metadata: "" };
      const text = `${to} is beyond ${end}, which is the next one to come in ${partition}`;
      throw new OffsetOutOfRangeError(text);
    }));
    const asked = { groupId: group.name, member: NOBODY, offsets, owner };
    for (const endMs = clock.nowMs() + PENDING_WAIT_MS;; await sleep(clock, PENDING_CHECK_MS)) {
      try {
        return await calls.addOffsets(producer, asked);
      } catch (error) {
        if (errorCodeOf(error) !== "offsetPending" || clock.nowMs() >= endMs) throw error;
      }
    }
  }

  async #append(producer: Producer, { batches }: OneShotTransaction): Promise<number[]> {
    const { epoch: producerEpoch, producerId, transactionalId } = producer;
    // All are packed first: if one is too large, none is sent.
    const writer = { producerId, producerEpoch, baseSequence: 0, isTransactional: true };
    const packed = batches.map(({ pack }) => pack(writer));
    const write = { transactionalId, mayAdd: true };
    return await Promise.all(
      batches.map(({ partition }, i) => this.#parts.append(partition, packed[i]!, write)),
    );
  }
}

/** For errors before the commit. An append whose outcome is unknown is never read, so its transaction's outcome is known. */
function notCommitted(error: unknown): unknown {
  if (!PASSING.has(errorCodeOf(error))) return error;
  const reason = (error as Error).message;
  return new UnavailableError(`this request has committed nothing: send it again (${reason})`);
}

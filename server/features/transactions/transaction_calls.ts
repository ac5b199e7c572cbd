/**
 * What any node does with transactions: it asks the coordinator, which may be itself (groups/coordinator_calls.ts), or the
 * leader of a partition.
 *
 * ⛔ Requests of Kafka's old protocol aren't passed on. Their epoch doesn't say which transaction they mean: a node that has
 * stood still with an EndTxn would end the next one.
 *
 * @module
 */

import {
  InvalidTransactionStateError,
  type JoinTransaction,
  type ProducerDescription,
  ProducerFencedError,
  type TransactionNumber,
  type TransactionPartitions,
  UnknownTopicError,
} from "../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import { callCoordinator, type CoordinatorEndpoint, coordinatorRpc } from "../groups/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import { defineService, type LocalEndpoints, serve } from "../../rpc/mod.ts";
import type {
  Producer,
  TransactionCoordinator,
  TransactionOffsets,
  TransactionReport,
} from "./transaction_coordinator.ts";
import type { Decision, ProducerEpoch, ProducerStart } from "./transactional_id.ts";

/** Declares the coordinator's method of this name. All of them are idempotent. */
function transactionRpc<Name extends keyof TransactionCoordinator>() {
  type Parts = TransactionCoordinator[Name] extends (...args: infer Args) => Promise<infer Response>
    ? [Args, Response]
    : never;
  return coordinatorRpc<Parts[0], Parts[1]>({ isIdempotent: true });
}

const TRANSACTION_RPC = defineService("transactions", {
  addOffsets: coordinatorRpc<[Producer, TransactionOffsets], void>({ isIdempotent: true }),
  abort: transactionRpc<"abort">(),
  describe: transactionRpc<"describe">(),
  end: transactionRpc<"end">(),
  idOf: transactionRpc<"idOf">(),
  init: transactionRpc<"init">(),
  join: transactionRpc<"join">(),
  pendingOf: transactionRpc<"pendingOf">(),
  unfinished: transactionRpc<"unfinished">(),
});

/** Serves the calls of all nodes to this node's transaction coordinator. */
export function serveTransactions(
  coordinator: TransactionCoordinator,
): LocalEndpoints<typeof TRANSACTION_RPC> {
  return serve(TRANSACTION_RPC, {
    addOffsets: async ([, producer, offsets]) => {
      const error = (await coordinator.addOffsets(producer, offsets)).find((each) => each !== null);
      if (error !== undefined) throw error;
    },
    abort: ([, ...args]) => coordinator.abort(...args),
    describe: ([, ...args]) => coordinator.describe(...args),
    end: ([, ...args]) => coordinator.end(...args),
    idOf: ([, ...args]) => coordinator.idOf(...args),
    init: ([, ...args]) => coordinator.init(...args),
    join: ([, ...args]) => coordinator.join(...args),
    pendingOf: ([, ...args]) => coordinator.pendingOf(...args),
    unfinished: ([, ...args]) => coordinator.unfinished(...args),
  });
}

/** What the calls need. */
export interface TransactionCallsParts {
  readonly coordinator: TransactionCoordinator;
  readonly partitions: TransactionPartitions;
  readonly routes: Routes;
  /** Creates the topic of committed offsets unless it exists. */
  readonly register: () => Promise<void>;
}

/** One per node. The coordinator's methods of the same names say more. */
export class TransactionCalls {
  readonly #parts: TransactionCallsParts;
  readonly #rpc: ReturnType<typeof serveTransactions>;

  constructor(parts: TransactionCallsParts) {
    this.#parts = parts;
    this.#rpc = serveTransactions(parts.coordinator);
  }

  #call<Args extends unknown[], Response>(
    endpoint: CoordinatorEndpoint<Args, Response>,
    ...args: NoInfer<Args>
  ): Promise<Response> {
    return callCoordinator(this.#parts.routes, endpoint, args);
  }

  async #mustHaveTopic(): Promise<void> {
    const { register, routes } = this.#parts;
    if (routes.partitionNow(INTERNAL_OFFSETS_TOPIC) === undefined) await register();
  }

  async init(
    transactionalId: string,
    start: ProducerStart,
  ): Promise<Producer & { result: string | null }> {
    await this.#mustHaveTopic();
    return await this.#call(this.#rpc.init, transactionalId, start);
  }

  /** For the leaders of partitions. */
  readonly join: JoinTransaction = async (join) => {
    await this.#mustHaveTopic();
    return await this.#call(this.#rpc.join, join);
  };

  /** Throws the first error of any offset. Abort the transaction then. */
  addOffsets(
    producer: Producer,
    offsets: Omit<TransactionOffsets, "isOldProtocol">,
  ): Promise<void> {
    return this.#call(this.#rpc.addOffsets, producer, offsets);
  }

  end(
    producer: Producer,
    decision: Omit<Decision, "isOldProtocol"> & { readonly isAwaited?: boolean },
  ): Promise<Producer> {
    return this.#call(this.#rpc.end, producer, decision);
  }

  /** Aborts the id's open transaction, and fences its producer. Returns false if none is open. */
  abort(transactionalId: string): Promise<boolean> {
    return this.#call(this.#rpc.abort, transactionalId).catch(ifUnused(false));
  }

  /** `null`: there is no such id. */
  describe(transactionalId: string): Promise<TransactionReport | null> {
    return this.#call(this.#rpc.describe, transactionalId).catch(ifUnused(null));
  }

  /** The id whose open or ending transaction has this number; `null`: none has. */
  idOf(transaction: TransactionNumber): Promise<string | null> {
    return this.#call(this.#rpc.idOf, transaction).catch(ifUnused(null));
  }

  /** The oldest 1,000 transactions that are open or ending, each with ten of its partitions and groups. */
  list(): Promise<readonly TransactionReport[]> {
    return this.#call(this.#rpc.unfinished).catch(ifUnused([]));
  }

  /** The partitions in which a transaction may yet move the group. ⛔ Ask this before the offsets are read. */
  pendingOf(groupId: string): Promise<readonly string[]> {
    return this.#call(this.#rpc.pendingOf, groupId).catch(ifUnused([]));
  }

  /** What the partition knows of its producers. */
  producers(partition: string): Promise<readonly ProducerDescription[]> {
    return this.#parts.partitions.producers(partition);
  }

  /**
   * Aborts a transaction that hangs in one partition, since a seal has lost entries. ⛔ Not one that the coordinator knows:
   * it may be committed in the other partitions.
   *
   * @throws {InvalidTransactionStateError | ProducerFencedError}
   */
  async abortHanging(partition: string, { epoch, producerId }: ProducerEpoch): Promise<void> {
    const { partitions, routes } = this.#parts;
    const { topicEpoch } = await routes.mustFindPartition(partition);
    const open = (await partitions.producers(partition))
      .find((each) => each.producerId === producerId && each.openFrom !== null);
    if (open === undefined) {
      const text = `producer ${producerId} has no open transaction in ${partition}`;
      throw new InvalidTransactionStateError(text);
    }
    const { producerEpoch, transaction } = open;
    if (producerEpoch !== epoch) {
      const text = `producer ${producerId} has the epoch ${producerEpoch}, not ${epoch}`;
      throw new ProducerFencedError(text);
    }
    if (await this.idOf(transaction) !== null) {
      throw new InvalidTransactionStateError(
        `the transaction of producer ${producerId} doesn't hang: its coordinator knows it. ` +
          `Abort it in all its partitions, by its transactional id`,
      );
    }
    const end = { partition, topicEpoch, producerId, producerEpoch, transaction };
    await partitions.end({ ...end, isCommit: false });
  }
}

/** Without the topic of committed offsets, there has never been a transaction. */
function ifUnused<T>(none: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof UnknownTopicError) return none;
    throw error;
  };
}

/**
 * Transaction operations that any node accepts and routes to the coordinator
 * (groups/coordinator_calls.ts) or to a partition leader.
 *
 * ⛔ Requests in the pre-KIP-890 protocol are never forwarded. Their epoch doesn't identify a
 * transaction, so an EndTxn that is delayed by a process pause would end the next transaction.
 *
 * @module
 */

import {
  fallbackOn,
  InvalidTransactionStateError,
  type JoinTransaction,
  type ProducerDescription,
  ProducerFencedError,
  type TransactionNumber,
  type TransactionPartitions,
} from "../../common/mod.ts";
import { callCoordinator, type CoordinatorEndpoint, coordinatorRpc } from "../groups/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { defineService, type LocalEndpoints, serve } from "../../rpc/mod.ts";
import type { Producer, TransactionOffsets, TransactionReport } from "./transaction_api.ts";
import type { TransactionCoordinator } from "./transaction_coordinator.ts";
import type { Decision, ProducerEpoch, ProducerStart } from "./transactional_id.ts";

/** Declares an RPC for the named coordinator method. All of these methods are idempotent. */
function transactionRpc<Name extends keyof TransactionCoordinator>() {
  type Call = TransactionCoordinator[Name] extends (...args: infer Args) => Promise<infer Response>
    ? [Args, Response]
    : never;
  return coordinatorRpc<Call[0], Call[1]>({ isIdempotent: true });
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

/** Serves the transaction RPCs with the local coordinator. */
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

/** Dependencies of {@link TransactionCalls}. */
export interface TransactionCallsDeps {
  readonly coordinator: TransactionCoordinator;
  readonly partitions: TransactionPartitions;
  readonly routes: Routes;
  /** Creates the offsets topic if it doesn't exist. */
  readonly ensureOffsetsTopic: () => Promise<void>;
}

/** Transaction queries and administration. Any node serves them. */
export interface TransactionAdminApi {
  /**
   * Lists the 1,000 oldest open or completing transactions, each with up to ten partitions and
   * groups.
   */
  list(): Promise<readonly TransactionReport[]>;
  /** Describes a transactional id. Returns `null` if it doesn't exist. */
  describe(transactionalId: string): Promise<TransactionReport | null>;
  /**
   * Returns the partitions in which the group has pending transactional offsets. Call it before
   * reading offsets.
   */
  pendingOf(groupId: string): Promise<readonly string[]>;
  /** Describes the producers of a partition. */
  producers(partition: string): Promise<readonly ProducerDescription[]>;
  /**
   * Aborts the id's open transaction, and fences its producer.
   *
   * @throws {InvalidTransactionStateError} if none is open, or if `startedMs` is that of another.
   */
  abort(transactionalId: string, startedMs?: number | null): Promise<void>;
  /**
   * Aborts a hanging transaction in one partition, which a recovery with data loss can leave
   * behind. ⛔ Rejects a transaction that the coordinator still tracks, because it may be committed
   * in other partitions.
   *
   * @throws {InvalidTransactionStateError | ProducerFencedError}
   */
  abortHanging(partition: string, producer: ProducerEpoch): Promise<void>;
}

/**
 * The client side of the transaction RPCs. See the methods with the same names in
 * {@link TransactionCoordinator}. If the offsets topic is unknown, no transaction ever ran, so
 * queries return an empty result.
 */
export class TransactionCalls implements TransactionAdminApi {
  readonly #deps: TransactionCallsDeps;
  readonly #rpc: ReturnType<typeof serveTransactions>;

  constructor(deps: TransactionCallsDeps) {
    this.#deps = deps;
    this.#rpc = serveTransactions(deps.coordinator);
  }

  #call<Args extends unknown[], Response>(
    endpoint: CoordinatorEndpoint<Args, Response>,
    ...args: NoInfer<Args>
  ): Promise<Response> {
    return callCoordinator(this.#deps.routes, endpoint, args);
  }

  async init(
    transactionalId: string,
    start: ProducerStart,
  ): Promise<Producer & { result: string | null }> {
    await this.#deps.ensureOffsetsTopic();
    return await this.#call(this.#rpc.init, transactionalId, start);
  }

  /**
   * Adds a partition to a transaction, or verifies that it was added. Partition leaders call it.
   */
  readonly join: JoinTransaction = async (join) => {
    await this.#deps.ensureOffsetsTopic();
    return await this.#call(this.#rpc.join, join);
  };

  /**
   * Adds offsets to the transaction. Throws the first per-offset error, after which the caller must
   * abort.
   */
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

  async abort(transactionalId: string, startedMs: number | null = null): Promise<void> {
    const aborted = this.#call(this.#rpc.abort, transactionalId, startedMs);
    if (await aborted.catch(fallbackOn("unknownTopic", false))) return;
    throw new InvalidTransactionStateError(
      `transaction ${transactionalId} is already committing or aborting, or has ended`,
    );
  }

  describe(transactionalId: string): Promise<TransactionReport | null> {
    return this.#call(this.#rpc.describe, transactionalId).catch(fallbackOn("unknownTopic", null));
  }

  /** Returns the id whose open or completing transaction has this number, or `null`. */
  idOf(transaction: TransactionNumber): Promise<string | null> {
    return this.#call(this.#rpc.idOf, transaction).catch(fallbackOn("unknownTopic", null));
  }

  list(): Promise<readonly TransactionReport[]> {
    return this.#call(this.#rpc.unfinished).catch(fallbackOn("unknownTopic", []));
  }

  pendingOf(groupId: string): Promise<readonly string[]> {
    return this.#call(this.#rpc.pendingOf, groupId).catch(fallbackOn("unknownTopic", []));
  }

  producers(partition: string): Promise<readonly ProducerDescription[]> {
    return this.#deps.partitions.producers(partition);
  }

  async abortHanging(partition: string, { epoch, producerId }: ProducerEpoch): Promise<void> {
    const { partitions, routes } = this.#deps;
    const { topicEpoch } = await routes.mustFindPartition(partition);
    const open = (await partitions.producers(partition))
      .find((each) => each.producerId === producerId && each.openFrom !== null);
    if (open === undefined) {
      const text = `producer ${producerId} has no open transaction in ${partition}`;
      throw new InvalidTransactionStateError(text);
    }
    const { producerEpoch, transaction } = open;
    if (producerEpoch !== epoch) {
      const text = `producer ${producerId} has epoch ${producerEpoch}, not ${epoch}`;
      throw new ProducerFencedError(text);
    }
    if (await this.idOf(transaction) !== null) {
      throw new InvalidTransactionStateError(
        `the transaction of producer ${producerId} is not hanging, because the coordinator ` +
          `still tracks it: abort it by its transactional id`,
      );
    }
    const end = { partition, topicEpoch, producerId, producerEpoch, transaction };
    await partitions.end({ ...end, isCommit: false });
  }
}

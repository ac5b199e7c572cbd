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
} from "../common/mod.ts";
import { CURSORS_TOPIC } from "../cursors/mod.ts";
import { askCoordinator, coordinatorHandler } from "../groups/mod.ts";
import type { Routes } from "../partitions/mod.ts";
import type { MethodHandlers } from "../rpc/mod.ts";
import type {
  Producer,
  TransactionCoordinator,
  TransactionOffsets,
  TransactionReport,
} from "./transaction_coordinator.ts";
import type { Decision, ProducerEpoch, ProducerStart } from "./transactional_id.ts";

/** What other nodes may call. All of it may be repeated when the answer is lost. */
function callsOf(coordinator: TransactionCoordinator) {
  return {
    abort: coordinator.abort.bind(coordinator),
    async addOffsets(producer: Producer, offsets: TransactionOffsets): Promise<void> {
      const error = (await coordinator.addOffsets(producer, offsets)).find((each) => each !== null);
      if (error !== undefined) throw error;
    },
    describe: coordinator.describe.bind(coordinator),
    end: coordinator.end.bind(coordinator),
    idOf: coordinator.idOf.bind(coordinator),
    init: coordinator.init.bind(coordinator),
    join: coordinator.join.bind(coordinator),
    pendingOf: coordinator.pendingOf.bind(coordinator),
    unfinished: coordinator.unfinished.bind(coordinator),
  };
}

type Calls = ReturnType<typeof callsOf>;

/** What the calls need. */
export interface TransactionCallsParts {
  readonly coordinator: TransactionCoordinator;
  readonly partitions: TransactionPartitions;
  readonly routes: Routes;
  /** Creates the topic of named cursors unless it exists. */
  readonly register: () => Promise<void>;
}

/** Handles calls of other nodes. */
export function transactionHandlers(
  calls: () => TransactionCalls,
): MethodHandlers<"transactions"> {
  return {
    transactions: coordinatorHandler((_, name, others) => calls().callHere(name, others)),
  };
}

/** One per node. The coordinator's methods of the same names say more. */
export class TransactionCalls {
  readonly #parts: TransactionCallsParts;
  readonly #calls: Readonly<Record<string, (...others: never[]) => Promise<unknown>>>;

  constructor(parts: TransactionCallsParts) {
    this.#parts = parts;
    this.#calls = callsOf(parts.coordinator);
  }

  /** Calls this node's coordinator. `undefined`: it has no such method. */
  callHere(name: string, others: readonly unknown[]): Promise<unknown> | undefined {
    return Object.hasOwn(this.#calls, name) ? this.#calls[name]!(...others as never[]) : undefined;
  }

  #ask<Name extends keyof Calls>(name: Name, ...others: Parameters<Calls[Name]>) {
    const here = () => this.callHere(name, others) as Promise<Awaited<ReturnType<Calls[Name]>>>;
    const call = { method: "transactions" as const, name, others, isRepeatable: true, here };
    return askCoordinator(this.#parts.routes, call);
  }

  async #mustHaveTopic(): Promise<void> {
    const { register, routes } = this.#parts;
    if (routes.partitionNow(CURSORS_TOPIC) === undefined) await register();
  }

  async init(
    transactionalId: string,
    start: ProducerStart,
  ): Promise<Producer & { result: string | null }> {
    await this.#mustHaveTopic();
    return await this.#ask("init", transactionalId, start);
  }

  /** For the leaders of partitions. */
  readonly join: JoinTransaction = async (join) => {
    await this.#mustHaveTopic();
    return await this.#ask("join", join);
  };

  /** Throws the first error of any offset. Abort the transaction then. */
  addOffsets(
    producer: Producer,
    offsets: Omit<TransactionOffsets, "isOldProtocol">,
  ): Promise<void> {
    return this.#ask("addOffsets", producer, offsets);
  }

  end(
    producer: Producer,
    decision: Omit<Decision, "isOldProtocol"> & { readonly isAwaited?: boolean },
  ): Promise<Producer> {
    return this.#ask("end", producer, decision);
  }

  /** Aborts the id's open transaction, and fences its producer. Returns false if none is open. */
  abort(transactionalId: string): Promise<boolean> {
    return this.#ask("abort", transactionalId).catch(ifUnused(false));
  }

  /** `null`: there is no such id. */
  describe(transactionalId: string): Promise<TransactionReport | null> {
    return this.#ask("describe", transactionalId).catch(ifUnused(null));
  }

  /** The id whose open or ending transaction has this number; `null`: none has. */
  idOf(transaction: TransactionNumber): Promise<string | null> {
    return this.#ask("idOf", transaction).catch(ifUnused(null));
  }

  /** The oldest 1,000 transactions that are open or ending, each with ten of its partitions and groups. */
  list(): Promise<readonly TransactionReport[]> {
    return this.#ask("unfinished").catch(ifUnused([]));
  }

  /** The partitions in which a transaction may yet move the group. ⛔ Ask this before the offsets are read. */
  pendingOf(groupId: string): Promise<readonly string[]> {
    return this.#ask("pendingOf", groupId).catch(ifUnused([]));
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
    const { bornSegment } = await routes.mustFindPartition(partition);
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
    const end = { partition, bornSegment, producerId, producerEpoch, transaction };
    await partitions.end({ ...end, isCommit: false });
  }
}

/** Without the topic of named cursors, there has never been a transaction. */
function ifUnused<T>(none: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof UnknownTopicError) return none;
    throw error;
  };
}

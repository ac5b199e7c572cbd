/**
 * The entry of the append path. Record batches go through `append/connection_appends.ts`. They and
 * the values of `PUT` join the partition's next append (`append/accumulator.ts`), which
 * `append/pending_append.ts` passes to the open segment.
 *
 * @module
 */

import type { Random } from "../../world/mod.ts";
import { type Acls, type Calls, type CallTable, FREE } from "../calls/mod.ts";
import { newProducerId } from "../common/mod.ts";
import {
  Accumulator,
  type AppendSender,
  ConnectionAppends,
  Flow,
  type OrderedAppends,
  type PutWaiter,
} from "./append/mod.ts";
import type { Routes } from "./routing/mod.ts";

/** Dependencies of an {@link Appender}. */
export type AppenderDeps =
  & ConstructorParameters<typeof Accumulator>[0]
  & {
    readonly random: Random;
    readonly routes: Routes;
    readonly earlyGroupBytes: number | undefined;
    /** Creates the topic if `error` reports it as unknown, and auto-creation is enabled. */
    readonly maybeCreate: (topic: string, error: unknown, owner?: string) => Promise<boolean>;
  };

/** Appends messages to any partition. All sessions of a node share one instance. */
export class Appender {
  readonly #deps: AppenderDeps;
  readonly #accumulator: Accumulator;

  constructor(deps: AppenderDeps) {
    this.#deps = deps;
    this.#accumulator = new Accumulator(deps, deps.earlyGroupBytes);
  }

  /** Creates the append path of one connection. See {@link OrderedAppends}. */
  openAppends(options?: AppendSender): OrderedAppends {
    return new ConnectionAppends(
      { routes: this.#deps.routes, accumulator: this.#accumulator },
      options,
    );
  }

  /**
   * Appends values atomically, and resolves with the first offset on commit. Don't modify the
   * values until then.
   */
  async put(
    name: string,
    values: readonly Uint8Array[],
    { flow = new Flow(), owner }: AppendSender = {},
  ): Promise<number> {
    const find = () => this.#deps.routes.mustFindPartition(name);
    const partition = await find().catch(async (error) => {
      if (await this.#deps.maybeCreate(name, error, owner)) return await find();
      throw error;
    });
    return new Promise((resolve, reject) => {
      const error = this.#accumulator.put(partition, values, { flow, resolve, reject });
      if (error !== null) reject(error);
    });
  }

  /**
   * Callback variant of {@link put}. Returns false, with no effect, if the partition isn't in local
   * metadata.
   */
  maybePut(name: string, values: readonly Uint8Array[], waiter: PutWaiter): boolean {
    const partition = this.#deps.routes.partitionNow(name);
    return partition !== undefined && this.#accumulator.put(partition, values, waiter) === null;
  }

  /** Allocates a producer id for an idempotent producer. */
  newProducerId(): bigint {
    return newProducerId(this.#deps.random);
  }
}

/** The calls are free, because the connection is charged for the bytes of its messages. */
export const APPEND_CALLS: CallTable<Calls<Appender>> = {
  openAppends: {
    run: ({ acls, api }, sender) =>
      authorizedAppends(acls, api.openAppends(acls.owned({ ...sender }))),
    cost: FREE,
    whenUnavailable: ({ error }) => ({
      append: () => Promise.reject(error),
      begin: (_partition, _batch, waiter) => waiter.reject(error),
      admitted: () => null,
      postpone: () => () => {},
      startOffset: () => 0,
    }),
  },
  put: {
    run: ({ acls, api }, name, values, sender) =>
      acls.asWriter(name, () => api.put(name, values, acls.owned({ ...sender }))),
    cost: FREE,
    whenUnavailable: ({ error }) => Promise.reject(error),
  },
  maybePut: {
    run: ({ acls, api }, name, values, waiter) =>
      acls.may("write", "topic", name) && api.maybePut(name, values, waiter),
    cost: FREE,
    whenUnavailable: () => false,
  },
  newProducerId: {
    run({ acls, api }) {
      acls.loggedIn();
      return api.newProducerId();
    },
    cost: FREE,
  },
};

function authorizedAppends(acls: Acls, appends: OrderedAppends): OrderedAppends {
  const authorized: OrderedAppends = {
    begin(partition, batch, waiter, write) {
      try {
        acls.topic("write", partition);
        if (write) acls.producer(write.transactionalId);
      } catch (error) {
        return waiter.reject(error as Error);
      }
      appends.begin(partition, batch, waiter, write);
    },
    append: (name, batch, write) =>
      new Promise((resolve, reject) => authorized.begin(name, batch, { resolve, reject }, write)),
    postpone: (name) => acls.may("write", "topic", name) ? appends.postpone(name) : () => {},
    admitted: () => appends.admitted(),
    startOffset: (name) => appends.startOffset(name),
  };
  return authorized;
}

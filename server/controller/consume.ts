/**
 * The entry of the text protocol's `GET`. It chooses a partition, whose leader advances the cursor
 * (`fetch/route_consume.ts`).
 *
 * @module
 */

import { type Calls, type CallTable, FREE, onTopic } from "../calls/mod.ts";
import { BoundedMap } from "../common/mod.ts";
import type { ConsumedEntries, LeadershipChecks } from "../replication/mod.ts";
import { routeConsume, routeConsumeAny } from "./fetch/mod.ts";
import type { Routes } from "./routing/mod.ts";

/**
 * `GET` takes a topic's partitions in turns. A turn is one request, or one for each of this many
 * partitions. If one of 10,000 partitions has messages, a search of the empty ones thus serves 100
 * requests.
 */
const GET_ROUND_STEPS = 100;
/** Maximum number of topics whose turn is remembered. */
const GET_TOPICS_MAX = 10_000;

/** Dependencies of a {@link Consumer}. */
export interface ConsumerDeps {
  readonly routes: Routes;
  readonly leadershipChecks: LeadershipChecks;
  readonly partitions: { allOf(name: string): Promise<readonly string[]> };
}

/** Serves `GET` for any topic. All sessions of a node share one instance. */
export class Consumer {
  readonly #deps: ConsumerDeps;
  /** By topic: the partition at which the next `GET` starts. See {@link GET_ROUND_STEPS}. */
  readonly #getPositions: BoundedMap<string, number> = new BoundedMap(GET_TOPICS_MAX);

  constructor(deps: ConsumerDeps) {
    this.#deps = deps;
  }

  /**
   * Consumes up to `count` messages from a partition, or from any partition of a topic. It advances
   * the *shared cursor*: the partition's one read position for all `GET` requests of the text
   * protocol. `isExhausted` in the result means that no partition has more.
   */
  async consume(topic: string, count: number): Promise<ConsumedEntries> {
    const { routes } = this.#deps;
    const partitions = await this.#deps.partitions.allOf(topic);
    if (partitions.length === 1) return await routeConsume(routes, partitions[0]!, { count });
    const position = (this.#getPositions.get(topic) ?? 0) % partitions.length;
    const start = Math.floor(position);
    const step = Math.min(1, GET_ROUND_STEPS / partitions.length);
    // Advance before the wait too, so that concurrent requests start at different partitions.
    this.#getPositions.renew(topic, position + step);
    const { index, ...consumed } = await routeConsumeAny(routes, partitions, {
      count,
      start,
      confirmLeadership: () => this.#deps.leadershipChecks.request(),
    });
    if (index !== start) this.#getPositions.renew(topic, index + step);
    return consumed;
  }
}

/** `GET` persists its read position: at most one small record per message, and never twice. */
export const CONSUME_CALLS: CallTable<Calls<Consumer>> = {
  consume: { needs: onTopic("read"), cost: FREE },
};

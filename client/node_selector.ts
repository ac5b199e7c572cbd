/**
 * Selects the node for the next request. All connections of a client share one selector, so a
 * failure detected through HTTP or through the text protocol causes both to fail over.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { Endpoint } from "./addresses.ts";

/** A configured node address and its failure state. */
export interface NodeState extends Endpoint {
  /** Time of the last failed request. Connections that have been idle since then may be broken. */
  failedMs: number;
}

/** Tracks a client's preferred node. `Dispatcher` and `HttpTransport` report failures to it. */
export class NodeSelector {
  readonly #nodes: readonly NodeState[];
  readonly #clock: Clock;
  #preferred = 0;

  constructor(endpoints: readonly Endpoint[], clock: Clock) {
    this.#nodes = endpoints.map((endpoint) => ({ ...endpoint, failedMs: -Infinity }));
    this.#clock = clock;
  }

  /** Number of addresses. */
  get count(): number {
    return this.#nodes.length;
  }

  /** Returns all nodes, starting with the preferred one. */
  candidates(): NodeState[] {
    return [...this.#nodes.slice(this.#preferred), ...this.#nodes.slice(0, this.#preferred)];
  }

  /**
   * Records that a node is unreachable, unresponsive or unavailable. Repeated reports cause only
   * one failover.
   */
  onFailure(node: NodeState): void {
    node.failedMs = this.#clock.nowMs();
    if (node === this.#nodes[this.#preferred]) this.#preferred = (this.#preferred + 1) % this.count;
  }
}

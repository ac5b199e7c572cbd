/**
 * Selects the node for the next request. All connections of a client share one selector, whatever their protocol. So a
 * failure that one of them detects is a failover for all.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { Address } from "../world/network.ts";

/** One of the client's addresses, and what the client knows about the node there. */
export interface KnownNode {
  readonly address: Address;
  /** When a request to it last failed, by the client's clock. Connections that were silent since then are suspect. */
  failedMs: number;
}

/** One per client. */
export class NodeSelector {
  readonly #nodes: readonly KnownNode[];
  readonly #clock: Clock;
  #preferred = 0;

  constructor(addresses: readonly Address[], clock: Clock) {
    this.#nodes = addresses.map((address) => ({ address, failedMs: -Infinity }));
    this.#clock = clock;
  }

  /** Number of addresses. */
  get count(): number {
    return this.#nodes.length;
  }

  /** Returns all nodes in the order in which to try them. */
  candidates(): KnownNode[] {
    return [...this.#nodes.slice(this.#preferred), ...this.#nodes.slice(0, this.#preferred)];
  }

  /** The node is unreachable, silent or unavailable. Many requests may report this: the preference moves only once. */
  onFailure(node: KnownNode): void {
    node.failedMs = this.#clock.nowMs();
    if (node === this.#nodes[this.#preferred]) this.#preferred = (this.#preferred + 1) % this.count;
  }
}

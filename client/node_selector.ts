/**
 * Selects the node for the next request. All connections of a client share one selector, so a
 * failure detected through HTTP or through the text protocol causes both to fail over.
 *
 * A DNS name with several addresses counts as that many nodes. Left to itself, the runtime would
 * always take the first address that accepts TCP, which the kernel also does for a hung process.
 * The name is looked up for each new connection, so the nodes follow changes of its addresses.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { DialAddress } from "../world/network.ts";
import type { Endpoint } from "./addresses.ts";

/** A node and its failure state. The nodes of one name share the object `address`. */
export interface NodeState extends Endpoint {
  /** The node's own address, if its name has several. */
  ip?: string | undefined;
  /** Time of the last failed request. Connections that have been idle since then may be broken. */
  failedMs: number;
}

/** Returns the addresses of a name that stands for several nodes, or else none. Never rejects. */
export type LookUp = (host: string) => Promise<readonly string[]>;

/** Tracks a client's preferred node. `Dispatcher` and `HttpTransport` report failures to it. */
export class NodeSelector {
  /** It never shrinks. A node whose address has gone is left to the runtime's choice. */
  readonly #nodes: NodeState[];
  readonly #clock: Clock;
  readonly #lookUp: LookUp | null;
  #preferred = 0;
  #hasLookedUp = false;
  #firstLookup: Promise<unknown> | null = null;

  constructor(endpoints: readonly Endpoint[], clock: Clock, lookUp: LookUp | null = null) {
    this.#nodes = endpoints.map((endpoint) => ({ ...endpoint, failedMs: -Infinity }));
    this.#clock = clock;
    this.#lookUp = lookUp;
  }

  /** Number of addresses. */
  get count(): number {
    return this.#nodes.length;
  }

  /** Whether the client can't know yet if it has another node. See {@link discover}. */
  get needsDiscovery(): boolean {
    return this.#lookUp !== null && !this.#hasLookedUp && this.count === 1;
  }

  /** Looks up the only name, so that the first request can already fail over. */
  async discover(): Promise<void> {
    this.#firstLookup ??= this.locate(this.#nodes[0]!);
    await this.#firstLookup;
  }

  /** Returns all nodes, starting with the preferred one. */
  candidates(): NodeState[] {
    return [...this.#nodes.slice(this.#preferred), ...this.#nodes.slice(0, this.#preferred)];
  }

  /** Returns the address for a new connection to the node, and updates the nodes of its name. */
  async locate(node: NodeState): Promise<DialAddress> {
    const { address, url } = node;
    const ips = await this.#lookUp?.(address.host) ?? [];
    this.#hasLookedUp = true;
    const known = this.#nodes.filter((each) => each.address === address);
    const added = ips.filter((ip) => !known.some((each) => each.ip === ip));
    for (const each of known) if (!ips.includes(each.ip!)) each.ip = added.shift();
    for (const ip of added) this.#nodes.push({ address, url, ip, failedMs: -Infinity });
    return node.ip === undefined ? address : { ...address, ip: node.ip };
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

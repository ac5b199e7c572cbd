/**
 * Selects the node for the next request. All connections of a client share one selector, so a
 * failure detected through HTTP or through the text protocol causes both to fail over.
 *
 * A DNS name with several addresses counts as that many nodes. Left to itself, the runtime would
 * always take the first address that accepts TCP, which the kernel also does for a hung process.
 * The name is looked up for each new connection, so the nodes follow changes of its addresses.
 *
 * If a name has addresses of both IP versions, the version with more of them gives the nodes, and
 * each node gets one of the others as its fallback. A network may drop all packets of one version,
 * and the client would otherwise wait for each of those addresses in turn.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { DialAddress } from "../../world/network.ts";
import type { Endpoint } from "./addresses.ts";

/** Connections that start within this time of a lookup's end share it, in milliseconds. */
export const LOOKUP_REUSE_MS = 100;

/** A node and its failure state. The nodes of one name share the object `address`. */
export interface NodeState extends Endpoint {
  /** The node's own address, once its name has been looked up. */
  ip?: string | undefined;
  /** Time of the last failed request. Connections that have been idle since then may be broken. */
  failedMs: number;
}

/** Returns the addresses of a name, or none if they are unknown. Never rejects. */
export type LookUp = (host: string) => Promise<readonly string[]>;

/** Tracks a client's preferred node. `Dispatcher` and `HttpTransport` report failures to it. */
export class NodeSelector {
  /** It never shrinks. A node whose address has gone is left to the runtime's choice. */
  readonly #nodes: NodeState[];
  readonly #clock: Clock;
  readonly #lookUp: LookUp | null;
  #preferred = 0;
  #hasLookedUp = false;
  /** The last lookup of each name. */
  readonly #lookups: Map<string, { ips: Promise<readonly string[]>; untilMs: number }> = new Map();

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
    await this.locate(this.#nodes[0]!);
  }

  /** Returns all nodes, starting with the preferred one. */
  candidates(): NodeState[] {
    return [...this.#nodes.slice(this.#preferred), ...this.#nodes.slice(0, this.#preferred)];
  }

  /** Returns the address for a new connection to the node, and updates the nodes of its name. */
  async locate(node: NodeState): Promise<DialAddress> {
    const { address, url } = node;
    const found = this.#lookUp === null ? [] : await this.#sharedLookUp(address.host, this.#lookUp);
    const [ips, others] = splitByVersion(found);
    this.#hasLookedUp = true;
    const known = this.#nodes.filter((each) => each.address === address);
    const added = ips.filter((ip) => !known.some((each) => each.ip === ip));
    for (const each of known) if (!ips.includes(each.ip!)) each.ip = added.shift();
    for (const ip of added) this.#nodes.push({ address, url, ip, failedMs: -Infinity });
    if (node.ip === undefined) return address;
    const pair = [node.ip, others[known.indexOf(node) % others.length]];
    // Keep the resolver's preference, unless all nodes would then try the same address first.
    const [ip, fallbackIp] = others.length > 1 && others[0] === found[0] ? pair.reverse() : pair;
    return { ...address, ip, fallbackIp };
  }

  #sharedLookUp(host: string, lookUp: LookUp): Promise<readonly string[]> {
    const last = this.#lookups.get(host);
    if (last !== undefined && this.#clock.nowMs() < last.untilMs) return last.ips;
    const lookup = { ips: lookUp(host), untilMs: Infinity };
    void lookup.ips.then(() => lookup.untilMs = this.#clock.nowMs() + LOOKUP_REUSE_MS);
    this.#lookups.set(host, lookup);
    return lookup.ips;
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

/**
 * Returns the addresses of the more frequent IP version, or else of the first, and then the others.
 */
function splitByVersion(ips: readonly string[]): [string[], string[]] {
  const isLikeFirst = (ip: string) => ip.includes(":") === ips[0]!.includes(":");
  const first = ips.filter(isLikeFirst);
  const second = ips.filter((ip) => !isLikeFirst(ip));
  return first.length >= second.length ? [first, second] : [second, first];
}

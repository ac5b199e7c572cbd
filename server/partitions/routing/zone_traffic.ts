/**
 * Knows which nodes are in this node's zone, and counts the bytes that reads move between zones.
 *
 * @module
 */

import type { ZoneReadsReport } from "../../../client/report_types.ts";

/** Counts this node's consumer traffic by zone. A node without a zone is in no other zone, so nothing is counted for it. */
export class ZoneTraffic {
  /** The zone of a node, if it has one. */
  readonly zoneOf: (node: number) => string | undefined;
  readonly #nodeId: number;
  readonly #bytes = { same_zone_bytes: 0, cross_zone_bytes: 0, forwarded_bytes: 0 };

  constructor(nodeId: number, zoneOf: (node: number) => string | undefined) {
    this.#nodeId = nodeId;
    this.zoneOf = zoneOf;
  }

  /** The key `zone_reads` of `METRICS`. */
  get report(): ZoneReadsReport {
    return { ...this.#bytes };
  }

  /** Whether the node is known to be in another zone than this one. */
  isRemote(node: number): boolean {
    const own = this.zoneOf(this.#nodeId), other = this.zoneOf(node);
    return own !== undefined && other !== undefined && own !== other;
  }

  /** Counts records that this node has sent to a consumer in the zone `rack`. */
  countSent(rack: string, bytes: number): void {
    const own = this.zoneOf(this.#nodeId);
    if (own === rack) this.#bytes.same_zone_bytes += bytes;
    else if (own !== undefined) this.#bytes.cross_zone_bytes += bytes;
  }

  /** Counts records that this node has read from another node. */
  countReceived(node: number, bytes: number): void {
    if (this.isRemote(node)) this.#bytes.forwarded_bytes += bytes;
  }
}

/**
 * Knows which nodes are in this node's zone, and counts the bytes that reads move between zones.
 *
 * @module
 */

import { counter, defineMetrics, type Metrics } from "../../metrics/mod.ts";

/** Counts this node's consumer traffic by zone. A node without a zone is in no other zone, so nothing is counted for it. */
export class ZoneTraffic {
  /** The zone of a node, if it has one. */
  readonly zoneOf: (node: number) => string | undefined;
  readonly #nodeId: number;
  readonly #bytes = { sameZone: 0, crossZone: 0, forwarded: 0 };
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_consumer_same_zone_bytes_total: counter(
        "Record bytes sent to Kafka consumers whose client.rack is this node's zone.",
        () => this.#bytes.sameZone,
      ),
      walrus_consumer_cross_zone_bytes_total: counter(
        "Record bytes sent to Kafka consumers with another client.rack.",
        () => this.#bytes.crossZone,
      ),
      walrus_forwarded_cross_zone_bytes_total: counter(
        "Record bytes that this node fetched from nodes in other zones, for any consumer.",
        () => this.#bytes.forwarded,
      ),
    }),
  ];

  constructor(nodeId: number, zoneOf: (node: number) => string | undefined) {
    this.#nodeId = nodeId;
    this.zoneOf = zoneOf;
  }

  /** Whether the node is known to be in another zone than this one. */
  isRemote(node: number): boolean {
    const own = this.zoneOf(this.#nodeId), other = this.zoneOf(node);
    return own !== undefined && other !== undefined && own !== other;
  }

  /** Counts records that this node has sent to a consumer in the zone `rack`. */
  countSent(rack: string, bytes: number): void {
    const own = this.zoneOf(this.#nodeId);
    if (own === rack) this.#bytes.sameZone += bytes;
    else if (own !== undefined) this.#bytes.crossZone += bytes;
  }

  /** Counts records that this node has read from another node. */
  countReceived(node: number, bytes: number): void {
    if (this.isRemote(node)) this.#bytes.forwarded += bytes;
  }
}

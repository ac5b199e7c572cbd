/**
 * Tracks the zones of nodes, and counts cross-zone read traffic.
 *
 * @module
 */

import { counter, defineMetrics, type Metrics } from "../../metrics/mod.ts";

/** Counts a node's consumer traffic by zone. Nothing is counted if the node has no zone. */
export class ZoneTraffic {
  /** Returns a node's zone, if it has one. */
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
        "Record bytes sent to Kafka consumers whose client.rack is a different zone.",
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

  /** Whether both nodes have a zone and the zones differ. */
  isRemote(node: number): boolean {
    const own = this.zoneOf(this.#nodeId);
    const other = this.zoneOf(node);
    return own !== undefined && other !== undefined && own !== other;
  }

  /** Counts record bytes sent to a consumer in the zone `rack`. */
  countSent(rack: string, bytes: number): void {
    const own = this.zoneOf(this.#nodeId);
    if (own === rack) this.#bytes.sameZone += bytes;
    else if (own !== undefined) this.#bytes.crossZone += bytes;
  }

  /** Counts record bytes received from another node. */
  countReceived(node: number, bytes: number): void {
    if (this.isRemote(node)) this.#bytes.forwarded += bytes;
  }
}

/**
 * Counts misplaced segments for `check` and the metrics. A segment is misplaced if its replicas
 * share a zone or a host although a better placement exists.
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import type { MetadataState, PartitionInfo } from "../metadata/mod.ts";
import type { Misplacement, Topology } from "../cluster/placement/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";
import { AffectedSegments } from "./unhealthy_partitions.ts";

/**
 * The number of zones, and of replicas, from which a majority can survive the failure of a zone.
 */
const TOLERANT_MIN = 3;

/** Inputs of the count, besides metadata. */
export interface PlacementView {
  topology: () => Topology;
  isLost: (node: number) => boolean;
}

/**
 * Counts the misplaced segments for one report. Lost and draining nodes are not considered as
 * alternatives, so a zone outage does not make segments misplaced.
 */
export class MisplacedSegments {
  readonly counts: Readonly<Record<"zone" | "machine", AffectedSegments>> = {
    zone: new AffectedSegments(),
    machine: new AffectedSegments(),
  };
  /**
   * The open segments that the failure of one zone would take offline, although the cluster has
   * enough zones.
   */
  readonly zoneDependent: AffectedSegments = new AffectedSegments();
  readonly #hasEnoughZones: boolean;
  readonly #topology: Topology;
  readonly #candidates: readonly number[];
  /** Results by replica set. Metadata interns replica sets, so the array works as a key. */
  readonly #cache: Map<readonly number[], Misplacement | null> = new Map();

  constructor({ draining, nodes }: MetadataState, { isLost, topology }: PlacementView) {
    this.#topology = topology();
    const zones = new Set(
      nodes.values().map(({ zone }) => zone).filter((zone) => zone !== undefined),
    );
    this.#hasEnoughZones = zones.size >= TOLERANT_MIN;
    this.#candidates = [...nodes.keys()].filter((id) => !draining.has(id) && !isLost(id));
  }

  /** Counts the partition's segments. With an explicit replica assignment, none is misplaced. */
  add({ assigned, segments }: PartitionInfo, name: string | null = null): void {
    this.zoneDependent.add(name, Number(this.#dependsOnZone(segments.at(-1)!.replicas)));
    if (assigned !== undefined) return;
    let zone = 0;
    let machine = 0;
    for (const { replicas } of segments) {
      const misplacement = this.#misplacementOf(replicas);
      if (misplacement === "zone") zone++;
      else if (misplacement === "machine") machine++;
    }
    this.counts.zone.add(name, zone);
    this.counts.machine.add(name, machine);
  }

  #dependsOnZone(replicas: readonly number[]): boolean {
    const { length } = replicas;
    if (!this.#hasEnoughZones || length < TOLERANT_MIN) return false;
    return length - this.#topology.mostInOneZone(replicas) < majorityOf(length);
  }

  #misplacementOf(replicas: readonly number[]): Misplacement | null {
    let found = this.#cache.get(replicas);
    if (found !== undefined) return found;
    found = this.#topology.misplacement(replicas, this.#candidates);
    this.#cache.set(replicas, found);
    return found;
  }
}

/** Declares the metrics of placement. */
export function placementMetrics(metadata: () => MetadataState, view: PlacementView): Metrics {
  const rows = () => {
    const state = metadata();
    const misplaced = new MisplacedSegments(state, view);
    for (const partition of state.partitions.values()) misplaced.add(partition);
    return Object.entries(misplaced.counts).map(([domain, { segments }]) => ({ domain, segments }));
  };
  return [defineRowMetrics(
    { rows, labels: ["domain"] },
    {
      walrus_misplaced_segments: gauge(
        "Segments whose replicas share a failure domain (zone or machine) although a better placement exists.",
        ({ segments }) => segments,
      ),
    },
  )];
}

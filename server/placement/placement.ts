/**
 * Chooses the leader and the replica set of new segments.
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import type {
  Assignments,
  FirstNodes,
  MetadataState,
  PartitionInfo,
  TopicInfo,
} from "../metadata/mod.ts";
import { isInternal, openSegmentOf } from "../metadata/mod.ts";
import type { Placement } from "../replication/mod.ts";
import { firstLeaders, keptLeader, leaderInTurn } from "./leader_balance.ts";
import type { Liveness } from "./liveness.ts";
import { Topology } from "./topology.ts";

/** The nodes to choose from. */
export interface Candidates {
  /** Nodes that may get new segments, this one included. */
  available: readonly number[];
  /** All nodes of the cluster that aren't drained. */
  all: readonly number[];
  /** Drained nodes that were heard recently. */
  leaving?: readonly number[];
  /** How many replicas the partition wants. */
  replicationFactor: number;
  /** See `PartitionInfo.assigned`. Those that are available come before all others. */
  assigned?: readonly number[] | undefined;
  /** The zone that a node is in, if it is known. Default: none is. */
  zoneOf?: (id: number) => string | undefined;
}

/**
 * The replica set of a segment: its leader, then the nodes after it in the order of ids, available ones first. Of these
 * the first ones are in zones that have the fewest replicas so far.
 *
 * Nodes that are down fill the set up, since a majority of the wanted number, not of fewer, must confirm each entry.
 * They catch up when they return. If the available nodes are no majority, nothing could be committed: then drained nodes
 * are used a little longer.
 */
export function placeReplicas(leader: number, candidates: Candidates): number[] {
  const { available, all, leaving = [], replicationFactor } = candidates;
  const afterLeader = [...all].filter((id) => id !== leader).sort((a, b) => a - b);
  const split = afterLeader.findIndex((id) => id > leader);
  const inTurn = split < 0
    ? afterLeader
    : [...afterLeader.slice(split), ...afterLeader.slice(0, split)];
  const availableOthers = inTurn.filter((id) => available.includes(id));
  const size = Math.min(replicationFactor, 1 + inTurn.length);
  const isMajority = 1 + availableOthers.length >= majorityOf(size);
  const assigned = candidates.assigned?.filter((id) => availableOthers.includes(id)) ?? [];
  const chosen = [leader, ...assigned].slice(0, replicationFactor);
  for (
    const nodes of [
      availableOthers.filter((id) => !assigned.includes(id)),
      isMajority ? [] : leaving.filter((id) => id !== leader),
      inTurn.filter((id) => !available.includes(id)),
    ]
  ) chooseFrom(nodes, chosen, candidates);
  return chosen;
}

/** Adds nodes until there are enough: always the first one whose zone has the fewest of those that are chosen. */
function chooseFrom(
  nodes: readonly number[],
  chosen: number[],
  { replicationFactor, zoneOf = () => undefined }: Candidates,
): void {
  const left = [...nodes];
  const neighbours = (id: number) => {
    const zone = zoneOf(id);
    return zone === undefined ? 0 : chosen.filter((other) => zoneOf(other) === zone).length;
  };
  while (left.length > 0 && chosen.length < replicationFactor) {
    const counts = left.map(neighbours);
    chosen.push(...left.splice(counts.indexOf(Math.min(...counts)), 1));
  }
}

/** One per node. */
export class Placer {
  readonly #metadata: () => MetadataState;
  readonly #liveness: Pick<Liveness, "isLive" | "availableNodes">;

  constructor(
    metadata: () => MetadataState,
    liveness: Pick<Liveness, "isLive" | "availableNodes">,
  ) {
    this.#metadata = metadata;
    this.#liveness = liveness;
  }

  /** The zones, machines and volumes of the nodes now. Get it once for many segments. */
  topology(): Topology {
    return new Topology(this.#metadata().nodes.values());
  }

  /** Chooses the nodes for the first segments of new partitions. `topic`: the one that they are added to. */
  placeFirst(
    { assigned: all, partitions, replicationFactor, topic }: {
      assigned?: Assignments | undefined;
      partitions: number;
      replicationFactor: number;
      topic?: TopicInfo | undefined;
    },
  ): FirstNodes[] {
    const { partitions: { size: turn } } = this.#metadata();
    const available = this.#liveness.availableNodes();
    // Partitions with the same leader have the same nodes.
    const byLeader = new Map<number, Placement>();
    return firstLeaders(partitions, { available, leads: topic?.leads, turn }).map((leader, i) => {
      const assigned = all?.[i];
      if (assigned !== undefined) {
        const first = assigned.find((id) => available.includes(id)) ?? leader;
        return { ...this.#place(first, { assigned, available, replicationFactor }), assigned };
      }
      const placement = byLeader.get(leader) ??
        this.#place(leader, { available, replicationFactor });
      byLeader.set(leader, placement);
      return placement;
    });
  }

  /**
   * Chooses the nodes for the segment after the partition's open one. `leader` is to lead it, if that node is still
   * available.
   */
  placeNext(partition: PartitionInfo, leader: number | null = null): Placement {
    const available = this.#liveness.availableNodes();
    if (leader === null || !available.includes(leader)) {
      return this.#placeNext(partition, { available, leaders: available });
    }
    const { assigned, topic: { replicationFactor } } = partition;
    return this.#place(leader, { assigned, available, replicationFactor });
  }

  /**
   * Does the same for partitions that are recovered, many of them at one moment: it looks at the nodes only once. ⛔ Another
   * node leads next, if there is one. The present leader may be alive, but its disk doesn't answer: it would give the
   * partition up again, and get it back, without end.
   */
  placeMany(): (partition: PartitionInfo) => Placement {
    const available = this.#liveness.availableNodes();
    const known = new Map<string, Placement>();
    return (partition) => {
      const { leader } = openSegmentOf(partition);
      const others = available.filter((id) => id !== leader);
      const leaders = others.length > 0 ? others : available;
      return this.#placeNext(partition, { available, leaders, known });
    };
  }

  /** `leaders`: the available nodes that may lead. `known`: what was chosen before, by leader and replication factor. */
  #placeNext(
    partition: PartitionInfo,
    { available, known, leaders }: {
      available: readonly number[];
      leaders: readonly number[];
      known?: Map<string, Placement>;
    },
  ): Placement {
    const { leads, queues } = this.#metadata();
    const { assigned, topic: { partitions, replicationFactor } } = partition;
    const { leader: current } = openSegmentOf(partition);
    // Such a leader knows more than what is in the log: the members of groups, or who has taken which message.
    const knowsMore = isInternal(partition.name) || queues.of(partition.topic.name).size > 0;
    const leader = knowsMore && leaders.includes(current)
      ? current
      : assigned?.find((id) => leaders.includes(id)) ??
        (partitions.length > 1
          ? keptLeader(partition, leaders)
          : leaderInTurn(current, { available: leaders, leads }));
    const key = `${leader} ${replicationFactor} ${assigned}`;
    const placement = known?.get(key) ??
      this.#place(leader, { assigned, available, replicationFactor });
    known?.set(key, placement);
    return placement;
  }

  #place(
    leader: number,
    wanted: Pick<Candidates, "assigned" | "available" | "replicationFactor">,
  ): Placement {
    const { nodes, draining } = this.#metadata();
    const all = [...nodes.keys()].filter((id) => !draining.has(id));
    const leaving = [...draining].filter((id) => this.#liveness.isLive(id));
    const zoneOf = (id: number) => nodes.get(id)?.zone;
    return { leader, replicas: placeReplicas(leader, { ...wanted, all, leaving, zoneOf }) };
  }
}

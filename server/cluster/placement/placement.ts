/**
 * Chooses the leader and the replica set of new segments.
 *
 * @module
 */

import { majorityOf } from "../../../raft/mod.ts";
import type {
  Assignments,
  FirstNodes,
  MetadataState,
  PartitionInfo,
  TopicInfo,
} from "../../metadata/mod.ts";
import { isInternal, openSegmentOf } from "../../metadata/mod.ts";
import type { Placement } from "../../replication/mod.ts";
import { firstLeaders, leaderInTurn, stickyLeader } from "./leader_balance.ts";
import type { Liveness } from "./liveness.ts";
import { type SegmentKey, Topology } from "./topology.ts";
import type { Volumes } from "./volumes.ts";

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
  /** Default: the nodes share no zone or machine, and have equal volumes. */
  topology?: Topology;
}

/**
 * The replica set of a segment: its leader, then the available nodes that `Topology` chooses. Three live nodes are worth
 * more than three zones.
 *
 * Nodes that are down fill the set up, since a majority of the wanted number, not of fewer, must confirm each entry.
 * They catch up when they return. If the available nodes are no majority, nothing could be committed: then drained nodes
 * are used a little longer.
 */
export function placeReplicas(
  leader: number,
  candidates: Candidates,
  key: SegmentKey = { partition: "", segment: leader },
): number[] {
  const { available, all, leaving = [], replicationFactor, topology = new Topology([]) } =
    candidates;
  const others = all.filter((id) => id !== leader);
  const availableOthers = others.filter((id) => available.includes(id));
  const size = Math.min(replicationFactor, 1 + others.length);
  const isMajority = 1 + availableOthers.length >= majorityOf(size);
  const assigned = candidates.assigned?.filter((id) => availableOthers.includes(id)) ?? [];
  const chosen = [leader, ...assigned].slice(0, replicationFactor);
  const addFrom = (nodes: readonly number[]) => {
    const left = nodes.filter((id) => !chosen.includes(id));
    const count = replicationFactor - chosen.length;
    const added = left.length <= count
      ? left
      : topology.choose(key, { staying: chosen, candidates: left, count });
    // One order for equal sets, so that metadata can share their arrays: by id, beginning after the leader.
    chosen.push(...added.sort((a, b) => Number(a < leader) - Number(b < leader) || a - b));
  };
  addFrom(availableOthers);
  if (!isMajority) addFrom(leaving);
  if (chosen.length < replicationFactor) addFrom(others);
  return chosen;
}

/** The nodes at one moment. */
type Nodes = Required<Pick<Candidates, "all" | "available" | "leaving" | "topology">>;

/** What a placer reads. */
export interface PlacerParts {
  metadata: () => MetadataState;
  liveness: Pick<Liveness, "isLive" | "availableNodes">;
  volumes: Pick<Volumes, "of">;
}

/** Chooses the nodes of new segments, for topic creation, rollovers and recoveries. It keeps no state. */
export class Placer {
  readonly #parts: PlacerParts;

  constructor(parts: PlacerParts) {
    this.#parts = parts;
  }

  /** The zones, machines and volumes of the nodes now. Get it once for many segments. */
  topology(): Topology {
    const { metadata, volumes } = this.#parts;
    return new Topology(metadata().nodes.values(), (id) => volumes.of(id));
  }

  /**
   * Chooses the nodes for the first segments of new partitions. `name`: that of their topic. `topic`: the topic, if it
   * exists.
   */
  placeFirst(
    { assigned: all, name, partitions, replicationFactor, topic }: {
      assigned?: Assignments | undefined;
      name: string;
      partitions: number;
      replicationFactor: number;
      topic?: TopicInfo | undefined;
    },
  ): FirstNodes[] {
    const { partitions: { size: turn } } = this.#parts.metadata();
    const nodes = this.#nodes();
    const available = nodes.topology.leadersAmong(nodes.available);
    const firstIndex = topic?.partitions.length ?? 0;
    return firstLeaders(partitions, { available, leads: topic?.leads, turn }).map((inTurn, i) => {
      const assigned = all?.[i];
      const leader = assigned?.find((id) => nodes.available.includes(id)) ?? inTurn;
      const key = { partition: `${name}/${firstIndex + i}`, segment: 0 };
      const replicas = placeReplicas(leader, { ...nodes, assigned, replicationFactor }, key);
      return assigned === undefined ? { leader, replicas } : { leader, replicas, assigned };
    });
  }

  /**
   * Chooses the nodes for the segment after the partition's open one. `leader` is to lead it, if that node is still
   * available.
   */
  placeNext(partition: PartitionInfo, leader: number | null = null): Placement {
    const nodes = this.#nodes();
    const isWanted = leader !== null && nodes.available.includes(leader);
    const next = isWanted ? leader : this.#nextLeader(partition, nodes);
    return placeAfter(partition, { leader: next, nodes });
  }

  /**
   * Does the same for partitions that are recovered, many of them at one moment: it looks at the nodes only once. ⛔ Another
   * node leads next, if there is one. The present leader may be alive, but its disk doesn't answer: it would give the
   * partition up again, and get it back, without end.
   */
  placeMany(): (partition: PartitionInfo) => Placement {
    const nodes = this.#nodes();
    const { available, topology } = nodes;
    return (partition) => {
      const { leader } = openSegmentOf(partition);
      const others = available.filter((id) => id !== leader);
      const leaders = others.length > 0 ? others : available;
      const next = this.#nextLeader(partition, { available: leaders, topology });
      return placeAfter(partition, { leader: next, nodes });
    };
  }

  /** `available`: the nodes to choose from. */
  #nextLeader(
    partition: PartitionInfo,
    { available, topology }: Pick<Nodes, "available" | "topology">,
  ): number {
    const { leads, queues } = this.#parts.metadata();
    const { assigned, topic: { partitions } } = partition;
    const { leader: current } = openSegmentOf(partition);
    // A client's assignment counts more than free space.
    const leaders = assigned === undefined ? topology.leadersAmong(available) : available;
    // Such a leader knows more than what is in the log: the members of groups, or who has taken which message.
    const knowsMore = isInternal(partition.name) || queues.of(partition.topic.name).size > 0;
    if (knowsMore && leaders.includes(current)) return current;
    return assigned?.find((id) => leaders.includes(id)) ??
      (partitions.length > 1
        ? stickyLeader(partition, leaders)
        : leaderInTurn(current, { available: leaders, leads }));
  }

  #nodes(): Nodes {
    const { liveness, metadata } = this.#parts;
    const { nodes, draining } = metadata();
    return {
      all: [...nodes.keys()].filter((id) => !draining.has(id)),
      available: liveness.availableNodes(),
      leaving: [...draining].filter((id) => liveness.isLive(id)),
      topology: this.topology(),
    };
  }
}

/** The hash includes the segment's number. So a topic with one partition spreads over all nodes, too. */
function placeAfter(
  partition: PartitionInfo,
  { leader, nodes }: { leader: number; nodes: Nodes },
): Placement {
  const { assigned, name, topic: { replicationFactor } } = partition;
  const key = { partition: name, segment: openSegmentOf(partition).number + 1 };
  return {
    leader,
    replicas: placeReplicas(leader, { ...nodes, assigned, replicationFactor }, key),
  };
}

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
import type { Placement, Succession } from "../../replication/mod.ts";
import { firstLeaders, rotatingLeader, stickyLeader } from "./leader_balance.ts";
import type { Liveness } from "./liveness.ts";
import { type SegmentKey, Topology } from "./topology.ts";
import type { Volumes } from "./volumes.ts";

/** The nodes to choose from. */
export interface Candidates {
  /** Nodes that accept new segments, including this one. */
  available: readonly number[];
  /** See `Liveness.storingNodes`. */
  storing?: readonly number[];
  /** All nodes of the cluster that are not draining. */
  all: readonly number[];
  /** Draining nodes that are live. */
  leaving?: readonly number[];
  /** The partition's target number of replicas. */
  replicationFactor: number;
  /** See `PartitionInfo.assigned`. Available nodes in this list are preferred over all others. */
  assigned?: readonly number[] | undefined;
  /** Default: the nodes share no zone or host, and have equal volumes. */
  topology?: Topology;
}

/**
 * Returns the replica set of a segment: the leader, then the available nodes that `Topology`
 * chooses. Availability takes priority over zone diversity.
 *
 * Nodes that are down complete the set, because the write quorum must be a majority of the full
 * replication factor. They catch up when they return. If the available nodes cannot form that
 * majority, draining nodes are used first, so that appends can still commit.
 *
 * ⛔ Avoiding an impaired (slow or faulty) node must not make the segment vulnerable to the failure
 * of one zone. So an impaired node is included if that spreads the replicas over the zones better,
 * provided that the available nodes are still a majority of the set.
 */
export function placeReplicas(
  leader: number,
  candidates: Candidates,
  key: SegmentKey = { partition: "", segment: leader },
): number[] {
  const { available, topology, storing = [] } = candidates;
  let replicas = placeOnAvailable(leader, candidates, key);
  if (topology === undefined || storing.length <= available.length) return replicas;
  let allowed = available;
  for (const id of storing.filter((each) => !available.includes(each))) {
    const wider = placeOnAvailable(leader, { ...candidates, available: [...allowed, id] }, key);
    const hasQuorum =
      wider.filter((each) => available.includes(each)).length >= majorityOf(wider.length);
    if (!hasQuorum || topology.mostInOneZone(wider) >= topology.mostInOneZone(replicas)) continue;
    replicas = wider;
    allowed = [...allowed, id];
  }
  return replicas;
}

function placeOnAvailable(leader: number, candidates: Candidates, key: SegmentKey): number[] {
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
    // Use a canonical order (by id, starting after the leader), so that metadata can share the
    // arrays of equal sets.
    chosen.push(...added.sort((a, b) => Number(a < leader) - Number(b < leader) || a - b));
  };
  addFrom(availableOthers);
  if (!isMajority) addFrom(leaving);
  if (chosen.length < replicationFactor) addFrom(others);
  return chosen;
}

/** A snapshot of the candidate nodes. */
type Nodes =
  & Required<Pick<Candidates, "all" | "available" | "leaving" | "topology" | "storing">>
  & {
    /** See `Liveness.leaderNodes`. */
    healthy: readonly number[];
  };

/** Dependencies of {@link Placer}. */
export interface PlacerDeps {
  metadata: () => MetadataState;
  liveness: Pick<Liveness, "isLive" | "availableNodes" | "leaderNodes" | "storingNodes">;
  volumes: Pick<Volumes, "of">;
}

/** Chooses the nodes of new segments, for topic creation, rollovers and recoveries. */
export class Placer {
  readonly #deps: PlacerDeps;
  /** The last call of {@link placeFirst}. `size` is the cluster's partition count at that time. */
  #last = { name: "", size: 0, turn: 0, partitions: 0 };

  constructor(deps: PlacerDeps) {
    this.#deps = deps;
  }

  /**
   * Returns a snapshot of the nodes' zones, hosts and volumes. Reuse it when placing many segments.
   */
  topology(): Topology {
    const { metadata, volumes } = this.#deps;
    return new Topology(metadata().nodes.values(), (id) => volumes.of(id));
  }

  /**
   * Chooses the nodes for the first segments of new partitions. `name` is the topic name. `topic`
   * is set if the topic already exists.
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
    // Topics that are created at once see the same size, and must not all get the same leader.
    const { size } = this.#deps.metadata().partitions;
    const last = this.#last;
    const turn = size === last.size && name !== last.name ? last.turn + last.partitions : size;
    this.#last = { name, size, turn, partitions };
    const nodes = this.#nodes();
    const { healthy } = nodes;
    const available = nodes.topology.leadersAmong(healthy);
    const firstIndex = topic?.partitions.length ?? 0;
    return firstLeaders(partitions, { available, leads: topic?.leads, turn }).map((fallback, i) => {
      const assigned = all?.[i];
      const leader = assigned?.find((id) => healthy.includes(id)) ?? fallback;
      const key = { partition: `${name}/${firstIndex + i}`, segment: 0 };
      const replicas = placeReplicas(leader, { ...nodes, assigned, replicationFactor }, key);
      return assigned === undefined ? { leader, replicas } : { leader, replicas, assigned };
    });
  }

  /** Chooses the nodes for the partition's next segment. */
  placeNext(
    partition: PartitionInfo,
    { leader = null, leadership = "keep" }: Succession = {},
  ): Placement {
    const nodes = this.#nodes();
    if (leader !== null && nodes.healthy.includes(leader)) {
      return this.#placeAfter(partition, { leader, nodes, advertised: [] });
    }
    if (leadership === "leave") return this.#placeElsewhere(partition, nodes);
    const { advertisedLeader, topic } = partition;
    const isSingle = topic.partitions.length === 1;
    if (leadership === "return") {
      const leaders = nodes.topology.leadersAmong(nodes.healthy);
      const next = leaders.find((id) => id === advertisedLeader) ??
        this.#nextLeader(partition, { ...nodes, mayStay: true });
      return this.#placeAfter(partition, { leader: next, nodes, advertised: [] });
    }
    const mayStay = leadership === "keep" || !isSingle;
    const next = this.#nextLeader(partition, { ...nodes, mayStay });
    const advertised = [advertisedLeader];
    if (leadership === "rotate" && isSingle) advertised.push(openSegmentOf(partition).leader);
    return this.#placeAfter(partition, { leader: next, nodes, advertised });
  }

  /**
   * Returns a function that places the next segments of many recovering partitions, from one
   * snapshot of the nodes. It chooses a different leader if possible. The current leader may be
   * live with a stalled disk, and would otherwise lose and regain the partition indefinitely.
   */
  placeMany(): (partition: PartitionInfo) => Placement {
    const nodes = this.#nodes();
    return (partition) => this.#placeElsewhere(partition, nodes);
  }

  /** Places the next segment under another leader, if there is a healthy one. */
  #placeElsewhere(partition: PartitionInfo, nodes: Nodes): Placement {
    const { leader } = openSegmentOf(partition);
    const others = nodes.healthy.filter((id) => id !== leader);
    const healthy = others.length > 0 ? others : nodes.healthy;
    const next = this.#nextLeader(partition, { ...nodes, healthy, mayStay: false });
    const advertised = [partition.advertisedLeader].filter((id) => id !== leader);
    return this.#placeAfter(partition, { leader: next, nodes, advertised });
  }

  /** Chooses the partition's next leader from `healthy`. */
  #nextLeader(
    partition: PartitionInfo,
    { healthy, mayStay, topology }: Pick<Nodes, "healthy" | "topology"> & {
      mayStay: boolean;
    },
  ): number {
    const { leads, queues } = this.#deps.metadata();
    const { assigned, topic: { partitions } } = partition;
    const { leader: current } = openSegmentOf(partition);
    // An explicit assignment takes priority over free space.
    const leaders = assigned === undefined ? topology.leadersAmong(healthy) : healthy;
    // Keep a leader that has state outside the log: group members, or the leases of queue messages.
    const hasLeaderState = isInternal(partition.name) || queues.of(partition.topic.name).size > 0;
    if (hasLeaderState && leaders.includes(current)) return current;
    const preferred = assigned?.find((id) => leaders.includes(id));
    if (preferred !== undefined) return preferred;
    if (mayStay && leaders.includes(current)) {
      return leaders.find((id) => id === partition.advertisedLeader) ?? current;
    }
    return partitions.length > 1
      ? stickyLeader(partition, leaders)
      : rotatingLeader(current, { available: leaders, leads });
  }

  /**
   * Places the next segment. The hash includes the segment number, so even one partition spreads
   * over all nodes.
   */
  #placeAfter(
    partition: PartitionInfo,
    { advertised, leader, nodes }: {
      /**
       * Candidates for the advertised leader. The first healthy one is chosen, or else `leader`.
       */
      advertised: readonly (number | undefined)[];
      leader: number;
      nodes: Nodes;
    },
  ): Placement {
    const { assigned, name, topic: { replicationFactor } } = partition;
    const open = openSegmentOf(partition);
    const key = { partition: name, segment: open.number + 1 };
    const replicas = placeReplicas(leader, { ...nodes, assigned, replicationFactor }, key);
    const { healthy } = nodes;
    const advertisedLeader = advertised.find((id) => id !== undefined && healthy.includes(id)) ??
      leader;
    if (advertisedLeader === leader || assigned !== undefined) return { leader, replicas };
    return { leader, replicas, advertisedLeader };
  }

  #nodes(): Nodes {
    const { liveness, metadata } = this.#deps;
    const { nodes, draining } = metadata();
    return {
      all: [...nodes.keys()].filter((id) => !draining.has(id)),
      available: liveness.availableNodes(),
      storing: liveness.storingNodes(),
      healthy: liveness.leaderNodes(),
      leaving: [...draining].filter((id) => liveness.isLive(id)),
      topology: this.topology(),
    };
  }
}

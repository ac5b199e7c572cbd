/**
 * Ranks nodes as locations for a segment's replicas. Placement, repair, `check` and the alerts all
 * use it. Pure.
 *
 * The rules, in order of priority, prefer a node that:
 *
 * 1. shares its host with fewer of the other replicas,
 * 2. shares its zone with fewer of the other replicas,
 * 3. is not low on space,
 * 4. ranks higher in a rendezvous hash of segment and node, weighted by volume size.
 *
 * A replica set is *misplaced* if moving a replica would improve it by rules 1 to 3. Rule 4 only
 * breaks ties. The hash spreads the load regardless of the node ids.
 *
 * @module
 */

import { wrapU32 } from "../../../world/mod.ts";

/** A node is low on space if less than this fraction of its volume is free. */
export const FREE_RATIO_MIN = 0.1;

/** The file system of a node's data directory. */
export interface Volume {
  readonly sizeBytes: number;
  /** Free space, including the unused space inside the log store's files. */
  readonly freeBytes: number;
}

/** Where a node runs. */
export interface NodeLocation {
  readonly id: number;
  /** Default: the node's host is its own zone. */
  readonly zone?: string | undefined;
  /**
   * The host name, from `--machine`. Equal names in different zones are different hosts. Default:
   * its own host.
   */
  readonly machine?: string | undefined;
}

/** Identifies the segment being placed. It is the key of the rendezvous hash. */
export interface SegmentKey {
  readonly partition: string;
  readonly segment: number;
}

/**
 * Why a replica set is misplaced: replicas share a zone or host unnecessarily, or one is on a
 * nearly full node.
 */
export type Misplacement = "zone" | "machine" | "space";

/** A node's failure domains, as numbers, and its volume. */
interface Site {
  readonly zone: number;
  readonly host: number;
  /** Whether the node has `--zone`. */
  readonly hasZone: boolean;
  readonly volume: Volume | undefined;
}

/** Cost weights of rules 1 to 3. Each outweighs any sum of the lower weights over a replica set. */
const COST = { host: 2 ** 20, zone: 2 ** 8, space: 1 } as const;

/** A snapshot of the nodes' zones, hosts and volumes. It does not include liveness. */
export class Topology {
  readonly #sites: Map<number, Site> = new Map();
  /** The weight of a node whose volume is unknown: the mean of the known sizes. */
  readonly #defaultWeight: number;

  /**
   * `volumeOf` returns `undefined` for a node that has not reported its volume. Such a node is not
   * low on space.
   */
  constructor(
    nodes: Iterable<NodeLocation>,
    volumeOf: (node: number) => Volume | undefined = () => undefined,
  ) {
    const numbers = new Map<string, number>();
    const numberOf = (name: string) => numbers.getOrInsert(name, numbers.size);
    let sumBytes = 0;
    let reported = 0;
    for (const { id, machine: name, zone } of nodes) {
      // Zone names cannot contain a slash, so these keys do not collide with them.
      const host = numberOf(name === undefined ? `/${id}` : `${zone ?? ""}//${name}`);
      const hasZone = zone !== undefined;
      const volume = volumeOf(id);
      this.#sites.set(id, { host, zone: hasZone ? numberOf(zone) : host, hasZone, volume });
      sumBytes += volume?.sizeBytes ?? 0;
      if (volume !== undefined) reported++;
    }
    this.#defaultWeight = reported === 0 ? 1 : sumBytes / reported;
  }

  /** The node's volume; `undefined` if it is unknown. */
  volumeOf(node: number): Volume | undefined {
    return this.#sites.get(node)?.volume;
  }

  /**
   * Returns the free fraction of the node's volume after adding `moreBytes`. An unknown volume
   * counts as empty.
   */
  freeRatioOf(node: number, moreBytes = 0): number {
    const volume = this.volumeOf(node);
    return volume === undefined ? 1 : (volume.freeBytes - moreBytes) / volume.sizeBytes;
  }

  /** Whether less than {@link FREE_RATIO_MIN} of the node's volume is free. */
  isLowOnSpace(node: number): boolean {
    return this.freeRatioOf(node) < FREE_RATIO_MIN;
  }

  /** Returns a numeric id of the node's zone. */
  zoneOf(node: number): number {
    return this.#siteOf(node).zone;
  }

  /** Returns how many of the replicas the failure of one zone can take. */
  mostInOneZone(replicas: readonly number[]): number {
    return Math.max(0, ...replicas.map((id) => this.#countInZone(id, replicas)));
  }

  /** Returns a numeric id of the node's host. */
  hostOf(node: number): number {
    return this.#siteOf(node).host;
  }

  /**
   * Returns the nodes eligible to lead: those with at least `freeRatioMin` free. If fewer than half
   * qualify, all are eligible. Without this exception, a node added to a nearly full cluster would
   * receive all client traffic.
   */
  leadersAmong(nodes: readonly number[], freeRatioMin: number = FREE_RATIO_MIN): readonly number[] {
    const withSpace = nodes.filter((id) => this.freeRatioOf(id) >= freeRatioMin);
    return 2 * withSpace.length >= nodes.length ? withSpace : nodes;
  }

  /**
   * Chooses the best `count` candidates to add to the remaining replicas, best first. Each choice
   * takes the earlier ones into account. Returns fewer nodes if there are too few candidates.
   */
  choose(
    key: SegmentKey,
    { candidates, count, staying }: {
      staying: readonly number[];
      candidates: readonly number[];
      count: number;
    },
  ): number[] {
    const replicas = [...staying];
    while (replicas.length < staying.length + count) {
      const [best] = this.targets(key, { staying: replicas, candidates });
      if (best === undefined) break;
      replicas.push(best);
    }
    return replicas.slice(staying.length);
  }

  /**
   * Ranks all candidates for one additional replica, best first. Retries use the lower-ranked ones.
   */
  targets(
    key: SegmentKey,
    { candidates, staying }: { staying: readonly number[]; candidates: readonly number[] },
  ): number[] {
    const hash = hashOf(key);
    return candidates.filter((id) => !staying.includes(id))
      .map((id) => ({ id, cost: this.#costOf(id, staying), rank: this.#rankOf(id, hash) }))
      .sort((a, b) => a.cost - b.cost || a.rank - b.rank)
      .map(({ id }) => id);
  }

  /**
   * Returns the replica to drop from a set that has too many. It prefers one that shares its host
   * with other replicas, then one that shares its zone, then one on a node that is low on space.
   * Ties go to the fullest volume, and then to a hash of the segment (rule Z1 in
   * docs/internals/placement.md).
   */
  surplus(key: SegmentKey, replicas: readonly number[]): number | undefined {
    const hash = hashOf(key);
    return replicas.toSorted((a, b) =>
      this.#costOf(b, replicas) - this.#costOf(a, replicas) ||
      this.freeRatioOf(a) - this.freeRatioOf(b) ||
      this.#rankOf(b, hash) - this.#rankOf(a, hash)
    )[0];
  }

  /** Whether moving the replica on `from` to `to` preserves the spread across zones and hosts. */
  keepsSpread(replicas: readonly number[], { from, to }: { from: number; to: number }): boolean {
    const others = replicas.filter((id) => id !== from);
    return this.#crowdingOf(to, others) <= this.#crowdingOf(from, others);
  }

  /**
   * Returns what moving one replica to one of `candidates` would improve: the spread over zones,
   * the spread over hosts, or free space. Returns `null` if no move would help. The result is the
   * same for all segments with this replica set, so callers can cache it.
   */
  misplacement(replicas: readonly number[], candidates: readonly number[]): Misplacement | null {
    let found: Misplacement | null = null;
    for (const from of replicas) {
      const cost = this.#costOf(from, replicas);
      if (cost === 0) continue;
      const others = replicas.filter((id) => id !== from);
      for (const to of candidates) {
        if (replicas.includes(to) || this.#costOf(to, others) >= cost) continue;
        const hasFewerInZone = this.#countInZone(to, others) < this.#countInZone(from, others);
        if (hasFewerInZone && this.#siteOf(from).hasZone) return "zone";
        if (this.#crowdingOf(to, others) < this.#crowdingOf(from, others)) found = "machine";
        else found ??= "space";
      }
    }
    return found;
  }

  /**
   * Returns the move of one replica that best improves the set by the rules on hosts, zones and
   * space, or `null` if the set is not misplaced.
   */
  bestMove(
    key: SegmentKey,
    { candidates, replicas }: { replicas: readonly number[]; candidates: readonly number[] },
  ): { from: number; to: number } | null {
    const outside = candidates.filter((id) => !replicas.includes(id));
    let best = null;
    let bestGain = 0;
    for (const from of replicas) {
      const staying = replicas.filter((id) => id !== from);
      const [to] = this.targets(key, { staying, candidates: outside });
      if (to === undefined) return null;
      const gain = this.#costOf(from, staying) - this.#costOf(to, staying);
      if (gain <= bestGain) continue;
      best = { from, to };
      bestGain = gain;
    }
    return best;
  }

  /** Whether `replicas` is a better set than `other` by rules 1 to 3. Both have the same size. */
  isBetter(replicas: readonly number[], other: readonly number[]): boolean {
    const sumOf = (set: readonly number[]) =>
      set.reduce((sum, id, i) => sum + this.#costOf(id, set.slice(0, i)), 0);
    return sumOf(replicas) < sumOf(other);
  }

  /** The cost of a replica on the node by rules 1 to 3. `replicas` may include the node. */
  #costOf(node: number, replicas: readonly number[]): number {
    return this.#crowdingOf(node, replicas) + (this.isLowOnSpace(node) ? COST.space : 0);
  }

  /** The cost of a replica on the node by rules 1 and 2 only. */
  #crowdingOf(node: number, replicas: readonly number[]): number {
    const { host, zone } = this.#siteOf(node);
    let cost = 0;
    for (const id of replicas) {
      if (id === node) continue;
      const other = this.#siteOf(id);
      if (other.host === host) cost += COST.host;
      if (other.zone === zone) cost += COST.zone;
    }
    return cost;
  }

  #countInZone(node: number, others: readonly number[]): number {
    const { zone } = this.#siteOf(node);
    return others.filter((id) => this.#siteOf(id).zone === zone).length;
  }

  /**
   * Returns a node's score in rendezvous hashing, where the lowest score wins. The scores are
   * exponentially distributed with the node's weight as the rate, so each node wins in proportion
   * to its weight.
   */
  #rankOf(node: number, hash: number): number {
    const uniform = (fmix32(hash ^ fmix32(node)) + 0.5) / 2 ** 32;
    return -Math.log(uniform) / (this.volumeOf(node)?.sizeBytes ?? this.#defaultWeight);
  }

  /**
   * A removed node may still be in a replica set. It is treated as having its own zone and host.
   */
  #siteOf(node: number): Site {
    return this.#sites.get(node) ??
      { zone: -1 - node, host: -1 - node, hasZone: false, volume: undefined };
  }
}

/** Returns a 32-bit hash: FNV-1a of the partition name, mixed with the segment number. */
function hashOf({ partition, segment }: SegmentKey): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < partition.length; i++) {
    hash = Math.imul(hash ^ partition.charCodeAt(i), 0x01000193);
  }
  return fmix32(fmix32(hash) + segment);
}

/** The finalizer of MurmurHash3: each bit of the input changes about half of the output. */
function fmix32(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return wrapU32(hash ^ (hash >>> 16));
}

/**
 * Says on which nodes a segment belongs. Placement, repair, `check` and the alerts all ask here. Pure.
 *
 * A node is a better place for a replica than another node if, in this order:
 *
 * 1. its machine has fewer of the other replicas,
 * 2. its zone has fewer of the other replicas,
 * 3. it isn't low on space, and the other node is,
 * 4. it ranks higher in a rendezvous hash of segment and node, weighted by the size of its volume.
 *
 * Only 1 to 3 make a replica set misplaced. The hash spreads the load, however the nodes are numbered.
 *
 * @module
 */

import { wrapU32 } from "../../../world/mod.ts";

/** A node is low on space if less than this share of its volume is free. */
export const FREE_SHARE_MIN = 0.1;

/** The file system of a node's data directory. */
export interface Volume {
  readonly sizeBytes: number;
  /** Includes the unused space inside the store's files. */
  readonly freeBytes: number;
}

/** Where a node runs. */
export interface NodeLocation {
  readonly id: number;
  /** Default: the node's machine is a zone of its own. */
  readonly zone?: string | undefined;
  /** Nodes in different zones never share a machine, whatever its name. Default: the node has a machine of its own. */
  readonly machine?: string | undefined;
}

/** The segment that nodes are chosen for. It is the key of the hash. */
export interface SegmentKey {
  readonly partition: string;
  readonly segment: number;
}

/** Why a replica set is misplaced: replicas share a zone or a machine needlessly, or one is on a nearly full node. */
export type Misplacement = "zone" | "machine" | "space";

/** A node's failure domains, as numbers, and its volume. */
interface Site {
  readonly zone: number;
  readonly machine: number;
  /** Whether the node has `--zone`. */
  readonly hasZone: boolean;
  readonly volume: Volume | undefined;
}

/** The costs of rules 1 to 3. Each outweighs any sum of the later ones over a replica set. */
const COST = { machine: 2 ** 20, zone: 2 ** 8, space: 1 } as const;

/** The nodes of a cluster at one moment: their zones, machines and volumes. It knows nothing about liveness. */
export class Topology {
  readonly #sites: Map<number, Site> = new Map();
  /** The weight of a node whose volume is unknown: the mean of the known sizes. */
  readonly #defaultWeight: number;

  /** `volumeOf`: `undefined` if the node hasn't reported its volume. Such a node isn't low on space. */
  constructor(
    nodes: Iterable<NodeLocation>,
    volumeOf: (node: number) => Volume | undefined = () => undefined,
  ) {
    const numbers = new Map<string, number>();
    const numberOf = (name: string) =>
      numbers.get(name) ?? numbers.set(name, numbers.size).size - 1;
    let sumBytes = 0, known = 0;
    for (const { id, machine: name, zone } of nodes) {
      // No zone has a slash in its name.
      const machine = numberOf(name === undefined ? `/${id}` : `${zone ?? ""}//${name}`);
      const hasZone = zone !== undefined;
      const volume = volumeOf(id);
      this.#sites.set(id, { machine, zone: hasZone ? numberOf(zone) : machine, hasZone, volume });
      sumBytes += volume?.sizeBytes ?? 0;
      if (volume !== undefined) known++;
    }
    this.#defaultWeight = known === 0 ? 1 : sumBytes / known;
  }

  /** The node's volume; `undefined` if it is unknown. */
  volumeOf(node: number): Volume | undefined {
    return this.#sites.get(node)?.volume;
  }

  /** The free share of the node's volume, at most 1, after it has taken `moreBytes`. An unknown volume counts as empty. */
  freeShareOf(node: number, moreBytes = 0): number {
    const volume = this.volumeOf(node);
    return volume === undefined ? 1 : (volume.freeBytes - moreBytes) / volume.sizeBytes;
  }

  /** Whether less than {@link FREE_SHARE_MIN} of the node's volume is free. */
  isLowOnSpace(node: number): boolean {
    return this.freeShareOf(node) < FREE_SHARE_MIN;
  }

  /** A number that is the same for the nodes of one zone. */
  zoneOf(node: number): number {
    return this.#siteOf(node).zone;
  }

  /** A number that is the same for the nodes of one machine. */
  machineOf(node: number): number {
    return this.#siteOf(node).machine;
  }

  /**
   * The nodes that may lead: those with at least `freeShareMin` free. If these are fewer than half, all may lead. Otherwise
   * a node that is added to a nearly full cluster would get all clients.
   */
  leadersAmong(nodes: readonly number[], freeShareMin: number = FREE_SHARE_MIN): readonly number[] {
    const withSpace = nodes.filter((id) => this.freeShareOf(id) >= freeShareMin);
    return 2 * withSpace.length >= nodes.length ? withSpace : nodes;
  }

  /**
   * The best `count` of the `candidates` to add to the replicas that stay, best first. Each choice takes the earlier
   * ones into account. Returns fewer if there are too few candidates.
   */
  choose(
    key: SegmentKey,
    { candidates, count, staying }: {
      staying: readonly number[];
      candidates: readonly number[];
      count: number;
    },
  ): number[] {
    const left = candidates.filter((id) => !staying.includes(id));
    if (count <= 0) return [];
    const hash = hashOf(key);
    const ranks = left.map((id) => this.#rankOf(id, hash));
    const replicas = [...staying];
    while (left.length > 0 && replicas.length < staying.length + count) {
      let best = 0, bestCost = Infinity;
      for (let i = 0; i < left.length; i++) {
        const cost = this.#costOf(left[i]!, replicas);
        if (cost > bestCost || (cost === bestCost && ranks[i]! >= ranks[best]!)) continue;
        best = i;
        bestCost = cost;
      }
      replicas.push(...left.splice(best, 1));
      ranks.splice(best, 1);
    }
    return replicas.slice(staying.length);
  }

  /** All `candidates` as places for one more replica, best first. The later ones are for retries. */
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
   * The replica to drop from a set that has one too many: the worst by rules 1 to 3, then the one on the fullest volume,
   * then the last by the hash. ⛔ Z1. Dropping it lowers the number of zones only if each replica is in another zone.
   */
  surplus(key: SegmentKey, replicas: readonly number[]): number | undefined {
    const hash = hashOf(key);
    return replicas.toSorted((a, b) =>
      this.#costOf(b, replicas) - this.#costOf(a, replicas) ||
      this.freeShareOf(a) - this.freeShareOf(b) ||
      this.#rankOf(b, hash) - this.#rankOf(a, hash)
    )[0];
  }

  /** Whether the replicas share zones and machines no more than before if the one on `from` moves to `to`. */
  keepsSpread(replicas: readonly number[], { from, to }: { from: number; to: number }): boolean {
    const others = replicas.filter((id) => id !== from);
    return this.#crowdingOf(to, others) <= this.#crowdingOf(from, others);
  }

  /**
   * Why the set would be better if one replica moved to one of the `candidates`; `null`: no move improves it. The
   * result doesn't depend on the segment, so callers can cache it by replica set.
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

  /** The move that improves the set most by rules 1 to 3; `null` if it isn't misplaced. */
  bestMove(
    key: SegmentKey,
    { candidates, replicas }: { replicas: readonly number[]; candidates: readonly number[] },
  ): { from: number; to: number } | null {
    const outside = candidates.filter((id) => !replicas.includes(id));
    let best = null, bestGain = 0;
    for (const from of replicas) {
      const staying = replicas.filter((id) => id !== from);
      const [to] = this.choose(key, { staying, candidates: outside, count: 1 });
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

  /** The same by rules 1 and 2. */
  #crowdingOf(node: number, replicas: readonly number[]): number {
    const { machine, zone } = this.#siteOf(node);
    let cost = 0;
    for (const id of replicas) {
      if (id === node) continue;
      const other = this.#siteOf(id);
      if (other.machine === machine) cost += COST.machine;
      if (other.zone === zone) cost += COST.zone;
    }
    return cost;
  }

  #countInZone(node: number, others: readonly number[]): number {
    const { zone } = this.#siteOf(node);
    return others.filter((id) => this.#siteOf(id).zone === zone).length;
  }

  /** Lower is better. It is exponentially distributed, so a node is the lowest in proportion to its weight. */
  #rankOf(node: number, hash: number): number {
    const uniform = (mixed(hash ^ mixed(node)) + 0.5) / 2 ** 32;
    return -Math.log(uniform) / (this.volumeOf(node)?.sizeBytes ?? this.#defaultWeight);
  }

  /** A removed node may still be in a replica set. It shares nothing with the others. */
  #siteOf(node: number): Site {
    return this.#sites.get(node) ??
      { zone: -1 - node, machine: -1 - node, hasZone: false, volume: undefined };
  }
}

/** A 32-bit hash of the key: FNV-1a of the name, mixed with the number. */
function hashOf({ partition, segment }: SegmentKey): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < partition.length; i++) {
    hash = Math.imul(hash ^ partition.charCodeAt(i), 0x01000193);
  }
  return mixed(mixed(hash) + segment);
}

/** The finalizer of MurmurHash3: each bit of the input changes about half of the output. */
function mixed(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return wrapU32(hash ^ (hash >>> 16));
}

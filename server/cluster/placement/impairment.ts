/**
 * Decides which nodes are *impaired*: they may respond to pings, but their network or disk can't serve clients. Huang et
 * al. call this a gray failure (HotOS 2017). Pure. `node_health.ts` collects the input.
 *
 * @module
 */

/** A disk is slow if its commits take longer than this many milliseconds, and this many times longer than on peers. */
const SLOW_DISK = { latencyMs: 100, factor: 10 };

/** What a node has observed. */
export interface HealthReport {
  /** The peers from which any data has arrived recently. */
  readonly reached: readonly number[];
  /** The peers to which the link is faulty. It is `isSettled` once all nodes have had time to test their links. */
  readonly faulty: readonly {
    readonly peer: number;
    readonly nodeEpoch: string;
    readonly isSettled: boolean;
  }[];
  /** The recent latency of small commits, in milliseconds. `null` if there were too few. */
  readonly commitMs: number | null;
  readonly hasReadErrors: boolean;
}

/** Returns the reason for each impaired node. `reports` has the current report of each node, as far as it is known. */
export function findImpaired(reports: ReadonlyMap<number, HealthReport>): Map<number, string> {
  const impaired = blameLinks(reports);
  for (const [node, { commitMs, hasReadErrors }] of reports) {
    const othersMs = [...reports].flatMap(([id, other]) => id === node ? [] : other.commitMs ?? [])
      .sort((a, b) => a - b);
    const usualMs = othersMs[othersMs.length >> 1] ?? Infinity;
    if (commitMs !== null && commitMs > Math.max(SLOW_DISK.latencyMs, SLOW_DISK.factor * usualMs)) {
      impaired.set(
        node,
        `its disk takes ${Math.round(commitMs)} ms per commit, compared to ${
          Math.ceil(usualMs)
        } ms on other nodes`,
      );
    }
    if (hasReadErrors) impaired.set(node, "reads from its disk keep failing");
  }
  return impaired;
}

/** Explains the faulty links with few nodes: a greedy vertex cover. If one link fails, both of its ends are blamed. */
function blameLinks(reports: ReadonlyMap<number, HealthReport>): Map<number, string> {
  const blamed = new Map<number, string>();
  let links = [...reports].flatMap(([node, { faulty }]) =>
    faulty.map(({ isSettled, peer }) => ({ ends: [node, peer], isSettled }))
  );
  const reached = new Set([...reports].flatMap(([node, { reached }]) => [node, ...reached]));
  while (links.length > 0) {
    const peersOf = new Map<number, Set<number>>();
    for (const { ends: [a, b] } of links) {
      peersOf.getOrInsert(a!, new Set()).add(b!);
      peersOf.getOrInsert(b!, new Set()).add(a!);
    }
    // A node that nobody reaches explains all of its links.
    const down = [...peersOf].filter(([node]) => !reached.has(node));
    const most = Math.max(...peersOf.values().map(({ size }) => size));
    const worst = down.length > 0 ? down : [...peersOf].filter(([, { size }]) => size === most);
    if (down.length === 0 && worst.length > 1 && !links.some(({ isSettled }) => isSettled)) break;
    for (const [node, peers] of worst) {
      const ids = [...peers].sort((a, b) => a - b).join(", ");
      blamed.set(
        node,
        `its network to node${
          peers.size === 1 ? "" : "s"
        } ${ids} is cut, unstable or slow, or drops large packets`,
      );
    }
    links = links.filter(({ ends }) => !ends.some((node) => blamed.has(node)));
  }
  return blamed;
}

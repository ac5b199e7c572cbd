/**
 * Decides which nodes are *impaired*: they may respond to pings, but their network or disk can't serve clients. Huang et
 * al. call this a gray failure (HotOS 2017). Pure. `node_health.ts` collects the input.
 *
 * @module
 */

/** A disk is slow if its commits take longer than this many milliseconds, and this many times longer than on peers. */
export const SLOW_DISK = { latencyMs: 100, factor: 10 } as const;

/** What a node has observed. */
export interface HealthReport {
  /** The peers from which any data has arrived recently. */
  readonly reached: number[];
  /** The peers to which the link is faulty. */
  readonly faulty: { peer: number; nodeEpoch: string }[];
  /** The recent latency of commits, in milliseconds. `null` if there were too few, or if it is rising. */
  readonly commitMs: number | null;
  readonly hasReadErrors: boolean;
}

/**
 * Returns the reason for each impaired node.
 *
 * @param reports The current report of each node, as far as it is known.
 * @param blamesTies Whether to blame all nodes that are equally suspect, such as both ends of the only faulty link.
 */
export function findImpaired(
  reports: ReadonlyMap<number, HealthReport>,
  blamesTies: boolean,
): Map<number, string> {
  return new Map([...blameLinks(reports, blamesTies), ...blameDisks(reports)]);
}

/** Returns the reason for each node whose disk is impaired. */
export function blameDisks(reports: ReadonlyMap<number, HealthReport>): Map<number, string> {
  const impaired = new Map<number, string>();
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

/**
 * Returns both ends of each faulty link that no single node explains. All of their links need an echo. Otherwise a link
 * that carries only small messages seems to work, and the tie is blamed on the healthy end too.
 */
export function findSuspects(reports: ReadonlyMap<number, HealthReport>): Set<number> {
  const blamed = blameLinks(reports, false);
  return new Set(
    faultyLinksOf(reports).filter((ends) => !ends.some((id) => blamed.has(id))).flat(),
  );
}

function faultyLinksOf(reports: ReadonlyMap<number, HealthReport>): number[][] {
  return [...reports].flatMap(([node, { faulty }]) => faulty.map(({ peer }) => [node, peer]));
}

/** Explains the faulty links with few nodes: a greedy vertex cover. */
function blameLinks(
  reports: ReadonlyMap<number, HealthReport>,
  blamesTies: boolean,
): Map<number, string> {
  const blamed = new Map<number, string>();
  let links = faultyLinksOf(reports);
  const reached = new Set([...reports].flatMap(([node, { reached }]) => [node, ...reached]));
  while (links.length > 0) {
    const peersOf = new Map<number, Set<number>>();
    for (const [a, b] of links) {
      peersOf.getOrInsert(a!, new Set()).add(b!);
      peersOf.getOrInsert(b!, new Set()).add(a!);
    }
    // A node that nobody reaches explains all of its links.
    const down = [...peersOf].filter(([node]) => !reached.has(node));
    const most = Math.max(...peersOf.values().map(({ size }) => size));
    const worst = down.length > 0 ? down : [...peersOf].filter(([, { size }]) => size === most);
    // Without the report of another node, a tie may only show that evidence is missing.
    const hasWitness = reports.keys().some((id) =>
      !blamed.has(id) && !worst.some(([node]) => node === id)
    );
    if (down.length === 0 && worst.length > 1 && !(blamesTies && hasWitness)) break;
    for (const [node, peers] of worst) {
      const ids = [...peers].sort((a, b) => a - b).join(", ");
      blamed.set(
        node,
        `its network to node${
          peers.size === 1 ? "" : "s"
        } ${ids} is cut, unstable or slow, or drops large packets`,
      );
    }
    links = links.filter((ends) => !ends.some((node) => blamed.has(node)));
  }
  return blamed;
}

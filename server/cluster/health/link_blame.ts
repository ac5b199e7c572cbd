/**
 * Attributes faulty links to nodes. Pure.
 *
 * @module
 */

import type { HealthReport } from "./health_calls.ts";

/**
 * Returns both ends of each faulty link that no single node explains. All of their links need an
 * echo. Otherwise a link that carries only small messages seems to work, and the tie is blamed on
 * the healthy end too.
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

/**
 * Explains the faulty links with few nodes: a greedy vertex cover. Returns the reason for each.
 *
 * @param blamesTies Whether to blame all nodes that are equally suspect, such as both ends of the
 * only faulty link.
 */
export function blameLinks(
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

/**
 * Attributes faulty links to nodes. Pure.
 *
 * @module
 */

import type { HealthReport } from "./health_calls.ts";

/**
 * Returns both nodes of each faulty link for which neither node can be blamed yet. The caller then
 * tests all links of these nodes with a large message. The broken node's other links may have
 * seemed to work only because they carry small messages. If they fail too, that node is blamed
 * alone, instead of both.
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
 * Decides which nodes are to blame for the faulty links, and returns a reason for each. It blames
 * the node with the most faulty links, removes those links, and repeats (a greedy vertex cover). If
 * the links 1–2 and 1–3 are faulty, it blames node 1 alone.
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
      const plural = peers.size === 1 ? "" : "s";
      blamed.set(
        node,
        `its network to node${plural} ${ids} is cut, unstable or slow, or drops large packets`,
      );
    }
    links = links.filter((ends) => !ends.some((node) => blamed.has(node)));
  }
  return blamed;
}

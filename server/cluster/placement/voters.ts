/**
 * Chooses the voters of the metadata Raft group so that a majority survives the outage of one zone.
 * Pure.
 *
 * | nodes by zone | voters by zone |
 * | ------------- | -------------- |
 * | 2, 2, 2 | 2, 2, 2 |
 * | 4, 4, 4 | 3, 2, 2 |
 * | 4, 2, 1 | 2, 2, 1 |
 * | 2, 1, 1 | 1, 1, 1 |
 * | 5, 3 | 4, 3: no choice survives the outage of each zone |
 *
 * With fewer than three zones, the voters are chosen to survive the outage of one host instead.
 *
 * With three or more zones, each zone gets fewer than half of the voters, even if that leaves some
 * nodes without a vote (rule Z2 in docs/internals/placement.md).
 *
 * @module
 */

import { majorityOf, MAX_VOTERS } from "../../../raft/mod.ts";
import type { Topology } from "./topology.ts";

/**
 * Minimum number of failure domains with which a majority can survive the outage of any one of
 * them.
 */
const DOMAINS_MIN = 3;

/**
 * Returns the target set of voters. `candidates` are in order of preference: the Raft leader, the
 * other voters, the learners. The first candidate is always chosen, and a voter is replaced only if
 * that improves the spread.
 */
export function chooseVoters(topology: Topology, candidates: readonly number[]): number[] {
  const zoneOf = (id: number) => topology.zoneOf(id);
  const hostOf = (id: number) => topology.hostOf(id);
  const left = [...candidates];
  const voters: number[] = [];
  while (left.length > 0 && voters.length < MAX_VOTERS) {
    const costs = left.map((id) =>
      MAX_VOTERS * countInDomain(id, voters, zoneOf) + countInDomain(id, voters, hostOf)
    );
    voters.push(...left.splice(costs.indexOf(Math.min(...costs)), 1));
  }
  const domainOf = [zoneOf, hostOf].find((of) => new Set(voters.map(of)).size >= DOMAINS_MIN);
  // Z2. Use fewer voters if one zone would otherwise contain half of them.
  while (domainOf !== undefined && !survivesOutage(voters, domainOf)) voters.pop();
  return voters;
}

/** Whether a majority remains after the loss of any one failure domain. */
function survivesOutage(voters: readonly number[], domainOf: (id: number) => number): boolean {
  const largest = Math.max(...voters.map((id) => countInDomain(id, voters, domainOf)));
  return voters.length - largest >= majorityOf(voters.length);
}

/** Counts the `nodes` that are in the failure domain of `node`. */
function countInDomain(
  node: number,
  nodes: readonly number[],
  domainOf: (id: number) => number,
): number {
  return nodes.filter((id) => domainOf(id) === domainOf(node)).length;
}

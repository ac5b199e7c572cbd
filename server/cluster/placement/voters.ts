/**
 * Chooses the voters of the metadata's Raft group, so that the outage of one zone leaves a majority. Pure.
 *
 * | nodes by zone | voters by zone |
 * | ------------- | -------------- |
 * | 2, 2, 2 | 2, 2, 2 |
 * | 4, 4, 4 | 3, 2, 2 |
 * | 4, 2, 1 | 2, 2, 1 |
 * | 2, 1, 1 | 1, 1, 1 |
 * | 5, 3 | 4, 3: no choice survives the outage of each zone |
 *
 * With fewer than three zones, the same rule applies to machines.
 *
 * @module
 */

import { majorityOf, MAX_VOTERS } from "../../../raft/mod.ts";
import type { Topology } from "./topology.ts";

/** A majority can survive the outage of each failure domain only if there are at least this many. */
const DOMAINS_MIN = 3;

/**
 * The nodes that should vote. `candidates` are in the order of preference: the Raft leader, the other voters, the
 * learners. The first one is always chosen, and a voter is replaced only if that improves the spread.
 */
export function chooseVoters(topology: Topology, candidates: readonly number[]): number[] {
  const zoneOf = (id: number) => topology.zoneOf(id);
  const machineOf = (id: number) => topology.machineOf(id);
  const left = [...candidates], voters: number[] = [];
  while (left.length > 0 && voters.length < MAX_VOTERS) {
    const costs = left.map((id) =>
      MAX_VOTERS * countBeside(id, voters, zoneOf) + countBeside(id, voters, machineOf)
    );
    voters.push(...left.splice(costs.indexOf(Math.min(...costs)), 1));
  }
  const domainOf = [zoneOf, machineOf].find((of) => new Set(voters.map(of)).size >= DOMAINS_MIN);
  // ⛔ Z2. More voters are worse if one zone has half of them.
  while (domainOf !== undefined && !survivesOutage(voters, domainOf)) voters.pop();
  return voters;
}

/** Whether a majority is left without any one of the domains. */
function survivesOutage(voters: readonly number[], domainOf: (id: number) => number): boolean {
  const largest = Math.max(...voters.map((id) => countBeside(id, voters, domainOf)));
  return voters.length - largest >= majorityOf(voters.length);
}

/** How many of the `nodes` are in the domain of `node`. */
function countBeside(
  node: number,
  nodes: readonly number[],
  domainOf: (id: number) => number,
): number {
  return nodes.filter((id) => domainOf(id) === domainOf(node)).length;
}

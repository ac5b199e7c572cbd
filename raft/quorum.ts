/**
 * Quorum calculations. In a joint configuration, a quorum is a majority of each half (thesis
 * §3.6.2, §4.3).
 *
 * @module
 */

import type { Configuration } from "./membership.ts";

/** The state of an election. */
export type VoteResult = "won" | "lost" | "pending";

/** The size of a majority of `size` members. */
export function majorityOf(size: number): number {
  return (size >> 1) + 1;
}

/**
 * Returns the largest value that a majority has reached: 5 for `[7, 3, 5]`. Returns `Infinity` for
 * no values, so that an empty set of voters doesn't lower the minimum over the old and the new
 * voters. Does not allocate, because segment leaders call it for every replica response.
 */
export function majorityValue(values: readonly number[]): number {
  if (values.length === 0) return Infinity;
  let largest = 0;
  for (const value of values) {
    if (value <= largest) continue;
    let count = 0;
    for (const other of values) if (other >= value) count++;
    if (count >= majorityOf(values.length)) largest = value;
  }
  return largest;
}

/** The largest value that a quorum of the configuration has reached. */
export function quorumValue(config: Configuration, valueOf: (id: number) => number): number {
  return Math.min(
    majorityValue(config.voters.map(valueOf)),
    majorityValue(config.votersOutgoing.map(valueOf)),
  );
}

/** Whether the voters that satisfy the predicate form a quorum. */
export function hasQuorum(config: Configuration, predicate: (id: number) => boolean): boolean {
  return quorumValue(config, (id) => predicate(id) ? 1 : 0) >= 1;
}

/** Tallies an election. Voters that have not replied are absent from `votes`. */
export function voteResult(
  config: Configuration,
  votes: ReadonlyMap<number, boolean>,
): VoteResult {
  if (hasQuorum(config, (id) => votes.get(id) ?? false)) return "won";
  return hasQuorum(config, (id) => votes.get(id) ?? true) ? "pending" : "lost";
}

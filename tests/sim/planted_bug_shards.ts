/**
 * Divides the planted bugs into shards, which a test run executes in sequence. A slow host can't finish all of them.
 * The first shard rotates, so such a host skips different bugs in each run.
 *
 * @module
 */

import { PLANTED_BUGS } from "./planted_bugs.ts";

/** Number of shards. It is coprime to the 24 hours of a day, so that a nightly run also rotates. */
const SHARDS = 7;
/** The first shard advances by one after this interval. */
const ROTATION_MS = 3_600_000;

/** A subset of the planted bugs. */
export interface PlantedBugShard {
  readonly name: string;
  readonly bugs: readonly string[];
}

/** Returns all shards, in the order for a run at this time (Unix milliseconds). Each bug is in one shard. */
export function plantedBugShards(nowMs: number): PlantedBugShard[] {
  const first = Math.floor(nowMs / ROTATION_MS);
  return Array.from({ length: SHARDS }, (_, position) => {
    const shard = (first + position) % SHARDS;
    const bugs = Object.keys(PLANTED_BUGS).filter((_, index) => index % SHARDS === shard);
    return { name: `planted bugs, shard ${shard + 1} of ${SHARDS}`, bugs };
  });
}

/**
 * Divides the planted bugs into shares, which a test run starts one after the other. A slow machine has no time for
 * all of them. The first share rotates, so such a machine leaves out different bugs in each run.
 *
 * @module
 */

import { PLANTED_BUGS } from "./planted_bugs.ts";

/** It has no common divisor with the 24 hours of a day, so a nightly run rotates, too. */
const SHARES = 7;
/** The first share advances by one after this time. */
const ROTATION_MS = 3_600_000;

/** Some of the planted bugs. */
export interface PlantedBugShare {
  readonly name: string;
  readonly bugs: readonly string[];
}

/** Returns all shares, in the order for a run at this time (milliseconds since 1970). Each bug is in one share. */
export function plantedBugShares(nowMs: number): PlantedBugShare[] {
  const first = Math.floor(nowMs / ROTATION_MS);
  return Array.from({ length: SHARES }, (_, position) => {
    const share = (first + position) % SHARES;
    const bugs = Object.keys(PLANTED_BUGS).filter((_, index) => index % SHARES === share);
    return { name: `planted bugs, share ${share + 1} of ${SHARES}`, bugs };
  });
}

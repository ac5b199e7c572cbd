/**
 * The one number that a release raises to change a format. See docs/internals/upgrades.md.
 *
 * @module
 */

/** The newest metadata version that this build supports. It reads all earlier ones. */
export const METADATA_FORMAT = 6;

/**
 * The oldest metadata version that this build runs and writes: that of the previous feature
 * release.
 */
export const METADATA_FORMAT_MIN = 5;

/** The release that introduced each metadata version, from 1 to {@link METADATA_FORMAT_MIN}. */
const RELEASES = ["0.1", "0.2", "0.3", "0.4", "0.5"];

/**
 * Returns the steps that take a cluster from an older metadata version to one that this build runs.
 */
export function upgradePathFrom(format: number): string {
  const skipped = RELEASES.slice(format, -1);
  const newest = RELEASES.at(-1);
  const path =
    `Run Walrus ${newest} on all nodes, run walrus cli upgrade finalize, and then upgrade`;
  if (skipped.length === 0) return path;
  const releases = skipped.join(", then ");
  return `${path}. If nodes still run ${RELEASES[format - 1]}, first do the same with ${releases}`;
}

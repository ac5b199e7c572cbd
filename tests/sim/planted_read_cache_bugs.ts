/**
 * The planted bugs (`planted_bugs.ts`) of the read cache.
 *
 * @module
 */

import type { PlantedBug } from "./planted_bugs.ts";

/** A bug in a file of the cache that the test beside it finds. */
function inCache(
  rule: string,
  { filter, from, name, to }: { name: string; filter: string; from: string; to: string },
): PlantedBug {
  const path = `server/partitions/cache/${name}`;
  const test = { file: `${path}_test.ts`, filter };
  return { rule, edits: [{ file: `${path}.ts`, from, to }], scenario: null, seedsMax: 1, test };
}

/** By name. */
export const PLANTED_READ_CACHE_BUGS: Readonly<Record<string, PlantedBug>> = {
  prefetchPassesBound: inCache("a prefetched read is cut at its reader's bound", {
    name: "disk_source",
    filter: "passes the bound",
    from: "{ ...entries, ...sliceMessages(entries, wanted) };",
    to: "entries;",
  }),
  pinnedRangeEvicted: inCache("a pinned range is not evicted", {
    name: "range_cache",
    filter: "pinned or in flight",
    from: "({ pins }) => pins === 0",
    to: "({ pins }) => pins >= 0",
  }),
  cacheStarvesKind: inCache("each kind may have one range for a reader", {
    name: "range_cache",
    filter: "still serves each kind",
    from: 'return own.usedBytes === 0 && priority !== "prefetch";',
    to: "return false;",
  }),
};

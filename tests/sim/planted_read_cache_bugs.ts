/**
 * Planted bugs (`planted_bugs.ts`) for the read cache.
 *
 * @module
 */

import type { PlantedBug } from "./planted_bugs.ts";

/** Creates a bug in a cache module that the module's unit test detects. */
function inCache(
  rule: string,
  { filter, from, name, to }: { name: string; filter: string; from: string; to: string },
): PlantedBug {
  const path = `server/partitions/cache/${name}`;
  const test = { file: `${path}_test.ts`, filter };
  return { rule, edits: [{ file: `${path}.ts`, from, to }], scenario: null, seedsMax: 1, test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_READ_CACHE_BUGS: Readonly<Record<string, PlantedBug>> = {
  prefetchPassesBound: inCache("a prefetched read is truncated at its consumer's limit", {
    name: "disk_source",
    filter: "exceeds the bound",
    from: "{ ...entries, ...sliceMessages(entries, requested) };",
    to: "entries;",
  }),
  pinnedRangeEvicted: inCache("a pinned range is not evicted", {
    name: "range_cache",
    filter: "pinned or in flight",
    from: "({ pins }) => pins === 0",
    to: "({ pins }) => pins >= 0",
  }),
  cacheStarvesKind: inCache("each kind of source may always cache one range for a consumer", {
    name: "range_cache",
    filter: "still serves each kind",
    from: 'return own.usedBytes === 0 && priority !== "prefetch";',
    to: "return false;",
  }),
};

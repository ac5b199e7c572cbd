/**
 * Planted bugs (`planted/bugs.ts`) for the writes that bypass the journal.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const CACHE = "storage/writing/tail_cache.ts";
const STORE = "storage/log_store.ts";

function tested(rule: string, filter: string, edit: Edit): PlantedBug {
  const test = { file: "storage/writing/tail_cache_test.ts", filter };
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_TAIL_CACHE_BUGS: Readonly<Record<string, PlantedBug>> = {
  staleBlockRewritten: tested("W1: a block is rewritten only with its own bytes", "power cuts", {
    file: CACHE,
    from: " && previous.origin + previous.end === location",
    to: "",
  }),
  paddingLeavesExtent: tested("W1: padding stays within the extent", "fills its extent", {
    file: CACHE,
    from: "Math.min(paddedEnd, extent.range.length - origin)",
    to: "paddedEnd",
  }),
  unwrittenBufferReused: tested("W2: a buffer is reused only after its commit", "its own buffers", {
    file: CACHE,
    from: ">= this.#ring.length) return false",
    to: "=== Infinity) return false",
  }),
  truncatedTailCached: tested("W3: truncated frames leave the cache", "no truncated", {
    file: "storage/log_cutter.ts",
    from: "log.truncateAt(point);\n    this.#deps.tails.drop(log);",
    to: "log.truncateAt(point);",
  }),
  rejectedTailCached: tested("W3: rejected frames leave the cache", "no rejected", {
    file: "storage/writing/extent_placer.ts",
    from: "this.#store.tails.drop(log);",
    to: "",
  }),
  unwrittenTailRead: tested("W4: the cache returns only written frames", "in flight", {
    file: "storage/reading/cached_reads.ts",
    from: "log.extentsWritten.position",
    to: "log.laidOut.position",
  }),
  cacheVerified: tested("W4: a verification reads the disk", "is verified", {
    file: STORE,
    from: "on disk.\n    this.#deps.tails.drop(log);",
    to: "on disk.",
  }),
};

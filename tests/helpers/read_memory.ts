/**
 * The read cache and the read buffers of a node, for tests of the read path.
 *
 * @module
 */

import { BufferPool } from "../../server/common/mod.ts";
import { RangeCache, ReadBuffers, type ReadMemory } from "../../server/controller/cache/mod.ts";
import { SimClock } from "../sim/world/mod.ts";

/** Returns an empty cache of `bytesMax` bytes. The default is the cache's default memory pool. */
export function newReadMemory(clock: SimClock = new SimClock(), bytesMax?: number): ReadMemory {
  return {
    cache: new RangeCache(clock, bytesMax),
    buffers: new ReadBuffers(clock, new BufferPool(clock, () => Infinity)),
  };
}

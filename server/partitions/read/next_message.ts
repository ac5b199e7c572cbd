/**
 * Finds the message that a consumer receives next.
 *
 * @module
 */

import { MessageReader } from "../../records/mod.ts";
import type { Routes } from "../routing/mod.ts";
import { fetchPartition } from "./fetch.ts";

/** Size of the read. It covers several offsets, because the first may be markers or aborted. */
const READ = { count: 1000, maxBytes: 16 * 1024 };
/** A read ends with its segment, which compaction may have emptied. */
const READS_MAX = 8;

/** Returns the first message at or after an offset, or `null` if a few reads find none. */
export async function findNextMessage(
  routes: Routes,
  partition: string,
  { isUncommitted, offset }: { offset: number; isUncommitted: boolean },
): Promise<{ offset: number; timestampMs: number } | null> {
  const { decompression } = routes;
  for (let reads = 0; reads < READS_MAX; reads++) {
    const spec = { isUncommitted, offset, ...READ };
    const fetched = await decompression.readInTurn(() => fetchPartition(routes, partition, spec));
    try {
      const { bytes, count, firstOffset = offset } = fetched;
      if (decompression.mustWait(bytes.length)) await decompression.next();
      const reader = new MessageReader({ bytes, firstOffset }, { offset, decompression });
      if (reader.next()) {
        return { offset: reader.offset, timestampMs: reader.message().timestampMs };
      }
      if (firstOffset + count <= offset) break;
      offset = firstOffset + count;
    } finally {
      fetched.release?.();
    }
  }
  return null;
}

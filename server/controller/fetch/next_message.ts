/**
 * Finds the message that a consumer receives next.
 *
 * @module
 */

import { MessageReader, NO_TIMESTAMP } from "../../records/mod.ts";
import type { Routes } from "../routing/mod.ts";
import { fetchPartition } from "./fetch_partition.ts";

/** Size of the read. It covers several offsets, because the first may be markers or aborted. */
const READ = { count: 1000, maxBytes: 16 * 1024 };
/** A read ends with its segment, which compaction may have emptied. */
const READS_MAX = 8;

/**
 * Returns the first message at or after an offset, or `null` if a few reads find none.
 * ⛔ A message that can't be decoded is returned too. Otherwise an operator who wants to skip that
 * message would be given the healthy one after it, and skip that as well.
 */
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
      const { bytes, firstOffset = offset } = fetched;
      if (decompression.mustWait(bytes.length)) await decompression.next();
      const unreadable: number[] = [];
      const onUnreadable = (_: number, first: number) => unreadable.push(Math.max(first, offset));
      const reader = new MessageReader(
        { bytes, firstOffset },
        { offset, decompression, onUnreadable },
      );
      const hasMessage = reader.next();
      if (unreadable.length > 0) return { offset: unreadable[0]!, timestampMs: NO_TIMESTAMP };
      if (hasMessage) return { offset: reader.offset, timestampMs: reader.timestampMs };
      if (reader.endOffset <= offset) break;
      offset = reader.endOffset;
    } finally {
      fetched.release?.();
    }
  }
  return null;
}

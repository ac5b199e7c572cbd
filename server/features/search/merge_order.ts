/**
 * Keeps a wrong timestamp from holding back its partition in a merge.
 *
 * A merge takes the earliest of the partitions' next messages. If one of them is dated five hours
 * ahead, its whole partition waits until the others have advanced by five hours. A late message
 * does the same to a backward read.
 *
 * A message is therefore *out of order* if at least half of the next {@link LOOKAHEAD_MESSAGES} in
 * its partition should precede it. The merge takes it without comparing its timestamp. For example,
 * a forward read of the timestamps 1, 900, 3, 4 returns 900 directly after 1. In 1, 900, 901, 902,
 * the partition was only idle, and 900 waits for the other partitions.
 *
 * @module
 */

/** Number of following messages with which a timestamp is compared. */
export const LOOKAHEAD_MESSAGES = 32;

/** The offset and timestamp of each message that a read has scanned, in offset order. */
export interface ScannedTimes {
  readonly offsets: number[];
  readonly timestampsMs: number[];
}

/** A message, or a range of messages. */
interface Entry {
  readonly offset: number;
  readonly endOffset: number;
  /** The time by which the merge orders the entry. */
  orderMs: number;
}

/**
 * Sets `orderMs` in the entries of one read, and returns those that may be merged. The last ones
 * have too few following messages, so the caller must read them again with the next chunk,
 * unless this chunk `isLast`.
 *
 * @param entries In reverse read order: the last element is returned first.
 */
export function orderEntries<T extends Entry>(
  entries: T[],
  { isBackward, isLast, scanned }: { isBackward: boolean; isLast: boolean; scanned: ScannedTimes },
): T[] {
  const offsets = isBackward ? scanned.offsets.toReversed() : scanned.offsets;
  const timestampsMs = isBackward ? scanned.timestampsMs.toReversed() : scanned.timestampsMs;
  const sign = isBackward ? -1 : 1;
  const usableCount = isLast
    ? Infinity
    : Math.max(offsets.length - LOOKAHEAD_MESSAGES, offsets.length / 2);
  let at = 0;
  for (let index = entries.length - 1; index >= 0; index--) {
    const entry = entries[index]!;
    while (isBackward ? offsets[at]! >= entry.endOffset : offsets[at]! < entry.offset) at++;
    // An unreadable or deleted range has no scanned message.
    if (!(offsets[at]! >= entry.offset && offsets[at]! < entry.endOffset)) continue;
    if (at >= usableCount && index < entries.length - 1) return entries.slice(index + 1);
    const timestampMs = timestampsMs[at]!;
    const followers = Math.min(LOOKAHEAD_MESSAGES, offsets.length - at - 1);
    let preceding = 0;
    for (let step = 1; step <= followers; step++) {
      if (sign * timestampsMs[at + step]! < sign * timestampMs) preceding++;
    }
    const isOutOfOrder = preceding > 0 && 2 * preceding >= followers;
    entry.orderMs = isOutOfOrder ? sign * -Infinity : timestampMs;
  }
  return entries;
}

/**
 * The key partitioner, used by producers and nodes.
 *
 * @module
 */

const SEED = 0x9747b28c;
const MULTIPLIER = 0x5bd1e995;
const SHIFT = 24;
const WORD_BYTES = 4;
const SIGN_CLEAR_MASK = 0x7fffffff;

/**
 * A deletion is copied to each partition that contains the key. This header marks such a copied
 * tombstone, and its value is the partition of the original tombstone. A copy deletes the key only
 * in its own partition. So it never hides a later write to another partition, whatever the
 * timestamps are.
 */
export const TOMBSTONE_COPY_HEADER = "__tombstone.copy.of";

/**
 * Returns the partition for a key, as Kafka's Java client does by default. A key keeps its
 * partition while the number of partitions is unchanged, and all producers use this partitioner.
 * librdkafka's default is another one.
 */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  return (murmur2(key) & SIGN_CLEAR_MASK) % partitions;
}

/** 32-bit MurmurHash2 with Kafka's seed. Returns a signed integer. */
export function murmur2(bytes: Uint8Array): number {
  const { length } = bytes;
  let hash = SEED ^ length;
  let at = 0;
  for (; at + WORD_BYTES <= length; at += WORD_BYTES) {
    let word = bytes[at]! | bytes[at + 1]! << 8 | bytes[at + 2]! << 16 | bytes[at + 3]! << 24;
    word = Math.imul(word, MULTIPLIER);
    word = Math.imul(word ^ word >>> SHIFT, MULTIPLIER);
    hash = Math.imul(hash, MULTIPLIER) ^ word;
  }
  const remaining = length - at;
  if (remaining > 2) hash ^= bytes[at + 2]! << 16;
  if (remaining > 1) hash ^= bytes[at + 1]! << 8;
  if (remaining > 0) hash = Math.imul(hash ^ bytes[at]!, MULTIPLIER);
  hash = Math.imul(hash ^ hash >>> 13, MULTIPLIER);
  return hash ^ hash >>> 15;
}

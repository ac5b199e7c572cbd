/**
 * Maps the hash of a key to the position of its entry in a file, in about seven bytes per entry. It
 * stores 28 bits of each hash, and no keys.
 *
 * ⛔ Different keys can therefore match. The caller must read the entry at each matching position,
 * and compare its key.
 *
 * @module
 */

import { asU32 } from "../../../../world/mod.ts";

const BUCKET_BITS = 12;
const TAG_MASK = 0xffff;

/**
 * Unordered entries. A native search of a few hundred tags is faster than a cache miss per probe.
 */
interface Bucket {
  tags: Uint16Array;
  positions: Uint32Array;
  count: number;
}

/** A multimap from 32-bit hashes to distinct 32-bit positions. `SpillFile` owns it. */
export class HashIndex {
  readonly #buckets: Map<number, Bucket> = new Map();

  add(hash: number, position: number): void {
    const bucket = this.#buckets.getOrInsertComputed(bucketOf(hash), emptyBucket);
    if (bucket.count === bucket.tags.length) resize(bucket);
    bucket.tags[bucket.count] = hash & TAG_MASK;
    bucket.positions[bucket.count++] = asU32(position);
  }

  /** Whether `matches` accepts one of the candidate positions. */
  some(hash: number, matches: (position: number) => boolean): boolean {
    const bucket = this.#buckets.get(bucketOf(hash));
    return bucket !== undefined && search(bucket, hash, matches) >= 0;
  }

  /** Removes an entry, which must exist. */
  remove(hash: number, position: number): void {
    const bucket = this.#buckets.get(bucketOf(hash))!;
    const at = search(bucket, hash, (each) => each === position);
    const last = --bucket.count;
    bucket.tags[at] = bucket.tags[last]!;
    bucket.positions[at] = bucket.positions[last]!;
    if (last === 0) this.#buckets.delete(bucketOf(hash));
    else if (2 * capacityFor(last) < bucket.tags.length) resize(bucket);
  }
}

function bucketOf(hash: number): number {
  return hash >>> 32 - BUCKET_BITS;
}

function emptyBucket(): Bucket {
  return { tags: new Uint16Array(0), positions: new Uint32Array(0), count: 0 };
}

function search(bucket: Bucket, hash: number, matches: (position: number) => boolean): number {
  for (let at = -1;;) {
    at = bucket.tags.indexOf(hash & TAG_MASK, at + 1);
    if (at < 0 || at >= bucket.count) return -1;
    if (matches(bucket.positions[at]!)) return at;
  }
}

function capacityFor(count: number): number {
  return count + (count >> 2) + 8;
}

function resize(bucket: Bucket): void {
  const { count, positions, tags } = bucket;
  bucket.tags = new Uint16Array(capacityFor(count));
  bucket.positions = new Uint32Array(capacityFor(count));
  if (count === 0) return;
  bucket.tags.set(tags.subarray(0, count));
  bucket.positions.set(positions.subarray(0, count));
}

/**
 * A `KeyMap` for the node's main thread.
 *
 * A hash table rehashes all its keys when it grows. For millions of keys that would block the event loop for seconds.
 * So a large map is split into shards, which grow one at a time.
 *
 * @module
 */

import { KeyMap } from "../mod.ts";

/** A map is split when it exceeds this size, in bytes. */
const UNSPLIT_BYTES_MAX = 512 * 1024;
const SHARD_BITS = 7;

/** Maps keys to numbers. */
export class ShardedKeys {
  /** Memory of all keys, in bytes. */
  usedBytes = 0;
  readonly #seed: number;
  /** None before the first key: a topic may have thousands of empty partitions. */
  #shards: KeyMap[] = [];

  /** @param seed Random, so that clients can't choose keys that share a shard or a slot. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  /** Returns −1 for a key that isn't there. */
  get(key: Uint8Array): number {
    return this.#shards.length === 0 ? -1 : this.#shardOf(key).get(key, 0, key.length);
  }

  set(key: Uint8Array, value: number): void {
    if (this.#shards.length === 0) this.#createShards(1);
    const shard = this.#shardOf(key), bytesBefore = shard.usedBytes;
    shard.set(key, 0, key.length, value);
    this.usedBytes += shard.usedBytes - bytesBefore;
    if (this.#shards.length > 1 || this.usedBytes <= UNSPLIT_BYTES_MAX) return;
    this.#createShards(2 ** SHARD_BITS);
    for (const [key, value] of shard.entries()) this.set(key, value);
  }

  /** All keys as views, with their values. Keys that are set meanwhile may be missing, or have their old value. */
  *entries(): Generator<[Uint8Array, number], void, undefined> {
    for (const shard of this.#shards) yield* shard.entries();
  }

  #createShards(count: number): void {
    this.#shards = Array.from({ length: count }, () => new KeyMap(this.#seed));
    this.usedBytes = count * this.#shards[0]!.usedBytes;
  }

  #shardOf(key: Uint8Array): KeyMap {
    if (this.#shards.length === 1) return this.#shards[0]!;
    let hash = ~this.#seed;
    for (let at = 0; at < key.length; at++) {
      hash = Math.imul(hash ^ key[at]!, 0x85ebca6b);
      hash ^= hash >>> 13;
    }
    return this.#shards[hash >>> 32 - SHARD_BITS]!;
  }
}

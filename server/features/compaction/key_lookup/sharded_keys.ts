/**
 * A `KeyMap` for the node's main thread.
 *
 * A hash table rehashes all keys when it grows, which for millions of keys would block the event
 * loop for seconds. A large map is therefore split into shards that grow independently.
 *
 * @module
 */

import { KeyMap } from "../mod.ts";

/** A map is split when it exceeds this size, in bytes. */
const UNSPLIT_BYTES_MAX = 512 * 1024;
const SHARD_BITS = 7;

/** Maps keys to numbers. */
export class ShardedKeys {
  /** Memory used by all shards, in bytes. */
  usedBytes = 0;
  readonly #seed: number;
  /** Allocated at the first key, because a topic may have thousands of empty partitions. */
  #shards: KeyMap[] = [];

  /** @param seed A random hash seed, which prevents clients from choosing colliding keys. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  /** Returns the key's value, or −1 if the key is absent. */
  get(key: Uint8Array): number {
    return this.#shards.length === 0 ? -1 : this.#shardOf(key).get(key, 0, key.length);
  }

  set(key: Uint8Array, value: number): void {
    if (this.#shards.length === 0) this.#createShards(1);
    const shard = this.#shardOf(key);
    const bytesBefore = shard.usedBytes;
    shard.set(key, 0, key.length, value);
    this.usedBytes += shard.usedBytes - bytesBefore;
    if (this.#shards.length > 1 || this.usedBytes <= UNSPLIT_BYTES_MAX) return;
    this.#createShards(2 ** SHARD_BITS);
    for (const [key, value] of shard.entries()) this.set(key, value);
  }

  /** Iterates over keys (as views) and values. Concurrent updates may not be visible. */
  *entries({ shards = Infinity } = {}): Generator<[Uint8Array, number], void, undefined> {
    for (const shard of this.#shards.slice(0, shards)) yield* shard.entries();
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

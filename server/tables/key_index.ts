/**
 * Where the newest message of each key is in one partition. It reads the partition once, and then only what is new.
 *
 * It may have missed a tombstone that compaction has removed since. ⛔ So an entry only says where to look: the value was
 * removed before its tombstone, and whoever finds a gap there knows that the key is deleted.
 *
 * @module
 */

import { errorCodeOf, UnavailableError } from "../common/mod.ts";
import { KeyMap } from "../compaction/mod.ts";
import { type Message, MessageReader, type StoredRecords } from "../messages/mod.ts";
import { firstOffsetOf } from "../metadata/mod.ts";
import { routeFetch, type Routes } from "../partitions/mod.ts";

/** Bytes of one read. Clients wait while the node's thread handles it. */
const READ_BYTES = 128 * 1024;

/** Where the newest message of a key is. */
export interface KeyPlace {
  readonly offset: number;
  readonly isTombstone: boolean;
}

/** See the top of this file. One call of `readOn` at a time. */
export class KeyIndex {
  readonly partition: string;
  /** The offset to read on from. */
  next = 0;
  /** The offset of a value, or −2 minus that of a tombstone. */
  readonly #keys: KeyMap;
  readonly #routes: Routes;
  readonly #topicId: string;

  constructor(
    routes: Routes,
    { partition, seed, topicId }: { partition: string; topicId: string; seed: number },
  ) {
    this.#routes = routes;
    this.partition = partition;
    this.#topicId = topicId;
    this.#keys = new KeyMap(seed);
  }

  get usedBytes(): number {
    return this.#keys.usedBytes;
  }

  placeOf(key: Uint8Array): KeyPlace | null {
    const stored = this.#keys.get(key, 0, key.length);
    if (stored === -1) return null;
    return { offset: stored < 0 ? -2 - stored : stored, isTombstone: stored < 0 };
  }

  /** The keys that have a value, as views. */
  *keys(): Generator<Uint8Array, void, undefined> {
    for (const [key, stored] of this.#keys.entries()) if (stored >= 0) yield key;
  }

  /** Reads some committed messages. There must be some behind `next`. */
  async readOn(): Promise<void> {
    const { unpacking } = this.#routes;
    const records = await this.#fetch(this.next, { count: Infinity, maxBytes: READ_BYTES });
    if (records === "trimmed") {
      const first = firstOffsetOf(await this.#routes.mustFindPartition(this.partition));
      if (first > this.next) return void (this.next = first);
    }
    if (records === "trimmed" || records.bytes.length === 0) {
      throw new UnavailableError(`${this.partition} can't be read at ${this.next}`);
    }
    const reader = new MessageReader(records, { offset: this.next, unpacking });
    while (reader.next()) {
      const { key, offset, value } = reader.message();
      if (key !== null) this.#keys.set(key, 0, key.length, value === null ? -2 - offset : offset);
    }
    this.next = reader.endOffset;
    await unpacking.next();
  }

  /** The message at an offset; `null`: it was removed. */
  async messageAt(offset: number): Promise<Message | null> {
    const { unpacking } = this.#routes;
    const records = await this.#fetch(offset, { count: 1, maxBytes: 1 });
    if (records === "trimmed") return null;
    for (;; await unpacking.next()) {
      const reader = new MessageReader(records, { offset, unpacking });
      if (reader.next()) return reader.offset === offset ? ownCopy(reader.message()) : null;
      if (!reader.isCut) return null;
    }
  }

  /** The message that an entry has named is gone, and so is the key unless it has a newer one. */
  forget(key: Uint8Array, { offset }: KeyPlace): void {
    if (this.placeOf(key)?.offset === offset) this.#keys.set(key, 0, key.length, -1);
  }

  async #fetch(
    offset: number,
    limits: { count: number; maxBytes: number },
  ): Promise<StoredRecords | "trimmed"> {
    try {
      const spec = { offset, ...limits, topicId: this.#topicId };
      const { bytes, firstOffset = offset, release } = await routeFetch(
        this.#routes,
        this.partition,
        spec,
      );
      const records = { bytes: bytes.slice(), firstOffset };
      release?.();
      return records;
    } catch (error) {
      if (errorCodeOf(error) === "offsetOutOfRange") return "trimmed";
      throw error;
    }
  }
}

/** Views would keep the whole batch in memory. */
function ownCopy({ headers, key, value, ...place }: Message): Message {
  return {
    ...place,
    key: key?.slice() ?? null,
    value: value?.slice() ?? null,
    headers: headers.map(({ name, value }) => ({ name, value: value?.slice() ?? null })),
  };
}

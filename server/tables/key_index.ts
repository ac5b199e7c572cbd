/**
 * Where the newest message of each key is in one partition. It reads the partition once, and then only what is new.
 *
 * It may have missed a tombstone that compaction has removed since. ⛔ So an entry only says where to look: the value was
 * removed before its tombstone, and whoever finds a gap there knows that the key is deleted.
 *
 * ⛔ An open transaction doesn't hold it up: messages after the last stable offset are acknowledged, too. It reads those as
 * uncommitted, and keeps each transaction's keys apart until the marker comes. When they are stable, it reads them again.
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { errorCodeOf, UnavailableError } from "../common/mod.ts";
import { KeyMap } from "../compaction/mod.ts";
import {
  isAbortMarker,
  isControlBatch,
  isTransactionalBatch,
  type Message,
  MessageReader,
  producerIdOf,
  type StoredRecords,
} from "../messages/mod.ts";
import { firstOffsetOf } from "../metadata/mod.ts";
import {
  fetchPastHoles,
  type Isolation,
  type OffsetRange,
  type Routes,
} from "../partitions/mod.ts";

/** Bytes of one read. Clients wait while the node's thread handles it. */
const READ_BYTES = 128 * 1024;

/** Where the newest message of a key is. */
export interface KeyPlace {
  readonly offset: number;
  readonly isTombstone: boolean;
}

interface FetchedRecords extends StoredRecords {
  readonly lost: readonly OffsetRange[];
}

/** The keys of a transaction whose marker was not read yet. */
interface UndecidedKeys {
  readonly keys: KeyMap;
  /** The offset after its last batch. */
  end: number;
}

/** See the top of this file. One call of `readOn` or `readUnstable` at a time. */
export class KeyIndex {
  readonly partition: string;
  /** The offset of the next read of committed messages. It never passes the last stable offset. */
  next = 0;
  /** From the first to the last offset that a restore has lost; `null`: none was found. */
  lost: OffsetRange | null = null;
  /** The offset of a value, or −2 minus that of a tombstone. */
  readonly #keys: KeyMap;
  /** By producer id. Entries before `next` are outdated. */
  readonly #undecided: Map<bigint, UndecidedKeys> = new Map();
  /** Where `readUnstable` has stopped. */
  #unstableEnd = 0;
  readonly #routes: Routes;
  readonly #topicId: string;
  readonly #seed: number;

  constructor(
    routes: Routes,
    { partition, seed, topicId }: { partition: string; topicId: string; seed: number },
  ) {
    this.#routes = routes;
    this.partition = partition;
    this.#topicId = topicId;
    this.#seed = seed;
    this.#keys = new KeyMap(seed);
  }

  get usedBytes(): number {
    let bytes = this.#keys.usedBytes;
    for (const { keys } of this.#undecided.values()) bytes += keys.usedBytes;
    return bytes;
  }

  /** The offset after the last message that was read, in either way. */
  get end(): number {
    return Math.max(this.next, this.#unstableEnd);
  }

  /** Whether the key has a value, or may get one when an open transaction commits. */
  mayHaveValue(key: Uint8Array): boolean {
    if (this.#keys.get(key, 0, key.length) >= 0) return true;
    return this.#undecided.values().some(({ keys }) => keys.get(key, 0, key.length) >= this.next);
  }

  placeOf(key: Uint8Array): KeyPlace | null {
    const stored = this.#keys.get(key, 0, key.length);
    if (stored === -1) return null;
    return { offset: offsetOf(stored), isTombstone: stored < 0 };
  }

  /** The keys that have a value, as views. */
  *keys(): Generator<Uint8Array, void, undefined> {
    for (const [key, stored] of this.#keys.entries()) if (stored >= 0) yield key;
  }

  /** Reads some committed messages. There must be some between `next` and the last stable offset. */
  async readOn(): Promise<void> {
    const { unpacking } = this.#routes;
    const records = await this.#fetchFrom(this.next, { isUncommitted: false });
    if (records === null) return;
    const reader = new MessageReader(records, { offset: this.next, unpacking });
    this.#addAll(this.#keys, reader);
    this.next = reader.endOffset;
    for (const { end, first } of records.lost) {
      this.lost = { first: this.lost?.first ?? first, end };
    }
    for (const [producerId, { end }] of this.#undecided) {
      if (end <= this.next) this.#undecided.delete(producerId);
    }
    await unpacking.next();
  }

  /**
   * Reads some messages from `end` on, which is at or after the last stable offset. There must be some.
   *
   * @param isUncompacted Whether no compaction has begun since the caller got the last stable offset. ⛔ Otherwise a marker
   * may be gone, and an aborted message would be committed with the producer's next transaction.
   */
  async readUnstable(isUncompacted: () => boolean): Promise<void> {
    const { unpacking } = this.#routes, offset = this.end;
    const records = await this.#fetchFrom(offset, { isUncommitted: true });
    if (records === null || !isUncompacted()) return;
    const record = new RecordReader(records.bytes);
    for (let { firstOffset } = records; record.next(); firstOffset += record.offsets) {
      const { bytes, end, isBatch, isBlank, recordStart, start } = record;
      const endOffset = firstOffset + record.offsets;
      if (endOffset <= offset) continue;
      if (isBatch) {
        const keys = isTransactionalBatch(bytes, start)
          ? this.#undecidedKeys(producerIdOf(bytes, start), endOffset)
          : this.#keys;
        const batch = { bytes: bytes.subarray(recordStart, end), firstOffset };
        const reader = new MessageReader(batch, { offset, unpacking });
        this.#addAll(keys, reader);
        if (reader.isCut) break;
      } else if (isBlank && start < end && isControlBatch(bytes, start)) {
        this.#endTransaction(producerIdOf(bytes, start), {
          isCommit: !isAbortMarker(bytes, start),
        });
      }
      this.#unstableEnd = endOffset;
    }
    await unpacking.next();
  }

  #undecidedKeys(producerId: bigint, end: number): KeyMap {
    const keys = this.#undecided.get(producerId)?.keys ?? new KeyMap(this.#seed);
    this.#undecided.set(producerId, { keys, end });
    return keys;
  }

  #endTransaction(producerId: bigint, { isCommit }: { isCommit: boolean }): void {
    const keys = this.#undecided.get(producerId)?.keys;
    this.#undecided.delete(producerId);
    if (keys === undefined || !isCommit) return;
    for (const [key, stored] of keys.entries()) {
      // ⛔ Older ones may be of an earlier transaction, whose marker only `readOn` has passed.
      if (offsetOf(stored) >= this.next) setIfNewer(this.#keys, key, stored);
    }
  }

  #addAll(keys: KeyMap, reader: MessageReader): void {
    while (reader.next()) {
      const { key, offset, value } = reader.message();
      if (key === null) continue;
      const stored = value === null ? -2 - offset : offset;
      if (offset < this.#unstableEnd) setIfNewer(keys, key, stored);
      else keys.set(key, 0, key.length, stored);
    }
  }

  /** Returns at least one record; `null`: the offset was trimmed, and `next` has moved. */
  async #fetchFrom(offset: number, isolation: Isolation): Promise<FetchedRecords | null> {
    const records = await this.#fetch(offset, {
      count: Infinity,
      maxBytes: READ_BYTES,
      ...isolation,
    });
    if (records !== "trimmed" && records.bytes.length > 0) return records;
    const first = firstOffsetOf(await this.#routes.mustFindPartition(this.partition));
    if (first <= offset) throw new UnavailableError(`${this.partition} can't be read at ${offset}`);
    this.next = first;
    return null;
  }

  /** The message at an offset; `null`: it was removed. */
  async messageAt(offset: number): Promise<Message | null> {
    const { unpacking } = this.#routes;
    // The index names only committed messages, but they may be after the last stable offset.
    const records = await this.#fetch(offset, { count: 1, maxBytes: 1, isUncommitted: true });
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
    limits: Isolation & { count: number; maxBytes: number },
  ): Promise<FetchedRecords | "trimmed"> {
    try {
      const spec = { offset, ...limits, topicId: this.#topicId };
      const { bytes, firstOffset = offset, lost = [], release } = await fetchPastHoles(
        this.#routes,
        this.partition,
        spec,
      );
      const records = { bytes: bytes.slice(), firstOffset, lost };
      release?.();
      return records;
    } catch (error) {
      if (errorCodeOf(error) === "offsetOutOfRange") return "trimmed";
      throw error;
    }
  }
}

/** The offset in an entry; −1 if there is none. */
function offsetOf(stored: number): number {
  return stored < 0 ? -2 - stored : stored;
}

function setIfNewer(keys: KeyMap, key: Uint8Array, stored: number): void {
  if (offsetOf(stored) > offsetOf(keys.get(key, 0, key.length))) {
    keys.set(key, 0, key.length, stored);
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

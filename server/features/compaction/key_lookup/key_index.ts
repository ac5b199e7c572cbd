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

import type { Scheduler } from "../../../../world/mod.ts";
import { RecordReader } from "../../../../storage/mod.ts";
import { errorCodeOf, UnavailableError } from "../../../common/mod.ts";
import {
  isAbortMarker,
  isControlBatch,
  isTransactionalBatch,
  type Message,
  MessageReader,
  producerIdOf,
  type StoredRecords,
  UNHELD_BYTES_MAX,
} from "../../../records/mod.ts";
import { logStartOffsetOf } from "../../../metadata/mod.ts";
import {
  fetchPastHoles,
  type Isolation,
  type OffsetRange,
  type Routes,
} from "../../../partitions/mod.ts";
import { ShardedKeys } from "./sharded_keys.ts";
import { KeyScan } from "./table.ts";

/** Bytes of one read. Clients wait while the node's thread handles it. */
const READ_BYTES = 128 * 1024;
/** A value that fills this part of its batch is not copied out of it. */
const UNCOPIED_FRACTION_MIN = 0.9;
const NO_KEY = new Uint8Array(0);
/** Memory of an index without keys, in bytes. */
const EMPTY_INDEX_BYTES = 512;
/** Longest key that a table has, in bytes. A URL can't name a longer one. */
export const TABLE_KEY_BYTES_MAX = 6000;

/** Where the newest message of a key is. */
export interface KeyLocation {
  readonly offset: number;
  readonly isTombstone: boolean;
}

interface FetchedRecords extends StoredRecords {
  readonly lost: readonly OffsetRange[];
}

/** The keys of a transaction whose marker was not read yet. */
interface UnstableKeys {
  readonly keys: ShardedKeys;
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
  /** Whether a key was left out because it is longer than {@link TABLE_KEY_BYTES_MAX}. */
  hasLongKeys = false;
  /** The offset of a value, or −2 minus that of a tombstone. */
  readonly #keys: ShardedKeys;
  /** By producer id. Entries before `next` are outdated. */
  readonly #undecided: Map<bigint, UnstableKeys> = new Map();
  /** Where `readUnstable` has stopped. */
  #unstableEnd = 0;
  readonly #routes: Routes;
  readonly #topicId: string;
  readonly #seed: number;
  readonly #turns: Scheduler;

  constructor(
    routes: Routes,
    { partition, seed, topicId, turns }: {
      partition: string;
      topicId: string;
      seed: number;
      turns: Scheduler;
    },
  ) {
    this.#routes = routes;
    this.partition = partition;
    this.#topicId = topicId;
    this.#seed = seed;
    this.#turns = turns;
    this.#keys = new ShardedKeys(seed);
  }

  get usedBytes(): number {
    let bytes = EMPTY_INDEX_BYTES + this.#keys.usedBytes;
    for (const { keys } of this.#undecided.values()) bytes += keys.usedBytes;
    return bytes;
  }

  /** The offset after the last message that was read, in either way. */
  get end(): number {
    return Math.max(this.next, this.#unstableEnd);
  }

  /** Whether the key has a value, or may get one when an open transaction commits. */
  mayHaveValue(key: Uint8Array): boolean {
    if (key.length > TABLE_KEY_BYTES_MAX) return this.hasLongKeys;
    if (this.#keys.get(key) >= 0) return true;
    return this.#undecided.values().some(({ keys }) => keys.get(key) >= this.next);
  }

  placeOf(key: Uint8Array): KeyLocation | null {
    const stored = this.#keys.get(key);
    if (stored === -1) return null;
    return { offset: offsetOf(stored), isTombstone: stored < 0 };
  }

  /** All keys as views. The number is negative if the key has no value. */
  entries(): Iterable<[Uint8Array, number]> {
    return this.#keys.entries();
  }

  /** Reads some committed messages. There must be some between `next` and the last stable offset. */
  async readOn(): Promise<void> {
    const records = await this.#fetchFrom(this.next, { isUncommitted: false });
    if (records === null) return;
    this.next = await this.#addAll(this.#keys, records, this.next);
    for (const { end, first } of records.lost) {
      this.lost = { first: this.lost?.first ?? first, end };
    }
    for (const [producerId, { end }] of this.#undecided) {
      if (end <= this.next) this.#undecided.delete(producerId);
    }
  }

  /**
   * Reads some messages from `end` on, which is at or after the last stable offset. There must be some.
   *
   * @param isUncompacted Whether no compaction has begun since the caller got the last stable offset. ⛔ Otherwise a marker
   * may be gone, and an aborted message would be committed with the producer's next transaction.
   */
  async readUnstable(isUncompacted: () => boolean): Promise<void> {
    const offset = this.end;
    const records = await this.#fetchFrom(offset, { isUncommitted: true });
    if (records === null || !isUncompacted()) return;
    const record = new RecordReader(records.bytes);
    for (let { firstOffset } = records; record.next(); firstOffset += record.offsets) {
      const { bytes, end, isBatch, isBlank, recordStart, start } = record;
      const endOffset = firstOffset + record.offsets;
      if (endOffset <= offset) continue;
      if (isBatch) {
        const keys = isTransactionalBatch(bytes, start)
          ? this.#unstableKeys(producerIdOf(bytes, start), endOffset)
          : this.#keys;
        const batch = { bytes: bytes.subarray(recordStart, end), firstOffset };
        await this.#addAll(keys, batch, Math.max(offset, firstOffset));
      } else if (isBlank && start < end && isControlBatch(bytes, start)) {
        await this.#endTransaction(producerIdOf(bytes, start), {
          isCommit: !isAbortMarker(bytes, start),
        });
      }
      this.#unstableEnd = endOffset;
    }
  }

  #unstableKeys(producerId: bigint, end: number): ShardedKeys {
    const keys = this.#undecided.get(producerId)?.keys ?? new ShardedKeys(this.#seed);
    this.#undecided.set(producerId, { keys, end });
    return keys;
  }

  async #endTransaction(producerId: bigint, { isCommit }: { isCommit: boolean }): Promise<void> {
    const keys = this.#undecided.get(producerId)?.keys;
    if (!isCommit) this.#undecided.delete(producerId);
    if (keys === undefined || !isCommit) return;
    const scan = new KeyScan(this.#turns);
    for (const [key, stored] of keys.entries()) {
      // ⛔ Older ones may be of an earlier transaction, whose marker only `readOn` has passed.
      if (offsetOf(stored) >= this.next) setIfNewer(this.#keys, key, stored);
      const turn = scan.count(key);
      if (turn !== undefined) await turn;
    }
    this.#undecided.delete(producerId);
  }

  /** Adds the keys from an offset on, at least those of one batch. Returns the offset after the last one. */
  async #addAll(keys: ShardedKeys, records: StoredRecords, offset: number): Promise<number> {
    const { unpacking } = this.#routes, scan = new KeyScan(this.#turns);
    const open = (offset: number) => new MessageReader(records, { offset, unpacking });
    let reader = open(offset), isHolding = false;
    try {
      for (;;) {
        if (!reader.next()) {
          if (!reader.isCut || reader.endOffset > offset) return reader.endOffset;
          await unpacking.next();
          reader = open(offset);
          continue;
        }
        if (!isHolding && reader.bytes.length > UNHELD_BYTES_MAX) {
          isHolding = true;
          const held = unpacking.hold();
          if (held !== undefined) {
            reader = open(offset = reader.offset);
            await held;
            continue;
          }
        }
        const message = reader.message();
        const turn = scan.count(message.key ?? NO_KEY);
        this.#add(keys, message);
        if (turn !== undefined) await turn;
      }
    } finally {
      if (isHolding) unpacking.endHold();
    }
  }

  #add(keys: ShardedKeys, { key, offset, value }: Message): void {
    if (key === null) return;
    const stored = value === null ? -2 - offset : offset;
    if (key.length > TABLE_KEY_BYTES_MAX) this.hasLongKeys = true;
    else if (offset < this.#unstableEnd) setIfNewer(keys, key, stored);
    else keys.set(key, stored);
  }

  /** Returns at least one record; `null`: the offset was trimmed, and `next` has moved. */
  async #fetchFrom(offset: number, isolation: Isolation): Promise<FetchedRecords | null> {
    const records = await this.#fetch(offset, {
      count: Infinity,
      maxBytes: READ_BYTES,
      ...isolation,
    });
    if (records !== "trimmed" && records.bytes.length > 0) return records;
    const first = logStartOffsetOf(await this.#routes.mustFindPartition(this.partition));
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
      if (reader.next()) return reader.offset === offset ? detachedMessage(reader) : null;
      if (!reader.isCut) return null;
    }
  }

  /** The message that an entry has named is gone, and so is the key unless it has a newer one. */
  forget(key: Uint8Array, { offset }: KeyLocation): void {
    if (this.placeOf(key)?.offset === offset) this.#keys.set(key, -1);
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

function setIfNewer(keys: ShardedKeys, key: Uint8Array, stored: number): void {
  if (offsetOf(stored) > offsetOf(keys.get(key))) {
    keys.set(key, stored);
  }
}

/** Views keep the whole batch in memory. So the current message is copied, unless it is most of the batch. */
function detachedMessage(reader: MessageReader): Message {
  const message = reader.message();
  if (reader.end - reader.start >= UNCOPIED_FRACTION_MIN * reader.bytes.buffer.byteLength) {
    return message;
  }
  const { headers, key, value, ...place } = message;
  return {
    ...place,
    key: key?.slice() ?? null,
    value: value?.slice() ?? null,
    headers: headers.map(({ name, value }) => ({ name, value: value?.slice() ?? null })),
  };
}

/**
 * The key index of one partition: the offset of each key's latest message. It reads the partition
 * once, and then updates incrementally.
 *
 * An entry may be out of date: compaction may have removed the key's tombstone before the index
 * read it. Compaction removes a value before its tombstone. So if an up-to-date index points to an
 * offset that no longer has a message, the key is deleted.
 *
 * The index also reads beyond the last stable offset. Otherwise one open transaction would hide all
 * later messages, although they are acknowledged. In that part of the log, it keeps each
 * transaction's keys separate until the transaction's marker arrives. It reads the part again once
 * the last stable offset has passed it.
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
} from "../../../controller/mod.ts";
import { KeyScan } from "./key_scan.ts";
import { ShardedKeys } from "./sharded_keys.ts";

/** Size of one read, in bytes. Processing it blocks the main thread. */
const READ_BYTES = 128 * 1024;
const NO_KEY = new Uint8Array(0);
/** Memory used by an empty index, in bytes. */
const EMPTY_INDEX_BYTES = 512;
/** Maximum length of an indexed key, in bytes. A longer key would not fit into a URL. */
export const TABLE_KEY_BYTES_MAX = 6000;

/** The location of a key's latest message. */
export interface KeyLocation {
  readonly offset: number;
  readonly isTombstone: boolean;
}

interface FetchedRecords extends StoredRecords {
  readonly lost: readonly OffsetRange[];
}

/** The keys of a transaction whose marker has not been read yet. */
interface UnstableKeys {
  readonly keys: ShardedKeys;
  /** The offset after its last batch. */
  end: number;
}

/** Dependencies of {@link KeyIndex}. */
interface KeyIndexDeps {
  readonly routes: Routes;
  readonly topicId: string;
  /** See `ShardedKeys`. */
  readonly seed: number;
  readonly scheduler: Scheduler;
}

/**
 * Indexes one partition for `Tables`. Calls of `readStable` and `readUnstable` must not overlap.
 */
export class KeyIndex {
  readonly partition: string;
  /** The offset of the next read of committed messages. It never exceeds the last stable offset. */
  next = 0;
  /**
   * The range from the first to the last offset lost in a restore, or `null` if no hole was found.
   */
  lost: OffsetRange | null = null;
  /** Whether a key was skipped because it exceeds {@link TABLE_KEY_BYTES_MAX}. */
  hasLargeKeys = false;
  /** Maps each key to the offset of its value, or to `-2 - offset` for a tombstone. */
  readonly #keys: ShardedKeys;
  /** Keys of open transactions, by producer id. Entries below `next` are stale. */
  readonly #openTransactions: Map<bigint, UnstableKeys> = new Map();
  /** The offset at which `readUnstable` stopped. */
  #unstableEnd = 0;
  readonly #deps: KeyIndexDeps;

  constructor(partition: string, deps: KeyIndexDeps) {
    this.partition = partition;
    this.#deps = deps;
    this.#keys = new ShardedKeys(deps.seed);
  }

  get usedBytes(): number {
    let bytes = EMPTY_INDEX_BYTES + this.#keys.usedBytes;
    for (const { keys } of this.#openTransactions.values()) bytes += keys.usedBytes;
    return bytes;
  }

  /** The offset after the last indexed message, stable or not. */
  get end(): number {
    return Math.max(this.next, this.#unstableEnd);
  }

  /** Whether the key has a value, or may get one when an open transaction commits. */
  mayHaveValue(key: Uint8Array): boolean {
    if (key.length > TABLE_KEY_BYTES_MAX) return this.hasLargeKeys;
    if (this.#keys.get(key) >= 0) return true;
    return this.#openTransactions.values().some(({ keys }) => keys.get(key) >= this.next);
  }

  locationOf(key: Uint8Array): KeyLocation | null {
    const stored = this.#keys.get(key);
    if (stored === -1) return null;
    return { offset: offsetOf(stored), isTombstone: stored < 0 };
  }

  /** Iterates over all keys, as views. The number is negative if the key has no value. */
  entries(): Iterable<[Uint8Array, number]> {
    return this.#keys.entries();
  }

  /** Returns a limited number of the keys with a value, old and new ones alike, as views. */
  someKeys(): Uint8Array[] {
    return Iterator.from(this.#keys.entries({ shards: 1 })).filter(([, stored]) => stored >= 0)
      .map(([key]) => key).toArray();
  }

  /** Iterates over the keys whose latest message is a tombstone, with its offset. */
  *tombstones(): Iterable<[Uint8Array, number]> {
    for (const [key, stored] of this.#keys.entries()) {
      if (stored < -1) yield [key, offsetOf(stored)];
    }
  }

  /** Indexes the next committed messages. `next` must be below the last stable offset. */
  async readStable(): Promise<void> {
    const records = await this.#fetchFrom(this.next, { isUncommitted: false });
    if (records === null) return;
    this.next = await this.#addAll(this.#keys, records, this.next);
    for (const { end, first } of records.lost) {
      this.lost = { first: this.lost?.first ?? first, end };
    }
    for (const [producerId, { end }] of this.#openTransactions) {
      if (end <= this.next) this.#openTransactions.delete(producerId);
    }
  }

  /**
   * Indexes the next messages beyond the last stable offset, where transactions may still be open.
   * Call it only if the index has reached that offset, but not the high watermark.
   *
   * @param isUncompacted Whether no compaction has started since the caller read the last stable
   * offset. A compaction may have removed an abort marker. The index would then take the aborted
   * messages for a part of the producer's next transaction.
   */
  async readUnstable(isUncompacted: () => boolean): Promise<void> {
    const offset = this.end;
    const records = await this.#fetchFrom(offset, { isUncommitted: true });
    if (records === null || !isUncompacted()) return;
    const record = new RecordReader(records.bytes);
    const lostEnd = this.#deps.routes.partitionNow(this.partition)?.lost?.end ?? 0;
    for (let { firstOffset } = records; record.next(); firstOffset += record.offsets) {
      const { bytes, end, isBatch, isBlank, recordStart, start } = record;
      const endOffset = firstOffset + record.offsets;
      if (endOffset <= offset) continue;
      // ⛔ A lost marker may have been an abort. `readStable` indexes the transactions that did
      // commit.
      if (isBlank && firstOffset < lostEnd) this.#openTransactions.clear();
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
    const keys = this.#openTransactions.get(producerId)?.keys ?? new ShardedKeys(this.#deps.seed);
    this.#openTransactions.set(producerId, { keys, end });
    return keys;
  }

  async #endTransaction(producerId: bigint, { isCommit }: { isCommit: boolean }): Promise<void> {
    const keys = this.#openTransactions.get(producerId)?.keys;
    if (!isCommit) this.#openTransactions.delete(producerId);
    if (keys === undefined || !isCommit) return;
    const scan = new KeyScan(this.#deps.scheduler);
    for (const [key, stored] of keys.entries()) {
      // Skip older entries. They may belong to an earlier transaction, whose marker only
      // `readStable` has seen.
      if (offsetOf(stored) >= this.next) setIfNewer(this.#keys, key, stored);
      const pause = scan.count(key);
      if (pause !== undefined) await pause;
    }
    this.#openTransactions.delete(producerId);
  }

  /**
   * Indexes the keys from `offset` onward, at least one batch. Returns the offset after the last
   * indexed message.
   */
  async #addAll(keys: ShardedKeys, records: StoredRecords, offset: number): Promise<number> {
    const { decompression } = this.#deps.routes;
    const scan = new KeyScan(this.#deps.scheduler);
    const open = (offset: number) => new MessageReader(records, { offset, decompression });
    let reader = open(offset);
    let isHolding = false;
    try {
      for (;;) {
        if (!reader.next()) {
          if (!reader.isThrottled || reader.endOffset > offset) return reader.endOffset;
          await decompression.next();
          reader = open(offset);
          continue;
        }
        if (!isHolding && reader.bytes.length > UNHELD_BYTES_MAX) {
          isHolding = true;
          const held = decompression.hold();
          if (held !== undefined) {
            offset = reader.offset;
            reader = open(offset);
            await held;
            continue;
          }
        }
        const message = reader.message();
        const pause = scan.count(message.key ?? NO_KEY);
        this.#add(keys, message);
        if (pause !== undefined) await pause;
      }
    } finally {
      if (isHolding) decompression.endHold();
    }
  }

  #add(keys: ShardedKeys, { key, offset, value }: Message): void {
    if (key === null) return;
    const stored = value === null ? -2 - offset : offset;
    if (key.length > TABLE_KEY_BYTES_MAX) this.hasLargeKeys = true;
    else if (offset < this.#unstableEnd) setIfNewer(keys, key, stored);
    else keys.set(key, stored);
  }

  /**
   * Fetches at least one record. If `offset` is below the log start offset, advances `next` and
   * returns `null`.
   */
  async #fetchFrom(offset: number, isolation: Isolation): Promise<FetchedRecords | null> {
    const records = await this.#fetch(offset, {
      count: Infinity,
      maxBytes: READ_BYTES,
      ...isolation,
    });
    if (records !== "trimmed") {
      // Indexing can wait for other work, so it must not hold the read's buffer.
      const { release, ...borrowed } = records;
      const bytes = borrowed.bytes.slice();
      release?.();
      if (bytes.length > 0) return { ...borrowed, bytes };
    }
    const first = logStartOffsetOf(await this.#deps.routes.mustFindPartition(this.partition));
    if (first <= offset) {
      throw new UnavailableError(`failed to read ${this.partition} at offset ${offset}`);
    }
    this.next = first;
    return null;
  }

  /** Returns the message at an offset, or `null` if it was removed. */
  async messageAt(offset: number): Promise<Message | null> {
    const { decompression } = this.#deps.routes;
    // The index contains only committed messages, but they may be above the last stable offset.
    const records = await this.#fetch(offset, { count: 1, maxBytes: 1, isUncommitted: true });
    if (records === "trimmed") return null;
    try {
      for (;; await decompression.next()) {
        const reader = new MessageReader(records, { offset, decompression });
        if (reader.next()) return reader.offset === offset ? detachedMessage(reader) : null;
        if (!reader.isThrottled) return null;
      }
    } finally {
      records.release?.();
    }
  }

  /**
   * Whether compaction has removed the key's indexed value. The key is then deleted here, or was
   * written again since the last update.
   */
  async isRemoved(key: Uint8Array): Promise<boolean> {
    const offset = this.#keys.get(key);
    return offset >= 0 && await this.messageAt(offset) === null;
  }

  /** Removes a key whose indexed message no longer exists, unless a newer one has been indexed. */
  forget(key: Uint8Array, { offset }: KeyLocation): void {
    if (this.locationOf(key)?.offset === offset) this.#keys.set(key, -1);
  }

  async #fetch(
    offset: number,
    limits: Isolation & { count: number; maxBytes: number },
  ): Promise<FetchedRecords & { release: (() => void) | undefined } | "trimmed"> {
    try {
      const spec = { offset, ...limits, topicId: this.#deps.topicId };
      const { bytes, firstOffset = offset, lost = [], release } = await fetchPastHoles(
        this.#deps.routes,
        this.partition,
        spec,
      );
      return { bytes, firstOffset, lost, release };
    } catch (error) {
      if (errorCodeOf(error) === "offsetOutOfRange") return "trimmed";
      throw error;
    }
  }
}

/** Decodes the offset of an entry. Returns −1 for an absent entry. */
function offsetOf(stored: number): number {
  return stored < 0 ? -2 - stored : stored;
}

function setIfNewer(keys: ShardedKeys, key: Uint8Array, stored: number): void {
  if (offsetOf(stored) > offsetOf(keys.get(key))) {
    keys.set(key, stored);
  }
}

/** Copies the current message out of the read's buffer. */
function detachedMessage(reader: MessageReader): Message {
  const { headers, key, value, ...place } = reader.message();
  return {
    ...place,
    key: key?.slice() ?? null,
    value: value?.slice() ?? null,
    headers: headers.map(({ name, value }) => ({ name, value: value?.slice() ?? null })),
  };
}

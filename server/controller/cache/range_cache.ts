/**
 * The cache of committed ranges. It holds data that a node has read or prefetched, up to the
 * `read_cache` memory limit.
 *
 * **Invalidation** is not needed. Committed records are immutable, and a key identifies one log: a
 * compacted segment has a new generation, and a re-created topic has new segment numbers. A range
 * may contain deleted records, so callers check the offset against metadata first. They also trim
 * results at their high watermark or last stable offset.
 *
 * **Eviction.** Fully consumed ranges are evicted first, so a scan recycles its own memory. Other
 * ranges follow in LRU order, subject to the {@link Priority}. Each kind of range is limited to
 * half of the cache, so that one reader can't evict all others. A range that exceeds this limit is
 * cached as the only one of its kind.
 *
 * **Loads** are owned by the cache, not by the reader that starts them. A range is inserted when
 * its load starts, so other readers share the load, and it continues if the client disconnects.
 *
 * @module
 */

import type { Clock, Timer } from "../../../world/mod.ts";
import { poolBytes } from "../../common/mod.ts";

/**
 * Limits for loading a range into the cache, by the load's priority. Each kind of cached data has
 * its own size limit, and `fraction` is how much of it the load may fill. To make room, the load
 * may evict an unread range of its kind only if that has been idle for `idleMs`. Otherwise a
 * consumer of many partitions would evict the ranges that it is about to read.
 */
const PRIORITIES = {
  /** A reader is waiting for the range. */
  blocking: { fraction: 1, idleMs: 0 },
  /** A reader will return for the range, and reads other partitions in the meantime. */
  deferred: { fraction: 1, idleMs: 10_000 },
  prefetch: { fraction: 3 / 4, idleMs: 60_000 },
} as const;

/** See {@link PRIORITIES}. */
export type Priority = keyof typeof PRIORITIES;

/** Idle time before a range of another kind may evict an unread remote range, in milliseconds. */
const REMOTE_IDLE_MS = 10_000;
/** Interval between expiry scans, in milliseconds. */
const EXPIRY_INTERVAL_MS = 500;
/** Fixed memory overhead of a range, in bytes. */
const OVERHEAD_BYTES = 512;

/** Describes one kind of cached range. Each user of the cache declares its kind as a constant. */
export interface RangeKind<Value> {
  /** Size of a value, in bytes. */
  sizeOf(value: Value): number;
  /** Returns the positions that a loaded value covers. Default: the requested ones. */
  boundsOf?(value: Value): { start: number; end: number };
  /** Frees the memory of a value that is evicted or removed. */
  free?(value: Value): void;
  /** Whether a miss costs a request to a peer or the bucket. */
  readonly isRemote: boolean;
  /** Idle time after which a range expires, in milliseconds. Default: never. */
  readonly expiryMs?: number;
  /**
   * Time for which a failure is cached so that returning readers get the error, in milliseconds.
   * Default: 0.
   */
  readonly failureMs?: number;
}

/** Identifies a log, or the single reader that owns a range. */
type Key = string | object;

/** Describes a load. Omit `start` and `end` if the key has only one range. */
export interface RangeLoad<Value> {
  readonly key: Key;
  /** An offset or a block number, depending on the kind. `end` is exclusive. */
  readonly start?: number;
  readonly end?: number;
  /** The accounted size until the load completes. */
  readonly expectedBytes: number;
  readonly priority: Priority;
  readonly load: () => Promise<Value>;
}

/** A range that is loading, loaded or failed. Readers may modify only `pins`. */
export class CachedRange<Value> {
  start = 0;
  end = 1;
  /**
   * `null` while loading, after a failure, and after eviction. Pin the range to use it across an
   * `await`.
   */
  value: Value | null = null;
  error: Error | null = null;
  /** Resolves when the load succeeds or fails. Never rejects. */
  arrival: Promise<void> = Promise.resolve();
  /** A pinned range isn't evicted. A load in flight holds one pin. */
  pins = 0;
  /** Time of the last read, or of the start or completion of the load. */
  usedMs = 0;
  sizeBytes = 0;

  constructor(readonly kind: RangeKind<Value>, readonly key: Key) {}
}

/** The ranges of one kind. Each is in either `consumed` or `unread`. Both sets are in LRU order. */
class Section {
  readonly byKey: Map<Key, Set<CachedRange<unknown>>> = new Map();
  readonly consumed: Set<CachedRange<unknown>> = new Set();
  readonly unread: Set<CachedRange<unknown>> = new Set();
  usedBytes = 0;

  has(range: CachedRange<unknown>): boolean {
    return this.unread.has(range) || this.consumed.has(range);
  }
}

/**
 * Owns a node's cached ranges. Called by the disk, peer and bucket sources, by queues and by
 * `CursorSource`.
 */
export class RangeCache {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  readonly #bytesMax: number;
  readonly #sections: Map<RangeKind<unknown>, Section> = new Map();
  #usedBytes = 0;
  #expiryTimer: Timer | null = null;
  #isStopped = false;

  constructor(clock: Pick<Clock, "after" | "nowMs">, bytesMax: number = poolBytes("readCache")) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Returns the number of ranges of a kind. */
  count(kind: RangeKind<unknown>): number {
    const { consumed, unread } = this.#sectionOf(kind);
    return consumed.size + unread.size;
  }

  /**
   * Returns the range that covers a position, even if it is loading or recently failed. Doesn't
   * update LRU order.
   */
  find<Value>(kind: RangeKind<Value>, key: Key, at: number = 0): CachedRange<Value> | null {
    for (const range of this.#sectionOf(kind).byKey.get(key) ?? []) {
      if (at < range.start || at >= range.end) continue;
      const mayRetry = range.error !== null &&
        this.#clock.nowMs() - range.usedMs >= (kind.failureMs ?? 0);
      if (!mayRetry) return range as CachedRange<Value>;
      this.remove(range);
    }
    return null;
  }

  /** Starts a load. Returns `null` if the range doesn't fit. */
  load<Value>(kind: RangeKind<Value>, request: RangeLoad<Value>): CachedRange<Value> | null {
    const { end = 1, expectedBytes, key, load, priority, start = 0 } = request;
    if (!this.makeSpace(kind, { bytes: expectedBytes, priority })) return null;
    const range = Object.assign(new CachedRange(kind, key), { start, end, pins: 1 });
    this.#add(range, expectedBytes);
    range.arrival = load().then((value) => {
      Object.assign(range, { value }, kind.boundsOf?.(value));
    }, (error) => {
      range.error = error;
    }).then(() => {
      this.touch(range, { isConsumed: range.error !== null });
      this.resize(range);
      range.pins--;
    });
    return range;
  }

  /**
   * Stores a value as the only range of its key. If it doesn't fit, frees the value and returns
   * `null`.
   */
  put<Value>(
    kind: RangeKind<Value>,
    { key, priority, value }: { key: Key; priority: Priority; value: Value },
  ): CachedRange<Value> | null {
    const replaced = this.find(kind, key);
    const bytes = kind.sizeOf(value);
    if (replaced !== null) this.remove(replaced);
    if (!this.makeSpace(kind, { bytes, priority })) {
      kind.free?.(value);
      return null;
    }
    const range = new CachedRange(kind, key);
    range.value = value;
    this.#add(range, bytes);
    return range;
  }

  /**
   * Records a read. Set `isConsumed` if it reached the end of the range, which is then evicted
   * first.
   */
  touch(range: CachedRange<unknown>, { isConsumed = false } = {}): void {
    const { consumed, unread } = this.#sectionOf(range.kind);
    if (!consumed.delete(range) && !unread.delete(range)) return;
    (isConsumed ? consumed : unread).add(range);
    range.usedMs = this.#clock.nowMs();
  }

  /** Updates a range's accounted size, and evicts other ranges if the limit is exceeded. */
  resize(range: CachedRange<unknown>): void {
    const { kind, sizeBytes, value } = range;
    if (!this.#sectionOf(kind).has(range)) return;
    this.#setSize(range, OVERHEAD_BYTES + (value === null ? 0 : kind.sizeOf(value)));
    if (range.sizeBytes <= sizeBytes) return;
    range.pins++;
    this.makeSpace(kind, { bytes: 0, priority: "blocking" });
    range.pins--;
  }

  /**
   * Removes a range, even one that is loading, and transfers ownership of its value. The caller
   * must free it.
   */
  take(range: CachedRange<unknown>): void {
    const { byKey, consumed, unread } = this.#sectionOf(range.kind);
    if (!consumed.delete(range) && !unread.delete(range)) return;
    const siblings = byKey.get(range.key)!;
    siblings.delete(range);
    if (siblings.size === 0) byKey.delete(range.key);
    this.#setSize(range, 0);
  }

  /** Removes a range, and frees its value. */
  remove(range: CachedRange<unknown>): void {
    const { kind, value } = range;
    this.take(range);
    range.value = null;
    // Call `free` last, because it may re-enter the cache.
    if (value !== null) kind.free?.(value);
  }

  /** Evicts ranges to free `bytes` for the kind. Returns whether it succeeded. */
  makeSpace(
    kind: RangeKind<unknown>,
    { bytes, priority }: { bytes: number; priority: Priority },
  ): boolean {
    const { fraction, idleMs } = PRIORITIES[priority];
    const own = this.#sectionOf(kind);
    const sectionBytesMax = fraction * this.#bytesMax / 2;
    const neededBytes = Math.min(OVERHEAD_BYTES + bytes, sectionBytesMax);
    for (;;) {
      const isSectionFull = own.usedBytes + neededBytes > sectionBytesMax;
      if (!isSectionFull && this.#usedBytes + neededBytes <= this.#bytesMax) return true;
      const victim = this.#chooseVictim(kind, { idleMs, isSectionFull });
      // Always admit one non-prefetch range per kind. Otherwise other kinds could starve its
      // readers.
      if (victim === undefined) return own.usedBytes === 0 && priority !== "prefetch";
      this.remove(victim);
    }
  }

  /** Stops the expiry timer. */
  stop(): void {
    this.#isStopped = true;
    this.#expiryTimer?.cancel();
  }

  /**
   * Selects the next range to evict for a range of `kind`. Prefers a range of the kind that uses
   * the most memory.
   */
  #chooseVictim(
    kind: RangeKind<unknown>,
    { idleMs, isSectionFull }: { idleMs: number; isSectionFull: boolean },
  ): CachedRange<unknown> | undefined {
    const sections = isSectionFull
      ? [this.#sectionOf(kind)]
      : [...this.#sections.values()].sort((a, b) => b.usedBytes - a.usedBytes);
    const oldest = (list: "consumed" | "unread") =>
      sections.flatMap((section) => section[list].values().find(({ pins }) => pins === 0) ?? []);
    const isIdle = (range: CachedRange<unknown>) =>
      this.#clock.nowMs() - range.usedMs >=
      (range.kind === kind ? idleMs : range.kind.isRemote ? REMOTE_IDLE_MS : 0);
    return oldest("consumed")[0] ?? oldest("unread").find(isIdle);
  }

  #sectionOf(kind: RangeKind<unknown>): Section {
    let section = this.#sections.get(kind);
    if (section === undefined) {
      section = new Section();
      this.#sections.set(kind, section);
    }
    return section;
  }

  #add(range: CachedRange<unknown>, bytes: number): void {
    const { byKey, unread } = this.#sectionOf(range.kind);
    byKey.set(range.key, (byKey.get(range.key) ?? new Set<typeof range>()).add(range));
    unread.add(range);
    range.usedMs = this.#clock.nowMs();
    this.#setSize(range, OVERHEAD_BYTES + bytes);
    if (range.kind.expiryMs !== undefined) this.#armExpiry();
  }

  #setSize(range: CachedRange<unknown>, bytes: number): void {
    this.#sectionOf(range.kind).usedBytes += bytes - range.sizeBytes;
    this.#usedBytes += bytes - range.sizeBytes;
    range.sizeBytes = bytes;
  }

  #armExpiry(): void {
    if (this.#isStopped) return;
    this.#expiryTimer ??= this.#clock.after(EXPIRY_INTERVAL_MS, () => this.#expire());
  }

  #expire(): void {
    this.#expiryTimer = null;
    for (const [{ expiryMs }, section] of this.#sections) {
      if (expiryMs === undefined) continue;
      for (const list of [section.consumed, section.unread]) {
        for (const range of list) {
          if (this.#clock.nowMs() - range.usedMs < expiryMs) break;
          if (range.pins === 0) this.remove(range);
        }
      }
      if (section.usedBytes > 0) this.#armExpiry();
    }
  }
}

/**
 * The cache of committed ranges. It keeps what a node has read or prefetched, within the share `read_cache` of `--memory`.
 *
 * **Nothing is invalidated.** Committed records never change, and a key names one log: a rewritten segment has another
 * generation, and a recreated topic has other segment numbers. A range may hold records that were deleted since. So readers
 * check the offset in metadata first, and cut what they get at their own high watermark or last stable offset.
 *
 * **Eviction.** Ranges that were read to their end go first, so a scan reuses its own memory. Then the least recently used
 * ones go, as far as the {@link Priority} allows. One kind of range takes at most half of the cache, so no reader can evict
 * everybody. A range that is larger than that half is kept alone.
 *
 * **A load belongs to the cache**, and not to the reader that began it. It is in the cache from its start, so other readers
 * share it, and it goes on if that client hangs up.
 *
 * @module
 */

import type { Clock, Timer } from "../../../world/mod.ts";
import { shareBytes } from "../../common/mod.ts";

/**
 * By the reason for a load: how much of its kind's half it may fill, and how long an unread range of that kind must be idle
 * before it is evicted. ⛔ Without the idle time, a consumer of many partitions would evict what it is about to read.
 */
const PRIORITIES = {
  /** A reader waits for the range. */
  blocking: { fraction: 1, idleMs: 0 },
  /** A reader comes back for the range, and reads other partitions meanwhile. */
  deferred: { fraction: 1, idleMs: 10_000 },
  prefetch: { fraction: 3 / 4, idleMs: 60_000 },
} as const;

/** See {@link PRIORITIES}. */
export type Priority = keyof typeof PRIORITIES;

/** Other kinds evict an unread range from a peer or the bucket only after this idle time, in milliseconds. */
const REMOTE_IDLE_MS = 10_000;
/** Interval of the search for expired ranges, in milliseconds. */
const EXPIRY_INTERVAL_MS = 500;
/** Memory of a range besides its content, in bytes. */
const OVERHEAD_BYTES = 512;

/** One kind of cached ranges. Its owner declares it as a constant. */
export interface RangeKind<Value> {
  /** Size of a value, in bytes. */
  sizeOf(value: Value): number;
  /** The positions that a loaded value covers. Default: those that were asked for. */
  boundsOf?(value: Value): { start: number; end: number };
  /** Frees the memory of a value that is evicted or removed. */
  free?(value: Value): void;
  /** Whether a miss costs a request to a peer or the bucket. */
  readonly isRemote: boolean;
  /** An idle range expires after this time, in milliseconds. Default: never. */
  readonly expiryMs?: number;
  /** A failed load stays for this time, so that readers who come back get its error, in milliseconds. Default: 0. */
  readonly failureMs?: number;
}

/** Names a log, or the one reader that a range is for. */
type Key = string | object;

/** What to load. Without `start` and `end` the key has only one range. */
export interface RangeLoad<Value> {
  readonly key: Key;
  /** Offsets or block numbers, as the kind chooses. `end` is exclusive. */
  readonly start?: number;
  readonly end?: number;
  /** What the range counts until it has arrived. */
  readonly expectedBytes: number;
  readonly priority: Priority;
  readonly load: () => Promise<Value>;
}

/** One range: in flight, loaded or failed. Readers change only `pins`. */
export class CachedRange<Value> {
  start = 0;
  end = 1;
  /** `null`: the range is in flight, has failed, or was evicted. ⛔ After an `await` it is valid only with a pin. */
  value: Value | null = null;
  error: Error | null = null;
  /** Resolves when the load has ended. Never rejects. */
  arrival: Promise<void> = Promise.resolve();
  /** A pinned range isn't evicted. A load in flight holds one pin. */
  pins = 0;
  /** When the load began or ended, or the range was last read. */
  usedMs = 0;
  sizeBytes = 0;

  constructor(readonly kind: RangeKind<Value>, readonly key: Key) {}
}

/** The ranges of one kind. Each is in `consumed` or in `unread`, the least recently used one first. */
class Section {
  readonly byKey: Map<Key, Set<CachedRange<unknown>>> = new Map();
  readonly consumed: Set<CachedRange<unknown>> = new Set();
  readonly unread: Set<CachedRange<unknown>> = new Set();
  usedBytes = 0;

  has(range: CachedRange<unknown>): boolean {
    return this.unread.has(range) || this.consumed.has(range);
  }
}

/** Owns all cached ranges of a node. The sources in this folder, the bucket's reader, queues and shared cursors call it. */
export class RangeCache {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  readonly #bytesMax: number;
  readonly #sections: Map<RangeKind<unknown>, Section> = new Map();
  #usedBytes = 0;
  #expiryTimer: Timer | null = null;
  #isStopped = false;

  constructor(clock: Pick<Clock, "after" | "nowMs">, bytesMax: number = shareBytes("readCache")) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Number of ranges of a kind. */
  count(kind: RangeKind<unknown>): number {
    const { consumed, unread } = this.#sectionOf(kind);
    return consumed.size + unread.size;
  }

  /** Returns the range that covers a position. It may be in flight, or have failed recently. This counts as no use. */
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

  /** Begins a load. Returns `null` if there is no space for it. */
  load<Value>(kind: RangeKind<Value>, wanted: RangeLoad<Value>): CachedRange<Value> | null {
    const { end = 1, expectedBytes, key, load, priority, start = 0 } = wanted;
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

  /** Adds a value as the only range of its key. If there is no space, it frees the value and returns `null`. */
  put<Value>(
    kind: RangeKind<Value>,
    { key, priority, value }: { key: Key; priority: Priority; value: Value },
  ): CachedRange<Value> | null {
    const replaced = this.find(kind, key), bytes = kind.sizeOf(value);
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

  /** Notes a read. `isConsumed`: it has reached the range's end, so the range is among the first to be evicted. */
  touch(range: CachedRange<unknown>, { isConsumed = false } = {}): void {
    const { consumed, unread } = this.#sectionOf(range.kind);
    if (!consumed.delete(range) && !unread.delete(range)) return;
    (isConsumed ? consumed : unread).add(range);
    range.usedMs = this.#clock.nowMs();
  }

  /** Counts the present size of a range's value, and evicts others if it has grown beyond the limit. */
  resize(range: CachedRange<unknown>): void {
    const { kind, sizeBytes, value } = range;
    if (!this.#sectionOf(kind).has(range)) return;
    this.#setSize(range, OVERHEAD_BYTES + (value === null ? 0 : kind.sizeOf(value)));
    if (range.sizeBytes <= sizeBytes) return;
    range.pins++;
    this.makeSpace(kind, { bytes: 0, priority: "blocking" });
    range.pins--;
  }

  /** Takes a range out of the cache, also one in flight. The caller owns its value from now on, and frees it. */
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
    // Last: `free` may call the cache.
    if (value !== null) kind.free?.(value);
  }

  /** Evicts ranges until `bytes` more of a kind fit. Returns whether they do. */
  makeSpace(
    kind: RangeKind<unknown>,
    { bytes, priority }: { bytes: number; priority: Priority },
  ): boolean {
    const { fraction, idleMs } = PRIORITIES[priority];
    const own = this.#sectionOf(kind), ownBytesMax = fraction * this.#bytesMax / 2;
    const neededBytes = Math.min(OVERHEAD_BYTES + bytes, ownBytesMax);
    for (;;) {
      const isOwnFull = own.usedBytes + neededBytes > ownBytesMax;
      if (!isOwnFull && this.#usedBytes + neededBytes <= this.#bytesMax) return true;
      const victim = this.#chooseVictim(kind, { idleMs, isOwnFull });
      // ⛔ Each kind may have one range for a reader. Otherwise other kinds could stop its readers forever.
      if (victim === undefined) return own.usedBytes === 0 && priority !== "prefetch";
      this.remove(victim);
    }
  }

  /** Stops the expiry timer. */
  stop(): void {
    this.#isStopped = true;
    this.#expiryTimer?.cancel();
  }

  /** The next range to evict for a range of `kind`. The kind that uses most memory pays first. */
  #chooseVictim(
    kind: RangeKind<unknown>,
    { idleMs, isOwnFull }: { idleMs: number; isOwnFull: boolean },
  ): CachedRange<unknown> | undefined {
    const sections = isOwnFull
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
    if (section === undefined) this.#sections.set(kind, section = new Section());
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

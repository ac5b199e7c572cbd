/**
 * A memory pool from which concurrent work reserves bytes, with fair queuing between users. Rules Y2 and Y3 are defined
 * in docs/internals/memory.md.
 *
 * @module
 */

import { type Clock, type Timer, untilAborted } from "../../world/mod.ts";
import { UnavailableError } from "./errors.ts";

/** Maximum fraction of a pool that one owner may hold in several reservations. */
const OWNER_FRACTION_MAX = 3 / 4;
/** Interval at which a pool with waiters checks for stalled holders, in milliseconds. */
const EVICTION_CHECK_MS = 500;
/** Stall time (ms) after which a holder is evicted. It depends on whether the waiter has the same owner. */
export const STALL_MS_MAX = { otherOwner: 2000, sameOwner: 10_000 } as const;

/** The client that holds a reservation. The pool evicts it if it stalls while others wait. */
export interface Holder {
  /**
   * Returns how long the client has made no progress, in milliseconds.
   *
   * @param heldMs How long it has held the reservation while others waited.
   */
  stalledMs(heldMs: number): number;
  /** Disconnects the client. Its reservations are released soon afterwards. */
  evict(): void;
  /** Called when its reservation is granted, resized or released. */
  onResized?(changeBytes: number): void;
}

/** Options of {@link MemoryPool.reserve}. */
export interface ReserveOptions {
  /** The user, or `null` for unauthenticated clients and internal work. */
  readonly owner: string | null;
  readonly holder?: Holder | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Maximum time to wait, in milliseconds. Default: no limit. */
  readonly timeoutMs?: number | undefined;
}

/** Bytes that are reserved in a pool. */
export interface Reservation {
  readonly bytes: number;
  /** Resizes without waiting, even beyond the pool's capacity. Grow it only for memory that is already allocated. */
  readonly resize: (bytes: number) => void;
  /** Returns the bytes to the pool. Further calls do nothing. */
  readonly release: () => void;
}

interface Account {
  readonly owner: string | null;
  heldBytes: number;
  readonly held: Set<Entry>;
  /** In order of arrival. */
  readonly waiting: Set<Entry>;
}

interface Entry {
  readonly account: Account;
  readonly holder: Holder | undefined;
  bytes: number;
  /** Time of the first eviction check at which the reservation was held. */
  seenMs?: number;
  onGranted?: () => void;
}

/**
 * Grants reservations from one share of the memory budget, by these rules:
 *
 * - The owner that holds the fewest bytes is served first. Each owner's requests are served in order.
 * - ⛔ Y2: an owner that holds nothing is granted any size if a quarter of the pool is free. Otherwise the largest
 *   message would wait forever on a small node, and one owner's slow requests would block all other large requests.
 *   The pool can therefore be exceeded by one reservation.
 * - ⛔ Y3: while there are waiters, stalled holders are evicted, starting with the top consumer. Otherwise a client
 *   that stops reading would block all others.
 * - ⛔ A caller must not wait for a pool while it holds a reservation of that pool. Two such callers deadlock.
 */
export class MemoryPool {
  readonly capacityBytes: number;
  readonly #clock: Clock;
  /** The owners that have reservations or waiters, ordered by last release. */
  readonly #accounts: Map<string | null, Account> = new Map();
  #usedBytes = 0;
  #waiting = 0;
  #evictionCheck: Timer | null = null;

  constructor(capacityBytes: number, clock: Clock) {
    this.capacityBytes = capacityBytes;
    this.#clock = clock;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Number of waiting callers. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Whether an owner has reached its limit. */
  isAtLimit(owner: string | null): boolean {
    const account = this.#accounts.get(owner);
    return account !== undefined && !this.#isWithinLimit(account, 1);
  }

  /** Reserves bytes if that is possible without waiting. */
  tryReserve(bytes: number, owner: string | null, holder?: Holder): Reservation | null {
    const account = this.#accounts.get(owner) ?? newAccount(owner);
    if (
      account.waiting.size > 0 || !this.#isWithinLimit(account, bytes) ||
      !this.#fits(account, bytes)
    ) {
      return null;
    }
    const next = this.#waiting > 0 ? this.#nextWaiter() : null;
    if (next !== null && next.account.heldBytes <= account.heldBytes) return null;
    return this.charge(bytes, owner, holder);
  }

  /** Accounts for memory that is already allocated. It may exceed the capacity, in which case later callers wait. */
  charge(bytes: number, owner: string | null, holder?: Holder): Reservation {
    const entry = { account: this.#accountOf(owner), holder, bytes };
    this.#addReservation(entry);
    return this.#reservationOf(entry);
  }

  /**
   * Waits until the bytes are reserved.
   *
   * @throws {UnavailableError} after `timeoutMs`.
   * @throws the reason of `signal`.
   */
  async reserve(bytes: number, options: ReserveOptions): Promise<Reservation> {
    const { holder, owner, signal, timeoutMs } = options;
    signal?.throwIfAborted();
    const immediate = this.tryReserve(bytes, owner, holder);
    if (immediate !== null) return immediate;
    const { promise, resolve } = Promise.withResolvers<void>();
    const account = this.#accountOf(owner);
    const entry: Entry = { account, holder, bytes, onGranted: resolve };
    account.waiting.add(entry);
    this.#waiting++;
    this.#grant();
    const timer = timeoutMs === undefined ? null : this.#clock.after(timeoutMs, resolve);
    await untilAborted(signal === undefined ? [] : [signal], promise);
    timer?.cancel();
    if (!account.waiting.delete(entry)) return this.#reservationOf(entry);
    this.#waiting--;
    this.#onUsageChanged(account);
    signal?.throwIfAborted();
    // Yield first. Callers that arrived together time out together, and each error response takes about 1 ms.
    await this.#clock.scheduler.next("request");
    throw new UnavailableError(
      `failed to allocate ${bytes} bytes of memory within ${timeoutMs} ms: ` +
        "retry later, or increase --memory",
    );
  }

  #accountOf(owner: string | null): Account {
    const account = this.#accounts.get(owner) ?? newAccount(owner);
    this.#accounts.set(owner, account);
    return account;
  }

  #fits({ heldBytes }: Account, bytes: number): boolean {
    const neededBytes = heldBytes > 0
      ? bytes
      : Math.min(bytes, (1 - OWNER_FRACTION_MAX) * this.capacityBytes);
    return this.#usedBytes + neededBytes <= this.capacityBytes;
  }

  #isWithinLimit({ heldBytes }: Account, bytes: number): boolean {
    return heldBytes === 0 || heldBytes + bytes <= OWNER_FRACTION_MAX * this.capacityBytes;
  }

  #addReservation(entry: Entry): void {
    entry.account.held.add(entry);
    entry.account.heldBytes += entry.bytes;
    this.#usedBytes += entry.bytes;
    entry.holder?.onResized?.(entry.bytes);
  }

  #reservationOf(entry: Entry): Reservation {
    const { account } = entry;
    const resize = (bytes: number, isReleased: boolean) => {
      if (!account.held.has(entry)) return;
      if (isReleased) account.held.delete(entry);
      account.heldBytes += bytes - entry.bytes;
      this.#usedBytes += bytes - entry.bytes;
      entry.holder?.onResized?.(bytes - entry.bytes);
      entry.bytes = bytes;
      this.#onUsageChanged(account);
    };
    return {
      get bytes() {
        return entry.bytes;
      },
      resize: (bytes) => resize(bytes, false),
      release: () => resize(0, true),
    };
  }

  #onUsageChanged(account: Account): void {
    // Move the account to the end, so that owners with equal usage are served round-robin.
    this.#accounts.delete(account.owner);
    if (account.held.size + account.waiting.size > 0) this.#accounts.set(account.owner, account);
    this.#grant();
  }

  /** Returns the oldest waiter of the owner that holds the fewest bytes. Skips owners at their limit. */
  #nextWaiter(): Entry | null {
    let next: Entry | null = null;
    for (const account of this.#accounts.values()) {
      const [first] = account.waiting;
      if (first === undefined || !this.#isWithinLimit(account, first.bytes)) continue;
      if (next === null || account.heldBytes < next.account.heldBytes) next = first;
    }
    return next;
  }

  #grant(): void {
    for (let next; this.#waiting > 0 && (next = this.#nextWaiter());) {
      const { account } = next;
      if (!this.#fits(account, next.bytes)) break;
      account.waiting.delete(next);
      this.#waiting--;
      this.#addReservation(next);
      next.onGranted!();
    }
    if (this.#waiting > 0) {
      this.#evictionCheck ??= this.#clock.after(EVICTION_CHECK_MS, () => this.#evictStalled());
    } else {
      this.#evictionCheck?.cancel();
      this.#evictionCheck = null;
    }
  }

  /** Evicts the stalled holders of one owner: the owner that holds the most bytes among those with stalled holders. */
  #evictStalled(): void {
    this.#evictionCheck = null;
    const nowMs = this.#clock.nowMs();
    const blocked = this.#nextWaiter()?.account;
    const byUsage = [...this.#accounts.values()].sort((a, b) => b.heldBytes - a.heldBytes);
    for (const account of byUsage) {
      const blocksOther = blocked !== undefined && blocked !== account;
      if (!blocksOther && account.waiting.size === 0) continue;
      const limitMs = blocksOther ? STALL_MS_MAX.otherOwner : STALL_MS_MAX.sameOwner;
      const stalled = [...account.held].filter((entry) =>
        (entry.holder?.stalledMs(nowMs - (entry.seenMs ??= nowMs)) ?? 0) >= limitMs
      );
      for (const { holder } of stalled) holder!.evict();
      if (stalled.length > 0) break;
    }
    this.#grant();
  }
}

function newAccount(owner: string | null): Account {
  return { owner, heldBytes: 0, held: new Set(), waiting: new Set() };
}

/**
 * A memory pool from which concurrent work reserves bytes, with fair queuing. Rules Y2 and Y3 are
 * defined in docs/internals/memory.md.
 *
 * @module
 */

import { type Clock, type Timer, untilAborted } from "../../world/mod.ts";
import { UnavailableError } from "./errors.ts";

/**
 * The most that one account (a user's reservations for one kind of work) may hold, as a fraction of
 * the memory that the other accounts leave free. An account with a single reservation may exceed
 * it.
 */
const ACCOUNT_FRACTION_MAX = 3 / 4;
/** Minimum interval between two checks for stalled holders, in milliseconds. */
const EVICTION_CHECK_MS = 500;
/**
 * How long a client may hold memory without making progress before it is evicted, in milliseconds.
 * The limit is shorter if the request that waits for the memory belongs to another user.
 */
export const STALL_MS_MAX = { otherOwner: 2000, sameOwner: 10_000 } as const;
/**
 * Each traffic class below this number can always hold one reservation, whatever the other classes
 * hold.
 */
export const URGENT_CLASSES = 2;

/** The client that holds a reservation. The pool evicts it if it stalls while others wait. */
export interface Holder {
  /**
   * Returns how long the client has made no progress, in milliseconds.
   *
   * @param heldMs How long the client has held its memory while others waited for memory.
   * @param blocksOther Whether another user waits for the memory. If so, a request that is still
   * arriving slowly counts as stalled too.
   */
  stalledMs(heldMs: number, blocksOther: boolean): number;
  /** Makes the client release its reservation soon, usually by disconnecting it. */
  evict(): void;
  /** Called when its reservation is granted, resized or released. */
  onResized?(changeBytes: number): void;
}

/**
 * The requester of a reservation. Each pair of owner and traffic class has its own account and
 * queue.
 */
export interface Claimant {
  /** The user, or `null` for unauthenticated clients and internal work. */
  readonly owner: string | null;
  /**
   * The kind of work, as a number. A lower number is more urgent. Each user has a separate queue
   * for each kind, so that one kind never waits behind another. Default: 0.
   */
  readonly trafficClass?: number;
  readonly holder?: Holder | undefined;
  /**
   * The size up to which the reservation may {@link Reservation.grow}, in bytes. Default: its
   * initial size.
   */
  readonly claimBytes?: number;
}

/** Limits of a wait for memory. */
export interface WaitOptions {
  readonly signal?: AbortSignal | undefined;
  /** Maximum time to wait, in milliseconds. Default: no limit. */
  readonly timeoutMs?: number | undefined;
}

/** Bytes that are reserved in a pool. */
export interface Reservation {
  readonly bytes: number;
  /** Resizes without waiting, even beyond the pool's capacity. */
  readonly resize: (bytes: number) => void;
  /**
   * Grows to at most `claimBytes`. Returns `undefined` if it needn't wait. Rejects as
   * {@link MemoryPool.reserve}.
   */
  readonly grow: (bytes: number, options: WaitOptions) => Promise<void> | undefined;
  /** Returns the bytes to the pool. Further calls do nothing. */
  readonly release: () => void;
}

interface Account {
  readonly key: string;
  readonly owner: string | null;
  readonly trafficClass: number;
  heldBytes: number;
  readonly held: Set<Entry>;
  /** Entries that wait for their first bytes, in order of arrival. */
  readonly queue: Set<Entry>;
  /** Held entries that wait to grow. */
  readonly growing: Set<Entry>;
}

interface Entry {
  readonly account: Account;
  readonly holder: Holder | undefined;
  readonly claimBytes: number;
  bytes: number;
  /** Time of the first eviction check at which the reservation was held. */
  seenMs: number | null;
  wait: { readonly bytes: number; readonly end: () => void } | null;
}

/**
 * Grants reservations from one share of the memory budget. An *account* is one user's reservations
 * for one kind of work (traffic class). The rules are (Y2 and Y3 in docs/internals/memory.md):
 *
 * - An account may hold three quarters of what the other accounts leave free. The account that
 *   holds the fewest bytes is served first, and each account's requests are served in order.
 * - An account that holds nothing is granted any size if a quarter of the pool is free. Otherwise
 *   the largest message would wait forever on a small node. The pool can therefore be exceeded by
 *   one reservation, and by one more for each of the {@link URGENT_CLASSES}.
 * - A reservation starts or grows only if there is room for the size that it may finally reach (its
 *   *claim*). Growth bypasses all queues. The reservation that grew last can therefore always
 *   complete, and then the one before it (Dijkstra's banker's algorithm).
 * - While there are waiters, stalled clients are evicted, starting with the account that holds the
 *   most. Otherwise a client that stops reading would block all others.
 * - A caller must not wait for a second reservation while it holds one of that pool. Two such
 *   callers deadlock.
 */
export class MemoryPool {
  readonly capacityBytes: number;
  readonly #clock: Clock;
  /** The accounts that have reservations or waiters, ordered by last change. */
  readonly #accounts: Map<string, Account> = new Map();
  #usedBytes = 0;
  /** The bytes that each urgent class holds. */
  readonly #urgentBytes: number[] = Array(URGENT_CLASSES).fill(0);
  #waiting = 0;
  #shortages = 0;
  #evictionCheck: Timer | null = null;
  #reclaimedMs = -Infinity;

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

  /** Number of times that a caller had to wait, or reported a shortage. */
  get shortages(): number {
    return this.#shortages;
  }

  /**
   * Returns the bytes that remain until an account reaches its limit. The result is negative beyond
   * the limit.
   */
  availableBytes(claimant: Claimant): number {
    return this.#availableTo(this.#accounts.get(keyOf(claimant))?.heldBytes ?? 0);
  }

  /** Whether an account holds memory and has reached its limit. */
  isAtLimit(claimant: Claimant): boolean {
    return this.#accounts.has(keyOf(claimant)) && this.availableBytes(claimant) <= 0;
  }

  /** Reserves bytes if that is possible without waiting. */
  tryReserve(bytes: number, claimant: Claimant): Reservation | null {
    const entry = this.#newEntry(bytes, claimant);
    return entry.account.queue.size === 0 && this.#mayStart(entry)
      ? this.#start(entry, bytes)
      : null;
  }

  /**
   * Reserves bytes unconditionally. It may exceed the capacity, in which case later callers wait.
   */
  charge(bytes: number, claimant: Claimant): Reservation {
    return this.#start(this.#newEntry(bytes, claimant), bytes);
  }

  /**
   * Waits until the bytes are reserved.
   *
   * @throws {UnavailableError} after `timeoutMs`.
   * @throws the reason of `signal`.
   */
  async reserve(bytes: number, options: Claimant & WaitOptions): Promise<Reservation> {
    options.signal?.throwIfAborted();
    const immediate = this.tryReserve(bytes, options);
    if (immediate !== null) return immediate;
    const entry = this.#newEntry(bytes, options);
    await this.#wait(entry, bytes, options);
    return this.#reservationOf(entry);
  }

  /**
   * Call it when a requester got less memory than it wanted, and goes on without waiting for more.
   * The pool then evicts stalled clients that hold memory, as it would for a waiting requester.
   */
  onShortage(claimant: Claimant): void {
    this.#shortages++;
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#reclaimedMs < EVICTION_CHECK_MS) return;
    this.#reclaimedMs = nowMs;
    this.#evictFor([this.#accountOf(claimant)]);
  }

  /** A new account is registered only when it holds or waits. */
  #accountOf(claimant: Claimant): Account {
    const key = keyOf(claimant);
    const { owner, trafficClass = 0 } = claimant;
    return this.#accounts.get(key) ??
      {
        key,
        owner,
        trafficClass,
        heldBytes: 0,
        held: new Set(),
        queue: new Set(),
        growing: new Set(),
      };
  }

  #newEntry(bytes: number, claimant: Claimant): Entry {
    const { claimBytes = bytes, holder } = claimant;
    const account = this.#accountOf(claimant);
    return { account, holder, claimBytes, bytes: 0, seenMs: null, wait: null };
  }

  #availableTo(heldBytes: number): number {
    const othersBytes = this.#usedBytes - heldBytes;
    return Math.floor(ACCOUNT_FRACTION_MAX * (this.capacityBytes - othersBytes)) - heldBytes;
  }

  /**
   * Whether the pool has room for this reservation to reach its final size (`claimBytes`). The
   * result must not depend on how much the reservation already holds. Otherwise it could be allowed
   * to start, and then be unable to finish.
   */
  #fits({ account: { heldBytes, trafficClass }, bytes, claimBytes }: Entry): boolean {
    if (trafficClass < URGENT_CLASSES && this.#urgentBytes[trafficClass] === bytes) return true;
    if (heldBytes > bytes) return claimBytes - bytes <= this.#availableTo(heldBytes);
    const neededBytes = Math.min(claimBytes, (1 - ACCOUNT_FRACTION_MAX) * this.capacityBytes);
    return this.#usedBytes - bytes + neededBytes <= this.capacityBytes;
  }

  /** Whether an entry at the head of its queue may get its first bytes. */
  #mayStart(entry: Entry): boolean {
    const { account } = entry;
    if (account.growing.size > 0 || !this.#fits(entry)) return false;
    if (this.#waiting === 0) return true;
    // Leave free memory to any *starved* account: one whose next request doesn't fit, and that has
    // no running request that will free memory. This account may go first only if it holds nothing
    // and its kind of work is more urgent.
    return !this.#accounts.values().some((other) =>
      (account.heldBytes > 0 || account.trafficClass >= other.trafficClass) &&
      this.#isStarved(other)
    );
  }

  /** Whether an account has waiters, and nothing in progress that will free memory for them. */
  #isStarved({ growing, held, queue }: Account): boolean {
    const [first] = growing.size > 0 ? growing : queue;
    return first !== undefined && held.size === growing.size && !this.#fits(first);
  }

  #start(entry: Entry, bytes: number): Reservation {
    this.#hold(entry, bytes);
    return this.#reservationOf(entry);
  }

  #hold(entry: Entry, bytes: number): void {
    const { account } = entry;
    const changeBytes = bytes - entry.bytes;
    this.#accounts.set(account.key, account);
    account.held.add(entry);
    entry.bytes = bytes;
    account.heldBytes += changeBytes;
    this.#usedBytes += changeBytes;
    if (account.trafficClass < URGENT_CLASSES) {
      this.#urgentBytes[account.trafficClass]! += changeBytes;
    }
    entry.holder?.onResized?.(changeBytes);
  }

  #reservationOf(entry: Entry): Reservation {
    const { account } = entry;
    return {
      get bytes() {
        return entry.bytes;
      },
      resize: (bytes) => {
        if (!account.held.has(entry)) return;
        this.#hold(entry, bytes);
        this.#grant();
      },
      grow: (bytes, options) => {
        if (!account.held.has(entry)) return undefined;
        if (!this.#fits(entry)) return this.#wait(entry, bytes, options);
        this.#hold(entry, bytes);
        return undefined;
      },
      release: () => {
        if (!account.held.has(entry)) return;
        this.#endWait(entry);
        this.#hold(entry, 0);
        account.held.delete(entry);
        this.#onChanged(account);
      },
    };
  }

  async #wait(
    entry: Entry,
    bytes: number,
    { signal, timeoutMs }: WaitOptions,
  ): Promise<void> {
    const { account } = entry;
    const { promise, resolve } = Promise.withResolvers<void>();
    entry.wait = { bytes, end: resolve };
    (account.held.has(entry) ? account.growing : account.queue).add(entry);
    this.#accounts.set(account.key, account);
    this.#waiting++;
    this.#shortages++;
    this.#grant();
    const timer = timeoutMs === undefined ? null : this.#clock.after(timeoutMs, resolve);
    await untilAborted(signal === undefined ? [] : [signal], promise);
    timer?.cancel();
    if (!this.#endWait(entry)) return;
    this.#onChanged(account);
    signal?.throwIfAborted();
    // Yield first. Callers that arrived together time out together, and each error response takes
    // about 1 ms.
    await this.#clock.scheduler.next("request");
    throw new UnavailableError(
      `failed to allocate ${entry.claimBytes} bytes of memory within ${timeoutMs} ms: ` +
        "retry later, or increase --memory",
    );
  }

  /** Returns whether the entry was waiting. */
  #endWait(entry: Entry): boolean {
    const { account, wait } = entry;
    if (wait === null) return false;
    entry.wait = null;
    account.queue.delete(entry);
    account.growing.delete(entry);
    this.#waiting--;
    wait.end();
    return true;
  }

  #onChanged(account: Account): void {
    // Move the account to the end, so that accounts with equal usage are served round-robin.
    this.#accounts.delete(account.key);
    if (account.held.size + account.queue.size > 0) this.#accounts.set(account.key, account);
    this.#grant();
  }

  /**
   * Returns the next waiting reservation for which there is room, or `null`. One that waits to grow
   * comes first. Among new ones, the account (a user and kind of work) that holds the fewest bytes
   * wins, with its oldest request.
   */
  #nextWaiter(): Entry | null {
    let next: Entry | null = null;
    for (const { growing, heldBytes, queue: [first] } of this.#accounts.values()) {
      for (const entry of growing) if (this.#fits(entry)) return entry;
      if (first === undefined || (next !== null && next.account.heldBytes <= heldBytes)) continue;
      if (this.#mayStart(first)) next = first;
    }
    return next;
  }

  #grant(): void {
    while (this.#waiting > 0) {
      const next = this.#nextWaiter();
      if (!next) break;
      this.#hold(next, next.wait!.bytes);
      this.#endWait(next);
    }
    if (this.#waiting > 0) {
      this.#evictionCheck ??= this.#clock.after(EVICTION_CHECK_MS, () => this.#checkStalls());
    } else {
      this.#evictionCheck?.cancel();
      this.#evictionCheck = null;
    }
  }

  #checkStalls(): void {
    this.#evictionCheck = null;
    const accounts = [...this.#accounts.values()];
    this.#evictFor(accounts.filter(({ growing, queue }) => growing.size + queue.size > 0));
    this.#grant();
  }

  /**
   * Evicts stalled clients to free memory for the `needy` accounts. An account is a user's
   * reservations for one kind of work. One call evicts from one account only: the largest that has
   * stalled clients. It spares an account that holds less than every needy one.
   */
  #evictFor(needy: readonly Account[]): void {
    const nowMs = this.#clock.nowMs();
    for (const account of [...this.#accounts.values()].sort((a, b) => b.heldBytes - a.heldBytes)) {
      const blocked = needy.filter(({ heldBytes }) => heldBytes <= account.heldBytes);
      if (blocked.length === 0) return;
      const blocksOther = blocked.some(({ owner }) => owner !== account.owner);
      const limitMs = blocksOther ? STALL_MS_MAX.otherOwner : STALL_MS_MAX.sameOwner;
      const stalled = [...account.held].filter((entry) =>
        (blocksOther || entry.wait === null) &&
        (entry.holder?.stalledMs(nowMs - (entry.seenMs ??= nowMs), blocksOther) ?? 0) >= limitMs
      );
      for (const { holder } of stalled) holder!.evict();
      if (stalled.length > 0) return;
    }
  }
}

function keyOf({ owner, trafficClass = 0 }: Claimant): string {
  return owner === null ? `${trafficClass}` : `${trafficClass} ${owner}`;
}

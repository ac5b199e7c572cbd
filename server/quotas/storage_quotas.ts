/**
 * Charges the internal state that a request writes, such as committed offsets, to the quota of the
 * requesting user (docs/internals/memory.md).
 *
 * The node that stores the bytes charges them and notifies the other nodes. So all nodes have about
 * the same balance for a user, and each throttles the user's calls while that balance is negative.
 *
 * @module
 */

import { type Clock, suggestCommand, type Timer } from "../../world/mod.ts";
import { BoundedMap, UnavailableError } from "../common/mod.ts";
import { defineService, type Endpoints, oneWay, serve } from "../rpc/mod.ts";
import { counter, defineMetrics, type Metrics } from "../metrics/mod.ts";
import { type Priority, StorageAccount } from "./storage_account.ts";
import { BALANCES_MAX } from "./user_quotas.ts";

/**
 * Log overhead per record in addition to its key and value, in bytes. Most of it is the batch
 * header.
 */
export const ENTRY_OVERHEAD_BYTES = 80;
/** Interval at which charges are broadcast to the other nodes, in milliseconds. */
const BROADCAST_MS = 10;
/**
 * Bytes of its user's storage quota that a call reserves while it runs, because its actual cost is
 * charged only later. Without a reservation, calls on all of the user's connections would be
 * admitted at once, before any of them has used up the quota.
 */
const RESERVED_BYTES = 8192;
/** Maximum duration of a reservation, in milliseconds. A long poll releases it early. */
const RESERVED_MS_MAX = 50;

/**
 * Each user's storage quota has two *accounts*, which are token buckets of bytes. Each is refilled
 * at the rate of the user's inbound quota.
 *
 * - `state`: offsets, groups, transactions, queue state records and metadata commands.
 * - `copies`: messages that a queue copies to or back from its dead-letter topic. One copy can use
 *   minutes of the quota, and must not block acknowledgements.
 */
export const STORAGE_ACCOUNTS = ["state", "copies"] as const;

/** One of {@link STORAGE_ACCOUNTS}. */
export type AccountName = typeof STORAGE_ACCOUNTS[number];

interface Charge {
  readonly user: string;
  readonly account: AccountName;
  bytes: number;
}

/** The RPC with which nodes broadcast their charges. */
export const QUOTA_RPC = defineService("quotas", { charges: oneWay<readonly Charge[]>() });

/**
 * The call was rejected without effect because its user has exceeded its storage quota. The client
 * retries.
 */
export class ThrottledError extends UnavailableError {}

/** How a call waits for the `state` account, and what it is charged. */
export interface CallCost {
  readonly priority: Priority;
  /** Maximum time to wait for entry before the call fails, in milliseconds. */
  readonly waitMsMax: number;
  /** Whether the call proceeds after `waitMsMax` instead of failing. */
  readonly isNeverRejected?: boolean;
  /** An estimate of the later charge in bytes, for calls that may exceed {@link RESERVED_BYTES}. */
  readonly expectedBytes?: number;
  /** Bytes to charge on entry, for writes that no other component charges. */
  readonly bytes: number;
}

/** Dependencies of {@link StorageQuotas}. */
export interface StorageQuotasDeps {
  readonly clock: Clock;
  /** Returns the user's quota in bytes per second, or `null` if it has none or doesn't exist. */
  readonly rateOf: (user: string) => number | null;
  /**
   * Sends charges to {@link StorageQuotas.handleCharges} on all other nodes. Delivery is best
   * effort.
   */
  readonly broadcast: (charges: readonly Charge[]) => void;
}

/**
 * Owns the node's accounts, which exist only for users with a quota. Writers charge them, and the
 * broker throttles.
 */
export class StorageQuotas {
  readonly endpoints: Endpoints = serve(QUOTA_RPC, {
    charges: (charges) => this.handleCharges(charges),
  });
  /** Number of calls that a quota has delayed or rejected. */
  throttledCalls = 0;
  readonly #deps: StorageQuotasDeps;
  readonly #accounts: Readonly<Record<AccountName, Map<string, StorageAccount>>> = {
    state: new BoundedMap(BALANCES_MAX),
    copies: new BoundedMap(BALANCES_MAX),
  };
  /** Charges that have not been broadcast yet. */
  readonly #unsent: Map<StorageAccount, Charge> = new Map();
  #timer: Timer | null = null;
  #isStopped = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_quota_throttled_requests_total: counter(
        "Requests delayed or rejected because their user exceeded its quota for stored state.",
        () => this.throttledCalls,
      ),
    }),
  ];

  constructor(deps: StorageQuotasDeps) {
    this.#deps = deps;
  }

  /** Whether the user has a quota. If not, callers can skip computing a {@link charge}. */
  isLimited(user: string): boolean {
    return this.#deps.rateOf(user) !== null;
  }

  /**
   * Charges bytes that this node appends for the user, once for all replicas. Call it when the
   * append starts.
   */
  charge(user: string, name: AccountName, bytes: number): void {
    const account = this.#accountOf(user, name);
    if (account === null || bytes <= 0) return;
    account.take(bytes);
    const unsent = this.#unsent.getOrInsert(account, { user, account: name, bytes: 0 });
    unsent.bytes += Math.ceil(bytes);
    this.#timer ??= this.#deps.clock.after(BROADCAST_MS, () => this.#broadcast());
  }

  /** Applies the charges of another node. */
  handleCharges(charges: readonly Charge[]): void {
    for (const { account, bytes, user } of charges) {
      this.#accountOf(user, account)?.take(bytes);
    }
  }

  /**
   * Returns the time until the account's balance has recovered, in milliseconds, or 0 if it isn't
   * negative.
   */
  delayMs(user: string, name: AccountName): number {
    return this.#accountOf(user, name)?.delayMs("start") ?? 0;
  }

  /**
   * Makes background work wait until the user's quota allows it to store more. Returns `undefined`
   * if no wait is needed, or else a promise that also resolves if the node stops. Waiters resume in
   * order, one per event loop turn. Each must call `charge` before its next `await`, so that the
   * next waiter sees the new balance.
   */
  admit(user: string, name: AccountName, priority: Priority = "start"): Promise<void> | undefined {
    return this.#accountOf(user, name)?.enter(priority, Infinity)?.then(() => {});
  }

  /**
   * Runs a call that may store state, once the user's account admits it.
   *
   * @throws {ThrottledError} asynchronously, if the wait for the account times out. The call did
   * not run.
   */
  run<T>(user: string, cost: CallCost, call: () => Promise<T>): Promise<T> {
    const account = this.#accountOf(user, "state");
    if (account === null) return call();
    const begin = () => {
      this.charge(user, "state", cost.bytes);
      return this.#runCall(account, call, Math.max(RESERVED_BYTES, cost.expectedBytes ?? 0));
    };
    const entry = account.enter(cost.priority, cost.waitMsMax);
    if (entry === undefined) return begin();
    this.throttledCalls++;
    return entry.then((isAdmitted) => {
      if (isAdmitted || cost.isNeverRejected) return begin();
      throw new ThrottledError(
        `user ${user} has exceeded its quota of ${this.#deps.rateOf(user)} bytes per second ` +
          `for stored state: retry in ${Math.ceil(account.delayMs(cost.priority) / 1000)} s, ` +
          "or raise the quota with " +
          suggestCommand("walrus cli users quota", [user, {
            "--producer-byte-rate <bytes>": true,
          }]),
      );
    });
  }

  /** Releases all waiters. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    for (const accounts of Object.values(this.#accounts)) {
      for (const account of accounts.values()) account.close();
      accounts.clear();
    }
  }

  async #runCall<T>(account: StorageAccount, call: () => Promise<T>, bytes: number): Promise<T> {
    let reservedBytes = bytes;
    const release = () => {
      account.refund(reservedBytes);
      reservedBytes = 0;
    };
    account.take(reservedBytes);
    const timer = this.#deps.clock.after(RESERVED_MS_MAX, release);
    try {
      return await call();
    } finally {
      timer.cancel();
      release();
    }
  }

  /** Returns the user's account, or `null` if the user has no quota. */
  #accountOf(user: string, name: AccountName): StorageAccount | null {
    const { clock, rateOf } = this.#deps;
    const accounts = this.#accounts[name];
    const rate = this.#isStopped ? null : rateOf(user);
    if (rate === null) {
      if (accounts.size > 0) accounts.delete(user);
      return null;
    }
    if (!accounts.has(user)) {
      accounts.set(
        user,
        new StorageAccount(rate, { clock, rate: () => rateOf(user) }),
      );
    }
    return accounts.get(user)!;
  }

  #broadcast(): void {
    this.#timer = null;
    this.#deps.broadcast([...this.#unsent.values()]);
    this.#unsent.clear();
  }
}

/**
 * Counts the bytes that requests make the cluster store toward their user's quota (spec/DECISIONS.md, 94).
 *
 * The node that stores the bytes charges them, and tells the other nodes. So all nodes have about the same balance for a
 * user, and each of them delays the user's calls while that balance is negative.
 *
 * @module
 */

import type { Clock, Timer } from "../../world/mod.ts";
import { UnavailableError } from "../common/mod.ts";
import { defineService, type Endpoints, oneWay, serve } from "../rpc/mod.ts";
import { counter, defineMetrics, type Metrics } from "../metrics/mod.ts";
import { type Priority, StorageAccount } from "./storage_account.ts";

/** What a log adds to the key and value of an entry, bytes: mostly the header of its batch. */
export const ENTRY_OVERHEAD_BYTES = 80;
/** Charges are collected for this time before the other nodes get them, milliseconds. */
const BROADCAST_MS = 10;
/**
 * A call reserves this many bytes until it ends, since its charge comes later. Otherwise all connections of a user would
 * pass together while the balance is still positive.
 */
const RESERVED_BYTES = 8192;
/** A longer call, such as a long poll, returns its reservation after this time, milliseconds. */
const RESERVED_MS_MAX = 50;

/**
 * Each user has these accounts, and each is refilled at the user's quota for incoming bytes.
 *
 * - `state`: offsets, groups, transactions, queue records and metadata commands.
 * - `copies`: dead letters and redriven messages. One copy can take minutes of the quota, and acknowledgements must not
 *   wait for that.
 */
export const STORAGE_ACCOUNTS = ["state", "copies"] as const;

/** One of {@link STORAGE_ACCOUNTS}. */
export type AccountName = typeof STORAGE_ACCOUNTS[number];

interface Charge {
  readonly user: string;
  readonly account: AccountName;
  bytes: number;
}

/** Nodes tell each other what they have charged. */
export const QUOTA_RPC = defineService("quotas", { charges: oneWay<readonly Charge[]>() });

/** The call was not made: its user has stored more than its quota allows. The client retries. */
export class ThrottledError extends UnavailableError {}

/** How a call waits for the `state` account, and what it is charged. */
export interface CallCost {
  readonly priority: Priority;
  /** Maximum time in the queue, in milliseconds. Then the call fails. */
  readonly waitMsMax: number;
  /** The call is made after `waitMsMax`, instead of failing. */
  readonly isNeverRejected?: boolean;
  /** Estimate of its later charge in bytes, if that may be above {@link RESERVED_BYTES}. */
  readonly expectedBytes?: number;
  /** What is charged when it is admitted, for writes that nobody else charges. */
  readonly bytes: number;
}

/** Dependencies of {@link StorageQuotas}. */
export interface StorageQuotasParts {
  readonly clock: Clock;
  /** The user's present quota, bytes per second. `null`: the user has none, or doesn't exist. */
  readonly rateOf: (user: string) => number | null;
  /** Sends charges to {@link StorageQuotas.handleCharges} of all other nodes. They may be lost. */
  readonly broadcast: (charges: readonly Charge[]) => void;
}

/** Owns a node's accounts, which exist only for users with a quota. Writers charge it, and the broker asks it. */
export class StorageQuotas {
  readonly endpoints: Endpoints = serve(QUOTA_RPC, {
    charges: (charges) => this.handleCharges(charges),
  });
  /** Number of calls that have waited for a quota, or failed because of it. */
  throttledCalls = 0;
  readonly #parts: StorageQuotasParts;
  readonly #accounts: Readonly<Record<AccountName, Map<string, StorageAccount>>> = {
    state: new Map(),
    copies: new Map(),
  };
  /** Charges that the other nodes don't know yet. */
  readonly #unsent: Map<StorageAccount, Charge> = new Map();
  #timer: Timer | null = null;
  #isStopped = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_quota_throttled_requests_total: counter(
        "Requests delayed or rejected because their user wrote more state than its quota.",
        () => this.throttledCalls,
      ),
    }),
  ];

  constructor(parts: StorageQuotasParts) {
    this.#parts = parts;
  }

  /** Whether the user has a quota. Without one, nothing has to be computed for {@link charge}. */
  isLimited(user: string): boolean {
    return this.#parts.rateOf(user) !== null;
  }

  /** Counts bytes that this node appends for the user, once for all replicas. Call it in the turn of the append. */
  charge(user: string, name: AccountName, bytes: number): void {
    const account = this.#accountOf(user, name);
    if (account === null || bytes <= 0) return;
    account.take(bytes);
    const unsent = this.#unsent.get(account) ?? { user, account: name, bytes: 0 };
    unsent.bytes += Math.ceil(bytes);
    this.#unsent.set(account, unsent);
    this.#timer ??= this.#parts.clock.after(BROADCAST_MS, () => this.#broadcast());
  }

  /** Handles the charges of another node. */
  handleCharges(charges: readonly Charge[]): void {
    for (const { account, bytes, user } of charges) {
      this.#accountOf(user, account)?.take(bytes);
    }
  }

  /** Time until the account's debt is paid, milliseconds. 0: there is none. */
  delayMs(user: string, name: AccountName): number {
    return this.#accountOf(user, name)?.delayMs("start") ?? 0;
  }

  /**
   * For background writers: resolves when the user may store more, or the node stops. Returns no promise if it may now.
   * Waiters resume in order, one per turn of the event loop: charge in that turn.
   */
  admit(user: string, name: AccountName, priority: Priority = "start"): Promise<void> | undefined {
    return this.#accountOf(user, name)?.enter(priority, Infinity)?.then(() => {});
  }

  /**
   * Makes a call that may store state, when the user's account allows it.
   *
   * @throws {ThrottledError} as a rejection, if that takes too long. The call was not made.
   */
  run<T>(user: string, cost: CallCost, call: () => Promise<T>): Promise<T> {
    const account = this.#accountOf(user, "state");
    if (account === null) return call();
    const begin = () => {
      this.charge(user, "state", cost.bytes);
      return this.#reserving(account, call, Math.max(RESERVED_BYTES, cost.expectedBytes ?? 0));
    };
    const turn = account.enter(cost.priority, cost.waitMsMax);
    if (turn === undefined) return begin();
    this.throttledCalls++;
    return turn.then((isAdmitted) => {
      if (isAdmitted || cost.isNeverRejected) return begin();
      throw new ThrottledError(
        `requests of ${user} have made the cluster store more than its quota of ` +
          `${this.#parts.rateOf(user)} bytes per second: retry in ` +
          `${Math.ceil(account.delayMs(cost.priority) / 1000)} s, or have an administrator ` +
          `raise the quota: walrus cli users quota ${user} --in <bytes>`,
      );
    });
  }

  /** Ends all waits. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    for (const accounts of Object.values(this.#accounts)) {
      for (const account of accounts.values()) account.close();
      accounts.clear();
    }
  }

  async #reserving<T>(account: StorageAccount, call: () => Promise<T>, bytes: number): Promise<T> {
    let reservedBytes = bytes;
    const release = () => {
      account.giveBack(reservedBytes);
      reservedBytes = 0;
    };
    account.take(reservedBytes);
    const timer = this.#parts.clock.after(RESERVED_MS_MAX, release);
    try {
      return await call();
    } finally {
      timer.cancel();
      release();
    }
  }

  /** `null`: the user has no quota. */
  #accountOf(user: string, name: AccountName): StorageAccount | null {
    const { clock, rateOf } = this.#parts;
    const accounts = this.#accounts[name];
    const rate = this.#isStopped ? null : rateOf(user);
    if (rate === null) {
      if (accounts.size > 0) accounts.delete(user);
      return null;
    }
    const known = accounts.get(user);
    if (known !== undefined) return known;
    const account = new StorageAccount(rate, { clock, rate: () => rateOf(user) });
    accounts.set(user, account);
    return account;
  }

  #broadcast(): void {
    this.#timer = null;
    this.#parts.broadcast([...this.#unsent.values()]);
    this.#unsent.clear();
  }
}

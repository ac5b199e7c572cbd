/**
 * Per-user network quotas on one node. Lookups, the requests with which clients find partition
 * leaders, have a separate limit, so that a throttled user can still follow a failover.
 *
 * @module
 */

import { BoundedMap, type Quota, RateLimit } from "../common/mod.ts";
import type { Clock } from "../../world/mod.ts";

/** Maximum number of balances that a node keeps. With a default quota, each principal has one. */
export const BALANCES_MAX = 10_000;
/**
 * Minimum rate for a throttled user's lookups, in bytes per second. Clients must always be able to
 * find leaders.
 */
export const LOOKUP_BYTES_PER_SECOND_MIN = 100_000;
/**
 * Burst size for lookups, in milliseconds of their rate. After a failover, all clients send lookups
 * at once.
 */
export const LOOKUP_BURST_MS = 10_000;

/** Dependencies of {@link UserQuotas}. */
export interface UserQuotasDeps {
  clock: Clock;
  /** Returns the user's current quota, or `null` if it has none or doesn't exist. */
  quotaOf: (user: string) => Quota | null;
}

/** One user's rate limiters, which all of its connections share. */
interface UserLimiters {
  /** The quota that the limiters are configured for. */
  quota: Quota | null;
  in: RateLimit | null;
  out: RateLimit | null;
  /** Limits the lookups that are served while `in` or `out` is overdrawn. */
  readonly lookups: RateLimit;
}

/** Owns the rate limiters of the users that have a quota. Client connections call it. */
export class UserQuotas {
  readonly #deps: UserQuotasDeps;
  readonly #limiters = new BoundedMap<string, UserLimiters>(BALANCES_MAX);

  constructor(deps: UserQuotasDeps) {
    this.#deps = deps;
  }

  /** Whether any user with a byte-rate quota has used this node. */
  get hasLimitedUsers(): boolean {
    return this.#limiters.size > 0;
  }

  /** Returns the user's connection limit. */
  connectionsMax(user: string): number {
    return this.#deps.quotaOf(user)?.connections ?? Infinity;
  }

  /** Whether the user has a byte-rate quota. */
  isLimited(user: string): boolean {
    return this.#limitersOf(user) !== null;
  }

  /** Charges bytes received from the user. */
  received(user: string, bytes: number): void {
    this.#limitersOf(user)?.in?.take(bytes, this.#deps.clock.nowMs());
  }

  /** Charges bytes sent to the user. */
  sent(user: string, bytes: number): void {
    this.#limitersOf(user)?.out?.take(bytes, this.#deps.clock.nowMs());
  }

  /**
   * Returns the throttle time before the user's next request, in milliseconds, including
   * `unsentBytes`.
   */
  waitMs(user: string, unsentBytes = 0): number {
    const limiters = this.#limitersOf(user);
    if (limiters === null) return 0;
    const nowMs = this.#deps.clock.nowMs();
    return Math.max(limiters.in?.waitMs(nowMs) ?? 0, limiters.out?.waitMs(nowMs, unsentBytes) ?? 0);
  }

  /**
   * Counts a throttled user's lookup (a request that finds leaders) and its response against the
   * separate limit for lookups. The same bytes also count against the ordinary network quotas.
   */
  chargeLookup(user: string, bytes: number): void {
    if (this.waitMs(user) > 0) {
      this.#limitersOf(user)!.lookups.take(bytes, this.#deps.clock.nowMs());
    }
  }

  /**
   * Returns the throttle time for the user's next lookup, in milliseconds. It never exceeds that of
   * other requests.
   */
  lookupWaitMs(user: string): number {
    const waitMs = this.#limitersOf(user)?.lookups.waitMs(this.#deps.clock.nowMs()) ?? 0;
    return Math.min(waitMs, this.waitMs(user));
  }

  /** Returns the user's limiters, or `null` if the user has no byte-rate quota. */
  #limitersOf(user: string): UserLimiters | null {
    const quota = this.#deps.quotaOf(user);
    const { producerByteRate = null, consumerByteRate = null } = quota ?? {};
    if (producerByteRate === null && consumerByteRate === null) {
      if (this.#limiters.size > 0) this.#limiters.delete(user);
      return null;
    }
    const limiters = this.#limiters.get(user) ?? this.#newLimiters();
    if (limiters.quota !== quota) {
      limiters.quota = quota;
      const lookupRate = Math.max(
        LOOKUP_BYTES_PER_SECOND_MIN,
        consumerByteRate ?? producerByteRate!,
      );
      limiters.lookups.change(lookupRate, this.#deps.clock.nowMs());
      limiters.in = this.#limit(limiters.in, producerByteRate);
      limiters.out = this.#limit(limiters.out, consumerByteRate);
      this.#limiters.set(user, limiters);
    }
    return limiters;
  }

  #newLimiters(): UserLimiters {
    const nowMs = this.#deps.clock.nowMs();
    const lookups = new RateLimit(LOOKUP_BYTES_PER_SECOND_MIN, nowMs, { burstMs: LOOKUP_BURST_MS });
    return { quota: null, in: null, out: null, lookups };
  }

  #limit(current: RateLimit | null, bytesPerSecond: number | null): RateLimit | null {
    if (bytesPerSecond === null) return null;
    const nowMs = this.#deps.clock.nowMs();
    if (current === null) return new RateLimit(bytesPerSecond, nowMs);
    current.change(bytesPerSecond, nowMs);
    return current;
  }
}

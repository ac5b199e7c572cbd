/**
 * What each user uses of this node, compared with its quota.
 *
 * @module
 */

import type { Quota } from "../common/mod.ts";
import type { Clock } from "../../world/mod.ts";
import { RateLimit } from "./rate_limit.ts";

/** Minimum rate for the lookups of a user in debt, in bytes per second. Its clients must find their leaders at any quota. */
export const LOOKUP_BYTES_PER_SECOND_MIN = 100_000;
/** Burst of lookups, in milliseconds of their rate. After a failover all clients ask at once. */
export const LOOKUP_BURST_MS = 10_000;

/** What {@link UserQuotas} needs. */
export interface UserQuotasParts {
  clock: Clock;
  /** The user's present quota. `null`: the user has none, or doesn't exist. */
  quotaOf: (user: string) => Quota | null;
}

/** What one user has used. All its connections share it. */
interface Use {
  /** The quota that the limits were made for. */
  quota: Quota | null;
  in: RateLimit | null;
  out: RateLimit | null;
  /** Limits the lookups that pass while `in` or `out` is overdrawn. */
  readonly lookups: RateLimit;
}

/** One per node. It remembers only users with a quota. */
export class UserQuotas {
  readonly #parts: UserQuotasParts;
  readonly #uses: Map<string, Use> = new Map();

  constructor(parts: UserQuotasParts) {
    this.#parts = parts;
  }

  /** Whether a user with a quota for bytes was here. */
  get areUsed(): boolean {
    return this.#uses.size > 0;
  }

  /** How many connections the user may have. */
  connectionsMax(user: string): number {
    return this.#parts.quotaOf(user)?.connections ?? Infinity;
  }

  /** Whether the user has a quota for bytes. */
  isLimited(user: string): boolean {
    return this.#useOf(user) !== null;
  }

  /** Counts bytes that came from the user. */
  received(user: string, bytes: number): void {
    this.#useOf(user)?.in?.take(bytes, this.#parts.clock.nowMs());
  }

  /** Counts bytes that went to the user. */
  sent(user: string, bytes: number): void {
    this.#useOf(user)?.out?.take(bytes, this.#parts.clock.nowMs());
  }

  /** How long no request of the user may be read, milliseconds, if it gets `unsentBytes` first. */
  waitMs(user: string, unsentBytes = 0): number {
    const use = this.#useOf(user);
    if (use === null) return 0;
    const nowMs = this.#parts.clock.nowMs();
    return Math.max(use.in?.waitMs(nowMs) ?? 0, use.out?.waitMs(nowMs, unsentBytes) ?? 0);
  }

  /** Counts the bytes of a lookup and its response, if the user is in debt. They also count as received and sent. */
  lookedUp(user: string, bytes: number): void {
    if (this.waitMs(user) > 0) this.#useOf(user)!.lookups.take(bytes, this.#parts.clock.nowMs());
  }

  /** Delay of the user's next lookup, in milliseconds. It is never longer than that of another request. */
  lookupWaitMs(user: string): number {
    const waitMs = this.#useOf(user)?.lookups.waitMs(this.#parts.clock.nowMs()) ?? 0;
    return Math.min(waitMs, this.waitMs(user));
  }

  /** `null`: the user has no quota for bytes. */
  #useOf(user: string): Use | null {
    const quota = this.#parts.quotaOf(user);
    const { inBytesPerSecond = null, outBytesPerSecond = null } = quota ?? {};
    if (inBytesPerSecond === null && outBytesPerSecond === null) {
      if (this.#uses.size > 0) this.#uses.delete(user);
      return null;
    }
    const use = this.#uses.get(user) ?? this.#newUse();
    if (use.quota !== quota) {
      use.quota = quota;
      const lookupRate = Math.max(
        LOOKUP_BYTES_PER_SECOND_MIN,
        outBytesPerSecond ?? inBytesPerSecond!,
      );
      use.lookups.change(lookupRate, this.#parts.clock.nowMs());
      use.in = this.#limit(use.in, inBytesPerSecond);
      use.out = this.#limit(use.out, outBytesPerSecond);
      this.#uses.set(user, use);
    }
    return use;
  }

  #newUse(): Use {
    const nowMs = this.#parts.clock.nowMs();
    const lookups = new RateLimit(LOOKUP_BYTES_PER_SECOND_MIN, nowMs, { burstMs: LOOKUP_BURST_MS });
    return { quota: null, in: null, out: null, lookups };
  }

  #limit(present: RateLimit | null, bytesPerSecond: number | null): RateLimit | null {
    if (bytesPerSecond === null) return null;
    const nowMs = this.#parts.clock.nowMs();
    if (present === null) return new RateLimit(bytesPerSecond, nowMs);
    present.change(bytesPerSecond, nowMs);
    return present;
  }
}

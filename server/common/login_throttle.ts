/**
 * Login throttling: counts and logs failed logins, and delays further attempts, per client host.
 *
 * Two mechanisms slow a guesser down. The *host delay* holds each login from a host with recent
 * failures for up to a second. The *rate limit* covers a guesser with many connections.
 *
 * A host can try about 20 passwords per second for one user, across all of its connections. This
 * limit affects neither the same user on other hosts nor other users on the same host.
 *
 * The legitimate user may share the attacker's address, for example behind NAT or a load balancer.
 * ⛔ The two cannot be distinguished before the password is checked. If correct passwords bypassed
 * the throttle, an attacker could guess at full speed by treating any delay as a failure. So while
 * a host exceeds its rate, attempts are selected at random for checking. The rate is higher for a
 * host from which the user has recently logged in.
 *
 * Behind a proxy, a hundred users share one host, and each HTTP request is a login. One service
 * with an old password would add a second to all their requests. So a user skips the host delay if
 * it has logged in from that host within a day, and has not failed there within a minute. If that
 * login fails after all, its response is delayed instead, and the user's next logins wait as usual.
 * Each wrong guess therefore still takes the full delay.
 *
 * @module
 */

import {
  Backoff,
  type Clock,
  type Connection,
  type Logger,
  networkOf,
  type Random,
  sleep,
  type Timer,
} from "../../world/mod.ts";
import { counter, defineMetrics, type Metrics } from "../metrics/mod.ts";
import { UnavailableError } from "./errors.ts";
import { BoundedMap } from "./bounded_map.ts";

/** Number of failed logins that cause no delay. They allow for typos and changed passwords. */
const FREE_FAILURES = 3;
/**
 * Delay after each further failure. The maximum is low, because other clients at the same address
 * also wait.
 */
const DELAY = new Backoff({ minMs: 50, maxMs: 1000 });
/** A host's failure count expires after this time without a failed login, in milliseconds. */
const HOST_EXPIRY_MS = 60_000;
/** Maximum number of tracked hosts. */
const HOSTS_MAX = 1000;
/** Cost of one failed login in the rate limit per host and user, in milliseconds. */
const FAILURE_COST_MS = 50;
/** The lower cost that applies if the user has recently logged in from the host. */
const KNOWN_HOST_FAILURE_COST_MS = 10;
/** How long a successful login counts as recent, in milliseconds. */
const RECENT_LOGIN_MS = 24 * 3_600_000;
/**
 * Number of failed logins, per host and user, that may occur at once before the rate limit applies.
 * It is high so that clients that still retry an old password don't block those with the new one.
 */
const BURST_FAILURES_MAX = 100;
/** Maximum time that an attempt waits before it is rejected, in milliseconds. */
const WAIT_MS_MAX = 5000;
/** Maximum number of waiting attempts per host and user. */
const WAITING_MAX = 1000;
/** Maximum number of tracked pairs of host and user. */
const ATTEMPTS_MAX = 10_000;
/** Maximum length of a user name. */
const NAME_CHARS_MAX = 128;
/** Minimum interval between log lines, in milliseconds. */
const LOG_EVERY_MS = 10_000;

interface Host {
  count: number;
  lastMs: number;
  /** The username of the last failed login, if that user exists. */
  user: string | undefined;
}

/** The attempts of one host to log in as one user. */
interface Attempts {
  /**
   * The state of the rate limit, as a leaky bucket: the time at which all earlier failures will
   * have drained from it. Each failed login moves this time further into the future.
   */
  untilMs: number;
  /** Time of the last successful login. */
  lastLoginMs: number;
  /** Time of the last failed login. */
  lastFailureMs: number;
  /** Throttled attempts, oldest first. */
  readonly waiting: { sinceMs: number; resolve: () => void; reject: (error: Error) => void }[];
  timer: Timer | null;
}

/** Throttles the logins on all of a node's listeners. The node owns one instance. */
export class LoginThrottle {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #random: Pick<Random, "below">;
  /** Ordered by last failed login. */
  readonly #hosts = new BoundedMap<string, Host>(HOSTS_MAX);
  /** Keyed by host and user, and ordered by last attempt. */
  readonly #attempts = new BoundedMap<string, Attempts>(ATTEMPTS_MAX);
  /** Number of failed logins since the process started. */
  count = 0;
  #loggedCount = 0;
  #isLogPaused = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_authentication_failures_total: counter(
        "Number of failed authentications by clients and nodes.",
        () => this.count,
      ),
    }),
  ];

  constructor(deps: { clock: Clock; logger: Logger; random: Pick<Random, "below"> }) {
    this.#clock = deps.clock;
    this.#logger = deps.logger;
    this.#random = deps.random;
  }

  /**
   * Waits until this connection's password may be checked. A host with recent failed logins is
   * delayed. With `user`, the rate limit for that host and user applies too.
   *
   * @returns The host's delay in milliseconds if it was skipped because the user has recently
   * logged in from there, and otherwise 0. ⛔ If the password is wrong, record the failure, and
   * then await {@link delayFailure} with this value.
   * @throws {UnavailableError} if the rate limit is exceeded, and this attempt was not among those
   * picked at random for checking.
   */
  async delay(connection: Pick<Connection, "remote">, user?: string): Promise<number> {
    const host = networkOf(connection);
    const hostMs = this.#delayMsOf(host);
    const attempts = user === undefined ? undefined : this.#attempts.get(keyOf(host, user));
    const mustWait = attempts !== undefined && this.#excessMs(attempts) > 0;
    if (!mustWait && attempts !== undefined && this.#isInGoodStanding(attempts)) return hostMs;
    await Promise.all([
      hostMs > 0 ? sleep(this.#clock, hostMs) : null,
      mustWait ? this.#enqueue(attempts, host) : null,
    ]);
    return 0;
  }

  /** Delays the response to a failed login by the result of {@link delay}. */
  async delayFailure(skippedMs: number): Promise<void> {
    if (skippedMs > 0) await sleep(this.#clock, skippedMs);
  }

  #isInGoodStanding({ lastFailureMs, lastLoginMs }: Attempts): boolean {
    const nowMs = this.#clock.nowMs();
    return nowMs - lastLoginMs < RECENT_LOGIN_MS && nowMs - lastFailureMs > HOST_EXPIRY_MS;
  }

  #delayMsOf(name: string): number {
    const host = this.#hosts.get(name);
    if (host === undefined || host.count <= FREE_FAILURES) return 0;
    if (this.#clock.nowMs() - host.lastMs > HOST_EXPIRY_MS) return 0;
    return DELAY.ceilingMs(host.count - FREE_FAILURES);
  }

  /** How far the failed logins exceed the burst allowance, in milliseconds. */
  #excessMs(attempts: Attempts): number {
    const burstMs = BURST_FAILURES_MAX * this.#failureCostMs(attempts);
    return attempts.untilMs - this.#clock.nowMs() - burstMs;
  }

  #failureCostMs({ lastLoginMs }: Attempts): number {
    return this.#clock.nowMs() - lastLoginMs < RECENT_LOGIN_MS
      ? KNOWN_HOST_FAILURE_COST_MS
      : FAILURE_COST_MS;
  }

  #enqueue(attempts: Attempts, host: string): Promise<void> {
    const { waiting } = attempts;
    return new Promise((resolve, reject) => {
      waiting.push({ sinceMs: this.#clock.nowMs(), resolve, reject });
      if (waiting.length > WAITING_MAX) this.#takeRandom(attempts).reject(throttledError(host));
      this.#armTimer(attempts, host);
    });
  }

  #armTimer(attempts: Attempts, host: string): void {
    const { waiting } = attempts;
    if (attempts.timer !== null || waiting.length === 0) return;
    attempts.timer = this.#clock.after(this.#failureCostMs(attempts), () => {
      attempts.timer = null;
      this.#takeRandom(attempts).resolve();
      if (this.#excessMs(attempts) <= 0) {
        for (const one of waiting.splice(0)) one.resolve();
      }
      const cutoffMs = this.#clock.nowMs() - WAIT_MS_MAX;
      while (waiting.length > 0 && waiting[0]!.sinceMs <= cutoffMs) {
        waiting.shift()!.reject(throttledError(host));
      }
      this.#armTimer(attempts, host);
    });
  }

  /**
   * Removes a random waiting attempt. With a fixed order, an attacker with many connections could
   * starve others.
   */
  #takeRandom({ waiting }: Attempts): Attempts["waiting"][number] {
    return waiting.splice(this.#random.below(waiting.length), 1)[0]!;
  }

  /** Records a successful login from the connection's host. */
  recordLoginSuccess(connection: Pick<Connection, "remote">, user: string): void {
    this.#attemptsOf(networkOf(connection), user).lastLoginMs = this.#clock.nowMs();
  }

  /**
   * Records a failed login. ⛔ The log names only an existing user, because another name may be a
   * password.
   */
  recordFailure(
    connection: Pick<Connection, "remote">,
    user?: string,
    { userExists = false }: { userExists?: boolean } = {},
  ): void {
    this.count++;
    const name = networkOf(connection);
    const nowMs = this.#clock.nowMs();
    if (user !== undefined) {
      const attempts = this.#attemptsOf(name, user);
      attempts.lastFailureMs = nowMs;
      attempts.untilMs = Math.max(attempts.untilMs, nowMs) + this.#failureCostMs(attempts);
    }
    const previous = this.#hosts.get(name);
    const isRecent = previous !== undefined && nowMs - previous.lastMs <= HOST_EXPIRY_MS;
    this.#hosts.renew(name, {
      count: isRecent ? previous.count + 1 : 1,
      lastMs: nowMs,
      user: userExists ? user : undefined,
    });
    if (!this.#isLogPaused) this.#log();
  }

  #attemptsOf(host: string, user: string): Attempts {
    const key = keyOf(host, user);
    const attempts = this.#attempts.get(key) ??
      { untilMs: 0, lastLoginMs: -Infinity, lastFailureMs: -Infinity, waiting: [], timer: null };
    this.#attempts.renew(key, attempts);
    // If this evicts another entry, that entry's timer still serves its waiting attempts.
    return attempts;
  }

  #log(): void {
    const [host, { count, user }] = [...this.#hosts].at(-1)!;
    this.#logger.log("warn", "authentication failed", {
      host,
      ...user && { user },
      fromHost: count,
      sinceLastLine: this.count - this.#loggedCount,
    });
    this.#loggedCount = this.count;
    this.#isLogPaused = true;
    this.#clock.after(LOG_EVERY_MS, () => {
      this.#isLogPaused = false;
      if (this.count > this.#loggedCount) this.#log();
    });
  }
}

function keyOf(host: string, user: string): string {
  return `${host} ${user.slice(0, NAME_CHARS_MAX)}`;
}

function throttledError(host: string): UnavailableError {
  return new UnavailableError(`too many failed logins for this user from ${host}: retry later`);
}

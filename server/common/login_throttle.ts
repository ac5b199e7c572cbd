/**
 * Counts and logs wrong passwords, and delays further attempts, for each host separately.
 *
 * All connections of a host together can guess one user's password only about 20 times a second. Nobody else waits for
 * that: neither the user at other hosts, nor other users at this one.
 *
 * The user itself may be at this host, too: behind one router or load balancer, all clients have one address. ⛔ It can't be
 * told from those who guess before its password is checked. A right password that always got in would let them guess as fast
 * as they like: who isn't served was wrong. So while there are too many attempts, chance decides which ones are checked. Where
 * the user has logged in lately, more of them are.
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

/** So many wrong passwords cause no delay: somebody mistyped, or the password has changed. */
const FREE = 3;
/** The delay after each further one. Its maximum is short, since other clients with the same address wait, too. */
const DELAY = new Backoff({ minMs: 50, maxMs: 1000 });
/** A host without wrong passwords for so long is forgotten, milliseconds. */
const MEMORY_MS = 60_000;
/** Hosts that are remembered at most. */
const HOSTS_MAX = 1000;
/** A host has a limited time to guess a user's password. Each wrong one takes so much of it, milliseconds. */
const GUESS_MS = 50;
/** The same, where the user has logged in lately. */
const KNOWN_GUESS_MS = 10;
/** How long ago "lately" is at most, milliseconds. */
const KNOWN_FOR_MS = 24 * 3_600_000;
/**
 * A host may be ahead by so many guesses. Many clients may have an old password and try it again and again: those with the
 * new one must get in.
 */
const AHEAD_GUESSES_MAX = 100;
/** Whoever has waited for so long is refused, milliseconds. */
const WAIT_MS_MAX = 5000;
/** Attempts that wait for one user at one host, at most. */
const WAITING_MAX = 1000;
/** Users that are remembered at most, each with a host. */
const ATTEMPTS_MAX = 10_000;
/** No user has a longer name. */
const NAME_CHARS_MAX = 128;
/** Time between two log lines, milliseconds. */
const LOG_EVERY_MS = 10_000;

interface Host {
  count: number;
  lastMs: number;
}

/** The attempts of one host to log in as one user. */
interface Attempts {
  /** Until when the guesses so far take. */
  untilMs: number;
  /** When a password was right. */
  lastLoginMs: number;
  /** The oldest is the first. */
  readonly waiting: { sinceMs: number; resolve: () => void; reject: (error: Error) => void }[];
  timer: Timer | null;
}

/** One per node, for all of its ports. */
export class LoginThrottle {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #random: Pick<Random, "below">;
  /** In the order of their last wrong password. */
  readonly #hosts = new BoundedMap<string, Host>(HOSTS_MAX);
  /** By host and user. In the order of their last password. */
  readonly #attempts = new BoundedMap<string, Attempts>(ATTEMPTS_MAX);
  #count = 0;
  #loggedCount = 0;
  #isLogPaused = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_authentication_failures_total: counter(
        "Failed authentications of clients and nodes.",
        () => this.#count,
      ),
    }),
  ];

  constructor(parts: { clock: Clock; logger: Logger; random: Pick<Random, "below"> }) {
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#random = parts.random;
  }

  /** Wrong passwords since the process started. */
  get count(): number {
    return this.#count;
  }

  /**
   * Resolves when this connection may give its password. Give `user` if many connections could guess at the same time.
   *
   * @throws {UnavailableError} if they do, and it had no luck.
   */
  async delay(connection: Pick<Connection, "remote">, user?: string): Promise<void> {
    const host = networkOf(connection);
    const hostMs = this.#delayMsOf(host);
    const attempts = user === undefined ? undefined : this.#attempts.get(keyOf(host, user));
    const mustWait = attempts !== undefined && this.#aheadMs(attempts) > 0;
    await Promise.all([
      hostMs > 0 ? sleep(this.#clock, hostMs) : null,
      mustWait ? this.#turn(attempts, host) : null,
    ]);
  }

  #delayMsOf(name: string): number {
    const host = this.#hosts.get(name);
    if (host === undefined || host.count <= FREE) return 0;
    if (this.#clock.nowMs() - host.lastMs > MEMORY_MS) return 0;
    return DELAY.ceilingMs(host.count - FREE);
  }

  /** By how much the guesses so far are over what a host may do, milliseconds. */
  #aheadMs(attempts: Attempts): number {
    const ownMs = AHEAD_GUESSES_MAX * this.#guessMs(attempts);
    return attempts.untilMs - this.#clock.nowMs() - ownMs;
  }

  #guessMs({ lastLoginMs }: Attempts): number {
    return this.#clock.nowMs() - lastLoginMs < KNOWN_FOR_MS ? KNOWN_GUESS_MS : GUESS_MS;
  }

  #turn(attempts: Attempts, host: string): Promise<void> {
    const { waiting } = attempts;
    return new Promise((resolve, reject) => {
      waiting.push({ sinceMs: this.#clock.nowMs(), resolve, reject });
      if (waiting.length > WAITING_MAX) this.#take(attempts).reject(tooMany(host));
      this.#armTurn(attempts, host);
    });
  }

  #armTurn(attempts: Attempts, host: string): void {
    const { waiting } = attempts;
    if (attempts.timer !== null || waiting.length === 0) return;
    attempts.timer = this.#clock.after(this.#guessMs(attempts), () => {
      attempts.timer = null;
      this.#take(attempts).resolve();
      if (this.#aheadMs(attempts) <= 0) { for (const one of waiting.splice(0)) one.resolve(); }
      const lateMs = this.#clock.nowMs() - WAIT_MS_MAX;
      while (waiting.length > 0 && waiting[0]!.sinceMs <= lateMs) {
        waiting.shift()!.reject(tooMany(host));
      }
      this.#armTurn(attempts, host);
    });
  }

  /** ⛔ Any of them: with an order, whoever has more connections could keep the others behind. */
  #take({ waiting }: Attempts): Attempts["waiting"][number] {
    return waiting.splice(this.#random.below(waiting.length), 1)[0]!;
  }

  /** Remembers that a user has logged in from there. */
  recordLoginSuccess(connection: Pick<Connection, "remote">, user: string): void {
    this.#attemptsOf(networkOf(connection), user).lastLoginMs = this.#clock.nowMs();
  }

  /** Counts a wrong password. */
  note(connection: Pick<Connection, "remote">, user?: string): void {
    this.#count++;
    const name = networkOf(connection);
    const nowMs = this.#clock.nowMs();
    if (user !== undefined) {
      const attempts = this.#attemptsOf(name, user);
      attempts.untilMs = Math.max(attempts.untilMs, nowMs) + this.#guessMs(attempts);
    }
    const known = this.#hosts.get(name);
    const isRecent = known !== undefined && nowMs - known.lastMs <= MEMORY_MS;
    this.#hosts.renew(name, { count: isRecent ? known.count + 1 : 1, lastMs: nowMs });
    if (!this.#isLogPaused) this.#log();
  }

  #attemptsOf(host: string, user: string): Attempts {
    const key = keyOf(host, user);
    const attempts = this.#attempts.get(key) ??
      { untilMs: 0, lastLoginMs: -Infinity, waiting: [], timer: null };
    this.#attempts.renew(key, attempts);
    // Those who wait there still have their turn.
    return attempts;
  }

  #log(): void {
    const [host, { count }] = [...this.#hosts].at(-1)!;
    this.#logger.log("warn", "wrong passwords were refused", {
      host,
      fromHost: count,
      sinceLastLine: this.#count - this.#loggedCount,
    });
    this.#loggedCount = this.#count;
    this.#isLogPaused = true;
    this.#clock.after(LOG_EVERY_MS, () => {
      this.#isLogPaused = false;
      if (this.#count > this.#loggedCount) this.#log();
    });
  }
}

function keyOf(host: string, user: string): string {
  return `${host} ${user.slice(0, NAME_CHARS_MAX)}`;
}

function tooMany(host: string): UnavailableError {
  return new UnavailableError(`too many wrong passwords for this user from ${host}: try again`);
}

/**
 * Verifies user passwords. Each check deliberately costs milliseconds of CPU, to slow down
 * brute-force attacks on stolen credentials. Three measures keep a connection storm from
 * overloading the node:
 *
 * - A correct password is cached as a keyed hash. The key never leaves this process.
 * - Concurrent attempts with the same password share one check.
 * - Concurrency is limited, and hosts are served round-robin, so that an attacking host doesn't
 *   delay the others.
 *
 * @module
 */

import type { Random } from "../../world/mod.ts";
import { BoundedMap, UnavailableError } from "../common/mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";
import { isPasswordOf, keyedHash } from "./scram.ts";

/** Maximum number of concurrent checks. */
const CONCURRENCY = 2;
/**
 * Maximum number of queued checks per host, about one or two seconds of work. Above it, a random
 * check is rejected. Without the limit, a host could keep the CPU busy for hours after it
 * disconnects. Rejecting the newest check instead of a random one would let an attacker lock out
 * all users behind the same address.
 */
export const WAITING_MAX = 200;
/** Maximum number of cached correct passwords. */
const CACHE_ENTRIES_MAX = 10_000;

const KEY_BYTES = 32;

/** A queued check. */
interface Waiter {
  readonly start: () => void;
  readonly reject: (error: Error) => void;
}

/** A password to check. */
export interface PasswordAttempt {
  readonly credential: ScramCredential;
  readonly password: Uint8Array;
  /** The client's host or network. */
  readonly host: string;
}

/** Owns the node's password cache and the queue of checks. `AccessControl` calls it. */
export class PasswordChecks {
  readonly #key: Uint8Array;
  readonly #isPasswordOf: typeof isPasswordOf;
  /** LRU cache of correct passwords, each hashed together with its stored key. */
  readonly #verified = new BoundedMap<string, true>(CACHE_ENTRIES_MAX);
  readonly #running: Map<string, Promise<boolean>> = new Map();
  /** Queued checks, by host. */
  readonly #waiting: Map<string, Waiter[]> = new Map();
  readonly #random: Pick<Random, "below">;
  #activeChecks = 0;

  /** @param options.check Replaces the check in tests. */
  constructor(
    { random, check = isPasswordOf }: {
      random: Pick<Random, "below">;
      check?: typeof isPasswordOf;
    },
  ) {
    this.#random = random;
    this.#key = Uint8Array.from({ length: KEY_BYTES }, () => random.below(256));
    this.#isPasswordOf = check;
  }

  /** Whether {@link check} has recently accepted the password. */
  isCached({ credential, password }: PasswordAttempt): boolean {
    return this.#verified.has(keyedHash(this.#key, credential.storedKey, password));
  }

  /**
   * Returns whether the password is correct.
   * @throws {UnavailableError} if the host has too many queued checks.
   */
  async check({ credential, host, password }: PasswordAttempt): Promise<boolean> {
    const hash = keyedHash(this.#key, credential.storedKey, password);
    if (this.#verified.has(hash)) {
      this.#verified.renew(hash, true);
      return true;
    }
    const start = () => this.#run(host, () => this.#isPasswordOf(credential, password));
    const running = this.#running.getOrInsertComputed(hash, start);
    const isValid = await running.finally(() => this.#running.delete(hash));
    if (isValid) this.#verified.set(hash, true);
    return isValid;
  }

  async #run(host: string, check: () => Promise<boolean>): Promise<boolean> {
    if (this.#activeChecks >= CONCURRENCY) await this.#awaitSlot(host);
    else this.#activeChecks++;
    try {
      return await check();
    } finally {
      if (!this.#startNext()) this.#activeChecks--;
    }
  }

  async #awaitSlot(host: string): Promise<void> {
    const hostQueue = this.#waiting.getOrInsert(host, []);
    await new Promise<void>((start, reject) => {
      hostQueue.push({ start, reject });
      if (hostQueue.length <= WAITING_MAX) return;
      const [evicted] = hostQueue.splice(this.#random.below(hostQueue.length), 1);
      const text = `too many concurrent logins from ${host}: retry`;
      evicted!.reject(new UnavailableError(text));
    });
  }

  /**
   * Gives the free slot to the host that has waited longest. Returns false if no check is queued.
   */
  #startNext(): boolean {
    const [next] = this.#waiting;
    if (next === undefined) return false;
    const [host, waiting] = next;
    this.#waiting.delete(host);
    const { start } = waiting.shift()!;
    if (waiting.length > 0) this.#waiting.set(host, waiting);
    start();
    return true;
  }
}

/**
 * Checks users' passwords. Each check takes milliseconds of a processor on purpose, so that stolen keys are hard to
 * guess from. Many clients that connect at once must not stop the node with that:
 *
 * - A password that was right is remembered, as a hash with a key that never leaves this process.
 * - Clients that give the same password at the same time share a check.
 * - Only a few checks run at once. Hosts take turns, so that one that guesses doesn't keep others waiting.
 *
 * @module
 */

import type { Random } from "../../world/mod.ts";
import { BoundedMap, UnavailableError } from "../common/mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";
import { isPasswordOf, keyedHash } from "./scram.ts";

/** Checks that run at the same time. */
const AT_ONCE = 2;
/**
 * Checks of one host that wait. They take a second or two together. If there are more, any of them is refused. ⛔ Otherwise a
 * host could keep the processor busy for hours after it has left. And if the last one were refused, a host that guesses would
 * keep out all users that have the same address.
 */
export const WAITING_MAX = 200;
/** Right passwords that are remembered. */
const REMEMBERED_MAX = 10_000;

const KEY_BYTES = 32;

/** A check that waits. */
interface Turn {
  readonly start: () => void;
  readonly refuse: (error: Error) => void;
}

/** A password to check. */
export interface PasswordAttempt {
  readonly credential: ScramCredential;
  readonly password: Uint8Array;
  /** Where the client is. */
  readonly host: string;
}

/** One per node. */
export class PasswordChecks {
  readonly #key: Uint8Array;
  readonly #isPasswordOf: typeof isPasswordOf;
  /** Hashes of right passwords with their stored keys. The one that was used last is the last. */
  readonly #right = new BoundedMap<string, true>(REMEMBERED_MAX);
  readonly #running: Map<string, Promise<boolean>> = new Map();
  /** Checks that wait for their turn, by host. */
  readonly #waiting: Map<string, Turn[]> = new Map();
  readonly #random: Pick<Random, "below">;
  #runs = 0;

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

  /** Whether the password is right. @throws {UnavailableError} if the host wants too many checks at once. */
  async check({ credential, host, password }: PasswordAttempt): Promise<boolean> {
    const hash = keyedHash(this.#key, credential.storedKey, password);
    if (this.#right.has(hash)) {
      this.#right.renew(hash, true);
      return true;
    }
    const running = this.#running.get(hash) ??
      this.#run(host, () => this.#isPasswordOf(credential, password));
    this.#running.set(hash, running);
    const isRight = await running.finally(() => this.#running.delete(hash));
    if (isRight) this.#right.set(hash, true);
    return isRight;
  }

  async #run(host: string, check: () => Promise<boolean>): Promise<boolean> {
    if (this.#runs >= AT_ONCE) await this.#turnOf(host);
    else this.#runs++;
    try {
      return await check();
    } finally {
      if (!this.#startNext()) this.#runs--;
    }
  }

  async #turnOf(host: string): Promise<void> {
    const ofHost = this.#waiting.get(host) ?? [];
    await new Promise<void>((start, refuse) => {
      ofHost.push({ start, refuse });
      this.#waiting.set(host, ofHost);
      if (ofHost.length <= WAITING_MAX) return;
      const [unlucky] = ofHost.splice(this.#random.below(ofHost.length), 1);
      const text = `too many clients log in from ${host} at once: try again`;
      unlucky!.refuse(new UnavailableError(text));
    });
  }

  /** Passes the place on, to the host that has waited longest. */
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

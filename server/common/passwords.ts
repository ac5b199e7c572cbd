/**
 * The cluster's shared passwords. Clients and other nodes authenticate with one of them.
 *
 * @module
 */

import { type ScramKeys, scramKeys } from "../../wire/scram_keys.ts";
import { assert } from "../../world/mod.ts";

const ENCODER = new TextEncoder();
/** Maximum length of a password, in UTF-8 bytes. */
export const MAX_PASSWORD_BYTES = 256;
const KEY_SALT = ENCODER.encode("walrus password file");
/**
 * Iteration count for deriving a key from a cluster password. It is higher than for user passwords.
 * Handshakes between nodes use this key alone, so an attacker who captures one can guess the
 * password offline.
 */
const KEY_ITERATIONS = 100_000;

/**
 * The valid passwords. A node authenticates to its peers with the first one and accepts any of
 * them, so a password can be rotated one node at a time. If there are no passwords, none is
 * required.
 */
export class Passwords {
  #accepted: readonly Uint8Array[];
  #keys: Promise<readonly ScramKeys[]> | null = null;

  constructor(texts: readonly string[] = []) {
    this.#accepted = texts.map((text) => ENCODER.encode(text));
  }

  /** Replaces the passwords for new connections. Existing connections stay open. */
  replace(texts: readonly string[]): void {
    assert(
      texts.length > 0 && this.areNeeded,
      "password authentication cannot be enabled or disabled at run time",
    );
    this.#accepted = texts.map((text) => ENCODER.encode(text));
    this.#keys = null;
  }

  get areNeeded(): boolean {
    return this.#accepted.length > 0;
  }

  /** Checks a password in constant time for a given length. */
  accepts(candidate: Uint8Array): boolean {
    let isAccepted = false;
    for (const password of this.#accepted) {
      if (timingSafeEquals(password, candidate)) isAccepted = true;
    }
    return isAccepted;
  }

  /**
   * Returns a function for each password, in the order of {@link keys}, that reports whether it has
   * been removed.
   */
  watch(): (() => boolean)[] {
    return this.#accepted.map((password) => () => !this.accepts(password));
  }

  /**
   * Returns the keys derived from the passwords, in the same order. They are identical on all
   * nodes, and replace the passwords in node handshakes and browser sessions. Deriving one key
   * takes about 100 ms.
   */
  keys(): Promise<readonly ScramKeys[]> {
    return this.#keys ??= Promise.all(this.#accepted.map((password) => {
      return scramKeys("SCRAM-SHA-256", password, { salt: KEY_SALT, iterations: KEY_ITERATIONS });
    }));
  }
}

function timingSafeEquals(password: Uint8Array, candidate: Uint8Array): boolean {
  let difference = password.length ^ candidate.length;
  for (let i = 0; i < candidate.length; i++) {
    difference |= candidate[i]! ^ password[i % password.length]!;
  }
  return difference === 0;
}

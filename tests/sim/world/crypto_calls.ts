/**
 * Makes Web Crypto deterministic for simulations. Its calls run on real threads. Without this
 * module, simulated time would race ahead during a password check, and the host's load would decide
 * whether a login times out.
 *
 * Importing it wraps the calls of the process, so that they complete in the order in which they
 * started.
 *
 * @module
 */

import { setImmediate } from "node:timers/promises";

const METHODS = [
  "decrypt",
  "deriveBits",
  "digest",
  "encrypt",
  "importKey",
  "sign",
  "verify",
] as const;

/** Whether a call is running. Simulated time must stand still meanwhile. */
export const isCryptoPending: () => boolean = orderCalls();

function orderCalls(): () => boolean {
  let pendingCalls = 0;
  let lastCall: Promise<unknown> = Promise.resolve();
  for (const name of METHODS) {
    const method = crypto.subtle[name];
    const value = (...args: unknown[]) => {
      const result = Reflect.apply(method, crypto.subtle, args);
      pendingCalls++;
      lastCall = Promise.allSettled([lastCall, result]).then(() => setImmediate());
      return lastCall.then(() => {
        pendingCalls--;
        return result;
      });
    };
    Object.defineProperty(crypto.subtle, name, { value });
  }
  return () => pendingCalls > 0;
}

import assert from "node:assert/strict";
import { SeededRandom } from "../../tests/sim/world/mod.ts";
import { UnavailableError } from "../common/mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";
import { PasswordChecks, WAITING_MAX } from "./password_checks.ts";

const RIGHT = new TextEncoder().encode("right");

function credentialOf(user: number): ScramCredential {
  const storedKey = Uint8Array.of(user);
  const nothing = new Uint8Array(0);
  return {
    mechanism: "SCRAM-SHA-256",
    iterations: 1,
    salt: nothing,
    storedKey,
    serverKey: nothing,
  };
}

/** Password checks that complete only when the test completes them. */
function make() {
  const begun: { user: number; end: () => void }[] = [];
  const check = ({ storedKey }: ScramCredential, password: Uint8Array) =>
    new Promise<boolean>((resolve) =>
      begun.push({ user: storedKey[0]!, end: () => resolve(password.join() === RIGHT.join()) })
    );
  const checks = new PasswordChecks({ random: new SeededRandom(1), check });
  const ask = (user: number, { host = "h", password = RIGHT } = {}) =>
    checks.check({ credential: credentialOf(user), password, host });
  return { ask, begun };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

Deno.test("PasswordChecks deduplicates concurrent checks and caches a correct password", async () => {
  const { ask, begun } = make();
  const together = [ask(1), ask(1), ask(1, { host: "other" })];
  await turn();
  begun[0]!.end();
  assert.deepEqual(await Promise.all(together), [true, true, true]);
  assert.equal(await ask(1), true);
  assert.equal(begun.length, 1);
  for (let attempt = 0; attempt < 2; attempt++) {
    const wrong = ask(1, { password: Uint8Array.of(7) });
    begun.at(-1)!.end();
    assert.equal(await wrong, false);
  }
  assert.equal(begun.length, 3, "a wrong one is computed each time");
  const otherUser = ask(2);
  begun.at(-1)!.end();
  assert.equal(await otherUser, true);
  assert.equal(begun.length, 4, "it is remembered for one user");
});

Deno.test("PasswordChecks runs two checks concurrently and serves hosts round-robin", async () => {
  const { ask, begun } = make();
  const guesses = [1, 2, 3, 4, 5].map((user) => ask(user, { host: "guesser" }));
  const honest = [8, 9].map((user) => ask(user, { host: "honest" }));
  for (let ended = 0; ended < 7; ended++) {
    await turn();
    assert.equal(begun.length, Math.min(ended + 2, 7));
    begun[ended]!.end();
  }
  assert.deepEqual(begun.map(({ user }) => user), [1, 2, 3, 8, 4, 9, 5]);
  await Promise.all([...guesses, ...honest]);
});

Deno.test("PasswordChecks rejects random checks of a host that exceeds its limit, and serves other hosts", async () => {
  const { ask, begun } = make();
  const wrong = (i: number) => ({ host: "guesser", password: Uint8Array.of(i & 0xff, i >> 8) });
  const tooMany = 100;
  const guesses = Array.from({ length: WAITING_MAX + 2 + tooMany }, (_, i) => ask(1, wrong(i)));
  const all = Promise.allSettled(guesses);
  const honest = ask(2, { host: "honest" });
  for (let ended = 0; ended < WAITING_MAX + 3; ended++) {
    await turn();
    begun[ended]!.end();
  }
  assert.equal(await honest, true);
  const rejected = (await all).flatMap((one, i) =>
    one.status === "rejected" ? [{ ...one, i }] : []
  );
  assert.equal(rejected.length, tooMany);
  assert.ok(rejected.every(({ reason }) => reason instanceof UnavailableError));
  // Late arrivals are no more likely to be rejected than early ones.
  assert.ok(rejected.some(({ i }) => i < WAITING_MAX) && rejected.some(({ i }) => i > WAITING_MAX));
});

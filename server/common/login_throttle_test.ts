import assert from "node:assert/strict";
import { type Logger, silentLogger, sleep } from "../../world/mod.ts";
import { SeededRandom, SimClock } from "../../tests/sim/world/mod.ts";
import { LoginThrottle } from "./login_throttle.ts";

const GUESSES = 1000;

function make() {
  const clock = new SimClock();
  const lines: unknown[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, message, fields) => {
      lines.push({ level, message, ...fields });
    },
  };
  const wrong = new LoginThrottle({ clock, logger, random: new SeededRandom(1) });
  const delayMs = async (remote: string, user?: string) => {
    const startMs = clock.nowMs();
    await clock.settle(wrong.delay({ remote }, user));
    return clock.nowMs() - startMs;
  };
  return { clock, lines, wrong, delayMs };
}

Deno.test("LoginThrottle logs the first failed login immediately, then at most one line per 10 s", async () => {
  const { clock, lines, wrong } = make();
  for (let port = 0; port < GUESSES; port++) wrong.recordFailure({ remote: `10.0.0.7:${port}` });
  assert.equal(wrong.count, GUESSES);
  await clock.runFor(60_000);
  const line = { level: "warn", message: "authentication failed", host: "10.0.0.7" };
  assert.deepEqual(lines, [
    { ...line, fromHost: 1, sinceLastLine: 1 },
    { ...line, fromHost: GUESSES, sinceLastLine: GUESSES - 1 },
  ]);
});

Deno.test("LoginThrottle.delay() grows with each failed login up to 1 s, and does not affect other hosts", async () => {
  const { clock, wrong, delayMs } = make();
  const delays: number[] = [];
  for (let guess = 0; guess < 12; guess++) {
    delays.push(await delayMs(`[::1]:${guess}`));
    wrong.recordFailure({ remote: `[::1]:${guess}` });
  }
  assert.deepEqual(delays, [0, 0, 0, 0, 50, 100, 200, 400, 800, 1000, 1000, 1000]);
  assert.equal(await delayMs("10.0.0.7:1"), 0);
  await clock.runFor(61_000);
  assert.equal(await delayMs("[::1]:99"), 0);
});

/** Runs a brute-force attack on alice's password from several connections of one host. */
function guess(
  { clock, wrong }: ReturnType<typeof make>,
  { connections, seconds }: { connections: number; seconds: number },
) {
  const endMs = clock.nowMs() + seconds * 1000;
  const flood = { guesses: 0, ended: Promise.resolve() };
  const one = async (port: number) => {
    const attacker = { remote: `10.0.0.7:${port}` };
    while (clock.nowMs() < endMs) {
      try {
        await wrong.delay(attacker, "alice");
        flood.guesses++;
        wrong.recordFailure(attacker, "alice");
      } catch {
        await sleep(clock, 1);
      }
    }
  };
  const all = Array.from({ length: connections }, (_, port) => one(port));
  flood.ended = Promise.all(all).then(() => {});
  return flood;
}

Deno.test("LoginThrottle limits the attempt rate across connections, and does not block other users", async () => {
  const world = make();
  const { clock, delayMs } = world;
  const flood = guess(world, { connections: 300, seconds: 30 });
  await clock.runFor(15_000);
  assert.equal(await delayMs("10.0.0.8:1", "alice"), 0);
  assert.equal(await delayMs("10.0.0.7:1", "bob"), 1000);
  await clock.settle(flood.ended);
  assert.ok(flood.guesses > 100 && flood.guesses < 1300, `${flood.guesses}`);
  // Successful logins do not count toward the limit.
  await clock.runFor(70_000);
  for (let port = 0; port < GUESSES; port++) {
    assert.equal(await delayMs(`10.0.0.7:${port}`, "alice"), 0);
  }
});

Deno.test("LoginThrottle lets a user log in from the same address as an attacker", async () => {
  for (const [wasThere, connections, refusedMax] of [[true, 200, 1], [false, 200, 15]] as const) {
    const world = make();
    const { clock, delayMs, wrong } = world;
    if (wasThere) wrong.recordLoginSuccess({ remote: "10.0.0.7:1" }, "alice");
    const flood = guess(world, { connections, seconds: 120 });
    await clock.runFor(15_000);
    let refused = 0;
    for (let i = 0; i < 20; i++) await delayMs("10.0.0.7:1", "alice").catch(() => refused++);
    assert.ok(refused <= refusedMax, `${refused} of 20 logins were refused`);
    await clock.runFor(120_000);
    // About 100 or 20 attempts per second.
    assert.ok(flood.guesses < (wasThere ? 13_500 : 3000), `${flood.guesses}`);
  }
});

Deno.test("LoginThrottle treats an IPv6 /64 as one host", async () => {
  const { delayMs, wrong } = make();
  for (let i = 0; i < 12; i++) wrong.recordFailure({ remote: `[2001:db8:1:2::${i}]:1` });
  assert.equal(await delayMs("[2001:db8:1:2:3:4:5:6]:1"), 1000);
  assert.equal(await delayMs("[2001:db8:1:3::1]:1"), 0);
});

Deno.test("LoginThrottle doesn't delay a known user for the failures of another one", async () => {
  const { clock, delayMs, wrong } = make();
  const proxy = { remote: "10.0.0.7:1" };
  for (const user of ["shop", "stale"]) wrong.recordLoginSuccess(proxy, user);
  const fail = () => wrong.recordFailure(proxy, "stale");
  for (let i = 0; i < 12; i++) fail();
  const delays = async () => [
    await delayMs(proxy.remote, "shop"),
    await delayMs(proxy.remote, "stale"),
    await delayMs(proxy.remote, "newcomer"),
  ];
  assert.deepEqual(await delays(), [0, 1000, 1000]);
  // A wrong guess for the known user owes the delay, and ends the exemption for a minute.
  assert.equal(await wrong.delay(proxy, "shop"), 1000);
  wrong.recordFailure(proxy, "shop");
  assert.deepEqual(await delays(), [1000, 1000, 1000]);
  for (let i = 0; i < 2; i++) await clock.runFor(30_000).then(fail);
  assert.deepEqual(await delays(), [0, 1000, 1000]);
});

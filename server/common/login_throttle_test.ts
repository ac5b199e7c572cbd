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
    log: (level, message, fields) => void lines.push({ level, message, ...fields }),
  };
  const wrong = new LoginThrottle({ clock, logger, random: new SeededRandom(1) });
  const delayMs = async (remote: string, user?: string) => {
    const startMs = clock.nowMs();
    await clock.settle(wrong.delay({ remote }, user));
    return clock.nowMs() - startMs;
  };
  return { clock, lines, wrong, delayMs };
}

Deno.test("LoginThrottle logs the first wrong password at once, then at most one line in ten seconds", async () => {
  const { clock, lines, wrong } = make();
  for (let port = 0; port < GUESSES; port++) wrong.note({ remote: `10.0.0.7:${port}` });
  assert.equal(wrong.count, GUESSES);
  await clock.runFor(60_000);
  const line = { level: "warn", message: "wrong passwords were refused", host: "10.0.0.7" };
  assert.deepEqual(lines, [
    { ...line, fromHost: 1, sinceLastLine: 1 },
    { ...line, fromHost: GUESSES, sinceLastLine: GUESSES - 1 },
  ]);
});

Deno.test("LoginThrottle.delay() grows with each wrong password of a host up to a second, and not for other hosts", async () => {
  const { clock, wrong, delayMs } = make();
  const delays: number[] = [];
  for (let guess = 0; guess < 12; guess++) {
    delays.push(await delayMs(`[::1]:${guess}`));
    wrong.note({ remote: `[::1]:${guess}` });
  }
  assert.deepEqual(delays, [0, 0, 0, 0, 50, 100, 200, 400, 800, 1000, 1000, 1000]);
  assert.equal(await delayMs("10.0.0.7:1"), 0);
  await clock.runFor(61_000);
  assert.equal(await delayMs("[::1]:99"), 0);
});

/** Lets so many connections of one host guess alice's password for so long. */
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
        wrong.note(attacker, "alice");
      } catch {
        await sleep(clock, 1);
      }
    }
  };
  const all = Array.from({ length: connections }, (_, port) => one(port));
  flood.ended = Promise.all(all).then(() => {});
  return flood;
}

Deno.test("LoginThrottle lets many connections guess no faster than some, and others log in meanwhile", async () => {
  const world = make();
  const { clock, delayMs } = world;
  const flood = guess(world, { connections: 300, seconds: 30 });
  await clock.runFor(15_000);
  assert.equal(await delayMs("10.0.0.8:1", "alice"), 0);
  assert.equal(await delayMs("10.0.0.7:1", "bob"), 1000);
  await clock.settle(flood.ended);
  assert.ok(flood.guesses > 100 && flood.guesses < 1300, `${flood.guesses}`);
  // Clients with the right password aren't counted, however many there are.
  await clock.runFor(70_000);
  for (let port = 0; port < GUESSES; port++) {
    assert.equal(await delayMs(`10.0.0.7:${port}`, "alice"), 0);
  }
});

Deno.test("LoginThrottle lets a user log in whose address is that of somebody who guesses", async () => {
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
    // About 100 or 20 a second.
    assert.ok(flood.guesses < (wasThere ? 13_500 : 3000), `${flood.guesses}`);
  }
});

Deno.test("LoginThrottle counts the addresses of one IPv6 network together", async () => {
  const { delayMs, wrong } = make();
  for (let i = 0; i < 12; i++) wrong.note({ remote: `[2001:db8:1:2::${i}]:1` });
  assert.equal(await delayMs("[2001:db8:1:2:3:4:5:6]:1"), 1000);
  assert.equal(await delayMs("[2001:db8:1:3::1]:1"), 0);
});

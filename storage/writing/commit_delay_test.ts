import assert from "node:assert/strict";
import { type Disk, sleep } from "../../world/mod.ts";
import { batchOf, openLogStore } from "../mod.ts";
import { CommitDelay } from "./commit_delay.ts";
import { withMethods } from "../../tests/helpers/storage/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";

const KIB = 1024;
const COMMIT_MS = 4;
const CLIENTS = 5;
const APPENDS = 100;

/**
 * Runs clients that append again some time after each response. Returns the commit count and mean
 * latency.
 */
async function run(
  { bytes, isBusy, thinkMs }: {
    bytes: number;
    isBusy?: boolean;
    thinkMs: (client: number) => number;
  },
) {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const plain = new SimDrive({ clock, random }).mount();
  const commit: Disk["commit"] = (writes, syncs) =>
    sleep(clock, COMMIT_MS).then(() => plain.commit(writes, syncs));
  const disk = withMethods(plain, { commit });
  const limits = {
    delayedCycleBytesMin: 2 * KIB,
    singleLogBytesMin: isBusy ? 1 : 64 * KIB,
    fileBytesMin: 1024 * KIB,
    extentBytesMax: 512 * KIB,
  };
  const store = await clock.settle(openLogStore({ disk, clock, random }, { limits }));
  const log = store.create("log");
  let waitedMs = 0;
  await clock.settle(Promise.all(Array.from({ length: CLIENTS }, async (_, client) => {
    for (let count = 0; count < APPENDS; count++) {
      await sleep(clock, thinkMs(client));
      const startMs = clock.nowMs();
      await log.append(batchOf(new Uint8Array(bytes)));
      waitedMs += clock.nowMs() - startMs;
    }
  })));
  const { commits } = store.stats;
  await clock.settle(store.close());
  return { commits, meanMs: waitedMs / CLIENTS / APPENDS };
}

const soon = (client: number) => 0.1 * (client + 1);

Deno.test("LogStore batches large appends into one commit if their clients append again quickly", async () => {
  assert((await run({ bytes: KIB, thinkMs: soon })).commits < 1.1 * APPENDS);
  assert((await run({ bytes: 10, thinkMs: soon })).commits > 1.9 * APPENDS, "not short ones");
});

Deno.test("LogStore delays smaller commits on a slow disk only for busy logs", async () => {
  assert((await run({ bytes: 120, isBusy: true, thinkMs: soon })).commits < 1.1 * APPENDS);
  assert((await run({ bytes: 120, thinkMs: soon })).commits > 1.9 * APPENDS);
});

Deno.test("LogStore stops waiting for slow clients", async () => {
  const thinkMs = (client: number) => 3 * COMMIT_MS + client;
  const [long, short] = [await run({ bytes: KIB, thinkMs }), await run({ bytes: 10, thinkMs })];
  assert(long.meanMs < 1.1 * short.meanMs, `${long.meanMs} ms and ${short.meanMs} ms`);
});

/** Returns how many commits skip the delay after each of several delays that time out. */
async function skipsAfterTimeouts(commitMs: number, timeouts: number): Promise<number[]> {
  const clock = new SimClock();
  const delay = new CommitDelay(clock, { delayedCycleBytesMin: KIB });
  const skips: number[] = [];
  for (let skipped = 0; skips.length <= timeouts;) {
    const endMs = clock.nowMs();
    delay.recordCommit({ bytes: KIB, startMs: endMs - commitMs, endMs, hasOnlyBusyLogs: true });
    const waiting = delay.wait(1);
    if (waiting === undefined) {
      skipped++;
      continue;
    }
    await clock.settle(waiting);
    skips.push(skipped);
    skipped = 0;
  }
  return skips.slice(1);
}

Deno.test("CommitDelay backs off after a timeout, and less far on a slow disk", async () => {
  assert.deepEqual(await skipsAfterTimeouts(COMMIT_MS, 7), [1, 3, 7, 15, 31, 32, 32]);
  assert.deepEqual((await skipsAfterTimeouts(0.2, 11)).slice(5), [63, 127, 255, 511, 512, 512]);
});

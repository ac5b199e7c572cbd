import assert from "node:assert/strict";
import { SeededRandom, SimClock, SimDrive } from "../tests/sim/world/mod.ts";
import { testSeeds } from "../tests/helpers/world/mod.ts";
import { batchOf, type Log, LogClosedError, openLogStore, OutOfRangeError } from "./mod.ts";
import { simulatedStore, withMethods } from "../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../tests/helpers/storage/tiny_limits.ts";

const RECORDS = 30;

/** The seeds for one test. */
function stores(): Iterable<number> {
  return testSeeds(50);
}

/** Truncates a log, and starts another change shortly afterwards. Returns both outcomes. */
async function cutWhile(
  seed: number,
  change: (log: Log, random: SeededRandom) => Promise<unknown>,
): Promise<{ log: Log; outcomes: PromiseSettledResult<unknown>[]; position: number }> {
  const { clock, random, drive, store } = await simulatedStore(seed);
  const log = store.create("log");
  for (let i = 0; i < RECORDS; i++) {
    await clock.settle(
      log.append(batchOf(new Uint8Array(1200), i % 2 === 0 ? "entry" : "control")),
    );
  }
  drive.latencyMs = { min: 0, max: 15 };
  const position = 5 + random.below(20);
  const cutting = log.truncateTail(position);
  cutting.catch(() => {});
  await clock.runFor(random.below(40));
  const outcomes = await clock.settle(Promise.allSettled([cutting, change(log, random)]));
  return { log, outcomes, position };
}

Deno.test("Log.truncateTail() does not restore records that a concurrent truncation removed", async () => {
  for (const seed of stores()) {
    let other = 0;
    const { log, outcomes, position } = await cutWhile(seed, (log, random) => {
      other = 5 + random.below(20);
      return log.truncateTail(other);
    });
    assert.equal(log.endPosition, Math.min(position, other), `seed ${seed}`);
    for (const outcome of outcomes) {
      if (outcome.status === "rejected") assert(outcome.reason instanceof OutOfRangeError);
    }
  }
});

Deno.test("Log.trimHead() keeps the start before the end during a concurrent truncation", async () => {
  for (const seed of stores()) {
    const { log } = await cutWhile(seed, (log) => log.trimHead(24));
    assert(log.startPosition <= log.endPosition, `seed ${seed}: ${log.startPosition}`);
  }
});

Deno.test("Log.truncateTail() and trimHead() work concurrently with appends", async () => {
  for (const seed of stores()) {
    const { clock, random, drive, store } = await simulatedStore(seed);
    const log = store.create("log");
    drive.latencyMs = { min: 0, max: 15 };
    const rounds = async (work: () => Promise<unknown>) => {
      for (let round = 0; round < 40; round++) {
        await work().catch((error) =>
          assert(error instanceof OutOfRangeError, `seed ${seed}: ${error}`)
        );
        await new Promise<void>((resolve) => clock.after(random.below(30), resolve));
      }
    };
    const anywhere = () =>
      log.startPosition + random.below(log.endPosition - log.startPosition + 1);
    await clock.settle(Promise.all([
      rounds(() => log.append(batchOf(new Uint8Array(random.below(900))))),
      rounds(() => log.append(batchOf(new Uint8Array(random.below(900))))),
      rounds(() => log.truncateTail(anywhere())),
      rounds(() => log.truncateTail(anywhere())),
      rounds(() => log.trimHead(anywhere())),
    ]));
  }
});

for (const change of ["truncateTail", "trimHead", "delete"] as const) {
  Deno.test(`LogStore.close() during a ${change}() does not fail the store`, async () => {
    for (const seed of stores()) {
      const { clock, random, drive, store } = await simulatedStore(seed);
      const log = store.create("log");
      for (let i = 0; i < RECORDS; i++) {
        await clock.settle(log.append(batchOf(new Uint8Array(1200))));
      }
      drive.latencyMs = { min: 0, max: 15 };
      const changed = change === "delete" ? store.delete("log") : log[change](5 + random.below(20));
      changed.catch(() => {});
      await clock.runFor(random.below(40));
      const [outcome] = await clock.settle(Promise.allSettled([changed, store.close()]));
      const isFine = outcome!.status === "fulfilled" || outcome!.reason instanceof LogClosedError;
      assert(isFine, `seed ${seed}: ${(outcome as PromiseRejectedResult).reason}`);
    }
  });
}

/**
 * Trims all records in the log's extents, a given number of disk operations after an append
 * started.
 */
async function trimWhileMovingToExtents(
  options: { tailBytes: number; steps: number },
): Promise<void> {
  const { clock, drive, store } = await simulatedStore();
  drive.latencyMs = { min: 1, max: 1 };
  const log = store.create("log");
  for (const bytes of [10, options.tailBytes]) {
    await clock.settle(log.append(batchOf(new Uint8Array(bytes))));
  }
  await clock.settle(log.trimHead(1)); // moves both to the log's extents
  // Two records only in the journal: one that may still fit into the extent, and one that does not.
  for (const bytes of [100, 900]) await clock.settle(log.append(batchOf(new Uint8Array(bytes))));
  const appended = log.append(batchOf(new Uint8Array(3000))); // moves them to the extents, too
  for (let step = 0; step < options.steps; step++) await clock.step();
  await clock.settle(log.trimHead(2)); // an earlier bug blocked the event loop here
  assert.equal(await clock.settle(appended), 4);
  assert.equal(log.startPosition, 2);
  for (let position = 2; position < 5; position++) {
    const { firstPosition, count } = await clock.settle(
      log.read(position, { maxRecords: 1, maxBytes: 1 }),
    );
    assert.deepEqual([firstPosition, count], [position, 1]);
  }
  await clock.settle(store.close());
}

Deno.test("Log.trimHead() completes while later records move to a new extent", async () => {
  for (let tailBytes = 200; tailBytes < 3800; tailBytes += 200) {
    for (let steps = 0; steps < 8; steps++) await trimWhileMovingToExtents({ tailBytes, steps });
  }
});

Deno.test("Log.trimHead() is not undone by a smaller trim that started earlier and took longer", async () => {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random, latencyMs: { min: 1, max: 1 } });
  let held: Promise<void> | null = null;
  const mounted = drive.mount();
  const disk = withMethods(mounted, {
    read: async (reads) => {
      const wait = held;
      held = null; // Blocks only the first one.
      await mounted.read(reads);
      await wait;
    },
  });
  const opening = openLogStore({ disk, clock, random }, { limits: TINY_LIMITS });
  const log = (await clock.settle(opening)).create("log");
  for (let index = 0; index < 4; index++) {
    await clock.settle(log.append(batchOf(new Uint8Array(300))));
  }
  await clock.settle(log.trimHead(1)); // moves all records to the log's extents
  let release = () => {};
  held = new Promise<void>((resolve) => release = resolve);
  const slow = log.trimHead(2);
  await clock.settle(log.trimHead(3));
  release();
  await clock.settle(slow);
  assert.equal(log.startPosition, 3);
});

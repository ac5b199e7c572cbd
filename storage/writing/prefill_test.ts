import assert from "node:assert/strict";
import { DIRECT_BLOCK_BYTES, type Disk, type DiskWrite, sleep } from "../../world/mod.ts";
import { batchOf, DiskFullError, openLogStore, type StorageLimits } from "../mod.ts";
import { payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { PrefillBudget } from "./prefill.ts";

const KIB = 1024;
const COMMITS = 300;
/** The default limits, scaled down. */
const LIMITS: Partial<StorageLimits> = {
  fileBytesMin: 4096 * KIB,
  extentBytesMax: 2048 * KIB,
  bypassLogBytesMin: 2 * KIB,
  bypassCycleBytesMin: 24 * KIB,
  bypassSampleCommits: 8,
  tailCacheBytes: 4096 * KIB,
  zeroAheadBytes: 0,
  prefillBytesMax: 512 * KIB,
};

interface Load {
  /** A commit takes one round trip, or three if it writes a block for the first time. */
  roundTripMs: number;
  bytesPerMs?: number;
  logCount?: number;
  /** Sizes of the appends, in turns. */
  sizes?: number[];
  limits?: Partial<StorageLimits>;
  /** Index of the append whose first attempt runs out of space. The costs start after it. */
  failingIndex?: number;
}

function* blocksOf({ file, fileOffset, length }: DiskWrite): Generator<string> {
  const first = Math.floor(fileOffset / DIRECT_BLOCK_BYTES);
  for (let block = first; block * DIRECT_BLOCK_BYTES < fileOffset + length; block++) {
    yield `${file.name} ${block}`;
  }
}

/** Appends to all logs in each commit, and checks them after a power loss. Returns the costs. */
async function run(load: Load) {
  const { bytesPerMs = Infinity, logCount = 1, roundTripMs, sizes = [15_000] } = load;
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random });
  const plain = drive.mount();
  const writtenBlocks = new Set<string>();
  const costs = { bytes: 0, ms: 0 };
  const commit: Disk["commit"] = async (writes, syncs) => {
    const blocks = writes.flatMap((write) => [...blocksOf(write)]);
    const roundTrips = blocks.every((block) => writtenBlocks.has(block)) ? 1 : 3;
    for (const block of blocks) writtenBlocks.add(block);
    const bytes = blocks.length * DIRECT_BLOCK_BYTES;
    const ms = roundTrips * roundTripMs + bytes / bytesPerMs;
    costs.bytes += bytes;
    costs.ms += ms;
    await sleep(clock, ms);
    await plain.commit(writes, syncs);
  };
  const limits = { ...LIMITS, ...load.limits };
  const open = (disk: Disk) => clock.settle(openLogStore({ disk, clock, random }, { limits }));
  const store = await open(withMethods(plain, { commit }));
  const logs = Array.from({ length: logCount }, (_, index) => store.create(`${index}`));
  const payloads = Array.from(
    { length: COMMITS },
    (_, index) => new Uint8Array(sizes[index % sizes.length]!).fill(1 + index % 255),
  );
  for (const [index, payload] of payloads.entries()) {
    if (index === load.failingIndex) {
      drive.fail({ op: "write", code: "NoSpace" });
      await assert.rejects(clock.settle(logs[0]!.append(batchOf(payload))), DiskFullError);
      Object.assign(costs, { bytes: 0, ms: 0 });
    }
    await clock.settle(Promise.all(logs.map((log) => log.append(batchOf(payload)))));
  }
  drive.crash("lost");
  const again = await open(drive.mount());
  for (const { name } of logs) {
    assert.deepEqual(await clock.settle(payloadsOf(again.get(name))), payloads);
  }
  await clock.settle(again.close());
  return costs;
}

const runWithoutFills = (load: Load) => run({ ...load, limits: { prefillBytesMax: 0 } });

Deno.test("LogStore commits busy logs in about one round trip if bandwidth is spare", async () => {
  for (const logCount of [1, 3]) {
    const { ms } = await run({ roundTripMs: 1, logCount });
    assert(ms < 1.5 * COMMITS, `${ms} ms for ${logCount} logs`);
  }
});

Deno.test("LogStore keeps the rate of a disk without spare bandwidth", async () => {
  const load = { roundTripMs: 1, bytesPerMs: 2000 };
  assert((await run(load)).ms < 1.04 * (await runWithoutFills(load)).ms);
});

Deno.test("LogStore prefills nothing on a fast disk, or for large commits", async () => {
  for (const load of [{ roundTripMs: 0.1 }, { roundTripMs: 1, sizes: [65 * KIB] }]) {
    assert.equal((await run(load)).bytes, (await runWithoutFills(load)).bytes);
  }
});

Deno.test("LogStore pauses the prefill after a failed commit", async () => {
  const load = { roundTripMs: 1, failingIndex: COMMITS / 2 };
  assert.equal((await run(load)).bytes, (await runWithoutFills(load)).bytes);
});

Deno.test("LogStore keeps busy logs out of the journal while small and large cycles alternate", async () => {
  const load = { roundTripMs: 1, logCount: 2, sizes: [11_000, 13_000] };
  const steady = await runWithoutFills({ ...load, sizes: [13_000] });
  assert((await runWithoutFills(load)).bytes < steady.bytes);
});

Deno.test("PrefillBudget pauses after a loss, and then tries the smallest fill again", () => {
  const budget = new PrefillBudget(1);
  const commitsUntilFill = () => {
    let commits = 0;
    for (; budget.nextFill() === 0; commits++) budget.record(3, { isNewSpace: true });
    return commits;
  };
  commitsUntilFill();
  const smallest = budget.nextFill();
  for (let index = 0; index < 500; index++) budget.record(1, { isNewSpace: false });
  assert(budget.nextFill() > smallest);
  budget.record(200, { isNewSpace: true });
  assert(commitsUntilFill() > 100);
  assert.equal(budget.nextFill(), smallest);
});

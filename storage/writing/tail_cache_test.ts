import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { DIRECT_BLOCK_BYTES, type Disk, type DiskWrite, sleep } from "../../world/mod.ts";
import { payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { testSeeds } from "../../tests/helpers/world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { FRAME_HEADER_BYTES } from "../layout/mod.ts";
import {
  batchOf,
  type Log,
  type LogStore,
  openLogStore,
  RECORD_HEADER_BYTES,
  type StorageLimits,
} from "../mod.ts";

const KIB = 1024;
const LIMITS: StorageLimits = {
  ...TINY_LIMITS,
  fileBytesMin: 1024 * KIB,
  fileBytesMax: 1024 * KIB,
  extentBytesMax: 256 * KIB,
  frameBytesTarget: 16 * KIB,
  chunkBytes: 128 * KIB,
  extentWriteBytesMin: 128 * KIB,
  checkpointEveryBytes: 2048 * KIB,
  checkpointEveryJournalBytesMin: 512 * KIB,
  checkpointEveryJournalBytes: 512 * KIB,
  bypassLogBytesMin: 2 * KIB,
  tailCacheBytes: 512 * KIB,
  tailBufferBytes: 64 * KIB,
};

/** Three busy logs on a simulated drive, and their acknowledged payloads. */
class Scene {
  readonly clock = new SimClock();
  readonly random: SeededRandom;
  readonly drive: SimDrive;
  readonly acknowledged: Uint8Array[][] = [[], [], []];
  readonly writes: DiskWrite[] = [];
  reads = 0;
  logs: Log[] = [];
  store!: LogStore;
  #serial = 0;

  constructor(readonly limits: StorageLimits, seed: number | string) {
    this.random = new SeededRandom(seed);
    this.drive = new SimDrive({ clock: this.clock, random: this.random.fork("drive") });
  }

  async open(): Promise<void> {
    const { clock, limits, random } = this;
    const mounted = this.drive.mount();
    const disk: Disk = withMethods(mounted, {
      commit: async (writes, syncs) => {
        this.writes.push(...writes);
        // The pause lets a test read or cut the power between the writes and the syncs.
        await mounted.commit(writes, []);
        await sleep(clock, 10);
        await mounted.commit([], syncs);
      },
      write: (writes) => (this.writes.push(...writes), mounted.write(writes)),
      read: (reads) => (this.reads++, mounted.read(reads)),
    });
    const store = await openLogStore({ clock, disk, random }, { limits });
    this.store = store;
    this.logs = this.acknowledged.map((_, index) =>
      store.get(`${index}`) ?? store.create(`${index}`)
    );
  }

  /** Appends `count` payloads to each log, in one commit. */
  async commit(bytes: number | (() => number), count = 1): Promise<void> {
    await Promise.all(Array.from({ length: count * this.logs.length }, async (_, at) => {
      const index = at % this.logs.length;
      const length = typeof bytes === "number" ? bytes : bytes();
      const payload = new Uint8Array(length).fill(1 + this.#serial++ % 255);
      await this.logs[index]!.append(batchOf(payload));
      this.acknowledged[index]!.push(payload);
    }));
  }

  async check(): Promise<void> {
    for (const [index, log] of this.logs.entries()) {
      const found = await payloadsOf(log).catch((error) => assert.fail(`${error}`));
      const expected = this.acknowledged[index]!;
      assert.ok(isDeepStrictEqual(found, expected), `log ${index} has other records`);
    }
  }

  /** Cuts the power, and checks that all acknowledged payloads remain. Others may follow them. */
  async cutPower(): Promise<void> {
    this.drive.crash("sectors");
    await this.open();
    assert.deepEqual(this.store.recovery.damaged, []);
    for (const [index, payloads] of this.acknowledged.entries()) {
      payloads.push(...(await payloadsOf(this.logs[index])).slice(payloads.length));
    }
    await this.check();
  }
}

/**
 * Runs `steps` once the logs bypass the journal. Then checks the logs, before and after a power
 * cut.
 */
async function run(
  steps: (scene: Scene) => Promise<void>,
  { seed = 1, ...limits }: Partial<StorageLimits> & { seed?: number | string } = {},
): Promise<void> {
  const scene = new Scene({ ...LIMITS, ...limits }, seed);
  await scene.clock.settle((async () => {
    await scene.open();
    for (let round = 0; round < 4; round++) await scene.commit(5000);
    scene.reads = 0;
    scene.writes.length = 0;
    await steps(scene);
    await scene.check();
    await scene.cutPower();
  })());
}

Deno.test("Busy logs are written once in whole blocks, and their tails are read from memory", () =>
  run(async (scene) => {
    for (let round = 0; round < 30; round++) {
      await scene.commit(15_000, 4);
      for (const log of scene.logs) {
        const { count, firstOffset } = await log.readFromOffset(log.endOffset - 5, {
          maxBytes: 1e6,
        });
        assert.deepEqual([firstOffset, count], [log.endOffset - 5, 5]);
      }
    }
    assert.equal(scene.reads, 0);
    const ratio = scene.writes.reduce((sum, { length }) => sum + length, 0) / (30 * 12 * 15_000);
    assert.ok(ratio < 1.15, `${ratio} bytes were written per byte`);
    for (const { bufferOffset, fileOffset, length } of scene.writes) {
      assert.equal((bufferOffset | fileOffset | length) % DIRECT_BLOCK_BYTES, 0);
    }
    const buffers = new Set(scene.writes.map(({ buffer }) => buffer));
    const cached = [...buffers].filter(({ length }) => length === LIMITS.tailBufferBytes);
    assert.equal(cached.length * LIMITS.tailBufferBytes, LIMITS.tailCacheBytes);
    assert.equal(scene.store.stats.tailCacheBytes, LIMITS.tailCacheBytes);
  }));

for (const seed of testSeeds(3)) {
  Deno.test(`Busy logs survive power cuts with torn sectors (seed ${seed})`, () =>
    run(async (scene) => {
      const { clock, random } = scene;
      const bytes = () => random.below(random.pick([1500, 6000, 30_000]));
      for (let cut = 0; cut < 3; cut++) {
        for (let round = 0; round < 20; round++) await scene.commit(bytes, 1 + random.below(2));
        await scene.check();
        void scene.commit(bytes, 2);
        await sleep(clock, 5);
        await scene.cutPower();
      }
    }, { seed }));
}

Deno.test("A busy log that fills its extent exactly leaves the next extent intact", () =>
  run(async (scene) => {
    const bytes = 16 * KIB - FRAME_HEADER_BYTES - RECORD_HEADER_BYTES;
    for (let round = 0; round < 8; round++) {
      await scene.commit(round === 0 ? bytes + 16 * KIB : bytes);
    }
  }, { extentBytesMin: 32 * KIB, extentBytesMax: 32 * KIB }));

Deno.test("A commit doesn't reuse its own buffers of a full tail cache", () =>
  run(async (scene) => {
    for (let round = 0; round < 10; round++) {
      await scene.commit(8500, 3).catch((error) => assert.fail(`${error}`));
    }
  }, { tailCacheBytes: LIMITS.tailBufferBytes }));

/** Appends records that reach the extents through the journal. */
async function appendSlowly(scene: Scene): Promise<void> {
  for (let round = 0; round < 10; round++) await scene.commit(1500);
}

Deno.test("The tail cache returns no truncated records", () =>
  run(async (scene) => {
    await scene.logs[0]!.truncateTail(3);
    scene.acknowledged[0]!.length = 3;
    await appendSlowly(scene);
  }));

Deno.test("The tail cache returns no rejected records", () =>
  run(async (scene) => {
    scene.drive.fail({ op: "write", code: "NoSpace" });
    await assert.rejects(scene.commit(5000), { name: "DiskFullError" });
    await appendSlowly(scene);
  }));

Deno.test("The tail cache returns no records of the commit in flight", () =>
  run(async (scene) => {
    const committed = scene.commit(5000);
    await sleep(scene.clock, 5);
    assert.equal((await scene.logs[0]!.read(3, { maxBytes: 1e6 })).count, 1);
    await committed;
  }));

Deno.test("A log is verified on the disk after syncToExtents() or seal()", () =>
  run(async (scene) => {
    await scene.logs[0]!.syncToExtents();
    scene.logs[1]!.seal();
    for (const [index, log] of scene.logs.entries()) {
      scene.reads = 0;
      await log.read(3, { maxBytes: 1e6 });
      assert.equal(scene.reads > 0, index < 2);
    }
  }));

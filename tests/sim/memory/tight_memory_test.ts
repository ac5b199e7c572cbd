/**
 * Runs well-behaved clients against a node with little memory. Rules Y6 and Y7 are defined in
 * docs/internals/memory.md.
 *
 * @module
 */

import assert from "node:assert/strict";
import { REQUEST_CLASSES } from "../../../server/protocols/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { MemoryLoad, times } from "./memory_load.ts";
import { SmallNode } from "./small_node.ts";
import { SeededRandom } from "../world/mod.ts";

const MIB = 1024 * 1024;
const PARTITIONS = 1000;
const SLOW_BYTES_PER_SECOND = 200_000;
/** Simulated time in which a request that is not delayed completes, in milliseconds. */
const PROMPT_MS = 250;
/** Simulated time in which all clients must finish, in milliseconds. */
const RUN_MS_MAX = 600_000;

/** Runs clients against a new node, and checks that they finish and leave no reservation. */
async function run(mib: number, clients: (load: MemoryLoad) => Promise<unknown>): Promise<void> {
  const small = await SmallNode.start(PARTITIONS, mib * MIB);
  await small.clock.settle(clients(await MemoryLoad.prepare(small)), { maxMs: RUN_MS_MAX });
  const connections = small.node.inspect().memory.pool("connections");
  await small.finish();
  assert.equal(connections.usedBytes, 0);
}

async function assertPrompt(load: MemoryLoad, request: Promise<unknown>): Promise<void> {
  const timeMs = await load.timeMs(request);
  assert.ok(timeMs < PROMPT_MS, `a request of another client took ${timeMs} ms`);
}

/** Checks at intervals that `probe` is not delayed, until `work` is done. */
async function probeDuring(
  load: MemoryLoad,
  { probe, work }: { probe: () => Promise<unknown>; work: Promise<unknown> },
): Promise<void> {
  const done = work.then(() => true);
  while (!await Promise.race([done, sleep(load.small.clock, 2500)])) {
    await assertPrompt(load, probe());
  }
}

for (const seed of testSeeds(3)) {
  Deno.test(`Every request of well-behaved clients ends with the smallest budget (seed ${seed})`, () =>
    run(256, (load) => {
      const random = new SeededRandom(`${seed}`);
      const upTo = (max: number) => 1 + random.below(max);
      const speed = () => random.below(2) === 0 ? Infinity : upTo(5) * SLOW_BYTES_PER_SECOND;
      const some = (countMax: number, client: (index: number) => Promise<unknown>) =>
        times(upTo(countMax), (i) => sleep(load.small.clock, upTo(3000)).then(() => client(i)));
      const group = () => ({ members: 16 + upTo(10), metadataBytes: 15_000 + upTo(15_000) });
      const work = Promise.all([
        some(2, (index) => load.rebalance(`group-${index}`, group())),
        some(30, () => load.poll(upTo(PARTITIONS), upTo(10_000))),
        some(10, () => load.http(`POST /v1/topics/busy/queues/q/acquire?waitMs=${upTo(10_000)}`)),
        some(10, () => load.consume(upTo(4), speed())),
        some(4, () => load.upload(upTo(6e6), speed())),
        some(12, () => load.produce(upTo(1e6), { bytesPerSecond: speed() })),
      ]);
      return probeDuring(load, { work, probe: () => load.lookUp() });
    }));
}

Deno.test("Idle long polls delay neither metadata nor other fetches", () =>
  run(512, async (load) => {
    const work = times(30, () => load.poll(PARTITIONS, 10_000));
    await probeDuring(load, {
      work,
      probe: () => load.lookUp().then(() => load.poll(PARTITIONS, 1)),
    });
    assert.equal(Math.max(...await work), 1, "each poll waits for its entire time");
  }));

Deno.test("Long polls that have no memory to wait return early, and don't spin", () =>
  run(256, async (load) => {
    const requests = await times(45, () => load.poll(PARTITIONS, 2000));
    assert.deepEqual([Math.min(...requests), Math.max(...requests)], [1, 5]);
  }));

Deno.test("Writes that wait for their replicas delay neither metadata nor fetches", () =>
  run(256, async (load) => {
    const pool = load.small.node.inspect().memory.pool("requestState");
    const claimant = { owner: null, trafficClass: REQUEST_CLASSES.other };
    const writes = pool.charge(pool.availableBytes(claimant), claimant);
    const queued = load.http("POST /v1/topics/busy/messages?key=k&partition=999", { bytes: 1 });
    await assertPrompt(load, load.lookUp().then(() => load.poll(PARTITIONS - 1, 1)));
    assert.equal(pool.waiting, 1);
    writes.release();
    await queued;
  }));

Deno.test("Slow uploads all succeed, and don't delay other producers", () =>
  run(512, async (load) => {
    // Together they exceed the share.
    const work = times(3, () => load.upload(10e6, SLOW_BYTES_PER_SECOND));
    await sleep(load.small.clock, 2000);
    await assertPrompt(load, load.upload(10e6));
    await probeDuring(load, { work, probe: () => load.produce(600_000) });
  }));

Deno.test("Slow consumers don't shrink the fetches of a fast one", () =>
  run(512, async (load) => {
    const slow = times(16, () => load.consume(2, SLOW_BYTES_PER_SECOND / 4));
    await sleep(load.small.clock, 1000);
    const sizes = await load.consume(7);
    assert.ok(sizes.at(-1)! > 2 * MIB, sizes.join());
    await slow;
  }));

Deno.test("Slow HTTP consumers of large batches are disconnected before a fast one", () =>
  run(256, async (load) => {
    const { clock } = load.small;
    for (const bytes of [750_000, 1_000_000]) await load.produce(bytes);
    const slow = times(60, async (index) => {
      await sleep(clock, 100 * index);
      return await load.downloadByHttp(0, SLOW_BYTES_PER_SECOND / 2).then(() => true, () => false);
    });
    for (const endMs = clock.nowMs() + 6000; clock.nowMs() < endMs;) {
      await load.downloadByHttp(1, 10e6);
    }
    assert.ok((await slow).includes(false), "the buffers were full");
  }));

Deno.test("Very slow producers all succeed, and don't delay a new one once they are known", () =>
  run(256, async (load) => {
    const known = new Set<number>();
    const slow = { bytesPerSecond: 50_000, count: 3 };
    const work = times(20, (i) => load.produce(900_000, { ...slow, onSent: () => known.add(i) }));
    while (known.size < 20) await sleep(load.small.clock, 1000);
    assert.ok(load.small.hasWaiters, "the slow producers fill the share");
    await probeDuring(load, { work, probe: () => load.produce(600_000) });
  }));

Deno.test("Consumers whose batches don't fit into memory together wait, and stay connected", () =>
  run(256, async (load) => {
    await load.produce(950_000);
    assert.ok(Math.min(...await times(50, () => load.download(0, 2e6))) > 950_000);
  }));

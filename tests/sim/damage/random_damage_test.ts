/**
 * Damages the frames of a partition with interleaved transactions and a queue, again and again, and
 * compares what clients get after each acceptance with what was written and what was announced as
 * lost.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { DamagedSegment } from "../../../server/features/salvage/mod.ts";
import type { LocatedFrames } from "../../../storage/mod.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { SeededRandom } from "../world/mod.ts";
import { type DamagedCluster, damagedCluster } from "./damaged_cluster.ts";
import { producerOf, type Written } from "./recorded_producer.ts";

const ROUNDS = 3;
const STEPS = 40;

/** Returns the location of each extent of `t`. */
async function extentsOf({ clock, machines }: DamagedCluster): Promise<LocatedFrames[]> {
  const extents: LocatedFrames[] = [];
  for (
    const log of machines[0]!.node!.inspect().store.list().filter(({ name }) =>
      name.startsWith("segment/t/")
    )
  ) {
    await clock.settle(log.syncToExtents());
    for (let at = 0; at < log.endPosition; at = extents.at(-1)!.to) {
      extents.push((await clock.settle(log.locate(at, log.endPosition)))!);
    }
  }
  return extents;
}

/** Flips one bit, or one in each of many adjacent bytes, at one or two places. */
async function corrupt(cluster: DamagedCluster, random: SeededRandom): Promise<void> {
  await cluster.restart();
  const extents = await extentsOf(cluster);
  const [machine] = cluster.machines;
  machine!.isCorrupt = true;
  const flip = () => {
    for (let places = 1 + random.below(2); places > 0; places--) {
      const { endLocation, fileName, start } = random.pick(
        extents.slice(-random.pick([1, 3, 1000])),
      );
      const first = random.below(endLocation);
      const end = Math.min(endLocation, first + random.pick([1, 200, 512, 2000]));
      for (let at = first; at < end; at++) {
        machine!.drive.flipBit(fileName, start + at, random.below(8));
      }
    }
  };
  if (random.below(2) === 0) flip();
  else await cluster.restart(flip);
}

/** Reads every frame and accepts each loss, until nothing is reported. */
async function acceptAll(cluster: DamagedCluster): Promise<DamagedSegment[]> {
  const accepted: DamagedSegment[] = [];
  for (let turn = 0; turn < 3; turn++) {
    await cluster.scrub();
    accepted.push(...await cluster.accept());
  }
  assert.equal(await cluster.check(), "");
  return accepted;
}

async function run(seed: string): Promise<void> {
  const random = new SeededRandom(seed);
  const written = new Map<number, Written>();
  const cluster = await damagedCluster(seed, "", {
    maxSegmentEntries: random.pick([5, 15, 1000]),
    monitorCheckMs: 3000,
  });
  const accepted: DamagedSegment[] = [];
  const delivered = new Set<number>();
  const producers = [];
  for (const id of ["a", "b", "c"]) {
    producers.push(
      await producerOf(cluster, { id, isOldProtocol: random.below(2) === 0, written }),
    );
  }
  const work = async () => {
    const taken = await cluster.take("worker");
    for (const offset of taken) {
      delivered.add(offset);
      await cluster.say("worker", "accept", offset);
    }
    return taken.length;
  };
  await work();
  for (let round = 0; round < ROUNDS; round++) {
    for (let step = 0; step < STEPS; step++) {
      const producer = random.pick(producers);
      const choice = random.below(10);
      await (choice < 6
        ? producer.send()
        : choice < 9
        ? producer.end(random.below(2) === 0)
        : work());
    }
    await corrupt(cluster, random);
    accepted.push(...await acceptAll(cluster));
  }
  for (const producer of producers) {
    await producer.send();
    await producer.end(random.below(2) === 0);
  }
  await cluster.restart();
  for (let idle = 0; idle < 3; await cluster.wait(100)) idle = await work() > 0 ? 0 : idle + 1;
  const { isAtEnd, messages } = await cluster.consume();
  assert.ok(isAtEnd, "the consumer reaches the end");
  for (const [offset, { isCommitted, producerId, value }] of written) {
    const isAnnounced = accepted.flatMap((
      { hidden, lost },
    ) => [...lost, ...hidden.filter((each) => each.producerId === `${producerId}`)])
      .some(({ endOffset, firstOffset }) => firstOffset <= offset && offset < endOffset);
    const what = `offset ${offset}, ${isCommitted ? "committed" : "aborted"}`;
    if (isCommitted && isAnnounced && !messages.has(offset)) continue;
    assert.equal(messages.get(offset), isCommitted ? value : undefined, `the consumer at ${what}`);
    assert.equal(delivered.has(offset), isCommitted, `the queue at ${what}`);
  }
  cluster.finish();
}

for (const seed of testSeeds(8)) {
  Deno.test(`Random damage reveals no aborted message, and loses only what was announced: seed ${seed}`, () =>
    run(`${seed}`));
}

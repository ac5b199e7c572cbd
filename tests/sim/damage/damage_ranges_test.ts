import assert from "node:assert/strict";
import { DEFAULT_LIMITS } from "../../../storage/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import type { Files } from "../../helpers/storage/disk_damage.ts";
import { TINY_LIMITS } from "../../helpers/storage/tiny_limits.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { type DamagedCluster, damagedCluster, valueOf } from "./damaged_cluster.ts";
import { DiskCorruption } from "./disk_corruption.ts";

/** Time in which the running nodes recover all that they can, in milliseconds. */
const SETTLE_MS = 15_000;
/**
 * A single node can miss the loss of messages that it acknowledged this recently before a power
 * loss.
 */
const UNPROVEN_MS = 1000;
const STOPS = ["stop", "kill", "kill", "crash", "crash"] as const;

/** An acknowledged message. */
interface Written {
  value: string;
  atMs: number;
}

function startCluster(random: SeededRandom, nodes: number): Promise<DamagedCluster> {
  const small = {
    ...TINY_LIMITS,
    fileBytesMin: 1 << 20,
    fileBytesMax: 1 << 20,
    batchBytesMax: 4 << 20,
  };
  return damagedCluster(random.uuid(), "", {
    nodes,
    replicationFactor: nodes,
    maxSegmentEntries: random.pick([10, 1000, 1000]),
    monitorCheckMs: 5000,
    storage: random.pick([small, { ...small, extentWriteBytesMin: 0 }, DEFAULT_LIMITS]),
  });
}

/**
 * Writes messages, and creates topics. Returns both, and the files that `victim` had at some point
 * in between.
 */
async function runWorkload(
  cluster: DamagedCluster,
  { random, victim }: { random: SeededRandom; victim: Machine },
): Promise<{ written: Written[]; topics: string[]; older: Files }> {
  const ask = await cluster.connect(victim.host);
  const count = 2 + random.below(40);
  const copiedAt = random.pick([count - 1, random.below(count)]);
  const bytesMax = 2 ** (5 + random.below(12));
  const written: Written[] = [];
  const topics: string[] = [];
  let older: Files = new Map();
  for (let number = 0; number < count; number++) {
    if (number === copiedAt) older = victim.drive.copyFiles();
    const value = valueOf(number).padEnd(random.below(bytesMax), ".");
    const batch = keyedBatch([{ key: "k", value }]);
    await cluster.call((broker) => broker.openAppends().append("t", batch));
    written.push({ value, atMs: cluster.clock.nowMs() });
    if (random.chance(0.1)) await cluster.wait(random.below(600));
    if (!random.chance(0.05)) continue;
    assert.equal(await ask(`REGISTER topic-${number}`), "OK");
    topics.push(`topic-${number}`);
  }
  await cluster.wait(random.pick([0, 0, random.below(3000)]));
  return { written, topics, older };
}

function assertHasTopics({ machines }: DamagedCluster, topics: readonly string[]): void {
  const { partitions } = machines.find(({ state }) => state === "up")!.node!.inspect().metadata;
  assert.deepEqual(topics.filter((name) => !partitions.has(name)), [], "topics were lost");
}

/**
 * Runs a trial for each seed, and requires each of the outcomes. A trial describes its faults in
 * `notes`.
 */
async function runTrials(
  trial: (random: SeededRandom, notes: string[]) => Promise<string>,
  required: readonly string[],
): Promise<void> {
  const counts: Record<string, number> = {};
  for (const seed of testSeeds(160)) {
    const notes = [`WALRUS_TEST_SEED=${seed}`];
    const outcome = await trial(new SeededRandom(seed), notes).catch((cause) => {
      throw new Error(notes.join(", "), { cause });
    });
    counts[outcome] = (counts[outcome] ?? 0) + 1;
  }
  // deno-lint-ignore no-console
  console.log(counts);
  for (const outcome of required) assert.ok(outcome in counts, `no trial ended as "${outcome}"`);
}

Deno.test("A single node reports each loss from damage of any size, after any kind of stop", () =>
  runTrials(async (random, notes) => {
    const cluster = await startCluster(random, 1);
    const victim = cluster.machines[0]!;
    const { older, topics, written } = await runWorkload(cluster, { random, victim });
    const stop = random.pick(STOPS);
    const provenMs = stop === "crash" ? cluster.clock.nowMs() - UNPROVEN_MS : Infinity;
    victim[stop]();
    await cluster.wait(SETTLE_MS);
    notes.push(stop, new DiskCorruption(random).damage(victim, older));
    victim.start();
    await cluster.wait(SETTLE_MS);
    if (victim.state === "refused") {
      assert.match(victim.refusal, /corrupt|missing|too short|is zeroed/);
      cluster.finish();
      return "refused";
    }
    assertHasTopics(cluster, topics);
    const reported = (await cluster.scrub()).flatMap(({ lost }) => lost);
    if (reported.length > 0) assert.match(await cluster.check(), /damage accept/);
    await cluster.accept();
    const { isAtEnd, messages } = await cluster.consume();
    assert.ok(isAtEnd, "the consumer is stuck");
    for (const [offset, value] of messages) assert.ok(value === written[offset]?.value);
    const unreported = [...written.keys()].filter((offset) =>
      !messages.has(offset) &&
      !reported.some(({ firstOffset, endOffset }) => offset >= firstOffset && offset < endOffset)
    );
    const unexcused = unreported.filter((offset) => written[offset]!.atMs < provenMs);
    assert.deepEqual(unexcused, [], "messages were lost without a report");
    assert.equal(await cluster.check(), "");
    const isFlagged = cluster.partition().segments.some(({ mayHaveLost }) => mayHaveLost);
    cluster.finish();
    if (unreported.length > 0) return isFlagged ? "last second, flagged" : "last second, unnoticed";
    return messages.size < written.length ? "reported" : "unharmed";
  }, ["refused", "reported", "unharmed"]));

Deno.test("Three nodes keep every message if one is behind and one is damaged, in any order of starts", () =>
  runTrials(async (random, notes) => {
    const cluster = await startCluster(random, 3);
    const [victim, behind, intact] = random.shuffled(cluster.machines) as [
      Machine,
      Machine,
      Machine,
    ];
    behind.kill();
    await cluster.wait(SETTLE_MS);
    const { older, topics, written } = await runWorkload(cluster, { random, victim });
    const stop = random.pick(STOPS);
    const provenMs = stop === "crash" ? cluster.clock.nowMs() - UNPROVEN_MS : Infinity;
    victim[stop]();
    intact[stop]();
    await cluster.wait(2 * SETTLE_MS);
    notes.push(stop, new DiskCorruption(random).damage(victim, older));
    const order = random.pick([[victim, behind, intact], random.shuffled(cluster.machines)]);
    for (const machine of order) {
      notes.push(`start ${machine.host}`);
      machine.start();
      await cluster.wait(SETTLE_MS);
    }
    assert.deepEqual([behind.state, intact.state], ["up", "up"]);
    const isRefused = victim.state === "refused";
    if (isRefused && (await cluster.check()).includes("offline for writes")) {
      await cluster.call((broker) => broker.removeNode(victim.nodeId, { acceptLoss: true }));
    }
    assertHasTopics(cluster, topics);
    assert.deepEqual(await cluster.scrub(), []);
    const { messages } = await cluster.consume();
    const lost = [...written.keys()].filter((at) => messages.get(at) !== written[at]!.value);
    if (lost.length > 0) {
      // The four faults of docs/concepts/guarantees.md.
      assert.ok(order.at(-1) === intact, "messages were lost, although no replica was absent");
      assert.deepEqual(lost.filter((at) => written[at]!.atMs < provenMs), [], "messages were lost");
      const kept = await cluster.dump(intact, { tails: true });
      assert.deepEqual(kept, lost.map((at) => written[at]!.value), "the tail was not kept");
    }
    await cluster.write(1);
    if (!isRefused) assert.equal(await cluster.check(), "");
    cluster.finish();
    if (lost.length > 0) return "last second, kept";
    return isRefused ? "refused" : "unharmed";
  }, ["refused", "unharmed"]));

for (const nodes of [1, 3]) {
  Deno.test(`A power loss of ${nodes} busy nodes needs no operator, and reports no loss`, async () => {
    const cluster = await damagedCluster("power loss", "", { nodes, maxSegmentEntries: 1000 });
    await cluster.write(20);
    for (const machine of cluster.machines) machine.crash("lost");
    await cluster.start();
    await cluster.wait(SETTLE_MS);
    for (const { node } of cluster.machines) {
      assert.equal(node!.inspect().store.recovery.areEndsProven, false);
    }
    await cluster.write(1);
    assert.equal((await cluster.consume()).messages.size, 21);
    assert.ok(cluster.partition().segments.every(({ mayHaveLost }) => !mayHaveLost));
    assert.equal(await cluster.check(), "");
    cluster.finish();
  });
}

for (const [stop, idleMs] of [["kill", 0], ["crash", 1500]] as const) {
  Deno.test(`Two of three nodes continue after a ${stop} of all, ${idleMs} ms after the last write`, async () => {
    const cluster = await damagedCluster("two return", "", { nodes: 3, maxSegmentEntries: 1000 });
    await cluster.write(20);
    await cluster.wait(idleMs);
    for (const machine of cluster.machines) machine[stop]();
    for (const machine of cluster.machines.slice(1)) machine.start();
    await cluster.wait(SETTLE_MS);
    await cluster.write(1);
    assert.equal((await cluster.consume()).messages.size, 21);
    cluster.finish();
  });
}

Deno.test("When check passes after a power loss, even an idle segment survives its leader's failure", async () => {
  for (const count of [0, 5]) {
    const shape = { nodes: 3, maxSegmentEntries: 1000, monitorCheckMs: 10_000 };
    const cluster = await damagedCluster("idle", "", shape);
    await cluster.write(count);
    assert.equal(await cluster.ask("REGISTER busy"), "OK");
    for (let i = 0; i < 20; i++) assert.equal(await cluster.ask("PUT busy value"), "OK");
    const leader = cluster.leader();
    const follower = cluster.machines.findLast((machine) => machine !== leader)!;
    follower.crash("lost");
    await cluster.start();
    assert.equal(follower.node!.inspect().store.recovery.areEndsProven, false);
    for (let ms = 0; await cluster.check() !== ""; ms += 100) {
      assert.ok(ms < SETTLE_MS, "check still fails");
      await cluster.wait(100);
    }
    leader.kill();
    await cluster.wait(SETTLE_MS);
    await cluster.write(1);
    cluster.finish();
  }
});

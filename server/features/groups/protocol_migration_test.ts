import assert from "node:assert/strict";
import { Pair } from "../../../tests/helpers/coordinator_pair.ts";
import {
  type ConsumerKind,
  ModelConsumer,
  TIMEOUT_MS,
} from "../../../tests/helpers/model_consumer.ts";
import { testSeeds } from "../../../tests/helpers/world/mod.ts";
import { SeededRandom } from "../../../tests/sim/world/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { JoinRequest } from "./classic_group.ts";
import { assignedPartitions, encodeAssignment, encodeSubscription } from "./embedded_protocol.ts";

const KINDS: readonly ConsumerKind[] = ["eager", "cooperative", "consumer"];
const PARTITIONS = [0, 1, 2, 3, 4, 5];
const SUBSCRIPTION = encodeSubscription({ topics: ["t"], owned: [] });
const JOIN: JoinRequest = {
  memberId: "",
  instanceId: null,
  clientId: "c",
  clientHost: "h",
  protocolType: "consumer",
  sessionTimeoutMs: 10_000,
  rebalanceTimeoutMs: 10_000,
  supportsMemberIdRequired: false,
  canSkipAssignment: false,
  protocols: [{ name: "range", metadata: SUBSCRIPTION }],
};

/** Starts one consumer of each given kind, and lets the group become stable after each. */
async function startGroup<const Kinds extends ConsumerKind[]>(...kinds: Kinds) {
  const pair = new Pair();
  pair.setPartitions(PARTITIONS.length);
  const consumers: ModelConsumer[] = [];
  for (const kind of kinds) {
    consumers.push(new ModelConsumer(pair, { kind, name: `m${consumers.length}` }));
    await converge(pair, consumers);
  }
  return { pair, consumers: consumers as { [K in keyof Kinds]: ModelConsumer } };
}

async function converge({ clock }: Pair, consumers: ModelConsumer[], steps = 12): Promise<void> {
  await clock.settle(Promise.all(consumers.map(async (consumer) => {
    for (let step = 0; step < steps; step++) {
      await consumer.step();
      await sleep(clock, 1000);
    }
  })));
}

async function kindOf({ clock, coordinator }: Pair) {
  return (await clock.settle(coordinator.describe(null, "g")))?.kind;
}

/** Restarts consumers with random protocols, while writes are slow and the coordinator moves. */
async function rollRandomly(random: SeededRandom): Promise<void> {
  const { pair } = await startGroup();
  const { clock } = pair;
  const calmMs = clock.nowMs() + 60_000;
  const endMs = calmMs + 3 * TIMEOUT_MS;
  const consumers = new Map<string, ModelConsumer>();
  const owned = () => [...consumers.values()].flatMap((each) => each.owned).sort();
  const runPod = async (name: string) => {
    const isStatic = random.chance(0.3);
    const thinkMsMax = random.pick([200, 1000, 3000]);
    while (clock.nowMs() < endMs) {
      const consumer = new ModelConsumer(pair, { isStatic, kind: random.pick(KINDS), name });
      consumers.set(name, consumer);
      const stopMs = clock.nowMs() + random.between(0, 20_000);
      while (clock.nowMs() < (stopMs < calmMs ? stopMs : endMs)) {
        await consumer.step();
        assert.deepEqual(owned(), [...new Set(owned())], "a partition has two owners");
        await sleep(clock, clock.nowMs() < calmMs ? random.between(0, thinkMsMax) : 2000);
      }
      if (stopMs < calmMs) await consumer.close();
    }
  };
  const disturb = async () => {
    for (let leader = 1; clock.nowMs() < calmMs;) {
      for (const node of pair.nodes) node.awaits = sleep(clock, random.between(0, 500));
      await sleep(clock, random.between(0, 1000));
      if (!random.chance(0.1)) continue;
      leader = 3 - leader;
      pair.moveTo(leader);
    }
  };
  await clock.settle(Promise.all([disturb(), ...["a", "b", "c"].map(runPod)]), {
    maxMs: 2 * endMs,
  });
  assert.deepEqual(owned(), PARTITIONS, "every partition has an owner");
  const isUpgraded = consumers.values().some(({ kind }) => kind === "consumer");
  assert.equal(await kindOf(pair), isUpgraded ? "consumer" : "classic");
}

Deno.test("A partition never has two owners while members change their protocol", async () => {
  for (const seed of testSeeds(100)) {
    await rollRandomly(new SeededRandom(`${seed}`)).catch((cause) => {
      throw new Error(`seed ${seed} failed`, { cause });
    });
  }
});

Deno.test("A mixed group fences a classic member's old generation, also after a failover", async () => {
  const { consumers: [classic], pair } = await startGroup("eager");
  const stale = classic.identity;
  const joiner = new ModelConsumer(pair, { kind: "consumer", name: "new" });
  await pair.clock.settle(joiner.step());
  assert.deepEqual(await pair.clock.settle(pair.commit(1, 1, stale)), [null], "it still owns all");
  await converge(pair, [classic, joiner]);
  pair.moveTo(2);
  const fenced = { problem: "illegalGeneration" };
  await assert.rejects(pair.clock.settle(pair.commit(2, 2, stale)), fenced);
  assert.throws(
    () => pair.coordinator.committer.validateTransactionalCommit("g", stale, []),
    fenced,
  );
  assert.deepEqual(await pair.clock.settle(pair.commit(2, 3, classic.identity)), [null]);
});

Deno.test("A classic member commits until it rejoins after a downgrade, also after a failover", async () => {
  const { consumers: [classic, leaver], pair } = await startGroup("eager", "consumer");
  const former = classic.identity;
  await pair.clock.settle(leaver.close());
  assert.equal(await kindOf(pair), "classic");
  pair.moveTo(2);
  assert.equal(await kindOf(pair), "classic");
  assert.deepEqual(await pair.clock.settle(pair.commit(2, 1, former)), [null]);
  await converge(pair, [classic]);
  assert.deepEqual(classic.owned, PARTITIONS);
  await assert.rejects(pair.clock.settle(pair.commit(2, 2, former)), {
    problem: "illegalGeneration",
  });
});

Deno.test("A paused member of the consumer protocol rejoins the group that its removal downgraded", async () => {
  const { consumers: [classic, paused], pair } = await startGroup("eager", "consumer");
  await converge(pair, [classic], 60);
  assert.equal(await kindOf(pair), "classic");
  await converge(pair, [classic, paused]);
  assert.equal(paused.owned.length, 3);
});

Deno.test("A removed cooperative member can't rejoin a mixed group with its partitions", async () => {
  const { consumers: [other, paused], pair } = await startGroup("consumer", "cooperative");
  await converge(pair, [other], 60);
  const metadata = encodeSubscription({ topics: ["t"], owned: [["t", paused.owned]] });
  const request = { ...JOIN, ...paused.identity, protocols: [{ name: "range", metadata }] };
  await assert.rejects(pair.clock.settle(pair.coordinator.join("g", request)), {
    problem: "unknownMember",
  });
});

Deno.test("A mixed group removes a classic member that sends heartbeats but doesn't rejoin", async () => {
  const { consumers: [stuck], pair } = await startGroup("eager");
  const joiner = new ModelConsumer(pair, { kind: "consumer", name: "new" });
  for (let ms = 0; ms < TIMEOUT_MS + 2000; ms += 1000) {
    await converge(pair, [joiner], 1);
    await assert.rejects(pair.clock.settle(pair.coordinator.heartbeat("g", stuck.identity)));
  }
  assert.deepEqual(joiner.owned.sort(), PARTITIONS);
});

Deno.test("A mixed group assigns a topic to a classic member only once it may describe it", async () => {
  const { consumers, pair, pair: { clock, coordinator } } = await startGroup("consumer");
  const hidden = { ...JOIN, isVisible: () => false };
  const { memberId } = await clock.settle(coordinator.join("g", hidden));
  await converge(pair, consumers, 3);
  const member = {
    ...hidden,
    ...await clock.settle(coordinator.join("g", { ...hidden, memberId })),
  };
  const { assignment } = await clock.settle(coordinator.sync("g", { ...member, assignments: [] }));
  assert.deepEqual(assignedPartitions(assignment), []);
  const granted = coordinator.heartbeat("g", { ...member, isVisible: () => true });
  await assert.rejects(clock.settle(granted), { problem: "rebalancing" });
});

for (const kinds of [["eager", "eager"], ["eager", "consumer"], ["consumer", "eager"]] as const) {
  Deno.test(`A replaced static member stays fenced after a failover: ${kinds.join(" by ")}`, async () => {
    const { pair } = await startGroup();
    const instances = kinds.map((kind) =>
      new ModelConsumer(pair, { isStatic: true, kind, name: "pod" })
    );
    for (const instance of instances) await converge(pair, [instance]);
    pair.moveTo(2);
    await assert.rejects(pair.clock.settle(instances[0]!.step()), { problem: "fencedInstance" });
  });
}

Deno.test("A classic member holds its partitions of a re-created topic until it rejoins", async () => {
  const { consumers: [classic, other], pair } = await startGroup("eager", "consumer");
  pair.topicId = "00000000-0000-5000-8000-000000000002";
  pair.setPartitions(PARTITIONS.length + 2);
  await converge(pair, [other], 3);
  assert.deepEqual(other.owned.filter((index) => classic.owned.includes(index)), []);
  await converge(pair, [classic, other]);
  assert.deepEqual([classic.owned.length, other.owned.length], [4, 4]);
});

const NOT_CONVERTIBLE: Record<
  string,
  Partial<JoinRequest> & { assignment?: Uint8Array }
> = {
  "protocol type is connect": { protocolType: "connect" },
  "malformed subscription": { protocols: [{ name: "range", metadata: Uint8Array.of(1) }] },
  "custom assignor": { assignment: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7) },
  "assignor stream": { protocols: [{ name: "stream", metadata: SUBSCRIPTION }] },
  "over 400000 topics and partitions": {
    assignment: encodeAssignment([["t", Array(400_000).fill(0)]]),
  },
};
for (const [reason, options] of Object.entries(NOT_CONVERTIBLE)) {
  Deno.test(`A classic group keeps running if it can't be upgraded: ${reason}`, async () => {
    const { assignment = encodeAssignment([]), ...join } = options;
    const { pair, pair: { clock, coordinator } } = await startGroup();
    const joined = await clock.settle(coordinator.join("g", { ...JOIN, ...join }));
    const member = { ...joined, instanceId: null };
    await clock.settle(
      coordinator.sync("g", { ...member, assignments: [{ ...member, assignment }] }),
    );
    await assert.rejects(
      clock.settle(new ModelConsumer(pair, { kind: "consumer", name: "new" }).step()),
      { problem: "unknownGroup", message: new RegExp(reason) },
    );
    await clock.settle(coordinator.heartbeat("g", member));
  });
}

Deno.test("A static member that restarts between two cooperative rebalances leaves no partition behind", async () => {
  const { pair } = await startGroup();
  const start = (name: string) =>
    new ModelConsumer(pair, { isStatic: true, kind: "cooperative", name });
  const revoking = start("a");
  const other = start("b");
  await converge(pair, [revoking]);
  // Both join and sync. The first one stops before it rejoins.
  await pair.clock.settle(Promise.all([other.step(), revoking.step().then(() => revoking.step())]));
  await converge(pair, [revoking, other], 1);
  assert.deepEqual(other.owned, []);
  const restarted = start("a");
  await converge(pair, [restarted, other]);
  assert.deepEqual([...restarted.owned, ...other.owned].sort(), PARTITIONS);
});

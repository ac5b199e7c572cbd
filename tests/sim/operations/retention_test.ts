import assert from "node:assert/strict";
import { storedValues } from "../../helpers/records/mod.ts";
import { SimClient } from "../clients/client.ts";
import { ENTRIES_PER_SEGMENT, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";

Deno.test("A topic retains retention.bytes of messages, regardless of how often its shared cursor advances", async () => {
  const { ask, clock, finish, shape } = await startedCluster("moves of the cursor are no entries");
  const entries = Array.from({ length: 10 * ENTRIES_PER_SEGMENT }, (_, i) => `value ${i + 10}`);
  const { length } = storedValues([new TextEncoder().encode(entries[0])]).bytes;
  const bytes = entries.length * length;
  assert.equal(await ask(`REGISTER t retention.bytes=${bytes}`), "OK");
  for (const entry of entries) assert.equal(await ask(`PUT t ${entry}`), "OK");
  for (const entry of entries) {
    assert.equal(await ask("GET t"), `OK ${entry}`);
    await clock.runFor(shape.monitorCheckMs);
  }
  finish();
});

Deno.test("Uncommitted messages do not trigger retention", async () => {
  const { ask, clock, machines, network, shape } = await startedCluster("uncommitted bytes", {
    nodes: 5,
    shape: { monitorCheckMs: 300 },
  });
  assert.equal(await ask("REGISTER t retention.bytes=300"), "OK");
  for (let i = 0; i < 3 * ENTRIES_PER_SEGMENT + 1; i++) {
    assert.equal(await ask(`PUT t ${"x".repeat(100)}`), "OK");
  }
  await clock.runFor(2 * shape.monitorCheckMs);
  const topicOn = (id: number) => machines[id - 1]!.node!.inspect().metadata.partitions.get("t")!;
  const { leader, replicas } = topicOn(1).segments.at(-1)!;
  const segments = () => topicOn(leader).segments;
  const before = segments()[0]!.number;

  const followers = replicas.filter((id) => id !== leader).map((id) => `n${id}`);
  for (const host of followers) {
    network.partition([host], machines.map((machine) => machine.host).filter((h) => h !== host));
  }
  const parts = { clock, network };
  const client = await clock.settle(SimClient.connect(parts, "client", `n${leader}`));
  const pending = client.ask((out) => out.addTextFrame(`PUT t ${"y".repeat(400)}`));
  await clock.runFor(1000);
  assert.equal(segments()[0]!.number, before);

  network.healAll();
  await clock.settle(pending);
  await clock.runFor(2 * shape.monitorCheckMs);
  assert.ok(segments()[0]!.number > before, "it is trimmed after the commit");
  for (const machine of machines) machine.kill();
});

Deno.test("An idle topic retains its messages for about retention.ms, and creates no unnecessary segments", async () => {
  const { ask, clock, connectKafka, finish, machines, shape } = await startedCluster("quiet", {
    shape: { monitorCheckMs: 300 },
  });
  const kafka = await connectKafka();
  const keepMs = 5000;
  assert.equal(await ask(`REGISTER t retention.ms=${keepMs}`), "OK");
  assert.equal(await ask("PUT t entry"), "OK");
  await clock.runFor(keepMs - 100);
  assert.deepEqual(await kafka.offsets("t"), [0, 1]);
  await clock.runFor(keepMs + 3 * shape.monitorCheckMs);
  assert.deepEqual(await kafka.offsets("t"), [1, 1]);
  await clock.runFor(10 * keepMs);
  assert.equal(machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments[0]!.number, 2);
  finish();
});

Deno.test("One exceeded limit deletes messages, although the other limit is not reached", async () => {
  const { administer, ask, clock, connectKafka, finish } = await startedCluster("two limits", {
    shape: { monitorCheckMs: 300 },
  });
  await administer((broker) => broker.changeNodeSettings(0, { "log.retention.ms": "7d" }));
  const kafka = await connectKafka();
  const sealed = 2 * ENTRIES_PER_SEGMENT;
  for (
    const [topic, settings, logStartOffset] of [
      ["time", "retention.ms=3s retention.bytes=1GiB", sealed + 1],
      ["size", "retention.ms=7d retention.bytes=1", sealed],
      ["default", "retention.bytes=0", sealed],
    ] as const
  ) {
    assert.equal(await ask(`REGISTER ${topic} ${settings}`), "OK");
    for (let i = 0; i <= sealed; i++) assert.equal(await ask(`PUT ${topic} entry`), "OK");
    await clock.runFor(8000);
    assert.deepEqual(await kafka.offsets(topic), [logStartOffset, sealed + 1], topic);
  }
  finish();
});

Deno.test("Restarts do not extend retention.ms on a single node", async () => {
  const shape = { monitorCheckMs: 300, maxSegmentEntries: 1_000_000 };
  const cluster = await startedCluster("restarts", { nodes: 1, shape });
  const { clock, machines: [machine] } = cluster;
  let { ask } = cluster;
  assert.equal(await ask("REGISTER t retention.ms=5000"), "OK");
  for (let i = 0; i < 10; i++) {
    assert.equal(await ask("PUT t entry"), "OK");
    await clock.runFor(4000);
    machine!.kill();
    machine!.start();
    await clock.runUntil(() => machine!.state === "up", { maxMs: STEP_MS_MAX });
    ask = await cluster.connect("n1");
  }
  const [first] = await (await cluster.connectKafka()).offsets("t");
  assert.ok(Number(first) >= 5, `all from ${first} on are kept`);
  assert.ok(machine!.node!.inspect().metadata.partitions.get("t")!.segments.length <= 3);
  machine!.kill();
});

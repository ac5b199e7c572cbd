import assert from "node:assert/strict";
import { directedCluster, ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";

const DAY_MS = 86_400_000;

Deno.test("A node retains segments that it sealed while its clock was set to 1970", async () => {
  const { clock, machines: [machine], start, connect } = directedCluster("no date", { nodes: 1 });
  machine!.dateErrorMs = -clock.wallMs(); // 1970
  await start();
  const put = async (segments: number) => {
    const ask = await connect("n1");
    assert.equal(await ask(`REGISTER t retention.ms=${7 * DAY_MS}`), "OK");
    for (let i = 0; i < segments * ENTRIES_PER_SEGMENT; i++) {
      assert.equal(await ask("PUT t entry"), "OK");
    }
    await clock.runFor(10_000);
  };
  await put(3);
  machine!.kill();
  machine!.dateErrorMs = 0;
  machine!.start();
  await clock.runUntil(() => machine!.state === "up", { maxMs: STEP_MS_MAX });
  await put(2);
  const { partitions } = machine!.node!.inspect().metadata;
  assert.equal(partitions.get("t")!.segments[0]!.number, 1);
  machine!.kill();
});

for (
  const { nodes, name, jumpMs } of [
    { nodes: 1, name: "its only node jumps ahead", jumpMs: DAY_MS },
    { nodes: 1, name: "its only node jumps back", jumpMs: -DAY_MS },
    { nodes: 3, name: "all nodes jumps ahead", jumpMs: DAY_MS },
  ]
) {
  Deno.test(`Retention is honored when the clock of ${name} for some seconds`, async () => {
    const cluster = directedCluster("a date that jumps", { nodes });
    const { clock, machines, start, connect, shape } = cluster;
    shape.monitorCheckMs = 300;
    await start();
    const ask = await connect("n1");
    assert.equal(await ask("REGISTER t retention.ms=3600000"), "OK");
    const put = async () => {
      for (let i = 0; i < 2 * ENTRIES_PER_SEGMENT; i++) {
        assert.equal(await ask("PUT t entry"), "OK");
      }
    };
    await put();
    clock.jumpWall(jumpMs);
    await clock.runFor(4500);
    await put();
    await clock.runFor(4500);
    clock.jumpWall(-jumpMs);
    await put();
    await clock.runFor(4500);
    assert.deepEqual(await (await cluster.connectKafka()).offsets("t"), [
      0,
      6 * ENTRIES_PER_SEGMENT,
    ]);
    for (const machine of machines) machine.kill();
  });
}

for (const [name, days] of [["a year ahead", 365], ["a year behind", -365]] as const) {
  Deno.test(`Retention is honored when one node's clock is ${name}`, async () => {
    const { finish, clock, machines, start, connect } = directedCluster(`date ${days}`);
    const wrong = machines[1]!;
    wrong.dateErrorMs = days * DAY_MS;
    await start();
    const ask = await connect("n1");
    assert.equal(await ask(`REGISTER t retention.ms=${7 * DAY_MS}`), "OK");
    await clock.runFor(2000);
    // Each node leads some segments, so the other nodes see segments with skewed seal timestamps.
    const segments = 9;
    for (let i = 0; i < segments * ENTRIES_PER_SEGMENT; i++) {
      assert.equal(await ask(`PUT t entry ${i}`), "OK");
      await clock.runFor(100);
    }
    await clock.runFor(10_000);
    const { partitions } = machines[0]!.node!.inspect().metadata;
    const kept = partitions.get("t")!.segments;
    const leaders = new Set(kept.map(({ leader }) => leader));
    assert.equal(kept[0]!.number, 1, "nothing was trimmed");
    assert.deepEqual([...leaders].sort(), [1, 2, 3]);
    finish();
  });
}

for (const [name, days] of [["a year ahead", 365], ["a month behind", -30]] as const) {
  Deno.test(`Retention is honored when one of two live nodes restarts with its clock ${name}`, async () => {
    const { clock, machines, start, connect } = directedCluster(`two dates ${days}`);
    const [first, wrong, dead] = machines;
    await start();
    const ask = await connect("n1");
    assert.equal(await ask(`REGISTER t retention.ms=${7 * DAY_MS}`), "OK");
    const put = async (segments: number) => {
      for (let i = 0; i < segments * ENTRIES_PER_SEGMENT; i++) {
        assert.equal(await ask(`PUT t entry ${i}`), "OK");
        await clock.runFor(100);
      }
    };
    await put(3);
    dead!.kill();
    wrong!.kill();
    wrong!.dateErrorMs = days * DAY_MS;
    wrong!.start();
    await clock.runUntil(() => wrong!.state === "up", { maxMs: STEP_MS_MAX });
    await clock.runFor(5000);
    await put(6);
    await clock.runFor(10_000);
    const { segments } = first!.node!.inspect().metadata.partitions.get("t")!;
    assert.equal(segments[0]!.number, 1, "nothing was trimmed");
    assert.deepEqual([...new Set(segments.slice(4).map(({ leader }) => leader))].sort(), [1, 2]);
    for (const machine of machines) machine.kill();
  });
}

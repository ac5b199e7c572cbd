import assert from "node:assert/strict";
import { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import { ConformanceChecker } from "../../conformance/replication/checker.ts";
import { SimClient } from "../clients/client.ts";
import { Machine } from "../machine.ts";
import { DiskCorruption } from "../damage/disk_corruption.ts";
import { drawShape } from "../draw_shape.ts";
import type { Shape } from "../shape.ts";
import { Transcript } from "../transcript.ts";

const STEP_MS_MAX = 60_000;
const MONITOR_CHECK_MS = 1000;
const SETTLE_MS = 5000;

/**
 * One machine with durability `none`, and a checker that compares its steps with the specification.
 */
function makeMachine(): {
  clock: SimClock;
  network: SimNetwork;
  machine: Machine;
  failures: string[];
} {
  const clock = new SimClock();
  const random = new SeededRandom("a lone writer");
  const network = new SimNetwork(clock, random.fork("network"), {
    latencyMsMin: 0.1,
    latencyMsMax: 0.2,
  });
  const shape: Shape = {
    ...drawShape(random.fork("shape"), { scenario: null }),
    nodes: 1,
    replicationFactor: 1,
    durability: "none",
    maxSegmentEntries: 1000,
    monitorCheckMs: MONITOR_CHECK_MS,
    topics: ["t"],
  };
  const failures: string[] = [];
  const checker = new ConformanceChecker();
  const machine = new Machine(1, null, {
    clock,
    network,
    random,
    shape,
    transcript: new Transcript(() => clock.nowMs()),
    onFailure: (message) => failures.push(message),
    onSpecEvent: (event) => {
      const refusal = checker.accept(event);
      if (refusal) failures.push(checker.describe(event, refusal));
    },
    onBytes: (_machine, _remote, bytes) => bytes,
    onDisk: () => {},
  });
  return { clock, network, machine, failures };
}

/** Starts the machine and sends requests. */
function callsOf({ clock, network, machine }: ReturnType<typeof makeMachine>) {
  const run = async <T>(work: Promise<T>): Promise<T> => {
    let isDone = false;
    const settled = work.finally(() => isDone = true);
    await clock.runUntil(() => isDone, { maxMs: STEP_MS_MAX });
    return await settled;
  };
  const start = async () => {
    machine.start();
    await clock.runUntil(() => machine.state === "up", { maxMs: STEP_MS_MAX });
  };
  const ask = async (text: string) => {
    const client = await run(SimClient.connect({ clock, network }, "client", machine.host));
    const response = await run(client.ask((out) => out.addTextFrame(text)));
    client.close();
    return response;
  };
  return { start, ask };
}

Deno.test("A segment's only replica reports data loss after a power loss, and the topic continues in the next segment", async () => {
  const world = makeMachine();
  const { machine, failures } = world;
  const { start, ask } = callsOf(world);
  await start();
  assert.match(await ask("REGISTER t"), /^OK/);
  for (let i = 0; i < 5; i++) assert.match(await ask(`PUT t value ${i}`), /^OK/);
  machine.crash("lost");
  await start();
  assert.match(await ask("PUT t after"), /^OK/);
  const segments = machine.node!.inspect().metadata.partitions.get("t")!.segments;
  assert.deepEqual(segments.map(({ mayHaveLost }) => mayHaveLost), [true, false]);
  assert.deepEqual(failures, []);
  machine.kill();
});

Deno.test("A topic continues in its next segment if its last shared cursor record is corrupt", async () => {
  const world = makeMachine();
  const { clock, machine } = world;
  const { start, ask } = callsOf(world);
  await start();
  await ask("REGISTER t");
  for (let i = 0; i < 4; i++) assert.equal(await ask(`PUT t value ${i}`), "OK");
  assert.equal(await ask("GET t"), "OK value 0");
  machine.stop();
  await clock.runUntil(() => machine.state === "off", { maxMs: STEP_MS_MAX });
  const corruption = new DiskCorruption(new SeededRandom("a lone disk"));
  assert.ok(corruption.flipIn(machine, new TextEncoder().encode("value 3"))); // in the same frame as the cursor record
  await start();
  // The node detects the corruption when it opens the segment, and retries when the monitor runs.
  await clock.runFor(2 * MONITOR_CHECK_MS);
  assert.equal(await ask("PUT t after"), "OK");
  machine.kill();
});

// The page cache still has the message, and may have flushed it. The restart checks only the disk.
Deno.test("A message whose sync failed has an unknown outcome", async () => {
  const world = makeMachine();
  const { clock, machine } = world;
  const { start, ask } = callsOf(world);
  await start();
  await ask("REGISTER t fsync=each");
  assert.equal(await ask("PUT t first"), "OK");
  await clock.runFor(SETTLE_MS); // earlier writes are synced in the meantime
  machine.isDiskFaulty = true;
  machine.drive.fail({ op: "sync", code: "Io" });
  assert.match(await ask("PUT t value"), /^ERR outcome unknown: /);
  assert.match(await ask("PUT t another"), /^ERR unavailable: storage failed: /);
  assert.match(
    (await clock.settle(machine.node!.broker.status())).storageFailure!,
    /has failed and rejects appends/,
  );
  machine.kill();
  await start();
  assert.equal(await ask("GET t"), "OK first");
  const next = await ask("GET t");
  if (next !== "EMPTY") assert.deepEqual([next, await ask("GET t")], ["OK value", "EMPTY"]);
  machine.kill();
});

import assert from "node:assert/strict";
import { SeededRandom } from "../world/mod.ts";
import { ENTRIES_PER_SEGMENT, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { DiskCorruption } from "./disk_corruption.ts";
import { findCorruptReplica } from "../checks/replicas_checker.ts";

/** Large enough to be written directly to their extents, and read from there. */
const MESSAGES = Array.from(
  { length: ENTRIES_PER_SEGMENT },
  (_, i) => `message ${i} rots `.repeat(1000),
);
/** Interval between two checks. Corruption that a check finds is repaired within it. */
const CHECK_MS = 500;

Deno.test("A segment whose replicas are all corrupt is repaired if they are corrupt at different positions", async () => {
  const { ask, clock, connectKafka, machines } = await startedCluster("corrupt everywhere");
  assert.equal(await ask("REGISTER t"), "OK");
  for (const message of MESSAGES) assert.equal(await ask(`PUT t ${message}`), "OK");
  await clock.runFor(5000); // sealed, and written
  for (const [i, machine] of machines.entries()) {
    const corruption = new DiskCorruption(new SeededRandom(`rot ${i}`));
    assert.ok(corruption.flipIn(machine, new TextEncoder().encode(MESSAGES[i]!)));
  }
  const look = () => Promise.all(machines.map(findCorruptReplica));
  assert.ok((await clock.settle(look())).every((corrupt) => corrupt !== null), "on each of them");
  for (
    let ms = 0;
    (await clock.settle(look())).some((corrupt) => corrupt !== null);
    ms += CHECK_MS
  ) {
    assert.ok(ms < STEP_MS_MAX, "it is repaired");
    await clock.runFor(CHECK_MS);
  }
  for (const { host } of machines) {
    const reader = await connectKafka(host);
    for (const [i, message] of MESSAGES.entries()) {
      assert.equal((await reader.fetch("t", i, { maxBytes: 1 })).values[0], message);
    }
  }
});

/** Large enough to be written directly to its extent, and read from there. */
const MESSAGE = "a message that rots ".repeat(1000);

Deno.test("A leader with a corrupt replica of the open segment returns the message from another replica", async () => {
  const { ask, clock, connect, connectKafka, machines } = await startedCluster("corrupt leader");
  assert.equal(await ask("REGISTER t"), "OK");
  const leaderId: number = JSON.parse(await ask("STATE t")).leader_node;
  const leader = machines.find(({ nodeId }) => nodeId === leaderId)!;
  const producer = await connect(leader.host);
  assert.equal(await producer(`PUT t ${MESSAGE}`), "OK");
  await clock.runFor(5000);
  assert.ok(
    new DiskCorruption(new SeededRandom("rot")).flipIn(
      leader,
      new TextEncoder().encode(MESSAGE),
    ),
  );
  const reader = await connectKafka(leader.host);
  assert.deepEqual((await reader.fetch("t", 0)).values, [MESSAGE]);
});

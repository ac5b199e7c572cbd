import assert from "node:assert/strict";
import { ENTRIES_PER_SEGMENT, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";

/** Nodes scan for obsolete fences every ten seconds. */
const CHECKED_AFTER_MS = 11_000;

/** Returns the number of fences on the machine's disk. */
function fencesOn({ node }: Machine): number {
  const logs = node!.inspect().store.list().filter(({ name }) => name.startsWith("fences/"));
  return logs.reduce((sum, log) => sum + log.endPosition, 0);
}

Deno.test("Running nodes delete the fences of sealed segments", async () => {
  const { ask, clock, finish, machines } = await startedCluster("old fences");
  assert.equal(await ask("REGISTER t"), "OK");
  const restart = async (machine: Machine) => {
    machine.kill();
    await clock.runUntil(() => machine.state === "off", { maxMs: STEP_MS_MAX });
    await clock.runFor(3000);
    machine.start();
    await clock.runUntil(() => machine.state === "up", { maxMs: STEP_MS_MAX });
    await clock.runFor(3000);
  };
  const put = async (count: number) => {
    for (let i = 0; i < count; i++) assert.equal(await ask(`PUT t value ${i}`), "OK");
  };
  // Node 3 is killed while it leads, so its segments are recovered from nodes 1 and 2. Each
  // recovery fences both.
  let fencesMax = 0;
  for (let round = 0; round < 6; round++) {
    const open = machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!;
    await put((3 - open.leader) * ENTRIES_PER_SEGMENT);
    await restart(machines[2]!);
    fencesMax = Math.max(fencesMax, fencesOn(machines[1]!));
  }
  assert.ok(fencesMax > 0);
  // Writes enough metadata for a snapshot that includes the last seal.
  await put(50 * ENTRIES_PER_SEGMENT);
  await clock.runFor(CHECKED_AFTER_MS);
  assert.equal(fencesOn(machines[1]!), 0);
  finish();
});

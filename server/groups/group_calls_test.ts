import assert from "node:assert/strict";
import { type Cursors, CursorTable } from "../cursors/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";
import { creation, stateAfter } from "../../tests/helpers/metadata/mod.ts";
import type { Routes } from "../partitions/mod.ts";
import { GroupCalls, type GroupCallsParts } from "./group_calls.ts";

Deno.test("GroupCalls.move() costs the same, however many cursors and partitions there are", async () => {
  const state: MetadataState = stateAfter([
    creation([1], { partitions: Array(3).fill({ leader: 1, replicas: [1] }) }),
  ]);
  const routes = {
    partitionNow: (name: string) => state.partitions.get(name) ?? {},
    mustFindPartition: (name: string) => Promise.resolve(state.partitions.get(name)),
    callLeader: () => Promise.resolve({ highWatermark: 5, answer: null }),
  } as unknown as Routes;
  const table = new CursorTable();
  table.cursorsOf = () => assert.fail("it lists all cursors");
  table.places = () => assert.fail("it lists all positions");
  const refresh = () => assert.fail("it reads what others have moved");
  const cursors = { table, refresh } as unknown as Cursors;
  const calls = new GroupCalls({ cursors, routes } as unknown as GroupCallsParts);
  await calls.move("t", { cursor: "new", offset: 0 });
  assert.equal(calls.trimmed.report.trimmed_entries, 0);
});

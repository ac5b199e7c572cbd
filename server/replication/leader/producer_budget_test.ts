import { limitUsage, partValue } from "../../../tests/helpers/metric_value.ts";
import assert from "node:assert/strict";
import { ProducerBudget, TABLE_IDLE_MS_MIN } from "./producer_budget.ts";

Deno.test("ProducerBudget evicts the least recently used tables, and only as many as necessary", async () => {
  let nowMs = 0;
  const budget = new ProducerBudget({ nowMs: () => nowMs }, 400);
  const dropped: number[] = [];
  // Table 1 can't be evicted.
  const owners = [0, 1, 2, 3, 4].map((id) => (
    { maybeDropTable: () => id !== 1 && dropped.push(id) > 0 }
  ));
  const use = (id: number, memoryBytes = 100) =>
    budget.markUsed(owners[id]!, { memoryBytes, size: memoryBytes / 100 });
  for (const id of [0, 1, 2, 3, 0]) use(id);
  nowMs += TABLE_IDLE_MS_MIN;
  use(4);
  assert.deepEqual([dropped, budget.usedBytes], [[2], 400]);
  // An active table is retained, even above the limit.
  use(4, 1000);
  assert.deepEqual([dropped, budget.usedBytes], [[2, 3, 0], 1100]);
  assert.deepEqual([
    await limitUsage(budget, "partition_producers"),
    await partValue(budget, "walrus_producer_state_evictions_total"),
  ], [10, 3]);
});

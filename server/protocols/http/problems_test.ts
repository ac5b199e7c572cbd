import assert from "node:assert/strict";
import { crc32cByTables } from "../../../storage/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { keyedBatch } from "../../../tests/helpers/records/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { TopicInfo } from "../../metadata/mod.ts";
import { BatchChecks } from "../../partitions/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import { problemOf } from "./problems.ts";

Deno.test("problemOf() returns a retriable status if the node is too busy to validate a batch", () => {
  const clock = new SimClock(), decompression = new DecompressionBudget(clock);
  const topic = fake<TopicInfo>({ settings: { "cleanup.policy": "compact" } });
  const batch = keyedBatch([{ key: "k", value: "v".repeat(2_000_000) }], { codec: "gzip" });
  const check = () =>
    new BatchChecks({ crc32c: crc32cByTables, clock, decompression }).check(batch, topic);
  check();
  decompression.spend(100_000_000, 0);
  assert.throws(check, (error) => {
    const { code, detail, status } = problemOf(error);
    assert.deepEqual([status, code], [503, "unavailable"]);
    assert.match(detail, /too busy .* retry/);
    return true;
  });
});

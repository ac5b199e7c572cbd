import assert from "node:assert/strict";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { keyedBatch } from "../../../tests/helpers/records/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { BufferPool } from "../../common/mod.ts";
import type { TopicInfo } from "../../metadata/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import { BatchChecks } from "./batch_checks.ts";

const TOPIC = fake<TopicInfo>({ settings: { "cleanup.policy": "compact" } });
const VALUE = Array.from({ length: 60 }, (_, i) => `"field${i}":${i * 7919},`).join("");
/** A batch of 1 KB whose frame declares a block of 64 KiB. */
const SMALL = keyedBatch([{ key: "k", value: VALUE }], { codec: "lz4" });

function setUp() {
  const clock = new SimClock();
  const decompression = new DecompressionBudget(clock);
  const buffers = { pool: new BufferPool(clock, () => 0) };
  return {
    clock,
    decompression,
    checks: new BatchChecks({ clock, decompression, crc32c, buffers }),
  };
}

Deno.test("BatchChecks never makes a light producer wait for a slice", async () => {
  const { checks, clock } = setUp();
  for (let request = 0; request < 50; request++) {
    for (let batch = 0; batch < 12; batch++) assert.ok(checks.maybeCheck(SMALL, TOPIC));
    assert.equal(checks.nextSlice, null);
    await clock.runFor(100);
  }
});

Deno.test("BatchChecks makes a heavy producer wait for a slice", () => {
  const { checks } = setUp();
  for (let batch = 0; batch < 200; batch++) checks.maybeCheck(SMALL, TOPIC);
  assert.notEqual(checks.nextSlice, null);
});

Deno.test("BatchChecks.checkInSlices() does not queue a small batch behind a large scan", async () => {
  const { checks, clock, decompression } = setUp();
  decompression.hold();
  await clock.settle(checks.checkInSlices(SMALL, TOPIC));
});

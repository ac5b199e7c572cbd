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

const PLAIN_TOPIC = fake<TopicInfo>({ settings: {} });
const LARGE = keyedBatch([{ key: "k", value: VALUE.repeat(1000) }], { codec: "lz4" });

/** Returns a copy whose header counts a record that the compressed data lacks. */
function malformed(batch: Uint8Array): Uint8Array {
  const copy = batch.slice();
  const view = new DataView(copy.buffer);
  view.setInt32(23, 1); // last offset delta
  view.setInt32(57, 2); // record count
  return copy;
}

/** Checks a batch as the append path does. */
async function isAccepted(
  { checks, clock }: ReturnType<typeof setUp>,
  batch: Uint8Array,
): Promise<boolean> {
  try {
    const isChecked = checks.maybeCheck(batch, PLAIN_TOPIC) ||
      checks.maybeCheck(batch, PLAIN_TOPIC, { isDeferred: true });
    if (!isChecked) await clock.settle(checks.checkInSlices(batch, PLAIN_TOPIC));
    return true;
  } catch (error) {
    assert.match(`${error}`, /The batch is malformed/);
    return false;
  }
}

Deno.test("BatchChecks validates a connection's first batch of each size, also on a busy node", async () => {
  for (const batches of [[SMALL], [LARGE], [SMALL, LARGE]]) {
    const node = setUp();
    while (node.decompression.tryChargeCheck(1000, 0));
    node.decompression.tryChargeLargeCheck(1e12, 0);
    for (const batch of batches.slice(0, -1)) assert.ok(await isAccepted(node, batch));
    assert.ok(!await isAccepted(node, malformed(batches.at(-1)!)));
  }
});

Deno.test("BatchChecks samples large batches, and validates all after a malformed one", async () => {
  const node = setUp();
  for (let batch = 0; batch < 2; batch++) assert.ok(await isAccepted(node, LARGE));
  assert.ok(node.checks.maybeCheck(LARGE, PLAIN_TOPIC), "the budget is spent");
  await node.clock.runFor(1000);
  for (let batch = 0; batch < 3; batch++) {
    assert.ok(!await isAccepted(node, malformed(LARGE)));
    assert.ok(await isAccepted(node, LARGE));
  }
});

Deno.test("DecompressionBudget allows a check of each small batch on a quiet node", async () => {
  const node = setUp();
  for (let batch = 0; batch < 100; batch++) {
    assert.ok(node.decompression.tryChargeCheck(300_000, 1));
    await node.clock.runFor(100);
  }
});

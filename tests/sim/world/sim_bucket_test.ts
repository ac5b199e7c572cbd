import assert from "node:assert/strict";
import { listObjects } from "../../../world/mod.ts";
import { SimClock } from "./clock.ts";
import { type Fate, SimBucket } from "./sim_bucket.ts";

const BYTES = Uint8Array.of(1, 2, 3, 4);

Deno.test("SimBucket stores objects, and reads ranges of them", async () => {
  const store = new SimBucket().store();
  await store.put("a/b", BYTES, { isCreateOnly: true });
  await assert.rejects(store.put("a/b", BYTES, { isCreateOnly: true }), { kind: "exists" });
  assert.deepEqual(await store.get("a/b", { last: 9 }), { bytes: BYTES, lengthBytes: 4 });
  assert.deepEqual((await store.get("a/b", { start: 3, length: 2 })).bytes, Uint8Array.of(4));
  assert.deepEqual(await store.prefixes(""), ["a"]);
  await store.delete("a/b");
  await assert.rejects(store.get("a/b", { bytesMax: 2 ** 26 }), { kind: "missing" });
});

Deno.test("SimBucket paginates listings, and may omit the newest objects", async () => {
  const bucket = Object.assign(new SimBucket(), { pageObjectsMax: 1, listLagMs: 10 });
  for (const name of ["b", "a", "c"]) {
    bucket.dateErrorMs += 10;
    await bucket.store().put(name, BYTES);
  }
  const listed = await Array.fromAsync(listObjects(bucket.store(), ""), ({ name }) => name);
  assert.deepEqual(listed, ["a", "b"]);
});

Deno.test("SimBucket applies each kind of fault to a request", async () => {
  // Whether the request succeeds, and how often it has taken effect by the response and at the end.
  const expected: Record<Fate, [boolean, number, number]> = {
    refused: [false, 0, 0],
    denied: [false, 0, 0],
    cut: [false, 0, 0],
    lost: [false, 1, 1],
    slow: [true, 1, 1],
    slowResponse: [true, 1, 1],
    late: [false, 0, 1],
    repeated: [true, 1, 2],
  };
  for (const [fate, outcome] of Object.entries(expected)) {
    const clock = new SimClock();
    const bucket = new SimBucket({ clock });
    let changes = 0;
    bucket.chances = { [fate]: 1 };
    bucket.onChange = () => changes++;
    const put = bucket.store().put("a", BYTES).then(() => true, () => false);
    const isGood = await clock.settle(put, { maxMs: 1e6 });
    const early = changes;
    await clock.runFor(1e6);
    assert.deepEqual([isGood, early, changes], outcome, fate);
  }
});

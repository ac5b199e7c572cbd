import assert from "node:assert/strict";
import { inFolder } from "../tests/helpers/world/mod.ts";
import { checkObjectStore } from "../tests/helpers/world/object_store_contract.ts";
import { openBucket } from "./bucket_thread.ts";
import { workerInSource } from "./workers.ts";

Deno.test("openBucket() gives an ObjectStore, until it is closed", (t) =>
  inFolder(async (folder) => {
    const bucket = openBucket(`file://${folder}`);
    await checkObjectStore(t, bucket, { hasManyObjects: false });
    const waiting = bucket.nowMs();
    bucket.close();
    await assert.rejects(waiting, { kind: "unavailable" });
    await assert.rejects(bucket.nowMs(), { kind: "unavailable" });
  }));

Deno.test("openBucket() starts another thread when one has failed", () =>
  inFolder(async (folder) => {
    const addresses = [await workerInSource("bucket"), "data:text/javascript,throw Error('boom')"];
    const bucket = openBucket(`file://${folder}`, () => Promise.resolve(addresses.pop()!));
    await assert.rejects(bucket.head("a"), { kind: "unavailable", message: /failed: .*boom/ });
    assert.equal(await bucket.head("a"), null);
    bucket.close();
  }));

Deno.test("openBucket() sends no more than its limit, for all uploads together", () =>
  inFolder(async (folder) => {
    const bucket = openBucket(`file://${folder}`, workerInSource, { bytesPerSecond: 2_000_000 });
    await bucket.nowMs();
    const startMs = performance.now();
    await Promise.all(["a", "b", "c"].map((name) => bucket.put(name, new Uint8Array(500_000))));
    bucket.close();
    assert.ok(performance.now() - startMs > 490, "the third waits for two");
  }));

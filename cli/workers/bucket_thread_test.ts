import assert from "node:assert/strict";
import { objectBuilderOf, type ObjectPlan } from "../../server/features/backup/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { batchOf, openLogStore, UnreadableFramesError } from "../../storage/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { checkObjectStore } from "../../tests/helpers/world/object_store_contract.ts";
import { openBucket } from "./bucket_thread.ts";
import { workerInSource } from "./mod.ts";

Deno.test("openBucket() returns an ObjectStore that works until it is closed", (t) =>
  inFolder(async (folder) => {
    const bucket = openBucket(`file://${folder}`);
    await checkObjectStore(t, bucket, { hasManyObjects: false });
    // A read, because a write could outlive the removal of the folder.
    const waiting = bucket.head("missing");
    bucket.close();
    await assert.rejects(waiting, { kind: "unavailable" });
    await assert.rejects(bucket.nowMs(), { kind: "unavailable" });
  }));

Deno.test("openBucket() builds the same object from a log store's files as the main thread", () =>
  inFolder(async (folder) => {
    const dataDir = `${folder}/data`;
    const disk = await openDisk({ directory: dataDir });
    const { crc32c } = disk;
    const world = { disk, crc32c, clock: new RealClock(), random: new RealRandom() };
    const logs = await openLogStore(world);
    const log = logs.create("log");
    await Promise.all([1, 2, 3].map((n) => log.append(batchOf(new Uint8Array(700_000).fill(n)))));
    const frames = (await log.locate(0, 3))!;
    const records = await log.read(0, { maxBytes: 1 });
    const chunkOf = { partition: "t", topicEpoch: 1, segment: 1, baseOffset: 0, generation: 0 };
    const planOf = (own = frames, spreadMs = 0): ObjectPlan => ({
      header: null,
      blockBytes: 2 ** 20,
      fingerprint: { lengthBytes: -1, checksum: 0 },
      steps: async function* () {
        yield [{ frames: own, spreadMs }, { chunkOf }];
        yield [{ records }, { chunkOf }];
      }(),
    });
    const bucket = openBucket(`file://${folder}`, workerInSource, { dataDir });
    const [here, there, dry] = [planOf(), planOf(), planOf(frames, 200)];
    const to = (name: string) => ({ name, isCreateOnly: true });
    await objectBuilderOf({ ...world, store: bucket, readFile: logs.readFile })(here, to("c/here"));
    await bucket.buildObject(there, to("c/there"));
    const startMs = performance.now();
    await bucket.buildObject(dry, null);
    assert.ok(performance.now() - startMs > 190, "the reads are spread");
    assert.deepEqual(
      await bucket.get("c/there", { bytesMax: 2 ** 26 }),
      await bucket.get("c/here", { bytesMax: 2 ** 26 }),
    );
    assert.ok(here.fingerprint.lengthBytes > 1_400_000);
    assert.deepEqual([there.fingerprint, dry.fingerprint], [here.fingerprint, here.fingerprint]);
    for (const changed of [{ fileName: "data-00000099" }, { generation: frames.generation + 1 }]) {
      const built = bucket.buildObject(planOf({ ...frames, ...changed }), to("c/none"));
      await assert.rejects(built, UnreadableFramesError);
    }
    assert.equal(await bucket.head("c/none"), null);
    bucket.close();
    await logs.close();
    await disk.close();
  }));

Deno.test("openBucket() starts a new thread after a thread fails", () =>
  inFolder(async (folder) => {
    const addresses = [await workerInSource("bucket"), "data:text/javascript,throw Error('boom')"];
    const bucket = openBucket(`file://${folder}`, () => Promise.resolve(addresses.pop()!));
    await assert.rejects(bucket.head("a"), { kind: "unavailable", message: /failed: .*boom/ });
    assert.equal(await bucket.head("a"), null);
    bucket.close();
  }));

Deno.test("openBucket() applies one rate limit to all uploads", () =>
  inFolder(async (folder) => {
    const bucket = openBucket(`file://${folder}`, workerInSource, { bytesPerSecond: 2_000_000 });
    await bucket.nowMs();
    const startMs = performance.now();
    await Promise.all(["a", "b", "c"].map((name) => bucket.put(name, new Uint8Array(500_000))));
    bucket.close();
    assert.ok(performance.now() - startMs > 490, "the third waits for two");
  }));

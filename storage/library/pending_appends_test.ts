import assert from "node:assert/strict";
import { DiskFullError } from "../common/mod.ts";
import { newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";

/** Together, the writers have enough bytes in flight to be pipelined. */
const WRITERS = 40;
const PAYLOAD = new Uint8Array(64 * 1024);

Deno.test("Walrus.appendForTopic() resolves a large load in order, and in two halves unless it syncs", async () => {
  for (const fsync of ["none", "each"] as const) {
    await using walrus = await openWalrusOn(newDrive(), { fsync });
    const offsets: number[] = [];
    const appends = Array.from({ length: WRITERS }, () => walrus.appendForTopic("topic", PAYLOAD));
    const recorded = appends.map(async (append) => offsets.push(await append));
    await recorded[0];
    assert.equal(offsets.length, fsync === "none" ? WRITERS / 2 + 1 : WRITERS);
    offsets.push(await walrus.appendForTopic("topic", "small"));
    assert.deepEqual(offsets, Array.from({ length: WRITERS + 1 }, (_, offset) => offset));
  }
});

Deno.test("Walrus.sync() and close() resolve after all earlier appends", async () => {
  for (const method of ["sync", "close"] as const) {
    await using walrus = await openWalrusOn(newDrive(), { fsync: "none" });
    let resolved = 0;
    for (let writer = 0; writer < WRITERS; writer++) {
      walrus.appendForTopic("topic", PAYLOAD).then(() => resolved++);
    }
    await walrus[method]();
    assert.equal(resolved, WRITERS, method);
  }
});

Deno.test("Walrus.appendForTopic() settles every append of a large load on a full disk", async () => {
  await using walrus = await openWalrusOn(newDrive({ capacityBytes: 30 << 20 }), { fsync: "none" });
  let resolved = 0;
  const fill = async () => {
    for (;;) assert.equal(await walrus.appendForTopic("topic", PAYLOAD), resolved++);
  };
  await Promise.all(Array.from({ length: WRITERS }, () => assert.rejects(fill, DiskFullError)));
  assert(resolved > WRITERS);
  assert.equal(walrus.topicEntryCount("topic"), resolved);
});

Deno.test("Walrus.batchAppendForTopic() of no entries does not expose an append that fails", async () => {
  await using walrus = await openWalrusOn(newDrive({ capacityBytes: 30 << 20 }));
  const failing = walrus.appendForTopic("topic", new Uint8Array(31 << 20));
  await walrus.batchAppendForTopic("topic", []);
  await assert.rejects(failing, DiskFullError);
  assert.equal(await walrus.readNext("topic", { checkpoint: true }), null);
});

Deno.test("Walrus.topicEntryCount() is the offset of the next append while others are held", async () => {
  for (const fsync of ["none", { ms: 5 }, "each"] as const) {
    const drive = newDrive({ latencyMs: { min: 0, max: 1 } });
    await using walrus = await openWalrusOn(drive, { fsync });
    const write = async (writer: number) => {
      for (let count = 0; count < 100; count++) {
        // A large append goes to the store, and holds the small ones after it.
        const payload = new Uint8Array(writer === 0 && count % 10 === 9 ? 200_000 : 100);
        const expected = walrus.topicEntryCount("topic");
        assert.equal(walrus.topicEntryCounts().get("topic") ?? 0, expected);
        assert.equal(await walrus.appendForTopic("topic", payload), expected);
      }
    };
    await Promise.all(Array.from({ length: 10 }, (_, writer) => write(writer)));
  }
});

import assert from "node:assert/strict";
import { newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";

const TEXTS = ["one", "two", "", "four"];

/** Transfers the entry with its buffer to another thread. Returns what arrives there. */
function giveAway(entry: Uint8Array): string {
  const transfer = [entry.buffer as ArrayBuffer];
  return new TextDecoder().decode(structuredClone(entry, { transfer }));
}

Deno.test("Walrus.readNext() continues after an entry that was transferred to another thread", async () => {
  const walrus = await openWalrusOn(newDrive());
  await walrus.batchAppendForTopic("topic", TEXTS);
  for (const text of TEXTS) {
    assert.equal(giveAway((await walrus.readNext("topic", { checkpoint: true }))!), text);
  }
  assert.equal(await walrus.readNext("topic", { checkpoint: true }), null);
  await walrus.close();
});

Deno.test("Walrus.entries() continues after an entry that was transferred to another thread", async () => {
  const walrus = await openWalrusOn(newDrive());
  await walrus.batchAppendForTopic("topic", TEXTS);
  const seen: string[] = [];
  for await (const { payload } of walrus.entries("topic")) {
    seen.push(giveAway(payload));
    if (seen.length === TEXTS.length) break;
  }
  assert.deepEqual(seen, TEXTS);
  await walrus.close();
});

Deno.test("Walrus.readFrom() returns unchanged entries even if the caller overwrites earlier results", async () => {
  const walrus = await openWalrusOn(newDrive());
  const newEntries = () => [1, 2, 3].map((fill) => new Uint8Array(1 << 20).fill(fill));
  await walrus.batchAppendForTopic("together", newEntries());
  for (const entry of newEntries()) await walrus.appendForTopic("alone", entry);
  for (const topic of ["together", "alone"]) {
    for (const offset of [0, 0, 1, 1, 2, 2]) {
      const [entry] = await walrus.readFrom(topic, offset, { maxBytes: 1 });
      assert(entry!.payload.every((byte) => byte === offset + 1), `${topic}, ${offset}`);
      entry!.payload.fill(99);
      if (offset === 1) giveAway(entry!.payload);
    }
  }
  await walrus.close();
});

Deno.test("Walrus.batchAppendForTopic() leaves nothing of a rejected batch for the next one", async () => {
  const walrus = await openWalrusOn(newDrive());
  await assert.rejects(walrus.batchAppendForTopic("other", ["rejected", "\ud800"]));
  await Promise.all(TEXTS.map((text) => walrus.appendForTopic("topic", text)));
  for (const checkpoint of [false, true]) {
    const entries = await walrus.batchReadForTopic("topic", { checkpoint });
    assert.deepEqual(entries.map((entry) => new TextDecoder().decode(entry)), TEXTS);
    giveAway(entries[0]!.fill(0));
  }
  await walrus.close();
});

Deno.test("Walrus.batchReadForTopic() returns a buffer that no other read uses", async () => {
  // Small entries are read from the journal, and large ones from an extent.
  for (const lengthBytes of [100, 1 << 20]) {
    await using walrus = await openWalrusOn(newDrive());
    const payloads = [1, 2, 3].map((fill) => new Uint8Array(lengthBytes).fill(fill));
    await walrus.batchAppendForTopic("topic", payloads);
    const retained: Uint8Array[] = [];
    for (const { length: maxBytes } of payloads) {
      const [peeked] = await walrus.batchReadForTopic("topic", { maxBytes, checkpoint: false });
      giveAway(peeked!.fill(99));
      retained.push(...await walrus.batchReadForTopic("topic", { maxBytes, checkpoint: true }));
    }
    assert.deepEqual(retained, payloads);
  }
});

import assert from "node:assert/strict";
import { IllFormedTextError } from "../common/mod.ts";
import { Walrus } from "./walrus.ts";
import { newDrive, openWalrusOn } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** A truncated emoji: "party " followed by half of a surrogate pair. */
const CUT = "party 🎉".slice(0, 7);

for (const end of ["close", "kill"]) {
  Deno.test(`Walrus.appendForTopic() rejects a topic name that a restart would change (${end})`, async () => {
    const drive = newDrive();
    const acknowledged: string[] = [];
    for (let round = 0; round < 4; round++) {
      const walrus = await openWalrusOn(drive, { limits: TINY_LIMITS });
      await walrus.appendForTopic(CUT, `${round}`).then(
        () => acknowledged.push(`${round}`),
        (error) => assert(error instanceof IllFormedTextError, String(error)),
      );
      if (end === "close") await walrus.close();
    }
    const walrus = await openWalrusOn(drive, { limits: TINY_LIMITS });
    const entries = [...walrus.topicEntryCounts().values()].reduce((sum, count) => sum + count, 0);
    assert.equal(entries, acknowledged.length);
    assert.equal(walrus.topicEntryCount(CUT), acknowledged.length);
    await walrus.close();
  });
}

Deno.test("A rejected append creates no topic", async () => {
  const drive = newDrive();
  const walrus = await openWalrusOn(drive, { limits: TINY_LIMITS });
  await assert.rejects(walrus.appendForTopic(CUT, "entry"), (error) => {
    assert(error instanceof IllFormedTextError);
    assert.match(error.message, /name.*"t\/party \\ud83c".*index 8/);
    return true;
  });
  await assert.rejects(walrus.batchAppendForTopic("topic", ["good", CUT]), IllFormedTextError);
  await assert.rejects(walrus.entries(CUT).next(), IllFormedTextError);
  assert.equal(await walrus.readNext(CUT, { checkpoint: true }), null);
  assert.deepEqual([...walrus.topicEntryCounts()], []);
  // Callers that accept replacement characters can encode the string and append the bytes.
  await walrus.appendForTopic("topic", new TextEncoder().encode(CUT));
  await walrus.appendForTopic("party 🎉", "🎉");
  await walrus.close();
});

Deno.test("Walrus.open() rejects a directory name with an unpaired surrogate", async () => {
  const dataDir = await Deno.makeTempDir();
  await assert.rejects(Walrus.open({ dataDir: `${dataDir}/\ud800` }), RangeError);
  assert.deepEqual([...Deno.readDirSync(dataDir)], []);
  await Deno.remove(dataDir);
});

Deno.test("Walrus rejects a payload that is not a string, bytes or JSON", async () => {
  const drive = newDrive();
  const walrus = await openWalrusOn(drive, { limits: TINY_LIMITS });
  const objects = [new Map(), Promise.resolve(), new ArrayBuffer(1), Uint16Array.of(258)];
  for (
    const misfit of [...objects, NaN, null, undefined] as unknown[] as string[]
  ) {
    const append = walrus.appendForTopic("topic", misfit);
    await assert.rejects(append, /^TypeError: A payload must be a string or a Uint8Array, not /);
    await assert.rejects(walrus.batchAppendForTopic("topic", ["good", misfit]), TypeError);
  }
  for (const misfit of [{ toJSON() {} }, { ids: [new Set([1])] }]) {
    await assert.rejects(walrus.appendForTopic("topic", misfit), /JSON can't represent/);
  }
  assert.deepEqual([...walrus.topicEntryCounts()], []);
  await walrus.close();
});

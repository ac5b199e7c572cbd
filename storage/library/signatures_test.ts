import assert from "node:assert/strict";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { assertWrongCalls } from "../../tests/helpers/wrong_calls.ts";
import { Walrus } from "./walrus.ts";

Deno.test("Walrus rejects wrong arguments, and neither appends nor consumes", async () => {
  const dataDir = await Deno.makeTempDir();
  try {
    assert.throws(() => Reflect.construct(Walrus, [{ dataDir }]), /Usage: await Walrus.open/);
    await assertWrongCalls(Walrus, [
      ["open", dataDir],
      ["open", new URL("file:///log")],
      ["open", { dataDir, key: "a" }],
      ["open", { dataDir, namespace: undefined }],
      ["open", { dataDir, namespace: 7 }],
      ["open", { dataDir, disableUring: "false" }],
    ]);
    await using log = await Walrus.open({ dataDir });
    await log.appendForTopic("t", "a");
    await assertWrongCalls(log, [
      ["appendForTopic", undefined, "b"],
      ["appendForTopic", "t", "b", "c"],
      ["batchAppendForTopic", 7, ["b"]],
      ["readNext"],
      ["readNext", "t", false],
      ["readNext", "t", null],
      ["readNext", "t", { peek: true }],
      ["readNext", "t", { checkpoint: "false" }],
      ["batchReadForTopic", "t", 1024, false],
      ["batchReadForTopic", "t", { maxBytes: null }],
      ["readFrom", "t", 0, 1024],
      ["entries", "t", 0],
      ["entries", "t", AbortSignal.abort()],
      ["batches", "t", 500],
      ["commit", "t"],
      ["commit", "t", { offset: 0 }],
      ["topicEntryCount"],
      ["topicSize"],
      ["topicReadOffset", "t", 1],
    ]);
    assert.deepEqual([...log.topicEntryCounts()], [["t", 1]]);
    assert.equal(await log.topicReadOffset("t"), 0);
  } finally {
    await Deno.remove(dataDir, { recursive: true });
  }
});

Deno.test("Walrus methods without options work as callbacks of Array.map()", () =>
  inFolder(async (dataDir) => {
    await using log = await Walrus.open({ dataDir });
    await Promise.all(["a", "b"].map(log.appendForTopic.bind(log, "t")));
    assert.deepEqual(["t", "u"].map(log.topicEntryCount, log), [2, 0]);
    await assertWrongCalls(log, [["appendForTopic", "t", "a", 0, ["b"]]]);
  }));

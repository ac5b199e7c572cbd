import assert from "node:assert/strict";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { assertWrongCalls } from "../../tests/helpers/wrong_calls.ts";
import { partitionOfKey, WalrusClient } from "../mod.ts";

Deno.test("WalrusClient.connect() rejects wrong arguments, and shows no credentials", async () => {
  await assertWrongCalls(WalrusClient, [
    ["connect"],
    ["connect", [8080]],
    ["connect", "a", 1],
    ["connect", "a:1", { ssl: {} }],
    ["connect", "a:1", { tls: { ca: "" } }],
    ["connect", "a:1", { timeoutMs: NaN }],
  ]);
  assert.throws(() => Reflect.construct(WalrusClient, [{ host: "a" }]), /Usage: new WalrusClient/);
  // @ts-expect-error: a password instead of the options
  await assert.rejects(WalrusClient.connect("a:1", "sesame"), /^TypeError(?!.*sesame)/);
});

Deno.test("partitionOfKey() rejects a string key and a missing count", () =>
  assertWrongCalls({ partitionOfKey }, [
    ["partitionOfKey", "tea", 3],
    ["partitionOfKey", Uint8Array.of(1)],
  ]));

Deno.test("WalrusClient rejects wrong arguments, but produces consumed messages and jobs", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  await client.register("t");
  await client.produce("t", { key: "k", value: null });
  await assertWrongCalls(client, [
    ["register"],
    ["register", "t", 3],
    ["register", "t", { settings: new Map() }],
    ["put", "t", "v", { key: "k" }],
    ["produce", "t", "k", "v"],
    ["fetch", "t"],
    ["offsets", "t", "g"],
    ["commit", "t", 0, "g"],
    ["commit", "t", 0, {}],
    ["tail", "t", () => {}],
    ["tail", "t", { from: new Date() }],
    ["tail", "t", { from: "beginning" }],
    ["tail", "t", { from: NaN }],
    ["tail", "t", { groupId: "g" }],
    ["get", "t", false],
    ["transaction", { group: "g" }],
    ["queue", "t"],
    ["queue", "t", "q", { concurrency: 2 }],
    ["state"],
    ["http", "GET", "/v1/topics"],
  ]);
  await client.transaction((transaction) =>
    assertWrongCalls(transaction, [["put", "t", "k", "v"], ["read", "t", { maxMessages: NaN }]])
  );
  const queue = client.queue("t", "q", { autoAccept: true });
  await assertWrongCalls(queue, [
    ["each"],
    ["each", () => {}, 4],
    ["purge", { dryRun: true }],
    ["seek", "latest", true],
    ["seek", NaN],
    ["redrive", 0],
    ["redriveAll", { dryRun: true }],
  ]);
  for await (const job of queue) {
    await assertWrongCalls(job, [["release", 5000], ["release", { delay: 1 }], ["reject", {}]]);
    await client.produce("t", [job, ...(await client.fetch("t", 0)).messages]);
    assert(await job.accept());
    break;
  }
  const { messages } = await client.fetch("t", 0);
  assert.deepEqual(messages.map(({ value }) => value), [null, null, null]);
});

import assert from "node:assert/strict";
import { WalrusClient } from "../../../client/mod.ts";
import { LONG_TIMEOUT } from "../../../tests/helpers/client/mod.ts";
import { startTestNode } from "../../../tests/helpers/test_node.ts";

Deno.test("Concurrent polls of many large batches each return the stored bytes", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  await client.createTopic("t");
  const values = Array.from({ length: 40 }, (_, at) => `${at} `.repeat(20_000 + 1000 * at));
  for (const value of values) await client.produce("t", value);
  await Promise.all([0, 7, 19].map(async (from) => {
    const read = await Array.fromAsync(client.tail("t", { from, follow: false }));
    assert.ok(read.map((message) => message.text()).join() === values.slice(from).join());
  }));
});

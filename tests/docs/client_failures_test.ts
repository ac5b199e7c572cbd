/** Runs the example for malformed messages in docs/guides/consumers.md, as it is written. */

import assert from "node:assert/strict";
import { UnknownTopicError, WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { blocksOf } from "./doc_blocks.ts";

const PAGE = new URL("../../docs/guides/consumers.md", import.meta.url);

Deno.test("The guide's example keeps a malformed message, and bills the next order", async () => {
  const blocks = blocksOf(Deno.readTextFileSync(PAGE));
  const { text } = blocks.find((block) => block.text.includes("orders-rejected"))!;
  const source = `export default async (client, bill) => { ${text} }`;
  const { default: example } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
  await using node = await startTestNode();
  await using producer = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  await assert.rejects(producer.produce("orders", "no topic"), UnknownTopicError);
  await producer.createTopic("orders");
  // The second run is a restart, which finds its topic.
  for (const id of [1, 2]) {
    await producer.produce("orders", [{ value: "{" }, { value: { id } }]);
    await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
    const billed = Promise.withResolvers();
    const running = example(client, billed.resolve);
    assert.deepEqual(await Promise.race([billed.promise, running]), { id });
    await client.close();
    await running;
  }
  const { messages } = await producer.fetch("orders-rejected", 0);
  assert.deepEqual(messages.map((message) => message.text()), ["{", "{"]);
});

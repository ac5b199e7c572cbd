import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { readMessages } from "../../server/records/mod.ts";
import { RECORDED_MESSAGES, recordedBatches } from "../helpers/records/mod.ts";
import { connectKafka, until, withCluster } from "./mod.ts";

const NO_ERROR = 0;

Deno.test("Text clients read compressed batches from Kafka clients, and Kafka clients read text messages", async () => {
  const batches = await recordedBatches();
  await withCluster({}, async ({ cluster, clientPorts }) => {
    const kafka = await connectKafka(clientPorts[0]!);
    await using client = await WalrusClient.connect(cluster.addresses, LONG_TIMEOUT);
    await client.register("logs");
    for (const { records } of batches) {
      // The batch is rejected until all nodes have announced support for it.
      await until("the batch is stored", async () => {
        const { responses: [topic] } = await kafka.ask("Produce", 9, {
          acks: -1,
          timeoutMs: 10_000,
          topicData: [{ name: "logs", partitionData: [{ index: 0, records }] }],
        });
        return topic!.partitionResponses[0]!.errorCode === NO_ERROR;
      });
    }
    await client.put("logs", "text");

    const expected = batches.flatMap(() => RECORDED_MESSAGES).map((message, offset) => ({
      ...message,
      offset,
    }));
    const fetched = [];
    for (let offset = 1; offset <= expected.length;) {
      const { messages, nextOffset } = await client.fetch("logs", offset, { maxBytes: 100_000 });
      fetched.push(...messages);
      offset = nextOffset;
    }
    const text = fetched.pop()!;
    assert.deepEqual(
      fetched.map((message) => ({ ...message })),
      expected.slice(1).map((message) => ({ partition: 0, ...message })),
    );
    for (const { value } of expected) {
      assert.deepEqual(await client.get("logs"), value ?? new Uint8Array(0));
    }

    const { records } = await kafka.fetch("logs", expected.length);
    kafka.close();
    const [message] = readMessages(records!);
    assert.equal(new TextDecoder().decode(message!.value!), "text");
    assert.deepEqual(
      [message!.offset, message!.timestampMs],
      [text.offset, text.timestampMs ?? -1],
    );
  });
});

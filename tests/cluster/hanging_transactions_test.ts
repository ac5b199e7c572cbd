import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { connectKafka, openTransaction, stepsOf, until } from "./mod.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));

Deno.test("An operator can find and abort hanging transactions", async (t) => {
  const step = stepsOf(t);
  await using started = await startTestNode();
  const { address, node } = started;
  const { port } = node.clientAddress;
  await using client = await WalrusClient.connect(address, LONG_TIMEOUT);
  const cli = async (...words: string[]) => {
    const args = ["run", "-q", "-A", MAIN, "cli", "--addr", address, "transactions", ...words];
    const { stderr, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
    return new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  };
  const mustBeRead = (topic: string) =>
    until(`${topic} is read`, async () => {
      const { messages } = await client.fetch(topic, 0);
      const values = messages.map(({ value }) => new TextDecoder().decode(value!));
      return values.join() === "behind";
    });
  const begin = async (topic: string) => {
    await client.register(topic);
    const producerId = await openTransaction(port, { id: `${topic}-writer`, topic });
    await client.put(topic, "behind");
    return producerId;
  };
  await begin("known");
  // Simulates a seal that lost the coordinator's last records: the partition has a transaction that
  // it doesn't track.
  Object.assign(node.broker.transactionAdmin, { join: () => Promise.resolve(1n) });
  const [first, second] = [await begin("first"), await begin("second")];

  await step("The CLI distinguishes them from an open transaction", async () => {
    const hangs = async () => {
      const { transactions } = await client.http<{ transactions: { state: string }[] }>(
        "GET /v1/transactions",
      );
      return transactions.filter(({ state }) => state === "hanging").length === 2;
    };
    await until("both are old enough", hangs);
    const table = await cli();
    assert.match(table, /known-writer .* open .* 2 +known/);
    assert.match(table, new RegExp(`${second} .* hanging .* 2 +second`));
  });

  await step("Kafka's admin APIs find and abort one", async () => {
    const kafka = await connectKafka(port);
    const topics = [{ name: "first", partitionIndexes: [0] }];
    const described = await kafka.ask("DescribeProducers", 0, { topics });
    const { currentTxnStartOffset, producerEpoch, producerId } = described.topics[0]!.partitions[0]!
      .activeProducers[0]!;
    assert.deepEqual([producerId, currentTxnStartOffset], [first, 0]);
    const abort = { producerId, producerEpoch, transactionResult: false, coordinatorEpoch: 0 };
    const { markers } = await kafka.ask("WriteTxnMarkers", 1, { markers: [{ ...abort, topics }] });
    kafka.close();
    assert.equal(markers[0]!.topics[0]!.partitions[0]!.errorCode, 0);
    await mustBeRead("first");
  });

  await step("The CLI aborts one by its producer, and an open one by its id", async () => {
    assert.equal(await cli("abort", `${second}`, "--yes"), "OK\n");
    await mustBeRead("second");
    assert.equal(await cli("abort", "known-writer", "--yes"), "OK\n");
    await mustBeRead("known");
    assert.match(await cli("abort", "known-writer", "--yes"), /has no open transaction/);
  });
});

// Consumers for tests/conformance/kafka/record_groups.ts, which describes the arguments.
// On Deno, it runs our client. On Node.js, it runs KafkaJS from the working directory.
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const [bootstrap, name, behavior] = process.argv.slice(2);

async function handle(value) {
  if (value === "poison" && behavior === "crashing") throw new Error("poison");
  await sleep(value === "poison" ? 1e9 : 200);
}

if ("Deno" in globalThis) {
  const { WalrusClient } = await import("../../../../client/mod.ts");
  const client = await WalrusClient.connect(bootstrap);
  process.on("SIGTERM", () => client.close());
  if (behavior === "batching") {
    for await (const _ of client.batches(name, { group: name, from: "latest", autoCommit: true })) {
      await sleep(60_000);
    }
  } else {
    for await (
      const message of client.tail(name, { group: name, from: "latest", autoCommit: true })
    ) await handle(message.text());
  }
} else {
  const { Kafka } = createRequire(`${process.cwd()}/`)("kafkajs");
  const consumer = new Kafka({ brokers: [bootstrap], logLevel: 0 }).consumer({ groupId: name });
  process.on("SIGTERM", () => consumer.disconnect());
  await consumer.subscribe({ topic: name });
  const eachBatch = async ({ heartbeat }) => {
    for (let seconds = 0; seconds < 60; seconds++) await sleep(1000).then(heartbeat);
  };
  const eachMessage = ({ message }) => handle(`${message.value}`);
  await consumer.run(behavior === "batching" ? { eachBatch } : { eachMessage });
}

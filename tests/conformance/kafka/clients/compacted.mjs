// The Node consumers for compacted.py. Run it in a directory whose node_modules contains the clients:
//   node compacted.mjs kafkajs|platformatic BOOTSTRAP TOPIC OFFSET
// deno-lint-ignore-file no-console
import { createRequire } from "node:module";

const require = createRequire(process.cwd() + "/");
const [client, bootstrap, topic, start] = process.argv.slice(2);
const groupId = `${topic}-${client}-${start}`;

function show({ key, offset, value }, end) {
  console.log(`${offset} ${key} ${value ?? null}`);
  if (process.env.FOLLOW) return;
  if (Number(offset) + 1 >= Number(end)) process.stdout.write("", () => process.exit(0));
}

if (client === "kafkajs") {
  const { Kafka, logLevel } = require("kafkajs");
  const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });
  const [{ high }] = await kafka.admin().fetchTopicOffsets(topic);
  const consumer = kafka.consumer({ groupId });
  await consumer.connect();
  await consumer.subscribe({ topic });
  await consumer.run({ eachMessage: ({ message }) => show(message, high) });
  consumer.seek({ topic, partition: 0, offset: start });
} else {
  const { Consumer } = await import(require.resolve("@platformatic/kafka"));
  const consumer = new Consumer({ clientId: "test", bootstrapBrokers: [bootstrap], groupId });
  const [end] = (await consumer.listOffsets({ topics: [topic] })).get(topic);
  const offsets = [{ topic, partition: 0, offset: BigInt(start) }];
  const options = { topics: [topic], mode: "manual", offsets, autocommit: false };
  for await (const message of await consumer.consume(options)) show(message, end);
}

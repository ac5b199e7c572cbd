// The Node drivers of the ordinary day. tests/soak/day/application.ts describes the arguments and the output.
// Runs in a directory whose node_modules contains the clients.
// deno-lint-ignore-file no-console
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const require = createRequire(process.cwd() + "/");
const [name, role, bootstrap, authority, password, ...topics] = process.argv.slice(2);
const brokers = bootstrap.split(",");
const tls = { ca: [readFileSync(authority, "utf8")] };
const sasl = { mechanism: "PLAIN", username: name, password };

function describe(error) {
  const causes = [error.cause, ...error.errors ?? []].filter(Boolean).map(describe);
  return [error.apiId, error.message, ...new Set(causes)].join(" ").replace(/\s+/g, " ");
}

function deliver({ offset, partition, topic, value }) {
  console.log(`consumed ${topic} ${Number(value)} ${partition} ${offset}`);
}

function kafkajs() {
  const { Kafka, Partitioners } = require("kafkajs");
  const kafka = new Kafka({ brokers, ssl: tls, sasl });
  return {
    async open() {
      const producer = kafka.producer();
      await producer.connect();
      const admin = kafka.admin();
      const metadata = await admin.fetchTopicMetadata({ topics });
      await admin.disconnect();
      const partitionOf = Partitioners.DefaultPartitioner();
      // A retry skips each broker that has responded, even if it now leads a failed partition. The error tells
      // this loss from a broker's.
      return async (topic, messages) => {
        const responses = await producer.send({ topic, messages });
        const partitionMetadata = metadata.topics.find((each) => each.name === topic).partitions;
        for (const message of messages) {
          const partition = partitionOf({ topic, partitionMetadata, message });
          if (responses.some((each) => each.partition === partition)) continue;
          throw new Error(`send() succeeded, but no broker acknowledged partition ${partition}`);
        }
      };
    },
    async consume() {
      const consumer = kafka.consumer({ groupId: name });
      await consumer.connect();
      await consumer.subscribe({ topics, fromBeginning: true });
      await consumer.run({ eachMessage: (each) => deliver({ ...each, ...each.message }) });
    },
  };
}

async function platformatic() {
  const { Consumer, Producer } = await import(require.resolve("@platformatic/kafka"));
  const options = { clientId: name, bootstrapBrokers: brokers, tls, sasl };
  return {
    open() {
      const producer = new Producer(options);
      return (_, messages) => producer.send({ messages });
    },
    async consume() {
      const consumer = new Consumer({ ...options, groupId: name });
      // After a join, it resumes at the committed offsets. It also rejoins if its coordinator returns too late.
      consumer.on("consumer:group:join", () => console.log("joined"));
      const start = { mode: "committed", fallbackMode: "earliest" };
      const stream = await consumer.consume({ topics, ...start });
      // Version 1.35 never looks for a new coordinator. It keeps consuming, and commits nothing, also on Kafka.
      let hasLostCoordinator = false;
      stream.on("autocommit", (error) => {
        if (!error) hasLostCoordinator = false;
        else if (describe(error).includes("NOT_COORDINATOR")) hasLostCoordinator = true;
      });
      for await (const message of stream) {
        deliver(message);
        if (hasLostCoordinator) {
          console.log(`uncommitted ${message.topic} ${Number(message.value)}`);
        }
      }
    },
  };
}

// Neither library orders concurrent sends to one topic, so each topic has one request in flight.
async function produce(send) {
  const pending = new Map(topics.map((topic) => [topic, []]));
  const lines = createInterface({ input: process.stdin }).on("line", (line) => {
    const [topic, key, value] = line.split(" ");
    pending.get(topic).push({ topic, key: Buffer.from(key), value: Buffer.from(value) });
  });
  await Promise.all(topics.map(async (topic) => {
    for (;;) {
      while (pending.get(topic).length === 0) await once(lines, "line");
      const messages = pending.get(topic).splice(0);
      const error = await send(topic, messages).then(() => "", describe);
      for (const { value } of messages) {
        console.log(`${error ? "failed" : "acked"} ${topic} ${Number(value)} ${error}`);
      }
    }
  }));
}

process.on("uncaughtException", (error) => {
  console.error(`uncaught:${describe(error)}`);
  process.exit(1);
});
const library = await { kafkajs, platformatic }[name]();
if (role === "consume") await library.consume();
else await produce(await library.open());

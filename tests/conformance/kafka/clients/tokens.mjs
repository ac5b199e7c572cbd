// The Node drivers of the tokens suite. tokens/history.ts describes their arguments and their output.
// Runs in a directory whose node_modules contains the clients.
// deno-lint-ignore-file no-console
import { Buffer } from "node:buffer";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(process.cwd() + "/");
const SEND_INTERVAL_MS = 200;
const PARTITIONS = 3;
const [name, bootstrap, tokenFile] = process.argv.slice(2);
const brokers = bootstrap.split(",");
const readToken = () => readFile(tokenFile, "utf8");

function describe(error) {
  const causes = [error.cause, ...error.errors ?? []].filter(Boolean).map(describe);
  return [error.message, ...new Set(causes)].join(" ").replace(/\s+/g, " ");
}

function report(error) {
  console.log("error", describe(error));
}

// Neither producer is idempotent, because both would reuse the sequence number of a failed message.
async function kafkajs() {
  const { Kafka, logLevel, Partitioners } = require("kafkajs");
  const oauthBearerProvider = async () => ({ value: await readToken() });
  const sasl = { mechanism: "oauthbearer", oauthBearerProvider };
  const kafka = new Kafka({ brokers, sasl, logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: name });
  consumer.on(consumer.events.CRASH, ({ payload }) => report(payload.error));
  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topic: name, fromBeginning: true });
  await consumer.run({ eachMessage: ({ message }) => console.log(`consumed ${message.value}`) });
  return (message) => producer.send({ topic: name, messages: [message] });
}

async function platformatic() {
  const { Consumer, Producer } = await import(require.resolve("@platformatic/kafka"));
  const sasl = { mechanism: "OAUTHBEARER", token: readToken };
  const options = { clientId: name, bootstrapBrokers: brokers, sasl };
  let fail;
  // The library throws from a callback if Metadata no longer lists its coordinator, or if a node dies during a
  // re-authentication.
  process.on("uncaughtException", (error) => {
    if (error.code !== "PLT_KFK_NETWORK" && !error.message.includes("reading 'host'")) throw error;
    fail(error);
  });
  async function consume(consumer) {
    for await (const { value } of await consumer.consume({ topics: [name], mode: "earliest" })) {
      console.log(`consumed ${value}`);
    }
  }
  // An error ends the stream, so the application starts another consumer.
  async function consumeForever() {
    for (let life = 0;; life++) {
      const consumer = new Consumer({ ...options, groupId: `${name}-${life}` });
      const crash = new Promise((_, reject) => fail = reject);
      await Promise.race([crash, consume(consumer)]).catch(report);
      // Without a coordinator, close() throws synchronously.
      Promise.resolve().then(() => consumer.close(true)).catch(() => {});
      await sleep(SEND_INTERVAL_MS);
    }
  }
  consumeForever();
  const producer = new Producer(options);
  return (message) => producer.send({ messages: [{ topic: name, ...message }], acks: -1 });
}

const send = await { kafkajs, platformatic }[name]();
for (let partition = 0;; partition = (partition + 1) % PARTITIONS) {
  const value = Buffer.from(`${partition}:${Date.now()}`);
  await send({ partition, value }).then(() => console.log(`acked ${value}`), report);
  await sleep(SEND_INTERVAL_MS);
}

// The Node drivers of the hostile suite. hostile/history.ts describes their roles and their output.
// node hostile.mjs kafkajs|platformatic BOOTSTRAP produce|consume [OFFSET]
// Runs in a directory whose node_modules contains the clients.
// deno-lint-ignore-file no-console
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(process.cwd() + "/");
const TOPICS = ["orders-0", "orders-1", "orders-2"];
const MESSAGES_PER_PRODUCER = 24;
const LOOPS = 4;
const SEND_INTERVAL_MS = 10;
const REFRESH_MS = 100;
const [name, bootstrap, role, start] = process.argv.slice(2);
const brokers = bootstrap.split(",");
/** The next offset of each topic. A consumer resumes here after an error or a rebalance. */
const positions = Object.fromEntries(TOPICS.map((topic) => [topic, Number(start)]));
const stdin = process.stdin[Symbol.asyncIterator]();
let allowed = 0;

function describe(error) {
  const causes = [error.cause, ...error.errors ?? []].filter(Boolean).map(describe);
  return [error.type, error.apiId, error.message, ...new Set(causes)].join(" ").replace(
    /\s+/g,
    " ",
  );
}

async function deliver(topic, offset, value) {
  if (allowed === 0) allowed = (await stdin.next()).value?.length ?? Infinity;
  allowed--;
  positions[topic] = Number(offset) + 1;
  console.log(`consumed ${topic} ${offset} ${value}`);
}

function kafkajs() {
  const { Kafka, logLevel, Partitioners } = require("kafkajs");
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  return {
    async open(idempotent) {
      const producer = kafka.producer({
        idempotent,
        metadataMaxAge: REFRESH_MS,
        createPartitioner: Partitioners.DefaultPartitioner,
      });
      // KafkaJS does not retry InitProducerId if the connection closes.
      const connect = () =>
        producer.connect().catch((error) => {
          console.log("error", describe(error));
          return sleep(REFRESH_MS).then(connect);
        });
      await connect();
      return {
        async send(topic, value) {
          const [{ baseOffset }] = await producer.send({ topic, messages: [{ value }] });
          return baseOffset;
        },
        close: () => producer.disconnect(),
      };
    },
    async consume() {
      const consumer = kafka.consumer({ groupId: `from-${start}`, metadataMaxAge: REFRESH_MS });
      // KafkaJS restarts the consumer by itself after a retriable error.
      consumer.on(consumer.events.CRASH, ({ payload }) => {
        console.log("error", describe(payload.error));
        if (!payload.restart) process.exit(1);
      });
      consumer.on(consumer.events.GROUP_JOIN, () => {
        for (const topic of TOPICS) {
          consumer.seek({ topic, partition: 0, offset: `${positions[topic]}` });
        }
      });
      await consumer.connect();
      await consumer.subscribe({ topics: TOPICS });
      await consumer.run({
        eachMessage: ({ message, topic }) => deliver(topic, message.offset, message.value),
      });
    },
  };
}

async function platformatic() {
  const { Consumer, Producer } = await import(require.resolve("@platformatic/kafka"));
  const options = { clientId: "hostile", bootstrapBrokers: brokers, metadataMaxAge: REFRESH_MS };
  return {
    open(idempotent) {
      const producer = new Producer({ ...options, idempotent });
      return {
        async send(topic, value) {
          const messages = [{ topic, value: Buffer.from(value) }];
          return (await producer.send({ messages })).offsets[0].offset;
        },
        close: () => producer.close(),
      };
    },
    async consume() {
      let fail;
      // The library throws from a callback if Metadata no longer lists its coordinator.
      process.on("uncaughtException", (error) => {
        if (!error.message.includes("reading 'host'")) throw error;
        fail(error);
      });
      // An error ends the stream, so the application starts another consumer.
      for (let life = 0;; life++) {
        const consumer = new Consumer({ ...options, groupId: `from-${start}-${life}` });
        const crash = new Promise((_, reject) => fail = reject);
        crash.catch(() => {});
        try {
          const offsets = TOPICS.map((topic) => (
            { topic, partition: 0, offset: BigInt(positions[topic]) }
          ));
          const opening = consumer.consume({ topics: TOPICS, mode: "manual", offsets });
          const messages = (await Promise.race([crash, opening]))[Symbol.asyncIterator]();
          for (;;) {
            const { offset, topic, value } = (await Promise.race([crash, messages.next()])).value;
            await deliver(topic, offset, value);
          }
        } catch (error) {
          console.log("error", describe(error));
          // Without a coordinator, close() throws synchronously.
          Promise.resolve().then(() => consumer.close(true)).catch(() => {});
          await sleep(REFRESH_MS);
        }
      }
    },
  };
}

// Neither library orders concurrent sends to one topic, so each topic has one request in flight.
async function sendAll(producer, id, topic) {
  let failure = null;
  const first = TOPICS.indexOf(topic);
  await sleep(first * SEND_INTERVAL_MS);
  for (let n = first; n < MESSAGES_PER_PRODUCER; n += TOPICS.length) {
    const value = `${id}:${n}`;
    try {
      // After a failure, both libraries would reuse the sequence number for another message.
      if (failure !== null) throw failure;
      console.log(`acked ${value} ${topic} ${await producer.send(topic, value)}`);
    } catch (error) {
      failure = error;
      console.log("failed", value, describe(error));
    }
  }
}

async function produceForever(loop) {
  const isIdempotent = loop % 2 === 0;
  for (let number = 0;; number++) {
    const id = `${loop}-${number}`;
    console.log("opened", id, isIdempotent ? "idempotent" : "plain");
    const producer = await library.open(isIdempotent);
    await Promise.all(TOPICS.map((topic) => sendAll(producer, id, topic)));
    await producer.close();
    console.log("closed", id);
  }
}

const library = await { kafkajs, platformatic }[name]();
if (role === "consume") await library.consume();
else await Promise.all(Array.from({ length: LOOPS }, (_, loop) => produceForever(loop)));

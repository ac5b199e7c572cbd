// The Node drivers of the hostile suite. hostile/history.ts describes their roles and their output.
// node hostile.mjs kafkajs|platformatic BOOTSTRAP TOPIC produce|consume [OFFSET]
// Runs in a directory whose node_modules contains the clients.
// deno-lint-ignore-file no-console
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(process.cwd() + "/");
const PARTITIONS = [0, 1, 2], MESSAGES_PER_PRODUCER = 24, LOOPS = 4;
const SEND_INTERVAL_MS = 10;
const REFRESH_MS = 100;
const [name, bootstrap, topic, role, start] = process.argv.slice(2);
const brokers = bootstrap.split(",");
/** The next offset of each partition. A consumer resumes here after an error or a rebalance. */
const positions = PARTITIONS.map(() => Number(start));
const stdin = process.stdin[Symbol.asyncIterator]();
let allowed = 0;

function describe(error) {
  const causes = [error.cause, ...error.errors ?? []].filter(Boolean).map(describe);
  return [error.type, error.apiId, error.message, ...new Set(causes)].join(" ").replace(
    /\s+/g,
    " ",
  );
}

async function deliver(partition, offset, value) {
  if (allowed === 0) allowed = (await stdin.next()).value?.length ?? Infinity;
  allowed--;
  positions[partition] = Number(offset) + 1;
  console.log(`consumed ${partition} ${offset} ${value}`);
}

function kafkajs() {
  const { Kafka, logLevel, Partitioners } = require("kafkajs");
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  return {
    async open() {
      const producer = kafka.producer({
        idempotent: true,
        metadataMaxAge: REFRESH_MS,
        createPartitioner: Partitioners.DefaultPartitioner,
      });
      await producer.connect();
      return {
        async send(partition, value) {
          const [{ baseOffset }] = await producer.send({ topic, messages: [{ partition, value }] });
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
        for (const partition of PARTITIONS) {
          consumer.seek({ topic, partition, offset: `${positions[partition]}` });
        }
      });
      await consumer.connect();
      await consumer.subscribe({ topic });
      await consumer.run({
        eachMessage: ({ message, partition }) => deliver(partition, message.offset, message.value),
      });
    },
  };
}

async function platformatic() {
  const { Consumer, Producer } = await import(require.resolve("@platformatic/kafka"));
  const options = { clientId: "hostile", bootstrapBrokers: brokers, metadataMaxAge: REFRESH_MS };
  return {
    open() {
      const producer = new Producer({ ...options, idempotent: true });
      return {
        async send(partition, value) {
          const messages = [{ topic, partition, value: Buffer.from(value) }];
          return (await producer.send({ messages })).offsets[0].offset;
        },
        close: () => producer.close(),
      };
    },
    async consume() {
      const consumer = new Consumer({ ...options, groupId: `from-${start}` });
      // An error ends the stream, so the application opens another.
      for (;; await sleep(REFRESH_MS)) {
        try {
          const offsets = PARTITIONS.map((partition) => (
            { topic, partition, offset: BigInt(positions[partition]) }
          ));
          const stream = await consumer.consume({ topics: [topic], mode: "manual", offsets });
          for await (const { offset, partition, value } of stream) {
            await deliver(partition, offset, value);
          }
        } catch (error) {
          console.log("error", describe(error));
        }
      }
    },
  };
}

// Neither library orders concurrent sends to one partition, so each partition has one request in flight.
async function sendAll(producer, id, partition) {
  let failure = null;
  await sleep(partition * SEND_INTERVAL_MS);
  for (let n = partition; n < MESSAGES_PER_PRODUCER; n += PARTITIONS.length) {
    const value = `${id}:${n}`;
    try {
      // After a failure, both libraries would reuse the sequence number for another message.
      if (failure !== null) throw failure;
      console.log(`acked ${value} ${partition} ${await producer.send(partition, value)}`);
    } catch (error) {
      failure = error;
      console.log("failed", value, describe(error));
    }
  }
}

async function produceForever(loop) {
  for (let number = 0;; number++) {
    const id = `${loop}-${number}`;
    console.log("opened", id);
    const producer = await library.open();
    await Promise.all(PARTITIONS.map((partition) => sendAll(producer, id, partition)));
    await producer.close();
    console.log("closed", id);
  }
}

const library = await { kafkajs, platformatic }[name]();
if (role === "consume") await library.consume();
else await Promise.all(Array.from({ length: LOOPS }, (_, loop) => produceForever(loop)));

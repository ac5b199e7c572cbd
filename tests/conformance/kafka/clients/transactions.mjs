// The Node clients for transactions.py. Run it in a directory whose node_modules contains the clients:
//   node transactions.mjs write|read CLIENT BOOTSTRAP NAME [BYTES]
// deno-lint-ignore-file no-console
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const require = createRequire(process.cwd() + "/");
const [task, client, bootstrap, topic, bytes] = process.argv.slice(2);
const LAST = "last";

function kafkajs() {
  const { Kafka, logLevel } = require("kafkajs");
  const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });
  return {
    async start() {
      const producer = kafka.producer({ transactionalId: topic, maxInFlightRequests: 1 });
      await producer.connect();
      return async (value, offset) => {
        const transaction = await producer.transaction();
        await transaction.send({ topic, messages: [{ value }] });
        const topics = [{ topic, partitions: [{ partition: 0, offset: `${offset}` }] }];
        if (offset !== undefined) await transaction.sendOffsets({ consumerGroupId: topic, topics });
        return transaction;
      };
    },
    async read(onValue) {
      const consumer = kafka.consumer({ groupId: topic + bytes, maxBytesPerPartition: +bytes });
      await consumer.connect();
      await consumer.subscribe({ topic, fromBeginning: true });
      await consumer.run({ eachMessage: ({ message }) => onValue(`${message.value}`) });
    },
  };
}

async function platformatic() {
  const { Consumer, Producer, stringDeserializers, stringSerializers } = await import(
    require.resolve("@platformatic/kafka")
  );
  const at = { clientId: "test", bootstrapBrokers: [bootstrap] };
  const consume = (consumer, options) =>
    consumer.consume({ topics: [topic], mode: "earliest", autocommit: false, ...options });
  // This client commits offsets only for a group member.
  let member;
  return {
    start() {
      const options = { serializers: stringSerializers, idempotent: true, transactionalId: topic };
      const producer = new Producer({ ...at, ...options });
      return async (value, offset) => {
        const transaction = await producer.beginTransaction();
        await transaction.send({ messages: [{ topic, value }] });
        if (offset === undefined) return transaction;
        if (member === undefined) {
          member = new Consumer({ ...at, groupId: topic });
          await consume(member);
        }
        await transaction.addConsumer(member);
        const { coordinatorId, generationId, groupId, memberId } = member;
        const metadata = { consumer: { coordinatorId, generationId, groupId, memberId } };
        await transaction.addOffset({ topic, partition: 0, offset: BigInt(offset - 1), metadata });
        return transaction;
      };
    },
    async read(onValue) {
      const options = { groupId: topic + bytes, deserializers: stringDeserializers };
      const stream = await consume(new Consumer({ ...at, ...options }), { maxBytes: +bytes });
      for await (const { value } of stream) onValue(value);
    },
  };
}

const { read, start } = await { kafkajs, platformatic }[client]();
if (task === "read") {
  await read((value) => {
    console.log(value);
    if (value === LAST) process.exit(0);
  });
} else {
  const begin = await start();
  await (await begin("first", 5)).commit();
  await (await begin("aborted", 7)).abort();
  const fenced = await begin("fenced");
  const last = await (await start())(LAST);
  await assert.rejects(fenced.commit());
  await last.commit();
  process.exit(0);
}

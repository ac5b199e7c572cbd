// Smoke tests for the Node clients: node smoke.mjs CLIENT BOOTSTRAP
// Runs the same scenario as smoke.py, in a directory whose node_modules contains the clients. check.py verifies the
// output.
// deno-lint-ignore-file no-console
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(process.cwd() + "/");
const PER_CODEC = 1000;
const [name, bootstrap] = process.argv.slice(2);
const topic = `smoke-${name}-${randomUUID().slice(0, 8)}`;
let received = 0;

function note(phase, member, partition, offset, key, value, codec) {
  received++;
  console.log(
    phase,
    member,
    partition,
    String(offset),
    String(key),
    String(value),
    `codec=${codec}`,
  );
}

function kafkajs() {
  const { Kafka, CompressionTypes, CompressionCodecs, logLevel } = require("kafkajs");
  CompressionCodecs[CompressionTypes.Snappy] = require("kafkajs-snappy");
  const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.ERROR });
  const types = {
    none: CompressionTypes.None,
    gzip: CompressionTypes.GZIP,
    snappy: CompressionTypes.Snappy,
  };
  return {
    codecs: Object.keys(types),
    async create() {
      const admin = kafka.admin();
      await admin.connect();
      await admin.createTopics({ waitForLeaders: true, topics: [{ topic, numPartitions: 3 }] });
      await admin.disconnect();
    },
    async produce(codec, messages) {
      const producer = kafka.producer({ idempotent: true });
      await producer.connect();
      for (let i = 0; i < messages.length; i += 100) {
        await producer.send({
          topic,
          acks: -1,
          compression: types[codec],
          messages: messages.slice(i, i + 100),
        });
      }
      await producer.disconnect();
    },
    async consume(phase, member, joined) {
      const consumer = kafka.consumer({ groupId: topic });
      consumer.on(
        consumer.events.GROUP_JOIN,
        ({ payload }) => payload.memberAssignment[topic]?.length && joined(),
      );
      await consumer.connect();
      await consumer.subscribe({ topic, fromBeginning: true });
      await consumer.run({
        autoCommit: false,
        async eachBatch({ batch }) {
          const { partition, messages } = batch;
          await consumer.commitOffsets([{
            topic,
            partition,
            offset: String(BigInt(messages.at(-1).offset) + 1n),
          }]);
          for (const m of messages) {
            note(phase, member, partition, m.offset, m.key, m.value, m.headers.codec);
          }
        },
      });
      return () => consumer.disconnect();
    },
  };
}

async function platformatic() {
  const {
    Admin,
    Consumer,
    Producer,
    compressionsAlgorithms,
    stringDeserializers,
    stringSerializers,
  } = await import(require.resolve("@platformatic/kafka"));
  const at = { clientId: "smoke", bootstrapBrokers: [bootstrap] };
  return {
    codecs: Object.keys(compressionsAlgorithms).filter((codec) =>
      compressionsAlgorithms[codec].available
    ), // zstd: Node 22
    async create() {
      const admin = new Admin(at);
      await admin.createTopics({ topics: [topic], partitions: 3, replicas: 1 });
      await admin.close();
    },
    async produce(codec, messages) {
      const producer = new Producer({ ...at, serializers: stringSerializers, idempotent: true });
      for (let i = 0; i < messages.length; i += 100) {
        await producer.send({
          compression: codec,
          acks: -1,
          messages: messages.slice(i, i + 100).map((m) => ({ topic, ...m })),
        });
      }
      await producer.close();
    },
    async consume(phase, member, joined) {
      const consumer = new Consumer({ ...at, groupId: topic, deserializers: stringDeserializers });
      consumer.on(
        "consumer:group:join",
        ({ assignments }) => assignments?.some((a) => a.partitions.length) && joined(),
      );
      const stream = await consumer.consume({
        topics: [topic],
        mode: "committed",
        fallbackMode: "earliest",
        autocommit: false,
      });
      const reading = (async () => {
        let waiting = [];
        for await (const m of stream) {
          waiting.push(m);
          if (stream.readableLength > 0 && waiting.length < 100) continue;
          const last = new Map(waiting.map((m) => [m.partition, m]));
          for (const m of last.values()) await m.commit();
          for (const m of waiting) {
            note(phase, member, m.partition, m.offset, m.key, m.value, m.headers.get("codec"));
          }
          waiting = [];
        }
      })();
      return async () => {
        await stream.close();
        await reading;
        await consumer.close();
      };
    },
  };
}

const client = await { kafkajs, platformatic }[name]();
const parts = client.codecs.map((codec, i) => [
  codec,
  Array.from({ length: PER_CODEC }, (_, j) => {
    const n = i * PER_CODEC + j;
    return { key: `k${n % 50}`, value: String(n), headers: { codec } };
  }),
]);
const total = parts.length * PER_CODEC;
const half = Math.ceil(parts.length / 2);
const produce = async (some) => {
  for (const part of some) await client.produce(...part);
};

/** Starts the members, calls `meanwhile` once all have partitions, and stops them after `until` records. */
async function group(phase, members, until, meanwhile) {
  const joins = Array.from({ length: members }, () => deferred());
  const stops = await Promise.all(joins.map((j, i) => client.consume(phase, "ab"[i], j.resolve)));
  if (phase === 1) {
    await Promise.race([
      Promise.all(joins.map((j) => j.promise)),
      sleep(60_000, null, { ref: false }),
    ]);
  }
  await meanwhile?.();
  for (const end = Date.now() + 60_000; received < until && Date.now() < end;) await sleep(100);
  await sleep(phase < 3 ? 1000 : 5000);
  await Promise.all(stops.map((stop) => stop()));
}

function deferred() {
  const d = {};
  d.promise = new Promise((resolve) => {
    d.resolve = resolve;
  });
  return d;
}

await client.create();
await group(1, 2, half * PER_CODEC, () => produce(parts.slice(0, half)));
await produce(parts.slice(half));
await group(2, 2, total);
await group(3, 1, total);
console.log("total", total);
process.exit(0);

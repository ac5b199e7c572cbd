// The application that `main.ts` runs on Node.js. It prints the values of each turn as JSON.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const plan = JSON.parse(process.argv[2]);
const require = createRequire(`${plan.project}/`);
const TURN_MS = 1000 * plan.seconds;
const PARTITIONS = 3;
const CONCURRENCY = 10;
const US_PER_TICK = 10_000;

// Each opens a new topic, and returns `send`, `close`, and the readers that it has: `group`, `jobs`.
const CLIENTS = {
  async walrus({ bundle, port }, topic) {
    const client = await (await import(bundle)).WalrusClient.connect(`127.0.0.1:${port}`);
    await client.createTopic(topic, { partitions: PARTITIONS });
    return {
      send: (value) => client.produce(topic, { key: `${value.id}`, value }),
      async group(onEvent) {
        const messages = client.tail(topic, { group: topic, from: "earliest", autoCommit: true });
        for await (const message of messages) onEvent(message.json());
      },
      jobs: (onEvent) =>
        client.queue(topic, topic).each((job) => onEvent(job.json()), { concurrency: CONCURRENCY }),
      close: () => client.close(),
    };
  },

  async kafkajs({ port }, topic) {
    const { Kafka, logLevel } = require("kafkajs");
    const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING });
    const all = [kafka.admin(), kafka.producer(), kafka.consumer({ groupId: topic })];
    const [admin, producer, consumer] = all;
    for (const each of all) await each.connect();
    await admin.createTopics({ topics: [{ topic, numPartitions: PARTITIONS }] });
    return {
      send: (event) =>
        producer.send({ topic, messages: [{ key: `${event.id}`, value: JSON.stringify(event) }] }),
      async group(onEvent) {
        await consumer.subscribe({ topic, fromBeginning: true });
        await consumer.run({ eachMessage: ({ message }) => onEvent(JSON.parse(message.value)) });
      },
      close: () => Promise.all(all.map((each) => each.disconnect())),
    };
  },

  async nats({ port }, name) {
    const connection = await require("@nats-io/transport-node").connect({ port });
    const client = require("@nats-io/jetstream").jetstream(connection);
    const { consumers, streams } = await client.jetstreamManager();
    await streams.add({ name });
    const read = async (onEvent) => {
      await consumers.add(name, { durable_name: name, ack_policy: "explicit" });
      const consumer = await client.consumers.get(name, name);
      for await (const message of await consumer.consume()) {
        onEvent(message.json());
        message.ack();
      }
    };
    const send = (event) => client.publish(name, JSON.stringify(event));
    return { send, group: read, jobs: read, close: () => connection.close() };
  },

  bullmq({ port }, name) {
    const { Queue, Worker } = require("bullmq");
    const options = { connection: { port }, concurrency: CONCURRENCY };
    const all = [new Queue(name, options)];
    return {
      send: (event) => all[0].add("event", event, { removeOnComplete: true }),
      jobs: (onEvent) => all.push(new Worker(name, ({ data }) => onEvent(data), options)),
      close: () => Promise.all(all.map((each) => each.close())),
    };
  },
};

const WORKLOADS = [
  { name: "1 caller", callers: 1 },
  { name: "50 callers", callers: 50 },
  { name: "Live group", reader: "group", perSecond: 500 },
  { name: "Live jobs", reader: "jobs", perSecond: 200 },
];

function eventOf(id) {
  return { id, atMs: performance.now(), text: "event ".repeat(27) };
}

/** Returns a function that gives the rate, and the CPU time per message of the server and of us. */
function startMeter(serverPid) {
  const cpuUsOf = (pid) => {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ");
    return US_PER_TICK * (Number(fields[13]) + Number(fields[14]));
  };
  const pids = [serverPid, process.pid];
  const startUs = pids.map(cpuUsOf);
  const startMs = performance.now();
  return (count) => [
    1000 * count / (performance.now() - startMs),
    ...pids.map((pid, i) => (cpuUsOf(pid) - startUs[i]) / count),
  ];
}

async function produce(topic, { callers, pid }) {
  const read = startMeter(pid);
  const end = AbortSignal.timeout(TURN_MS);
  let count = 0;
  const call = async () => {
    while (!end.aborted) await topic.send(eventOf(count++));
  };
  await Promise.all(Array.from({ length: callers }, call));
  return read(count);
}

async function follow(topic, { perSecond, pid, reader }) {
  const delays = [];
  const run = async (count) => {
    delays.length = 0;
    const startMs = performance.now();
    const sends = [];
    while (delays.length < count) {
      const due = Math.min(count, (performance.now() - startMs) * perSecond / 1000);
      while (sends.length < due) sends.push(topic.send(eventOf(sends.length)));
      await sleep(1);
    }
    await Promise.all(sends);
  };
  topic[reader](({ atMs }) => delays.push(performance.now() - atMs));
  // The reader joins, and each partition has its first write.
  await run(30);
  const read = startMeter(pid);
  await run(Math.round(perSecond * plan.seconds));
  const sorted = Float64Array.from(delays).sort();
  return [...read(sorted.length), ...[0.5, 0.99].map((share) => sorted.at(share * sorted.length))];
}

const results = [];
for (const workload of WORKLOADS.filter(({ name }) => name.match(plan.only))) {
  const rows = plan.systems.map(({ name }) => ({ labels: [workload.name, name], turns: [] }));
  // Round 0 is the warm-up.
  for (let round = 0; round <= plan.rounds; round++) {
    for (const [i, system] of plan.systems.entries()) {
      const topic = await CLIENTS[system.client](system, crypto.randomUUID());
      if (workload.callers || workload.reader in topic) {
        const turn = await (workload.callers ? produce : follow)(topic, { ...workload, ...system });
        if (round > 0) rows[i].turns.push(turn);
      }
      await topic.close();
    }
  }
  results.push(...rows.filter(({ turns }) => turns.length > 0));
}
process.stdout.write(JSON.stringify(results), () => process.exit(0));

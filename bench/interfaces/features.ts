/**
 * The rows of the benchmark `interfaces`.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { Walrus } from "../../mod.ts";
import type { Jobs } from "../../server/protocols/http/api.ts";
import { until } from "../../tests/cluster/mod.ts";
import { findFreePorts, LocalCluster } from "../../tools/local/mod.ts";
import { chunksOf, type Feature, type Job, shell, sumOf, WALRUS, type Way } from "./job.ts";
import { acceptAsShareConsumer, commitAll, openKafka } from "./kafka.ts";

/** The subject of the topics of the feature `schemas` is their name with `-value`. */
export const SCHEMA = { id: "long", city: "string", note: "string" } as const;

const BULK = { small: 100_000, large: 200 } as const;
const KCAT_READ = "-q -e -X fetch.wait.max.ms=5 -X queued.min.messages=10000000 " +
  "-X queued.max.messages.kbytes=2000000 -X auto.offset.reset=earliest";
const UPLOAD = "curl -sSf -X POST -H 'Content-Type: application/x-ndjson'";
const BATCH_BYTES = 500_000;
/** Each message of a page has this text once. */
const FIELD = Buffer.from('"timestamp":');

const cli = ({ address }: Job) => `${WALRUS} cli --addr ${address}`;
const url = ({ address, topic }: Job, path: string) =>
  `http://${address}/v1/topics/${topic}/${path}`;
const kcatIn = (job: Job) => `kcat -P -b ${job.address} -t ${job.topic} -l ${job.file}`;
const kcatOut = (job: Job) => `kcat -C -b ${job.address} ${KCAT_READ} -o beginning -t ${job.topic}`;
const tail = (job: Job) => `${cli(job)} tail ${job.topic} --from earliest --no-follow`;
const batchesOf = ({ values }: Job) => chunksOf(values, Math.ceil(BATCH_BYTES / values[0]!.length));

/** A way to fill an empty topic. */
function into(work: (job: Job) => Promise<unknown>): Way {
  return async (job) => {
    await job.client.createTopic(job.topic);
    return () => work(job).then(() => () => shell(`${kcatOut(job)} -f "\\n" | wc -l`));
  };
}

/** A way to read a topic that `fill` has filled. */
function outOf(work: (job: Job) => Promise<number>, fill = kcatIn): Way {
  return async (job) => {
    await job.client.createTopic(job.topic);
    await shell(fill(job));
    return () => work(job);
  };
}

const lines = (command: (job: Job) => string, fill?: typeof kcatIn) =>
  outOf((job) => shell(`${command(job)} | wc -l`), fill);
/** A way to find the one message with the id 7. */
const finding = (work: (job: Job) => Promise<number>) =>
  outOf(async (job) => await work(job) * job.values.length);

/** Counts the messages in all pages. It parses only their ends, as a fast client would. */
async function pages(job: Job, query = ""): Promise<number> {
  for (let count = 0, position = "offset=0";;) {
    const response = await fetch(url(job, `messages?limit=1000&${position}&${query}`));
    const body = Buffer.from(await response.arrayBuffer());
    for (let at = body.indexOf(FIELD); at >= 0; at = body.indexOf(FIELD, at + 1)) count++;
    const ends = `${body.subarray(-500)}${body.subarray(0, 500)}`;
    if (ends.includes('"isEnd":true')) return count;
    position = `after=${encodeURIComponent(/"after":"([^"]*)"/.exec(ends)![1]!)}`;
  }
}

/** Counts the events of a live stream, until it has one for each value. */
async function events(job: Job): Promise<number> {
  let count = 0;
  let rest = Buffer.alloc(0);
  for await (const chunk of (await fetch(url(job, "messages/live?offset=0"))).body!) {
    const body = Buffer.concat([rest, chunk]);
    for (let at = body.indexOf(FIELD); at >= 0; at = body.indexOf(FIELD, at + 1)) count++;
    if (count >= job.values.length) break;
    rest = body.subarray(1 - FIELD.length);
  }
  return count;
}

async function lengthOf(
  batches: AsyncIterable<readonly unknown[]>,
  end = Infinity,
): Promise<number> {
  let count = 0;
  for await (const { length } of batches) {
    count += length;
    if (count >= end) break;
  }
  return count;
}

async function post(address: string, body?: unknown, method = "POST"): Promise<unknown> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(address, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return await response.json();
}

async function acceptAll(job: Job): Promise<number> {
  let count = 0;
  while (count < job.values.length) {
    const { jobs } = await post(url(job, "queues/q/acquire?limit=100&waitMs=5000")) as Jobs;
    await post(url(job, "queues/q/accept"), { receipts: jobs.map(({ receipt }) => receipt) });
    count += jobs.length;
  }
  return count;
}

/** Stops at the last job, as the other ways do. `follow: false` would wait two seconds for more. */
async function acceptWithClient({ client, topic, values }: Job): Promise<number> {
  const queue = client.queue(topic, "q", { autoAccept: false });
  let count = 0;
  for await (const jobs of queue.batches({ maxMessages: 100 })) {
    await Promise.all(jobs.map((job) => job.accept()));
    count += jobs.length;
    if (count >= values.length) break;
  }
  return count;
}

async function openLog({ path, stack }: Job): Promise<Walrus> {
  return stack.use(await Walrus.open({ dataDir: path }));
}

/** A way to look up each key of a compacted topic, with 16 lookups in flight. */
function lookups(find: (job: Job, key: string) => Promise<unknown>): Way {
  return async (job) => {
    const { client, topic, values } = job;
    await client.createTopic(topic, { settings: { "cleanup.policy": "compact" } });
    const messages = values.map((value, id) => ({ key: `k${id}`, value }));
    for (const chunk of chunksOf(messages, 5000)) await client.produceMany(topic, chunk);
    return () =>
      sumOf(messages, 16, async ({ key, value }) => Number(await find(job, key) === value));
  };
}

/** A way to create one topic for each value, with 16 requests in flight. */
function creating(open: (job: Job) => Promise<(name: string) => Promise<unknown>>): Way {
  return async (job) => {
    const create = await open(job);
    const names = job.values.map((_, index) => `${job.topic}-${index}`);
    const remove = (name: string) => job.client.deleteTopic(name).then(() => 1);
    return async () => {
      await sumOf(names, 16, (name) => create(name).then(() => 1));
      return () => sumOf(names, 16, remove);
    };
  };
}

/** A way to send each value to a new topic of its own, with 16 requests in flight. */
function starting(send: (job: Job, topic: string, value: string) => Promise<unknown>): Way {
  return async (job) => {
    const { client, values } = job;
    const names = values.map((_, index) => `${job.topic}-${index}`);
    await sumOf(names, 16, (name) => client.createTopic(name).then(() => 1));
    const remove = async (name: string) => {
      const { messages } = await client.fetch(name, 0);
      return await client.deleteTopic(name).then(() => messages.length);
    };
    return async () => {
      await sumOf(names, 16, (name, index) => send(job, name, values[index]!).then(() => 1));
      return () => sumOf(names, 16, remove);
    };
  };
}

/** Starts a node with a bucket. Returns the work that fills a topic and waits for its backup. */
async function backUp(job: Job): Promise<() => Promise<number>> {
  const [clientPort, raftPort] = findFreePorts(2);
  await Deno.mkdir(`${job.path}/bucket`, { recursive: true });
  const cluster = new LocalCluster({
    folder: job.path,
    clientPorts: [clientPort!],
    raftPorts: [raftPort!],
    environment: { WALRUS_BUCKET: `file://${job.path}/bucket`, WALRUS_BACKUP_INTERVAL_MS: "1000" },
  });
  const node = cluster.nodes[0]!;
  job.stack.defer(() => node.kill());
  await cluster.start();
  await node.ready({ timeoutMs: 30_000 });
  job.watch(node.pid!);
  const address = node.clientAddress;
  await post(`http://${address}/v1/topics`, { name: job.topic });
  return async () => {
    await shell(kcatIn({ ...job, address }));
    const storedMs = Date.now();
    await until("the topic is backed up", async () => {
      const metrics = await (await fetch(`http://${address}/metrics`)).text();
      const lag = /^walrus_backup_lag_seconds\S* (\S+)/m.exec(metrics)?.[1];
      return 1000 * Number(lag) < Date.now() - storedMs;
    });
    return job.values.length;
  };
}

const dump = ({ topic }: Job, source: string) => shell(`${WALRUS} dump ${topic} ${source} | wc -l`);
const bucketOf = ({ path }: Job) => `--bucket file://${path}/bucket`;
const restore = (job: Job) =>
  shell(`${WALRUS} restore ${bucketOf(job)} --data-dir ${job.path}/new`);
const encode = (job: Job) =>
  `${cli(job)} put ${job.topic} --value-schema latest --file ${job.file}`;

/** All features, by name. */
export const FEATURES: Readonly<Record<string, Feature>> = {
  produce: {
    counts: BULK,
    ways: {
      kcat: into((job) => shell(kcatIn(job))),
      CLI: into((job) => shell(`${cli(job)} put ${job.topic} --file ${job.file}`)),
      HTTP: into((job) => shell(`${UPLOAD} -T ${job.file} ${url(job, "messages")}`)),
      client: into((job) =>
        sumOf(batchesOf(job), 5, (batch) => job.client.produce(job.topic, batch).then(() => 1))
      ),
      text: into((job) => {
        const width = Math.min(10_000, 5 * batchesOf(job)[0]!.length);
        return sumOf(job.values, width, (value) => job.client.put(job.topic, value).then(() => 1));
      }),
      async library(job) {
        const log = await openLog(job);
        const append = (batch: string[]) =>
          log.batchAppendForTopic("t", batch).then(() => batch.length);
        return () => sumOf(batchesOf(job), 5, append);
      },
    },
  },
  consume: {
    counts: BULK,
    ways: {
      kcat: lines(kcatOut),
      CLI: lines(tail),
      client: outOf(({ client, topic }) => lengthOf(client.batches(topic, { follow: false }))),
      async library(job) {
        const log = await openLog(job);
        for (const batch of batchesOf(job)) await log.batchAppendForTopic("t", batch);
        return () => lengthOf(log.batches("t"), job.values.length);
      },
    },
  },
  "consume as JSON": {
    counts: BULK,
    ways: {
      kcat: lines((job) => `${kcatOut(job)} -J`),
      CLI: lines((job) => `${tail(job)} --json`),
      HTTP: outOf(pages),
      "HTTP, live": outOf(events),
    },
  },
  search: {
    counts: BULK,
    ways: {
      "kcat, grep": finding((job) => shell(`${kcatOut(job)} | grep -ci '"id":7,'`)),
      CLI: finding((job) => shell(`${tail(job)} --search '"id":7,' | wc -l`)),
      HTTP: finding((job) => pages(job, `search=${encodeURIComponent('"id":7,')}`)),
    },
  },
  group: {
    counts: BULK,
    ways: {
      kcat: lines(({ address, topic }) => `kcat -b ${address} ${KCAT_READ} -G ${topic} ${topic}`),
      CLI: lines((job) => `${tail(job)} --group ${job.topic}`),
      client: outOf(({ client, topic }) =>
        lengthOf(client.batches(topic, { group: topic, autoCommit: true, follow: false }))
      ),
    },
  },
  "shared cursor": {
    counts: { small: 20_000, large: 200 },
    ways: {
      text: outOf(({ client, topic, values }) =>
        sumOf(values, 100, async () => Number(await client.get(topic) !== null))
      ),
    },
  },
  "shared cursor, a partition each": {
    counts: { small: 1000 },
    ways: {
      async text({ client, topic, values }) {
        await client.createTopic(topic, { partitions: values.length });
        await client.produceMany(topic, values.map((value, id) => ({ key: `${id}`, value })));
        return () => sumOf(values, 1, async () => Number(await client.get(topic) !== null));
      },
    },
  },
  queue: {
    counts: { small: 10_000, large: 100 },
    ways: {
      Kafka: outOf(acceptAsShareConsumer),
      HTTP: outOf(acceptAll),
      client: outOf(acceptWithClient),
    },
  },
  transaction: {
    counts: { small: 10_000, large: 100 },
    ways: {
      Kafka: into((job) => {
        const chunks = chunksOf(job.values, 50).values();
        return Promise.all(Array.from({ length: 4 }, () => commitAll(job, chunks)));
      }),
      HTTP: into(({ address, topic, values }) =>
        sumOf(chunksOf(values, 50), 4, async (chunk) => {
          const messages = chunk.map((value) => ({ topic, value }));
          return await post(`http://${address}/v1/transactions`, { messages }).then(() => 1);
        })
      ),
      client: into(({ client, topic, values }) =>
        sumOf(chunksOf(values, 50), 4, (chunk) =>
          client.transaction((transaction) => {
            for (const value of chunk) transaction.put(topic, value);
            return 1;
          }))
      ),
    },
  },
  lookup: {
    counts: { small: 1000, large: 100 },
    ways: {
      HTTP: lookups(async (job, key) =>
        (await post(url(job, `keys/${key}`), undefined, "GET") as { value: string }).value
      ),
      client: lookups(async ({ client, topic }, key) => (await client.lookup(topic, key))?.text()),
    },
  },
  "encode with a schema": {
    counts: { small: 4000, large: 15 },
    ways: { CLI: into((job) => shell(encode(job))) },
  },
  "decode with a schema": {
    counts: { small: 4000, large: 15 },
    ways: { CLI: lines(tail, encode), HTTP: outOf((job) => pages(job, "decode=true"), encode) },
  },
  backup: { counts: BULK, ways: { "produce and wait": backUp } },
  restore: {
    counts: BULK,
    ways: {
      kcat: into((job) => shell(kcatIn(job))),
      async CLI(job) {
        await (await backUp(job))();
        return () => restore(job).then(() => () => dump(job, `--data-dir ${job.path}/new`));
      },
    },
  },
  dump: {
    counts: BULK,
    ways: {
      kcat: lines(kcatOut),
      async CLI(job) {
        await (await backUp(job))();
        return () => dump(job, bucketOf(job));
      },
    },
  },
  "first message of a topic": {
    counts: { small: 200 },
    ways: {
      HTTP: starting((job, topic, value) => post(url({ ...job, topic }, "messages"), [{ value }])),
      client: starting(({ client }, topic, value) => client.produce(topic, value)),
      text: starting(({ client }, topic, value) => client.put(topic, value)),
    },
  },
  "create topics": {
    counts: { small: 200 },
    ways: {
      Kafka: creating(async (job) => {
        const idle = await Promise.all(Array.from({ length: 16 }, () => openKafka(job)));
        return async (name) => {
          const kafka = idle.pop()!;
          const topics = [{ name, numPartitions: 1, replicationFactor: -1 }];
          await kafka.ask("CreateTopics", 5, { topics, timeoutMs: 30_000 });
          idle.push(kafka);
        };
      }),
      HTTP: creating(({ address }) =>
        Promise.resolve((name) => post(`http://${address}/v1/topics`, { name }))
      ),
      client: creating(({ client }) => Promise.resolve((name) => client.createTopic(name))),
      text: creating(({ client }) => Promise.resolve((name) => client.register(name))),
    },
  },
};

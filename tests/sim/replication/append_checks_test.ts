// Every path checks a batch against the topic in which it is stored.
import assert from "node:assert/strict";
import {
  batchesIn,
  checkProducedBatch,
  CODECS,
  setMaxTimestamp,
} from "../../../server/records/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch, producedBatch } from "../../helpers/records/mod.ts";
import { SimClient } from "../clients/client.ts";
import { type DirectedCluster, startedCluster } from "../directed_cluster.ts";
import { errorNameOf } from "../clients/fetched.ts";
import { sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

const ROOMY = { shape: { maxSegmentEntries: 1000, maxSegmentBytes: 2 ** 20 } };

function createTopic(cluster: DirectedCluster, settings: Record<string, string>, partitions = 1) {
  return cluster.administer((broker) => broker.createTopic("t", { partitions, settings }));
}

/**
 * Runs `change` while node 3 receives nothing from the other nodes. That lasts a little longer than
 * the change.
 */
async function behindNode3({ network }: DirectedCluster, change: () => Promise<unknown>) {
  for (const from of ["n1", "n2"]) network.stall(from, "n3", 300);
  await change();
}

async function storedCountOf(cluster: DirectedCluster): Promise<number> {
  let stored = 0;
  for (const name of await cluster.administer((broker) => broker.partitions.allOf("t"))) {
    stored += (await cluster.administer((broker) => broker.listOffsets(name))).highWatermark;
  }
  return stored;
}

function connectKafka(cluster: DirectedCluster, host: string): Promise<SimKafkaClient> {
  return cluster.clock.settle(SimKafkaClient.connect(cluster, "producer", host));
}

const INVALID = [
  ["max.message.bytes", "200", producedBatch({ values: ["x".repeat(1000)] }), "MESSAGE_TOO_LARGE"],
  ["cleanup.policy", "compact", producedBatch(), "INVALID_RECORD"],
  ["retention.ms", "-1", producedBatch({ timestampMs: 2e15 }), "INVALID_TIMESTAMP"],
] as const;

for (const [name, value, batch, expected] of INVALID) {
  for (const isRecreated of [false, true]) {
    const what = isRecreated ? "re-created" : "created";
    Deno.test(`A node that doesn't know a ${what} topic yet returns ${expected}`, async () => {
      const cluster = await startedCluster("unknown topic", ROOMY);
      if (isRecreated) {
        await createTopic(cluster, { "message.timestamp.after.max.ms": `${2 ** 52}` });
      }
      await cluster.clock.runFor(500);
      const client = await connectKafka(cluster, "n3");
      const node3 = () => cluster.machines[2]!.node!.inspect().metadata.topics.get("t");
      const known = node3();
      await behindNode3(cluster, async () => {
        if (isRecreated) await cluster.administer((broker) => broker.deleteTopic("t"));
        await createTopic(cluster, { [name]: value });
      });
      assert.equal(node3(), known);
      const { errorCode } = await cluster.clock.settle(client.produce("t", batch.slice()));
      assert.equal(errorNameOf(errorCode), expected);
      assert.deepEqual(await (await cluster.connectKafka()).offsets("t"), [0, 0]);
      cluster.finish();
    });
  }
}

Deno.test("PUT respects max.message.bytes, for one value and for the batches of many", async () => {
  const cluster = await startedCluster("large put", ROOMY);
  const { clock } = cluster;
  await createTopic(cluster, { "max.message.bytes": "1000" });
  const client = await clock.settle(SimClient.connect(cluster, "client", "n1"));
  const sizes = [930, 931, ...Array(30).fill(100)];
  const responses = await clock.settle(Promise.all(
    sizes.map((bytes) => client.ask((out) => out.addTextFrame(`PUT t ${"x".repeat(bytes)}`))),
  ));
  assert.match(responses.splice(1, 1)[0]!, /^ERR too large: .*max\.message\.bytes of 1000/);
  assert.deepEqual(new Set(responses), new Set(["OK"]));
  const kafka = await cluster.connectKafka();
  const batchBytes: number[] = [];
  for (let offset = 0; offset < responses.length;) {
    const { records, values } = await kafka.fetch("t", offset, { maxBytes: 1 });
    batchBytes.push(...[...batchesIn(records!)].map(({ length }) => length));
    offset += values.length;
  }
  assert.equal(Math.max(...batchBytes), 1000);
  cluster.finish();
});

for (const codec of CODECS) {
  Deno.test(`A lookup by time ignores a wrong maximum timestamp in a batch header (${codec})`, async () => {
    for (const headerMs of [-1, 1000, 5000, 1e12]) {
      const cluster = await startedCluster("wrong header", ROOMY);
      const { clock } = cluster;
      await createTopic(cluster, {});
      const client = await connectKafka(cluster, "n2");
      const produce = async (...timesMs: number[]) => {
        const rows = timesMs.map((timestampMs) => ({ key: "k", value: "v", timestampMs }));
        const batch = keyedBatch(rows, { codec });
        setMaxTimestamp(batch, headerMs, crc32cByTables);
        return errorNameOf((await clock.settle(client.produce("t", batch))).errorCode);
      };
      assert.equal(await produce(1000, 9000, 3000), "NONE");
      assert.equal(await produce(1000, Math.round(clock.wallMs()) + 1e10), "INVALID_TIMESTAMP");
      for (const time of [6000, "largest"] as const) {
        const found = await cluster.administer((broker) => broker.offsetForTime("t", time));
        assert.deepEqual(found, { offset: 1, timestampMs: 9000 });
      }
      const { records } = await (await cluster.connectKafka()).fetch("t", 0);
      assert.equal(checkProducedBatch(records!, crc32cByTables).maxTimestampMs, 9000);
      cluster.finish();
    }
  });
}

Deno.test("A retry with an Idempotency-Key finds its first attempt after partitions are added", async () => {
  const cluster = await startedCluster("more partitions", ROOMY);
  const { clock } = cluster;
  await createTopic(cluster, {}, 2);
  const send = async (number: number, host: string) => {
    const keys = number % 2 === 0
      ? [null]
      : ["a", "b", "c", null].map((key) => key && key + number);
    const { json, status } = await clock.settle(sendHttp(cluster, {
      line: "POST /v1/topics/t/messages",
      headers: { "idempotency-key": `request ${number}` },
      body: keys.map((key) => ({ key, value: "v" })),
    }, host));
    assert.equal(status, 200, JSON.stringify(json));
    return json;
  };
  const first: unknown[] = [];
  for (const count of [3, 5, 6]) {
    for (let i = 0; i < 8; i++) first.push(await send(first.length, "n1"));
    await behindNode3(cluster, async () => {
      await cluster.administer((broker) => broker.addPartitions("t", count));
      first.push(await send(first.length, "n1"));
    });
    // Node 3 still has the older count.
    assert.deepEqual(await send(first.length - 1, "n3"), first.at(-1));
    for (const [number, response] of first.entries()) {
      assert.deepEqual(await send(number, "n2"), response);
    }
  }
  assert.equal(await storedCountOf(cluster), 14 + 13 * 4);
  cluster.finish();
});

for (const keys of [["a"], ["a", "b", "c", "d"]]) {
  Deno.test(`Racing requests with an Idempotency-Key store ${keys} once while partitions are added`, async () => {
    const cluster = await startedCluster("racing keys", ROOMY);
    const { clock, network } = cluster;
    await createTopic(cluster, {}, 3);
    const send = async (number: number, host: string) => {
      const { json, status } = await sendHttp(cluster, {
        line: "POST /v1/topics/t/messages",
        headers: { "idempotency-key": `request ${number}` },
        body: keys.map((key) => ({ key: key + number, value: "v" })),
      }, host);
      assert.equal(status, 200, JSON.stringify(json));
      return json;
    };
    const race = async (number: number) => {
      await sleep(clock, number % 40);
      const hosts = [`n${number % 3 + 1}`, `n${(number + 1) % 3 + 1}`];
      const [first, second] = await Promise.all(hosts.map(async (host, at) => {
        await sleep(clock, at * (number % 7) * 15);
        return await send(number, host);
      }));
      assert.deepEqual(second, first);
    };
    let count = 0;
    for (const [from, to] of ["12", "13", "21", "23", "31", "32"]) {
      const races = Promise.all(Array.from({ length: 40 }, () => race(count++)));
      network.stall(`n${from}`, `n${to}`, 200);
      await clock.settle(sleep(clock, 30));
      await cluster.administer((broker) => broker.addPartitions("t", 3 + count / 40));
      await clock.settle(races);
    }
    assert.equal(await storedCountOf(cluster), count * keys.length);
    cluster.finish();
  });
}

Deno.test("A request with an Idempotency-Key is stored although its batch for fewer partitions is too large", async () => {
  const cluster = await startedCluster("large lookup", ROOMY);
  await createTopic(cluster, { "max.message.bytes": "10000" });
  await cluster.administer((broker) => broker.addPartitions("t", 8));
  const { status } = await cluster.clock.settle(sendHttp(cluster, {
    line: "POST /v1/topics/t/messages",
    headers: { "idempotency-key": "large" },
    body: Array.from({ length: 40 }, (_, i) => ({ key: `${i}`, value: "v".repeat(500) })),
  }));
  assert.equal(status, 200);
  cluster.finish();
});

/**
 * Plays 30 days of ordinary applications on a simulated node with 512 MiB and the default
 * retention. Each uses a new name for every run. No request may fail, and all sizes must be flat
 * after the first expiry.
 *
 * `deno task test:month` runs it, and so does the nightly part `crash-steps`.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ClusterBroker } from "../../server/broker/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../server/features/groups/offsets/mod.ts";
import { encodeSnapshot, partitionName } from "../../server/metadata/mod.ts";
import { producedBatch } from "../helpers/records/mod.ts";
import { sendHttp } from "../sim/clients/http_client.ts";
import { SimKafkaClient } from "../sim/clients/kafka_client.ts";
import { SmallNode } from "../sim/memory/small_node.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
const MIB = 1024 * 1024;
const DAYS = 30;
const PARTITIONS = 3;
const FLINK_PARALLELISM = 16;
/**
 * Tests per run, each with a topic. Metadata remembers the last 10,000 deleted names, which takes
 * them a week.
 */
const TESTS = 10;
/** Interval between the runs of each application. */
const RUN_MS = 10 * MINUTE_MS;
/** Tolerated growth of a peak. Without expiry, a size would grow by two thirds. */
const GROWTH_MAX = 1.2;

const small = await SmallNode.start(1, 512 * MIB, { monitorCheckMs: 60 * MINUTE_MS });
const { clock, node } = small;
const broker = node.broker as ClusterBroker;
const settings = { "retention.ms": `${DAY_MS}`, "segment.ms": `${DAY_MS}` };
await clock.settle(broker.createTopic("orders", { partitions: PARTITIONS, settings }));
await clock.settle(broker.groups.coordinator());

/** A consumer that joins, commits for these partitions, and leaves. */
async function consume(groupId: string, partitions: readonly string[]): Promise<void> {
  const { generation, memberId } = await broker.groups.join(groupId, {
    memberId: "",
    instanceId: null,
    clientId: groupId,
    clientHost: "client",
    protocolType: "consumer",
    sessionTimeoutMs: 45_000,
    rebalanceTimeoutMs: 300_000,
    supportsMemberIdRequired: false,
    canSkipAssignment: false,
    protocols: [{ name: "range", metadata: new Uint8Array(20) }],
  }, "anonymous");
  const member = { generation, memberId, instanceId: null };
  await broker.groups.sync(groupId, {
    ...member,
    protocolType: null,
    protocol: null,
    assignments: [],
  });
  const offsets = partitions.map((partition) => ({
    partition,
    offset: 0,
    leaderEpoch: -1,
    metadata: "",
  }));
  const errors = await broker.groups.commit(groupId, member, offsets, "anonymous");
  assert.deepEqual(
    [...errors, ...await broker.groups.leave(groupId, [member])].filter(Boolean),
    [],
  );
}

/** A producer that sends one batch, in a transaction if it has an id. */
async function produce(transactionalId: string | null): Promise<void> {
  using kafka = await SimKafkaClient.connect(small, "client", "n1");
  const { errorCode, producerEpoch, producerId } = await kafka.ask("InitProducerId", 4, {
    transactionalId,
    transactionTimeoutMs: MINUTE_MS,
  });
  assert.equal(errorCode, 0);
  const records = producedBatch({
    producerId,
    isTransactional: transactionalId !== null,
    timestampMs: clock.wallMs(),
  });
  const topicData = [{ name: "orders", partitionData: [{ index: 0, records }] }];
  const { responses } = await kafka.ask("Produce", 12, {
    transactionalId,
    acks: -1,
    timeoutMs: 5000,
    topicData,
  });
  assert.equal(responses[0]!.partitionResponses[0]!.errorCode, 0);
  if (transactionalId === null) return;
  const end = { transactionalId, producerId, producerEpoch, committed: true };
  assert.equal((await kafka.ask("EndTxn", 5, end)).errorCode, 0);
}

async function post(path: string, { body, key }: { body: object; key: string }): Promise<void> {
  const { json, status } = await sendHttp(small, {
    line: `POST /v1/${path}`,
    body,
    headers: { "idempotency-key": key },
  });
  assert.ok(status < 300, JSON.stringify(json));
}

const APPLICATIONS: Readonly<Record<string, (name: string) => Promise<unknown>>> = {
  flink: (name) =>
    Promise.all(Array.from({ length: FLINK_PARALLELISM }, (_, i) => produce(`${name}-${i}`))),
  php: () => produce(null),
  probe: (name) => consume(name, []),
  spark: (name) =>
    consume(name, Array.from({ length: PARTITIONS }, (_, i) => partitionName("orders", i))),
  test: (run) =>
    Promise.all(Array.from({ length: TESTS }, async (_, i) => {
      const name = `${run}-${i}`;
      await broker.createTopic(name, { partitions: 1, settings: {} });
      await consume(name, [name]);
      await broker.deleteTopic(name);
    })),
  webhook: (key) => post("topics/orders/messages", { key, body: { value: "x" } }),
  payment: (key) =>
    post("transactions", { key, body: { messages: [{ topic: "orders", value: "x" }] } }),
};

function measure(): Record<string, number> {
  Reflect.get(globalThis, "gc")();
  const { memory, metadata } = node.inspect();
  const { table } = broker.committedOffsets;
  const pools = memory.pools.filter(({ pool }) =>
    ["groups", "producers", "transactional_ids"].includes(pool)
  );
  return {
    heapBytes: Deno.memoryUsage().heapUsed,
    ...Object.fromEntries(pools.map(({ pool, usedBytes }) => [`${pool} pool`, usedBytes!])),
    groups: table.groups.size,
    ids: table.transactionalIds.size,
    metadataBytes: encodeSnapshot(metadata).length,
    offsetsTopicBytes: broker.storedBytes().get(INTERNAL_OFFSETS_TOPIC)!,
  };
}

const days: Record<string, number>[] = [];
for (let run = 1; days.length < DAYS; run++) {
  await clock.settle(
    Promise.all(Object.entries(APPLICATIONS).map(([name, start]) => start(`${name}-${run}`))),
  );
  // Each timer fires once per run. Simulating every heartbeat of a month would take an hour.
  clock.skip(RUN_MS - clock.nowMs() % RUN_MS);
  await clock.runFor(1000);
  if (run % (DAY_MS / RUN_MS) !== 0) continue;
  // deno-lint-ignore no-console -- the result of a long run
  console.log(`day ${days.push(measure())}`, JSON.stringify(days.at(-1)));
}
for (const name of Object.keys(days[0]!)) {
  const [early, late] = [days.slice(7, 18), days.slice(18)].map((some) =>
    Math.max(...some.map((day) => day[name]!))
  );
  assert.ok(late! <= GROWTH_MAX * early!, `${name} has grown from ${early} to ${late}`);
}
await small.finish();

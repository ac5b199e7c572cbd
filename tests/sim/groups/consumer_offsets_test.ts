import assert from "node:assert/strict";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import { readMessages } from "../../../server/records/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

const NAME = "__consumer_offsets";

/** A client of node 1, and ten messages in `t`. */
async function setUp() {
  const cluster = await startedCluster("offsets", {
    shape: { monitorCheckMs: 500, keyBytes: 1e6 },
  });
  const { ask, clock, machines } = cluster;
  const fill = async () => {
    assert.equal(await ask("REGISTER t"), "OK");
    for (let i = 0; i < 10; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  };
  await fill();
  const client = await clock.settle(SimKafkaClient.connect(cluster, "client", "n1"));
  const kafka: typeof client.ask = (...all) => clock.settle(client.ask(...all));
  /** Reads up to the latest offset from ListOffsets. Keys and values are hexadecimal. */
  const read = async () => {
    const latest = [{ name: NAME, partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
    const { topics } = await kafka("ListOffsets", 7, { replicaId: -1, topics: latest });
    const found: { key: string; value: string | undefined; ms: number }[] = [];
    for (let fetchOffset = 0; fetchOffset < topics[0]!.partitions[0]!.offset;) {
      const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: 1e6 }];
      const request = { maxWaitMs: 0, minBytes: 1, topics: [{ topic: NAME, partitions }] };
      const { records } = (await kafka("Fetch", 12, request)).responses[0]!.partitions[0]!;
      assert.ok(records!.length > 0, `nothing comes at ${fetchOffset}`);
      for (const { key, offset, timestampMs: ms, value } of readMessages(records!)) {
        found.push({ key: key!.toHex(), value: value?.toHex(), ms });
        fetchOffset = offset + 1;
      }
    }
    return found;
  };
  const topic = () => machines[0]!.node!.inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
  const commit = async (offset: number) =>
    assert.equal(await clock.settle(client.commit("g", { partition: "t", offset })), "NONE");
  return { ...cluster, commit, fill, kafka, read, topic };
}

/** Version 1, the group `g`, the topic `t`, partition 0. */
const KEY = "0001" + "000167" + "000174" + "00000000";
const NOBODYS_KEY = "0001" + "0000" + "0000" + "ffffffff";

Deno.test("__consumer_offsets has offsets and tombstones in Kafka's format, even after compaction", async () => {
  const { clock, commit, finish, kafka, read, topic } = await setUp();
  // A monitoring tool may read it before the first group exists.
  const asked = { topics: [{ name: NAME }], allowAutoTopicCreation: true };
  assert.equal((await kafka("Metadata", 9, asked)).topics[0]!.errorCode, ERROR_CODES.NONE);
  assert.deepEqual(await read(), []);
  for (let i = 1; i <= 7; i++) await commit(i);
  const startMs = Math.floor(clock.wallMs());
  for (const offset of [8, 9]) await commit(offset);
  await clock.runUntil(() => topic().compaction.cleanedBefore === 8, { maxMs: STEP_MS_MAX });
  await commit(-1);
  const found = await read();
  // Version 3, the offset, no leader epoch, no metadata. The commit timestamp follows.
  const headOf = (offset: number) => "0003" + `${offset}`.padStart(16, "0") + "ffffffff" + "0000";
  assert.deepEqual(
    found.map(({ key, value }) => [key, value?.slice(0, -16)]),
    [[KEY, headOf(8)], [KEY, headOf(9)], [KEY, undefined]],
  );
  for (const { ms, value } of found.slice(0, 2)) {
    const committedMs = parseInt(value!.slice(-16), 16);
    assert.ok(startMs <= committedMs && committedMs <= ms, `committed at ${committedMs}`);
  }
  finish();
});

Deno.test("__consumer_offsets ends with a message, and omits transactional ids and deleted topics", async () => {
  const { administer, clock, commit, fill, finish, machines, read, topic } = await setUp();
  await commit(1);
  await administer((broker) => broker.deleteTopic("t"));
  await fill();
  await commit(2);
  await clock.runFor(1000); // the tombstone of the first offset
  const { host } = machines[topic().segments.at(-1)!.leader - 1]!;
  await administer((broker) => broker.transactions.init("id", { timeoutMs: 1000 }), host);
  await clock.runFor(1000); // node 1 catches up, so that one fetch returns all records
  const found = await read();
  assert.deepEqual(found.map(({ key }) => key), [KEY, NOBODYS_KEY]);
  assert.equal(found[0]!.value!.slice(4, 20), "2".padStart(16, "0"));
  finish();
});

Deno.test("__consumer_offsets can be found by its id, and is read-only", async () => {
  const { commit, finish, kafka } = await setUp();
  await commit(1);
  const describe = async (topic: { name: string | null; topicId?: string }) =>
    (await kafka("Metadata", 12, { topics: [topic], includeTopicAuthorizedOperations: true }))
      .topics[0]!;
  const { topicAuthorizedOperations, topicId } = await describe({ name: NAME });
  // Read, Describe and DescribeConfigs.
  assert.equal(topicAuthorizedOperations, 1 << 3 | 1 << 8 | 1 << 10);
  assert.equal((await describe({ name: null, topicId })).name, NAME);
  await kafka("DeleteTopics", 6, { topics: [{ name: null, topicId }], timeoutMs: 1000 });
  assert.equal((await describe({ name: NAME })).topicId, topicId);
  finish();
});

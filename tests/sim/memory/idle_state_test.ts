import assert from "node:assert/strict";
import { MEMORY_BYTES_MIN } from "../../../server/common/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { MEMORY_SCRATCH, type Scratch, sleep } from "../../../world/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { SmallNode } from "./small_node.ts";

const OFFSET = { partition: "busy", offset: 7, leaderEpoch: -1, metadata: "x".repeat(4000) };

/** Starts a node whose groups `g0` to `g149` fill the first chunk of a temporary file. */
async function startWithGroups(onRead = () => {}): Promise<SmallNode> {
  const scratch: Scratch = {
    hashSeed: 0,
    newFile() {
      const file = MEMORY_SCRATCH.newFile();
      return {
        ...file,
        read(buffer, fileOffset) {
          onRead();
          file.read(buffer, fileOffset);
        },
      };
    },
  };
  const config = { scratch, monitorCheckMs: 10_000, bounds: { groupCacheBytes: 0 } };
  const small = await SmallNode.start(1, MEMORY_BYTES_MIN, config);
  const { groups } = small.node.broker;
  await small.clock.settle(groups.coordinator());
  for (let i = 0; i < 150; i++) {
    await small.clock.settle(groups.commit(`g${i}`, NON_MEMBER, [OFFSET]));
  }
  return small;
}

Deno.test("A temporary file that keeps failing is reported, and is rebuilt with a backoff", async () => {
  let isBroken = false;
  let failures = 0;
  const small = await startWithGroups(() => {
    if (isBroken) throw new Error(`I/O error ${++failures}`);
  });
  const { clock, node: { broker } } = small;
  const fetch = () => clock.settle(broker.groups.fetchOffsets("g0", null));
  const failing = () =>
    clock.settle(metricValue(broker, "walrus_background_job_failing", { name: "idle-state" }));
  isBroken = true;
  for (let second = 0; second < 90; second++) {
    await assert.rejects(fetch(), /temporary file/);
    await clock.runFor(1000);
  }
  assert.ok(failures < 15, `${failures} reloads`);
  assert.equal(await failing(), 1);

  isBroken = false;
  await clock.runFor(16_000);
  assert.equal(((await fetch()).get("busy") as { offset: number }).offset, 7);
  await clock.runFor(130_000);
  assert.equal(await failing(), 0);
  await small.finish();
});

Deno.test("Concurrent pages of groups share a scan", async () => {
  let reads = 0;
  const small = await startWithGroups(() => reads++);
  const { clock, node: { broker } } = small;
  const names = Array.from({ length: 10 }, (_, i) => `g14${i}`);
  const denied = broker.groupPage({ limit: 1, matches: () => assert.fail("logged out") });
  const pages = names.map((name) => broker.groupPage({ limit: 1, matches: (id) => id === name }));
  await assert.rejects(clock.settle(denied), /logged out/);
  const found = await clock.settle(Promise.all(pages));
  assert.deepEqual(found.flatMap(({ reports }) => reports.map(({ group }) => group)), names);
  assert.ok(reads <= 2, `${reads} scans`);
  await small.finish();
});

Deno.test("A listing that waits for another one doesn't delay a commit", async () => {
  const small = await startWithGroups();
  const { clock, node: { broker } } = small;
  const connect = () => clock.settle(SimKafkaClient.connect(small, "client", "n1"));
  using first = await connect();
  using second = await connect();
  using consumer = await connect();
  broker.groups.list = () => sleep(clock, 1000);
  const startMs = clock.nowMs();
  const listings = Promise.all([first, second].map((each) => each.ask("ListGroups", 2, {})));
  await clock.runFor(10);
  const offset = { partitionIndex: 0, committedOffset: 8, committedMetadata: OFFSET.metadata };
  const topics = [{ name: "busy", partitions: [offset, offset] }];
  await clock.settle(consumer.ask("OffsetCommit", 8, { groupId: "g0", memberId: "", topics }));
  assert.ok(clock.nowMs() - startMs < 500, "the commit has waited");
  await clock.settle(listings);
  assert.ok(clock.nowMs() - startMs >= 2000, "listings run one at a time");
  await small.finish();
});

Deno.test("A group id that UTF-8 can't represent is rejected", async () => {
  const small = await SmallNode.start(1);
  const group = { name: "g\ud800", offsets: [{ topic: "busy", partition: 0, from: null, to: 0 }] };
  const { json, status } = await small.clock.settle(
    sendHttp(small, { line: "POST /v1/transactions", body: { group } }),
  );
  assert.equal(status, 400);
  assert.match(json.detail, /surrogate/);
  await small.finish();
});

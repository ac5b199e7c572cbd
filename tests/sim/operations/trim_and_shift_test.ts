import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { keyedBatch, producedBatch } from "../../helpers/records/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";

async function setUp(seed: string) {
  const cluster = await startedCluster(seed);
  assert.equal(await cluster.ask("REGISTER t partitions=2 retention.ms=-1"), "OK");
  const post = (path: string) => async (body: object) => {
    const { json } = await cluster.clock.settle(sendHttp(cluster, { line: `POST ${path}`, body }));
    return json.changes?.map(({ to }: { to: number }) => to) ?? json.detail;
  };
  return {
    ...cluster,
    /** Both return the new offsets, or the error message. */
    trim: post("/v1/topics/t/trim"),
    reset: post("/v1/groups/g/reset"),
    transact: post("/v1/transactions"),
    write: async (partition: string, timesMs: readonly number[]) => {
      for (const timestampMs of timesMs) {
        const batch = producedBatch({ values: ["v"], timestampMs });
        await cluster.administer((broker) => broker.openAppends().append(partition, batch));
      }
    },
  };
}

Deno.test("A trim checks all listed offsets before it deletes up to them", async () => {
  const { administer, finish, trim, write } = await setUp("listed offsets");
  for (const name of ["t", "t/1"]) await write(name, [1, 2, 3]);
  const trimTo = (...all: number[]) =>
    trim({ offsets: all.map((offset, partition) => ({ partition, offset })) });
  assert.match(await trimTo(3, 4), /exceeds the high watermark/);
  assert.match(await trimTo(3, 3, 0), /unknown topic t\/2/);
  assert.deepEqual(await trimTo(1, 2), [1, 2]);
  assert.equal(await administer((broker) => broker.logStartOffset("t/1")), 2);
  finish();
});

Deno.test("A trim by time keeps newer messages, and partitions without timestamps", async () => {
  const { finish, trim, write } = await setUp("by time");
  await write("t", [1000, 9000, 2000, 3000, 1000]);
  await write("t/1", [-1, -1]);
  assert.deepEqual(await trim({ time: new Date(5000) }), [1, 0]);
  assert.deepEqual(await trim({ time: new Date(9001) }), [5, 0]);
  finish();
});

Deno.test("A shift of all partitions omits those without a committed offset", async () => {
  const { finish, reset, write } = await setUp("shift");
  for (const name of ["t", "t/1"]) await write(name, [1, 2, 3]);
  assert.match(`${await reset({ topic: "t", shiftBy: -1 })}`, /partition required/);
  await reset({ topic: "t", partition: 0, to: "latest" });
  assert.deepEqual(await reset({ topic: "t", shiftBy: -1 }), [2]);
  assert.deepEqual(await reset({ topic: "t", partition: 1, shiftBy: 1 }), [1]);
  finish();
});

Deno.test("A shift by one skips a message, not only a transaction marker", async () => {
  const { finish, reset, transact } = await setUp("markers");
  for (const value of ["a", "poison", "c"]) {
    await transact({ messages: [{ topic: "t", partition: 0, value }] });
  }
  await reset({ topic: "t", partition: 0, offset: 1 });
  assert.deepEqual(await reset({ topic: "t", partition: 0, shiftBy: 1 }), [3]);
  finish();
});

Deno.test("A group's report finds an open transaction whose start was trimmed", async () => {
  const { administer, finish, reset, trim } = await setUp("open transaction");
  await reset({ topic: "t", to: "earliest" });
  await administer(async (broker) => {
    const producer = await (broker as ClusterBroker).transactionAdmin.init("a", {
      timeoutMs: 60_000,
      owner: "",
    });
    const batch = producedBatch({
      ...producer,
      sequence: 0,
      values: ["a", "b"],
      isTransactional: true,
    });
    await broker.openAppends().append("t", batch, { transactionalId: "a", mayAdd: true });
  });
  assert.deepEqual(await trim({ partition: 0, offset: 1 }), [1]);
  const group = await administer((broker) => broker.inspectGroup("g"));
  assert.notEqual(group!.positions[0]!.blockedMs, null);
  finish();
});

Deno.test("A group's report doesn't name a message that compaction has since removed", async () => {
  const { administer, ask, clock, finish, reset } = await setUp("compaction");
  assert.equal(await ask("REGISTER c cleanup.policy=compact segment.ms=60000"), "OK");
  const batch = keyedBatch(["a", "a", "b", "a"].map((key) => ({ key, value: "v" })));
  await administer((broker) => broker.openAppends().append("c", batch));
  await reset({ topic: "c", to: "earliest" });
  const nextOffset = async () =>
    (await administer((broker) => broker.inspectGroup("g")))!.positions[0]!.nextOffset;
  assert.equal(await nextOffset(), 0);
  await clock.runFor(180_000);
  assert.equal(await nextOffset(), 2);
  finish();
});

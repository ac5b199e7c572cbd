/**
 * Restores a deleted topic with its consumers. Rule M11 is defined in docs/internals/restore.md.
 *
 * @module
 */

import assert from "node:assert/strict";
import { readPartitions } from "../../../cli/restore/backup_inspection.ts";
import { sendConsumers } from "../../../cli/restore/restored_consumers.ts";
import { Backup, planRestore } from "../../../server/features/backup/restore/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { leaderEpochOf } from "../../../server/metadata/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { committedOffset } from "../clients/committed_offset.ts";
import { sendHttp } from "../clients/http_client.ts";
import { setUp } from "../queues/directed.ts";

const EVERY_MS = 200;

/** Starts a cluster with the topic `t`, which has four messages per segment. */
async function backedUp(seed: string, nodes: number) {
  const cluster = await setUp(seed, "", { nodes, bucket: { everyMs: EVERY_MS, keepMs: 1e8 } });
  const { bucket, call, clock, wait } = cluster;
  return {
    ...cluster,
    commit: (group: string, offset: number) =>
      call(async ({ groups }) => {
        await groups.coordinator();
        const commit = { partition: "t", offset, leaderEpoch: -1, metadata: "" };
        assert.deepEqual(await groups.commit(group, NON_MEMBER, [commit]), [null]);
      }),
    offsetOf: (group: string) => call((broker) => committedOffset(broker, group, "t")),
    /** Deletes the topic after the next restore point, and imports it up to the last step. */
    deleteAndSend: async () => {
      await wait(5 * EVERY_MS);
      return await call(async (broker) => {
        const backup = await Backup.open({ store: bucket.store("restore"), clock, crc32c });
        const plan = await planRestore(backup, { topic: "t", atMs: clock.wallMs() });
        const { imports } = broker;
        await broker.deleteTopic("t");
        const id = await imports.begin("t", { partitions: 1, settings: {} });
        await readPartitions(plan, {
          take: (_, { bytes, firstOffset: offset }) =>
            imports.append(id, { partition: 0, offset, bytes }),
        });
        const end = { offset: plan.partitions[0]!.endOffset, isEnd: true };
        await imports.append(id, { partition: 0, bytes: new Uint8Array(0), ...end });
        const send = imports.addConsumers.bind(imports, id);
        const notes = await sendConsumers(plan, { isSameTopic: true, send });
        return { notes, complete: () => clock.settle(imports.finish(id)) };
      });
    },
  };
}

Deno.test("A running group continues in a restored topic, and so does GET", async () => {
  const { ask, call, commit, deleteAndSend, finish, offsetOf, partition, put } = await backedUp(
    "groups",
    1,
  );
  await put(10);
  await call((broker) => broker.deleteRecords("t", 2));
  for (const [group, offset] of Object.entries({ behind: 1, g: 6, ahead: 99 })) {
    await commit(group, offset);
  }
  await call(({ groups }) =>
    groups.join("g", {
      memberId: "",
      instanceId: null,
      clientId: "c",
      clientHost: "h",
      sessionTimeoutMs: 600_000,
      rebalanceTimeoutMs: 600_000,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: new Uint8Array(0) }],
      supportsMemberIdRequired: false,
      canSkipAssignment: false,
    })
  );
  assert.equal(await ask("GET t"), "OK 2");
  const epoch = leaderEpochOf(partition());
  await (await deleteAndSend()).complete();
  assert.deepEqual(
    [await offsetOf("behind"), await offsetOf("g"), await offsetOf("ahead")],
    [2, 6, 10],
  );
  assert.equal(await ask("GET t"), "OK 3");
  const endOf = async (at: number) =>
    (await call((broker) => broker.offsetForLeaderEpoch("t", at))).endOffset;
  assert.deepEqual([await endOf(epoch), await endOf(epoch + 9)], [10, 2]);
  finish();
});

Deno.test("The offsets of a failed import don't apply to another topic with its name", async () => {
  const { call, commit, deleteAndSend, finish, offsetOf, put } = await backedUp("failed", 1);
  await put(3);
  await commit("g", 2);
  const { complete } = await deleteAndSend();
  await call((broker) => broker.register("t"));
  await assert.rejects(complete(), /created concurrently/);
  assert.equal(await offsetOf("g"), null);
  finish();
});

for (const [where, later] of [["the open", 0], ["a sealed", 6]] as const) {
  Deno.test(`A restored queue delivers exactly its pending messages, with its state in ${where} segment`, async () => {
    const { delay, deleteAndSend, finish, put, say, take, wait } = await backedUp("queues", 3);
    await delay(60_000);
    await put(4);
    await wait(1000);
    assert.deepEqual(await take("w"), [1, 2, 3, 4]);
    assert.ok(await say("w", "accept", 1) && await say("w", "accept", 3, 5));
    await put(later);
    const { complete, notes } = await deleteAndSend();
    await complete();
    await wait(1000);
    assert.deepEqual(notes, []);
    assert.deepEqual(
      new Set(await take("v")),
      new Set([2, ...Array.from({ length: later }, (_, at) => 5 + at)]),
    );
    await wait(60_000);
    assert.deepEqual(await take("v"), [0]);
    finish();
  });
}

Deno.test("A restored queue with delay lists rewinds, says so, and loses no message", async () => {
  const { delay, deleteAndSend, finish, take, wait } = await backedUp("lists", 1);
  await delay(...Array.from({ length: 300 }, (_, at) => 20_000 + at));
  assert.deepEqual(await take("w", 100, "q", 1000), []);
  const { complete, notes } = await deleteAndSend();
  await complete();
  assert.match(notes.join(), /queue q was rewound/);
  assert.deepEqual(await take("w", 100, "q", 1000), []);
  await wait(20_000);
  const taken: number[] = [];
  while (true) {
    const more = await take("w", 100, "q", 1000);
    if (more.length === 0) break;
    taken.push(...more);
  }
  assert.equal(new Set(taken).size, 300);
  finish();
});

Deno.test("A queue that is restored twice without a worker repeats no acknowledged message", async () => {
  const { deleteAndSend, finish, put, say, take } = await backedUp("twice", 1);
  await put(3);
  assert.deepEqual(await take("w"), [0, 1, 2]);
  assert.ok(await say("w", "accept", 0, 2));
  await (await deleteAndSend()).complete();
  await (await deleteAndSend()).complete();
  assert.deepEqual(await take("v", 100, "q", 1000), [2]);
  finish();
});

Deno.test("A restored topic doesn't reuse the offset of its last transaction marker", async () => {
  const cluster = await backedUp("marker", 1);
  const { call, clock, deleteAndSend, finish, put, take } = cluster;
  const body = { messages: [{ topic: "t", value: "v" }] };
  assert.equal(
    (await clock.settle(sendHttp(cluster, { line: "POST /v1/transactions", body }))).status,
    200,
  );
  for (let round = 0; round < 2; round++) {
    await (await deleteAndSend()).complete();
    assert.equal((await call((broker) => broker.listOffsets("t"))).lastStableOffset, 2);
  }
  await put(1);
  assert.deepEqual(await take("w"), [0, 2]);
  finish();
});

import assert from "node:assert/strict";
import type { ResetTarget } from "../../../server/common/report_types.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { trendsOf } from "../../../server/common/mod.ts";
import { lagCausesOf } from "../../../server/features/lag/mod.ts";

/** An assignment of partition 1 of `t`, in the consumer protocol's encoding. */
const ASSIGNMENT = Uint8Array.of(
  0,
  0,
  0,
  0,
  0,
  1,
  0,
  1,
  0x74,
  0,
  0,
  0,
  1,
  0,
  0,
  0,
  1,
  0,
  0,
  0,
  0,
);

Deno.test("Any node describes groups, and resets and deletes empty groups", async () => {
  const { administer, ask, clock, connectKafka, finish, machines, network } = await startedCluster(
    "groups",
  );
  const groupsOf = (name?: string, host?: string) =>
    administer((broker) => broker.groupReports(name), host);
  assert.deepEqual(await groupsOf(), []);
  assert.equal(await ask("REGISTER t partitions=2"), "OK");
  for (let i = 0; i < 10; i++) assert.equal(await ask(`PUT t/1 ${i}`), "OK");
  const kafka = await connectKafka();
  assert.equal(await kafka.commit("old.cursor", { partition: "t", offset: 0 }), "NONE");

  const coordinator = machines.find(({ nodeId }) =>
    machines[0]!.node!.inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!.segments.at(-1)!
      .leader ===
    nodeId
  )!;
  const consumer = await clock.settle(
    SimKafkaClient.connect({ clock, network }, "client", coordinator.host),
  );
  const groupId = "billing of Ünal";
  const { memberId, generationId } = await clock.settle(
    consumer.ask("JoinGroup", 3, {
      groupId,
      memberId: "",
      protocolType: "consumer",
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 10_000,
      protocols: [{ name: "range", metadata: new Uint8Array(0) }],
    }),
  );
  const member = { groupId, memberId, generationId };
  const assignments = [{ memberId, assignment: ASSIGNMENT }];
  await clock.settle(consumer.ask("SyncGroup", 2, { ...member, assignments }));
  const partitions = [{ partitionIndex: 1, committedOffset: 4, committedMetadata: "" }];
  const commit = { ...member, generationIdOrMemberEpoch: generationId };
  await clock.settle(
    consumer.ask("OffsetCommit", 5, { ...commit, topics: [{ name: "t", partitions }] }),
  );
  for (const host of ["n1", "n2", "n3"]) {
    const [billing, cursor] = await groupsOf(undefined, host);
    assert.partialDeepStrictEqual(billing, {
      group: groupId,
      type: "classic",
      state: "stable",
      lag: 6,
      members: [{ id: memberId }],
      positions: [{
        topic: "t",
        partition: 1,
        committedOffset: 4,
        endOffset: 10,
        lag: 6,
        member: memberId,
      }],
    });
    assert.partialDeepStrictEqual(cursor, {
      group: "old.cursor",
      type: null,
      members: [],
      lag: 10,
    });
    assert.deepEqual((await groupsOf(groupId, host)).map(({ group }) => group), [groupId]);
    assert.deepEqual(await groupsOf("nobody", host), []);
  }

  // The member commits the same offset again and again, as Java's consumer does.
  const consume = async (committedOffset: number, seconds: number) => {
    const topics = [{ name: "t", partitions: [{ ...partitions[0]!, committedOffset }] }];
    for (let i = 0; i < seconds; i += 5) {
      await clock.settle(consumer.ask("OffsetCommit", 5, { ...commit, topics }));
      await clock.runFor(5000);
    }
  };
  const inspect = async (host?: string) =>
    (await administer((broker) => broker.inspectGroup(groupId), host))!;
  await consume(3, 60);
  assert.deepEqual(lagCausesOf(await inspect()), []);
  await consume(3, 50);
  for (const host of ["n1", "n2", "n3"]) {
    const group = await inspect(host);
    const position = { topic: "t", partition: 1, offset: 3 };
    assert.partialDeepStrictEqual(lagCausesOf(group), [{ kind: "stuckConsumer", position }]);
    assert.ok(group.positions[1]!.lagMs! > 100_000);
    assert.deepEqual(group.rebalances.map(({ reason }) => reason), ["joined"]);
    const { nowMs, samples } = await administer((broker) => broker.lagHistory([groupId]), host);
    assert.deepEqual(trendsOf(samples, nowMs)(groupId).values.slice(-3), [7, 7, 7]);
  }
  await consume(4, 5);
  assert.deepEqual(lagCausesOf(await inspect()), []);

  const reset = (to: ResetTarget["to"], more: Partial<ResetTarget> = {}) =>
    administer(
      (broker) => broker.resetGroup(groupId, { topic: "t", to, isDryRun: false, ...more }),
      "n2",
    );
  const remove = () => administer((broker) => broker.deleteGroup(groupId), "n3");
  for (const request of [reset("latest", { isDryRun: true }), remove()]) {
    await assert.rejects(request, /billing of Ünal is not empty \(1 member\): stop .* at /);
  }
  await clock.settle(consumer.ask("LeaveGroup", 2, member));
  const first = { topic: "t", partition: 0, from: null, to: 0 };
  const changes = [first, { topic: "t", partition: 1, from: 4, to: 10 }];
  assert.deepEqual(await reset("latest", { isDryRun: true }), changes);
  assert.deepEqual(await reset("latest"), changes);
  const partition = 1;
  const moved = { ...changes[1], from: 10, to: 7 };
  assert.deepEqual(await reset({ offset: 7 }, { partition }), [moved]);
  assert.equal((await groupsOf(groupId))[0]!.lag, 3);
  await assert.rejects(reset({ offset: 7 }), /partition required/);
  await assert.rejects(
    reset({ offset: 11 }, { partition }),
    /offset 11 is out of range .* 0 to 10/,
  );
  assert.equal((await reset({ time: 0 }, { partition }))[0]!.to, 0);
  assert.equal((await reset({ time: 99999999999999 }, { partition }))[0]!.to, 10);
  for (const [shiftBy, to] of [[-3, 7], [1, 8], [-99, 0], [99, 10]] as const) {
    assert.equal((await reset({ shiftBy }, { partition }))[0]!.to, to);
  }
  await remove();
  await assert.rejects(remove(), /group billing.* not found/);
  assert.deepEqual((await groupsOf()).map(({ group }) => group), ["old.cursor"]);
  finish();
});

import assert from "node:assert/strict";
import { metricValue } from "../../helpers/metric_value.ts";
import type { Broker, ClusterBroker } from "../../../server/broker/mod.ts";
import { batchesIn, BatchReader, messagesOf } from "../../../server/records/mod.ts";
import { openSegmentOf, TOPIC_QUEUES_MAX } from "../../../server/metadata/mod.ts";
import { WAITING_MAX } from "../../../server/features/queues/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";
import { DiskCorruption } from "../damage/disk_corruption.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { QUEUE, setUp } from "./directed.ts";
import { SeedProcess } from "../seeded/seed_process.ts";
import { SeededRandom } from "../world/mod.ts";
import { damagedCluster } from "../damage/damaged_cluster.ts";

const MIB = 1024 * 1024;
const DECODER = new TextDecoder();

Deno.test("A lease survives rollovers and a graceful shutdown, and a renewed lease survives a kill", async () => {
  const { clock, finish, leader, put, say, take, wait } = await setUp("long jobs");
  await put(1);
  assert.deepEqual(await take("slow"), [0]);
  const first = leader();
  await put(2 * ENTRIES_PER_SEGMENT);
  assert.equal(leader(), first, "a partition with queues keeps its leader");
  assert.deepEqual(await take("quick"), [1, 2, 3, 4, 5, 6, 7, 8]);
  first.stop();
  await clock.runUntil(() => first.state === "off", { maxMs: STEP_MS_MAX });
  assert.deepEqual(await take("other"), []);
  assert.ok(await say("quick", "accept", 1, 9));
  first.start();
  await wait(3000);

  await put(2);
  assert.deepEqual([await take("extends", 1), await take("plain", 1)], [[9], [10]]);
  assert.ok(await say("extends", "renew", 9));
  leader().kill();
  await wait(3000);
  assert.deepEqual(await take("other"), [10]);
  const done = [
    await say("plain", "accept", 10),
    await say("extends", "accept", 9),
    await say("slow", "accept", 0),
  ];
  assert.deepEqual(done, [false, true, true]);
  finish();
});

Deno.test("An acknowledgement is not confirmed until a majority has its record", async () => {
  const { leader, machines, put, say, take } = await setUp("no majority");
  await put(1);
  assert.deepEqual(await take("a"), [0]);
  const alone = leader();
  for (const machine of machines) if (machine !== alone) machine.kill();
  await assert.rejects(say("a", "accept", 0), { name: "OutcomeUnknownError" });
  alone.kill();
});

Deno.test("An isolated leader delivers nothing after its leader lease expires", async () => {
  const { leader, machines, put, take, wait } = await setUp("cut off");
  await put(2);
  assert.deepEqual(await take("a", 1), [0]);
  const alone = leader();
  for (const machine of machines) if (machine !== alone) machine.pause();
  await wait(3000);
  await assert.rejects(take("b"), { name: "UnavailableError" });
  for (const machine of machines) machine.kill();
});

Deno.test("A node that leads a partition again discards its stale queue state", async () => {
  const { finish, leader, put, say, take, wait } = await setUp("leads again");
  await put(2);
  assert.deepEqual(await take("a", 1), [0]);
  const first = leader();
  first.pause();
  await wait(6000);
  first.resume();
  await wait(3000);
  assert.deepEqual(await take("b"), [0, 1]);
  assert.ok(await say("b", "accept", 0, 2));
  for (let other = leader(); other !== first; other = leader()) {
    other.kill();
    await wait(3000);
    other.start();
    await wait(3000);
  }
  assert.deepEqual(await take("c"), []);
  finish();
});

Deno.test("A queue that starts at the end keeps its start offset if its leader dies before any delivery", async () => {
  const { configure, finish, leader, produce, put, take, wait } = await setUp("from the end");
  await put(2);
  await configure("share.auto.offset.reset", "latest");
  assert.deepEqual(await take("a"), []);
  await produce({ timestampMs: 1 }); // without the state record, the next leader would use this timestamp
  leader().kill();
  await wait(3000);
  assert.deepEqual(await take("a"), [2]);
  finish();
});

Deno.test("A queue whose last state record is lost on all replicas skips no message", async () => {
  const { accept, configure, leader, machines, put, say, take, wait } = await damagedCluster(
    "lost record",
    "",
    { nodes: 3 },
  );
  const holder = "a holder that only the record names";
  await configure("share.auto.offset.reset", "latest");
  await take(holder);
  await put(ENTRIES_PER_SEGMENT - 1);
  await take(holder, 1);
  assert.ok(await say(holder, "renew", 0));
  await put(3);
  await wait(5000);
  for (const machine of machines) {
    const corruption = new DiskCorruption(new SeededRandom("rot"));
    assert.ok(corruption.flipIn(machine, new TextEncoder().encode(holder)));
  }
  leader().kill();
  await wait(3000);
  leader().kill();
  for (const machine of machines) machine.start();
  await wait(5000);
  await assert.rejects(take("b", 1), /queue state/);
  assert.equal((await accept()).length, 1);
  assert.deepEqual(await take("b", 1), [0]);
  for (const machine of machines) machine.kill();
});

Deno.test("A queue is deleted with its topic or by a command, and a recreated queue has no old state", async () => {
  const { ask, call, finish, put, say, take } = await setUp("deletions");
  await put(2);
  assert.deepEqual(await take("a"), [0, 1]);
  assert.ok(await say("a", "accept", 0));
  await call(({ queues }) => queues.delete(QUEUE, { withSettings: true }));
  await assert.rejects(say("a", "accept", 1), /queue q not found in topic t/);
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  assert.deepEqual(await take("b"), [0, 1]);
  assert.ok(await say("b", "accept", 0, 2));
  await call((broker) => broker.deleteTopic("t"));
  assert.deepEqual(await call(({ queues }) => queues.list()), []);
  assert.equal(await ask("REGISTER t"), "OK");
  await put(1);
  assert.deepEqual(await take("c"), [0]);
  finish();
});

Deno.test("No acknowledged message is redelivered after compaction replaces the segment with the latest queue state", async () => {
  const { clock, finish, leader, partition, put, say, take, wait } = await setUp(
    "compacted",
    "cleanup.policy=compact min.cleanable.dirty.ratio=0",
  );
  await put(2);
  assert.deepEqual(await take("a"), [0, 1]);
  assert.ok(await say("a", "accept", 0, 2));
  const { number } = openSegmentOf(partition());
  await put(3 * ENTRIES_PER_SEGMENT);
  const isReplaced = () => partition().segments[0]!.generation > 0;
  await clock.runUntil(isReplaced, { maxMs: STEP_MS_MAX });
  assert.notEqual(partition().queuesSegment, number);
  leader().kill();
  await wait(3000);
  assert.deepEqual(await take("b", 1), [2]);
  finish();
});

Deno.test("A message that is deleted before it is acknowledged counts as lost", async () => {
  const { call, finish, put, report, say, take, wait } = await setUp("trimmed");
  await put(6);
  assert.deepEqual(await take("a", 2), [0, 1]);
  assert.ok(await say("a", "accept", 0));
  await call((broker) => broker.deleteRecords("t", 5));
  await wait(100); // the leader is another node, which applies the change slightly later
  assert.deepEqual(await take("a"), [5]);
  assert.ok(await say("a", "accept", 1));
  assert.equal((await report()).lostTotal, 3);
  finish();
});

Deno.test("Queue metrics name the fault, and redeliveries don't move to the next leader", async () => {
  const { ask, clock, finish, leader, put, say, take, wait } = await setUp("metrics");
  const metric = (name: string, labels = {}) =>
    clock.settle(metricValue(leader().node!.broker, name, labels));
  assert.equal(await ask("REGISTER dlq.t.q"), "OK");
  await put(4);
  await take("a", 3);
  assert.ok(await say("a", "release", 0, 2));
  assert.ok(await say("a", "reject", 2));
  await wait(15_000);
  assert.equal(await metric("walrus_queue_redeliveries_total"), 2);
  assert.equal(await metric("walrus_queue_blocked"), 1);
  assert.equal(await metric("walrus_queue_blocked", { reason: "dead_letters" }), 1);
  leader().kill();
  await wait(3000);
  assert.ok((await take("b")).includes(3));
  assert.ok(await say("b", "release", 3));
  await wait(6000);
  assert.equal(await metric("walrus_queue_redeliveries_total"), 1);
  finish();
});

Deno.test("A dead letter waits until its topic accepts it, and is redriven once", async () => {
  const { ask, call, finish, put, report, say, take, wait } = await setUp("dead letters");
  assert.equal(await ask("REGISTER dlq.t.q"), "OK");
  await put(1);
  await take("a");
  assert.ok(await say("a", "reject", 0));
  await wait(15_000);
  const { deadLettersPending, problem } = await report();
  assert.deepEqual(
    [deadLettersPending, problem],
    [
      1,
      "failed to write dead letters: topic dlq.t.q does not accept dead letters: set errors.deadletterqueue.group.enable=true on it",
    ],
  );
  assert.equal((await call((broker) => broker.listOffsets("dlq.t.q"))).highWatermark, 0);
  assert.equal(await ask("REGISTER dlq.t.q errors.deadletterqueue.group.enable=true"), "OK");
  await wait(6000);
  const redriveMessages = () => call(({ queues }) => queues.redriveMessages(QUEUE));
  assert.deepEqual(await redriveMessages(), { before: 1, redriven: 1, deleted: 0, remaining: 0 });
  assert.deepEqual(await take("b"), [0]);
  assert.ok(await say("b", "accept", 0));
  assert.deepEqual([(await redriveMessages()).redriven, await take("c")], [0, []]);
  finish();
});

Deno.test("Dead letters above the last stable offset are redriven after the transaction ends", async () => {
  const { ask, call, finish, put, say, take, wait } = await setUp("letters behind");
  assert.equal(await ask("REGISTER dlq.t.q errors.deadletterqueue.group.enable=true"), "OK");
  await put(2);
  await take("a");
  const transactions = (broker: Broker) => (broker as ClusterBroker).transactionAdmin;
  const start = { timeoutMs: STEP_MS_MAX, owner: "" };
  const producer = await call((broker) => transactions(broker).init("x", start));
  const batch = producedBatch({ ...producer, sequence: 0, values: ["x"], isTransactional: true });
  const open = { transactionalId: "x", mayAdd: true };
  await call((broker) => broker.openAppends().append("dlq.t.q", batch, open));
  assert.ok(await say("a", "reject", 0, 2));
  await wait(1000);
  const redriveMessages = () => call(({ queues }) => queues.redriveMessages(QUEUE));
  assert.deepEqual(await redriveMessages(), { before: 3, redriven: 0, deleted: 0, remaining: 2 });
  await call((broker) => transactions(broker).end(producer, { isCommit: false, isAwaited: true }));
  assert.deepEqual(
    [await redriveMessages(), await take("b")],
    [{
      before: 4,
      redriven: 2,
      deleted: 0,
      remaining: 0,
    }, [
      0,
      1,
    ]],
  );
  finish();
});

Deno.test("The log does not grow while dead letters are blocked, and delayed messages are delivered afterwards", async () => {
  const { ask, delay, finish, leader, say, take, wait } = await setUp("no letters", "", {
    nodes: 1,
  });
  assert.equal(await ask("REGISTER dlq.t.q"), "OK");
  await delay(1000, 1001, 1002, 1003);
  assert.deepEqual(await take("a"), []);
  await wait(100);
  // Enough messages fail that there is no capacity for the delayed ones when they are due.
  await delay(...Array(WAITING_MAX).fill(0));
  for (let first = 4; first < 4 + WAITING_MAX;) {
    const { length } = await take("a", WAITING_MAX);
    assert.ok(await say("a", "reject", first, first + length));
    first += length;
  }
  await wait(2000);
  const position = () =>
    leader().node!.inspect().segments.leaderSegment("t")!.queues.nextPosition();
  const before = position();
  await wait(15_000);
  assert.equal(position(), before);
  assert.equal(await ask("REGISTER dlq.t.q errors.deadletterqueue.group.enable=true"), "OK");
  assert.deepEqual(await take("b", 100, "q", 20_000), [0, 1, 2, 3]);
  finish();
});

Deno.test("A dead letter whose message was deleted is appended again, for its queue only", async () => {
  const { call, finish, put, report, say, take, wait } = await setUp("deleted and dead");
  await put(2);
  assert.deepEqual([await take("a"), await take("a", 9, "other")], [[0, 1], [0, 1]]);
  assert.ok(await say("a", "reject", 0, 2));
  await wait(1000);
  await call((broker) => broker.deleteRecords("t", 1));
  const redriveMessages = (mayAppend: boolean) =>
    call(({ queues }) => queues.redriveMessages(QUEUE, { mayAppend }));
  await assert.rejects(redriveMessages(false), /requires the write ACL/);
  assert.deepEqual(await redriveMessages(true), {
    before: 2,
    redriven: 2,
    deleted: 0,
    remaining: 0,
  });
  await put(1);
  assert.deepEqual([(await take("b")).sort(), await take("b", 9, "other")], [[1, 2, 3], [3]]);
  assert.equal((await report()).lostTotal, 0);
  finish();
});

Deno.test("Dead letters are also redriven from a previous dead-letter topic, and an oversized one blocks no others", async () => {
  const { ask, call, configure, finish, put, say, take, wait } = await setUp("two topics");
  await put(1, "k".repeat(600));
  await put(2);
  await take("a");
  assert.ok(await say("a", "reject", 0, 2));
  await wait(1000);
  await configure("errors.deadletterqueue.topic.name", "dlq.other");
  assert.ok(await say("a", "reject", 2));
  await wait(1000);
  await call((broker) => broker.deleteRecords("t", 1));
  assert.equal(await ask("REGISTER t max.message.bytes=1000"), "OK");
  await wait(500);
  const result = await call(({ queues }) => queues.redriveMessages(QUEUE));
  assert.deepEqual(result, { before: 1, redriven: 2, deleted: 1, remaining: 0 });
  assert.deepEqual(await take("b"), [1, 2]);
  finish();
});

Deno.test("A queue without workers counts deleted messages, even after a failover", async () => {
  const { call, finish, leader, put, report, wait } = await setUp("unused");
  await put(2);
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  await report();
  await wait(100);
  leader().kill();
  await wait(3000);
  await call((broker) => broker.deleteRecords("t", 2));
  await wait(100);
  assert.equal((await report()).lostTotal, 2);
  finish();
});

Deno.test("Closing a share session releases only the messages that it acquired", async () => {
  const cluster = await setUp("two sessions");
  const { call, clock, configure, finish, put, take, wait } = cluster;
  await configure("share.release.backoff.mode", "off");
  assert.deepEqual(await take("http"), []);
  const { topicId } = (await call((broker) => broker.describeTopic("t")))!;
  const clients = [];
  for (const host of ["n1", "n2"]) {
    await put(1);
    const kafka = await clock.settle(SimKafkaClient.connect(cluster, `to-${host}`, host));
    await clock.settle(kafka.ask("ShareFetch", 2, {
      groupId: "q",
      memberId: "m",
      shareSessionEpoch: 0,
      maxRecords: 10,
      maxWaitMs: 10,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
    }));
    clients.push(kafka);
  }
  clients[0]!.close();
  await wait(500);
  assert.deepEqual(await take("http"), [0]);
  finish();
});

Deno.test("An operator can list, release and dead-letter the oldest pending messages", async () => {
  const { call, delay, finish, leader, list, report, say, take, wait } = await setUp("operator");
  await delay(0, 0, 60_000, 0, 0);
  assert.deepEqual(await take("Ada", 2), [0, 1]);
  const { jobs } = await list();
  assert.deepEqual(jobs.map(({ preview, state, worker }) => `${preview} ${worker ?? state}`), [
    "0 Ada",
    "1 Ada",
    "2 delayed",
    "3 available",
    "4 available",
  ]);
  const decide = (offset: number, action: "release" | "reject") =>
    call(({ queues }) => queues.decide({ ...QUEUE, partition: 0 }, offset, action)).then((
      { outcome },
    ) => outcome === "done");
  assert.ok(await decide(0, "release") && await decide(2, "release") && await decide(3, "reject"));
  assert.deepEqual([await say("Ada", "accept", 0), await say("Ada", "renew", 1)], [false, true]);
  assert.deepEqual([await decide(3, "release"), await decide(5, "reject")], [false, false]);
  leader().kill();
  await wait(3000);
  // The new leader opens a queue on its first use, and only then resumes the dead letters.
  const opened = await report();
  assert.equal(opened.deadLetters + opened.deadLettersPending, 1);
  await wait(3000);
  const { deadLetters, workers } = await report();
  assert.deepEqual([deadLetters, workers], [1, [{ worker: "Ada", acquired: 1 }]]);
  assert.deepEqual(await take("b"), [2, 0, 4], "the listing has left job 4 unread");
  finish();
});

Deno.test("A message that compaction removes counts as acknowledged, regardless of its state", async () => {
  const { call, clock, configure, finish, partition, put, report, say, take, wait } = await setUp(
    "replaced",
    "cleanup.policy=compact min.cleanable.dirty.ratio=0",
  );
  await configure("share.release.backoff.mode", "off");
  await put(3, "key");
  assert.deepEqual(await take("a"), [0, 1, 2]);
  assert.ok(await say("a", "release", 0) && await say("a", "reject", 1));
  await put(6, "key");
  await put(2 * ENTRIES_PER_SEGMENT);
  await clock.runUntil(() => partition().compaction.cleanedBefore > 8, { maxMs: STEP_MS_MAX });
  await call(({ queues }) => queues.redriveMessages(QUEUE));
  assert.deepEqual((await take("b")).sort((a, b) => a - b), [8, 9, 10, 11, 12, 13, 14, 15, 16]);
  assert.ok(await say("a", "reject", 2) && await say("b", "accept", 8, 17));
  await wait(1000);
  // The old value in its dead letter must not overwrite the new value.
  await call((broker) => broker.deleteRecords("t", 8)).catch(() => {});
  assert.equal((await call(({ queues }) => queues.redriveMessages(QUEUE))).deleted, 2);
  assert.deepEqual(await take("c"), []);
  await call(({ queues }) => queues.redriveMessages(QUEUE, { discardsDeleted: true }));
  const { deadLetters, deadLettersPending, lostTotal, partitions, available } = await report();
  assert.deepEqual(
    [available, deadLettersPending, deadLetters, lostTotal, partitions[0]!.end],
    [0, 0, 0, 0, 17],
  );
  finish();
});

Deno.test("The number of queues per topic is limited", async () => {
  const { call, finish } = await setUp("many queues");
  const create = (queue: string) =>
    call(({ queues }) => queues.create({ queue, topic: "t" }, { isShareGroup: false }));
  for (let index = 0; index < TOPIC_QUEUES_MAX; index++) await create(`q${index}`);
  await assert.rejects(create("more"), /t has 50 of at most 50 queues/);
  finish();
});

Deno.test("A share group member and other workers share a queue, and a closed connection ends its attempt", async () => {
  const cluster = await setUp("share group");
  const { call, clock, configure, finish, put, report, take, wait } = cluster;
  await configure("share.release.backoff.mode", "off");
  await put(3);
  assert.deepEqual(await take("http", 1), [0]);
  const { topicId } = (await call((broker) => broker.describeTopic("t")))!;
  const kafka = await clock.settle(SimKafkaClient.connect(cluster, "member", "n2"));
  const fetch = (shareSessionEpoch: number, acknowledgementBatches: object[] = []) =>
    clock.settle(kafka.ask("ShareFetch", 2, {
      groupId: "q",
      memberId: "m",
      shareSessionEpoch,
      maxRecords: 10,
      maxWaitMs: 10,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
    }));
  const answerOf = async (...request: Parameters<typeof fetch>) =>
    (await fetch(...request)).responses[0]!.partitions[0]!;
  const accept = (
    firstOffset: number,
    lastOffset: number,
  ) => [{ firstOffset, lastOffset, acknowledgeTypes: [1] }];
  assert.equal((await fetch(1)).errorCode, ERROR_CODES.SHARE_SESSION_NOT_FOUND);
  assert.deepEqual((await answerOf(0)).acquiredRecords, [{
    firstOffset: 1,
    lastOffset: 2,
    deliveryCount: 1,
  }]);
  assert.equal((await fetch(2)).errorCode, ERROR_CODES.INVALID_SHARE_SESSION_EPOCH);
  assert.equal(
    (await answerOf(1, accept(0, 2))).acknowledgeErrorCode,
    ERROR_CODES.INVALID_RECORD_STATE,
  );
  assert.equal((await answerOf(2, accept(1, 1))).acknowledgeErrorCode, ERROR_CODES.NONE);
  kafka.close();
  await wait(500);
  assert.deepEqual([await take("http"), (await report()).retriedTotal], [[2], 1]);
  finish();
});

const valueAt = (offset: number) => `${offset}`.padEnd(1000, "-");

/** Produces a thousand messages of one kilobyte, in batches of 20. */
async function withLongJobs(seed: string) {
  const cluster = await setUp(seed, "", {
    nodes: 1,
    maxSegmentEntries: 10_000,
    maxSegmentBytes: 16 * MIB,
    storage: { extentBytesMin: 2 * MIB, fileBytesMin: 16 * MIB, zeroAheadBytes: 0 },
  });
  await cluster.configure("share.release.backoff.mode", "off");
  assert.deepEqual(await cluster.take("http"), []);
  for (let first = 0; first < 1000; first += 20) {
    const values = Array.from({ length: 20 }, (_, at) => valueAt(first + at));
    await cluster.call((broker) => broker.openAppends().append("t", producedBatch({ values })));
  }
  return cluster;
}

Deno.test("A buffer that a worker borrows is not reused until it is returned, and at most 16 reads are borrowed", async () => {
  const { call, finish, say, wait } = await withLongJobs("lent memory");
  const releases: (() => void)[] = [];
  const borrow = async (queue: string) => {
    const acquired = await call(({ queues }) =>
      queues.take({
        queue,
        topics: [{ topic: "t", partitions: null }],
        holder: "a",
        worker: "a",
        count: 110,
        bytesMax: () => 1_000_000,
        leaseMs: null,
        isPortable: true,
        waitMs: 0,
        signals: [],
        onBorrowed: (release) => releases.push(release),
      })
    );
    return acquired.find(({ lent }) => lent)?.lent;
  };
  const overwritten = (await borrow("q"))!;
  overwritten.bytes.fill(0);
  assert.ok(await say("a", "release", 0, 110));
  const lent = [(await borrow("q"))!, (await borrow("q"))!];
  await wait(3000); // their remainders are evicted, so other reads need new buffers
  let others = 0;
  while (await borrow(`other${others}`)) others++;
  assert.equal(others + new Set([overwritten, ...lent].map(({ bytes }) => bytes.buffer)).size, 16);
  const messages = lent.flatMap((records) => [...messagesOf(records)]);
  assert.deepEqual(
    [messages.some(({ offset }) => offset === 0), messages.length > 110],
    [true, true],
  );
  for (const { offset, value } of messages) assert.equal(DECODER.decode(value!), valueAt(offset));
  for (const release of releases) release();
  assert.ok(await borrow("again"));
  finish();
});

Deno.test("Members receive each batch once and in order, even if one of them releases its messages", async () => {
  const cluster = await withLongJobs("members");
  const { call, clock, finish } = cluster;
  const { topicId } = (await call((broker) => broker.describeTopic("t")))!;
  const seen: number[] = [];
  const work = async (memberId: string) => {
    const kafka = await SimKafkaClient.connect(cluster, memberId, "n1");
    let acknowledgementBatches: object[] = [];
    for (let shareSessionEpoch = 0;; shareSessionEpoch++) {
      const { responses } = await kafka.ask("ShareFetch", 2, {
        groupId: "q",
        memberId,
        shareSessionEpoch,
        maxRecords: 150,
        maxWaitMs: 10,
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
      });
      const { acquiredRecords = [], records } = responses[0]?.partitions[0] ?? {};
      if (acquiredRecords.length === 0) return kafka.close();
      const values = new Map<number, string>();
      for (const batch of batchesIn(records!)) {
        for (const reader = new BatchReader(batch); reader.next();) {
          const { offset, value } = reader.message(
            reader.header.baseOffset + reader.relativeOffset,
          );
          assert.ok(!values.has(offset), `${offset} is there once`);
          values.set(offset, DECODER.decode(value!));
        }
      }
      acknowledgementBatches = acquiredRecords.map(({ deliveryCount, firstOffset, lastOffset }) => {
        const isReleased = memberId === "a" && deliveryCount === 1;
        for (let offset = firstOffset; offset <= lastOffset; offset++) {
          assert.equal(values.get(offset), valueAt(offset));
          if (!isReleased) seen.push(offset);
        }
        return { firstOffset, lastOffset, acknowledgeTypes: [isReleased ? 2 : 1] };
      });
    }
  };
  await clock.settle(Promise.all(["a", "b", "c"].map(work)));
  assert.deepEqual(seen.sort((a, b) => a - b), Array.from({ length: 1000 }, (_, at) => at));
  finish();
});

Deno.test("Workers process all messages under node and network faults", async () => {
  await using process = new SeedProcess();
  for (const seed of [1, 2]) {
    const { commits = 0 } = await process.mustPass({ seed, scenario: "queues" });
    assert.ok(commits > 20, `${commits} jobs were accepted`);
  }
});

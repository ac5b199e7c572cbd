import assert from "node:assert/strict";
import { partitionName } from "../../../server/metadata/mod.ts";
import { FREE_CLOSES_MAX } from "../../../server/features/queues/mod.ts";
import type { Jobs } from "../../../server/protocols/http/routes/queues.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { STEP_MS_MAX } from "../directed_cluster.ts";
import { connectTo, encodeHttpRequest, sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { QUEUE, setUp } from "./directed.ts";

const PATH = "/v1/topics/t/queues/q";
const LEASE_MS = 1000;

/** Creates a queue with messages in each partition, and its workers. */
async function withJobs(seed: string, { attempts = 5, count = 100, nodes = 1, partitions = 1 }) {
  const shape = { nodes, maxSegmentEntries: 10_000 };
  const cluster = await setUp(seed, `partitions=${partitions}`, shape);
  const { call, clock } = cluster;
  const http = async (line: string, body?: object) => {
    const { host } = cluster.machines.find(({ state }) => state === "up")!;
    const { json, status } = await clock.settle(sendHttp(cluster, { line, body }, host));
    assert.ok(status < 300, JSON.stringify(json));
    return json;
  };
  const add = (partition: number, count: number) => {
    const batch = producedBatch({ values: Array<string>(count).fill("job") });
    return call((broker) => broker.openAppends().append(partitionName("t", partition), batch));
  };
  await http(`PUT ${PATH}`, {
    settings: {
      "share.delivery.count.limit": attempts,
      "share.release.backoff.mode": "off",
      "share.record.lock.duration.ms": LEASE_MS,
    },
  });
  for (let partition = 0; partition < partitions; partition++) {
    await add(partition, count);
  }
  const { topicId } = (await call((broker) => broker.describeTopic("t")))!;
  return {
    ...cluster,
    add,
    http,
    takeJobs: (count = 1000): Promise<Jobs> => http(`POST ${PATH}/acquire?limit=${count}`),
    /** Sends acknowledgements, and returns the distinct result codes. */
    tell: async (action: string, jobs: Jobs["jobs"], more = {}) => {
      const receipts = jobs.map(({ receipt }) => receipt);
      const { results } = await http(`POST ${PATH}/${action}`, { receipts, ...more });
      return [...new Set(results.map(({ code }: { code: string }) => code))].join();
    },
    /** Opens a share session on partition 0. */
    join: async (host = "n1") => {
      const kafka = await clock.settle(SimKafkaClient.connect(cluster, "member", host));
      const session = { groupId: "q", memberId: "m" };
      const topicsWith = (acknowledgementBatches: object[]) => [
        { topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] },
      ];
      let epoch = 0;
      const acknowledge = async (shareSessionEpoch: number, offsets: number[]) => {
        const topics = topicsWith(offsets.map((firstOffset) => (
          { firstOffset, lastOffset: firstOffset, acknowledgeTypes: [1] }
        )));
        const request = { ...session, shareSessionEpoch, topics };
        const { responses } = await clock.settle(kafka.ask("ShareAcknowledge", 2, request));
        return responses[0]?.partitions[0]?.errorCode;
      };
      const fetch = async (maxWaitMs = 10) => {
        const request = { shareSessionEpoch: epoch++, maxRecords: 500, topics: topicsWith([]) };
        const { responses } = await kafka.ask("ShareFetch", 2, {
          ...session,
          ...request,
          maxWaitMs,
        });
        return (responses[0]?.partitions[0]?.acquiredRecords ?? []).flatMap((range) =>
          Array.from({ length: range.lastOffset - range.firstOffset + 1 }, (_, at) => (
            { offset: range.firstOffset + at, attempt: range.deliveryCount }
          ))
        );
      };
      return {
        fetch,
        poll: () => clock.settle(fetch()),
        accept: (offsets: number[]) => acknowledge(epoch++, offsets),
        close: () => acknowledge(-1, []).then(() => kafka.close()),
        hangUp: () => kafka.close(),
      };
    },
  };
}

Deno.test("A message that crashes its HTTP worker is the only one dead-lettered, with partitions on several nodes", async () => {
  const { finish, report, takeJobs, tell, wait } = await withJobs("poison", {
    nodes: 3,
    partitions: 4,
    count: 25,
  });
  const sizes: number[] = [];
  let done = 0;
  while (true) {
    const acquired = await takeJobs();
    if (acquired.jobs.length === 0) break;
    const { isolated, jobs } = acquired;
    assert.equal(isolated, jobs.some(({ attempt }) => attempt === 5));
    assert.ok(!isolated || jobs.length === 1);
    if (jobs.some(({ offset, partition }) => partition === 2 && offset === 10)) {
      sizes.push(jobs.length);
      await wait(2 * LEASE_MS);
    } else if (await tell("accept", jobs) === "done") done += jobs.length;
  }
  assert.deepEqual([done, (await report()).deadTotal, sizes.length], [99, 1, 5]);
  assert.ok([100, 100, 64, 8, 1].every((max, index) => sizes[index]! <= max), `${sizes}`);
  finish();
});

Deno.test("A last delivery attempt is not starved by new messages", async () => {
  const { add, finish, takeJobs, tell } = await withJobs("starved", {
    attempts: 2,
    partitions: 3,
    count: 1,
  });
  const first = (await takeJobs()).jobs;
  await add(0, 1); // so that this partition is polled first
  assert.equal(await tell("release", first.filter(({ partition }) => partition === 1)), "done");
  const attempts: number[] = [];
  for (let round = 0; round < 4; round++) {
    for (const partition of [0, 2]) await add(partition, 1);
    const { jobs } = await takeJobs();
    attempts.push(...jobs.map(({ attempt }) => attempt));
    await tell("accept", jobs);
  }
  assert.ok(attempts.includes(2), `${attempts}`);
  finish();
});

Deno.test("Returning an unprocessed message costs no delivery attempt, even if the return is late or repeated", async () => {
  const { finish, report, takeJobs, tell, wait } = await withJobs("not begun", { attempts: 2 });
  for (let round = 0; round < 10; round++) {
    const { jobs } = await takeJobs();
    assert.deepEqual(jobs.map(({ attempt }) => attempt), Array(100).fill(1));
    if (round % 2 === 1) await wait(2 * LEASE_MS);
    assert.equal(await tell("release", jobs, { started: false }), "done");
    assert.equal(await tell("release", jobs, { started: false }), "done");
  }
  assert.equal((await report()).available, 100);
  finish();
});

Deno.test("A take request whose client disconnects before the response costs no delivery attempt", async () => {
  const cluster = await withJobs("hang-up", { attempts: 1, count: 1, nodes: 3 });
  const { clock, finish, join, leader, machines, report, takeJobs, wait } = cluster;
  const { host } = machines.find((machine) => machine !== leader())!;
  const hangUps = [async () => {
    const connection = await clock.settle(connectTo(cluster, host));
    await clock.settle(connection.write(encodeHttpRequest({ line: `POST ${PATH}/acquire` })));
    return () => connection.close();
  }, async () => {
    const member = await join(host);
    member.fetch(5000).catch(() => {});
    return member.hangUp;
  }];
  for (const begin of hangUps) {
    const slow = leader();
    const hangUp = await begin();
    slow.pause();
    await wait(20);
    hangUp();
    await wait(20);
    slow.resume();
    await wait(2 * LEASE_MS);
    const { deadTotal, available } = await report();
    assert.deepEqual({ deadTotal, available }, { deadTotal: 0, available: 1 });
  }
  assert.equal((await takeJobs()).jobs[0]!.attempt, 1);
  finish();
});

Deno.test("A share consumer that closes gracefully costs no delivery attempt", async () => {
  const { finish, join, report } = await withJobs("closes", { attempts: 1 });
  for (let done = 0; done < 100;) {
    const member = await join();
    for (const goal = done + 10; done < goal;) {
      const jobs = (await member.poll()).slice(0, goal - done);
      assert.ok(jobs.length > 0, `only ${done} jobs were delivered`);
      assert.equal(await member.accept(jobs.map(({ offset }) => offset)), 0);
      done += jobs.length;
    }
    await member.close();
  }
  const { deadTotal, retriedTotal } = await report();
  assert.deepEqual({ deadTotal, retriedTotal }, { deadTotal: 0, retriedTotal: 0 });
  finish();
});

Deno.test("A graceful node shutdown costs its share sessions no delivery attempt", async () => {
  const cluster = await withJobs("node stops", { attempts: 1, nodes: 3 });
  const { clock, configure, finish, join, leader, machines, report } = cluster;
  await configure("share.record.lock.duration.ms", "600000");
  const other = machines.find((machine) => machine !== leader())!;
  assert.equal((await (await join(other.host)).poll()).length, 100);
  other.stop();
  await clock.runUntil(() => other.node === null, { maxMs: STEP_MS_MAX });
  const { deadTotal, available } = await report();
  assert.deepEqual({ deadTotal, available }, { deadTotal: 0, available: 100 });
  finish();
});

Deno.test("A message that keeps closing its share consumer gracefully is the only one dead-lettered", async () => {
  const { finish, join, report } = await withJobs("throws", {});
  let done = 0;
  let closes = 0;
  let member = await join();
  while (true) {
    const jobs = await member.poll();
    if (jobs.length === 0) break;
    if (jobs.some(({ offset }) => offset === 40)) {
      assert.ok(++closes <= FREE_CLOSES_MAX + 5, "it is delivered without end");
      await member.close();
      member = await join();
    } else if (await member.accept(jobs.map(({ offset }) => offset)) === 0) done += jobs.length;
  }
  assert.deepEqual([done, (await report()).deadTotal], [99, 1]);
  finish();
});

Deno.test("A late acknowledgement counts only while the message waits for redelivery", async () => {
  const cluster = await withJobs("late", { count: 1000 });
  const { call, configure, finish, report, takeJobs, tell, wait } = cluster;
  await configure("share.release.backoff.mode", "fixed");
  const { jobs } = await takeJobs();
  await wait(1.2 * LEASE_MS); // this many delayed messages would enter a delay list
  assert.equal(await tell("accept", jobs.slice(4)), "done");
  assert.equal(await tell("renew", [jobs[3]!], { leaseMs: 600_000 }), "done");
  await wait(3000);
  const { jobs: again } = await takeJobs(1);
  assert.deepEqual(again.map(({ attempt, offset }) => [offset, attempt]), [[0, 2]]);
  assert.equal(await tell("accept", [jobs[0]!]), "leaseLost");
  assert.equal(await tell("accept", again), "done");
  assert.equal(await tell("accept", [jobs[0]!]), "leaseLost");
  const forged = { ...jobs[1]!, receipt: jobs[1]!.receipt.replace(/\w+$/, "x".repeat(16)) };
  assert.equal(await tell("accept", [forged]), "leaseLost");
  const { acquired, available } = await report();
  assert.deepEqual({ acquired, available }, { acquired: 1, available: 2 });
  // After a seek, the message must be processed again.
  await call(({ queues }) => queues.reset({ ...QUEUE, partition: 0 }, 0));
  const replayed = (await takeJobs(3)).jobs;
  assert.deepEqual(replayed.map(({ offset }) => offset), [0, 1, 2]);
  assert.equal(await tell("release", replayed, { delayMs: 0 }), "done");
  assert.equal(await tell("accept", [jobs[1]!]), "leaseLost");
  finish();
});

Deno.test("A share consumer's late accept counts", async () => {
  const { finish, join, wait } = await withJobs("late member", { count: 2 });
  const member = await join();
  assert.equal((await member.poll()).length, 2);
  await wait(2 * LEASE_MS);
  assert.equal(await member.accept([0, 1]), 0);
  assert.deepEqual(await member.poll(), []);
  finish();
});

Deno.test("A duplicate acknowledgement gets the original result, and a duplicate accept even after a failover", async () => {
  const cluster = await withJobs("repeated", { count: 4, nodes: 3 });
  const { configure, finish, leader, report, takeJobs, tell, wait } = cluster;
  await configure("share.record.lock.duration.ms", "600000");
  const [accepted, released, rejected, lost] = (await takeJobs()).jobs.map((job) => [job]);
  for (let round = 0; round < 2; round++, await wait(500)) {
    assert.equal(await tell("accept", accepted!), "done");
    assert.equal(await tell("release", released!), "done");
    assert.equal(await tell("reject", rejected!), "done");
  }
  assert.deepEqual([(await report()).retriedTotal, (await report()).deadTotal], [1, 1]);
  await cluster.call(({ queues }) => queues.redriveMessages(QUEUE));
  leader().kill();
  await wait(3000);
  assert.equal(await tell("accept", accepted!), "done");
  assert.equal(await tell("accept", lost!), "leaseLost");
  finish();
});

Deno.test("An accept is not confirmed if its message may be delivered again", async () => {
  const cluster = await withJobs("not finished", { count: 3, nodes: 3 });
  const { configure, finish, leader, say, take, wait } = cluster;
  await configure("share.record.lock.duration.ms", "600000");
  assert.deepEqual(await take("a", 2), [0, 1]);
  assert.equal(await say("a", "accept", 2), false, "it is new");
  assert.ok(await say("a", "reject", 0));
  await wait(500);
  assert.equal(await say("b", "accept", 0), false, "it is a dead letter");
  const first = leader();
  first.kill();
  await wait(3000);
  assert.notEqual(leader(), first);
  assert.equal(await say("a", "accept", 0), false, "it is still a dead letter");
  finish();
});

Deno.test("A duplicate accept counts while the queue has a delay list", async () => {
  const { delay, finish, put, say, take, wait } = await setUp("repeated with a list", "", {
    maxSegmentEntries: 10_000,
  });
  await delay(...Array(300).fill(3_600_000));
  await put(1);
  assert.deepEqual(await take("a"), [300]);
  await wait(500);
  assert.deepEqual([await say("a", "accept", 300), await say("a", "accept", 300)], [true, true]);
  finish();
});

Deno.test("A take request with messages does not wait for a paused leader, whose late messages lose no attempt", async () => {
  const cluster = await withJobs("frozen", { attempts: 1, count: 1, nodes: 3, partitions: 3 });
  const { add, clock, finish, machines, report, takeJobs, tell, wait } = cluster;
  await tell("accept", (await takeJobs()).jobs);
  let leftOut = 0;
  // Each take request starts at a different node.
  for (let round = 0; round < 3; round++) {
    for (const partition of [0, 1, 2]) await add(partition, 1);
    machines[2]!.pause();
    const thaw = clock.after(600, () => machines[2]!.resume());
    const { jobs } = await takeJobs();
    leftOut += 3 - jobs.length;
    assert.equal(await tell("accept", jobs), "done");
    await wait(3 * LEASE_MS);
    thaw.cancel();
    const { deadTotal, available } = await report();
    assert.deepEqual({ deadTotal, available }, { deadTotal: 0, available: 3 - jobs.length });
    await tell("accept", (await takeJobs()).jobs);
  }
  assert.ok(leftOut > 0, "each take has waited for the frozen leader");
  finish();
});

Deno.test("The number of duplicate acknowledgements in a request is bounded", async () => {
  const { finish, join } = await withJobs("many repeated", { count: 2500 });
  const member = await join();
  for (let done = 0; done < 2500;) {
    const offsets = (await member.poll()).map(({ offset }) => offset);
    assert.equal(await member.accept(offsets), 0);
    done += offsets.length;
  }
  const apart = (length: number) => Array.from({ length }, (_, index) => 2 * index);
  assert.equal(await member.accept(apart(1000)), 0);
  assert.equal(await member.accept(apart(1001)), ERROR_CODES.INVALID_RECORD_STATE);
  finish();
});

for (const frozenMs of [3000, 8000]) {
  Deno.test(`A take request whose response is lost between nodes costs no delivery attempt (${frozenMs} ms)`, async () => {
    // With one replica, the paused node remains the leader.
    const cluster = await setUp("lost reply", "", { replicationFactor: 1 });
    const { clock, configure, finish, leader, machines, put, report, say, take, wait } = cluster;
    await configure("share.delivery.count.limit", "1");
    await put(3);
    assert.deepEqual(await take("a", 1), [0]);
    const frozen = leader();
    const { host } = machines.find((machine) => machine !== frozen)!;
    const takeOne = async () => {
      const line = `POST ${PATH}/acquire?leaseMs=20000`;
      return (await clock.settle(sendHttp(cluster, { line }, host))).json.jobs ?? [];
    };
    const delivered = await takeOne();
    frozen.pause();
    clock.after(frozenMs, () => frozen.resume());
    delivered.push(...await takeOne());
    await wait(8000);
    const { deadTotal, acquired, available } = await report();
    assert.deepEqual(
      [deadTotal, acquired, available],
      [0, 1 + delivered.length, 2 - delivered.length],
    );
    assert.ok(await say("a", "accept", 0));
    finish();
  });
}

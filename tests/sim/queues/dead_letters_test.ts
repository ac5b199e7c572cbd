/**
 * Tests the ACLs that dead letters require, and the resources that they use.
 *
 * @module
 */

import assert from "node:assert/strict";
import { MemoryBudget, MemoryPool, NO_QUOTA } from "../../../server/common/mod.ts";
import { ConnectionAppends } from "../../../server/controller/mod.ts";
import { BatchReader } from "../../../server/records/records.ts";
import {
  DEAD_LETTER_COPY_SETTING,
  DEAD_LETTER_TOPIC_SETTING,
} from "../../../server/metadata/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { QUEUE, setUp as setUpQueues } from "./directed.ts";

/** Longer than the backoff after which the status report shows the problem, in milliseconds. */
const PROBLEM_MS = 15_000;
const KEY = new Uint8Array(32);
const CREDENTIAL = {
  mechanism: "SCRAM-SHA-256",
  iterations: 4096,
  salt: KEY,
  storedKey: KEY,
  serverKey: KEY,
} as const;

async function setUp(seed: string) {
  const cluster = await setUpQueues(seed, "", { nodes: 1 });
  const { call, put, report, say, take, wait } = cluster;
  for (const user of ["admin", "eve"]) {
    await call(({ users }) => users.put(user, { credentials: [CREDENTIAL] }));
  }
  const acls = (operation: "read" | "write", name: string) =>
    [{ operation, resource: "topic", name, isPrefix: false }] as const;
  return {
    ...cluster,
    grant: (...acl: Parameters<typeof acls>) =>
      call(({ users }) => users.alterAcls("eve", { add: acls(...acl) })),
    revoke: (...acl: Parameters<typeof acls>) =>
      call(({ users }) => users.alterAcls("eve", { remove: acls(...acl) })),
    /** Configures the dead-letter topic as `user`, or as the cluster's owner if that is `null`. */
    choose: (user: string | null, setting: string, value: string | null) =>
      call(({ queues }) => queues.configure("q", { [setting]: value }, { chooser: user })),
    rejectOne: async () => {
      await put(1);
      const [offset] = await take("a");
      assert.ok(await say("a", "reject", offset!));
    },
    /** Returns the number of dead letters, and the reason why further ones are blocked. */
    outcome: async () => {
      await wait(PROBLEM_MS);
      const { deadLetters, problem } = await report();
      return `${deadLetters} ${problem}`;
    },
  };
}

Deno.test("Dead letters are blocked while the user who configured their topic may not read their source", async () => {
  const { call, choose, configure, finish, grant, outcome, rejectOne, revoke } = await setUp(
    "topic",
  );
  const refused = /^0 .*eve configured dead-letter topic dlq.mine, .* not authorized to read t/;
  await grant("write", "dlq.mine");
  await choose("eve", DEAD_LETTER_TOPIC_SETTING, "dlq.mine");
  await configure("share.delivery.count.limit", "2");
  await rejectOne();
  assert.match(await outcome(), refused);
  await revoke("write", "dlq.mine");
  assert.match(await outcome(), refused);
  await grant("read", "t");
  assert.match(await outcome(), /^0 .*not authorized to write to dlq.mine/);
  assert.equal(await call((broker) => broker.describeTopic("dlq.mine")), null);
  await grant("write", "dlq.mine");
  assert.equal(await outcome(), "1 null");

  await call(({ users }) => users.remove("eve"));
  await rejectOne();
  assert.match(await outcome(), /^1 .*eve configured/);
  await choose(null, DEAD_LETTER_TOPIC_SETTING, "dlq.mine");
  assert.equal(await outcome(), "2 null");
  finish();
});

Deno.test("Dead letters are blocked if copying was enabled by a user who may not read the messages", async () => {
  const { call, choose, finish, outcome, rejectOne } = await setUp("copy");
  const refused = /^0 .*eve configured message copies/;
  await choose(null, DEAD_LETTER_COPY_SETTING, "false");
  await choose("eve", DEAD_LETTER_COPY_SETTING, "true");
  await rejectOne();
  assert.match(await outcome(), refused);
  await choose("eve", DEAD_LETTER_COPY_SETTING, null);
  assert.match(await outcome(), refused);
  assert.deepEqual(await call(({ queues }) => queues.configured()), []);
  await choose(null, DEAD_LETTER_COPY_SETTING, null);
  assert.equal(await outcome(), "1 null");

  // A user who only reverts their own change leaves no restriction behind.
  await choose("eve", DEAD_LETTER_COPY_SETTING, "false");
  await choose("eve", DEAD_LETTER_COPY_SETTING, null);
  await rejectOne();
  assert.equal(await outcome(), "2 null");
  finish();
});

Deno.test("Dead-lettering a batch takes work proportional to its number of messages", async () => {
  const { call, delay, finish, report, take, wait } = await setUpQueues("cost", "", {
    nodes: 1,
  });
  const count = 600;
  await delay(...new Array<number>(count).fill(0));
  const offsets = await take("a", count);
  const { next } = BatchReader.prototype;
  let parsed = 0;
  BatchReader.prototype.next = function () {
    parsed++;
    return next.call(this);
  };
  using _restore = {
    [Symbol.dispose]: () => {
      BatchReader.prototype.next = next;
    },
  };
  // As with receipts, each message becomes a separate run.
  const said = offsets.map((
    first,
  ) => ({ holder: "a", action: "reject", first, end: first + 1, reason: `${first}` } as const));
  await call(({ queues }) =>
    queues.acknowledge({ ...QUEUE, partition: 0 }, said, { isAllOrNothing: true })
  );
  await wait(5000);
  assert.equal((await report()).deadLetters, count);
  assert.ok(parsed >= count && parsed < 10 * count, `${parsed} messages were parsed`);
  finish();
});

/** Returns a batch with one message of the given size, which compresses to a few bytes. */
function compressedBatch(bytes: number): Uint8Array {
  return keyedBatch([{ key: null, value: "x".repeat(bytes) }], { codec: "zstd" });
}

Deno.test("Dead letters of many queues are written within the node's memory limit", async () => {
  const { call, clock, finish, take, wait } = await setUpQueues("memory", "", { nodes: 1 });
  const messageBytes = 900_000;
  const names = Array.from({ length: 6 }, (_, at) => `q${at}`);
  for (const _ of [0, 1]) {
    await call((broker) => broker.openAppends().append("t", compressedBatch(messageBytes)));
  }
  for (const queue of names) while ((await take("a", 1, queue)).length > 0);
  const pool = new MemoryPool(8 * messageBytes, clock);
  const original = MemoryBudget.prototype.pool;
  const { append } = ConnectionAppends.prototype;
  let inFlight = 0;
  let inFlightMax = 0;
  MemoryBudget.prototype.pool = function (share) {
    return share === "deadLetters" ? pool : original.call(this, share);
  };
  ConnectionAppends.prototype.append = function (...args) {
    inFlightMax = Math.max(inFlightMax, ++inFlight);
    return append.apply(this, args).finally(() => inFlight--);
  };
  using _restore = {
    [Symbol.dispose]() {
      MemoryBudget.prototype.pool = original;
      ConnectionAppends.prototype.append = append;
    },
  };
  const said = [{ holder: "a", action: "reject", first: 0, end: 2 } as const];
  await call(({ queues }) =>
    Promise.all(
      names.map((queue) =>
        queues.acknowledge({ queue, topic: "t", partition: 0 }, said, { isAllOrNothing: true })
      ),
    )
  );
  await wait(10_000);
  const reports = await call(({ queues }) =>
    queues.reports(names.map((queue) => ({ queue, topic: "t" })))
  );
  assert.deepEqual(reports.map(({ deadLetters }) => deadLetters), names.map(() => 2));
  assert.deepEqual([inFlightMax, pool.usedBytes], [2, 0]);
  finish();
});

Deno.test("Dead letters count toward the quota of the rejecting user, and do not delay those of other users", async () => {
  const { call, finish, put, report, take, wait } = await setUp("quota");
  await call(({ users }) => users.put("eve", { quota: { ...NO_QUOTA, producerByteRate: 50_000 } }));
  for (let left = 6; left > 0; left--) {
    await call((broker) => broker.openAppends().append("t", compressedBatch(600_000)));
  }
  await put(1);
  while ((await take("a")).length > 0);
  const reject = (owner: string, first: number, end: number) =>
    call(({ queues }) =>
      queues.acknowledge({ ...QUEUE, partition: 0, owner }, [{
        holder: "a",
        action: "reject",
        first,
        end,
      }], { isAllOrNothing: true })
    );
  await reject("eve", 0, 6);
  await wait(3000);
  const { deadLetters, problem } = await report();
  assert.equal(deadLetters, 2);
  assert.match(problem!, /throttled by the quota of user eve/);
  await reject("admin", 6, 7);
  await wait(2000);
  assert.equal((await report()).deadLetters, 3);
  await wait(50_000);
  assert.deepEqual([(await report()).deadLetters, (await report()).problem], [7, null]);
  finish();
});

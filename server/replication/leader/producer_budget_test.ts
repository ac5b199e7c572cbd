import { limitUsage, partValue } from "../../../tests/helpers/metric_value.ts";
import assert from "node:assert/strict";
import { ProducerTable, RETRY_WINDOW_MS } from "../segment/mod.ts";
import { openWriter } from "../../../tests/helpers/replication/mod.ts";
import { ProducerBudget, TABLE_IDLE_MS_MIN } from "./producer_budget.ts";

Deno.test("ProducerBudget evicts the least recently used tables, and only as many as necessary", async () => {
  const { clock } = await openWriter([1]);
  const budget = new ProducerBudget(clock, 400);
  const dropped: number[] = [];
  // Table 1 can't be evicted.
  const owners = [0, 1, 2, 3, 4].map((id) => (
    { topicName: "t", maybeDropTable: () => id !== 1 && dropped.push(id) > 0 }
  ));
  const use = (id: number, memoryBytes = 100) =>
    budget.markUsed(owners[id]!, {
      memoryBytes,
      ids: () => [],
      shortLived: () => null,
      expireEarly: () => {},
    });
  for (const id of [0, 1, 2, 3, 0]) use(id);
  await clock.runFor(TABLE_IDLE_MS_MIN);
  use(4);
  assert.deepEqual([dropped, budget.usedBytes], [[2], 400]);
  // An active table is retained, even above the limit.
  use(4, 1000);
  assert.deepEqual([dropped, budget.usedBytes], [[2, 3, 0], 1100]);
  assert.deepEqual(
    [
      await limitUsage(budget, "partition_producers"),
      await partValue(budget, "walrus_producer_state_evictions_total"),
    ],
    [1000, 3],
  );
});

/** Holds about 1,000 producers with one batch each. */
const POOL_BYTES = 240_000;

/** Creates four tables of one topic and one of another, which can't be evicted. */
async function setUp() {
  const { clock } = await openWriter([1]);
  const budget = new ProducerBudget(clock, POOL_BYTES);
  const owners = ["t", "t", "t", "t", "other"].map((topicName) => ({
    topicName,
    table: new ProducerTable(),
    maybeDropTable: () => false,
  }));
  let offset = 0;
  let lastId = 100;
  /** Returns whether the batch is a duplicate, or "refused". */
  const send = (id: number, { baseSequence = 0, tag = 1, table = id % 4 } = {}) => {
    const owner = owners[table]!;
    const batch = {
      producerId: BigInt(id),
      producerEpoch: 0,
      baseSequence,
      recordCount: 1,
      leaderEpoch: tag,
    };
    try {
      const tryAdmit = (tag: number) => budget.tryAdmit(owner, tag);
      const at = { offset: ++offset, nowMs: clock.nowMs(), tryAdmit };
      return owner.table.accept(batch, at) !== offset;
    } catch (error) {
      assert.match(`${error}`, /node has too many idempotency keys/);
      return "refused";
    } finally {
      owner.table.commit();
      budget.markUsed(owner, owner.table);
    }
  };
  /** Sends each batch with a new producer. Returns the last id. */
  const run = async ({ perSecond, seconds }: { perSecond: number; seconds: number }) => {
    for (let second = 0; second < seconds; second++) {
      for (let i = 0; i < perSecond; i++) send(++lastId);
      await clock.runFor(1000);
    }
    return lastId;
  };
  return { budget, run, send, table: owners[0]!.table };
}

Deno.test("ProducerBudget keeps a producer for each request within the pool", async () => {
  const { budget, run, send } = await setUp();
  const lastId = await run({ perSecond: 1, seconds: 5000 });
  assert.ok(budget.usedBytes < 0.8 * POOL_BYTES, `${budget.usedBytes} bytes`);
  assert.equal(send(lastId - 690), true, "producers that fit are retained");
});

Deno.test("ProducerBudget exceeds the pool to retain producers that may still retry", async () => {
  const { run, send } = await setUp();
  const lastId = await run({ perSecond: 10, seconds: 1000 });
  for (let i = 0; i < 10 * RETRY_WINDOW_MS / 1000; i++) assert.equal(send(lastId - i), true);
});

Deno.test("ProducerBudget bounds a flood, and retains other users, steady producers and open transactions", async () => {
  const { budget, run, send, table } = await setUp();
  send(1, { tag: 2 });
  for (let baseSequence = 0; baseSequence < 5; baseSequence++) send(2, { baseSequence });
  for (const [id, openFrom] of [[4, 0], [8, null]] as const) {
    for (let baseSequence = 0; baseSequence < 5; baseSequence++) send(id, { baseSequence });
    table.recordTransaction(
      { producerId: BigInt(id), producerEpoch: 0, transaction: 1n },
      { openFrom, nowMs: 0 },
    );
  }
  const lastId = await run({ perSecond: 100, seconds: 290 });
  assert.ok(budget.usedBytes < 6.6 * POOL_BYTES, `${budget.usedBytes} bytes`);
  assert.ok(await limitUsage(budget, "short_lived_producers") > 0.9, "check notes it");
  for (let id = 1e6; send(id) === false; id++) assert.ok(id < 1e6 + 10, "only a few are due");
  assert.deepEqual([send(101), send(lastId), send(3, { tag: 2 })], [true, "refused", false]);
  await run({ perSecond: 1, seconds: 100 });
  assert.deepEqual(
    [send(1, { tag: 2 }), send(2), send(4), send(lastId)],
    [true, true, true, false],
  );
  assert.equal(table.transactionOf(8n), null);
});

Deno.test("ProducerBudget slows a flood down in each second, and spares other topics", async () => {
  const { run, send } = await setUp();
  await run({ perSecond: 100, seconds: 60 });
  for (let second = 0, id = 1e6; second < 400; second++) {
    const admitted = Array.from({ length: 100 }, () => send(++id)).filter((each) => each === false);
    assert.ok(admitted.length > 0 || second % 5 === 0, `nothing is admitted in second ${second}`);
    if (second % 10 === 0) assert.equal(send(++id, { table: 4 }), false);
    await run({ perSecond: 0, seconds: 1 });
  }
});

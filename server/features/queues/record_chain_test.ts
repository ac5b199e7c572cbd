import assert from "node:assert/strict";
import fc from "fast-check";
import { joinBytes } from "../../../world/mod.ts";
import { decodeQueues, encodeQueues } from "./queue_record.ts";
import { QueueState } from "./queue_state.ts";
import type { Run } from "./queue_types.ts";
import { CHAIN_RECORDS_MAX, RECORD_OVERHEAD_BYTES, RecordChain } from "./record_chain.ts";

const AT = { nowMs: 0, dateMs: 1_800_000_000_000 };

/** The queues of a partition, and the log of their state records. */
class Log {
  readonly queues = new Map<number, QueueState>();
  /** The last snapshot and the deltas after it. */
  chain: Uint8Array[] = [];
  storedBytes = 0;
  readonly costs = new Map<number, number>();
  readonly #writer = new RecordChain();

  queue(id: number): QueueState {
    if (!this.queues.has(id)) this.queues.set(id, QueueState.at(0));
    return this.queues.get(id)!;
  }

  /** Replaces the runs that overlap the given offsets. `null` only removes them. */
  put(id: number, first: number, fields: Partial<Run> | null): void {
    const { stored } = this.queue(id);
    const end = fields?.end ?? first + 1;
    const runs = stored.runs.filter((run) => run.end <= first || run.first >= end);
    if (fields !== null) runs.push({ ...dueRun(first), ...fields });
    stored.runs = runs.sort((a, b) => a.first - b.first);
  }

  write(mayContinue = this.chain.length > 0): number {
    const { bytes, costs, isSnapshot } = this.#writer.next(this.queues, { at: AT, mayContinue });
    if (isSnapshot) this.chain = [];
    this.chain.push(bytes);
    this.storedBytes += bytes.length + RECORD_OVERHEAD_BYTES;
    for (const [id, cost] of costs) this.costs.set(id, (this.costs.get(id) ?? 0) + cost);
    return bytes.length;
  }
}

function dueRun(first: number): Run {
  return { first, end: first + 1, attempts: 0, dateMs: 0, lease: null, cause: null };
}

function leased(untilMs: number, isPersistent = true): Partial<Run> {
  return {
    lease: { holder: "0123456789abcdef", worker: "", untilMs, isPortable: true, isPersistent },
  };
}

const ID = fc.integer({ min: 1, max: 3 });
const FIELDS = fc.oneof(
  fc.constant(null),
  fc.nat(2).map((attempts): Partial<Run> => ({ attempts })),
  fc.nat(2).map((ms): Partial<Run> => ({ dateMs: AT.dateMs + ms })),
  fc.constantFrom("a", "b").map((cause): Partial<Run> => ({ dateMs: AT.dateMs, cause })),
  fc.tuple(fc.nat(2), fc.boolean()).map(([ms, isPersistent]) => leased(ms, isPersistent)),
);
const STEP = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.tuple(ID, fc.nat(12), fc.integer({ min: 1, max: 2 }), FIELDS).map(
      ([id, first, length, fields]) => (log: Log) =>
        log.put(id, first, fields && { ...fields, end: first + length }),
    ),
  },
  {
    weight: 6,
    arbitrary: fc.constant((log: Log) => {
      log.write();
    }),
  },
  ID.map((id) => (log: Log) => {
    log.queue(id).stored.next++;
  }),
  fc.tuple(ID, fc.nat(2)).map(([id, length]) => (log: Log) => {
    log.queue(id).stored.deadLetterRanges = Array(length).fill({
      topic: "dlq.t",
      from: 3,
      redriven: [4 + length],
      count: length,
    });
  }),
  ID.map((id) => (log: Log) => {
    log.queues.delete(id);
  }),
);

Deno.test("RecordChain's snapshot and deltas decode to the same state as a full snapshot", async () => {
  await fc.assert(fc.property(fc.array(STEP, { minLength: 50, maxLength: 200 }), (steps) => {
    const log = new Log();
    // A large snapshot allows long chains.
    for (let first = 0; first < 40; first++) log.put(9, first, leased(first));
    for (const step of steps) step(log);
    log.write();
    const whole = encodeQueues(log.queues.entries().map(([id, { stored }]) => [id, stored]), AT);
    assert.deepEqual(decodeQueues(joinBytes(log.chain), AT), decodeQueues(whole, AT));
  }));
});

Deno.test("RecordChain writes only changes, bounds its chains, and charges for snapshots", () => {
  const log = new Log();
  for (const id of [1, 2]) {
    log.queue(id).stored.runs = Array.from(
      { length: 1000 },
      (_, first) => ({ ...dueRun(first), ...leased(1) }),
    );
  }
  const snapshotBytes = log.write();
  const idleCost = log.costs.get(2);
  let longRecords = 0;
  for (let step = 0; step < 3 * CHAIN_RECORDS_MAX; step++) {
    log.put(1, step % 1000, leased(2 + step));
    if (log.write() > 64) longRecords++;
    assert.ok(log.chain.length <= CHAIN_RECORDS_MAX);
  }
  assert.ok(snapshotBytes > 50_000);
  assert.equal(longRecords, 3);
  assert.equal(log.costs.get(2), idleCost);
  assert.ok(log.costs.get(1)! + idleCost! >= log.storedBytes - 3 * RECORD_OVERHEAD_BYTES);
});

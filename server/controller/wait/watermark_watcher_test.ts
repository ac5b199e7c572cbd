import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { decodeField } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { PartitionInfo } from "../../metadata/mod.ts";
import { PartitionWaiters } from "../../metadata/partition_waiters.ts";
import { FollowedSegments } from "../routing/followed_segments.ts";
import { type ReadOpenRequest, readOpenRequest, readOpenResponse } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import { REMOTE_POLLS_MAX, type WatermarkWait, WatermarkWatcher } from "./watermark_watcher.ts";
import { NO_TRANSACTIONS } from "../../replication/mod.ts";

const HERE = 1;
const THERE = 2;

/** Node 1, with partitions that it leads and partitions that node 2 leads. */
class Bench {
  readonly clock = new SimClock();
  readonly waiters = new PartitionWaiters(this.clock);
  readonly partitions: Map<string, PartitionInfo> = new Map();
  /** The leader's high watermark. */
  readonly ends: Map<string, number> = new Map();
  isNetworkIsolated = false;
  /** Number of requests waiting on node 2: current and peak. */
  waiting = 0;
  mostWaiting = 0;
  readonly watermarkWatcher: WatermarkWatcher;

  constructor() {
    const routes = {
      nodeId: HERE,
      followed: new FollowedSegments(),
      partitionNow: (partition: string) => this.partitions.get(partition),
      changeOf: (partition: string, timeoutMs: number) => this.waiters.wait(partition, timeoutMs),
      segments: { leaderSegment: (partition: string) => this.#led(partition) },
      peers: {
        call: (_node: number, _method: number, body: Uint8Array) =>
          this.#answer(decodeField(readOpenRequest, body)),
      },
    };
    this.watermarkWatcher = new WatermarkWatcher(fake<Routes>({ ...routes, clock: this.clock }));
  }

  /** A partition with one open segment, its first. */
  make(partition: string, { leader, end }: { leader: number; end: number }): void {
    const segments = [{ number: 1, baseOffset: 0, count: null, leader }];
    this.partitions.set(partition, fake<PartitionInfo>({ name: partition, segments }));
    this.ends.set(partition, end);
  }

  #led(partition: string) {
    const writer = { hasLease: !this.isNetworkIsolated };
    return {
      number: 1,
      readableEndOffset: this.ends.get(partition)!,
      lastStableOffset: Infinity,
      writer,
    };
  }

  async #answer({ partition, waitMs }: ReadOpenRequest): Promise<Uint8Array> {
    if (waitMs > 0) {
      this.waiting++;
      this.mostWaiting = Math.max(this.mostWaiting, this.waiting);
      await new Promise<void>((resolve) => this.clock.after(waitMs, resolve));
      this.waiting--;
    }
    const nothing = { bytes: new Uint8Array(0), count: 0, firstOffset: 0 };
    const response = readOpenResponse.encode({
      highWatermark: this.ends.get(partition)!,
      transactions: NO_TRANSACTIONS,
      ...nothing,
    });
    return response as Uint8Array;
  }
}

function isDone(wait: WatermarkWait): () => boolean {
  let isDone = false;
  wait.done.then(() => isDone = true);
  return () => isDone;
}

Deno.test("WatermarkWatcher.waitForAny() ignores the cached end offset of another segment", async () => {
  const bench = new Bench();
  bench.make("t", { leader: HERE, end: 1000 });
  const old = isDone(bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 1000 }], 30_000));
  await bench.clock.runFor(10);
  bench.make("t", { leader: HERE, end: 0 });
  const fresh = isDone(bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 0 }], 30_000));
  await bench.clock.runFor(10);
  assert.deepEqual([old(), fresh()], [true, false]);
  bench.watermarkWatcher.onNewData("t", 1);
  await bench.clock.runFor(1);
  assert.equal(fresh(), true);
});

Deno.test("WatermarkWatcher wakes all waiters when the leader has no lease", async () => {
  const bench = new Bench();
  bench.make("t", { leader: HERE, end: 5 });
  const done = isDone(bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 5 }], 30_000));
  await bench.clock.runFor(6000);
  assert.equal(done(), false);
  bench.isNetworkIsolated = true;
  await bench.clock.runFor(6000);
  assert.equal(done(), true);
});

Deno.test("WatermarkWatcher.waitForAny() resolves when any partition has new data, even if it is listed twice", async () => {
  const bench = new Bench();
  for (const partition of ["t", "u"]) bench.make(partition, { leader: HERE, end: 5 });
  const targets = [{ partition: "u", offset: 5 }, { partition: "t", offset: 5 }];
  const wait = bench.watermarkWatcher.waitForAny(
    [...targets, { partition: "t", offset: 9 }],
    30_000,
  );
  const done = isDone(wait);
  await bench.clock.runFor(10);
  assert.equal(done(), false);
  bench.watermarkWatcher.onNewData("t", 6);
  await bench.clock.runFor(1);
  assert.equal(done(), true);
  assert.equal(bench.watermarkWatcher.size, 0);
});

Deno.test("WatermarkWatcher detects data that arrived while there were no waiters", async () => {
  const bench = new Bench();
  bench.make("t", { leader: HERE, end: 5 });
  bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 5 }], 30_000).cancel();
  const first = isDone(bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 5 }], 30_000));
  await bench.clock.runFor(10);
  bench.watermarkWatcher.onNewData("t", 6);
  await bench.clock.runFor(10);
  assert.equal(first(), true);
  bench.watermarkWatcher.onNewData("t", 7);
  const [known, awaitNewData] = [6, 7].map((at) =>
    isDone(bench.watermarkWatcher.waitForAny([{ partition: "t", offset: at }], 30_000))
  );
  await bench.clock.runFor(1);
  assert.deepEqual([known!(), awaitNewData!()], [true, false]);
});

Deno.test("WatermarkWatcher wakes a waiter that starts after the leader has lost its lease", async () => {
  const bench = new Bench();
  bench.make("t", { leader: HERE, end: 5 });
  const first = bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 5 }], 30_000);
  await bench.clock.runFor(10);
  first.cancel();
  bench.isNetworkIsolated = true;
  const done = isDone(bench.watermarkWatcher.waitForAny([{ partition: "t", offset: 5 }], 30_000));
  await bench.clock.runFor(10);
  assert.equal(done(), true);
});

Deno.test("WatermarkWatcher limits its pending requests, and polls for the other partitions", async () => {
  const bench = new Bench();
  const waits: (() => boolean)[] = [];
  for (let i = 0; i < REMOTE_POLLS_MAX + 100; i++) {
    bench.make(`t${i}`, { leader: THERE, end: 5 });
    waits.push(
      isDone(bench.watermarkWatcher.waitForAny([{ partition: `t${i}`, offset: 5 }], 30_000)),
    );
  }
  await bench.clock.runFor(4000);
  assert.equal(bench.mostWaiting, REMOTE_POLLS_MAX);
  assert.equal(waits.some((done) => done()), false);
  bench.ends.set(`t${REMOTE_POLLS_MAX + 50}`, 6);
  await bench.clock.runFor(1500);
  assert.equal(waits[REMOTE_POLLS_MAX + 50]!(), true);
  await bench.clock.runFor(10_000);
  assert.equal(bench.mostWaiting, REMOTE_POLLS_MAX);
  bench.watermarkWatcher.close();
});

import assert from "node:assert/strict";
import { SimClock } from "../tests/sim/world/mod.ts";
import { type Lane, Scheduler, SLICE_MS, TURN_MS } from "./scheduler.ts";
import { nextTurn } from "./clock.ts";

/** A clock that advances only through work, and records the work in each turn. */
class WorkClock extends SimClock {
  readonly turnsMs: number[] = [0];
  #workedMs = 0;

  override nowMs(): number {
    return super.nowMs() + this.#workedMs;
  }

  override soon(task: () => void): void {
    super.soon(() => {
      this.turnsMs.push(0);
      task();
    });
  }

  work(durationMs: number): void {
    this.#workedMs += durationMs;
    this.turnsMs[this.turnsMs.length - 1]! += durationMs;
  }

  /** Works for `totalMs` in steps of half a millisecond. */
  async workIn(lane: Lane, totalMs: number, onStep = () => {}): Promise<void> {
    for (let step = 0; step < 2 * totalMs; step++) {
      if (this.scheduler.isTimeUp) await this.scheduler.next(lane);
      this.work(0.5);
      onStep();
    }
  }
}

Deno.test("Scheduler bounds the total work of all lanes in each turn", async () => {
  const clock = new WorkClock();
  const read = async () => {
    await clock.scheduler.admit("read", 1);
    clock.work(0.5);
    clock.scheduler.finish("read", 1);
  };
  await clock.settle(Promise.all([
    ...(["request", "request", "background", "decompress"] as const).map((lane) =>
      clock.workIn(lane, 50)
    ),
    ...Array.from({ length: 100 }, read),
    clock.scheduler.forEach(Array.from({ length: 500 }), () => clock.work(1 / 16)),
  ]));
  assert.ok(Math.max(...clock.turnsMs.slice(1)) <= TURN_MS + 1, `${clock.turnsMs}`);
});

Deno.test("Scheduler gives each lane equal time, regardless of another lane's backlog", async () => {
  const clock = new WorkClock();
  let requestSteps = 0;
  for (let i = 0; i < 100; i++) clock.workIn("request", 1000, () => requestSteps++);
  const seen = clock.workIn("background", 100).then(() => requestSteps);
  assert.ok(await clock.settle(seen) <= 210);
});

Deno.test("Scheduler gives the waiters of a lane equal time", async () => {
  const clock = new WorkClock();
  let steps = 0;
  clock.workIn("request", 1000, () => steps++);
  const seen = await clock.settle(clock.workIn("request", 100).then(() => steps));
  assert.ok(Math.abs(seen - 200) <= 10, `${seen}`);
});

Deno.test("Scheduler lets a short request and a yielding session overtake long requests", async () => {
  const clock = new WorkClock();
  for (let i = 0; i < 100; i++) clock.workIn("request", 1000);
  const turnsFor = (wait: Promise<void>) => {
    const before = clock.turnsMs.length;
    return clock.settle(wait.then(() => clock.turnsMs.length - before));
  };
  assert.equal(await turnsFor(clock.scheduler.nextAfter(1)), 1);
  assert.equal(await turnsFor(clock.scheduler.rest()), 1);
  assert.ok(await turnsFor(clock.scheduler.nextAfter(1000)) >= 100);
});

Deno.test("Scheduler.admit() bounds steps that have not run yet, and preserves their order", async () => {
  const clock = new WorkClock();
  const turnOf: number[] = [];
  await clock.settle(Promise.all(Array.from({ length: 6 }, async (_, step) => {
    await clock.scheduler.admit("receive", TURN_MS / 2);
    turnOf[step] = clock.turnsMs.length;
  })));
  assert.deepEqual(turnOf, [1, 1, 2, 2, 3, 3]);
});

Deno.test("Scheduler pauses a lane that has exceeded its budget, and no other", async () => {
  const clock = new SimClock();
  const { scheduler } = clock;
  scheduler.spend("decompress", 38);
  await clock.settle(scheduler.next("request"));
  assert.deepEqual([clock.nowMs(), scheduler.isSpent("decompress")], [0, true]);
  await clock.settle(scheduler.next("decompress"));
  assert.deepEqual([clock.nowMs(), scheduler.isSpent("decompress")], [30, false]);
});

Deno.test("Scheduler.forEach() yields even if the clock does not advance, and observes changes", async () => {
  const clock = new SimClock();
  const items = new Set(Array.from({ length: 3000 }, (_, i) => i));
  let visited = 0;
  const done = clock.scheduler.forEach(items, () => {
    visited++;
  });
  assert.equal(visited, 1024);
  items.delete(1024);
  await clock.settle(done);
  assert.equal(visited, 2999);
});

Deno.test("Scheduler serves only the urgent lanes during the recovery period after a long step", async () => {
  const clock = new WorkClock();
  const { scheduler } = clock;
  const first = scheduler.next("request").then(() => clock.work(100));
  const second = scheduler.next("background").then(() => clock.nowMs());
  const short = first.then(async () => {
    for (let step = 0; step < 10; step++) await scheduler.next("short");
    return clock.nowMs();
  });
  assert.deepEqual(await clock.settle(Promise.all([short, second])), [100, 105]);
});

Deno.test("Scheduler serves the other lanes even if every turn is long", async () => {
  const clock = new WorkClock();
  const { scheduler } = clock;
  let longTurns = 0;
  const overload = (async () => {
    for (; longTurns < 100; longTurns++) await scheduler.next("short").then(() => clock.work(30));
  })();
  const read = (async () => {
    for (let step = 0; step < 10; step++) await scheduler.next("read");
    return longTurns;
  })();
  const [waitedTurns] = await clock.settle(Promise.all([read, overload]));
  assert.ok(waitedTurns <= 20, `10 steps took ${waitedTurns} turns`);
});

Deno.test("Scheduler.throttle() stops only the allocation-heavy lanes", async () => {
  const clock = new SimClock();
  const { scheduler } = clock;
  scheduler.throttle({ isStopped: true, afterLargeStepMs: 0 });
  const read = scheduler.admit("read", 1)?.then(() => clock.nowMs());
  scheduler.finish("read", 1);
  assert.ok(scheduler.isSpent("decompress"));
  await clock.settle(scheduler.next("request"));
  await clock.runFor(10);
  scheduler.throttle({ isStopped: false, afterLargeStepMs: 0 });
  assert.equal(await clock.settle(Promise.resolve(read)), 10);
});

Deno.test("Scheduler.throttle() pauses a lane only after a large step", async () => {
  const clock = new SimClock();
  const { scheduler } = clock;
  const stoppedLanes = () => {
    scheduler.throttle({ isStopped: false, afterLargeStepMs: 100 });
    return (["decompress", "read"] as const).filter((lane) => scheduler.isSpent(lane));
  };
  assert.deepEqual(stoppedLanes(), []);
  scheduler.reportLargeStep("decompress");
  assert.deepEqual(stoppedLanes(), ["decompress"]);
  await clock.runFor(100);
  assert.deepEqual(stoppedLanes(), []);
});

/** A clock that tells whether live work is ready, as the reactor does. */
class LiveClock extends WorkClock {
  hasLiveWork = false;

  isQuiet(): boolean {
    return !this.hasLiveWork;
  }

  /** Serves a request that needs several turns. Returns its duration. */
  async serve({ turnMs, turns }: { turnMs: number; turns: number }): Promise<number> {
    const startMs = this.nowMs();
    this.hasLiveWork = true;
    for (let turn = 0; turn < turns; turn++) {
      await nextTurn(this);
      this.work(turnMs);
    }
    this.hasLiveWork = false;
    return this.nowMs() - startMs;
  }
}

Deno.test("Scheduler runs all turns of a live request between two slices", async () => {
  const clock = new LiveClock();
  for (const lane of ["read", "send", "decompress"] as const) clock.workIn(lane, 100);
  const served = clock.scheduler.next("background").then(() =>
    clock.serve({ turnMs: 0.05, turns: 8 })
  );
  const durationMs = await clock.settle(served);
  assert.ok(durationMs <= 2 * SLICE_MS.min, `${durationMs} ms`);
});

Deno.test("Scheduler gives bulk work its share if the event loop is never quiet", async () => {
  for (const turnMs of [0.01, 0.3, 1, 3]) {
    const clock = new LiveClock();
    let bulkMs = 0;
    clock.workIn("read", 1000, () => bulkMs += 0.5);
    const share = await clock.settle(
      clock.serve({ turnMs, turns: 100 / turnMs }).then((ms) => bulkMs / ms),
    );
    assert.ok(share >= 0.25 && share <= 0.7, `${share} with turns of ${turnMs} ms`);
  }
});

Deno.test("Scheduler does not charge a slice for the I/O handlers of the next turn", async () => {
  const tasks: (() => void)[] = [];
  let [nowMs, steps] = [0, 0];
  const scheduler = new Scheduler({
    nowMs: () => nowMs,
    after: () => assert.fail("no lane pauses"),
    soon: (task) => tasks.push(task),
    isQuiet: () => false,
    lastTurnEndMs: () => nowMs - 2,
  });
  for (let waiter = 0; waiter < 200; waiter++) scheduler.next("background").then(() => steps++);
  for (let turn = 0; turn < 100; turn++) {
    nowMs += 2;
    for (const task of tasks.splice(0)) await task();
  }
  assert.equal(steps, 100);
});

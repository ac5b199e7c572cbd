import assert from "node:assert/strict";
import { testFlowControl } from "../../../tests/helpers/flow_control.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { Flow } from "./flow.ts";
import { DelayLimit } from "./delay_limit.ts";

const BYTES_PER_MS = 25_000;
const MEASURED_MS = 10_000;

/**
 * Saturates a path with one flow for each size. Returns each flow's part of the capacity, and the
 * longest queue.
 */
async function saturate(
  sizes: readonly number[],
  { fixedMs, hasLight }: { fixedMs: number; hasLight: boolean },
) {
  const clock = new SimClock();
  const control = testFlowControl(clock);
  const window = control.windowOf(1);
  const shares = sizes.map(() => 0);
  let freeAtMs = 0;
  let queueMsMax = 0;
  const send = async (flow: Flow, bytes: number) => {
    const ticket = await window.acquire(flow, { key: "t", lengthBytes: bytes });
    freeAtMs = Math.max(freeAtMs, clock.nowMs()) + bytes / BYTES_PER_MS;
    queueMsMax = Math.max(queueMsMax, freeAtMs - clock.nowMs());
    clock.after(freeAtMs + fixedMs - clock.nowMs(), () => window.release(ticket, true));
  };
  sizes.forEach(async (bytes, at) => {
    for (const flow = new Flow();; shares[at]! += bytes / BYTES_PER_MS / MEASURED_MS) {
      await send(flow, bytes);
    }
  });
  (async () => {
    for (const flow = new Flow(); hasLight; await sleep(clock, 50)) await send(flow, 100);
  })();
  await clock.runFor(5000);
  shares.fill(0);
  queueMsMax = 0;
  await clock.runFor(MEASURED_MS);
  return { queueMsMax, saturatedMs: control.saturatedMs, shares };
}

for (const fixedMs of [1, 30, 120]) {
  for (const hasLight of [false, true]) {
    Deno.test(`AppendWindow fills a path of ${fixedMs} ms evenly, ${hasLight ? "with" : "without"} a light flow`, async () => {
      const { queueMsMax, saturatedMs, shares } = await saturate([100_000, 100_000, 200_000], {
        fixedMs,
        hasLight,
      });
      assert.ok(shares.reduce((sum, share) => sum + share) > 0.97, `${shares}`);
      assert.ok(Math.min(...shares) > 0.25, `${shares}`);
      assert.ok(queueMsMax < (hasLight ? 130 : 280), `${queueMsMax} ms`);
      assert.ok(saturatedMs > MEASURED_MS);
    });
  }
}

Deno.test("AppendWindow admits a light append while it is full, and forgets a cancelled one", () => {
  const window = testFlowControl().windowOf(1);
  const [first, cancelled, next, light] = [5e6, 1e6, 1e6, 100].map((bytes) =>
    window.request(new Flow(), { key: "t", lengthBytes: bytes })
  );
  const admitted = () =>
    [first, cancelled, next, light].map((ticket) => ticket!.state.name !== "waiting");
  assert.deepEqual(admitted(), [true, false, false, true]);
  window.release(cancelled!, false);
  assert.equal(cancelled!.flow.admitted, null);
  window.release(first!, false);
  assert.deepEqual(admitted(), [true, false, true, true]);
});

Deno.test("AppendWindow gives small appends the same share as large ones", async () => {
  const { shares } = await saturate([4000, 100_000, 1e6], { fixedMs: 1, hasLight: false });
  assert.ok(Math.min(...shares) > 0.3, `${shares}`);
});

Deno.test("AppendWindow keeps a flow light after slow commits of a quiet node", async () => {
  const clock = new SimClock();
  const window = testFlowControl(clock).windowOf(1);
  const request = (lengthBytes: number) => window.request(new Flow(), { key: "t", lengthBytes });
  for (let i = 1; i <= 400; i++) {
    const ticket = request(100);
    await clock.runFor(i % 20 === 0 ? 150 : 1);
    window.release(ticket, true);
  }
  for (let i = 0; i < 4; i++) request(1e6);
  assert.equal(request(16_000).state.name, "light");
});

Deno.test("DelayLimit reaches the strict target after a slow first flight", () => {
  let nowMs = 0;
  const limit = new DelayLimit({ clock: { nowMs: () => nowMs }, store: { appendedBytes: 0 } });
  limit.isStrict = true;
  const first = limit.begin(100_000);
  nowMs = 500;
  limit.end(first, true);
  // A FIFO disk of 25 MB/s without a fixed delay, for a minute. Every tenth flight is small.
  const flights = [];
  let bytes = 0;
  let count = 0;
  let delayMs = 0;
  while (nowMs < 60_000) {
    while (bytes < limit.limitBytes) {
      const lengthBytes = ++count % 10 === 0 ? 100 : 100_000;
      flights.push(limit.begin(lengthBytes));
      bytes += lengthBytes;
    }
    const flight = flights.shift()!;
    nowMs += flight.lengthBytes / 25_000;
    bytes -= flight.lengthBytes;
    limit.onBlocked();
    delayMs = limit.end(flight, true);
  }
  assert.ok(delayMs < 150, `the standing queue is ${delayMs} ms`);
});

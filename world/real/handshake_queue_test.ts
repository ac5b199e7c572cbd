import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { sleep } from "../clock.ts";
import type { Connection } from "../network.ts";
import { HandshakeQueue } from "./handshake_queue.ts";

Deno.test("HandshakeQueue.run() runs one handshake at a time, newest first from the least busy host", async () => {
  const clock = new SimClock();
  const queue = new HandshakeQueue(clock);
  const order: string[] = [];
  let running = 0;
  const connections = ["a:1", "a:2", "a:3", "b:4", "a:5"].map((remote) =>
    ({ remote }) as Connection
  );
  const runs = connections.map((connection) =>
    queue.run(connection, async () => {
      assert.equal(running++, 0);
      await sleep(clock, 2);
      running--;
      order.push(connection.remote);
    })
  );
  queue.leave(connections[2]!);
  assert.deepEqual(await clock.settle(Promise.all(runs)), [true, true, false, true, true]);
  assert.deepEqual(order, ["a:1", "b:4", "a:5", "a:2"]);
  queue.leave(connections[2]!);
});

Deno.test("HandshakeQueue.run() runs a bounded number of handshakes together if timers are late", async () => {
  for (const [lateMs, expected] of [[0, 1], [5, 3], [1000, 8]] as const) {
    const clock = new SimClock();
    const queue = new HandshakeQueue({
      nowMs: () => clock.nowMs(),
      after: (delayMs, task) => clock.after(delayMs + lateMs, task),
    });
    const counts: number[] = [];
    let running = 0;
    const perform = async () => {
      counts.push(++running);
      await sleep(clock, 1 + counts.length % 3);
      running--;
    };
    const runs = Array.from(
      { length: 40 },
      () => queue.run({ remote: "a:1" } as Connection, perform),
    );
    await clock.settle(Promise.all(runs));
    assert.equal(Math.max(...counts), expected);
  }
});

Deno.test("HandshakeQueue.run() continues after a handshake fails or stalls", async () => {
  const queue = new HandshakeQueue();
  const failing = queue.run({ remote: "a:1" } as Connection, () => Promise.reject(new Error("no")));
  const waiting = Promise.withResolvers<void>();
  const slow = queue.run({ remote: "b:1" } as Connection, () => waiting.promise);
  await assert.rejects(failing, /no/);
  assert.equal(await queue.run({ remote: "c:1" } as Connection, () => Promise.resolve()), true);
  waiting.resolve();
  assert.equal(await slow, true);
});

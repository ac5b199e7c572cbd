import assert from "node:assert/strict";
import type { Connection } from "../network.ts";
import { HandshakeQueue } from "./handshake_queue.ts";

Deno.test("HandshakeQueue.run() runs one handshake at a time, newest first from the least busy host", async () => {
  const queue = new HandshakeQueue();
  const order: string[] = [];
  let running = 0;
  const connections = ["a:1", "a:2", "a:3", "b:4", "a:5"].map((remote) =>
    ({ remote }) as Connection
  );
  const runs = connections.map((connection) =>
    queue.run(connection, async () => {
      assert.equal(running++, 0);
      await new Promise((resolve) => setTimeout(resolve, 2));
      running--;
      order.push(connection.remote);
    })
  );
  queue.leave(connections[2]!);
  assert.deepEqual(await Promise.all(runs), [true, true, false, true, true]);
  assert.deepEqual(order, ["a:1", "b:4", "a:5", "a:2"]);
  queue.leave(connections[2]!);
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

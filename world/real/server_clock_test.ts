import assert from "node:assert/strict";
import { ServerClock } from "./server_clock.ts";

/** Work per event loop iteration, in milliseconds. */
const WORK_MS = 1;
/** A busy runtime polls for I/O once per this number of iterations. */
const ROUNDS_UNTIL_LOOK = 61;
const READS = 10;

Deno.test("ServerClock.soon() runs tasks after pending I/O, even under load", async () => {
  const clock = new ServerClock();
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const client = await Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port });
  const server = await listener.accept();
  let rounds = 0;
  let isOver = false;
  const working = (async () => {
    for (; !isOver; rounds++) {
      for (const endMs = clock.nowMs() + WORK_MS; clock.nowMs() < endMs;) { /* busy */ }
      await new Promise<void>((resolve) => clock.soon(resolve));
    }
  })();
  for (let i = 0; i < READS; i++) {
    const read = server.read(new Uint8Array(1));
    await client.write(new Uint8Array(1));
    await read;
  }
  isOver = true;
  await working;
  assert.ok(rounds < READS * ROUNDS_UNTIL_LOOK / 4, `${rounds} rounds for ${READS} reads`);
  for (const one of [listener, client, server]) one.close();
});

Deno.test("ServerClock.soon() runs tasks even if a firewall drops loopback traffic", async () => {
  const clock = new ServerClock(() => new Promise(() => {}));
  for (let round = 0; round < 100; round++) {
    for (const endMs = clock.nowMs() + WORK_MS; clock.nowMs() < endMs;) { /* busy */ }
    await new Promise<void>((resolve) => clock.soon(resolve));
  }
});

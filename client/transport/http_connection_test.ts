import assert from "node:assert/strict";
import { SeededRandom, SimClock, SimNetwork } from "../../tests/sim/world/mod.ts";
import { type Clock, sleep } from "../../world/clock.ts";
import { HttpConnection } from "./http_connection.ts";

const OK = "HTTP/1.1 200 OK\r\n";
const TIMEOUT_MS = 1000;

/**
 * A connection whose peer the test controls. `timerDelayMs` delays its timers, as in a blocked
 * process.
 */
async function connected(timerDelayMs = 0) {
  const clock = new SimClock();
  const network = new SimNetwork(clock, new SeededRandom("http"));
  const address = { host: "node", port: 1 };
  const listener = await network.host("node").listen(address);
  const [near, far] = await clock.settle(
    Promise.all([network.host("client").connect(address, { timeoutMs: 1000 }), listener.accept()]),
  );
  const lateClock: Clock = {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    scheduler: clock.scheduler,
    soon: (task) => clock.soon(task),
    after: (delayMs, task) => clock.after(delayMs + timerDelayMs, task),
  };
  const connection = new HttpConnection(near, lateClock);
  /** Sends the response one byte at a time, with a delay before each byte. */
  const exchange = async (response: string, { firstMs = 10, pauseMs = 1 } = {}) => {
    const respond = async () => {
      await sleep(clock, firstMs);
      for (const byte of new TextEncoder().encode(response)) {
        await sleep(clock, pauseMs);
        await far!.write(Uint8Array.of(byte));
      }
    };
    respond().catch(() => {});
    const exchanged = connection.exchange([Uint8Array.of(1)], { timeoutMs: TIMEOUT_MS });
    const got = await clock.settle(exchanged);
    return got && { status: got.status, text: new TextDecoder().decode(got.body) };
  };
  return { clock, connection, exchange, far: far! };
}

Deno.test("HttpConnection reads consecutive responses, with each kind of framing", async () => {
  const { connection, exchange } = await connected();
  const responses = [
    `${OK}Content-Length: 4\r\n\r\ngrö`,
    `${OK}transfer-encoding: chunked\r\n\r\n1;a=b\r\ng\r\n3\r\nrö\r\n0\r\nTrailer: x\r\n\r\n`,
    `HTTP/1.1 100 Continue\r\n\r\n${OK}Transfer-Encoding: chunked\r\n\r\n4\r\ngrö\r\n0\r\n\r\n`,
  ];
  for (const text of responses) {
    assert.deepEqual(await exchange(text), { status: 200, text: "grö" });
  }
  assert.deepEqual(await exchange("HTTP/1.1 204 No Content\r\n\r\n"), { status: 204, text: "" });
  assert.ok(connection.isOpen);
  await exchange(`${OK}Connection: close\r\nContent-Length: 0\r\n\r\n`);
  assert.ok(!connection.isOpen);
});

Deno.test("HttpConnection closes after a response that is incomplete or malformed", async () => {
  const responses = [
    `${OK}Content-Length: 4\r\n\r\n123`,
    `${OK}Content-Length: 999999999999\r\n\r\n`,
    `${OK}Transfer-Encoding: chunked\r\n\r\nx\r\n`,
    `${OK}\r\n12`,
    "SSH-2.0\r\n\r\n",
  ];
  for (const response of responses) {
    const { connection, exchange } = await connected();
    assert.deepEqual([await exchange(response), connection.isOpen], [null, false]);
  }
});

Deno.test("HttpConnection detects that the node closed an idle connection", async () => {
  const { clock, connection, exchange, far } = await connected();
  await exchange(`${OK}Content-Length: 0\r\n\r\n`);
  far.close();
  await clock.runUntil(() => !connection.isOpen, { maxMs: 1000 });
});

Deno.test("HttpConnection doesn't time out while bytes arrive, or after the process was blocked", async () => {
  const response = `${OK}Content-Length: 1\r\n\r\n1`;
  const expected = { status: 200, text: "1" };
  const slow = await connected();
  assert.deepEqual(await slow.exchange(response, { pauseMs: TIMEOUT_MS / 2 }), expected);
  const blocked = await connected(5000);
  assert.deepEqual(await blocked.exchange(response, { firstMs: TIMEOUT_MS + 5010 }), expected);
});

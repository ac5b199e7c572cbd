import assert from "node:assert/strict";
import fc from "fast-check";
import { concatBytes } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { MemoryPool } from "../../common/mod.ts";
import { ClientConnection } from "../mod.ts";
import { lengthOf } from "./codec/mod.ts";
import { ResponseBuffers } from "./response_buffers.ts";
import { ResponseSender } from "./response_sender.ts";

/** Records all writes. */
function fakeConnection() {
  const written: string[] = [];
  const write = (bytes: Uint8Array) => {
    written.push(new TextDecoder().decode(bytes));
    return Promise.resolve();
  };
  const connection = { remote: "test:1", read: () => Promise.resolve(null), write, close() {} };
  return { connection: new ClientConnection(connection), written };
}

const bytesOf = (text: string) => [new TextEncoder().encode(text)];

Deno.test("ResponseSender coalesces responses that become ready in one event loop turn", async () => {
  const { connection, written } = fakeConnection();
  const sender = new ResponseSender(connection, new RealClock());
  const [first, second] = [sender.reserve(), sender.reserve()];
  first(bytesOf("a"));
  for (let i = 0; i < 20; i++) await undefined; // simulates handling another request
  second(bytesOf("b"));
  await sender.send();
  assert.deepEqual(written, ["ab"]);
});

Deno.test("ResponseSender writes a response with isPrompt before the event loop turn ends", async () => {
  const { connection, written } = fakeConnection();
  const sender = new ResponseSender(connection, new RealClock());
  const [first, second] = [sender.reserve(true), sender.reserve()];
  first(bytesOf("a"));
  for (let i = 0; i < 20; i++) await undefined;
  second(bytesOf("b"));
  await sender.send();
  assert.deepEqual(written, ["a", "b"]);
});

Deno.test("ResponseSender preserves request order", async () => {
  const { connection, written } = fakeConnection();
  const sender = new ResponseSender(connection, new RealClock());
  const [first, second] = [sender.reserve(), sender.reserve()];
  second(bytesOf("b"));
  await sender.send();
  assert.deepEqual(written, []);
  first(bytesOf("a"));
  await sender.send();
  assert.deepEqual(written, ["ab"]);
});

Deno.test("ResponseSender sends a response that becomes ready while the previous write completes", async () => {
  for (let delay = 0; delay < 10; delay++) {
    const { connection, written } = fakeConnection();
    const sender = new ResponseSender(connection, new RealClock());
    const [first, second] = [sender.reserve(), sender.reserve()];
    const buffers = new ResponseBuffers();
    first(bytesOf("a"), buffers);
    buffers.add(async () => {
      for (let i = 0; i < delay; i++) await undefined;
      second(bytesOf("b"));
    });
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    assert.equal(written.join(""), "ab", `after ${delay} microtasks`);
  }
});

Deno.test("ResponseSender writes exactly the remainder after a partial send", async () => {
  const anyLength = fc.constantFrom(0, 1, 4, 5000, 40_000, 100_000);
  const anyLengths = fc.array(anyLength, { minLength: 1 });
  await fc.assert(fc.property(anyLengths, anyLengths, async (lengths, taken) => {
    const texts = lengths.map((length, index) => `${index}abcdef`.repeat(length).slice(0, length));
    const { connection, written } = fakeConnection();
    connection.sendParts = (parts) => {
      const bytes = concatBytes(parts).subarray(0, taken.shift() ?? 0);
      written.push(new TextDecoder().decode(bytes));
      return bytes.length;
    };
    const sender = new ResponseSender(connection, new RealClock());
    sender.reserve()(texts.flatMap(bytesOf));
    await sender.send();
    assert.ok(written.join("") === texts.join(""));
  }));
});

Deno.test("ResponseSender retries the vectored send when the socket buffer has space", async () => {
  const { connection, written } = fakeConnection();
  connection.sendParts = (parts) => written.length === 0 ? 0 : lengthOf(parts);
  const sender = new ResponseSender(connection, new RealClock());
  sender.reserve()(["a", "b", "c"].flatMap((letter) => bytesOf(letter.repeat(60_000))));
  await sender.send();
  assert.equal(written.length, 1);
});

Deno.test("ResponseSender releases each buffer of a large response as soon as it is sent, and no earlier", async () => {
  const { connection } = fakeConnection();
  const clock = new RealClock();
  const pool = new MemoryPool(1e7, clock);
  const sender = new ResponseSender(connection, clock);
  const buffers = new ResponseBuffers();
  const slices = [1, 2, 3].map((value) => new Uint8Array(1e6).fill(value));
  const seen: number[][] = [];
  for (const slice of slices) buffers.add(() => slice.fill(0), slice.buffer);
  buffers.reservation = pool.charge(3e6, { owner: null });
  connection.write = () => {
    seen.push([pool.usedBytes, sender.bufferedBytes, ...slices.map(([first]) => first!)]);
    return Promise.resolve();
  };
  sender.reserve()(slices, buffers);
  await sender.send();
  const stages = [[3e6, 3e6, 1, 2, 3], [2e6, 2e6, 0, 2, 3], [1e6, 1e6, 0, 0, 3]];
  assert.deepEqual(seen, stages.flatMap((stage) => Array(4).fill(stage)), "four writes per slice");
  assert.deepEqual([pool.usedBytes, sender.bufferedBytes], [0, 0]);
});

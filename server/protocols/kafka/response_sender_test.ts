import assert from "node:assert/strict";
import fc from "fast-check";
import { concatBytes } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { ClientConnection } from "../mod.ts";
import { lengthOf } from "./codec/mod.ts";
import { ResponseSender } from "./response_sender.ts";

/** Remembers what was written. */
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

Deno.test("ResponseSender writes responses together that become ready in one turn", async () => {
  const { connection, written } = fakeConnection();
  const sender = new ResponseSender(connection, new RealClock());
  const [first, second] = [sender.reserve(), sender.reserve()];
  first(bytesOf("a"));
  for (let i = 0; i < 20; i++) await undefined; // as long as handling another request may take
  second(bytesOf("b"));
  await sender.send();
  assert.deepEqual(written, ["ab"]);
});

Deno.test("ResponseSender writes a prompt response before the turn ends", async () => {
  const { connection, written } = fakeConnection();
  const sender = new ResponseSender(connection, new RealClock());
  const [first, second] = [sender.reserve(true), sender.reserve()];
  first(bytesOf("a"));
  for (let i = 0; i < 20; i++) await undefined;
  second(bytesOf("b"));
  await sender.send();
  assert.deepEqual(written, ["a", "b"]);
});

Deno.test("ResponseSender keeps the order of the requests", async () => {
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

Deno.test("ResponseSender sends a response that becomes ready while the one before ends", async () => {
  for (let delay = 0; delay < 10; delay++) {
    const { connection, written } = fakeConnection();
    const sender = new ResponseSender(connection, new RealClock());
    const [first, second] = [sender.reserve(), sender.reserve()];
    first(bytesOf("a"), async () => {
      for (let i = 0; i < delay; i++) await undefined;
      second(bytesOf("b"));
    });
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    assert.equal(written.join(""), "ab", `after ${delay} microtasks`);
  }
});

Deno.test("ResponseSender writes exactly the rest of what the system takes at once", async () => {
  const anyLength = fc.constantFrom(0, 1, 4, 5000, 40_000, 100_000);
  const anyLengths = fc.array(anyLength, { minLength: 1 });
  await fc.assert(fc.asyncProperty(anyLengths, anyLengths, async (lengths, taken) => {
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

Deno.test("ResponseSender offers all parts again when the system has room", async () => {
  const { connection, written } = fakeConnection();
  connection.sendParts = (parts) => written.length === 0 ? 0 : lengthOf(parts);
  const sender = new ResponseSender(connection, new RealClock());
  sender.reserve()(["a", "b", "c"].flatMap((letter) => bytesOf(letter.repeat(60_000))));
  await sender.send();
  assert.equal(written.length, 1);
});

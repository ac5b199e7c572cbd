import assert from "node:assert/strict";
import { RealClock } from "../../../world/real/mod.ts";
import { ClientConnection } from "../mod.ts";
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

Deno.test("ResponseSender writes exactly the rest of what the system has taken at once", async () => {
  const texts = ["head", "0123456789".repeat(10_000), "tail"], all = texts.join("");
  for (const taken of [0, 2, 4, 7, all.length - 4, all.length - 1, all.length]) {
    const { connection, written } = fakeConnection();
    connection.sendParts = () => taken;
    const sender = new ResponseSender(connection, new RealClock());
    sender.reserve()(texts.flatMap(bytesOf));
    await sender.send();
    assert.ok(written.join("") === all.slice(taken), `after ${taken} bytes`);
  }
});

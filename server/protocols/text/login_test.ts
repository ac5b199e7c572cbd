import assert from "node:assert/strict";
import { FrameWriter } from "../../../wire/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { RealRandom } from "../../../world/real/mod.ts";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import { unavailableBroker } from "../../broker/mod.ts";
import { LoginThrottle, Passwords } from "../../common/mod.ts";
import { UserTable } from "../../metadata/mod.ts";
import { type Access, AccessControl } from "../../auth/mod.ts";
import { ClientConnection } from "../mod.ts";
import { logIn } from "./login.ts";
import { FakeConnection } from "../../../tests/helpers/text/mod.ts";

const NEEDED = "ERR password required: send AUTH <password> first";
const LONG_BYTES = 100_000;

interface Stranger {
  client: FakeConnection;
  connection: ClientConnection;
  access: Access;
  clock: SimClock;
  loginThrottle: LoginThrottle;
  /** Whether the listener was notified that the client authenticated. */
  isLoggedIn: boolean;
}

function stranger(): Stranger {
  const clock = new SimClock();
  const client = new FakeConnection();
  const passwords = new Passwords(["sesame"]);
  const loginThrottle = new LoginThrottle({
    clock,
    logger: silentLogger,
    random: new SeededRandom(1),
  });
  const state = { client, clock, loginThrottle, isLoggedIn: false };
  const control = new AccessControl({
    broker: () => unavailableBroker("not needed"),
    users: () => new UserTable(),
    publicAcls: () => [],
    hasLogins: () => false,
    sessions: { state: () => assert.fail("no cookie"), end: () => assert.fail("no cookie") },
    clock,
    logger: silentLogger,
    areUsersKnown: () => true,
    mayHaveUsers: () => false,
    passwords,
    loginThrottle,
    random: new RealRandom(),
  });
  const access = control.open(client, () => {
    state.isLoggedIn = true;
  });
  return Object.assign(state, { access, connection: new ClientConnection(client) });
}

function framesOf(...contents: (string | Uint8Array)[]): Uint8Array {
  const writer = new FrameWriter();
  for (const content of contents) {
    writer.addFrame(typeof content === "string" ? new TextEncoder().encode(content) : content);
  }
  return writer.bytes.slice();
}

/** Returns all input that remains after the login. */
async function readAll({ access, connection }: Stranger): Promise<Uint8Array> {
  const all: number[] = [];
  const space = new Uint8Array(50);
  assert.ok(await logIn(connection, access));
  for (;;) {
    const count = await connection.read(space);
    if (count === null) return Uint8Array.from(all);
    all.push(...space.subarray(0, count));
  }
}

Deno.test("logIn() preserves the input after AUTH, regardless of how it is split", async () => {
  const behind = framesOf("PUT logs hello", new Uint8Array(2000).fill(7), "GET logs");
  const sent = new Uint8Array([...framesOf("AUTH sesame"), ...behind]);
  for (const cutBytes of [1, 7, 15, 16, 100, sent.length]) {
    const node = stranger();
    const { client } = node;
    for (let at = 0; at < sent.length; at += cutBytes) client.send(sent.slice(at, at + cutBytes));
    client.endOfStream();
    assert.deepEqual(await readAll(node), behind, `cut each ${cutBytes} bytes`);
    assert.deepEqual(client.responses, ["OK"]);
  }
});

Deno.test("logIn() responds with an error to each request before AUTH, regardless of its size", async () => {
  const node = stranger();
  const { client } = node;
  const long = new Uint8Array(LONG_BYTES).fill(0x41);
  const sent = framesOf("METRICS", long, "", "AUTH", "PUT logs AUTH sesame", "auth sesame");
  for (let at = 0; at < sent.length; at += 1000) client.send(sent.slice(at, at + 1000));
  client.requests("AUTH sesame", "GET logs");
  client.endOfStream();
  assert.deepEqual(await readAll(node), framesOf("GET logs"));
  assert.deepEqual(client.responses, [...Array.from({ length: 6 }, () => NEEDED), "OK"]);
});

Deno.test("logIn() returns false after an invalid password", async () => {
  for (const text of ["open", "sesame ", "sesamE", "x".repeat(300)]) {
    const { access, client, connection, loginThrottle } = stranger();
    client.requests(`AUTH ${text}`, "AUTH sesame", "GET logs");
    assert.equal(await logIn(connection, access), false);
    assert.equal(loginThrottle.count, 1);
    assert.deepEqual(client.responses, [
      "ERR invalid username or password: closing the connection",
    ]);
  }
});

Deno.test("logIn() notifies the listener only after the client has authenticated", async () => {
  const right = stranger();
  right.client.requests("METRICS");
  const reading = logIn(right.connection, right.access);
  await right.clock.runFor(1);
  assert.ok(!right.isLoggedIn);
  right.client.requests("AUTH sesame", "METRICS");
  await reading;
  assert.ok(right.isLoggedIn);
});

Deno.test("logIn() throttles a host after failed logins, before it checks the next password", async () => {
  const node = stranger();
  const { client, clock, loginThrottle } = node;
  for (let guess = 0; guess < 20; guess++) loginThrottle.recordFailure(client);
  client.requests("AUTH sesame", "GET logs");
  client.endOfStream();
  const reading = readAll(node);
  await clock.runFor(900);
  assert.deepEqual(client.responses, []);
  assert.deepEqual(await clock.settle(reading), framesOf("GET logs"));
});

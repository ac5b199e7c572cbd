import { Scheduler } from "../../../world/mod.ts";
import assert from "node:assert/strict";
import { RequestWriter } from "../../../wire/mod.ts";
import { batchOf, DiskFullError } from "../../../storage/mod.ts";
import { type Broker, unavailableBroker } from "../../broker/mod.ts";
import type { BatchWaiter, DataWait, FetchedMessages } from "../../controller/mod.ts";
import { ClientConnection, type SessionBudgets } from "../mod.ts";
import { ClientSession } from "./client_session.ts";
import { FakeConnection, FrozenClock, sessionOptions } from "../../../tests/helpers/text/mod.ts";

/** A fake broker with the topic `a`. Appends stay pending until the test settles them. */
class SlowBroker implements Partial<Broker> {
  readonly partitions = unavailableBroker("not needed").partitions;
  /** Pending appends of `maybePut`. */
  readonly waiting: BatchWaiter[] = [];
  /** The values appended through `maybePut` and `put`. */
  readonly short: string[] = [];
  readonly usual: string[] = [];
  #found: FetchedMessages = { bytes: new Uint8Array(0), count: 0 };
  #onGrown = () => {};

  maybePut(partition: string, values: readonly Uint8Array[], waiter: BatchWaiter): boolean {
    if (partition !== "a") return false;
    this.short.push(`${partition}: ${textOf(values)}`);
    this.waiting.push(waiter);
    return true;
  }

  emptyFetchFrom(): null {
    return null;
  }

  fetch(): Promise<FetchedMessages> {
    return Promise.resolve(this.#found);
  }

  /** Waits until the test calls {@link grow}. */
  waitForData(): DataWait {
    return { done: new Promise((resolve) => this.#onGrown = resolve), cancel: () => {} };
  }

  grow(value: string): void {
    this.#found = batchOf(new TextEncoder().encode(value));
    this.#onGrown();
  }

  put(partition: string, values: readonly Uint8Array[]): Promise<number> {
    this.usual.push(`${partition}: ${textOf(values)}`);
    return Promise.resolve(0);
  }
}

function textOf(values: readonly Uint8Array[]): string {
  return values.map((value) => new TextDecoder().decode(value)).join("|");
}

async function turn(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Starts a session on a connection that supports direct, callback-based I/O. */
function open(
  { headroomBytes = Infinity, ...budgets }: Partial<SessionBudgets> & { headroomBytes?: number } =
    {},
) {
  const broker = new SlowBroker();
  const connection = Object.assign(new FakeConnection(), { isDirect: true, headroomBytes });
  const options = sessionOptions(new FrozenClock(), { broker, ...budgets });
  const client = new ClientConnection(connection);
  const session = new ClientSession(client, options);
  const ended = session.run();
  ended.catch(() => {}); // some tests break the connection
  return { broker, client, connection, ended, session };
}

Deno.test("A read with PUTs for one partition becomes one append, with one response per PUT", async () => {
  const { broker, connection, ended } = open();
  connection.requests("PUT a 1");
  await turn();
  assert.deepEqual(connection.responses, []);
  broker.waiting[0]!.resolve(0);
  connection.requests("PUT a 2", "PUT a ", "PUT a 3 and more");
  await turn();
  broker.waiting[1]!.resolve(0);
  assert.deepEqual(connection.responses, ["OK", "OK", "OK", "OK"]);
  assert.deepEqual(broker.short, ["a: 1", "a: 2||3 and more"]);
  assert.deepEqual(broker.usual, []);
  connection.endOfStream();
  await ended;
});

Deno.test("Each uncommitted PUT gets the error response", async () => {
  const { broker, connection, ended } = open();
  connection.requests("PUT a 1", "PUT a 2");
  await turn();
  broker.waiting[0]!.reject(new DiskFullError("the disk is full"));
  assert.equal(connection.responses.length, 2);
  for (const response of connection.responses) assert.match(response, /^ERR .*the disk is full/);
  connection.endOfStream();
  await ended;
});

Deno.test("A request waits for the PUTs before it, and a partial one for its remainder", async () => {
  const { broker, connection, ended } = open();
  const frames = new RequestWriter();
  for (const text of ["PUT a 1", "PING", "PUT a 2", "PUT b 3", "PUT a", "PUT a 4", "PUT a 5"]) {
    frames.addTextFrame(text);
  }
  connection.send(frames.bytes.slice(0, -2));
  await turn();
  assert.deepEqual([broker.short, broker.usual, connection.responses], [["a: 1"], [], []]);
  broker.waiting.pop()!.resolve(0);
  await turn();
  assert.deepEqual([broker.short, broker.usual], [["a: 1", "a: 4"], ["a: 2", "b: 3"]]);
  connection.send(frames.bytes.slice(-2));
  broker.waiting.pop()!.resolve(0);
  await turn();
  broker.waiting.pop()!.resolve(0);
  assert.equal(broker.short.at(-1), "a: 5");
  assert.match(connection.responses.join(), /^OK,OK,OK,OK,ERR missing.*,OK,OK$/);
  connection.endOfStream();
  await ended;
});

Deno.test("Fragmented requests are reassembled", async () => {
  const { broker, connection, ended } = open();
  const frames = new RequestWriter();
  for (const value of ["1", "2"]) frames.addPut("a", new TextEncoder().encode(value));
  for (const byte of frames.bytes) {
    connection.send(Uint8Array.of(byte));
    await turn();
    broker.waiting.pop()?.resolve(0);
  }
  assert.deepEqual([...broker.usual, ...broker.short], ["a: 1", "a: 2"]);
  assert.deepEqual(connection.responses, ["OK", "OK"]);
  connection.endOfStream();
  await ended;
});

Deno.test("An oversized frame is rejected regardless of its content", async () => {
  const { broker, connection, ended } = open();
  connection.requests(`PUT a ${"x".repeat(1000)}`);
  connection.endOfStream();
  await ended;
  assert.match(connection.responses[0]!, /^ERR a frame of 1006 bytes exceeds the limit/);
  assert.deepEqual(broker.short, []);
});

Deno.test("ClientSession.finish() responds to a PUT, then closes", async () => {
  const { broker, connection, ended, session } = open();
  connection.requests("PUT a 1");
  await turn();
  session.finish();
  await turn();
  assert.equal(connection.isClosed, false);
  connection.requests("PUT a 2"); // never read
  broker.waiting[0]!.resolve(0);
  await ended;
  assert.deepEqual(
    [connection.responses, broker.short, connection.isClosed],
    [["OK"], ["a: 1"], true],
  );
});

Deno.test("ClientSession.end() sends no reason while a PUT is in flight", async () => {
  const { broker, connection, ended, session } = open();
  connection.requests("PUT a 1");
  await turn();
  assert.equal(session.isMidRequest, false);
  session.end("no progress");
  broker.waiting[0]!.resolve(0);
  await assert.rejects(ended, /closed/);
  assert.deepEqual(connection.responses, []);
});

Deno.test("The loop waits for a client that doesn't read, and sends the remainder later", async () => {
  const { broker, client, connection, ended } = open({ headroomBytes: 2 });
  connection.isReadPaused = true;
  connection.requests("PUT a 1");
  await turn();
  broker.waiting[0]!.resolve(0);
  await turn();
  assert.deepEqual([client.isWriting, client.writes], [true, 0]);
  connection.resumeReading();
  await turn();
  assert.deepEqual(connection.responses, ["OK"]);
  assert.deepEqual([client.isWriting, client.writes], [false, 1]);
  connection.endOfStream();
  await ended;
});

Deno.test("A connection stops using its socket directly soon after a quota starts to apply", async () => {
  const { broker, client, connection, ended } = open();
  for (let put = 0; put < 40; put++) {
    if (put === 10) connection.isDirect = false;
    connection.requests(`PUT a ${put}`);
    await turn();
    broker.waiting.pop()!.resolve(0);
  }
  await turn();
  assert.deepEqual([connection.responses.length, client.writes], [40, 24]);
  connection.endOfStream();
  await ended;
});

/** A scheduler whose time slice is always used up. The test decides when the session resumes. */
class BusyTurns extends Scheduler {
  continue: () => void = () => {};
  override get isTimeUp(): boolean {
    return true;
  }
  override next(): Promise<void> {
    return Promise.resolve();
  }
  override rest(): Promise<void> {
    return new Promise((resolve) => this.continue = resolve);
  }
}

Deno.test("A small response doesn't wait behind busy clients", async () => {
  const scheduler = new BusyTurns(new FrozenClock());
  scheduler.next = () => new Promise(() => {});
  const { connection, ended } = open({ scheduler });
  connection.requests("PING");
  await turn();
  assert.equal(connection.responses.length, 1);
  scheduler.continue();
  connection.endOfStream();
  await ended;
});

Deno.test("ClientSession.end() stops appending, even if the client doesn't read the reason", async () => {
  const { broker, connection, ended, session } = open();
  connection.requests("PUT a 1");
  await turn();
  broker.waiting[0]!.resolve(0);
  connection.isReadPaused = true;
  session.end("too many bytes");
  connection.requests("PUT a 2");
  await turn();
  assert.deepEqual([broker.short, broker.usual], [["a: 1"], []]);
  await ended;
  assert.equal(connection.isClosed, true);
});

Deno.test("ClientSession.end() closes the connection if the client hasn't read the first reason", async () => {
  const { connection, ended, session } = open();
  connection.requests("PING");
  await turn();
  connection.isReadPaused = true;
  session.end("log in again");
  await turn();
  assert.equal(connection.isClosed, false);
  session.end("log in again");
  await ended;
  assert.equal(connection.isClosed, true);
});

Deno.test("An unexpected error closes only the affected session", async () => {
  for (const headroomBytes of [Infinity, 0]) {
    const { broker, connection, ended } = open({ headroomBytes });
    for (let put = 1; put <= 16; put++) {
      connection.requests(`PUT a ${put}`);
      await turn();
      const get = () => assert.fail("a bug"); // the loop reads this property after 16 PUTs
      if (put === 16) Object.defineProperty(connection, "direct", { get });
      broker.waiting.pop()!.resolve(0);
    }
    await assert.rejects(ended, /a bug/);
    assert.equal(connection.isClosed, true);
  }
});

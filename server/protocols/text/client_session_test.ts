import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { NodeMetrics, TopicState } from "../../../wire/report_types.ts";
import { RequestWriter } from "../../../wire/mod.ts";
import { DiskFullError, RecordBatchBuilder } from "../../../storage/mod.ts";
import { concatBytes, TURN_MS } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type Broker, type NewTopic, unavailableBroker } from "../../broker/mod.ts";
import { MemoryPool, UnknownTopicError } from "../../common/mod.ts";
import type { ConsumedEntries } from "../../replication/mod.ts";
import { BufferBudget, ClientConnection, IDLE_SESSION_BYTES_MAX } from "../mod.ts";
import { ClientSession } from "./client_session.ts";
import { FakeConnection, FrozenClock, sessionOptions } from "../../../tests/helpers/text/mod.ts";

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytesOf = (content: string) => new TextEncoder().encode(content);

/** A fake broker that stores topics in memory and records every call with its data. */
class FakeBroker implements Partial<Broker> {
  readonly topics_: Map<string, string[]> = new Map([["a", []], ["b", []]]);
  readonly clock = new FrozenClock();
  readonly calls: string[] = [];
  isFull = false;

  register(topic: string, { settings }: NewTopic): Promise<void> {
    const factor = settings["replication.factor"];
    this.calls.push(`register ${topic}${factor ? ` with ${factor} replicas` : ""}`);
    this.topics_.set(topic, []);
    return Promise.resolve();
  }

  maybePut = () => false;

  put(topic: string, values: readonly Uint8Array[]): Promise<number> {
    const entries = values.map(text);
    this.calls.push(`append ${topic} ${entries.join("|")}`);
    const known = this.topics_.get(topic);
    if (!known) return Promise.reject(new UnknownTopicError(topic));
    if (this.isFull) return Promise.reject(new DiskFullError("the disk is full"));
    const firstOffset = known.length;
    known.push(...entries);
    return Promise.resolve(firstOffset);
  }

  /** Each topic has one partition. */
  readonly partitions = unavailableBroker("not needed").partitions;

  consume(topic: string, count: number): Promise<ConsumedEntries> {
    this.calls.push(`take ${topic} ${count}`);
    const taken = this.topics_.get(topic)!.splice(0, count);
    const builder = new RecordBatchBuilder();
    for (const entry of taken) builder.add(bytesOf(entry));
    return Promise.resolve({
      bytes: builder.bytes,
      count: taken.length,
      isExhausted: taken.length < count,
    });
  }

  state = (topic: string) => Promise.resolve(fake<TopicState>({ topic }));
  raftReport = () => Promise.resolve({ id: 1 } as NodeMetrics);
  removeNode(id: number): Promise<void> {
    this.calls.push(`remove ${id}`);
    return Promise.resolve();
  }
  deleteTopic(topic: string): Promise<void> {
    this.calls.push(`delete ${topic}`);
    return Promise.resolve();
  }
  trim(topic: string, offset: number): Promise<void> {
    this.calls.push(`trim ${topic} ${offset}`);
    return Promise.resolve();
  }
}

async function serve(
  act: (connection: FakeConnection) => void,
  broker = new FakeBroker(),
  responses = new MemoryPool(1e7, broker.clock),
) {
  const connection = new FakeConnection();
  const session = new ClientSession(
    new ClientConnection(connection),
    sessionOptions(broker.clock, { broker, responses }),
  );
  const ended = session.run().catch(() => {}); // some tests break the connection
  act(connection);
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  return { connection, broker, session, ended };
}

Deno.test("ClientSession batches adjacent requests and responds in one write", async () => {
  const { connection, broker } = await serve((connection) =>
    connection.requests("PUT a 1", "PUT a 2", "PUT b 3", "PUT a 4", "GET a", "GET a", "GET b")
  );
  assert.deepEqual(broker.calls, [
    "append a 1|2|4",
    "append b 3",
    "take a 2",
    "take b 1",
  ]);
  assert.deepEqual(connection.responses, ["OK", "OK", "OK", "OK", "OK 1", "OK 2", "OK 3"]);
  assert.equal(connection.writes, 1);
});

Deno.test("ClientSession responds in request order, even after errors", async () => {
  const { connection } = await serve((connection) =>
    connection.requests(
      "PUT a x",
      "nonsense",
      "GET a",
      "PUT nope y",
      "GET a",
      "METRICS",
      "STATE a ",
    )
  );
  assert.deepEqual(connection.responses.map((response) => response.slice(0, 20)), [
    "OK",
    "ERR unknown command ",
    "OK x",
    "ERR unknown topic no",
    "EMPTY",
    '{"id":1}',
    '{"topic":"a"}',
  ]);
});

Deno.test("ClientSession passes payloads and settings through unchanged", async () => {
  const { connection, broker } = await serve((connection) =>
    connection.requests("REGISTER c replication.factor=2  ", "PUT c  two spaces ", "PUT c ")
  );
  assert.deepEqual(broker.calls, [
    "register c with 2 replicas",
    "append c  two spaces |",
  ]);
  assert.deepEqual(connection.responses, ["OK", "OK", "OK"]);
});

Deno.test("ClientSession sends one error after an invalid length and closes the connection", async () => {
  const { broker, connection, ended } = await serve((connection) =>
    connection.send(Uint8Array.of(0xff, 0xff, 0xff, 0x7f, 1, 2, 3))
  );
  await broker.clock.settle(ended);
  assert.match(
    connection.responses[0]!,
    /ERR a frame of 2147483647 bytes exceeds the limit of 1000/,
  );
  assert.equal(connection.responses.length, 1);
  assert.ok(connection.isClosed);
});

Deno.test("ClientSession.isMidRequest is true while a frame is incomplete", async () => {
  const { connection, session } = await serve((connection) => {
    connection.send(Uint8Array.of(7, 0, 0, 0));
    connection.send(bytesOf("PUT a"));
  });
  assert.equal(session.isMidRequest, true);
  assert.deepEqual(connection.responses, []);
  connection.send(bytesOf(" 1"));
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(connection.responses, ["OK"]);
  assert.equal(session.isMidRequest, false);
});

Deno.test("ClientSession releases a large request's reservation even if a small one has started", async () => {
  const clock = new FrozenClock();
  const largeRequests = new MemoryPool(2e6, clock);
  const connection = new FakeConnection();
  const options = { broker: new FakeBroker(), largeRequests, maxFrameBytes: 2e6 };
  const session = new ClientSession(
    new ClientConnection(connection),
    sessionOptions(clock, options),
  );
  const ended = session.run();
  // A client that produces continuously is always in the middle of a frame.
  const requests = new RequestWriter();
  requests.addPut("a", new Uint8Array(1.5e6));
  connection.send(concatBytes([requests.bytes, Uint8Array.of(7, 0, 0, 0)]));
  while (connection.responses.length === 0) await settle();
  assert.equal(largeRequests.usedBytes, 0);
  connection.endOfStream();
  await ended;
});

Deno.test("ClientSession.finish() responds to the requests that were already read, then closes", async () => {
  const { connection, session, ended } = await serve((connection) =>
    connection.requests("PUT a 1")
  );
  session.finish();
  await ended;
  assert.deepEqual(connection.responses, ["OK"]);
  assert.ok(connection.isClosed);
});

const settle = async () => {
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
};

Deno.test("ClientSession responds with ERR to every uncommitted PUT", async () => {
  const broker = new FakeBroker();
  broker.isFull = true;
  const { connection } = await serve(
    (connection) => connection.requests("PUT a 1", "PUT a 2"),
    broker,
  );
  const rejected = "ERR disk full: the disk is full";
  assert.deepEqual(connection.responses, [rejected, rejected]);
});

Deno.test("ClientSession.end() sends no reason while a request is in flight", async () => {
  const broker = new FakeBroker();
  broker.put = () => new Promise(() => {});
  const busy = await serve((connection) => connection.requests("PUT a 1"), broker);
  busy.session.end("too many bytes");
  const idle = await serve(() => {}, broker);
  idle.session.end("too many bytes");
  await settle();
  assert.deepEqual([busy.connection.responses, busy.connection.isClosed], [[], true]);
  assert.deepEqual(
    [idle.connection.responses, idle.connection.isClosed],
    [["ERR too many bytes"], true],
  );
});

Deno.test("ClientSession.isMidRequest is false while requests wait for the node", async () => {
  const broker = new FakeBroker();
  broker.consume = () => new Promise(() => {});
  const { session } = await serve((connection) => connection.requests("GET a", "GET b"), broker);
  assert.equal(session.isMidRequest, false);
});

Deno.test("ClientSession releases the budget of messages that are read after the connection closed", async () => {
  const broker = new FakeBroker();
  const consume = broker.consume.bind(broker);
  const responses = new MemoryPool(1e7, broker.clock);
  const arrived = Promise.withResolvers<void>();
  broker.topics_.set("a", Array.from({ length: 200 }, () => "x".repeat(1000)));
  broker.consume = (topic, count) => arrived.promise.then(() => consume(topic, count));
  const gets = Array.from({ length: 200 }, () => "GET a");
  const { ended, connection } = await serve(
    (connection) => connection.requests(...gets),
    broker,
    responses,
  );
  assert.ok(responses.usedBytes > 0);
  connection.break();
  arrived.resolve();
  await ended;
  assert.equal(responses.usedBytes, 0);
});

Deno.test("ClientSession serves many GETs in small batches while the response budget is exhausted", async () => {
  const broker = new FakeBroker();
  broker.topics_.set("a", Array.from({ length: 50 }, (_, i) => `${i}`));
  const gets = Array.from({ length: 60 }, () => "GET a");
  const { connection } = await serve(
    (connection) => connection.requests(...gets),
    broker,
    new MemoryPool(0, broker.clock),
  );
  assert.deepEqual(broker.calls, ["take a 16", "take a 16", "take a 16", "take a 12"]);
  assert.deepEqual(connection.responses, [
    ...Array.from({ length: 50 }, (_, i) => `OK ${i}`),
    ...Array.from({ length: 10 }, () => "EMPTY"),
  ]);
});

/** Returns an idle session and its budget, after it has handled a message of the given length. */
async function idle(budgetBytes: number, messageBytes: number) {
  const connection = new FakeConnection();
  const reads = new BufferBudget(budgetBytes);
  const session = new ClientSession(
    new ClientConnection(connection),
    sessionOptions(new FrozenClock(), {
      broker: unavailableBroker("it starts"),
      maxFrameBytes: 1_000_000,
      reads,
    }),
  );
  const ended = session.run();
  connection.requests(`PUT t ${"x".repeat(messageBytes)}`);
  while (connection.responses.length === 0) await new Promise((resolve) => setImmediate(resolve));
  await new Promise((resolve) => setImmediate(resolve));
  return { connection, session, reads, ended };
}

Deno.test("An idle ClientSession retains only small buffers if the budget is exhausted", async () => {
  for (const messageBytes of [1, 9_000, 60_000, 200_000]) {
    const { connection, session, ended } = await idle(0, messageBytes);
    assert.ok(session.bufferedBytes <= IDLE_SESSION_BYTES_MAX, `${session.bufferedBytes} bytes`);
    connection.close();
    await ended;
  }
});

Deno.test("ClientSession releases the budget of its buffers when it closes", async () => {
  const { connection, session, reads, ended } = await idle(1_000_000, 200_000);
  assert.ok(session.bufferedBytes > 200_000, `${session.bufferedBytes} bytes`);
  assert.equal(reads.take(1_000_000), false);
  connection.close();
  await ended;
  assert.equal(reads.take(1_000_000), true);
});

Deno.test("ClientSession yields to the event loop between many requests", async () => {
  const requests = 10_000;
  for (const request of ["nonsense", "METRICS", "GET a", "PUT a x"]) {
    const connection = new FakeConnection();
    const broker = unavailableBroker("it responses without waiting for anything");
    // Each clock read uses up a full time slice.
    let nowMs = 0;
    const clock = Object.assign(new FrozenClock(), { nowMs: () => nowMs += TURN_MS });
    const session = new ClientSession(
      new ClientConnection(connection),
      sessionOptions(clock, { broker }),
    );
    const ended = session.run();
    connection.requests(...Array.from({ length: requests }, () => request));
    connection.endOfStream();
    await new Promise((resolve) => setImmediate(resolve));
    const completedReads = connection.responses.length;
    assert.ok(completedReads < requests, `${request}: no other work had its turn`);
    await ended;
    assert.equal(connection.responses.length, requests);
  }
});

Deno.test("ClientSession discards input after an invalid length, so that the client can read the error", async () => {
  const clock = new SimClock();
  const connection = new FakeConnection();
  const broker = unavailableBroker("not needed");
  const session = new ClientSession(
    new ClientConnection(connection),
    sessionOptions(clock, { broker }),
  );
  const ended = session.run();
  connection.send(Uint8Array.of(0xff, 0xff, 0xff, 0x7f));
  for (let sent = 0; sent < 20; sent++) {
    connection.send(new Uint8Array(100_000));
    await clock.runFor(100);
    assert.ok(connection.isRead && !connection.isClosed);
  }
  await clock.settle(ended); // no more input arrives
  assert.equal(connection.responses.length, 1);
  assert.ok(connection.isClosed);
});

Deno.test("ClientSession recognizes the PING handshake even if it arrives in fragments", async () => {
  const frame = Uint8Array.of(4, 0, 0, 0, ...bytesOf("PING"));
  const { session } = await serve((connection) => {
    connection.send(frame.subarray(0, 6));
    connection.send(frame.subarray(6));
  });
  assert.ok(session.disconnectsByItself);
  const later = await serve((connection) => connection.requests("GET a", "PING"));
  assert.ok(!later.session.disconnectsByItself);
});

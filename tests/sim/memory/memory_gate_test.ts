import assert from "node:assert/strict";
import { STALL_MS_MAX, UnavailableError } from "../../../server/common/mod.ts";
import { ClientConnection, MemoryGate, overlay } from "../../../server/protocols/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { testBudgets } from "../../helpers/protocols/mod.ts";
import { connectedEnds } from "../../helpers/world/connected_ends.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import {
  connectTo,
  encodeHttpRequest,
  type HttpRequest,
  sendHttp,
} from "../clients/http_client.ts";
import { SmallNode } from "./small_node.ts";

/** The smallest memory budget fits one message or request of this size. */
const LONG = "x".repeat(6e6);

/** Sends a request, or only its first bytes, from a client that never reads the response. */
async function stall(small: SmallNode, request: HttpRequest, bytes = Infinity): Promise<void> {
  const connection = await small.clock.settle(connectTo(small, "n1"));
  await small.clock.settle(connection.write(encodeHttpRequest(request).subarray(0, bytes)));
  await small.clock.runFor(100);
}

/** Sends a request that must wait until a stalled client is evicted. */
async function sendBehindStalled(small: SmallNode, request: HttpRequest) {
  const response = sendHttp(small, request);
  await small.clock.runFor(1000);
  assert.ok(small.hasWaiters);
  const short = sendHttp(small, { line: "GET /v1/topics/busy" });
  assert.equal((await small.clock.settle(short, { maxMs: 100 })).status, 200);
  return await small.clock.settle(response, { maxMs: 2 * STALL_MS_MAX.sameOwner });
}

Deno.test("A large queue message that waits for memory loses no delivery attempt, and arrives after a stalled client is evicted", async () => {
  const small = await SmallNode.start(1);
  for (const key of ["a", "b"]) {
    await small.append(keyedBatch([{ key, value: LONG }], { codec: "zstd" }));
  }
  const queue = "/v1/topics/busy/queues/q";
  const body = { settings: { "share.delivery.count.limit": 1 } };
  assert.equal(
    (await small.clock.settle(sendHttp(small, { line: `PUT ${queue}`, body }))).status,
    200,
  );
  await stall(small, { line: `POST ${queue}/acquire` });
  const { json } = await sendBehindStalled(small, { line: `POST ${queue}/acquire?waitMs=20000` });
  assert.deepEqual(json.jobs.map(({ attempt, key }: Record<string, unknown>) => [key, attempt]), [[
    "b",
    1,
  ]]);
  await small.finish();
});

Deno.test("A fetch of a large batch completes after a stalled client is evicted, regardless of its size limit", async () => {
  const small = await SmallNode.start(1);
  await small.append(keyedBatch([{ key: "a", value: LONG }], { codec: "zstd" }));
  const request = { line: "GET /v1/topics/busy/batches?offset=0&maxBytes=1" };
  await stall(small, request);
  assert.match((await sendBehindStalled(small, request)).head, /^walrus-next-offset: 1/m);
  await small.finish();
});

Deno.test("Only the messages route accepts a stream of lines with unlimited length", async () => {
  const small = await SmallNode.start(1);
  const body = keyedBatch([{ key: "k", value: "v" }]);
  const headers = { "content-type": "application/x-ndjson" };
  for (
    const path of ["topics/busy/batches?partition=0", "imports/1/records?partition=0&offset=0"]
  ) {
    const response = sendHttp(small, { line: `POST /v1/${path}`, body, headers });
    assert.equal((await small.clock.settle(response)).status, 415, path);
  }
  await small.finish();
});

Deno.test("A large request is served after a client that stopped sending is evicted", async () => {
  const small = await SmallNode.start(1);
  const request = { line: "POST /v1/topics/busy/messages?key=k", body: LONG };
  await stall(small, request, 1000);
  const { json } = await sendBehindStalled(small, request);
  assert.equal(json.offset, 0);
  await small.finish();
});

Deno.test("A large queue message stays leased if the attempt to return it is rejected", async () => {
  const small = await SmallNode.start(1);
  const { clock, node } = small;
  await small.append(keyedBatch([{ key: "a", value: LONG }], { codec: "zstd" }));
  const { memory } = node.inspect();
  const pool = memory.pool("largeMessages");
  const connection = new ClientConnection(connectedEnds()[0]);
  const budgets = { ...testBudgets(clock), memory, largeMessages: pool };
  const memoryGate = new MemoryGate({ budgets, clock, connection }, { decompresses: true });
  let returns = 0;
  const giveBack = () => {
    returns++;
    return Promise.reject(new UnavailableError("refused"));
  };
  const broker = overlay(node.broker, { queues: overlay(node.broker.queues, { giveBack }) });
  const other = pool.charge(pool.capacityBytes, { owner: "other" });
  const taken = memoryGate.broker(broker).queues.take({
    queue: "q",
    topics: [{ topic: "busy", partitions: null }],
    holder: node.broker.queues.newLeaseHolder(),
    worker: "w",
    count: 1,
    leaseMs: null,
    isPortable: true,
    bytesMax: () => 1e6,
    waitMs: 0,
    signals: [],
  });
  await clock.runFor(1000);
  other.release();
  assert.deepEqual([await clock.settle(taken), returns, pool.usedBytes], [[], 1, 0]);
  await small.finish();
});

Deno.test("An HTTP request waits for memory for its state before its route runs", async () => {
  const small = await SmallNode.start(1000);
  const pool = small.node.inspect().memory.pool("requestState");
  const others = pool.charge(pool.capacityBytes, { owner: "others" });
  const response = sendHttp(small, { line: "GET /v1/topics/busy" });
  await small.clock.runFor(1000);
  assert.equal(pool.waiting, 1);
  others.release();
  assert.equal((await small.clock.settle(response)).status, 200);
  await small.finish();
});

Deno.test("Idle event streams do not delay other requests", async () => {
  const small = await SmallNode.start(1000);
  const { clock } = small;
  // Their combined estimate exceeds the memory pool for request state.
  const line = "GET /v1/topics/busy/messages/live?partition=0";
  for (let i = 0; i < 12; i++) await stall(small, { line });
  assert.ok(!small.hasWaiters);
  await clock.settle(small.node.stop());
});

Deno.test("A node rejects queues whose partitions exceed its memory, even if they are created concurrently", async () => {
  const small = await SmallNode.start(2000);
  const { clock, node: { broker } } = small;
  const create = (index: number) =>
    broker.queues.create({ queue: `q${index}`, topic: "busy" }, { isShareGroup: false });
  const results = await clock.settle(Promise.allSettled([0, 1, 2, 3, 4, 5, 6].map(create)));
  const refusals = results.filter((result) => result.status === "rejected");
  assert.equal(refusals.length, 2);
  assert.match(refusals[0]!.reason.message, /memory allows 10922.*raise --memory/);
  await clock.settle(assert.rejects(broker.addPartitions("busy", 3000), /raise --memory/));
  await small.finish();
});

Deno.test("Memory reservations of some clients do not mask the buffers of other clients", async () => {
  const small = await SmallNode.start(1);
  const { clock, node } = small;
  const { memory } = node.inspect();
  const frameBytes = 120_000;
  const other = memory.pool("largeRequests").charge(16e6, { owner: "other" });
  // An incomplete frame of the text protocol, too small to need a reservation.
  const frame = new Uint8Array(frameBytes);
  new DataView(frame.buffer).setUint32(0, frameBytes, true);
  for (let i = 0; i < 200; i++) {
    await clock.settle((await clock.settle(connectTo(small, "n1"))).write(frame));
  }
  await clock.runFor(1000);
  const text = await clock.settle(
    metricValue(node.broker, "walrus_client_connections", { protocol: "text" }),
  );
  assert.ok(text > 0 && text * frameBytes <= memory.bytesOf("connections"), `${text} clients`);
  other.release();
  await clock.settle(node.stop());
});

Deno.test("Every route that returns messages returns a large value completely", async () => {
  const small = await SmallNode.start(1);
  const value = '😀"'.repeat(300_000);
  await small.append(keyedBatch([{ key: "k", value }], { codec: "zstd" }));
  const ask = async (method: string, path: string) =>
    (await small.clock.settle(sendHttp(small, { line: `${method} /v1/topics/busy/${path}` }))).json;
  const messages = [
    await ask("GET", "keys/k"),
    ...(await ask("GET", "keys")).messages,
    ...(await ask("GET", "messages?offset=0")).messages,
    ...(await ask("POST", "queues/q/acquire")).jobs,
  ];
  assert.deepEqual(messages.map((message) => message.value === value), [true, true, true, true]);
  await small.finish();
});

const POLL = { line: "POST /v1/topics/busy/poll", body: { partitions: [0, 1], offsets: [0, 0] } };

Deno.test("A read that a poll has abandoned reserves no memory after the client disconnects", async () => {
  const small = await SmallNode.start(2);
  const { clock } = small;
  await small.append(keyedBatch([{ key: "a", value: LONG }]));
  clock.scheduler.throttle({ isStopped: true, afterLargeStepMs: 0 });
  assert.equal((await clock.settle(sendHttp(small, POLL))).status, 200);
  await clock.runFor(1000);
  clock.scheduler.throttle({ isStopped: false, afterLargeStepMs: 0 });
  await small.finish();
});

Deno.test("A read that a poll has abandoned stops waiting for memory", async () => {
  const small = await SmallNode.start(2);
  const pool = small.node.inspect().memory.pool("largeMessages");
  await small.append(keyedBatch([{ key: "a", value: LONG }]));
  const others = pool.charge(pool.capacityBytes, { owner: "others" });
  await stall(small, POLL);
  assert.equal(pool.waiting, 1);
  await small.clock.runFor(1000);
  assert.equal(pool.waiting, 0);
  others.release();
  await small.finish();
});

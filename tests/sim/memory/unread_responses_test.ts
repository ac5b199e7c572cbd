/**
 * Sends every HTTP route, Kafka API and text command from many clients that never read the
 * response, and measures the memory that the node retains. The requests come from the server's own
 * tables (sample_requests.ts), so new ones are included automatically.
 *
 * @module
 */

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MAX_FRAME_BYTES_MAX, PARTITIONS_MAX } from "../../../server/common/mod.ts";
import type { Connection } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { connectTo, encodeHttpRequest } from "../clients/http_client.ts";
import { type SampleLoad, type SampleRequest, sampleRequests } from "../clients/sample_requests.ts";
import { SmallNode } from "./small_node.ts";

const MB = 1e6;
const LONG_BYTES = 15 * MB;
const CLIENTS = 8;
/**
 * Simulated time before each measurement, in milliseconds. The early measurements capture queued
 * requests.
 */
const STEPS_MS = [3, 30, 2000];
/** These samples run after the others, in this order. */
const LATE_SAMPLES = [
  // These consume queue messages, or grow the heap, which slows each later measurement.
  /\/(jobs|purge|seek)|^AlterShareGroupOffsets$/,
  // These delete resources that the other samples need.
  /^delete/i,
  /^(DELETE \/v1\/topics\/\{topic\}|DeleteTopics)$/,
];

/** The memory pools to which an unread response may be charged. */
const RESPONSE_POOLS = /^(connections|request_state|responses)$/;
/** Maximum number of bytes of an unread response that the simulated network buffers. */
const SOCKET_BYTES_MAX = 300_000;

setFlagsFromString("--expose-gc");
const collect: () => void = runInNewContext("gc");

/** The clients of one node, and the memory that the node retains for them. */
class Clients {
  readonly #small: SmallNode;
  readonly #bytesMax: number;
  /** Live heap bytes without clients. */
  #restingBytes = liveBytes();

  /**
   * @param bytesMax Limit on live bytes at any measurement, above the level after the clients have
   * disconnected.
   */
  constructor(small: SmallNode, bytesMax: number) {
    this.#small = small;
    this.#bytesMax = bytesMax;
  }

  /** Sends each request on its own connection. Returns whether some had to wait for memory. */
  async ignoreResponses({ name, requests }: Requests): Promise<boolean> {
    const small = this.#small;
    const { clock } = small;
    const bytesMax = this.#bytesMax;
    const clients = await clock.settle(Promise.all(requests.map(() => connectTo(small, "n1"))));
    for (const [index, bytes] of requests.entries()) send(clients[index]!, [bytes]).catch(() => {});
    let peakBytes = 0;
    let hasWaited = false;
    for (const stepMs of STEPS_MS) {
      await clock.runFor(stepMs);
      hasWaited ||= small.hasWaiters;
      peakBytes = Math.max(peakBytes, liveBytes(this.#restingBytes + bytesMax));
    }
    for (const client of clients) client.close();
    do await clock.runFor(STEPS_MS.at(-1)!); while (small.hasWaiters);
    if (peakBytes > this.#restingBytes + bytesMax) {
      // The remaining memory belongs to the topic, not to the requests: its key index, its queues,
      // the simulated disk.
      this.#restingBytes = liveBytes();
      const heldBytes = peakBytes - this.#restingBytes;
      assert.ok(heldBytes <= bytesMax, `${name}: ${CLIENTS} clients hold ${heldBytes} bytes`);
    }
    return hasWaited;
  }
}

/** Writes in chunks, so that the simulated network copies only what the node reads. */
async function send(client: Connection, parts: readonly Uint8Array[]): Promise<void> {
  for (const part of parts) {
    for (let at = 0; at < part.length; at += MB / 8) {
      await client.write(part.subarray(at, at + MB / 8));
    }
  }
}

async function firstBytesOf(client: Connection): Promise<string> {
  const bytes = new Uint8Array(100);
  return new TextDecoder().decode(bytes.subarray(0, await client.read(bytes) ?? 0));
}

function usedBytes(): number {
  const { external, heapUsed } = Deno.memoryUsage();
  return external + heapUsed;
}

/**
 * Measures live bytes. Garbage collection is slow, so the result may be an overestimate up to
 * `enoughBytes`.
 */
function liveBytes(enoughBytes = 0): number {
  // V8 counts dead buffers until the next collection starts.
  for (let round = 0; round < 2 && usedBytes() > enoughBytes; round++) collect();
  return usedBytes();
}

/** One sample, encoded for each client. */
interface Requests {
  readonly name: string;
  readonly requests: readonly Uint8Array[];
}

/**
 * Encodes the samples one at a time. `queues`: the number of queues and groups that the clients
 * use.
 */
function* requestsOf(
  { topicId }: SmallNode,
  { queues, ...load }: Omit<SampleLoad, "client"> & { queues: number },
): Generator<Requests> {
  const all = Array.from({ length: queues }, (_, client) => sampleRequests({ ...load, client }));
  const byName = Map.groupBy(all.flat(), ({ name }) => name);
  const rankOf = (name: string) => LATE_SAMPLES.findLastIndex((late) => late.test(name));
  for (const [name, samples] of [...byName].sort(([a], [b]) => rankOf(a) - rankOf(b))) {
    const encoded = samples.map(({ encode }) => encode({ idle: topicId, busy: topicId }));
    yield { name, requests: Array.from({ length: CLIENTS }, (_, i) => encoded[i % queues]!) };
  }
}

/**
 * Sends a request while its user has no capacity in `requestState`, and returns whether it waits.
 * Then lets the request run, and checks that the node accounts for the unread response.
 */
async function waitsForState(small: SmallNode, { name, requests }: Requests): Promise<boolean> {
  const { clock, node } = small;
  const { memory } = node.inspect();
  const pool = memory.pool("requestState");
  const others = pool.charge(pool.capacityBytes, { owner: "others" });
  const client = await clock.settle(connectTo(small, "n1"));
  send(client, [requests[0]!]).catch(() => {});
  await clock.runFor(100);
  const hasWaited = pool.waiting > 0;
  others.release();
  await clock.runFor(STEPS_MS.at(-1)!);
  const countedBytes = memory.pools.filter(({ pool }) => RESPONSE_POOLS.test(pool))
    .reduce((sum, share) => sum + share.usedBytes!, 0);
  const response = lengthOfRest(client);
  await clock.runFor(100);
  client.close();
  const unreadBytes = await clock.settle(response) - SOCKET_BYTES_MAX;
  assert.ok(countedBytes >= unreadBytes, `${name}: ${countedBytes} of ${unreadBytes} bytes count`);
  return hasWaited;
}

/** Reads until the connection is closed. */
async function lengthOfRest(client: Connection): Promise<number> {
  const into = new Uint8Array(MB);
  let lengthBytes = 0;
  while (true) {
    const count = await client.read(into).catch(() => null);
    if (count === null) break;
    lengthBytes += count;
  }
  return lengthBytes;
}

/** Asserts that these samples waited for memory. Otherwise the test no longer covers them. */
function assertWaited(waited: readonly string[], expected: readonly string[]): void {
  assert.deepEqual(expected.filter((name) => !waited.includes(name)), []);
}

const HTTP_READERS = [
  "GET /v1/topics/{topic}/messages",
  "GET /v1/topics/{topic}/messages/live",
  "GET /v1/topics/{topic}/keys",
  "GET /v1/topics/{topic}/keys/{key}",
  "POST /v1/topics/{topic}/queues/{queue}/acquire",
];

for (const codec of ["zstd", "none"] as const) {
  Deno.test(`No request retains a large message (${codec}) per client that does not read`, async () => {
    const small = await SmallNode.start(1);
    const long = keyedBatch([{ key: "long", value: "x".repeat(LONG_BYTES) }], { codec });
    await small.append(long);
    const records = keyedBatch([{
      key: "k",
      value: codec === "none" ? "v" : "x".repeat(LONG_BYTES),
    }], { codec });
    const clients = new Clients(small, 4 * LONG_BYTES);
    const waited: string[] = [];
    for (const sample of requestsOf(small, { partitions: 1, queues: CLIENTS, records })) {
      if (await clients.ignoreResponses(sample)) waited.push(sample.name);
    }
    assertWaited(waited, [...HTTP_READERS, ...codec === "none" ? ["Fetch"] : []]);
    await small.finish();
  });
}

Deno.test("No request retains the state of 10,000 partitions per client that does not read", async () => {
  const small = await SmallNode.start(PARTITIONS_MAX);
  // The node has memory for one queue of this size, which exceeds a client's fair share of memory.
  const queue = { queue: "q0", topic: "busy" };
  await small.clock.settle(small.node.broker.queues.create(queue, { isShareGroup: true }));
  // The topic rejects a record without a key. Opening 10,000 logs on the simulated disk would take
  // 20 s.
  const records = keyedBatch([{ key: null, value: "v" }]);
  const clients = new Clients(small, 16 * MB);
  const waited: string[] = [];
  for (const sample of requestsOf(small, { partitions: PARTITIONS_MAX, queues: 1, records })) {
    // The pool bounds the requests that wait for it. Only the other requests need the slow
    // measurement.
    if (await waitsForState(small, sample)) waited.push(sample.name);
    else await clients.ignoreResponses(sample);
  }
  assertWaited(waited, ["GET /v1/topics/{topic}", "Metadata", "Fetch", "ListOffsets", "Produce"]);
  await small.finish();
});

/**
 * Returns the start of a request that declares the maximum length, or `null` if the sample has no
 * body.
 */
function startOfLargest({ encode, http, name }: SampleRequest): Uint8Array | null {
  if (http !== null && http.body === undefined) return null;
  const headers = { ...http?.headers, "content-length": `${MAX_FRAME_BYTES_MAX}` };
  const zero = "00000000-0000-0000-0000-000000000000";
  const start = http
    ? encodeHttpRequest({ ...http, headers })
    : encode({ idle: zero, busy: zero }).slice();
  const isText = /^[A-Z]+$/.test(name);
  if (http === null) new DataView(start.buffer).setInt32(0, MAX_FRAME_BYTES_MAX, isText);
  return start;
}

Deno.test("A node does not buffer a maximum-size request per client that does not finish sending", async () => {
  const small = await SmallNode.start(1);
  const { clock } = small;
  const padding = new Uint8Array(3 * MB).fill(0x20);
  for (const sample of sampleRequests()) {
    const start = startOfLargest(sample);
    if (start === null) continue;
    const clients = await clock.settle(Promise.all([1, 2].map(() => connectTo(small, "n1"))));
    let received = 0;
    for (const client of clients) send(client, [start, padding]).then(() => received++, () => {});
    await clock.runFor(100);
    if (received === 1) assert.ok(small.hasWaiters, sample.name);
    else {
      assert.match(
        await clock.settle(firstBytesOf(clients[0]!)),
        /^HTTP\/1.1 413 /,
        sample.name,
      );
    }
    for (const client of clients) client.close();
    await clock.runFor(100);
  }
  await small.finish();
});

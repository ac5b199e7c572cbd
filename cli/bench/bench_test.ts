import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { startFakeNode } from "../../tests/helpers/client/mod.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { type Clock, type Connection, parseAddress } from "../../world/mod.ts";
import { RealClock, RealNetwork } from "../../world/real/mod.ts";
import { type BenchPlan, type BenchResult, runBench } from "./bench.ts";
import { ConnectionLoad, textRequest } from "./load.ts";
import { OpenLoad } from "./open_load.ts";

const world = { clock: new RealClock(), network: new RealNetwork() };
const connect = (address: string) =>
  world.network.connect(parseAddress(address)!, { timeoutMs: 60_000 });
/** Options for one message per request. */
const LOAD = {
  clock: world.clock,
  request: textRequest("t", new Uint8Array(1)),
  depth: 1,
  sink: { record: () => {} },
} as const;

Deno.test("ConnectionLoad appends messages, and counts each response once", async () => {
  await using standIn = await startFakeNode();
  standIn.node.topics.set("t", { messages: [], cursor: 0 });
  const connection = await connect(standIn.address);
  let recorded = 0;
  const load = new ConnectionLoad({
    ...LOAD,
    connection,
    request: textRequest("t", new Uint8Array(726).fill(0x61)),
    depth: 7,
    sink: {
      record(latencyMs, count) {
        ok(latencyMs >= 0);
        recorded += count;
        if (recorded > 500) load.stop();
      },
    },
  });
  await load.run();
  connection.close();
  const { messages } = standIn.node.topics.get("t")!;
  strictEqual(messages.length, load.responseCount);
  strictEqual(recorded, load.responseCount);
  ok(messages.every((message) => message.length === 726 && message[725] === 0x61));
});

Deno.test("ConnectionLoad uses little memory for many large messages in flight", async () => {
  const writes: number[] = [];
  const connection = {
    remote: "node",
    read: () => Promise.resolve(null),
    write: ({ buffer, byteLength }: Uint8Array) => {
      writes.push(byteLength);
      ok(buffer.byteLength < 1_000_000);
      return Promise.resolve();
    },
    close: () => {},
  };
  const request = textRequest("t", new Uint8Array(100_000));
  const load = new ConnectionLoad({ ...LOAD, connection, request, depth: 101 });
  await rejects(load.run(), /closed the connection/);
  strictEqual(writes.reduce((sum, bytes) => sum + bytes), 101 * (100_000 + "....PUT t ".length));
});

Deno.test("ConnectionLoad consumes messages, and stops at the end of the topic", async () => {
  await using standIn = await startFakeNode();
  const messages = Array.from({ length: 1000 }, () => new Uint8Array(50));
  standIn.node.topics.set("t", { messages, cursor: 0 });
  const connection = await connect(standIn.address);
  const load = new ConnectionLoad({
    ...LOAD,
    connection,
    request: textRequest("t", null),
    depth: 9,
  });
  await load.run();
  connection.close();
  strictEqual(load.responseCount, 1000);
});

Deno.test("ConnectionLoad fails with the node's error message", async () => {
  await using standIn = await startFakeNode();
  const connection = await connect(standIn.address);
  const load = new ConnectionLoad({ ...LOAD, connection, request: textRequest("nobody", null) });
  await rejects(load.run(), /unknown topic nobody/);
  connection.close();
});

Deno.test("ConnectionLoad names the node that closed the connection", async () => {
  const connection = {
    remote: "127.0.0.1:9091",
    read: () => Promise.resolve(null),
    write: () => Promise.resolve(),
    close: () => {},
  };
  const load = new ConnectionLoad({ ...LOAD, connection });
  await rejects(load.run(), /The node at 127\.0\.0\.1:9091 closed the connection/);
});

/**
 * Repeats the measurement for longer if it counted too few messages, because the host may have been
 * busy.
 */
async function benchUntil(messages: number, plan: BenchPlan): Promise<BenchResult> {
  for (let { seconds } = plan;; seconds *= 2) {
    const result = await runBench({ ...plan, seconds }, world);
    if (result.messages >= messages || seconds > 30) return result;
  }
}

Deno.test("runBench() spreads connections over topics, and counts the messages", async () => {
  await using standIn = await startFakeNode();
  const result = await benchUntil(1, {
    kind: "put",
    batch: 1,
    addresses: [parseAddress(standIn.address)!],
    connections: 4,
    depth: 3,
    sizeBytes: 10,
    seconds: 0.1,
    warmUpSeconds: 0.02,
    topics: 2,
    topicPrefix: "b",
    ratePerSecond: null,
    withTails: false,
  });
  const taken = ["b-0", "b-1"].map((name) => standIn.node.topics.get(name)!.messages.length);
  ok(taken.every((count) => count > 0));
  ok(result.messages > 0 && result.messages < taken[0]! + taken[1]!);
  ok(
    result.latency_ms.p50 <= result.latency_ms.p99 &&
      result.latency_ms.p99 <= result.latency_ms.max,
  );
});

Deno.test("runBench() with a rate sends requests when they are due, spread over all connections", async () => {
  await using standIn = await startTestNode();
  const seen: number[] = [];
  const result = await benchUntil(500, {
    kind: "put",
    batch: 1,
    addresses: [parseAddress(standIn.address)!],
    connections: 4,
    depth: 100,
    sizeBytes: 10,
    seconds: 0.5,
    warmUpSeconds: 0,
    topics: 4,
    topicPrefix: "r",
    ratePerSecond: 2000,
    withTails: true,
    onProgress: ({ seconds }) => seen.push(seconds),
  });
  const taken = await Promise.all(
    [0, 1, 2, 3].map(async (i) => (await standIn.node.broker.listOffsets(`r-${i}`)).highWatermark),
  );
  ok(taken.every((count) => count > 0), `${taken}`);
  ok(result.messages <= result.seconds * 2000 * 1.5, `${result.messages} in ${result.seconds} s`);
  strictEqual(result.rate_per_second, 2000);
  ok(result.tailed_per_second! > 0, "what is appended is read as it comes");
  strictEqual(seen[0], 0.5);
});

Deno.test("OpenLoad measures latency from the scheduled time, even for requests that a stall delayed", async () => {
  let nowMs = 0;
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    after: () => ({ cancel: () => {} }),
    soon: queueMicrotask,
    scheduler: new RealClock().scheduler,
  };
  const answer = Uint8Array.of(2, 0, 0, 0, 0x4f, 0x4b);
  let requests = 0;
  let isClosed = false;
  let wake = Promise.withResolvers<void>();
  const connection: Connection = {
    remote: "nowhere",
    write: (bytes) => {
      requests += bytes.length;
      wake.resolve();
      return Promise.resolve();
    },
    // The server stalls until 100 ms, then responds to all requests.
    read: async (into) => {
      while (!isClosed && (requests === 0 || nowMs < 100)) {
        await wake.promise;
        wake = Promise.withResolvers<void>();
      }
      if (isClosed) return null;
      for (let i = 0; i < requests; i++) into.set(answer, i * answer.length);
      const count = requests * answer.length;
      requests = 0;
      return count;
    },
    close: () => {
      isClosed = true;
      wake.resolve();
    },
  };
  const latencies: number[] = [];
  const load = new OpenLoad({
    connection,
    clock,
    request: { ...LOAD.request, bytes: Uint8Array.of(7) },
    intervalMs: 10,
    startMs: 0,
    inFlightMax: 3,
    sink: {
      record: (latencyMs) => {
        latencies.push(latencyMs);
      },
    },
  });
  const running = load.run();
  for (let ms = 0; ms <= 100; ms += 10) {
    load.pump();
    wake.resolve();
    await new Promise((resolve) => setImmediate(resolve));
    if (ms < 100) nowMs += 10;
  }
  strictEqual(latencies.length, 3);
  deepStrictEqual(latencies, [100, 90, 80]);
  load.pump();
  await new Promise((resolve) => setImmediate(resolve));
  load.stop();
  await running;
  deepStrictEqual(latencies, [100, 90, 80, 70, 60, 50]);
});

Deno.test("runBench() counts the messages in batches, and fetches them repeatedly", async () => {
  await using standIn = await startTestNode();
  const plan = {
    addresses: [parseAddress(standIn.address)!],
    connections: 3,
    depth: 2,
    sizeBytes: 10,
    warmUpSeconds: 0,
    topics: 1,
    topicPrefix: "b",
    ratePerSecond: null,
    withTails: false,
  };
  const put = await benchUntil(1, { ...plan, kind: "put", batch: 7, seconds: 0.05 });
  const { highWatermark: length } = await standIn.node.broker.listOffsets("b-0");
  ok(length > 0 && length % 7 === 0);
  ok(put.messages > 0 && put.messages % 7 === 0 && put.messages <= length);
  const fetched = await benchUntil(length + 1, {
    ...plan,
    kind: "fetch",
    batch: null,
    seconds: 0.2,
  });
  ok(fetched.messages > length, `${fetched.messages}: some of them more than once`);
});

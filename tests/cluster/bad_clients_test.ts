import assert from "node:assert/strict";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { PIPELINED_MAX } from "../../server/protocols/http/common/http_session.ts";
import { testThatNeeds } from "../helpers/world/mod.ts";
import {
  fetchValues,
  frame,
  memoryMiB,
  pause,
  produceValues,
  RawClient,
  READY_TIMEOUT_MS,
  requestOnce,
  type RunningCluster,
  stepsOf,
  until,
  withCluster,
} from "./mod.ts";

const FRAME_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum growth of a node's memory in each of these tests. */
const GROWTH_MIB_MAX = 300;
const IDLE_CONNECTIONS = 10_000;
/** File descriptors that a process needs besides those for client connections. */
const SPARE_DESCRIPTORS = 500;

function lengthOnly(lengthBytes: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, lengthBytes, true);
  return bytes;
}

/**
 * Sends a message of the maximum size. On a slow host, allocating its memory can block a node until
 * its peers consider it down. The outcome is then unknown, and the request is retried.
 */
async function putLargest(port: number, request: Uint8Array): Promise<void> {
  const PUTS_MAX = 5;
  for (let puts = 1;; puts++) {
    const answer = await requestOnce(port, request);
    if (answer === "OK") return;
    assert.ok(answer.startsWith("ERR outcome unknown: ") && puts < PUTS_MAX, answer.slice(0, 200));
    await until("the topic is empty", async () => await requestOnce(port, "GET logs") === "EMPTY");
  }
}

/** Checks that all nodes still serve other clients. */
async function assertStillServing(running: RunningCluster): Promise<void> {
  for (const port of running.clientPorts) {
    assert.equal(await requestOnce(port, "PUT logs still here"), "OK");
    assert.equal(await requestOnce(port, "GET logs"), "OK still here");
  }
}

/**
 * Measures the first node's memory growth during `abuse`: resident or allocated memory, whichever
 * grows more.
 */
async function growthOf(running: RunningCluster, abuse: () => Promise<void>): Promise<number> {
  const node = running.nodes[0]!;
  const measure = () => Promise.all([memoryMiB(node, "VmRSS"), memoryMiB(node, "VmData")]);
  const [residentBefore, askedBefore] = await measure();
  await abuse();
  const [resident, asked] = await measure();
  return Math.max(resident - residentBefore, asked - askedBefore);
}

async function filesLimit(): Promise<number> {
  const limits = await Deno.readTextFile("/proc/self/limits");
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? 0);
}

const limit = await filesLimit();
const canOpenMany = limit >= IDLE_CONNECTIONS + SPARE_DESCRIPTORS;

Deno.test("Malformed and abusive client input", async (t) => {
  const step = stepsOf(t);
  await withCluster({}, async (running) => {
    const port = running.clientPorts[0]!;
    assert.equal(await requestOnce(port, "REGISTER logs"), "OK");

    await step("An invalid length gets one error, then the connection is closed", async () => {
      for (const lengthBytes of [FRAME_BYTES_MAX + 1, 2 ** 31, 2 ** 32 - 1]) {
        const client = await RawClient.connect(port);
        await client.sendBytes(lengthOnly(lengthBytes));
        assert.match(await client.receive(), /^ERR /);
        assert.equal(await client.receive(), "(closed)");
        client.close();
      }
      await assertStillServing(running);
    });

    await step(
      "Requests that precede an invalid length get their responses",
      async () => {
        const client = await RawClient.connect(port);
        await client.sendBytes(frame("PUT logs still here"));
        await client.sendBytes(lengthOnly(2 ** 32 - 1));
        assert.equal(await client.receive(), "OK");
        assert.match(await client.receive(), /^ERR /);
        assert.equal(await client.receive(), "(closed)");
        assert.equal(await requestOnce(port, "GET logs"), "OK still here");
      },
    );

    await step("A frame of the maximum size is accepted", async () => {
      const request = new Uint8Array(FRAME_BYTES_MAX).fill(0x61);
      request.set(new TextEncoder().encode("PUT logs "));
      // Send it through every node, because forwarding makes a request larger.
      for (const anyPort of running.clientPorts) {
        await putLargest(anyPort, request);
        const answer = await requestOnce(anyPort, "GET logs");
        assert.equal(answer.length, "OK ".length + FRAME_BYTES_MAX - "PUT logs ".length);
      }
    });

    await step("Truncated and unfinished frames don't affect other clients", async () => {
      const clients: RawClient[] = [];
      for (const part of [1, 3, 4, 8]) {
        const client = await RawClient.connect(port);
        await client.sendBytes(frame("PUT logs lost").subarray(0, part));
        clients.push(client);
      }
      clients[0]!.close();
      clients[2]!.close();
      await assertStillServing(running);
      for (const client of clients) client.close();
      await assertStillServing(running);
    });

    await step("A node doesn't allocate memory for a frame before its bytes arrive", async () => {
      const clients: RawClient[] = [];
      const growthMiB = await growthOf(running, async () => {
        for (let i = 0; i < 200; i++) {
          const client = await RawClient.connect(port);
          await client.sendBytes(lengthOnly(FRAME_BYTES_MAX));
          await client.sendBytes(new TextEncoder().encode("PUT logs "));
          clients.push(client);
        }
        await assertStillServing(running);
      });
      for (const client of clients) client.close();
      assert.ok(growthMiB < GROWTH_MIB_MAX, `grew by ${growthMiB} MiB`);
    });

    await step("A client that never reads responses can't exhaust memory", async () => {
      const client = await RawClient.connect(port);
      const requests = new Uint8Array(1024 * 1024);
      const one = frame("METRICS");
      const count = Math.floor(requests.length / one.length);
      for (let i = 0; i < count; i++) requests.set(one, i * one.length);
      const growthMiB = await growthOf(running, async () => {
        let isSending = true;
        const sending = (async () => {
          for (let i = 0; i < 20; i++) {
            await client.sendBytes(requests.subarray(0, count * one.length));
          }
        })().catch(() => {}).finally(() => isSending = false);
        const endMs = Date.now() + 5000;
        while (isSending && Date.now() < endMs) await assertStillServing(running);
        await assertStillServing(running);
        client.close();
        await sending;
      });
      assert.ok(growthMiB < GROWTH_MIB_MAX, `grew by ${growthMiB} MiB`);
    });

    await step("Garbage on the inter-node port doesn't affect clients", async () => {
      const raftPort = running.nodes[0]!.options.raftPort;
      for (const bytes of [frame("PUT logs x"), new Uint8Array(5000).fill(0xff)]) {
        const client = await RawClient.connect(raftPort);
        await client.sendBytes(bytes).catch(() => {});
        assert.equal(await client.receiveBytes(), null);
        client.close();
      }
      await assertStillServing(running);
    });
  });
});

Deno.test({
  name: `A node serves clients with ${IDLE_CONNECTIONS} idle connections` +
    (canOpenMany ? "" : ` (skipped: the limit of open files is ${limit})`),
  ignore: !canOpenMany,
  fn: async () => {
    await withCluster({}, async (running) => {
      const port = running.clientPorts[0]!;
      assert.equal(await requestOnce(port, "REGISTER logs"), "OK");
      const idle: RawClient[] = [];
      const growthMiB = await growthOf(running, async () => {
        for (let i = 0; i < IDLE_CONNECTIONS; i++) idle.push(await RawClient.connect(port));
        await assertStillServing(running);
      });
      assert.ok(growthMiB < 2 * GROWTH_MIB_MAX, `grew by ${growthMiB} MiB`);
      assert.equal(await idle[0]!.ask("PUT logs from the first"), "OK");
      assert.equal(await idle.at(-1)!.ask("GET logs"), "OK from the first");
      for (const client of idle) client.close();
      await assertStillServing(running);
    });
  },
});

const CLIENTS = 1000;
/** Each client repeats one of these requests. A response has up to 1 MiB. */
const REQUESTS = [
  ...["METRICS", "GET t", "STATE t"].map((request) => frame(request)),
  ...[0, 100].map((offset) =>
    new TextEncoder().encode(
      `GET /v1/topics/t/batches?offset=${offset} HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`,
    )
  ),
];
/** A node immediately closes an HTTP connection with more pipelined requests than this. */
const REQUESTS_EACH = PIPELINED_MAX;
/**
 * Maximum growth of a node's memory. These clients need about 100 MiB. The remainder allows for
 * late garbage collection on a busy host. Without backpressure, each fetching client would cost 100
 * MiB.
 */
const UNREAD_GROWTH_MIB_MAX = 1024;

Deno.test("With a thousand clients that never read responses, a node's memory stays bounded, and it serves others", async () => {
  await withCluster({}, async (running) => {
    const [port] = running.clientPorts as [number];
    const node = running.nodes[0]!;
    assert.equal(await requestOnce(port, "REGISTER t"), "OK");
    assert.equal(await requestOnce(port, "REGISTER other"), "OK");
    for (let i = 0; i < 20; i++) {
      const batch = Array.from({ length: 1000 }, () => "x".repeat(1000));
      assert.equal(await produceValues(port, "t", batch), i * 1000);
    }
    const before = await memoryMiB(node, "VmRSS");
    const clients: RawClient[] = [];
    let most = before;
    const other = await RawClient.connect(port);
    const assertServed = async () => {
      for (let i = 0; i < 10; i++) {
        assert.equal(await other.ask("PUT other x"), "OK");
        assert.equal(await other.ask("GET other"), "OK x");
        assert.deepEqual(
          (await fetchValues(port, "other", { offset: 0, query: "maxBytes=1" })).values,
          ["x"],
        );
      }
      most = Math.max(most, await memoryMiB(node, "VmRSS"));
    };
    for (let i = 0; i < CLIENTS; i++) {
      const client = await RawClient.connect(port);
      clients.push(client);
      const requests = REQUESTS[i % REQUESTS.length]!;
      // The write may never complete. Closing the connection cancels it.
      client.sendBytes(repeated(requests, REQUESTS_EACH)).catch(() => {});
      if (i % 100 === 99) await assertServed();
    }
    for (let i = 0; i < 20; i++) {
      await pause(100);
      await assertServed();
    }
    for (const client of clients) client.close();
    other.close();
    assert.equal(await requestOnce(port, "PUT other y"), "OK");
    assert.ok(most - before < UNREAD_GROWTH_MIB_MAX, `grew from ${before} to ${most} MiB`);
  });
});

function repeated(bytes: Uint8Array, times: number): Uint8Array {
  const all = new Uint8Array(bytes.length * times);
  for (let i = 0; i < times; i++) all.set(bytes, i * bytes.length);
  return all;
}

/** The node's open file limit. Clients may use half of it. */
const DESCRIPTORS = 256;

testThatNeeds("sh")(
  "With more connections than file descriptors, a node rejects new clients and serves the others",
  async () => {
    const dataDir = await Deno.makeTempDir({ prefix: "walrus-test-" });
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const script = `ulimit -n ${DESCRIPTORS}; exec "$@"`;
    const prefix = ["sh", "-c", script, "sh"];
    const namespace = { host: "127.0.0.1", joinHost: "127.0.0.1", prefix };
    const node = new LocalNode({ nodeId: 1, dataDir, raftPort, clientPort, namespace });
    const connections: Deno.Conn[] = [];
    const crowd = async (port: number) => {
      for (let i = 0; i < DESCRIPTORS; i++) connections.push(await Deno.connect({ port }));
    };
    try {
      node.start();
      await node.ready({ timeoutMs: READY_TIMEOUT_MS });
      const connected = await RawClient.connect(clientPort);
      await crowd(clientPort);
      assert.match(await requestOnce(clientPort, "PING"), /limit of 128 connections/);
      await crowd(raftPort);
      assert.equal(await connected.ask("REGISTER t"), "OK");
      assert.match(await connected.ask("PUT t hello"), /^OK/);
      connected.close();

      for (const connection of connections) connection.close();
      await until("a message", async () => await requestOnce(clientPort, "GET t") === "OK hello");
      const metrics = await fetch(`http://127.0.0.1:${clientPort}/metrics`);
      assert.equal(metrics.status, 200, await metrics.text());
      assert.ok(node.isRunning);
    } finally {
      for (const connection of connections.splice(0)) {
        try {
          connection.close();
        } catch { /* closed */ }
      }
      await node.kill();
      await Deno.remove(dataDir, { recursive: true });
    }
  },
);

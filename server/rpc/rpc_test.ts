import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../common/mod.ts";
import { assert as invariant, type Logger, silentLogger, sleep } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";
import {
  CallTimeoutError,
  CallTooLargeError,
  ConnectionLostError,
  OverloadedError,
  PeerUnavailableError,
  RemoteError,
  RpcCode,
  RpcRejection,
} from "../common/call_errors.ts";
import { MAX_BODY_BYTES } from "../common/config.ts";
import { encodeFrame, FrameKind } from "./frame.ts";
import { encodeHello, HandshakeRejectedError, NO_CLUSTER } from "./handshake.ts";
import { MAX_CALLS_HANDLED } from "./rpc_connection.ts";
import {
  makeRealWorld,
  makeSimWorld,
  startNode,
  type TestNode,
  type TestNodeOptions,
  type TestWorld,
} from "../../tests/helpers/rpc/mod.ts";

const { connectionMs } = DEFAULT_TIMEOUTS;

const soon = { timeoutMs: 5000 };
const bytesOf = (text: string) => new TextEncoder().encode(text);
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/**
 * Runs a test with two nodes, on the real and the simulated network. Node 1 has the address of
 * node 2.
 */
function testBoth(
  name: string,
  options: () => TestNodeOptions,
  test: (world: TestWorld, nodes: [TestNode, TestNode]) => Promise<void>,
): void {
  for (const makeWorld of [makeSimWorld, makeRealWorld]) {
    const worldName = makeWorld === makeSimWorld ? "SimNetwork" : "RealNetwork";
    Deno.test(`${name} (${worldName})`, async () => {
      const world: TestWorld = makeWorld();
      const first = await startNode(world, 1);
      const second = await startNode(world, 2, options());
      first.peers.setAddress(2, second.server.address);
      try {
        await test(world, [first, second]);
      } finally {
        first.close();
        second.close();
      }
    });
  }
}

/**
 * Like `testBoth`, but waits for the connection, because the first attempts may time out on a busy
 * host.
 */
function testConnected(...[name, options, test]: Parameters<typeof testBoth>): void {
  testBoth(name, options, async (world, nodes) => {
    await world.until(() => nodes[0].peers.isConnected(2));
    await test(world, nodes);
  });
}

testConnected("Peers.call() returns the response", () => ({}), async (world, [node]) => {
  assert.equal(textOf(await world.settle(node.peers.call(2, 7, bytesOf("hello"), soon))), "hello");
  assert.equal(node.peers.isConnected(2), true);
  assert.equal(node.peers.helloOf(2)?.nodeId, 2);
});

testConnected("Peers.call() sends requests in order, and accepts responses in any order", () => {
  const seen: number[] = [];
  const waiting: ((bytes: Uint8Array) => void)[] = [];
  return {
    handler: (_from, _method, body) => {
      seen.push(body[0]!);
      if (seen.length < 100) return new Promise((resolve) => waiting.push(resolve));
      for (const reply of waiting.reverse()) reply(Uint8Array.from(seen));
      return Uint8Array.from(seen);
    },
  };
}, async (world, [node]) => {
  const expected = Array.from({ length: 100 }, (_, i) => i);
  const calls = expected.map((i) => node.peers.call(2, 1, Uint8Array.of(i), soon));
  for (const reply of await world.settle(Promise.all(calls))) {
    assert.deepEqual([...reply], expected);
  }
});

testBoth("Peers.call() copies the body before it returns", () => ({}), async (world, [node]) => {
  const body = bytesOf("first");
  const calls = [node.peers.call(2, 1, body, soon)]; // waits for the connection
  body.set(bytesOf("later"));
  await world.until(() => node.peers.isConnected(2));
  body.set(bytesOf("first"));
  calls.push(node.peers.call(2, 1, body, soon));
  body.set(bytesOf("later"));
  for (const reply of await world.settle(Promise.all(calls))) {
    assert.equal(textOf(reply), "first");
  }
});

testConnected(
  "Peers.call() returns response bodies that are not overwritten later",
  () => ({}),
  async (world, [node]) => {
    const replies: Uint8Array[] = [];
    for (const text of ["one", "two", "six"]) {
      replies.push(await world.settle(node.peers.call(2, 1, bytesOf(text), soon)));
    }
    assert.deepEqual(replies.map(textOf), ["one", "two", "six"]);
  },
);

testConnected(
  "Peers.call() sends and returns bodies of the maximum size",
  () => ({}),
  async (world, [node]) => {
    const body = new Uint8Array(MAX_BODY_BYTES);
    for (let i = 0; i < body.length; i += 997) body[i] = i % 251;
    const calls = [1, 2].map(() => node.peers.call(2, 1, body, { timeoutMs: 30_000 }));
    for (const reply of await world.settle(Promise.all(calls))) {
      assert.ok(reply.length === body.length && reply.every((byte, i) => byte === body[i]));
    }
    const tooLarge = new Uint8Array(MAX_BODY_BYTES + 1);
    await assert.rejects(node.peers.call(2, 1, tooLarge, soon), CallTooLargeError);
  },
);

testConnected("RpcServer closes a connection that exceeds the frame size limit", () => ({
  maxBodyBytes: 1000,
}), async (world, [node]) => {
  const call = (lengthBytes: number) =>
    world.settle(node.peers.call(2, 1, new Uint8Array(lengthBytes), soon));
  assert.equal((await call(1000)).length, 1000);
  await assert.rejects(call(1001), ConnectionLostError);
});

testConnected(
  "A handler's RpcRejection arrives as RemoteError, whether thrown or rejected",
  () => ({
    handler: (_from, method) => {
      const refusal = new RpcRejection(20 + method, "not the leader", Uint8Array.of(1, 2, 3));
      if (method === 0) throw refusal;
      return Promise.reject(refusal);
    },
  }),
  async (world, [node, other]) => {
    for (const method of [0, 1]) {
      await assert.rejects(world.settle(node.peers.call(2, method, bytesOf(""), soon)), (error) => {
        assert.ok(error instanceof RemoteError);
        assert.equal(error.code, 20 + method);
        assert.equal(error.message, "not the leader");
        assert.deepEqual([...error.detail], [1, 2, 3]);
        return true;
      });
    }
    assert.deepEqual(other.failures, []);
  },
);

testConnected("RpcServer reports a handler's failure to its node and to the caller", () => ({
  handler: () => invariant(false, "planted"),
}), async (world, [node, other]) => {
  await assert.rejects(
    world.settle(node.peers.call(2, 1, bytesOf(""), soon)),
    (error) => error instanceof RemoteError && error.code === 0 && /planted/.test(error.message),
  );
  assert.equal(other.failures.length, 1);
});

testConnected("Peers.call() fails at its deadline, and ignores a late response", () => {
  let respondFirst: (() => void) | undefined;
  return {
    handler: (_from, method) => {
      if (method === 1) {
        return new Promise((resolve) => respondFirst = () => resolve(bytesOf("late")));
      }
      respondFirst?.();
      return bytesOf("prompt");
    },
  };
}, async (world, [node]) => {
  await assert.rejects(
    world.settle(node.peers.call(2, 1, bytesOf(""), { timeoutMs: 30 })),
    CallTimeoutError,
  );
  assert.equal(textOf(await world.settle(node.peers.call(2, 2, bytesOf(""), soon))), "prompt");
});

Deno.test("Peers.call() times out each call at its own deadline", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const other = await startNode(world, 2, { handler: () => new Promise(() => {}) });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  const order: number[] = [];
  const calls = [600, 200, 400].map((timeoutMs) =>
    node.peers.call(2, 1, bytesOf(""), { timeoutMs }).catch(() => order.push(timeoutMs))
  );
  await world.settle(Promise.all(calls));
  assert.deepEqual(order, [200, 400, 600]);
  node.close();
  other.close();
});

Deno.test("RpcServer rejects requests beyond its concurrency limit", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const other = await startNode(world, 2, { handler: () => new Promise(() => {}) });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  const calls: Promise<unknown>[] = [];
  for (let i = 0; i < MAX_CALLS_HANDLED; i++) {
    calls.push(node.peers.call(2, 1, bytesOf(""), { timeoutMs: 100 }));
  }
  await assert.rejects(node.peers.call(2, 1, bytesOf(""), soon), OverloadedError);
  await world.settle(Promise.allSettled(calls)); // timed out at the caller, but still in progress on the server
  await assert.rejects(
    world.settle(node.peers.call(2, 1, bytesOf(""), soon)),
    (error) => error instanceof RemoteError && error.code === RpcCode.overloaded,
  );
  node.close();
  other.close();
});

testBoth("Peers.call() fails when the connection is lost, and then reconnects", () => {
  let calls = 0;
  return { handler: () => calls++ === 0 ? new Promise(() => {}) : bytesOf("again") };
}, async (world, [node, other]) => {
  await world.until(() => node.peers.isConnected(2));
  const call = node.peers.call(2, 1, bytesOf(""), soon);
  await world.until(() => other.server.connections === 1);
  other.server.close();
  await assert.rejects(world.settle(call), ConnectionLostError);
  await assert.rejects(
    world.settle(node.peers.call(2, 1, bytesOf(""), soon)),
    PeerUnavailableError,
  );
  const port = other.server.address.port;
  const reborn = await startNode(world, 2, { port });
  await world.until(() => node.peers.isConnected(2));
  assert.equal(textOf(await world.settle(node.peers.call(2, 1, bytesOf("x"), soon))), "x");
  reborn.close();
});

testBoth(
  "Peers.call() fails immediately if no node listens at the address",
  () => ({}),
  async (world, [node, other]) => {
    await assert.rejects(
      node.peers.call(3, 1, bytesOf(""), soon),
      /address of node 3 is unknown/,
    );
    other.close();
    node.peers.setAddress(3, other.server.address);
    await assert.rejects(
      world.settle(node.peers.call(3, 1, bytesOf(""), soon)),
      (error) => error instanceof PeerUnavailableError && /refused/.test(error.message),
    );
  },
);

testBoth(
  "Peers.send() sends one-way messages, and returns false while not connected",
  () => ({}),
  async (world, [node]) => {
    assert.equal(node.peers.send(2, 1, bytesOf("too early")), false);
    const got: string[] = [];
    const third = await startNode(world, 3, {
      handler: (from, method, body) => {
        got.push(`${from.nodeId} ${method} ${textOf(body)}`);
      },
    });
    node.peers.setAddress(3, third.server.address);
    await world.until(() => node.peers.isConnected(3));
    for (let i = 0; i < 3; i++) assert.equal(node.peers.send(3, 9, bytesOf(`m${i}`)), true);
    await world.until(() => got.length === 3);
    assert.deepEqual(got, ["1 9 m0", "1 9 m1", "1 9 m2"]);
    third.close();
  },
);

testBoth(
  "Peers.lastContactMs() stays recent on an idle connection, on both sides",
  () => ({}),
  async (world, nodes) => {
    const [node, other] = nodes;
    await world.until(() => node.peers.isConnected(2));
    const connectedMs = world.clock.nowMs();
    await world.until(() => node.peers.lastContactMs(2) > connectedMs + 200);
    await world.until(() => other.peers.lastContactMs(1) > connectedMs + 200);
    assert.equal(node.peers.hadContact(2, connectionMs), true);
    assert.equal(node.peers.hadContact(3, connectionMs), false);
  },
);

testBoth("RpcServer sends the reason to a rejected node", () => ({
  admit: (hello) =>
    hello.nodeId === 1
      ? { reject: "its incarnation is another; remove node 1 first" }
      : { ok: true },
}), async (world, [node]) => {
  await assert.rejects(
    world.settle(node.peers.call(2, 1, bytesOf(""), soon)),
    (error) => error instanceof PeerUnavailableError && /remove node 1 first/.test(error.message),
  );
});

testBoth(
  "Peers rejects a different node at a peer's address",
  () => ({}),
  async (world, nodes) => {
    const [node, other] = nodes;
    node.peers.setAddress(5, other.server.address);
    await assert.rejects(
      world.settle(node.peers.call(5, 1, bytesOf(""), soon)),
      /expected node 5 .* but found node 2/,
    );
  },
);

testBoth("Peers.callAddress() calls the node at an address over a separate connection", () => ({
  handler: (from) => bytesOf(`${from.nodeId} ${from.clusterId} ${from.purpose}`),
}), async (world, [node, other]) => {
  await world.until(() => node.peers.isConnected(2));
  const joining = await startNode(world, 4, { clusterId: NO_CLUSTER });
  const call = joining.peers.callAddress(other.server.address, 1, bytesOf(""), soon);
  assert.equal(textOf(await world.settle(call)), `4 ${NO_CLUSTER} visit`);
  await world.settle(node.peers.callAddress(other.server.address, 1, bytesOf(""), soon));
  assert.equal(node.peers.isConnected(2), true);
  joining.close();
  other.close();
  await assert.rejects(
    world.settle(node.peers.callAddress(other.server.address, 1, bytesOf(""), soon)),
    PeerUnavailableError,
  );
});

testBoth("Peers.callAddress() throws if the handshake is rejected", () => ({
  admit: () => ({ reject: "this cluster is full" }),
}), async (world, [node, other]) => {
  await assert.rejects(
    world.settle(node.peers.callAddress(other.server.address, 1, bytesOf(""), soon)),
    (error) => error instanceof HandshakeRejectedError && /cluster is full/.test(error.message),
  );
});

testBoth(
  "Peers.setAddress() reconnects to a node's new address",
  () => ({}),
  async (world, [node]) => {
    await world.until(() => node.peers.isConnected(2));
    const moved = await startNode(world, 2, { handler: () => bytesOf("moved") });
    node.peers.setAddress(2, moved.server.address);
    assert.equal(textOf(await world.settle(node.peers.call(2, 1, bytesOf(""), soon))), "moved");
    moved.close();
  },
);

Deno.test("Peers.call() fails immediately if the send queue is full", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const other = await startNode(world, 2);
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  world.simNetwork.cut("node1", "node2");
  const body = new Uint8Array(1024 * 1024);
  const calls: Promise<unknown>[] = [];
  for (let i = 0; i < 100; i++) calls.push(node.peers.call(2, 1, body, { timeoutMs: 100 }));
  const outcomes = await world.settle(Promise.allSettled(calls));
  const overloaded = outcomes.filter((outcome) =>
    outcome.status === "rejected" && outcome.reason instanceof OverloadedError
  );
  assert.ok(overloaded.length >= 30 && overloaded.length < 100, `${overloaded.length} of 100`);
  node.close();
  other.close();
});

Deno.test("RpcServer keeps a connection to a slow reader, and closes one to a stalled reader", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  const node = await startNode(world, 1);
  const reply = new Uint8Array(MAX_BODY_BYTES);
  const other = await startNode(world, 2, { handler: () => reply });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  Object.assign(simNetwork.options, { latencyMsMin: 400, latencyMsMax: 400 });
  const call = () => node.peers.call(2, 1, bytesOf("all of it"), { timeoutMs: 60_000 });
  const startMs = simClock.nowMs();
  assert.equal((await world.settle(call())).length, reply.length);
  assert.ok(simClock.nowMs() - startMs > 2 * connectionMs, "it took longer than silence may last");

  const lost = call().catch(() => {});
  await simClock.runFor(connectionMs / 2);
  simNetwork.partition(["node1"], ["node2"]);
  await simClock.runFor(2 * connectionMs);
  assert.equal(other.server.connections, 0);
  node.close();
  other.close();
  await lost;
});

Deno.test("RpcServer sends all responses, even if they exceed the queue capacity", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const released: number[] = [];
  const rest = new Uint8Array(1024 * 1024);
  const other = await startNode(world, 2, {
    handler: (_from, method) =>
      method === 1
        ? rest
        : Promise.resolve({ head: bytesOf("head"), rest, release: () => released.push(method) }),
  });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  const calls = Array.from(
    { length: 80 },
    (_, i) => node.peers.call(2, 1 + i % 2, rest.subarray(0, 1), soon),
  );
  const replies = await world.settle(Promise.all(calls));
  assert.deepEqual(replies.slice(-2).map(({ length }) => length), [rest.length, rest.length + 4]);
  assert.equal(released.length, 40);
  node.close();
  other.close();
});

Deno.test("RpcServer buffers a bounded number of responses for a slow reader", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const long = new Uint8Array(MAX_BODY_BYTES / 2);
  const other = await startNode(world, 2, {
    handler: (_from, method) => method === 1 ? long : bytesOf("done"),
  });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  const call = (method: number) => node.peers.call(2, method, bytesOf(""), { timeoutMs: 60_000 });
  const calls = Promise.allSettled(Array.from({ length: 40 }, () => call(1)));
  const done = call(2);
  const lost = (await world.settle(calls)).filter(({ status }) => status === "rejected");
  assert.ok(lost.length > 10 && lost.length < 30, `${lost.length} of 40`);
  // The calls were handled. Any other error would imply that they had no effect.
  for (const outcome of lost) {
    assert.ok((outcome as PromiseRejectedResult).reason instanceof CallTimeoutError);
  }
  assert.equal(textOf(await world.settle(done)), "done");
  node.close();
  other.close();
});

Deno.test("RpcServer handles one-way messages while many responses are queued", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  const node = await startNode(world, 1);
  const seen: number[] = [];
  const reply = new Uint8Array(1024 * 1024);
  const other = await startNode(world, 2, {
    handler: (_from, method) => {
      seen.push(method);
      if (method < 50) return Promise.resolve(reply);
    },
  });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  Object.assign(simNetwork.options, { latencyMsMin: 100, latencyMsMax: 100 });
  const call = (method: number) => node.peers.call(2, method, bytesOf(""), { timeoutMs: 60_000 });
  const calls = Array.from({ length: 40 }, (_, i) => call(i));
  await simClock.runFor(500);
  calls.push(call(50), call(51));
  node.peers.send(2, 99, bytesOf("heartbeat"));
  await simClock.runFor(300);
  assert.deepEqual(seen.slice(40), [99]);
  await world.settle(Promise.all(calls));
  assert.deepEqual(seen.slice(40), [99, 50, 51]);
  node.close();
  other.close();
});

Deno.test("RpcServer handles one-way messages while requests are deferred", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  const node = await startNode(world, 1);
  const seen: number[] = [];
  const long = new Uint8Array(1024 * 1024);
  const other = await startNode(world, 2, {
    handler: (_from, method) => {
      seen.push(method);
      if (method === 1) return Promise.resolve(long);
    },
  });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  Object.assign(simNetwork.options, { latencyMsMin: 100, latencyMsMax: 100 });
  const call = (method: number, body: Uint8Array) =>
    node.peers.call(2, method, body, { timeoutMs: 60_000 });
  const calls = Array.from({ length: 50 }, () => call(1, bytesOf("")));
  await simClock.runFor(500);
  for (let i = 0; i < 16; i++) calls.push(call(2, long));
  await simClock.runFor(2500);
  node.peers.send(2, 99, bytesOf("heartbeat"));
  await simClock.runFor(500);
  assert.deepEqual(seen.slice(50), [99]);
  await world.settle(Promise.all(calls));
  node.close();
  other.close();
});

Deno.test("Peers records contact with a caller while reading from it is paused", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  const node = await startNode(world, 1);
  const reply = new Uint8Array(1024 * 1024);
  const other = await startNode(world, 2, { handler: () => Promise.resolve(reply) });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  Object.assign(simNetwork.options, { latencyMsMin: 100, latencyMsMax: 100 });
  const call = (body: Uint8Array) => node.peers.call(2, 1, body, { timeoutMs: 60_000 });
  const calls = Array.from({ length: 100 }, () => call(bytesOf("")));
  await simClock.runFor(500);
  for (let i = 0; i < 40; i++) calls.push(call(reply));
  let silentMs = 0;
  for (let i = 0; i < 100; i++) {
    await simClock.runFor(100);
    silentMs = Math.max(silentMs, simClock.nowMs() - other.peers.lastInboundMs(1));
  }
  assert.ok(silentMs < 500, `${silentMs} ms`);
  await world.settle(Promise.all(calls));
  node.close();
  other.close();
});

Deno.test("Peers detects a half-open connection, and reconnects when the network recovers", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const other = await startNode(world, 2);
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  world.simNetwork.partition(["node1"], ["node2"]);
  await world.until(() => !node.peers.isConnected(2));
  assert.equal(node.peers.hadContact(2, connectionMs), false);
  await world.until(() => other.server.connections === 0);
  world.simNetwork.healAll();
  await world.until(() => node.peers.isConnected(2));
  node.close();
  other.close();
});

Deno.test("Peers.lastContactMs() includes the peer's incoming connection", async () => {
  const world = makeSimWorld();
  const [node, other] = [await startNode(world, 1), await startNode(world, 2)];
  other.peers.setAddress(1, node.server.address);
  await world.until(() => node.peers.hadContact(2, connectionMs));
  assert.equal(node.peers.isConnected(2), false);
  node.close();
  other.close();
});

Deno.test("Peers.lastContactMs() ignores a non-member that uses a member's id", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  // Node 2 has lost its disk, and repeatedly requests to join.
  const empty = await startNode(world, 2, { clusterId: NO_CLUSTER });
  const options = { timeoutMs: 1000 };
  await world.settle(empty.peers.callAddress(node.server.address, 1, new Uint8Array(1), options));
  assert.equal(node.peers.hadContact(2, connectionMs), false);
  for (const { close } of [node, empty]) close();
});

Deno.test("Peers.connected() resolves when the node connects, changes its address or is removed", async () => {
  const world = makeSimWorld();
  const [node, other] = [await startNode(world, 1), await startNode(world, 2)];
  let waits = 0;
  const wait = () => {
    waits++;
    node.peers.connected(2).then(() => waits--);
  };
  node.peers.setAddress(2, { ...other.server.address, port: 1 });
  wait();
  await world.simClock.runFor(10_000);
  assert.equal(waits, 1);
  node.peers.setAddress(2, other.server.address);
  await world.simClock.runFor(0);
  assert.equal(waits, 0, "it has moved");
  wait();
  await world.until(() => waits === 0);
  assert.ok(node.peers.isConnected(2));
  other.server.close();
  await world.until(() => !node.peers.isConnected(2));
  wait();
  await world.simClock.runFor(10_000);
  assert.equal(waits, 1);
  node.peers.remove(2);
  await world.simClock.runFor(0);
  assert.equal(waits, 0, "it was removed");
  for (const { close } of [node, other]) close();
});

Deno.test("Peers prefers a node's advertised address to a stale one from metadata", async () => {
  const world = makeSimWorld();
  const [node, other] = [await startNode(world, 1), await startNode(world, 2)];
  other.peers.setAddress(1, node.server.address);
  // Metadata may still have the old address.
  node.peers.setAddress(2, { ...other.server.address, port: 1 });
  await world.until(() => node.peers.isConnected(2));
  node.close();
  other.close();
});

Deno.test("Peers backs off from a node that rejects it, regardless of that node's traffic", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  let attempts = 0;
  const other = await startNode(world, 2, {
    admit: (_hello, side) => {
      if (side === "outgoing") return { ok: true };
      attempts++;
      return { reject: "not now" };
    },
  });
  other.peers.setAddress(1, node.server.address);
  await world.until(() => other.peers.isConnected(1));
  node.peers.setAddress(2, other.server.address);
  for (let ms = 0; ms < 5000; ms++) {
    other.peers.send(1, 1, new Uint8Array(1));
    await world.simClock.runFor(1);
  }
  assert.ok(attempts > 5 && attempts <= 120, `${attempts} attempts in 5 seconds`);
  node.close();
  other.close();
});

Deno.test("RpcServer keeps only the newest persistent connection of a node", async () => {
  const world = makeSimWorld();
  const server = await startNode(world, 2);
  const older = await startNode(world, 1);
  older.peers.setAddress(2, server.server.address);
  await world.until(() => older.peers.isConnected(2));
  const newer = await startNode(world, 1);
  newer.peers.setAddress(2, server.server.address);
  await world.until(() => newer.peers.isConnected(2));
  assert.equal(server.server.connections, 1);
  for (const node of [older, newer, server]) node.close();
});

Deno.test("RpcServer closes connections that don't send a handshake, and continues to work", async () => {
  const world = makeRealWorld();
  const node = await startNode(world, 1);
  const hello = encodeFrame(
    { kind: FrameKind.hello, method: 0, callId: 0 },
    encodeHello(node.identity, {
      purpose: "stream",
      nonce: NO_CLUSTER,
      forNode: 1,
      hasPacketMac: false,
      claim: { kind: 0, endS: 0 },
    }),
  );
  const garbage: Uint8Array[] = [
    bytesOf("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
    new Uint8Array(100),
    new Uint8Array(100).fill(0xff),
    encodeFrame({ kind: FrameKind.request, method: 1, callId: 1 }, bytesOf("x")),
    hello.map((byte, i) => i > 12 ? byte ^ 0x55 : byte),
  ];
  for (const bytes of garbage) {
    const connection = await new RealNetwork().connect(node.server.address, { timeoutMs: 60_000 });
    await connection.write(bytes);
    const got = await connection.read(new Uint8Array(10)).catch(() => null);
    assert.equal(got, null, "closed without an reply");
    connection.close();
  }
  const other = await startNode(world, 2);
  other.peers.setAddress(1, node.server.address);
  assert.equal(textOf(await other.peers.call(1, 1, bytesOf("well"), soon)), "well");
  node.close();
  other.close();
});

Deno.test("RpcServer closes a connection whose handshake times out", async () => {
  const world = makeSimWorld();
  const node = await startNode(world, 1);
  const connection = await world.settle(
    world.network(2).connect(node.server.address, { timeoutMs: 1000 }),
  );
  await connection.write(Uint8Array.of(50, 0));
  assert.equal(await world.settle(connection.read(new Uint8Array(1))), null);
  node.close();
});

async function transcriptOf(seed: number): Promise<string> {
  const world = makeSimWorld(seed);
  const lines: string[] = [];
  const log = (text: string) => lines.push(`${world.clock.nowMs()} ${text}`);
  const nodes: TestNode[] = [];
  for (const nodeId of [1, 2, 3]) {
    const handler = (from: { nodeId: number }, method: number, body: Uint8Array) => {
      log(`${nodeId} gets ${method} from ${from.nodeId}`);
      return body.slice();
    };
    nodes.push(await startNode(world, nodeId, { handler }));
  }
  for (const { peers } of nodes) {
    for (const { server, identity } of nodes) peers.setAddress(identity.nodeId, server.address);
  }
  const calls: Promise<unknown>[] = [];
  for (let i = 0; i < 60; i++) {
    const from = nodes[world.random.below(3)]!;
    const call = from.peers.call(1 + world.random.below(3), i, bytesOf(`${i}`), { timeoutMs: 50 });
    calls.push(call.then(() => log(`${i} ok`), (error) => log(`${i} ${error.name}`)));
    if (i % 10 === 0) world.simNetwork.stall("node1", "node2", world.random.below(100));
    if (i % 17 === 0) world.simNetwork.resetBetween("node2", "node3");
    await world.simClock.runFor(world.random.below(20));
  }
  await world.settle(Promise.all(calls));
  for (const node of nodes) node.close();
  await world.simClock.runFor(1000);
  return lines.join("\n");
}

Deno.test("Peers and RpcServer produce the same transcript for the same seed", async () => {
  const first = await transcriptOf(7);
  assert.match(first, /Error/);
  assert.ok(first.split("\n").length > 80);
  assert.equal(await transcriptOf(7), first);
  assert.notEqual(await transcriptOf(8), first);
});

Deno.test("Peers logs an unreachable node as a warning only after a grace period", async () => {
  const world = makeSimWorld();
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, message) => {
      if (/failed to connect to peer/.test(message)) lines.push(level);
    },
    child: () => logger,
  };
  const node = await startNode(world, 1, { logger });
  node.peers.setAddress(2, { host: world.host(2), port: 1 });
  await world.settle(sleep(world.clock, 9000));
  assert.deepEqual(lines, ["info"]);
  await world.settle(sleep(world.clock, 60_000));
  assert.deepEqual(lines, ["info", "warn"]);
  node.close();
});

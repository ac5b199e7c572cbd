import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../common/mod.ts";
import { NO_CLUSTER, RejectionCode } from "./handshake.ts";
import { IDLE_PING_MS } from "./rpc_connection.ts";
import { FAILURES_LOGGED_MAX, MAX_PENDING_CONNECTIONS, RpcServer } from "./rpc_server.ts";
import {
  makeSimWorld,
  NO_KEYS,
  startNode,
  TEST_CLUSTER,
  type TestNode,
} from "../../tests/helpers/rpc/mod.ts";
import { type Listener, type Logger, silentLogger } from "../../world/mod.ts";

const { connectionMs } = DEFAULT_TIMEOUTS;

/** Adds each message to `lines`. */
function loggerTo(lines: string[]): Logger {
  return {
    ...silentLogger,
    log: (_level, message) => {
      lines.push(message);
    },
    child: () => silentLogger,
  };
}

Deno.test("RpcServer.hasStreamOf() turns false immediately after a process crash, and later after a host crash", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  const first = await startNode(world, 1);
  const runs = async (end: () => void) => {
    const second = await startNode(world, 2);
    const { nodeEpoch } = second.identity;
    second.peers.setAddress(1, first.server.address);
    await world.until(() => first.server.hasStreamOf(2, nodeEpoch));
    assert.equal(first.server.hasStreamOf(2, first.identity.nodeEpoch), false);
    const startMs = simClock.nowMs();
    end();
    second.close();
    await world.until(() => !first.server.hasStreamOf(2, nodeEpoch));
    return simClock.nowMs() - startMs;
  };
  const killedMs = await runs(() => simNetwork.killProcess("node2"));
  assert.ok(killedMs < IDLE_PING_MS, `${killedMs}`);
  const deadMs = await runs(() => simNetwork.powerOff("node2"));
  assert.ok(deadMs > IDLE_PING_MS && deadMs <= connectionMs + IDLE_PING_MS, `${deadMs}`);
  first.close();
});

Deno.test("RpcServer accepts a node after a host crash, once the old connection has timed out", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  let registered = "";
  const first: TestNode = await startNode(world, 1, {
    admit: ({ nodeId, nodeEpoch }) =>
      nodeEpoch !== registered && first.server.hasStreamOf(nodeId, registered)
        ? { reject: "runs already", code: RejectionCode.alreadyRunning }
        : { ok: true },
  });
  const start = async () => {
    const node = await startNode(world, 2);
    node.peers.setAddress(1, first.server.address);
    return node;
  };
  const before = await start();
  registered = before.identity.nodeEpoch;
  await world.until(() => first.server.hasStreamOf(2, registered));
  simNetwork.powerOff("node2");
  before.close();
  simNetwork.powerOn("node2");
  const startMs = simClock.nowMs();
  const after = await start();
  await world.until(() => first.server.hasStreamOf(2, after.identity.nodeEpoch));
  const tookMs = simClock.nowMs() - startMs;
  assert.ok(tookMs < 2 * connectionMs + IDLE_PING_MS, `${tookMs}`);
  after.close();
  first.close();
});

Deno.test("RpcServer logs repeated rejections of a node once", async () => {
  const world = makeSimWorld();
  const lines: string[] = [];
  const logger = loggerTo(lines);
  let refused = 0;
  const admit = () => ({ reject: `not you ${refused++ < 10 ? "yet" : "ever"}` });
  const first = await startNode(world, 1, { admit, logger });
  const second = await startNode(world, 2);
  second.peers.setAddress(1, first.server.address);
  await world.until(() => refused >= 20);
  const failed = "inter-node handshake failed";
  assert.deepEqual(lines, [failed, failed]);
  second.close();
  first.close();
});

Deno.test("RpcServer logs a bounded number of distinct handshake failures", async () => {
  const world = makeSimWorld();
  let lines = 0;
  const logger: Logger = {
    ...silentLogger,
    log: () => {
      lines++;
    },
    child: () => silentLogger,
  };
  const node = await startNode(world, 1, { logger });
  for (let i = 0; i < 5 * FAILURES_LOGGED_MAX; i++) {
    const options = { timeoutMs: 1000 };
    const stranger = await world.settle(world.network(2).connect(node.server.address, options));
    await world.settle(stranger.write(Uint8Array.of(i, i >> 8, 1, 0)));
    assert.equal(await world.settle(stranger.read(new Uint8Array(1))), null);
  }
  assert.ok(lines >= FAILURES_LOGGED_MAX && lines <= 2 * FAILURES_LOGGED_MAX, `${lines} lines`);
  node.close();
});

Deno.test("RpcServer logs the same failure once, even with one-shot connections in between", async () => {
  const world = makeSimWorld();
  let lines = 0;
  const logger = {
    ...silentLogger,
    log: (level: string) => {
      lines += +(level !== "debug");
    },
  };
  const node = await startNode(world, 1, { logger });
  const visitor = await startNode(world, 2, { clusterId: NO_CLUSTER });
  const { address } = node.server;
  const options = { timeoutMs: 1000 };
  for (let i = 0; i < 10; i++) {
    const stranger = await world.settle(world.network(3).connect(address, options));
    await world.settle(stranger.write(Uint8Array.of(1, 2, 1, 0)));
    assert.equal(await world.settle(stranger.read(new Uint8Array(1))), null);
    await world.settle(visitor.peers.callAddress(address, 1, new Uint8Array(0), options));
  }
  assert.equal(lines, 1);
  for (const one of [node, visitor]) one.close();
});

Deno.test("RpcServer logs a failed handshake as a warning, except while its node joins", async () => {
  for (const [clusterId, expected] of [[NO_CLUSTER, "debug"], [TEST_CLUSTER, "warn"]] as const) {
    const world = makeSimWorld();
    const levels: string[] = [];
    const logger = {
      ...silentLogger,
      log: (level: string) => {
        levels.push(level);
      },
    };
    const admit = () => ({ reject: "try again later" });
    const first = await startNode(world, 1, { admit, logger, clusterId });
    const second = await startNode(world, 2);
    second.peers.setAddress(1, first.server.address);
    await world.until(() => levels.length > 0);
    assert.deepEqual(levels, [expected]);
    second.close();
    first.close();
  }
});

Deno.test("RpcServer logs repeated accept failures once", async () => {
  const world = makeSimWorld();
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (_level, message) => {
      lines.push(message);
    },
  };
  let tries = 0;
  const listener: Listener = {
    address: { host: "node1", port: 6000 },
    accept: () => ++tries < 20 ? Promise.reject(new Error("full")) : Promise.resolve(null),
    close: () => {},
  };
  const { identity, close } = await startNode(world, 1);
  const server = await RpcServer.listen({
    connectionTimeoutMs: connectionMs,
    loginThrottle: { delay: () => Promise.resolve(), recordFailure: () => {} },
    clock: world.clock,
    random: world.random,
    logger,
    address: listener.address,
    keys: NO_KEYS,
    self: () => identity,
    network: { ...world.network(1), listen: () => Promise.resolve(listener) },
    admit: () => ({ ok: true }),
    handler: () => {},
    onContact: () => {},
  });
  await world.until(() => tries === 20);
  assert.equal(lines.length, 1);
  server.close();
  close();
});

Deno.test("RpcServer accepts a node despite many idle connections", async () => {
  const world = makeSimWorld();
  const { simClock, simNetwork } = world;
  const first = await startNode(world, 1);
  const { address } = first.server;
  const stranger = simNetwork.host("stranger");
  const connect = () => stranger.connect(address, { timeoutMs: 1000 });
  const count = 2 * MAX_PENDING_CONNECTIONS;
  const silent = await world.settle(Promise.all(Array.from({ length: count }, connect)));
  const second = await startNode(world, 2);
  const startMs = simClock.nowMs();
  second.peers.setAddress(1, address);
  await world.until(() => first.server.hasStreamOf(2, second.identity.nodeEpoch));
  assert.ok(simClock.nowMs() - startMs < 1000);
  for (const one of [...silent, first, second]) one.close();
});

Deno.test("RpcServer accepts a node despite many open one-shot connections from one host", async () => {
  const world = makeSimWorld();
  const first = await startNode(world, 1, { handler: () => new Promise<void>(() => {}) });
  const { address } = first.server;
  // Each has completed its handshake, and waits for a response.
  const visitor = await startNode(world, 3, { clusterId: NO_CLUSTER });
  const calls: Promise<unknown>[] = [];
  for (let i = 0; i < 5 * MAX_PENDING_CONNECTIONS; i++) {
    const call = visitor.peers.callAddress(address, 1, new Uint8Array(0), { timeoutMs: 60_000 });
    calls.push(call.catch(() => {}));
    await world.simClock.runFor(20);
  }
  const second = await startNode(world, 2);
  second.peers.setAddress(1, address);
  const startMs = world.simClock.nowMs();
  await world.until(() => first.server.hasStreamOf(2, second.identity.nodeEpoch));
  assert.ok(world.simClock.nowMs() - startMs < 1000);
  assert.ok(first.server.connections <= MAX_PENDING_CONNECTIONS + 1);
  for (const one of [visitor, first, second]) one.close();
  await world.settle(Promise.all(calls));
});

Deno.test("RpcServer warns about the connection limit once per minute, even if some connections close", async () => {
  const world = makeSimWorld();
  const lines: string[] = [];
  const logger = loggerTo(lines);
  const { close, server } = await startNode(world, 1, { logger });
  const stranger = world.simNetwork.host("stranger");
  const connect = () => world.settle(stranger.connect(server.address, { timeoutMs: 1000 }));
  for (let i = 0; i < MAX_PENDING_CONNECTIONS; i++) await connect();
  for (let i = 0; i < 20; i++) {
    const last = await connect();
    last.close();
    await world.simClock.runFor(10);
    await connect();
  }
  const full = lines.filter((line) =>
    line === "too many inter-node connections; closing pending ones"
  );
  assert.equal(full.length, 1);
  close();
});

Deno.test("RpcServer throttles each connection with its LoginThrottleGuard, and reports failed logins", async () => {
  const world = makeSimWorld();
  const first = await startNode(world, 1, {
    admit: () => ({ reject: "another password", isFailedLogin: true }),
  });
  const second = await startNode(world, 2);
  second.peers.setAddress(1, first.server.address);
  await world.until(() => first.loginThrottle.length === 2);
  assert.deepEqual(first.loginThrottle, ["delay", "recordFailure"]);
  second.close();
  first.close();
});

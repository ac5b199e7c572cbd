/**
 * Environments for RPC tests, on simulated hosts or real sockets.
 *
 * @module
 */

import {
  type Address,
  type Clock,
  type Connection,
  type Logger,
  type Network,
  type Random,
  silentLogger,
} from "../../../world/mod.ts";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import { RealClock, RealNetwork, RealRandom } from "../../../world/real/mod.ts";
import { SeededRandom, SimClock, SimNetwork } from "../../sim/world/mod.ts";
import type { Admit, NodeIdentity } from "../../../server/rpc/handshake.ts";
import { Peers } from "../../../server/rpc/peers.ts";
import { ClaimKind, type NodeKeys } from "../../../server/rpc/proof.ts";
import { type RpcHandler, RpcServer } from "../../../server/rpc/rpc_server.ts";

/** The clock and network of a test. */
export interface TestWorld {
  name: string;
  clock: Clock;
  random: Random;
  network(nodeId: number): Network;
  host(nodeId: number): string;
  /** Waits for a promise while time advances. */
  settle<T>(promise: Promise<T>): Promise<T>;
  /** Waits until the condition is true. */
  until(condition: () => boolean): Promise<void>;
}

/** A test environment with a simulated clock and network. */
export interface SimTestWorld extends TestWorld {
  simClock: SimClock;
  simNetwork: SimNetwork;
}

/** Creates an environment in which time advances only within `settle` and `until`. */
export function makeSimWorld(seed = 1): SimTestWorld {
  const simClock = new SimClock();
  const random = new SeededRandom(seed);
  const simNetwork = new SimNetwork(simClock, random.fork("network"));
  return {
    name: "SimNetwork",
    clock: simClock,
    simClock,
    simNetwork,
    random: random.fork("nodes"),
    network: (nodeId) => simNetwork.host(`node${nodeId}`),
    host: (nodeId) => `node${nodeId}`,
    settle: (promise) => simClock.settle(promise),
    until: (condition) => simClock.runUntil(condition, { maxMs: 60_000 }),
  };
}

/** Extends the connect timeout, which a busy host may otherwise exceed. */
class LongTimeoutNetwork extends RealNetwork {
  override connect(address: Address): Promise<Connection> {
    return super.connect(address, { timeoutMs: 60_000 });
  }
}

/** Creates an environment with the real clock and real sockets. */
export function makeRealWorld(): TestWorld {
  const clock = new RealClock();
  return {
    name: "RealNetwork",
    clock,
    random: new RealRandom(),
    network: () => new LongTimeoutNetwork(),
    host: () => "127.0.0.1",
    settle: (promise) => promise,
    until: async (condition) => {
      while (!condition()) await new Promise<void>((resolve) => clock.after(2, resolve));
    },
  };
}

/** The cluster id of the test nodes. */
export const TEST_CLUSTER = "11111111-2222-4333-8444-555555555555";

/** Returns the keys of a member that has this cluster secret. */
export function keysOf(secret: string): NodeKeys {
  const key = new TextEncoder().encode(secret);
  const claim = { kind: ClaimKind.secret, endS: 0 };
  return {
    own: () => Promise.resolve({ ...claim, key }),
    accepted: ({ kind }) => Promise.resolve(kind === claim.kind ? [key] : []),
  };
}

/** The keys of a node without a cluster secret. */
export const NO_KEYS: NodeKeys = {
  own: () => Promise.resolve({ kind: ClaimKind.nothing, endS: 0, key: null }),
  accepted: () => Promise.resolve([]),
};

/** The RPC layer of a node: a server and its peer connections. */
export interface TestNode {
  identity: NodeIdentity;
  server: RpcServer;
  peers: Peers;
  failures: unknown[];
  /** Recorded calls to the `LoginThrottleGuard`. */
  loginThrottle: string[];
  close(): void;
}

/** Overrides for the defaults of a test node. */
export interface TestNodeOptions {
  handler?: RpcHandler;
  admit?: Admit;
  clusterId?: string;
  /** Default: keys that all nodes of a test share. */
  keys?: NodeKeys;
  port?: number;
  maxBodyBytes?: number;
  logger?: Logger;
}

/** Starts a node. By default its handler echoes each request. */
export async function startNode(
  world: TestWorld,
  nodeId: number,
  options: TestNodeOptions = {},
): Promise<TestNode> {
  const failures: unknown[] = [];
  const loginThrottle: string[] = [];
  const address: Address = { host: world.host(nodeId), port: options.port ?? 0 };
  const identity: NodeIdentity = {
    nodeId,
    clusterId: options.clusterId ?? TEST_CLUSTER,
    incarnation: world.random.uuid(),
    nodeEpoch: world.random.uuid(),
    pastNodeEpochs: { confirmed: null, pending: [] },
    rollbackCounter: 0,
    raftAddress: { host: address.host, port: 1 },
    clientAddress: { host: address.host, port: 9 },
  };
  const shared = {
    clock: world.clock,
    random: world.random,
    network: world.network(nodeId),
    logger: options.logger ?? silentLogger,
    self: () => identity,
    keys: options.keys ?? keysOf("secret"),
    admit: options.admit ?? (() => ({ ok: true })),
    maxBodyBytes: options.maxBodyBytes,
    connectionTimeoutMs: DEFAULT_TIMEOUTS.connectionMs,
  };
  const peers = new Peers(shared);
  const server = await RpcServer.listen({
    loginThrottle: {
      delay: () => {
        loginThrottle.push("delay");
        return Promise.resolve();
      },
      recordFailure: () => {
        loginThrottle.push("recordFailure");
      },
    },
    ...shared,
    address,
    handler: options.handler ?? ((_from, _method, body) => body.slice()),
    onContact: (id, address) => peers.onContact(id, address),
    onHandlerFailed: (error) => failures.push(error),
  });
  identity.raftAddress = server.address;
  const close = () => {
    peers.close();
    server.close();
  };
  return { identity, server, peers, failures, loginThrottle, close };
}

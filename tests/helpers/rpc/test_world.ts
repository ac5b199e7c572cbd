/**
 * Worlds for tests of calls between nodes: simulated hosts, and real sockets.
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
import { RealClock, RealNetwork, RealRandom } from "../../../world/real/mod.ts";
import { SeededRandom, SimClock, SimNetwork } from "../../sim/world/mod.ts";
import type { Admit, NodeIdentity } from "../../../server/rpc/handshake.ts";
import { Peers } from "../../../server/rpc/peers.ts";
import { ClaimKind, type NodeKeys } from "../../../server/rpc/proof.ts";
import { type RpcHandler, RpcServer } from "../../../server/rpc/rpc_server.ts";

/** The world of a test. */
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

/** A world with simulated time and network. */
export interface SimTestWorld extends TestWorld {
  simClock: SimClock;
  simNetwork: SimNetwork;
}

/** Makes a world in which time advances only within `settle` and `until`. */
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

/** On a busy machine, a connection may take longer than a node waits for it. */
class PatientNetwork extends RealNetwork {
  override connect(address: Address): Promise<Connection> {
    return super.connect(address, { timeoutMs: 60_000 });
  }
}

/** Makes a world with this machine's clock and sockets. */
export function makeRealWorld(): TestWorld {
  const clock = new RealClock();
  return {
    name: "RealNetwork",
    clock,
    random: new RealRandom(),
    network: () => new PatientNetwork(),
    host: () => "127.0.0.1",
    settle: (promise) => promise,
    until: async (condition) => {
      while (!condition()) await new Promise<void>((resolve) => clock.after(2, resolve));
    },
  };
}

/** The cluster of the tests' nodes. */
export const TEST_CLUSTER = "11111111-2222-4333-8444-555555555555";

/** The keys of a member of the cluster with this secret. */
export function keysOf(secret: string): NodeKeys {
  const key = new TextEncoder().encode(secret);
  const claim = { kind: ClaimKind.secret, endS: 0 };
  return {
    own: () => Promise.resolve({ ...claim, key }),
    accepted: ({ kind }) => Promise.resolve(kind === claim.kind ? [key] : []),
  };
}

/** The keys of a node that knows nothing of the cluster. */
export const NO_KEYS: NodeKeys = {
  own: () => Promise.resolve({ kind: ClaimKind.nothing, endS: 0, key: null }),
  accepted: () => Promise.resolve([]),
};

/** The network part of a node: a server and its peers. */
export interface TestNode {
  identity: NodeIdentity;
  server: RpcServer;
  peers: Peers;
  failures: unknown[];
  /** The calls of the `LoginThrottleGuard`. */
  loginThrottle: string[];
  close(): void;
}

/** How a node differs from the default. */
export interface TestNodeOptions {
  handler?: RpcHandler;
  admit?: Admit;
  clusterId?: string;
  /** Default: the same for all nodes of a test. */
  keys?: NodeKeys;
  port?: number;
  maxBodyBytes?: number;
  logger?: Logger;
}

/** Starts a node that echoes, unless it gets another handler. */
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
  };
  const peers = new Peers(shared);
  const server = await RpcServer.listen({
    loginThrottle: {
      delay: () => Promise.resolve(void loginThrottle.push("delay")),
      recordFailure: () => void loginThrottle.push("recordFailure"),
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

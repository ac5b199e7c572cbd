import assert from "node:assert/strict";
import { makeSimWorld, startNode } from "../../tests/helpers/rpc/mod.ts";
import { AssertionError, MalformedError, u32 } from "../../world/mod.ts";
import { errorCodeOf, UnknownTopicError } from "../common/mod.ts";
import { DISCOVERY_RPC, JOIN_RPC } from "../cluster/membership/mod.ts";
import { METADATA_RPC } from "../metadata/mod.ts";
import {
  binary,
  type Caller,
  defineService,
  jsonWithBigints,
  NO_CLUSTER,
  oneWay,
  rpc,
  RpcCode,
  RpcDispatcher,
  RpcRejection,
  serve,
} from "./mod.ts";

const TEST_RPC = defineService("test", {
  greet: rpc<{ name: string }, string>(),
  nothing: rpc<void, void>(),
  double: rpc<bigint[], bigint>({ request: jsonWithBigints(), response: jsonWithBigints() }),
  narrow: rpc<number, void>({ request: binary(u32) }),
  fail: rpc<"expected" | "bug", void>(),
  note: oneWay<number>({ request: binary(u32) }),
});
const NEWER_RPC = defineService("test", { newer: rpc<void, void>() });

/** Node 2 serves the test's service, and node 1 calls it. */
async function connect({ isComplete }: { isComplete: boolean }) {
  const world = makeSimWorld();
  const bugs: unknown[] = [];
  const notes: number[] = [];
  const dispatcher = new RpcDispatcher(2, {
    report: (_, { method }) => {
      bugs.push(method);
    },
  });
  const endpoints = serve(TEST_RPC, {
    greet: ({ name }, { nodeId }) => `${name} of node ${nodeId}`,
    nothing: () => Promise.resolve(),
    double: ([value]) => 2n * value!,
    narrow: () => {},
    fail: (kind) => {
      throw kind === "bug" ? new TypeError("a bug") : new UnknownTopicError("t");
    },
    note: (value) => {
      notes.push(value);
    },
  });
  dispatcher.add([endpoints], { isComplete });
  const client = await startNode(world, 1);
  const server = await startNode(world, 2, { handler: dispatcher.handle });
  client.peers.setAddress(2, server.server.address);
  await world.until(() => client.peers.isConnected(2));
  const close = () => [client, server].forEach((node) => node.close());
  const { peers } = client;
  const { failures } = server;
  return { world, bugs, notes, dispatcher, endpoints, peers, failures, [Symbol.dispose]: close };
}

Deno.test("A service carries requests, responses and one-way messages", async () => {
  using nodes = await connect({ isComplete: true });
  const { notes, peers, world: { settle } } = nodes;
  assert.ok(TEST_RPC.note.send(peers, 2, 7));
  assert.equal(await settle(TEST_RPC.greet.call(peers, 2, { name: "é" })), "é of node 1");
  assert.equal(await settle(TEST_RPC.nothing.call(peers, 2, undefined)), undefined);
  assert.equal(await settle(TEST_RPC.double.call(peers, 2, [2n ** 60n + 1n])), 2n ** 61n + 2n);
  assert.deepEqual(notes, [7]);
  await assert.rejects(TEST_RPC.narrow.call(peers, 2, -1), AssertionError);
});

Deno.test("RpcDispatcher returns errors with their code, and reports only bugs", async () => {
  using nodes = await connect({ isComplete: true });
  const { bugs, failures, peers, world: { settle } } = nodes;
  peers.send(2, TEST_RPC.note.id, new Uint8Array(1));
  const codeOf = (kind: "expected" | "bug") =>
    settle(TEST_RPC.fail.call(peers, 2, kind).catch(errorCodeOf));
  assert.equal(await codeOf("expected"), "unknownTopic");
  assert.equal(await codeOf("bug"), "internal");
  assert.deepEqual(bugs, ["test.fail"]);
  assert.ok(failures.length === 1 && failures[0] instanceof MalformedError);
});

Deno.test("RpcDispatcher rejects an unknown method as retriable during startup, and advises an upgrade later", async () => {
  using nodes = await connect({ isComplete: false });
  const call = () => nodes.world.settle(NEWER_RPC.newer.call(nodes.peers, 2, undefined));
  await assert.rejects(call(), { code: RpcCode.overloaded });
  nodes.dispatcher.add([], { isComplete: true });
  await assert.rejects(call(), {
    name: "RejectedError",
    message: /^RPC test\.newer failed: node 2 does not support RPC method \d+: upgrade node 2$/,
  });
});

Deno.test("RpcDispatcher.add() rejects two methods with the same id", async () => {
  using nodes = await connect({ isComplete: false });
  assert.throws(() => nodes.dispatcher.add([nodes.endpoints], { isComplete: true }), /test\.greet/);
});

Deno.test("RpcDispatcher restricts non-members to join and knownAddresses", () => {
  const methods = Object.entries({ ...JOIN_RPC, ...DISCOVERY_RPC, ...METADATA_RPC });
  const dispatcher = new RpcDispatcher(1, { report: () => assert.fail() });
  const endpoints = methods.map(([name, method]) => [name, { method, dispatch: () => {} }]);
  dispatcher.add([Object.fromEntries(endpoints)], { isComplete: true });
  const allowed = (caller: Partial<Caller>) =>
    methods.filter(([, { id }]) => {
      try {
        const from = { nodeId: 2, clusterId: NO_CLUSTER, ...caller } as Caller;
        dispatcher.handle(from, id, new Uint8Array(0));
        return true;
      } catch (error) {
        assert.ok(error instanceof RpcRejection);
        return false;
      }
    }).map(([name]) => name);
  const member = { clusterId: crypto.randomUUID(), isAuthenticated: true };
  assert.deepEqual(allowed({ ...member, purpose: "stream" }), methods.map(([name]) => name));
  // An attacker may have relayed a member's handshake, and would obtain the cluster secret.
  assert.deepEqual(allowed({ ...member, purpose: "visit" }), ["knownAddresses"]);
  for (const isAuthenticated of [false, true]) {
    assert.deepEqual(allowed({ isAuthenticated, purpose: "visit" }), ["join", "knownAddresses"]);
  }
  assert.deepEqual(allowed({ isAuthenticated: false, purpose: "stream" }), [
    "join",
    "knownAddresses",
  ]);
});

Deno.test("No other RPC method allows non-members", () => {
  const declarationsIn = (folder: URL): string[] =>
    [...Deno.readDirSync(folder)].flatMap(({ isDirectory, name }) => {
      if (isDirectory) return declarationsIn(new URL(`${name}/`, folder));
      if (name.endsWith("_test.ts")) return [];
      const found = Deno.readTextFileSync(new URL(name, folder)).match(/allowedNonMembers: "/g);
      return found?.map(() => name) ?? [];
    });
  const found = declarationsIn(new URL("../", import.meta.url));
  assert.deepEqual(found.sort(), ["join.ts", "peer_discovery.ts"]);
});

import assert from "node:assert/strict";
import { keysOf, makeSimWorld, startNode } from "../../tests/helpers/rpc/mod.ts";
import { CONTROL_RETRY_MS } from "./control_link.ts";
import { type Admit, type Hello, initiateHandshake } from "./handshake.ts";

const STEP_MS = 50;
const admitAll: Admit = () => ({ ok: true });

/** Connects node 1 to node 2, which admits connections with `admit`. */
async function setUp(admit = admitAll) {
  const world = makeSimWorld();
  const received: string[] = [];
  const node = await startNode(world, 1);
  const other = await startNode(world, 2, {
    admit,
    handler: ({ purpose }) => {
      received.push(purpose);
    },
  });
  node.peers.setAddress(2, other.server.address);
  await world.until(() => node.peers.isConnected(2));
  return {
    node,
    other,
    world,
    /** Sends a message, and returns the purpose of the connection on which it arrived. */
    async send(isControl = true) {
      node.peers.send(2, 1, new Uint8Array(1), { isControl });
      await world.simClock.runFor(STEP_MS);
      return received.splice(0).join();
    },
    /** Opens a control connection as a process of node 1, and never closes it. */
    async openControl(nodeEpoch = node.identity.nodeEpoch) {
      const network = world.network(1);
      const timeoutMs = 1000;
      const connection = await world.settle(network.connect(other.server.address, { timeoutMs }));
      await world.settle(initiateHandshake(connection, {
        ...world,
        network,
        timeoutMs,
        keys: keysOf("secret"),
        self: () => ({ ...node.identity, nodeEpoch }),
        admit: admitAll,
        purpose: "control",
        forNode: 2,
      }));
      await world.simClock.runFor(STEP_MS);
    },
    [Symbol.dispose]() {
      node.close();
      other.close();
    },
  };
}

Deno.test("Peers.send() opens the control connection on first use, for control messages only", async () => {
  using pair = await setUp();
  assert.equal(await pair.send(false), "stream");
  assert.equal(await pair.send(), "stream");
  assert.equal(await pair.send(), "control");
  assert.equal(await pair.send(false), "stream");
});

Deno.test("Peers.send() uses the main connection while the peer rejects a control connection", async () => {
  let attempts = 0;
  using pair = await setUp(({ purpose }) =>
    purpose === "control" && ++attempts === 1 ? { reject: "not now" } : { ok: true }
  );
  for (let ms = 0; ms < CONTROL_RETRY_MS; ms += STEP_MS) assert.equal(await pair.send(), "stream");
  await pair.world.simClock.runFor(STEP_MS);
  assert.deepEqual([await pair.send(), await pair.send()], ["stream", "control"]);
});

Deno.test("disconnect() checks a control connection by its own handshake, on both sides", async () => {
  using pair = await setUp();
  for (const side of [pair.node.peers, pair.other.server]) {
    assert.deepEqual([await pair.send(), await pair.send()], ["stream", "control"]);
    side.disconnect(({ purpose }: Hello) => purpose === "control", "The secret is outdated.");
    await pair.world.simClock.runFor(CONTROL_RETRY_MS);
    assert.equal(pair.other.server.connections, 1);
  }
});

Deno.test("RpcServer keeps one control connection, and only with the main connection of its process", async () => {
  using pair = await setUp();
  const { node, other: { server }, world } = pair;
  await pair.openControl(world.random.uuid());
  assert.equal(server.connections, 1);
  await pair.openControl();
  await pair.openControl();
  assert.equal(server.connections, 2);
  node.peers.remove(2);
  await world.simClock.runFor(STEP_MS);
  assert.equal(server.connections, 0);
});

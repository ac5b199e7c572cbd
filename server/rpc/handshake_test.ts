import assert from "node:assert/strict";
import fc from "fast-check";
import { ByteWriter, type Connection, MalformedError } from "../../world/mod.ts";
import { encodeFrame, FrameKind, FrameReader } from "./frame.ts";
import {
  type Acceptance,
  acceptHandshake,
  decodeHello,
  decodeRejection,
  encodeHello,
  encodeRejection,
  HandshakeRejectedError,
  type Hello,
  initiateHandshake,
  MAX_HANDSHAKE_BODY_BYTES,
  NO_CLUSTER,
  type NodeIdentity,
  type Opening,
  PROTOCOL_VERSION,
  PROTOCOL_VERSION_MIN,
  RejectionCode,
  versionRejection,
} from "./handshake.ts";
import { ClaimKind, type NodeKeys } from "./proof.ts";
import {
  keysOf,
  makeSimWorld,
  NO_KEYS,
  type SimTestWorld,
  startNode,
} from "../../tests/helpers/rpc/mod.ts";

const identity: NodeIdentity = {
  nodeId: 3,
  clusterId: NO_CLUSTER,
  incarnation: "01234567-89ab-4def-8123-456789abcdef",
  nodeEpoch: "fedcba98-7654-4210-9edc-ba9876543210",
  raftAddress: { host: "::1", port: 6001 },
  clientAddress: { host: "db-1.example", port: 9091 },
  pastNodeEpochs: {
    confirmed: "00000001-7654-8210-9edc-ba9876543210",
    pending: ["00000002-7654-8210-9edc-ba9876543210"],
  },
  rollbackCounter: 2 ** 40,
};
const opening: Opening = {
  purpose: "stream",
  nonce: "01234567-89ab-4def-8123-000000000000",
  forNode: 7,
  hasPacketMac: true,
  claim: { kind: ClaimKind.token, endS: 2 ** 33 },
};

/** The decoded `hello` for these fields. */
function decoded({ nonce: _, ...said }: Opening, self = identity): Hello {
  return { ...self, ...said, isAuthenticated: false, version: PROTOCOL_VERSION };
}

Deno.test("decodeHello() returns what encodeHello() has encoded", () => {
  for (const purpose of ["stream", "visit", "control"] as const) {
    const said = { ...opening, purpose };
    assert.deepEqual(decodeHello(encodeHello(identity, said)), decoded(said));
  }
});

Deno.test("decodeHello() ignores fields of later versions", () => {
  const longer = new ByteWriter().raw(encodeHello(identity, opening)).string("new").copy();
  assert.deepEqual(decodeHello(longer), decoded(opening));
});

Deno.test("decodeHello() throws only MalformedError for random or corrupt bytes", async () => {
  const good = encodeHello(identity, opening);
  const damaged = fc.array(fc.tuple(fc.nat(good.length - 1), fc.nat(255))).map((edits) => {
    const bytes = good.slice();
    for (const [at, value] of edits) bytes[at] = value;
    return bytes;
  });
  const cut = fc.nat(good.length).map((length) => good.subarray(0, length));
  await fc.assert(fc.property(fc.oneof(fc.uint8Array(), damaged, cut), (bytes) => {
    for (const decode of [decodeHello, decodeRejection]) {
      try {
        decode(bytes);
      } catch (error) {
        assert.ok(error instanceof MalformedError, String(error));
      }
    }
  }));
});

Deno.test("versionRejection() accepts only the versions from the last release to the next one", () => {
  const rejectionOf = (version: number) => {
    const body = encodeHello(identity, opening);
    new DataView(body.buffer).setUint16(4, version, true);
    return versionRejection(body);
  };
  for (const version of [PROTOCOL_VERSION_MIN, PROTOCOL_VERSION, PROTOCOL_VERSION + 1]) {
    assert.equal(rejectionOf(version), undefined);
  }
  for (const version of [PROTOCOL_VERSION_MIN - 1, PROTOCOL_VERSION + 2]) {
    assert.match(rejectionOf(version)!, /versions \d+ and \d+: .* Stop all nodes/);
  }
});

Deno.test("encodeRejection() truncates the reason to fit in a handshake frame", async () => {
  await fc.assert(fc.property(fc.string({ unit: "grapheme", maxLength: 5000 }), (reason) => {
    const body = encodeRejection({ reason, code: RejectionCode.removed });
    assert.ok(body.length <= MAX_HANDSHAKE_BODY_BYTES - 32);
    assert.equal(decodeRejection(body).code, RejectionCode.removed);
  }));
  const refusal = { reason: "full", code: RejectionCode.otherCluster };
  assert.deepEqual(decodeRejection(encodeRejection(refusal)), {
    ...refusal,
    isAuthenticated: false,
  });
});

const timeoutMs = 1000;

/** The options that both sides of a test share. */
function sharedOf({ clock, random }: SimTestWorld) {
  const admit = (): Acceptance => ({ ok: true });
  return { clock, random, timeoutMs, network: {}, keys: keysOf("ours"), admit };
}

async function connectPair(world: SimTestWorld): Promise<[Connection, Connection]> {
  const listener = await world.network(2).listen({ host: "node2", port: 7 });
  world.network(1);
  const [client, server] = await world.settle(Promise.all([
    world.network(1).connect(listener.address, { timeoutMs }),
    listener.accept(),
  ]));
  listener.close();
  return [client, server!];
}

Deno.test("acceptHandshake() rejects an incompatible version with a reason", async () => {
  const world = makeSimWorld();
  const { identity, close } = await startNode(world, 3);
  const [client, server] = await connectPair(world);
  const accepting = acceptHandshake(server, { ...sharedOf(world), self: () => identity });
  const body = encodeHello(identity, opening);
  new DataView(body.buffer).setUint16(4, PROTOCOL_VERSION + 2, true);
  await client.write(encodeFrame({ kind: FrameKind.hello, method: 0, callId: 0 }, body));
  await assert.rejects(world.settle(accepting), HandshakeRejectedError);
  const reader = new FrameReader({ bufferBytes: 4096, maxBodyBytes: 4000 });
  while (!reader.next()) {
    const got = await world.settle(client.read(reader.space()));
    assert.ok(got !== null, "the refusal comes before the end");
    reader.filled(got);
  }
  assert.equal(reader.kind, FrameKind.refused);
  const version = new RegExp(`protocol versions ${PROTOCOL_VERSION + 2}`);
  assert.match(decodeRejection(reader.body).reason, version);
  close();
});

Deno.test("initiateHandshake() can reject the peer, and both sides get the reason", async () => {
  const world = makeSimWorld();
  const { identity, close } = await startNode(world, 3);
  const [client, server] = await connectPair(world);
  const shared = { ...sharedOf(world), self: () => identity };
  const accepting = acceptHandshake(server, shared);
  const beginning = initiateHandshake(client, {
    ...shared,
    admit: (_hello, side) => side === "outgoing" ? { reject: "wrong cluster" } : { ok: true },
    purpose: "stream",
    forNode: 3,
  });
  await assert.rejects(world.settle(beginning), /wrong cluster/);
  const { connection, reader } = await world.settle(accepting);
  while (!reader.next()) {
    const got = await world.settle(connection.read(reader.space()));
    assert.ok(got !== null, "the refusal comes before the end");
    reader.filled(got);
  }
  assert.equal(reader.kind, FrameKind.refused);
  assert.match(decodeRejection(reader.body).reason, /wrong cluster/);
  close();
});

Deno.test("initiateHandshake() times out if the peer never responds", async () => {
  const world = makeSimWorld();
  const { identity, close } = await startNode(world, 3);
  const [client] = await connectPair(world);
  const shared = { ...sharedOf(world), self: () => identity };
  const beginning = initiateHandshake(client, { ...shared, purpose: "visit", forNode: 0 });
  await assert.rejects(world.settle(beginning), /handshake with .* timed out after 1000 ms/);
  close();
});

Deno.test("initiateHandshake() suggests that the address may be a client port", async () => {
  const world = makeSimWorld();
  const { identity, close } = await startNode(world, 3);
  const [client, server] = await connectPair(world);
  const shared = { ...sharedOf(world), self: () => identity };
  const beginning = initiateHandshake(client, { ...shared, purpose: "visit", forNode: 0 });
  const refusal = new TextEncoder().encode("ERR unknown command");
  await server.write(Uint8Array.of(refusal.length, 0, 0, 0, ...refusal));
  await assert.rejects(
    world.settle(beginning),
    /does not use the inter-node protocol.*a client port/,
  );
  close();
});

/** Runs a handshake from node 1 to node 3, and returns each side's view of the other. */
async function meet(
  keys: { caller: NodeKeys; other: NodeKeys },
  { acceptance = { ok: true }, forNode = 3 }: { acceptance?: Acceptance; forNode?: number } = {},
) {
  const world = makeSimWorld();
  const [client, server] = await connectPair(world);
  const seen: Partial<Record<"incoming" | "outgoing", Hello>> = {};
  const shared = {
    ...sharedOf(world),
    admit: (hello: Hello, side: "incoming" | "outgoing"): Acceptance => {
      seen[side] = hello;
      return side === "incoming" ? acceptance : { ok: true };
    },
  };
  const accepting = acceptHandshake(server, { ...shared, self: () => identity, keys: keys.other });
  const self = () => ({ ...identity, nodeId: 1 });
  const beginning = initiateHandshake(client, {
    ...shared,
    forNode,
    self,
    keys: keys.caller,
    purpose: "stream",
  });
  const [begun] = await world.settle(Promise.allSettled([beginning, accepting]));
  const error = begun.status === "rejected" ? begun.reason as HandshakeRejectedError : null;
  return { ...seen, refusal: error?.peerRejection };
}

const [ours, theirs] = [keysOf("ours"), keysOf("theirs")];

Deno.test("A handshake authenticates either both sides or neither", async () => {
  const both = await meet({ caller: ours, other: ours });
  assert.deepEqual([both.incoming?.isAuthenticated, both.outgoing?.isAuthenticated], [true, true]);
  for (const keys of [{ caller: theirs, other: ours }, { caller: NO_KEYS, other: ours }]) {
    const { incoming, outgoing } = await meet(keys);
    assert.deepEqual([incoming?.isAuthenticated, outgoing?.isAuthenticated], [false, false]);
  }
  const impostor = await meet({ caller: ours, other: NO_KEYS });
  assert.equal(impostor.outgoing?.isAuthenticated, false);
});

Deno.test("A rejection is authenticated only if the rejecting node has the initiator's key", async () => {
  const acceptance = { reject: "removed", code: RejectionCode.removed };
  const refusalFor = async (caller: NodeKeys, other: NodeKeys) =>
    (await meet({ caller, other }, { acceptance })).refusal;
  const { reject: reason, code } = acceptance;
  assert.deepEqual(await refusalFor(ours, ours), { reason, code, isAuthenticated: true });
  for (const [caller, other] of [[ours, theirs], [ours, NO_KEYS], [NO_KEYS, ours]] as const) {
    assert.deepEqual(await refusalFor(caller, other), { reason, code, isAuthenticated: false });
  }
});

Deno.test("acceptHandshake() rejects a connection that was intended for another node", async () => {
  const { incoming, refusal } = await meet({ caller: ours, other: ours }, { forNode: 5 });
  assert.equal(incoming, undefined, "nothing follows from it");
  assert.match(refusal!.reason, /^expected node 5 at this address, but found node 3$/);
});

Deno.test("acceptHandshake() rejects a proof that is replayed from another connection", async () => {
  const world = makeSimWorld();
  const heard: Uint8Array[] = [];
  /** Records the initiator's frames, or replays the recording. */
  const through = (client: Connection, replay: boolean): Connection => ({
    remote: client.remote,
    read: (into) => client.read(into),
    close: () => client.close(),
    write: (bytes) => {
      if (!replay) heard.push(bytes.slice());
      return client.write(replay ? heard.shift()! : bytes);
    },
  });
  const proved: boolean[] = [];
  for (const replay of [false, true]) {
    const [client, server] = await connectPair(world);
    const admit = (hello: Hello, side: "incoming" | "outgoing"): Acceptance => {
      if (side === "incoming") proved.push(hello.isAuthenticated);
      return { ok: true };
    };
    const shared = { ...sharedOf(world), self: () => identity, admit };
    await world.settle(Promise.all([
      acceptHandshake(server, shared),
      initiateHandshake(through(client, replay), { ...shared, purpose: "stream", forNode: 3 }),
    ]));
  }
  assert.deepEqual(proved, [true, false]);
});

// 1. Node 3 has changed its address. An attacker listens at the old one, which node 1 still uses.
// 2. The attacker relays the entire handshake to the new address.
// 3. The attacker then impersonates node 1.
Deno.test("A man in the middle cannot impersonate a node after the handshake", async () => {
  const world = makeSimWorld();
  const [client, stranger] = await connectPair(world);
  const [onward, server] = await connectPair(world);
  const passOn = async (from: Connection, to: Connection) => {
    const memory = new Uint8Array(4096);
    const count = await from.read(memory);
    await to.write(memory.subarray(0, count ?? 0));
  };
  const shared = { ...sharedOf(world), self: () => identity };
  const [session] = await world.settle(Promise.all([
    acceptHandshake(server, shared),
    initiateHandshake(client, { ...shared, purpose: "stream", forNode: 3 }),
    (async () => {
      for (let i = 0; i < 2; i++) {
        await passOn(stranger, onward);
        await passOn(onward, stranger);
      }
    })(),
  ]));
  assert.equal(session.hello.isAuthenticated, true);
  const lie = encodeFrame({ kind: FrameKind.oneway, method: 1, callId: 0 }, new Uint8Array(30));
  // The first length that is read also covers the bytes that follow it.
  for (let i = 0; i < 2; i++) await onward.write(lie);
  await assert.rejects(
    world.settle(session.connection.read(session.reader.space())),
    /was modified in transit/,
  );
});

import assert from "node:assert/strict";
import fc from "fast-check";
import { ByteWriter, type Connection, MalformedError } from "../../world/mod.ts";
import { encodeFrame, FrameKind, FrameReader } from "./frame.ts";
import {
  acceptHandshake,
  type Admission,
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

/** What a `hello` with these fields says. */
function decoded({ nonce: _, ...said }: Opening, self = identity): Hello {
  return { ...self, ...said, isProved: false, version: PROTOCOL_VERSION };
}

Deno.test("decodeHello() returns what encodeHello() has encoded", () => {
  for (const purpose of ["stream", "visit"] as const) {
    const said = { ...opening, purpose };
    assert.deepEqual(decodeHello(encodeHello(identity, said)), decoded(said));
  }
});

Deno.test("decodeHello() ignores fields of later versions", () => {
  const longer = new ByteWriter().raw(encodeHello(identity, opening)).string("new").copy();
  assert.deepEqual(decodeHello(longer), decoded(opening));
});

Deno.test("decodeHello() throws only MalformedError, for any bytes and any damage", () => {
  const good = encodeHello(identity, opening);
  const damaged = fc.array(fc.tuple(fc.nat(good.length - 1), fc.nat(255))).map((edits) => {
    const bytes = good.slice();
    for (const [at, value] of edits) bytes[at] = value;
    return bytes;
  });
  const cut = fc.nat(good.length).map((length) => good.subarray(0, length));
  fc.assert(fc.property(fc.oneof(fc.uint8Array(), damaged, cut), (bytes) => {
    for (const decode of [decodeHello, decodeRejection]) {
      try {
        decode(bytes);
      } catch (error) {
        assert.ok(error instanceof MalformedError, String(error));
      }
    }
  }));
});

Deno.test("versionRejection() accepts neighbouring versions, and says what to upgrade", () => {
  const rejectionOf = (version: number) => {
    const body = encodeHello(identity, opening);
    new DataView(body.buffer).setUint16(4, version, true);
    return versionRejection(body);
  };
  for (const more of [0, 1, -1]) assert.equal(rejectionOf(PROTOCOL_VERSION + more), undefined);
  for (const more of [2, -2]) {
    assert.match(rejectionOf(PROTOCOL_VERSION + more)!, /version \d+; .* Upgrade the older one/);
  }
});

Deno.test("encodeRejection() keeps any reason within a handshake frame", () => {
  fc.assert(fc.property(fc.string({ unit: "grapheme", maxLength: 5000 }), (reason) => {
    const body = encodeRejection({ reason, code: RejectionCode.removed });
    assert.ok(body.length <= MAX_HANDSHAKE_BODY_BYTES - 32);
    assert.equal(decodeRejection(body).code, RejectionCode.removed);
  }));
  const refusal = { reason: "full", code: RejectionCode.otherCluster };
  assert.deepEqual(decodeRejection(encodeRejection(refusal)), { ...refusal, isProved: false });
});

const timeoutMs = 1000;

/** What both sides of a test have. */
function sharedOf({ clock, random }: SimTestWorld) {
  const admit = (): Admission => ({ ok: true });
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

Deno.test("acceptHandshake() refuses a version that is too different, and says why", async () => {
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
  const version = new RegExp(`protocol version ${PROTOCOL_VERSION + 2}`);
  assert.match(decodeRejection(reader.body).reason, version);
  close();
});

Deno.test("initiateHandshake() can refuse the other side, and both sides get the reason", async () => {
  const world = makeSimWorld();
  const { identity, close } = await startNode(world, 3);
  const [client, server] = await connectPair(world);
  const shared = { ...sharedOf(world), self: () => identity };
  const accepting = acceptHandshake(server, shared);
  const beginning = initiateHandshake(client, {
    ...shared,
    admit: (_hello, side) => side === "outgoing" ? { refuse: "wrong cluster" } : { ok: true },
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

Deno.test("initiateHandshake() fails when the other side never replies", async () => {
  const world = makeSimWorld();
  const { identity, close } = await startNode(world, 3);
  const [client] = await connectPair(world);
  const shared = { ...sharedOf(world), self: () => identity };
  const beginning = initiateHandshake(client, { ...shared, purpose: "visit", forNode: 0 });
  await assert.rejects(world.settle(beginning), /did not finish the handshake within 1000 ms/);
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
  await assert.rejects(world.settle(beginning), /does not speak as nodes do.*a client's port/);
  close();
});

/** A handshake of node 1 with node 3, both as they see each other. */
async function meet(
  keys: { caller: NodeKeys; other: NodeKeys },
  { admission = { ok: true }, forNode = 3 }: { admission?: Admission; forNode?: number } = {},
) {
  const world = makeSimWorld();
  const [client, server] = await connectPair(world);
  const seen: Partial<Record<"incoming" | "outgoing", Hello>> = {};
  const shared = {
    ...sharedOf(world),
    admit: (hello: Hello, side: "incoming" | "outgoing"): Admission => {
      seen[side] = hello;
      return side === "incoming" ? admission : { ok: true };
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
  return { ...seen, refusal: error?.byOther };
}

const [ours, theirs] = [keysOf("ours"), keysOf("theirs")];

Deno.test("A handshake proves to both sides that the other one has the key, or to none", async () => {
  const both = await meet({ caller: ours, other: ours });
  assert.deepEqual([both.incoming?.isProved, both.outgoing?.isProved], [true, true]);
  for (const keys of [{ caller: theirs, other: ours }, { caller: NO_KEYS, other: ours }]) {
    const { incoming, outgoing } = await meet(keys);
    assert.deepEqual([incoming?.isProved, outgoing?.isProved], [false, false]);
  }
  const impostor = await meet({ caller: ours, other: NO_KEYS });
  assert.equal(impostor.outgoing?.isProved, false);
});

Deno.test("A refusal is proved only by a node that has the caller's key", async () => {
  const admission = { refuse: "removed", code: RejectionCode.removed };
  const refusalFor = async (caller: NodeKeys, other: NodeKeys) =>
    (await meet({ caller, other }, { admission })).refusal;
  const { refuse: reason, code } = admission;
  assert.deepEqual(await refusalFor(ours, ours), { reason, code, isProved: true });
  for (const [caller, other] of [[ours, theirs], [ours, NO_KEYS], [NO_KEYS, ours]] as const) {
    assert.deepEqual(await refusalFor(caller, other), { reason, code, isProved: false });
  }
});

Deno.test("acceptHandshake() refuses a call that was meant for another node", async () => {
  const { incoming, refusal } = await meet({ caller: ours, other: ours }, { forNode: 5 });
  assert.equal(incoming, undefined, "nothing follows from it");
  assert.match(refusal!.reason, /^node 5 was looked for here, but node 3 is there$/);
});

Deno.test("acceptHandshake() takes no proof that it has heard on another connection", async () => {
  const world = makeSimWorld();
  const heard: Uint8Array[] = [];
  /** Records what the caller sends, or sends what was recorded. */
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
    const admit = (hello: Hello, side: "incoming" | "outgoing"): Admission => {
      if (side === "incoming") proved.push(hello.isProved);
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

// 1. Node 3 has moved. A stranger answers at its old address, which node 1 still calls.
// 2. He passes on the whole handshake to the new one.
// 3. Then he speaks for node 1.
Deno.test("After a handshake, nobody in between can speak for one of the nodes", async () => {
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
  assert.equal(session.hello.isProved, true);
  const lie = encodeFrame({ kind: FrameKind.oneway, method: 1, callId: 0 }, new Uint8Array(30));
  // The first length that is read counts what is behind it, too.
  for (let i = 0; i < 2; i++) await onward.write(lie);
  await assert.rejects(
    world.settle(session.connection.read(session.reader.space())),
    /Somebody between this node and/,
  );
});

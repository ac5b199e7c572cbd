/**
 * The handshake between two nodes. Each one says who it is, proves that it belongs to the cluster, and either may refuse
 * the other.
 *
 * | frame | from | body |
 * | ----- | ---- | ---- |
 * | `hello` | the connecting side | see below |
 * | `challenge` | the other side | nonce uuid; the newest rotation of the nodes' secret, if the hello claims that |
 * | `proof` | the connecting side | HMAC over the two frames before (proof.ts), then its newest rotation, if that is another; empty: it has no key |
 * | `welcome` | the other side | HMAC over all frames before and the rest of this one, as bytes; then as `hello` |
 * | or `refused` | the other side | see below |
 *
 * ⛔ Until the proof is there, the `hello` is only a stranger's text: nothing may follow from it. The side that connects
 * proves itself first. Otherwise anybody could connect, and then try passwords on the answer at home.
 *
 * A rotation authenticates itself (membership/sealed_secret.ts). So a node that has missed one adopts it before the proof,
 * on either side, and both prove the newest secret.
 *
 * The connecting side checks the `welcome`, and may send `refused` itself. Bodies of `hello` and `welcome`:
 *
 * | field | type | |
 * | ----- | ---- | - |
 * | magic | 4 bytes | `WALN` |
 * | version | u16 | the sender's protocol version |
 * | purpose | u8 | 0 the node's only stream, 1 a visit (spec/DESIGN.md §7, joining) |
 * | has packet MAC | u8 | 1: the sender has the fast MAC for what follows the handshake (authenticated_connection.ts) |
 * | nonce | uuid | random |
 * | for node | u32 | whom it is meant for; 0: whoever is at the address |
 * | claim | u8 | what it proves itself with (`ClaimKind` in proof.ts) |
 * | token's end | u64 | seconds since 1970; 0: it has no token |
 * | node id | u32 | |
 * | cluster | uuid | all zero: the node belongs to none yet |
 * | incarnation | uuid | made with the data directory |
 * | node epoch | uuid | made at each start |
 * | raft address | string | `HOST:PORT` for other nodes |
 * | client address | string | `HOST:PORT` for clients |
 * | past node epochs | 1 and a uuid, or 0; u32, that many uuids | what the directory remembers (server/rpc/node_epochs.ts): the confirmed epoch, if there is one, and the pending ones |
 * | rollback counter | u64 | its value when the process began (server/cluster/rollback_detection/) |
 *
 * Later versions may add fields at the end. Older nodes ignore them. Body of `refused`:
 *
 * | field | type | |
 * | ----- | ---- | - |
 * | reason | string | |
 * | code | u8 | {@link RejectionCode} |
 * | proof | bytes | HMAC over all frames before, reason and code; empty: the other side had proved nothing |
 *
 * @module
 */

import { MAX_BODY_BYTES } from "../common/config.ts";
import {
  type Address,
  address,
  bool,
  ByteReader,
  ByteWriter,
  type Clock,
  concatBytes,
  type Connection,
  list,
  MalformedError,
  type Network,
  oneOf,
  orNull,
  type Random,
  struct,
  u32,
  u64,
  u8,
  uuid,
} from "../../world/mod.ts";
import {
  encodeFrame,
  FrameKind,
  FrameReader,
  HANDSHAKE_BUFFER_BYTES,
  READ_BUFFER_BYTES,
} from "./frame.ts";
import type { PastNodeEpochs } from "./node_epochs.ts";
import { AuthenticatedConnection } from "./authenticated_connection.ts";
import {
  type Claim,
  ClaimKind,
  isSameProof,
  type NodeKeys,
  prove,
  type RotatingSecret,
  type SecretSession,
} from "./proof.ts";

/**
 * The protocol version of this program. Nodes whose versions differ by at most one work together. A node reads metadata
 * up to the format of the same number (server/metadata/command.ts).
 */
export const PROTOCOL_VERSION = 1;
/** The cluster UUID of a node that belongs to no cluster yet. */
export const NO_CLUSTER = "00000000-0000-0000-0000-000000000000";
/** A `welcome` needs none: it answers to two that are signed with it. */
const NO_NONCE = NO_CLUSTER;
const NO_PROOF = new Uint8Array(0);
const NONCE_BYTES = 16;
const PROOF_BYTES = 32;
/** Largest body of a handshake frame. A rotation for 256 nodes has 43 KiB. */
export const MAX_HANDSHAKE_BODY_BYTES = 48 * 1024;
const MAX_REASON_BYTES = 1024;
const MAGIC = 0x4e4c4157; // "WALN" as little-endian u32

/** What a node tells about itself. */
export interface NodeIdentity {
  nodeId: number;
  /** {@link NO_CLUSTER} while joining. */
  clusterId: string;
  incarnation: string;
  nodeEpoch: string;
  raftAddress: Address;
  clientAddress: Address;
  /** Earlier node epochs of the directory. */
  pastNodeEpochs: PastNodeEpochs;
  /** The directory's rollback counter when the process began. */
  rollbackCounter: number;
}

/** `stream`: a node's only lasting connection to another node. `visit`: a connection for a single call. */
export type ConnectionPurpose = "stream" | "visit";

/** What a `hello` says besides who sends it. */
export interface Opening {
  purpose: ConnectionPurpose;
  nonce: string;
  /** The node that it is meant for; 0: whoever is at the address. */
  forNode: number;
  claim: Claim;
  /** Whether the sender has `Network.packetMac`. */
  hasPacketMac: boolean;
}

/** What the other side of a connection has sent about itself. */
export interface Hello extends NodeIdentity, Omit<Opening, "nonce"> {
  version: number;
  /** ⛔ Whether it has proved its {@link claim}. If not, a stranger may have written all of this. */
  isProved: boolean;
  /** ⛔ What it has proved is a secret that was replaced. Such a node must be refused. */
  isOutdated?: boolean;
  /** Missing in a cluster with a password. */
  session?: SecretSession;
}

/** Why a node is refused. */
export const RejectionCode = {
  /** It may be accepted later. */
  notNow: 0,
  /** Its incarnation was removed from the cluster. Final. */
  removed: 1,
  /** Its id belongs to another data directory, as far as the other side knows. */
  otherDisk: 2,
  /** It belongs to another cluster. */
  otherCluster: 3,
  /** Its data directory is an older copy. Final. */
  rolledBackCopy: 4,
  /** Another process with its id and data directory is connected. It may be accepted when that one is gone. */
  alreadyRunning: 5,
  /** The other side has the same id. Mostly the node has connected to itself. */
  sameId: 6,
  /** The other side belongs to no cluster yet. */
  noCluster: 7,
  /** A new node needs a token to join the other side's cluster. */
  needsToken: 8,
} as const;
/** One of {@link RejectionCode}, or a code of a later version. */
export type RejectionCode = number;

/** What the refusing side sends. */
export interface Refusal {
  reason: string;
  code: RejectionCode;
  /** Whether it has proved that it belongs to the cluster. Any program can listen at the address of a node that is down. */
  isProved: boolean;
}

/**
 * Whether a node is accepted. The reason appears in both nodes' logs, so it should say what to do. The default code is
 * `notNow`.
 */
export type Admission =
  | { ok: true }
  | { refuse: string; code?: RejectionCode; isWrongPassword?: boolean };
/** The node's policy, for connections in both directions. */
export type Admit = (hello: Hello, side: "incoming" | "outgoing") => Admission;

/** One side has refused the other. */
export class HandshakeRejectedError extends Error {
  override readonly name = "HandshakeRejectedError";
  constructor(
    message: string,
    /** What the other side sent; `null` if this side refused. */
    readonly byOther: Refusal | null,
  ) {
    super(message);
  }
}

/** What follows magic and version in `hello` and `welcome`. */
const HELLO = struct<NodeIdentity & Opening>({
  purpose: oneOf(["stream", "visit"]),
  hasPacketMac: bool,
  nonce: uuid,
  forNode: u32,
  claim: struct({ kind: u8, endS: u64 }),
  nodeId: u32,
  clusterId: uuid,
  incarnation: uuid,
  nodeEpoch: uuid,
  raftAddress: address,
  clientAddress: address,
  pastNodeEpochs: struct({ confirmed: orNull(uuid), pending: list(uuid) }),
  rollbackCounter: u64,
});

/** Encodes the body of `hello` and `welcome`. */
export function encodeHello(self: NodeIdentity, opening: Opening): Uint8Array {
  const writer = new ByteWriter().u32(MAGIC).u16(PROTOCOL_VERSION);
  HELLO.write(writer, { ...self, ...opening });
  return writer.copy();
}

/** Nothing in it is proved yet. @throws {MalformedError} if it is not a hello of a version that this one can read. */
export function decodeHello(body: Uint8Array): Hello {
  const reader = new ByteReader(body);
  const version = readVersion(reader);
  const { nonce: _, ...hello } = HELLO.read(reader); // the nonce only has to be signed
  return { ...hello, version, isProved: false };
}

function readVersion(reader: ByteReader): number {
  if (reader.u32() !== MAGIC) {
    throw new MalformedError("The other side is not a Walrus node (is this a client port?).");
  }
  return reader.u16();
}

/**
 * Why the protocol version in a `hello` doesn't fit; `undefined` if it does. Check it first: other versions may have other
 * fields.
 *
 * @throws {MalformedError}
 */
export function versionRejection(body: Uint8Array): string | undefined {
  const version = readVersion(new ByteReader(body));
  if (Math.abs(version - PROTOCOL_VERSION) <= 1) return undefined;
  return `One node speaks protocol version ${version}, the other one version ${PROTOCOL_VERSION}; only ` +
    `neighbouring versions work together. Upgrade the older one step by step.`;
}

/** Encodes the body of `refused`, without the proof. */
export function encodeRejection({ code, reason }: Pick<Refusal, "code" | "reason">): Uint8Array {
  let text = reason;
  while (new TextEncoder().encode(text).length > MAX_REASON_BYTES) {
    text = text.slice(0, Math.floor(text.length / 2));
  }
  return new ByteWriter().string(text).u8(code).copy();
}

/** `isRight`: whether a proof is right, for what was refused. @throws {MalformedError} */
export function decodeRejection(
  body: Uint8Array,
  isRight: (proof: Uint8Array, refused: Uint8Array) => boolean = () => false,
): Refusal {
  const reader = new ByteReader(body);
  const reason = reader.string(MAX_REASON_BYTES);
  const code = reader.u8();
  const refused = body.subarray(0, body.length - reader.remainingBytes);
  return { reason, code, isProved: isRight(reader.rest(), refused) };
}

/** What both sides need. */
export interface HandshakeOptions {
  clock: Clock;
  random: Random;
  /** Called at every handshake: the identity changes when this node joins. */
  self: () => NodeIdentity;
  keys: NodeKeys;
  admit: Admit;
  /** What the connection belongs to. If it encrypts nothing, nodes authenticate all that follows the handshake. */
  network: Pick<Network, "isEncrypted" | "packetMac">;
  /** Time limit for the handshake, milliseconds. */
  timeoutMs: number;
  /** Largest body of a message; all nodes of a cluster need the same. Default: {@link MAX_BODY_BYTES}. */
  maxBodyBytes?: number | undefined;
}

/** The result of a handshake. `reader` contains what arrived after it. */
export interface HandshakeResult {
  hello: Hello;
  /** ⛔ Use it in place of the connection that was given: what comes from that one may be a stranger's. */
  connection: Connection;
  reader: FrameReader;
}

/**
 * Performs the handshake on the connecting side. Closes the connection if it fails.
 *
 * @param options `forNode`: the node that should be there; 0: any.
 * @throws {HandshakeRejectedError} if either side refuses, {MalformedError | NetworkError} if the other side is not a
 * node.
 */
export function initiateHandshake(
  connection: Connection,
  options: HandshakeOptions & Pick<Opening, "forNode" | "purpose">,
): Promise<HandshakeResult> {
  return withDeadline(connection, options, async (reader) => {
    const { forNode, keys, network, purpose, random, self } = options;
    const { key: firstKey, ...claim } = await keys.own();
    const hasPacketMac = !!network.packetMac;
    const nonce = random.uuid();
    const hello = encodeHello(self(), { purpose, nonce, forNode, claim, hasPacketMac });
    await writeHandshake(connection, FrameKind.hello, hello);
    await readFrame(connection, reader, FrameKind.challenge);
    const said = [hello, reader.body.slice()];
    const rotating = claim.kind === ClaimKind.secret ? keys.rotating : undefined;
    const offered = said[1]!.subarray(NONCE_BYTES);
    rotating?.learn(offered);
    const generation = rotating?.generation ?? 0, rotation = rotating?.rotation ?? offered;
    const key = rotating === undefined ? firstKey : (await keys.own()).key;
    const proof = key === null ? NO_PROOF : prove(key, "connect", said);
    const parts = isSameProof(rotation, offered) ? [proof] : [proof, rotation];
    await writeHandshake(connection, FrameKind.proof, concatBytes(parts));
    const isRight = (purpose: "refuse" | "welcome") => (proof: Uint8Array, body: Uint8Array) =>
      key !== null && isSameProof(proof, prove(key, purpose, [...said, body]));
    await readFrame(connection, reader, FrameKind.welcome, isRight("refuse"));
    const welcome = new ByteReader(reader.body);
    const given = welcome.bytes();
    const body = welcome.rest();
    const misfit = versionRejection(body);
    if (misfit !== undefined) await refuse(connection, { refuse: misfit });
    const other: Hello = {
      ...decodeHello(body),
      claim,
      isProved: isRight("welcome")(given, body),
      ...rotating && sessionOf(rotating, { generation, transcript: said }),
    };
    const session = begin(connection, reader, options, {
      key: other.isProved ? key : null,
      isCaller: true,
      hasPacketMac: hasPacketMac && other.hasPacketMac,
      said: [...said, body],
    });
    const admission = options.admit(other, "outgoing");
    if ("refuse" in admission) await refuse(session.connection, admission, { hello: other });
    return { hello: other, ...session };
  });
}

/**
 * Performs the handshake on the listening side. Closes the connection if it fails.
 *
 * @throws {HandshakeRejectedError | MalformedError | NetworkError}
 */
export function acceptHandshake(
  connection: Connection,
  options: HandshakeOptions,
): Promise<HandshakeResult> {
  return withDeadline(connection, options, async (reader) => {
    const { keys, network, random } = options;
    const self = options.self();
    await readFrame(connection, reader, FrameKind.hello);
    const body = reader.body.slice();
    const misfit = versionRejection(body);
    if (misfit !== undefined) await refuse(connection, { refuse: misfit });
    const claimed = decodeHello(body);
    const { rotating } = keys, hasSecret = claimed.claim.kind === ClaimKind.secret;
    const offered = hasSecret && rotating ? rotating.rotation : NO_PROOF;
    const challenge = new ByteWriter().uuid(random.uuid()).raw(offered).copy();
    await writeHandshake(connection, FrameKind.challenge, challenge);
    await readFrame(connection, reader, FrameKind.proof);
    const said = [body, challenge];
    const proof = reader.body.slice(0, PROOF_BYTES);
    if (hasSecret) rotating?.learn(reader.body.slice(PROOF_BYTES));
    const generation = rotating?.generation ?? 0;
    const fits = (key: Uint8Array) => isSameProof(proof, prove(key, "connect", said));
    const current = (await keys.accepted(claimed.claim)).find(fits);
    // A removed node believes a refusal only if it is signed with the secret that it has.
    const key = current ?? (hasSecret ? rotating?.retiredKeys().find(fits) : undefined);
    const hello: Hello = {
      ...claimed,
      isProved: key !== undefined,
      ...rotating &&
        sessionOf(rotating, { generation: key === current ? generation : -1, transcript: said }),
    };
    const admission = isForOther(hello, self) ?? options.admit(hello, "incoming");
    if ("refuse" in admission) await refuse(connection, admission, { hello, key, said });
    const { claim, nodeId, purpose } = hello;
    const hasPacketMac = !!network.packetMac;
    const opening = { purpose, nonce: NO_NONCE, forNode: nodeId, claim, hasPacketMac };
    const answer = encodeHello(self, opening);
    const respondToProof = key === undefined ? NO_PROOF : prove(key, "welcome", [...said, answer]);
    const welcome = new ByteWriter().bytes(respondToProof).raw(answer).copy();
    await writeHandshake(connection, FrameKind.welcome, welcome);
    const session = begin(connection, reader, options, {
      key: key ?? null,
      isCaller: false,
      hasPacketMac: hasPacketMac && hello.hasPacketMac,
      said: [...said, answer],
    });
    return { hello, ...session };
  });
}

/** The secret may have been replaced during the handshake, too. */
function sessionOf(
  { generation }: RotatingSecret,
  session: SecretSession,
): Pick<Hello, "isOutdated" | "session"> {
  return { session, isOutdated: session.generation < generation };
}

/**
 * ⛔ A stranger at the address of a node that is down could pass on what it gets to another node, and talk to that one in
 * the caller's name. So the caller signs whom it calls.
 */
function isForOther({ forNode }: Hello, { nodeId }: NodeIdentity): { refuse: string } | null {
  if (forNode === 0 || forNode === nodeId) return null;
  return { refuse: `node ${forNode} was looked for here, but node ${nodeId} is there` };
}

/** @throws {HandshakeRejectedError} always, after the other side has been told. */
async function refuse(
  connection: Connection,
  { code = RejectionCode.notNow, refuse: reason }: { refuse: string; code?: RejectionCode },
  { hello, key, said = [] }: {
    hello?: Hello;
    key?: Uint8Array | undefined;
    said?: readonly Uint8Array[];
  } = {},
): Promise<never> {
  const body = encodeRejection({ reason, code });
  const proof = key === undefined ? NO_PROOF : prove(key, "refuse", [...said, body]);
  await writeHandshake(connection, FrameKind.refused, concatBytes([body, proof]));
  const who = hello === undefined ? "a node" : `node ${hello.nodeId}`;
  throw new HandshakeRejectedError(`Refused ${who} at ${connection.remote}: ${reason}`, null);
}

/**
 * ⛔ Who answers at the address of a node that is down could pass on the whole handshake to the node's new address. So what
 * comes after it is authenticated with keys that only the two nodes know.
 */
function begin(
  connection: Connection,
  reader: FrameReader,
  { maxBodyBytes = MAX_BODY_BYTES, network }: HandshakeOptions,
  { hasPacketMac, isCaller, key, said }: {
    key: Uint8Array | null;
    isCaller: boolean;
    /** Whether both sides have it. */
    hasPacketMac: boolean;
    said: readonly Uint8Array[];
  },
): Pick<HandshakeResult, "connection" | "reader"> {
  const limits = { bufferBytes: READ_BUFFER_BYTES, maxBodyBytes };
  if (key === null || network.isEncrypted) return { connection, reader: reader.upgraded(limits) };
  const packetMac = hasPacketMac ? network.packetMac! : null;
  const [caller, callee] = [prove(key, "caller", said), prove(key, "callee", said)];
  const authenticated = new AuthenticatedConnection(connection, {
    packetMac,
    sendKey: isCaller ? caller : callee,
    receiveKey: isCaller ? callee : caller,
    arrived: reader.rest,
  });
  return { connection: authenticated, reader: new FrameReader(limits) };
}

async function withDeadline(
  connection: Connection,
  options: HandshakeOptions,
  work: (reader: FrameReader) => Promise<HandshakeResult>,
): Promise<HandshakeResult> {
  let isLate = false;
  // Closing the connection ends a pending read or write.
  const timer = options.clock.after(options.timeoutMs, () => {
    isLate = true;
    connection.close();
  });
  try {
    const reader = new FrameReader({
      bufferBytes: HANDSHAKE_BUFFER_BYTES,
      maxBodyBytes: MAX_HANDSHAKE_BODY_BYTES,
    });
    return await work(reader);
  } catch (error) {
    connection.close();
    if (!isLate) throw error;
    throw new MalformedError(
      `${connection.remote} did not finish the handshake within ${options.timeoutMs} ms.`,
    );
  } finally {
    timer.cancel();
  }
}

/** Reads the next frame, which must be of this kind. `isRight`: see {@link decodeRejection}. */
async function readFrame(
  connection: Connection,
  reader: FrameReader,
  kind: FrameKind,
  isRight?: Parameters<typeof decodeRejection>[1],
): Promise<void> {
  while (!hasFrame(connection, reader)) {
    const count = await connection.read(reader.space());
    if (count === null) {
      throw new MalformedError(`${connection.remote} closed the connection during the handshake.`);
    }
    reader.filled(count);
  }
  if (reader.kind === kind) return;
  if (reader.kind !== FrameKind.refused) {
    throw new MalformedError(`A frame of kind ${reader.kind} is not part of a handshake.`);
  }
  const refusal = decodeRejection(reader.body, isRight);
  const text = `${connection.remote} refused this node: ${refusal.reason}`;
  throw new HandshakeRejectedError(text, refusal);
}

function hasFrame(connection: Connection, reader: FrameReader): boolean {
  try {
    return reader.next();
  } catch (error) {
    throw new MalformedError(
      `${connection.remote} does not speak as nodes do to each other: is it a client's port, or a ` +
        `client? ${(error as Error).message}`,
    );
  }
}

function writeHandshake(connection: Connection, kind: FrameKind, body: Uint8Array): Promise<void> {
  return connection.write(encodeFrame({ kind, method: 0, callId: 0 }, body));
}

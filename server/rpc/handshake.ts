/**
 * The handshake between two nodes. Each node identifies and authenticates itself, and either may
 * reject the other.
 *
 * | frame | from | body |
 * | ----- | ---- | ---- |
 * | `hello` | initiator | see below |
 * | `challenge` | acceptor | nonce (uuid); the latest secret rotation, if the hello claims the cluster secret |
 * | `proof` | initiator | HMAC over both earlier frames (proof.ts), empty without a key; its rotation, if different |
 * | `welcome` | acceptor | HMAC (bytes) over the transcript and the remainder of this frame; the fields of `hello` |
 * | or `refused` | acceptor | see below |
 *
 * ⛔ The `hello` is untrusted until the proof arrives, and must have no effect before then. The
 * initiator authenticates first. Otherwise any host could connect and run an offline brute-force
 * attack on the response.
 *
 * A secret rotation is self-authenticating (membership/sealed_secret.ts). A node on either side
 * that has missed one adopts it before the proof, so both sides authenticate with the latest
 * secret.
 *
 * The initiator verifies the `welcome`, and may itself send `refused`. The body of `hello` and
 * `welcome`:
 *
 * | field | type | |
 * | ----- | ---- | - |
 * | magic | 4 bytes | `WALN` |
 * | version | u16 | the sender's protocol version |
 * | purpose | u8 | 0: the node's main connection; 1: a one-shot connection, used for joining; 2: control connection |
 * | has packet MAC | u8 | 0; ignored |
 * | nonce | uuid | random |
 * | for node | u32 | id of the target node, or 0 for any node at the address |
 * | claim | u8 | the type of credential (`ClaimKind` in proof.ts) |
 * | token expiry | u64 | Unix time in seconds, or 0 without a token |
 * | node id | u32 | |
 * | cluster | uuid | all zero if the node has not joined a cluster yet |
 * | incarnation | uuid | generated with the data directory |
 * | node epoch | uuid | generated at each start |
 * | raft address | string | `HOST:PORT` for other nodes |
 * | client address | string | `HOST:PORT` for clients |
 * | confirmed epoch | u8, uuid | 1 and the confirmed node epoch, or just 0 (node_epochs.ts) |
 * | pending epochs | u32, uuids | the number of pending node epochs, and the epochs |
 * | rollback counter | u64 | its value at process start (server/cluster/rollback_detection/) |
 *
 * Later versions may add fields at the end. Older nodes ignore them. Body of `refused`:
 *
 * | field | type | |
 * | ----- | ---- | - |
 * | reason | string | |
 * | code | u8 | {@link RejectionCode} |
 * | proof | bytes | HMAC over the transcript, reason and code; empty if the rejected node did not authenticate |
 *
 * @module
 */

import { MAX_BODY_BYTES } from "../common/config.ts";
import { METADATA_FORMAT } from "../common/metadata_version.ts";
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
 * The inter-node protocol version. It is also the newest metadata version that the node supports.
 * A node accepts peers from {@link PROTOCOL_VERSION_MIN} up to the version after its own.
 */
export const PROTOCOL_VERSION: number = METADATA_FORMAT;
/** The protocol version of the last release. No earlier release may run beside this build. */
export const PROTOCOL_VERSION_MIN = 7;
/** The cluster UUID of a node that belongs to no cluster yet. */
export const NO_CLUSTER = "00000000-0000-0000-0000-000000000000";
/** A `welcome` needs no nonce, because its proof covers the nonces of `hello` and `challenge`. */
const NO_NONCE = NO_CLUSTER;
const NO_PROOF = new Uint8Array(0);
const NONCE_BYTES = 16;
const PROOF_BYTES = 32;
/** Maximum body size of a handshake frame. A secret rotation for 256 nodes takes 43 KiB. */
export const MAX_HANDSHAKE_BODY_BYTES = 48 * 1024;
const MAX_REASON_BYTES = 1024;
const MAGIC = 0x4e4c4157; // "WALN" as little-endian u32

/** The identity that a node presents in the handshake. */
export interface NodeIdentity {
  nodeId: number;
  /** {@link NO_CLUSTER} while joining. */
  clusterId: string;
  incarnation: string;
  nodeEpoch: string;
  raftAddress: Address;
  clientAddress: Address;
  /** Earlier node epochs of the data directory. */
  pastNodeEpochs: PastNodeEpochs;
  /** The data directory's rollback counter at process start. */
  rollbackCounter: number;
}

/**
 * `stream` is a node's main persistent connection to a peer. `visit` is a one-shot connection for a
 * single RPC. `control` accompanies a main connection, and carries Raft messages (control_link.ts).
 */
export type ConnectionPurpose = "stream" | "visit" | "control";

/** The fields of a `hello` other than the sender's identity. */
export interface Opening {
  purpose: ConnectionPurpose;
  nonce: string;
  /** Id of the target node, or 0 for any node at the address. */
  forNode: number;
  claim: Claim;
  /** Reserved, and always false. */
  hasPacketMac: boolean;
}

/** The remote node's identity and authentication state. */
export interface Hello extends NodeIdentity, Omit<Opening, "nonce"> {
  version: number;
  /**
   * ⛔ Whether the node has authenticated its {@link claim}. If not, all other fields are untrusted.
   */
  isAuthenticated: boolean;
  /**
   * ⛔ Whether the node authenticated with a secret that has been rotated out. Such a node must be
   * rejected.
   */
  isOutdated?: boolean;
  /** Absent in a cluster that uses a password. */
  session?: SecretSession;
}

/** The reason for rejecting a node. */
export const RejectionCode = {
  /** A transient rejection. */
  notNow: 0,
  /** The node's incarnation was removed from the cluster. Permanent. */
  removed: 1,
  /** In the rejecting node's metadata, the node id belongs to another data directory. */
  otherDisk: 2,
  /** The node belongs to another cluster. */
  otherCluster: 3,
  /** The node's data directory was rolled back. Permanent. */
  rolledBackCopy: 4,
  /**
   * Another process with the same id and data directory is connected. Transient until that process
   * exits.
   */
  alreadyRunning: 5,
  /**
   * The rejecting node has the same id. This usually means that the node has connected to itself.
   */
  sameId: 6,
  /** The rejecting node has not joined a cluster yet. */
  noCluster: 7,
  /** The cluster requires a join token from new nodes. */
  needsToken: 8,
  /** The node doesn't support the cluster's metadata version. Permanent until it is upgraded. */
  tooOld: 9,
} as const;
/** One of {@link RejectionCode}, or a code of a later version. */
export type RejectionCode = number;

/** The content of a `refused` frame. */
export interface Rejection {
  reason: string;
  code: RejectionCode;
  /**
   * Whether the rejection is authenticated. Any process can listen at the address of a node that is
   * down.
   */
  isAuthenticated: boolean;
}

/**
 * The decision to accept or reject a node. The reason appears in both nodes' logs, so it should be
 * actionable. The default code is `notNow`.
 */
export type Acceptance =
  | { ok: true }
  | { reject: string; code?: RejectionCode; isFailedLogin?: boolean };
/** The node's acceptance policy, for both incoming and outgoing connections. */
export type Admit = (hello: Hello, side: "incoming" | "outgoing") => Acceptance;

/** One side rejected the other during the handshake. */
export class HandshakeRejectedError extends Error {
  override readonly name = "HandshakeRejectedError";
  constructor(
    message: string,
    /** The remote node's rejection, or `null` if the local node rejected the connection. */
    readonly peerRejection: Rejection | null,
    /**
     * Whether the local node rejected a removed node, or its own probe of an address in `--join`.
     */
    readonly isExpected: boolean = false,
  ) {
    super(message);
  }
}

/** The fields that follow the magic and version in `hello` and `welcome`. */
const HELLO = struct<NodeIdentity & Opening>({
  purpose: oneOf(["stream", "visit", "control"]),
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

/**
 * Decodes an unauthenticated `hello`.
 * @throws {MalformedError} if it is invalid or its version is unreadable.
 */
export function decodeHello(body: Uint8Array): Hello {
  const reader = new ByteReader(body);
  const version = readVersion(reader);
  const { nonce: _, ...hello } = HELLO.read(reader); // the nonce matters only for the transcript
  return { ...hello, version, isAuthenticated: false };
}

function readVersion(reader: ByteReader): number {
  if (reader.u32() !== MAGIC) {
    throw new MalformedError("The peer is not a Walrus node (is this a client port?).");
  }
  return reader.u16();
}

/**
 * Returns an error message if the protocol version in a `hello` is incompatible. Call it before
 * decoding, because other versions may have different fields.
 *
 * @throws {MalformedError}
 */
export function versionRejection(body: Uint8Array): string | undefined {
  const version = readVersion(new ByteReader(body));
  if (version >= PROTOCOL_VERSION_MIN && version <= PROTOCOL_VERSION + 1) return undefined;
  return `Incompatible protocol versions ${version} and ${PROTOCOL_VERSION}: these releases can't ` +
    "run in one cluster. Stop all nodes, and then start them with the newer release.";
}

/** Encodes the body of `refused`, without the proof. */
export function encodeRejection({ code, reason }: Pick<Rejection, "code" | "reason">): Uint8Array {
  let text = reason;
  while (new TextEncoder().encode(text).length > MAX_REASON_BYTES) {
    text = text.slice(0, Math.floor(text.length / 2));
  }
  return new ByteWriter().string(text).u8(code).copy();
}

/**
 * Decodes the body of `refused`, and verifies its proof with `isValidProof`.
 * @throws {MalformedError}
 */
export function decodeRejection(
  body: Uint8Array,
  isValidProof: (proof: Uint8Array, refused: Uint8Array) => boolean = () => false,
): Rejection {
  const reader = new ByteReader(body);
  const reason = reader.string(MAX_REASON_BYTES);
  const code = reader.u8();
  const refused = body.subarray(0, body.length - reader.remainingBytes);
  return { reason, code, isAuthenticated: isValidProof(reader.rest(), refused) };
}

/** Options for both sides of a handshake. */
export interface HandshakeOptions {
  clock: Clock;
  random: Random;
  /**
   * Returns the local identity. Called for every handshake, because the identity changes when the
   * node joins.
   */
  self: () => NodeIdentity;
  keys: NodeKeys;
  admit: Admit;
  /**
   * The connection's network. If it is not encrypted, all traffic after the handshake carries MACs.
   */
  network: Pick<Network, "isEncrypted">;
  /** Timeout for the handshake, in milliseconds. */
  timeoutMs: number;
  /**
   * Maximum body size of a message. It must be the same on all nodes. Default:
   * {@link MAX_BODY_BYTES}.
   */
  maxBodyBytes?: number | undefined;
}

/** The result of a handshake. `reader` contains any bytes received after it. */
export interface HandshakeResult {
  hello: Hello;
  /** ⛔ Use this instead of the original connection, whose data is not authenticated. */
  connection: Connection;
  reader: FrameReader;
}

/**
 * Performs the handshake on the connecting side. Closes the connection if it fails.
 *
 * @param options `forNode` is the id of the expected node, or 0 for any.
 * @throws {HandshakeRejectedError} if either side rejects the other.
 * @throws {MalformedError | NetworkError} if the peer is not a Walrus node.
 */
export function initiateHandshake(
  connection: Connection,
  options: HandshakeOptions & Pick<Opening, "forNode" | "purpose">,
): Promise<HandshakeResult> {
  return withDeadline(connection, options, async (reader) => {
    const { forNode, keys, purpose, random, self } = options;
    const { key: firstKey, ...claim } = await keys.own();
    const nonce = random.uuid();
    const hello = encodeHello(self(), { purpose, nonce, forNode, claim, hasPacketMac: false });
    await writeHandshake(connection, FrameKind.hello, hello);
    await readFrame(connection, reader, FrameKind.challenge);
    const transcript = [hello, reader.body.slice()];
    const rotating = claim.kind === ClaimKind.secret ? keys.rotating : undefined;
    const offered = transcript[1]!.subarray(NONCE_BYTES);
    rotating?.learn(offered);
    const generation = rotating?.generation ?? 0;
    const rotation = rotating?.rotation ?? offered;
    const key = rotating === undefined ? firstKey : (await keys.own()).key;
    const proof = key === null ? NO_PROOF : prove(key, "connect", transcript);
    const parts = isSameProof(rotation, offered) ? [proof] : [proof, rotation];
    await writeHandshake(connection, FrameKind.proof, concatBytes(parts));
    const isValidProof = (purpose: "refuse" | "welcome") => (proof: Uint8Array, body: Uint8Array) =>
      key !== null && isSameProof(proof, prove(key, purpose, [...transcript, body]));
    await readFrame(connection, reader, FrameKind.welcome, isValidProof("refuse"));
    const welcome = new ByteReader(reader.body);
    const welcomeProof = welcome.bytes();
    const body = welcome.rest();
    const versionError = versionRejection(body);
    if (versionError !== undefined) await sendRejection(connection, { reject: versionError });
    const other: Hello = {
      ...decodeHello(body),
      claim,
      isAuthenticated: isValidProof("welcome")(welcomeProof, body),
      ...rotating && sessionOf(rotating, { generation, transcript }),
    };
    const session = beginSession(connection, reader, options, {
      key: other.isAuthenticated ? key : null,
      isCaller: true,
      transcript: [...transcript, body],
    });
    const acceptance = options.admit(other, "outgoing");
    if ("reject" in acceptance) {
      await sendRejection(session.connection, acceptance, { hello: other });
    }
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
    const { keys, random } = options;
    const self = options.self();
    await readFrame(connection, reader, FrameKind.hello);
    const body = reader.body.slice();
    const versionError = versionRejection(body);
    if (versionError !== undefined) await sendRejection(connection, { reject: versionError });
    const claimed = decodeHello(body);
    const { rotating } = keys;
    const hasSecret = claimed.claim.kind === ClaimKind.secret;
    const offered = hasSecret && rotating ? rotating.rotation : NO_PROOF;
    const challenge = new ByteWriter().uuid(random.uuid()).raw(offered).copy();
    await writeHandshake(connection, FrameKind.challenge, challenge);
    await readFrame(connection, reader, FrameKind.proof);
    const transcript = [body, challenge];
    const proof = reader.body.slice(0, PROOF_BYTES);
    if (hasSecret) rotating?.learn(reader.body.slice(PROOF_BYTES));
    const generation = rotating?.generation ?? 0;
    const matchesProof = (key: Uint8Array) => isSameProof(proof, prove(key, "connect", transcript));
    const current = (await keys.accepted(claimed.claim)).find(matchesProof);
    // Also try retired keys: a removed node trusts a rejection only if it is signed with the secret
    // that it has.
    const key = current ?? (hasSecret ? rotating?.retiredKeys().find(matchesProof) : undefined);
    const hello: Hello = {
      ...claimed,
      isAuthenticated: key !== undefined,
      ...rotating &&
        sessionOf(rotating, { generation: key === current ? generation : -1, transcript }),
    };
    const acceptance = rejectIfMisdirected(hello, self) ?? options.admit(hello, "incoming");
    if ("reject" in acceptance) {
      await sendRejection(connection, acceptance, { hello, key, transcript });
    }
    const { claim, nodeId, purpose } = hello;
    const opening = { purpose, nonce: NO_NONCE, forNode: nodeId, claim, hasPacketMac: false };
    const acceptorHello = encodeHello(self, opening);
    const welcomeProof = key === undefined
      ? NO_PROOF
      : prove(key, "welcome", [...transcript, acceptorHello]);
    const welcome = new ByteWriter().bytes(welcomeProof).raw(acceptorHello).copy();
    await writeHandshake(connection, FrameKind.welcome, welcome);
    const session = beginSession(connection, reader, options, {
      key: key ?? null,
      isCaller: false,
      transcript: [...transcript, acceptorHello],
    });
    return { hello, ...session };
  });
}

/**
 * Compares with the current generation, because the secret may have been rotated during the
 * handshake.
 */
function sessionOf(
  { generation }: RotatingSecret,
  session: SecretSession,
): Pick<Hello, "isOutdated" | "session"> {
  return { session, isOutdated: session.generation < generation };
}

/**
 * Returns a rejection if the initiator's `hello` is addressed to another node than this one.
 * ⛔ Without this check, an attacker at the address of a node that is down could relay a handshake
 * to this node, and impersonate the initiator here. The attacker can't change `forNode`, because
 * the initiator's proof covers it.
 */
function rejectIfMisdirected(
  { forNode }: Hello,
  { nodeId }: NodeIdentity,
): { reject: string } | null {
  if (forNode === 0 || forNode === nodeId) return null;
  return { reject: `expected node ${forNode} at this address, but found node ${nodeId}` };
}

/** Sends a rejection to the peer. @throws {HandshakeRejectedError} always. */
async function sendRejection(
  connection: Connection,
  { code = RejectionCode.notNow, reject: reason }: { reject: string; code?: RejectionCode },
  { hello, key, transcript = [] }: {
    hello?: Hello;
    key?: Uint8Array | undefined;
    transcript?: readonly Uint8Array[];
  } = {},
): Promise<never> {
  const body = encodeRejection({ reason, code });
  const proof = key === undefined ? NO_PROOF : prove(key, "refuse", [...transcript, body]);
  await writeHandshake(connection, FrameKind.refused, concatBytes([body, proof]));
  const who = hello === undefined ? "a node" : `node ${hello.nodeId}`;
  throw new HandshakeRejectedError(
    `Rejected ${who} at ${connection.remote}: ${reason}`,
    null,
    code === RejectionCode.removed ||
      (code === RejectionCode.sameId && hello?.purpose === "visit" &&
        hello.clusterId !== NO_CLUSTER),
  );
}

/**
 * Returns the connection and the frame reader to use after the handshake. If there is a key and no
 * TLS, the connection authenticates all traffic, with keys that only the two nodes can derive.
 * ⛔ Otherwise an attacker at a node's old address could relay the entire handshake to its new
 * address, and then inject messages.
 */
function beginSession(
  connection: Connection,
  reader: FrameReader,
  { maxBodyBytes = MAX_BODY_BYTES, network }: HandshakeOptions,
  { isCaller, key, transcript }: {
    key: Uint8Array | null;
    isCaller: boolean;
    transcript: readonly Uint8Array[];
  },
): Pick<HandshakeResult, "connection" | "reader"> {
  const limits = { bufferBytes: READ_BUFFER_BYTES, maxBodyBytes };
  if (key === null || network.isEncrypted) return { connection, reader: reader.upgraded(limits) };
  const [caller, callee] = [prove(key, "caller", transcript), prove(key, "callee", transcript)];
  const authenticated = new AuthenticatedConnection(connection, {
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
  let hasTimedOut = false;
  // Closing the connection cancels a pending read or write.
  const timer = options.clock.after(options.timeoutMs, () => {
    hasTimedOut = true;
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
    if (!hasTimedOut) throw error;
    throw new MalformedError(
      `The handshake with ${connection.remote} timed out after ${options.timeoutMs} ms.`,
    );
  } finally {
    timer.cancel();
  }
}

/**
 * Reads the next frame, which must be of this kind. For `isValidProof`, see
 * {@link decodeRejection}.
 */
async function readFrame(
  connection: Connection,
  reader: FrameReader,
  kind: FrameKind,
  isValidProof?: Parameters<typeof decodeRejection>[1],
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
    throw new MalformedError(`Unexpected frame kind ${reader.kind} during the handshake.`);
  }
  const rejection = decodeRejection(reader.body, isValidProof);
  const text = `${connection.remote} rejected this node: ${rejection.reason}`;
  throw new HandshakeRejectedError(text, rejection);
}

function hasFrame(connection: Connection, reader: FrameReader): boolean {
  try {
    return reader.next();
  } catch (error) {
    throw new MalformedError(
      `${connection.remote} does not use the inter-node protocol (is it a client or a client ` +
        `port?). ${(error as Error).message}`,
    );
  }
}

function writeHandshake(connection: Connection, kind: FrameKind, body: Uint8Array): Promise<void> {
  return connection.write(encodeFrame({ kind, method: 0, callId: 0 }, body));
}

/**
 * How two nodes prove to each other that they have the same key, without telling it. Whoever listens learns nothing with
 * which it could prove anything itself, and neither does the other side.
 *
 * A proof is an HMAC (RFC 2104) with SHA-256 over all that was said in the handshake before it, the random numbers of both
 * sides included. So it fits one connection only.
 *
 * @module
 */

import {
  type CipherGCM,
  type CipherGCMTypes,
  createCipheriv,
  createHmac,
  timingSafeEqual,
} from "node:crypto";

/** What a node says that it proves itself with. */
export const ClaimKind = {
  /** It has nothing: it can only ask to join a cluster that is open to all. */
  nothing: 0,
  /** The password in `--password-file`. */
  password: 1,
  /** The secret that the cluster gives to its members. */
  secret: 2,
  /** A token with which a new node may join (server/cluster/membership/cluster_keys.ts). */
  token: 3,
} as const;
/** One of {@link ClaimKind}, or a kind of a later version. */
export type ClaimKind = number;

/** What a node claims to have, before it has proved it. */
export interface Claim {
  kind: ClaimKind;
  /** When the token ends, seconds since 1970; 0 for other claims. */
  endS: number;
}

/** A claim with its key. */
export interface ProvableClaim extends Claim {
  key: Uint8Array | null;
}

/** The keys of a node. */
export interface NodeKeys {
  /** What this node proves itself with. */
  own(): Promise<ProvableClaim>;
  /** Returns the keys with which another node can prove its claim. None: it can't. */
  accepted(claim: Claim): Promise<readonly Uint8Array[]>;
  /** Missing: the keys don't come from a secret that is rotated. */
  readonly rotating?: RotatingSecret | undefined;
}

/** What a handshake needs to bring the side with the older secret up to date (server/cluster/membership/node_secret.ts). */
export interface RotatingSecret {
  /** Number of rotations that this node has adopted. */
  readonly generation: number;
  /** The last one; empty if there was none. Strangers may see it: only members can decrypt it. */
  readonly rotation: Uint8Array;
  /** Adopts a rotation if it is newer, is for this node, and comes from its cluster. Ignores all other bytes. */
  learn(rotation: Uint8Array): void;
  /** The keys of earlier secrets. ⛔ They only authenticate a refusal. */
  retiredKeys(): readonly Uint8Array[];
}

/** Which secret the other side of one connection has proved. */
export interface SecretSession {
  /** It grows when the other side proves a later secret on this connection. */
  generation: number;
  /** The first frames of the handshake. They bind such a proof to the connection. */
  readonly transcript: readonly Uint8Array[];
}

/** What a proof is for, so that none serves for anything else. */
export type ProofPurpose =
  | "callee"
  | "caller"
  | "confirm"
  | "confirmed"
  | "connect"
  | "fingerprint"
  | "join"
  | "refuse"
  | "welcome";

/**
 * Makes a proof. `said`: the bodies of the handshake's frames so far. For `caller` and `callee` it isn't sent, but is the key
 * for all that this side sends after the handshake (`authenticated_connection.ts`).
 */
export function prove(
  key: Uint8Array,
  purpose: ProofPurpose,
  said: readonly Uint8Array[],
): Uint8Array {
  const hmac = createHmac("sha256", key).update(`walrus node ${purpose}`);
  // With their lengths, so that no byte can count for another frame.
  for (const body of said) hmac.update(`\n${body.length}\n`).update(body);
  return new Uint8Array(hmac.digest());
}

/** Compares two proofs. It takes the same time for all of one length. */
export function isSameProof(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

/**
 * A `PacketMac` for two machines that don't both have `Network.packetMac`: the MAC of ChaCha20-Poly1305 (RFC 8439), with
 * the bytes as additional data and no text. It takes several times as long.
 */
export function packetMacByCipher(
  key: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
  mac: Uint8Array,
): void {
  // The cipher needs 32 bytes, and a shorter nonce.
  const longKey = new Uint8Array(32);
  for (const at of [0, 16]) longKey.set(key.subarray(0, 16), at);
  const name = "chacha20-poly1305" as CipherGCMTypes;
  const options = { authTagLength: mac.length };
  const cipher = createCipheriv(name, longKey, key.subarray(16, 28), options) as CipherGCM;
  cipher.setAAD(bytes.subarray(start, end), { plaintextLength: 0 }).final();
  mac.set(cipher.getAuthTag());
}

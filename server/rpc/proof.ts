/**
 * Challenge-response authentication: two nodes prove that they have the same key without revealing
 * it. Neither an eavesdropper nor the peer learns anything that it could reuse to authenticate.
 *
 * A proof is an HMAC-SHA-256 (RFC 2104) over the handshake transcript, which includes the nonces of
 * both sides. It is therefore valid for only one connection.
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

/** The type of credential that a node authenticates with. */
export const ClaimKind = {
  /** No credential. The node can only request to join a cluster without authentication. */
  nothing: 0,
  /** The password in `--cluster-password-file`. */
  password: 1,
  /** The cluster secret, which every member receives. */
  secret: 2,
  /** A join token for a new node (server/cluster/membership/cluster_keys.ts). */
  token: 3,
} as const;
/** One of {@link ClaimKind}, or a kind of a later version. */
export type ClaimKind = number;

/** The credential that a node claims to have, before it is verified. */
export interface Claim {
  kind: ClaimKind;
  /** Expiry of the token, as Unix time in seconds. 0 for other credentials. */
  endS: number;
}

/** A claim with its key. */
export interface ProvableClaim extends Claim {
  key: Uint8Array | null;
}

/** The keys of a node. */
export interface NodeKeys {
  /** Returns the credential that this node authenticates with. */
  own(): Promise<ProvableClaim>;
  /** Returns the keys that can authenticate a peer's claim. Empty if the claim is not accepted. */
  accepted(claim: Claim): Promise<readonly Uint8Array[]>;
  /** Absent unless the keys derive from a rotating cluster secret. */
  readonly rotating?: RotatingSecret | undefined;
}

/**
 * Lets a handshake update the side that has an older cluster secret
 * (server/cluster/membership/node_secret.ts).
 */
export interface RotatingSecret {
  /** Number of rotations that this node has adopted. */
  readonly generation: number;
  /**
   * The latest rotation, or empty if there was none. It may be public, because only members can
   * decrypt it.
   */
  readonly rotation: Uint8Array;
  /**
   * Adopts a rotation if it is newer, is for this node, and comes from its cluster. Ignores all
   * other bytes.
   */
  learn(rotation: Uint8Array): void;
  /** Returns the keys of earlier secrets. ⛔ Use them only to authenticate a rejection. */
  retiredKeys(): readonly Uint8Array[];
}

/** The generation of the cluster secret that a connection's peer has authenticated with. */
export interface SecretSession {
  /** Increases when the peer re-authenticates with a later secret on this connection. */
  generation: number;
  /** The first frames of the handshake. They bind such a proof to the connection. */
  readonly transcript: readonly Uint8Array[];
}

/**
 * The purpose of a proof. It provides domain separation, so that a proof cannot be reused for
 * another purpose.
 */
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
 * Computes an HMAC over `purpose` and the bodies of the handshake frames so far. Normally it is
 * sent, to prove knowledge of `key`. For the purposes `caller` and `callee`, it stays secret, and
 * is that side's MAC key for all traffic after the handshake (`authenticated_connection.ts`).
 */
export function prove(
  key: Uint8Array,
  purpose: ProofPurpose,
  transcript: readonly Uint8Array[],
): Uint8Array {
  const hmac = createHmac("sha256", key).update(`walrus node ${purpose}`);
  // Prefix each body with its length, so that frame boundaries are unambiguous.
  for (const body of transcript) hmac.update(`\n${body.length}\n`).update(body);
  return new Uint8Array(hmac.digest());
}

/** Compares two proofs in constant time for a given length. */
export function isSameProof(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

/**
 * Returns the 16-byte ChaCha20-Poly1305 tag (RFC 8439) of an empty plaintext, with `bytes` as
 * associated data.
 *
 * @param options `key` has 32 bytes. ⛔ `nonce` has 12 bytes, and must never repeat for a key.
 */
export function packetMacOf(
  bytes: Uint8Array,
  { key, nonce }: Record<"key" | "nonce", Uint8Array>,
): Uint8Array {
  const cipher = createCipheriv("chacha20-poly1305" as CipherGCMTypes, key, nonce, {
    authTagLength: 16,
  }) as CipherGCM;
  cipher.setAAD(bytes, { plaintextLength: 0 }).final();
  return cipher.getAuthTag();
}

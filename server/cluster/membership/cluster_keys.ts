/**
 * What the nodes of a cluster prove to each other (rpc/proof.ts), and what a new node proves.
 *
 * With a `--password-file`, it is the password, and nothing else counts. Otherwise it is a secret that the first node makes
 * with the cluster, and that each further one gets when it joins. While there are no users, whoever reaches a node may join.
 * After that it takes a token, which every member can make and check:
 *
 * `END.KEY`: the time when it ends, in seconds since 1970, and an HMAC of that time with the secret, in Base64url.
 *
 * A rotation of the secret (secret_rotation.ts) ends all tokens.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { Passwords } from "../../common/mod.ts";
import {
  type Claim,
  ClaimKind,
  type NodeKeys,
  type ProvableClaim,
  prove,
  type RotatingSecret,
} from "../../rpc/proof.ts";
import type { Identity } from "./identity.ts";

const BASE64_URL = { alphabet: "base64url", omitPadding: true } as const;
const TOKEN = /^(\d{1,12})\.([\w-]{43})$/;
const ENCODER = new TextEncoder();

/** Makes a token with which a new node can join. `endMs`: when it ends, milliseconds since 1970. */
export function makeJoinToken(secret: string, endMs: number): string {
  const endS = Math.ceil(endMs / 1000);
  return `${endS}.${joinKey(secret, endS).toBase64(BASE64_URL)}`;
}

/** Returns what a node claims with a token; `null` if the text is none. */
export function readJoinToken(text: string): ProvableClaim | null {
  const [, end, key] = TOKEN.exec(text) ?? [];
  if (key === undefined) return null;
  return {
    kind: ClaimKind.token,
    endS: Number(end),
    key: Uint8Array.fromBase64(key, BASE64_URL),
  };
}

function joinKey(secret: string, endS: number): Uint8Array {
  return prove(ENCODER.encode(secret), "join", [ENCODER.encode(`${endS}`)]);
}

/** What {@link ClusterKeys} need. */
export interface ClusterKeysParts {
  clock: Pick<Clock, "wallMs">;
  passwords: Pick<Passwords, "areNeeded" | "keys">;
  /** It changes when the node joins. */
  identity: () => Pick<Identity, "secret">;
  /** The token that this node was given, to join. */
  joinToken?: string | undefined;
  rotating?: RotatingSecret;
}

/** One per node. */
export class ClusterKeys implements NodeKeys {
  readonly #parts: ClusterKeysParts;

  constructor(parts: ClusterKeysParts) {
    this.#parts = parts;
  }

  /** A cluster with a password doesn't use its secret. */
  get rotating(): RotatingSecret | undefined {
    return this.#parts.passwords.areNeeded ? undefined : this.#parts.rotating;
  }

  async own(): Promise<ProvableClaim> {
    const { identity, joinToken, passwords } = this.#parts;
    const [password] = await passwords.keys();
    if (password) return { kind: ClaimKind.password, endS: 0, key: password.serverKey };
    const { secret } = identity();
    if (secret) return { kind: ClaimKind.secret, endS: 0, key: ENCODER.encode(secret) };
    const claim = joinToken === undefined ? null : readJoinToken(joinToken);
    return claim ?? { kind: ClaimKind.nothing, endS: 0, key: null };
  }

  async accepted({ endS, kind }: Claim): Promise<readonly Uint8Array[]> {
    const { clock, identity, passwords } = this.#parts;
    if (passwords.areNeeded) {
      const keys = kind === ClaimKind.password ? await passwords.keys() : [];
      return keys.map(({ serverKey }) => serverKey);
    }
    const { secret } = identity();
    if (!secret) return [];
    if (kind === ClaimKind.secret) return [ENCODER.encode(secret)];
    const isToken = kind === ClaimKind.token && clock.wallMs() < endS * 1000;
    return isToken ? [joinKey(secret, endS)] : [];
  }
}

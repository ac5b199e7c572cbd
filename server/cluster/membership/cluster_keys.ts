/**
 * The keys with which members and joining nodes authenticate to each other (rpc/proof.ts).
 *
 * With `--cluster-password-file`, the password is the only accepted key. Otherwise members use the
 * cluster secret. The bootstrap node generates it, and every other node receives it when it joins.
 * While the cluster has no users, any node may join. After that, joining requires a token, which
 * every member can issue and verify:
 *
 * `EXPIRY.KEY`: the expiry time in Unix seconds, and its HMAC under the cluster secret, in
 * Base64url.
 *
 * A token admits one node (metadata/ended_secrets.ts). Rotating the cluster secret
 * (secret_rotation.ts) invalidates all tokens.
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

/** Creates a join token. `endMs` is its expiry time, in Unix milliseconds. */
export function makeJoinToken(secret: string, endMs: number): string {
  const endS = Math.ceil(endMs / 1000);
  return `${endS}.${joinKey(secret, endS).toBase64(BASE64_URL)}`;
}

/**
 * Parses a join token into the claim that the node presents. Returns `null` if the token is
 * malformed.
 */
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

/** Dependencies of {@link ClusterKeys}. */
export interface ClusterKeysDeps {
  clock: Pick<Clock, "wallMs">;
  passwords: Pick<Passwords, "areNeeded" | "keys">;
  /** Returns the current identity, which changes when the node joins. */
  identity: () => Pick<Identity, "secret">;
  /** The value of `--join-token`. */
  joinToken?: string | undefined;
  rotating?: RotatingSecret;
}

/** Provides the RPC handshake with this node's key and with the keys that it accepts from peers. */
export class ClusterKeys implements NodeKeys {
  readonly #deps: ClusterKeysDeps;

  constructor(deps: ClusterKeysDeps) {
    this.#deps = deps;
  }

  /** The cluster secret. `undefined` if the cluster uses a password instead. */
  get rotating(): RotatingSecret | undefined {
    return this.#deps.passwords.areNeeded ? undefined : this.#deps.rotating;
  }

  async own(): Promise<ProvableClaim> {
    const { identity, joinToken, passwords } = this.#deps;
    const [password] = await passwords.keys();
    if (password) return { kind: ClaimKind.password, endS: 0, key: password.serverKey };
    const { secret } = identity();
    if (secret) return { kind: ClaimKind.secret, endS: 0, key: ENCODER.encode(secret) };
    const claim = joinToken === undefined ? null : readJoinToken(joinToken);
    return claim ?? { kind: ClaimKind.nothing, endS: 0, key: null };
  }

  async accepted({ endS, kind }: Claim): Promise<readonly Uint8Array[]> {
    const { clock, identity, passwords } = this.#deps;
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

/**
 * A minimal identity provider: a discovery document, keys, and tokens with any claims.
 *
 * @module
 */

import { exportJWK, generateKeyPair, type JWK, SignJWT } from "jose";
import type { IssuerConfig } from "../../../server/common/mod.ts";
import { type HttpClient, NetworkError } from "../../../world/mod.ts";

/** Signs tokens, and answers a node's requests. */
export class TestIssuer {
  /** The URLs that were requested. */
  readonly requests: string[] = [];
  /** The published keys. */
  keys: JWK[] = [];
  isDown = false;
  #signing: { kid: string; privateKey: CryptoKey } | null = null;
  #rotations = 0;

  /** Call {@link rotate} before the first use. */
  constructor(readonly url: string, readonly wallMs: () => number = Date.now) {}

  /** The configuration of a node that trusts this issuer. */
  get config(): IssuerConfig {
    return {
      name: "oidc",
      url: this.url,
      audiences: ["walrus"],
      userClaim: "sub",
      groupsClaim: "groups",
      clockSkewMs: 0,
    };
  }

  /** Publishes a new key, and signs with it from now on. */
  async rotate(): Promise<this> {
    const { privateKey, publicKey } = await generateKeyPair("ES256");
    const kid = `key-${++this.#rotations}`;
    this.keys.push({ ...await exportJWK(publicKey), kid });
    this.#signing = { kid, privateKey };
    return this;
  }

  /**
   * Returns a token. By default it has the subject `billing`, the audience `walrus`, and lasts an
   * hour.
   */
  token(
    { lifetimeS = 3600, ...claims }: { lifetimeS?: number; [claim: string]: unknown } = {},
    header: Record<string, unknown> = {},
  ): Promise<string> {
    const { kid, privateKey } = this.#signing!;
    const exp = Math.ceil(this.wallMs() / 1000) + lifetimeS;
    return new SignJWT({ iss: this.url, aud: "walrus", sub: "billing", exp, ...claims })
      .setProtectedHeader({ alg: "ES256", kid, ...header }).sign(privateKey);
  }

  /** The `HttpClient` of a simulated node. */
  readonly http = (url: string): ReturnType<HttpClient> => {
    this.requests.push(url);
    if (this.isDown) {
      return Promise.reject(new NetworkError("Refused", `${url}: connection refused`));
    }
    const json = url.endsWith("/keys")
      ? { keys: this.keys }
      : { issuer: this.url, jwks_uri: `${this.url}/keys` };
    return Promise.resolve({ status: 200, text: JSON.stringify(json) });
  };
}

/** Serves an issuer on a loopback port. */
export async function serveTestIssuer(): Promise<TestIssuer & AsyncDisposable> {
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    ({ url }) =>
      issuer.http(url).then(
        ({ text }) => new Response(text),
        () => new Response(null, { status: 503 }),
      ),
  );
  const issuer: TestIssuer = await new TestIssuer(`http://127.0.0.1:${server.addr.port}`).rotate();
  return Object.assign(issuer, { [Symbol.asyncDispose]: () => server.shutdown() });
}

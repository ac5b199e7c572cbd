/**
 * Runs `oidc-provider`, a certified OpenID provider, on a loopback port of the test's process.
 *
 * @module
 */

import assert from "node:assert/strict";
import { generateKeyPairSync, type JsonWebKey } from "node:crypto";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { createServer as createTlsServer } from "node:https";
import Provider from "../tools/oidc_provider.ts";
import { findFreePorts } from "../../tools/local/mod.ts";

/** The secret of each client, unless its metadata has another one. */
export const CLIENT_SECRET = "sesame";

/** Options of {@link OidcProvider.start}. */
export interface OidcProviderOptions {
  /** The `aud` claim of access tokens. */
  readonly audience: string;
  readonly tokenLifetimeSeconds: number;
  /**
   * Client metadata (RFC 7591). The default grant is `client_credentials`, whose tokens have the id
   * as `sub`.
   */
  readonly clients: readonly { client_id: string; [name: string]: unknown }[];
  /** Serves https with this certificate, in PEM format. */
  readonly tls?: { cert: string; key: string };
  /** Further features of `oidc-provider`, such as `deviceFlow` and `devInteractions`. */
  readonly features?: Readonly<Record<string, object>>;
  /** Further settings of `oidc-provider`, such as `findAccount` and `extraTokenClaims`. */
  readonly configuration?: Readonly<Record<string, unknown>>;
}

/** Owns the provider's listener and signing keys. Access tokens are JWTs with RS256. */
export class OidcProvider implements AsyncDisposable {
  readonly #port = findFreePorts(1)[0]!;
  readonly issuer: string;
  readonly tokenUrl: string;
  readonly #options: OidcProviderOptions;
  readonly #server;
  /** The published keys. The first one signs. */
  #keys = [newKey()];
  #handle: RequestListener;

  private constructor(options: OidcProviderOptions) {
    this.#options = options;
    this.issuer = `${options.tls ? "https" : "http"}://127.0.0.1:${this.#port}`;
    this.tokenUrl = `${this.issuer}/token`;
    const handle: RequestListener = (request, response) => this.#handle(request, response);
    this.#server = options.tls ? createTlsServer(options.tls, handle) : createServer(handle);
    this.#handle = this.#newHandler();
  }

  /** Returns a provider that is listening. */
  static async start(options: OidcProviderOptions): Promise<OidcProvider> {
    const provider = new OidcProvider(options);
    await provider.listen();
    return provider;
  }

  /** Opens the port, also after {@link stop}. */
  async listen(): Promise<void> {
    await once(this.#server.listen(this.#port, "127.0.0.1"), "listening");
  }

  /** Closes the port and all connections. */
  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = once(this.#server.close(), "close");
    this.#server.closeAllConnections();
    await closed;
  }

  /** Signs with a new key, without publishing it in advance. Only the previous key stays valid. */
  rotateKeys(): void {
    this.#keys = [newKey(), this.#keys[0]!];
    this.#handle = this.#newHandler();
  }

  /**
   * Requests an access token with the client credentials grant.
   * @throws if the provider is stopped.
   */
  async requestToken(clientId: string): Promise<string> {
    const response = await fetch(this.tokenUrl, {
      method: "POST",
      headers: { authorization: `Basic ${btoa(`${clientId}:${CLIENT_SECRET}`)}` },
      body: new URLSearchParams({ grant_type: "client_credentials" }),
    });
    const text = await response.text();
    assert.ok(response.ok, text);
    return JSON.parse(text).access_token;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** The library reads its keys only once, so each rotation needs a new instance. */
  #newHandler(): RequestListener {
    const { audience, clients, configuration, features, tokenLifetimeSeconds } = this.#options;
    return new Provider(this.issuer, {
      jwks: { keys: this.#keys },
      ttl: { AccessToken: tokenLifetimeSeconds, ClientCredentials: tokenLifetimeSeconds },
      clients: clients.map((client) => ({
        client_secret: CLIENT_SECRET,
        grant_types: ["client_credentials"],
        response_types: [],
        ...client,
      })),
      features: {
        clientCredentials: { enabled: true },
        devInteractions: { enabled: false },
        // Without a resource, access tokens are opaque.
        resourceIndicators: {
          defaultResource: () => "urn:walrus",
          useGrantedResource: () => true,
          getResourceServerInfo: () => ({ audience, scope: "", accessTokenFormat: "jwt" }),
        },
        ...features,
      },
      ...configuration,
    }).callback();
  }
}

function newKey(): JsonWebKey {
  return generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
}

/**
 * Single sign-on for browsers: the authorization code flow with PKCE (OpenID Connect Core 1.0,
 * section 3.1; RFC 7636).
 *
 * Nodes keep no state for it, so each request may reach another node. The browser holds two signed
 * JWTs in cookies:
 *
 * | audience | claims | lifetime |
 * | --- | --- | --- |
 * | `flow` | `state`, `nonce`, `verifier`, and the console's `page` | {@link FLOW_MS} |
 * | `session` | the fields of {@link Person} | `SignOnConfig.sessionMs` |
 *
 * ⛔ Their key derives from the cluster secret, which no backup contains, and from the cluster
 * password, which no data directory contains. Replacing either one ends all sessions.
 *
 * @module
 */

import { type JWTPayload, jwtVerify, SignJWT } from "jose";
import * as oauth from "oauth4webapi";
import {
  type Clock,
  errorMessage,
  NetworkError,
  printableJson,
  type Random,
  sha256Of,
} from "../../../world/mod.ts";
import {
  type ExternalIdentity,
  GROUP_PREFIX,
  type Passwords,
  SIGN_ON_CALLBACK_PATH,
  type SignOnConfig,
  UnauthenticatedError,
  UnavailableError,
} from "../../common/mod.ts";
import { freeSessionEndS, type Metadata } from "../../metadata/mod.ts";
import type { IssuerKeys } from "./issuer_keys.ts";

/** Time that a person has at the provider, in milliseconds. */
const FLOW_MS = 600_000;
/** Maximum length of a session token. Browsers silently drop a cookie above 4,096 bytes. */
const SESSION_CHARS_MAX = 3700;
/** Maximum number of concurrent requests to the token endpoint, which strangers can cause. */
const EXCHANGES_MAX = 32;
/** Maximum number of those for one client network. */
const NETWORK_EXCHANGES_MAX = 8;

type Flow = Record<"nonce" | "page" | "state" | "verifier", string>;

type Person = Pick<ExternalIdentity, "displayName" | "groups" | "missingGroupsClaim" | "name">;

/** A key that signs cookies. */
interface CookieKey {
  readonly bytes: Uint8Array;
  /** Whether its cluster secret or its password has been replaced. */
  readonly isRevoked: () => boolean;
}

/** Dependencies of {@link SignOn}. */
export interface SignOnDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly metadata: Pick<Metadata, "state">;
  readonly clusterSecret: () => string;
  readonly passwords: Passwords;
  readonly keys: IssuerKeys;
  readonly verifyIdToken: (token: string) => Promise<ExternalIdentity>;
}

/**
 * Runs sign-ons with one provider. All methods throw `UnauthenticatedError` or `UnavailableError`.
 */
export class SignOn {
  readonly #config: SignOnConfig;
  readonly #deps: SignOnDeps;
  /** The client network of each exchange in progress. */
  readonly #exchanges: string[] = [];

  constructor(config: SignOnConfig, deps: SignOnDeps) {
    this.#config = config;
    this.#deps = deps;
  }

  /** Returns the provider's login page, and the token that {@link finish} needs. */
  async begin(page: string): Promise<{ location: string; flowToken: string; state: string }> {
    const { random } = this.#deps;
    const { clientId, scopes } = this.#config;
    const flow: Flow = {
      page,
      nonce: random.uuid(),
      state: random.uuid(),
      verifier: random.uuid() + random.uuid(),
    };
    const url = new URL((await this.#server()).authorization_endpoint!);
    const parameters = {
      response_type: "code",
      client_id: clientId,
      redirect_uri: this.#callbackUrl,
      scope: scopes,
      state: flow.state,
      nonce: flow.nonce,
      code_challenge: await oauth.calculatePKCECodeChallenge(flow.verifier),
      code_challenge_method: "S256",
    };
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
    return {
      location: url.href,
      flowToken: await this.#sign("flow", flow, this.#secondIn(FLOW_MS)),
      state: flow.state,
    };
  }

  /**
   * Handles the provider's callback. Returns the token for {@link resume}, and the page from
   * {@link begin}.
   */
  async finish(
    query: URLSearchParams,
    { flowToken, network }: { flowToken: string; network: string },
  ): Promise<Person & { page: string; sessionToken: string }> {
    const flow = (await this.#verify<Flow>("flow", flowToken))?.claims;
    if (flow === undefined) {
      throw new UnauthenticatedError(
        "the sign-on has expired, was used, or began in another browser: start again",
      );
    }
    const { displayName, groups, missingGroupsClaim, name } = await this.#deps.verifyIdToken(
      await this.#exchange(query, { flow, network }),
    );
    const { state } = this.#deps.metadata;
    const { acls } = state.users;
    const endS = freeSessionEndS(state, { name, endS: this.#secondIn(this.#config.sessionMs) });
    for (const kept of [groups, groups.filter((group) => acls.has(group))]) {
      const person = { displayName, groups: kept, missingGroupsClaim, name };
      const sessionToken = await this.#sign("session", person, endS);
      if (sessionToken.length <= SESSION_CHARS_MAX) {
        return { ...person, page: flow.page, sessionToken };
      }
    }
    throw new UnauthenticatedError(
      `too many groups of "${name}" have ACLs to fit in a cookie: grant the ACLs to fewer groups`,
    );
  }

  /** Returns the identity of a session, or `null` if its token is invalid or expired. */
  async resume(sessionToken: string): Promise<ExternalIdentity | null> {
    const session = await this.#verify<Person>(
      "session",
      sessionToken,
    );
    if (session === null) return null;
    const { claims: { displayName, exp, groups, missingGroupsClaim, name }, isRevoked } = session;
    const endMs = exp! * 1000;
    const { clockSkewMs, name: issuer } = this.#deps.keys.provider.config;
    // ⛔ Accept only what `finish()` can issue, so that a leaked key can't pose as a local user.
    const isValid = name.startsWith(`${issuer}:`) &&
      groups.every((group) => group.startsWith(`${GROUP_PREFIX}${issuer}:`)) &&
      endMs <= this.#deps.clock.wallMs() + this.#config.sessionMs + clockSkewMs;
    const person = { displayName, groups, missingGroupsClaim, name };
    return isValid ? { ...person, method: "sign-on", expiryMs: endMs, endMs, isRevoked } : null;
  }

  /** Returns the ID token for a code. The provider accepts each code once. */
  async #exchange(
    query: URLSearchParams,
    { flow, network }: { flow: Flow; network: string },
  ): Promise<string> {
    const server = await this.#server();
    const { clock, keys: { provider } } = this.#deps;
    const { clientId, secretFile } = this.#config;
    const own = this.#exchanges.filter((each) => each === network);
    if (this.#exchanges.length >= EXCHANGES_MAX || own.length >= NETWORK_EXCHANGES_MAX) {
      throw new UnavailableError("too many sign-ons are in progress: retry");
    }
    this.#exchanges.push(network);
    try {
      // The library reads the system clock. `verifyIdToken` checks the times instead.
      const client = { client_id: clientId, [oauth.clockTolerance]: clock.wallMs() / 1000 };
      const parameters = oauth.validateAuthResponse(server, client, query, flow.state);
      // Providers disagree on the encoding of Basic credentials, so prefer the body.
      const withSecret =
        server.token_endpoint_auth_methods_supported?.includes("client_secret_post")
          ? oauth.ClientSecretPost
          : oauth.ClientSecretBasic;
      const credentials = secretFile
        ? withSecret(await provider.readFile(secretFile))
        : oauth.None();
      const response = await oauth.authorizationCodeGrantRequest(
        server,
        client,
        credentials,
        parameters,
        this.#callbackUrl,
        flow.verifier,
        {
          [oauth.allowInsecureRequests]: true, // `Provider` has validated the URL
          [oauth.customFetch]: async (url, { body, headers, method }) => {
            const { status, text } = await provider.send(url, { body: `${body}`, headers, method });
            return new Response(text, { status, headers: { "content-type": "application/json" } });
          },
        },
      );
      const expected = { expectedNonce: flow.nonce, requireIdToken: true };
      return (await oauth.processAuthorizationCodeResponse(server, client, response, expected))
        .id_token!;
    } catch (error) {
      if (error instanceof NetworkError) {
        throw new UnavailableError(`the provider is unreachable: ${error.message}`);
      }
      const isRefusal = error instanceof oauth.AuthorizationResponseError ||
        error instanceof oauth.ResponseBodyError;
      if (!isRefusal) throw new UnauthenticatedError(`the sign-on failed: ${errorMessage(error)}`);
      const reason = `${error.error} ${error.error_description ?? ""}`.trim().slice(0, 500);
      throw new UnauthenticatedError(`the provider refused the sign-on: ${printableJson(reason)}`);
    } finally {
      this.#exchanges.splice(this.#exchanges.indexOf(network), 1);
    }
  }

  /** Discovery shares the schedule of the keys, so that strangers can't flood the provider. */
  async #server(): Promise<oauth.AuthorizationServer> {
    const { keys } = this.#deps;
    const { provider } = keys;
    if (provider.discovery === null) await keys.refresh();
    if (provider.discovery !== null) return provider.discovery as oauth.AuthorizationServer;
    throw new UnavailableError(
      `the provider ${provider.config.url} is unavailable: log in with a password, and run walrus cli check`,
    );
  }

  #secondIn(lifetimeMs: number): number {
    return Math.floor((this.#deps.clock.wallMs() + lifetimeMs) / 1000);
  }

  async #sign(aud: string, claims: JWTPayload, exp: number): Promise<string> {
    const [key] = await this.#cookieKeys();
    return new SignJWT({ ...claims, aud, exp }).setProtectedHeader({ alg: "HS256" }).sign(
      key!.bytes,
    );
  }

  async #verify<Claims>(
    audience: string,
    token: string,
  ): Promise<{ claims: Claims & JWTPayload; isRevoked: () => boolean } | null> {
    const options = {
      algorithms: ["HS256"],
      audience,
      currentDate: new Date(this.#deps.clock.wallMs()),
    };
    for (const { bytes, isRevoked } of await this.#cookieKeys()) {
      const verified = await jwtVerify<Claims>(token, bytes, options).catch(() => null);
      if (verified !== null) return { claims: verified.payload, isRevoked };
    }
    return null;
  }

  get #callbackUrl(): string {
    return this.#config.consoleUrl + SIGN_ON_CALLBACK_PATH;
  }

  /**
   * Returns one key for each cluster password. The first signs and all verify, as in the handshake
   * between nodes.
   */
  async #cookieKeys(): Promise<CookieKey[]> {
    const { clusterSecret, keys, passwords } = this.#deps;
    const secret = clusterSecret();
    const { name, url } = keys.provider.config;
    if (secret === "") throw new UnavailableError("the node has not joined a cluster yet: retry");
    const keyOf = (material: string, isRemoved = () => false): CookieKey => ({
      bytes: Uint8Array.fromHex(
        sha256Of(new TextEncoder().encode(`sign-on ${name} ${url} ${material}`)),
      ),
      isRevoked: () => clusterSecret() !== secret || isRemoved(),
    });
    if (!passwords.areNeeded) return [keyOf(secret)];
    const removals = passwords.watch();
    return (await passwords.keys()).map(({ serverKey }, index) =>
      keyOf(`${secret} ${serverKey.toHex()}`, removals[index])
    );
  }
}

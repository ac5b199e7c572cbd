/**
 * Gets tokens with the device flow (RFC 8628), refreshes them, and revokes them (RFC 7009). All
 * functions throw `FailureError`. Import this module dynamically, because most commands don't need
 * its library.
 *
 * @module
 */

import * as oauth from "oauth4webapi";
import { isSecureUrl } from "../../server/common/external_identity.ts";
import type { Session } from "../../server/protocols/http/api.ts";
import {
  type Clock,
  errorMessage,
  type HttpOptions,
  NetworkError,
  sleep,
} from "../../world/mod.ts";
import { sendHttpRequest } from "../../world/real/http_client.ts";
import { FailureError } from "./exit.ts";

/**
 * Limits for each request to the identity provider. The timeout is below the default of
 * `--timeout`, so that a command whose token refresh hangs still has time to try its old token.
 */
const LIMITS = { bytesMax: 512 * 1024, timeoutMs: 8000 };
/** The default polling interval, and its increase after `slow_down` (RFC 8628, section 3.5). */
const POLL_MS = 5000;
/** The assumed lifetime of a token if the provider states none. */
const LIFETIME_SECONDS_DEFAULT = 300;

interface Provider {
  readonly server: oauth.AuthorizationServer;
  readonly client: oauth.Client;
  /** The provider's CA, in PEM format. */
  readonly authorities: string | undefined;
}

/**
 * Tokens, and the provider that issued them. ⛔ A node never chooses where a refresh token is sent.
 */
export interface ProviderLogin extends Provider {
  readonly accessToken: string;
  readonly refreshToken: string | undefined;
  /** These two are Unix time in milliseconds. */
  readonly refreshDueMs: number;
  readonly expiryMs: number;
}

/** Calls `show` with a page and a code, and waits until the person has confirmed the code there. */
export function authorize(
  { audience, clientId, issuer, scopes }: NonNullable<Session["deviceFlow"]>,
  { authorities, clock, show }: Pick<Provider, "authorities"> & {
    clock: Clock;
    show(page: string, code: string): void;
  },
): Promise<ProviderLogin> {
  return explained(`log in at ${issuer}`, async () => {
    const options = optionsOf({ authorities, server: { issuer } });
    const url = new URL(issuer);
    const server = await oauth.processDiscoveryResponse(
      url,
      await oauth.discoveryRequest(url, options),
    );
    const client = { client_id: clientId };
    const caller = [server, client, oauth.None()] as const;
    // Keycloak can require PKCE here too, and Auth0 needs the audience. Unknown parameters are
    // ignored (RFC 6749).
    const verifier = oauth.generateRandomCodeVerifier();
    const started = await oauth.deviceAuthorizationRequest(...caller, {
      audience,
      scope: scopes,
      code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
      code_challenge_method: "S256",
    }, options);
    const device = await oauth.processDeviceAuthorizationResponse(server, client, started);
    show(
      secureUrl(device.verification_uri_complete ?? device.verification_uri, issuer),
      device.user_code,
    );
    const endMs = clock.nowMs() + device.expires_in * 1000;
    const poll = { ...options, additionalParameters: { code_verifier: verifier } };
    for (let pollMs = device.interval ? device.interval * 1000 : POLL_MS;;) {
      await sleep(clock, pollMs);
      try {
        const response = await oauth.deviceCodeGrantRequest(...caller, device.device_code, poll);
        return loginOf(
          { authorities, client, server },
          await oauth.processDeviceCodeResponse(server, client, response),
        );
      } catch (error) {
        if (clock.nowMs() >= endMs) throw new Error("the code has expired: run the command again");
        if (error instanceof NetworkError || codeOf(error) === "slow_down") pollMs += POLL_MS;
        else if (codeOf(error) !== "authorization_pending") throw error;
      }
    }
  });
}

/** Returns the login with new tokens, or without any if the provider has ended it. */
export function refresh(login: ProviderLogin): Promise<ProviderLogin> {
  const { client, refreshToken = "", server } = login;
  return explained(`refresh the login at ${server.issuer}`, async () => {
    const response = await oauth.refreshTokenGrantRequest(
      server,
      client,
      oauth.None(),
      refreshToken,
      optionsOf(login),
    );
    try {
      const tokens = await oauth.processRefreshTokenResponse(server, client, response);
      return loginOf(login, { refresh_token: refreshToken, ...tokens });
    } catch (error) {
      if (codeOf(error) !== "invalid_grant") throw error;
      return { ...login, accessToken: "", refreshToken: undefined, expiryMs: 0 };
    }
  });
}

/** Revokes the refresh token, if the provider supports that. */
export function revoke(login: ProviderLogin): Promise<void> {
  const { client, refreshToken, server } = login;
  return explained(`revoke the login at ${server.issuer}`, async () => {
    if (!refreshToken || !server.revocation_endpoint) return;
    await oauth.processRevocationResponse(
      await oauth.revocationRequest(server, client, oauth.None(), refreshToken, optionsOf(login)),
    );
  });
}

function loginOf(provider: Provider, tokens: oauth.TokenEndpointResponse): ProviderLogin {
  const lifetimeMs = (tokens.expires_in ?? LIFETIME_SECONDS_DEFAULT) * 1000;
  return {
    ...provider,
    accessToken: tokens.access_token,
    refreshToken: tokens.refresh_token,
    refreshDueMs: Date.now() + lifetimeMs / 2,
    expiryMs: Date.now() + lifetimeMs,
  };
}

function optionsOf({ authorities, server }: Omit<Provider, "client">) {
  const send = async (
    url: string,
    init: Pick<HttpOptions, "headers" | "method"> & { body: URLSearchParams | undefined },
  ) => {
    const request = { ...init, ...LIMITS, authorities, body: init.body?.toString() };
    const { status, text } = await sendHttpRequest(secureUrl(url, server.issuer), request);
    return new Response(text || null, { status, headers: { "content-type": "application/json" } });
  };
  // `secureUrl` replaces the library's check, which has no exception for loopback.
  return { [oauth.allowInsecureRequests]: true, [oauth.customFetch]: send };
}

function secureUrl(url: string, issuer: string): string {
  if (isSecureUrl(url) && (url.startsWith("https:") || issuer.startsWith("http:"))) return url;
  throw new Error(`expected an https URL, but got ${url}`);
}

function codeOf(error: unknown): string | null {
  return error instanceof oauth.ResponseBodyError ? error.error : null;
}

/** ⛔ It drops the library's error, whose cause may contain tokens. */
function explained<T>(action: string, work: () => Promise<T>): Promise<T> {
  return work().catch((error) => {
    const reason = codeOf(error)
      ? [error.error, error.error_description ?? []].flat().join(": ")
      : errorMessage(error);
    const hint = /certificate/i.test(reason)
      ? " For a private CA, run walrus cli login --issuer-ca <path>."
      : "";
    throw new FailureError(`Can't ${action}: ${reason}.${hint}`);
  });
}

/**
 * Identities from outside the cluster, and the configuration of their sources.
 *
 * @module
 */

import { isLoopback } from "../../world/mod.ts";

/** The user name with which a token takes the place of a password. */
export const TOKEN_USER = "@token";
/** Maximum length of a token, in bytes. */
export const TOKEN_BYTES_MAX = 16 * 1024;

/** An OpenID Connect provider whose tokens are accepted. Paths are absolute. */
export interface IssuerConfig {
  /** The prefix of its principals. ⛔ It has no colon, so the principals of two issuers never collide. */
  readonly name: string;
  /** The exact value of the `iss` claim. */
  readonly url: string;
  /** A token's `aud` claim must contain one of these. Never empty. */
  readonly audiences: readonly string[];
  readonly userClaim: string;
  readonly groupsClaim: string;
  /** Tolerance for the `exp` and `nbf` claims, in milliseconds. */
  readonly clockSkewMs: number;
  /** URL or file of the key set. Default: the `jwks_uri` of the discovery document. */
  readonly keys?: string | undefined;
  /** File with the provider's certificate authority. */
  readonly caFile?: string | undefined;
  /** File with a bearer token that the provider requires for its keys. */
  readonly providerTokenFile?: string | undefined;
}

/** Whether the URL uses TLS or stays on this host, and contains no credentials. */
export function isSecureUrl(text: string): boolean {
  const url = URL.parse(text);
  if (url === null || url.username !== "" || url.password !== "") return false;
  return url.protocol === "https:" ||
    (url.protocol === "http:" && isLoopback(url.hostname.replace(/^\[|\]$/g, "")));
}

/** A verified identity from outside the cluster. Times are Unix time in milliseconds. */
export interface ExternalIdentity {
  /** The principal. */
  readonly name: string;
  /** The principals of its groups, sorted. */
  readonly groups: readonly string[];
  /** When the credential expires. */
  readonly expiryMs: number;
  /** When the session ends: the expiry, plus the allowed clock skew. */
  readonly endMs: number;
}

/**
 * Identities from outside the cluster, and the configuration of their sources.
 *
 * @module
 */

import { isLoopback } from "../../world/mod.ts";

export { TOKEN_USER } from "../../wire/mod.ts";

/** Maximum length of a token, in bytes. */
export const TOKEN_BYTES_MAX = 16 * 1024;

/** An OpenID Connect provider whose tokens are accepted. Paths are absolute. */
export interface IssuerConfig {
  /**
   * The prefix of its principals. ⛔ It has no colon, so the principals of two issuers never
   * collide.
   */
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
  /** At most one issuer has it. */
  readonly signOn?: SignOnConfig | undefined;
  /** The public client of `walrus cli login`. At most one issuer has it. */
  readonly deviceFlow?: Pick<SignOnConfig, "clientId" | "scopes"> | undefined;
}

/** The path of the redirect URI, relative to the console. */
export const SIGN_ON_CALLBACK_PATH = "v1/sign-on-callback";

/** Single sign-on for the console. */
export interface SignOnConfig {
  readonly clientId: string;
  /** Absent for a public client. */
  readonly secretFile?: string | undefined;
  /** Separated by spaces. */
  readonly scopes: string;
  /** The console's URL in a browser. It ends with a slash. */
  readonly consoleUrl: string;
  /** Time after which the provider must confirm the person again, in milliseconds. */
  readonly sessionMs: number;
}

/** The part of a client certificate that is its principal. */
export type CertificateField = "cn" | "subject" | "uri";

/** Logins by client certificate. The network has their CAs. */
export interface ClientCertificateConfig {
  readonly field: CertificateField;
  /** Whether a client needs a certificate, even if it has a password or a token. */
  readonly isRequired: boolean;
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
  readonly method: "certificate" | "sign-on" | "token";
  /** The principal. */
  readonly name: string;
  /** The name that people know it by. ⛔ Its owner may have chosen it, so no right depends on it. */
  readonly displayName?: string | undefined;
  /** The claim that should list its groups, if the token lacks it. */
  readonly missingGroupsClaim?: string | undefined;
  /** The principals of its groups, sorted. */
  readonly groups: readonly string[];
  /** When the credential expires. */
  readonly expiryMs: number;
  /** When the session ends: the expiry, plus the allowed clock skew. */
  readonly endMs: number;
  /** Whether its signing key was withdrawn. ⛔ The thief of a key can choose any expiry. */
  readonly isRevoked?: () => boolean;
}

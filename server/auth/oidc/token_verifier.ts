/**
 * Maps a JSON Web Token to an identity (RFC 7519, with the practices of RFC 8725). `jose` does the
 * cryptography.
 *
 * @module
 */

import {
  decodeJwt,
  decodeProtectedHeader,
  errors,
  type JWTPayload,
  jwtVerify,
  type JWTVerifyOptions,
} from "jose";
import { errorMessage, printableJson, printableText } from "../../../world/mod.ts";
import {
  type BackgroundJobs,
  type ExternalIdentity,
  GROUP_PREFIX,
  isPrincipal,
  type IssuerConfig,
  PRINCIPAL_RULE,
  TOKEN_BYTES_MAX,
  UnauthenticatedError,
  UnavailableError,
} from "../../common/mod.ts";
import { IssuerKeys, type IssuerKeysDeps, type KeySet } from "./issuer_keys.ts";
import { Provider, type ProviderDeps } from "./provider.ts";
import { SignOn, type SignOnDeps } from "./sign_on.ts";

/** ⛔ Only asymmetric algorithms. With HS256, anyone could sign with the public key. */
const ALGORITHM = /^([RPE]S(256|384|512)|EdDSA|Ed25519)$/;
/** Maximum length of a value that an error quotes from a token, in characters. */
const QUOTED_CHARS_MAX = 200;
/** Maximum number of keys that are tried for a token without `kid`. */
const KEYS_TRIED_MAX = 8;
/**
 * The claims with a readable name, in order of preference (OpenID Connect Core 1.0, section 5.1).
 */
const NAME_CLAIMS = ["preferred_username", "email", "name"] as const;
const NAME_CHARS_MAX = 100;
/**
 * The claims whose string is a list, separated by spaces (RFC 8693, section 4.2). Other group names
 * may have spaces.
 */
const SCOPE_CLAIMS: readonly string[] = ["scope", "scp"];

/** Dependencies of {@link TokenVerifier}. */
export interface TokenVerifierDeps
  extends
    ProviderDeps,
    Omit<IssuerKeysDeps, "job">,
    Pick<SignOnDeps, "clusterSecret" | "passwords" | "random"> {
  readonly jobs: BackgroundJobs;
}

/**
 * Owns the keys of the node's issuers. It keeps no state for a token or a principal.
 * `AccessControl` calls it.
 */
export class TokenVerifier {
  /** `null` unless an issuer has a client for the console. */
  readonly signOn: SignOn | null = null;
  readonly #deps: TokenVerifierDeps;
  readonly #issuers: readonly IssuerKeys[];

  constructor(issuers: readonly IssuerConfig[], deps: TokenVerifierDeps) {
    this.#deps = deps;
    const job = deps.jobs.register({
      name: "oidc-keys",
      impact: "only tokens with a known signing key are accepted, and withdrawn keys stay valid",
      advice: "Check the identity provider, the network to it, --oidc-issuer and --oidc-ca",
      graceMs: 0,
    });
    this.#issuers = issuers.map((config) =>
      new IssuerKeys(new Provider(config, deps), { ...deps, job })
    );
    for (const keys of this.#issuers) {
      const { config } = keys.provider;
      const { signOn } = config;
      if (signOn === undefined) continue;
      const verifyIdToken = (token: string) =>
        this.#verify(token, { issuers: [keys], audience: signOn.clientId });
      this.signOn = new SignOn(signOn, { ...deps, keys, verifyIdToken });
    }
  }

  stop(): void {
    for (const keys of this.#issuers) keys.stop();
  }

  /**
   * Returns the identity of an access token.
   *
   * @throws {UnauthenticatedError} with the reason, which never contains the token.
   * @throws {UnavailableError} if the token's key is unknown, and the provider is down.
   */
  verify(token: string): Promise<ExternalIdentity> {
    return this.#verify(token, { issuers: this.#issuers });
  }

  async #verify(
    token: string,
    { audience, issuers }: { issuers: readonly IssuerKeys[]; audience?: string },
  ): Promise<ExternalIdentity> {
    const { alg, iss, kid } = unverifiedFieldsOf(token);
    if (typeof alg !== "string" || !ALGORITHM.test(alg)) {
      throw invalid(`its algorithm is ${quoted(alg)}: expected an RSA, ECDSA or EdDSA signature`);
    }
    // ⛔ Only this issuer's keys count. The headers `jku`, `jwk` and `x5u` are ignored.
    const keys = issuers.find(({ provider }) => provider.config.url === iss);
    if (keys === undefined) {
      const urls = issuers.map(({ provider }) => quoted(provider.config.url));
      throw invalid(`its issuer is ${quoted(iss)}: expected ${urls.join(" or ")}`);
    }
    const config = { ...keys.provider.config, ...audience && { audiences: [audience] } };
    const verifyWith = async (set: KeySet | null) => {
      const claims = await this.#claimsOf(token, set, config);
      return claims && { ...identityOf(claims, config), isRevoked: keys.watch(set!, kid) };
    };
    let identity = await verifyWith(keys.current);
    if (identity !== null) return identity;
    const isFresh = await keys.refresh();
    identity = await verifyWith(keys.current);
    if (identity !== null) return identity;
    if (isFresh) throw invalid(`no key of its issuer matches its signature (kid ${quoted(kid)})`);
    throw new UnavailableError(
      `the token's key is unknown, and the keys of ${config.url} can't be fetched: retry, or run walrus cli check`,
    );
  }

  /** Returns the verified claims, or `null` if no known key has signed the token. */
  async #claimsOf(
    token: string,
    current: KeySet | null,
    config: IssuerConfig,
  ): Promise<JWTPayload | null> {
    if (current === null) return null;
    const currentDate = new Date(this.#deps.clock.wallMs());
    try {
      const payload = await verifiedPayloadOf(token, {
        keys: current,
        issuer: config.url,
        requiredClaims: ["exp"],
        clockTolerance: config.clockSkewMs / 1000,
        currentDate,
      });
      requireAudience(payload, config);
      return payload;
    } catch (error) {
      if (error instanceof UnauthenticatedError) throw error;
      if (
        error instanceof errors.JWKSNoMatchingKey ||
        error instanceof errors.JWSSignatureVerificationFailed
      ) return null;
      throw invalid(reasonOf(error, currentDate));
    }
  }
}

/** During a rotation, several keys fit a token without `kid`. */
async function verifiedPayloadOf(
  token: string,
  { keys, ...options }: JWTVerifyOptions & { keys: KeySet },
): Promise<JWTPayload> {
  try {
    return (await jwtVerify(token, keys.select, options)).payload;
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
    let tried = 0;
    for await (const key of error) {
      if (tried === KEYS_TRIED_MAX) {
        throw invalid(`it has no kid, and its issuer has more than ${KEYS_TRIED_MAX} keys`);
      }
      tried++;
      try {
        return (await jwtVerify(token, key, options)).payload;
      } catch (cause) {
        if (!(cause instanceof errors.JWSSignatureVerificationFailed)) throw cause;
      }
    }
    throw new errors.JWSSignatureVerificationFailed();
  }
}

/**
 * ⛔ Cognito's access tokens have no `aud`, so their client must be listed instead. It never
 * overrides an `aud`.
 */
function requireAudience(claims: JWTPayload, { audiences }: IssuerConfig): void {
  const isByClient = claims.aud === undefined && claims.token_use === "access";
  const found = isByClient ? claims.client_id : claims.aud;
  if (audiences.some((audience) => [found].flat().includes(audience))) return;
  const subject = isByClient ? "it has no audience, and its client_id" : "its audience";
  throw invalid(`${subject} is ${quoted(found)}: expected ${audiences.map(quoted).join(" or ")}`);
}

function unverifiedFieldsOf(token: string): Record<"alg" | "iss" | "kid", unknown> {
  if (token.length > TOKEN_BYTES_MAX) {
    throw invalid(`it exceeds ${TOKEN_BYTES_MAX} bytes: let the provider add fewer claims`);
  }
  try {
    const { alg, kid } = decodeProtectedHeader(token);
    return { alg, kid, iss: decodeJwt(token).iss };
  } catch {
    throw invalid("it is not a signed JWT: opaque and encrypted tokens are not supported");
  }
}

function reasonOf(
  error: unknown,
  currentDate: Date,
): string {
  if (error instanceof errors.JWTExpired || error instanceof errors.JWTClaimValidationFailed) {
    const { claim, payload, reason } = error;
    if (reason === "check_failed" && (claim === "exp" || claim === "nbf")) {
      const time = new Date(payload[claim]! * 1000).toJSON();
      const relation = claim === "exp" ? "expired at" : "is not valid before";
      return `it ${relation} ${time}, and the node's time is ${currentDate.toJSON()}`;
    }
  }
  return quoted(errorMessage(error).replaceAll('"', "")).replaceAll('"', "");
}

function identityOf(claims: JWTPayload, config: IssuerConfig): ExternalIdentity {
  const user = claimAt(claims, config.userClaim);
  if (typeof user !== "string" || user === "") {
    const shownUser = quoted(user);
    throw invalid(
      `its claim ${config.userClaim} is ${shownUser}: name a claim with a string in --oidc-user-claim`,
    );
  }
  // ⛔ Many providers let a user enter any address.
  if (
    config.userClaim === "email" &&
    ![undefined, true, "true"].includes(claims.email_verified as string)
  ) {
    throw invalid(`the provider has not verified the email address ${quoted(user)}`);
  }
  const name = `${config.name}:${user}`;
  if (!isPrincipal(name)) throw invalid(`its principal is ${quoted(name)}, but ${PRINCIPAL_RULE}`);
  const listed = claimAt(claims, config.groupsClaim);
  const groups = [listed].flat().filter((group) => typeof group === "string")
    .flatMap((group) =>
      SCOPE_CLAIMS.includes(config.groupsClaim) ? group.match(/[^ ]+/g) ?? [] : group
    )
    .map((group) => `${GROUP_PREFIX}${config.name}:${group}`).filter(isPrincipal);
  const expiryMs = claims.exp! * 1000;
  return {
    method: "token",
    name,
    displayName: displayNameOf(claims),
    missingGroupsClaim: listed === undefined ? config.groupsClaim : undefined,
    groups: [...new Set(groups)].sort(),
    expiryMs,
    endMs: expiryMs + config.clockSkewMs,
  };
}

function displayNameOf(claims: JWTPayload): string | undefined {
  const name = NAME_CLAIMS.map((claim) => claims[claim]).filter(Boolean).find((each) =>
    typeof each === "string"
  );
  return name ? printableText(name).slice(0, NAME_CHARS_MAX).toWellFormed() : undefined;
}

/**
 * Resolves a path such as `realm_access.roles`. Names may contain dots, as in
 * `kubernetes.io.namespace`.
 */
function claimAt(claims: unknown, path: string): unknown {
  if (typeof claims !== "object" || claims === null) return undefined;
  const [name, value] = Object.entries(claims).filter(([name]) => `${path}.`.startsWith(`${name}.`))
    .sort(([a], [b]) => a.length - b.length)[0] ?? [path];
  return name === path ? value : claimAt(value, path.slice(name.length + 1));
}

function invalid(reason: string): UnauthenticatedError {
  return new UnauthenticatedError(`invalid token: ${reason}`);
}

/** A stranger's value may be nested too deeply to serialize. */
function quoted(value: unknown): string {
  if (value === undefined) return "missing";
  const isFlat = [value].flat().every((each) => typeof each !== "object");
  return isFlat ? printableJson(value).slice(0, QUOTED_CHARS_MAX) : "not a string";
}

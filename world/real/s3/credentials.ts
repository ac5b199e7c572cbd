/**
 * Credentials from the AWS SDK, which resolves, caches and refreshes them. This file adds a
 * timeout, a backoff after failures, a new lookup after the object store rejects the credentials,
 * and error messages without secrets.
 *
 * The SDK calls the instance metadata service and the container agent directly, without
 * `HTTP_PROXY`. Its requests to STS and SSO go through `Transport`.
 *
 * @module
 */

import process from "node:process";
import type { Clock } from "../../clock.ts";
import { ObjectStoreError } from "../../object_store.ts";
import { readResponseBody } from "./response_body.ts";
import { type Environment, type Profile, readProfile } from "./settings.ts";
import { reasonOf, type Transport } from "../http_transport.ts";

/** Minimum time between a failed lookup and the next one, in milliseconds. */
const BACKOFF_MS = 5000;
/** Minimum interval between lookups that rejected requests trigger, in milliseconds. */
const REFRESH_INTERVAL_MS = 60_000;
const LOOKUP_TIMEOUT_MS = 30_000;
const REQUEST_TIMEOUT_MS = 8000;
/**
 * Maximum number of hung lookups. The SDK cannot cancel a `credential_process`, so they would
 * accumulate.
 */
const HUNG_LOOKUPS_MAX = 8;
const NO_SOURCE_ADVICE =
  "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, set AWS_PROFILE, or attach an IAM role to the host";

/** The credentials that sign a request. */
export interface Credentials {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
}

/** Dependencies of {@link CredentialSource}. */
export interface CredentialSourceDeps {
  environment: Environment;
  clock: Pick<Clock, "nowMs" | "after">;
  transport: Transport;
  /** The region for STS. */
  region: string;
}

type Provider = () => Promise<Credentials>;

/** Owns the SDK's credential provider for one `S3Client`. */
export class CredentialSource {
  readonly #deps: CredentialSourceDeps;
  #provider: Provider | null = null;
  /** Concurrent requests share one lookup. */
  #lookup: Promise<Credentials> | null = null;
  #replacement = { done: Promise.resolve(), startMs: -Infinity };
  #failure: { error: unknown; endMs: number } | null = null;
  #hungLookups = 0;

  constructor(deps: CredentialSourceDeps) {
    this.#deps = deps;
  }

  /** Returns valid credentials. @throws {ObjectStoreError} `denied` */
  async get(): Promise<Credentials> {
    const { clock, environment } = this.#deps;
    // As in the AWS CLI, these take precedence over AWS_PROFILE. They do not need the SDK.
    const accessKeyId = environment("AWS_ACCESS_KEY_ID");
    if (accessKeyId) {
      const secretAccessKey = environment("AWS_SECRET_ACCESS_KEY");
      const sessionToken = environment("AWS_SESSION_TOKEN") ?? "";
      if (secretAccessKey) return sanitize({ accessKeyId, secretAccessKey, sessionToken });
      throw denied("AWS_ACCESS_KEY_ID is set without a secret key", "Set AWS_SECRET_ACCESS_KEY");
    }
    if (this.#failure !== null && clock.nowMs() < this.#failure.endMs) throw this.#failure.error;
    return await (this.#lookup ??= this.#lookUp(this.#provider).catch((error) => {
      this.#provider = null;
      this.#failure = { error, endMs: clock.nowMs() + BACKOFF_MS };
      throw error;
    }).finally(() => this.#lookup = null));
  }

  /**
   * Handles rejected credentials. Returns whether different ones are now available, as after a key
   * rotation.
   */
  async replace(rejected: Credentials): Promise<boolean> {
    const { clock, environment } = this.#deps;
    if (environment("AWS_ACCESS_KEY_ID")) return false;
    // Limit the lookups, because the usual cause is a missing permission that new credentials do
    // not fix.
    if (clock.nowMs() >= this.#replacement.startMs + REFRESH_INTERVAL_MS) {
      const done = this.#lookUp(null).then(() => {}, () => {});
      this.#replacement = { done, startMs: clock.nowMs() };
    }
    await this.#replacement.done;
    const { accessKeyId, secretAccessKey, sessionToken } = await this.get().catch(() => rejected);
    return accessKeyId !== rejected.accessKeyId || secretAccessKey !== rejected.secretAccessKey ||
      sessionToken !== rejected.sessionToken;
  }

  /** Queries the given provider. If there is none, creates one and retains it on success. */
  async #lookUp(existing: Provider | null): Promise<Credentials> {
    if (this.#hungLookups >= HUNG_LOOKUPS_MAX) {
      throw denied(
        `${HUNG_LOOKUPS_MAX} credential lookups are hung`,
        "Stop the hung processes that credential_process started",
      );
    }
    const provider = existing ?? await openProvider(this.#deps);
    const { promise, reject, resolve } = Promise.withResolvers<Credentials>();
    const lookup = provider().then(resolve, reject);
    const timer = this.#deps.clock.after(LOOKUP_TIMEOUT_MS, () => {
      this.#hungLookups++;
      lookup.then(() => this.#hungLookups--);
      const text = `the lookup timed out after ${LOOKUP_TIMEOUT_MS / 1000} s`;
      reject(denied(text, "Check the profile's credential_process and connectivity to STS"));
    });
    const credentials = sanitize(await promise.finally(() => timer.cancel()));
    if (existing === null) this.#provider = provider;
    return credentials;
  }
}

async function openProvider(deps: CredentialSourceDeps): Promise<Provider> {
  const { environment, region, transport } = deps;
  const profile = await readProfile(environment);
  const hasNamedProfile = Boolean(environment("AWS_PROFILE"));
  // Reject a missing profile. Otherwise the SDK would fall back to the host's IAM role, which is a
  // different identity.
  if (hasNamedProfile && profile.values === null) {
    const advice = `Correct AWS_PROFILE, or add the profile to ${profile.credentialsPath}`;
    throw denied(`profile ${profile.name} was not found`, advice);
  }
  // The SDK fails without a home directory, which a container user may lack. The change is local to
  // this worker.
  if (!process.env.HOME) process.env = { ...process.env, HOME: "/" };
  const { defaultProvider } = await import("@aws-sdk/credential-provider-node");
  const requestHandler = { handle: (request: SdkRequest) => sendForSdk(request, transport) };
  const provider = defaultProvider({
    ...(hasNamedProfile && { profile: profile.name }),
    configFilepath: profile.configPath,
    filepath: profile.credentialsPath,
    ignoreCache: true,
    clientConfig: { requestHandler },
    parentClientConfig: { region, requestHandler },
    // Without a logger, the SDK writes to the console and bypasses the node's log.
    logger: { debug() {}, info() {}, warn() {}, error() {} },
  });
  return () =>
    provider().catch((error) => {
      throw explainFailure(error, { environment, profile });
    });
}

/**
 * Names the configured credential source in the error, because the SDK reports only that all
 * sources failed.
 */
function explainFailure(
  error: Error,
  { environment, profile }: { environment: Environment; profile: Profile },
): ObjectStoreError {
  const isGeneral = /^Could not load credentials from any providers/.test(error.message);
  // These errors may quote secrets from a command line or a response.
  const quotesSecrets = error instanceof SyntaxError || /^Command failed/.test(error.message);
  const detail = isGeneral || quotesSecrets ? "" : `: ${reasonOf(error).split("\n")[0]}`;
  if (profile.values?.credential_process) {
    const advice = "Test it as the user that runs Walrus. It must print JSON with Version 1";
    return denied(`credential_process of profile ${profile.name} failed${detail}`, advice);
  }
  if (Object.keys(profile.values ?? {}).some((key) => /^(aws_|role_arn|sso_)/.test(key))) {
    return denied(`profile ${profile.name} failed${detail}`, "Check the profile's credentials");
  }
  const variable = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
  ].find((name) => environment(name));
  if (variable === undefined) return denied(`none were found${detail}`, NO_SOURCE_ADVICE);
  return denied(`the lookup via ${variable} failed${detail}`, "Check the role and its token file");
}

/** Trims and validates credentials. A mounted secret often ends with a line feed. */
function sanitize(found: Credentials): Credentials {
  const accessKeyId = found.accessKeyId.trim();
  const sessionToken = found.sessionToken?.trim();
  // Validate here, because the runtime's error for an invalid header would quote the value.
  if (/[^ -~]/.test(`${accessKeyId}${sessionToken}`)) {
    const text =
      "the access key or session token contains a line break or another invalid character";
    throw denied(text, "Put each value on a single line");
  }
  const secretAccessKey = found.secretAccessKey.trim();
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

function denied(text: string, advice: string): ObjectStoreError {
  return new ObjectStoreError("denied", `no credentials: ${text}`, { advice });
}

/** The fields of the SDK's `HttpRequest` that its STS and SSO clients set. */
interface SdkRequest {
  protocol: string;
  hostname: string;
  port?: number;
  path: string;
  query?: Record<string, string>;
  method: string;
  headers: Record<string, string>;
  body?: string | Uint8Array;
}

async function sendForSdk(request: SdkRequest, transport: Transport) {
  const { body, hostname, method, path, port, protocol, query } = request;
  const url = new URL(`${protocol}//${hostname}${port ? `:${port}` : ""}${path}`);
  url.search = new URLSearchParams(query).toString();
  const response = await transport.send(url, {
    method,
    headers: new Headers(request.headers),
    body: typeof body === "string" ? new TextEncoder().encode(body) : body,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  }).catch((error) => {
    throw new Error(`${url.host}: ${reasonOf(error)}`);
  });
  const bytes = await readResponseBody(response, { request: {}, onProgress() {} });
  const headers = Object.fromEntries(response.headers);
  return { response: { statusCode: response.status, headers, body: bytes } };
}

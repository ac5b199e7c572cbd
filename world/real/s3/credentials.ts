/**
 * Credentials from AWS' own library, which finds, caches and refreshes them. This file adds what a server needs: a timeout,
 * a backoff after a failure, a new lookup after the store has refused them, and errors without secrets.
 *
 * The library asks the instance metadata service and a container's agent directly, without `HTTP_PROXY`. Its requests to
 * STS and SSO use our `Transport`.
 *
 * @module
 */

import process from "node:process";
import type { Clock } from "../../clock.ts";
import { ObjectStoreError } from "../../object_store.ts";
import { readResponseBody } from "./response_body.ts";
import { type Environment, type Profile, readProfile } from "./settings.ts";
import { reasonOf, type Transport } from "./transport.ts";

/** Minimum time between a failed lookup and the next one, in milliseconds. */
const BACKOFF_MS = 5000;
/** Minimum time between two lookups after refused requests, in milliseconds. */
const REPLACE_MS = 60_000;
const LOOKUP_TIMEOUT_MS = 30_000;
const REQUEST_TIMEOUT_MS = 8000;
/** The library can't cancel a `credential_process`. This bounds the processes that hang. */
const HUNG_LOOKUPS_MAX = 8;
const NO_SOURCE_ADVICE =
  "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the machine a role";

/** What signs a request. */
export interface Credentials {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
}

/** What a {@link CredentialSource} needs. */
export interface CredentialSourceParts {
  environment: Environment;
  clock: Pick<Clock, "nowMs" | "after">;
  transport: Transport;
  /** For STS. */
  region: string;
}

type Provider = () => Promise<Credentials>;

/** Owns the library's provider for one `S3Client`. */
export class CredentialSource {
  readonly #parts: CredentialSourceParts;
  #provider: Provider | null = null;
  /** Concurrent requests share one lookup. */
  #lookup: Promise<Credentials> | null = null;
  #replacement = { done: Promise.resolve(), startMs: -Infinity };
  #failure: { error: unknown; endMs: number } | null = null;
  #hungLookups = 0;

  constructor(parts: CredentialSourceParts) {
    this.#parts = parts;
  }

  /** Returns valid credentials. @throws {ObjectStoreError} `denied` */
  async get(): Promise<Credentials> {
    const { clock, environment } = this.#parts;
    // As in AWS' command line, these win over AWS_PROFILE. They need no library.
    const accessKeyId = environment("AWS_ACCESS_KEY_ID");
    if (accessKeyId) {
      const secretAccessKey = environment("AWS_SECRET_ACCESS_KEY");
      const sessionToken = environment("AWS_SESSION_TOKEN") ?? "";
      if (secretAccessKey) return validated({ accessKeyId, secretAccessKey, sessionToken });
      throw denied("AWS_ACCESS_KEY_ID is set alone", "Set AWS_SECRET_ACCESS_KEY, too");
    }
    if (this.#failure !== null && clock.nowMs() < this.#failure.endMs) throw this.#failure.error;
    return await (this.#lookup ??= this.#ask(this.#provider).catch((error) => {
      this.#provider = null;
      this.#failure = { error, endMs: clock.nowMs() + BACKOFF_MS };
      throw error;
    }).finally(() => this.#lookup = null));
  }

  /** The store has refused these credentials. Returns whether there are others by now, as after a key rotation. */
  async replace(refused: Credentials): Promise<boolean> {
    const { clock, environment } = this.#parts;
    if (environment("AWS_ACCESS_KEY_ID")) return false;
    // Usually a permission is missing, and new credentials don't help.
    if (clock.nowMs() >= this.#replacement.startMs + REPLACE_MS) {
      const done = this.#ask(null).then(() => {}, () => {});
      this.#replacement = { done, startMs: clock.nowMs() };
    }
    await this.#replacement.done;
    const { accessKeyId, secretAccessKey, sessionToken } = await this.get().catch(() => refused);
    return accessKeyId !== refused.accessKeyId || secretAccessKey !== refused.secretAccessKey ||
      sessionToken !== refused.sessionToken;
  }

  /** Asks a provider. Without one it opens a new provider, and keeps that if it works. */
  async #ask(known: Provider | null): Promise<Credentials> {
    if (this.#hungLookups >= HUNG_LOOKUPS_MAX) {
      throw denied(`${HUNG_LOOKUPS_MAX} lookups hang`, "End the processes of credential_process");
    }
    const provider = known ?? await openProvider(this.#parts);
    const { promise, reject, resolve } = Promise.withResolvers<Credentials>();
    const lookup = provider().then(resolve, reject);
    const timer = this.#parts.clock.after(LOOKUP_TIMEOUT_MS, () => {
      this.#hungLookups++;
      lookup.then(() => this.#hungLookups--);
      const text = `the lookup timed out after ${LOOKUP_TIMEOUT_MS / 1000} s`;
      reject(denied(text, "Check the profile's credential_process, and the network to STS"));
    });
    const credentials = validated(await promise.finally(() => timer.cancel()));
    if (known === null) this.#provider = provider;
    return credentials;
  }
}

async function openProvider(parts: CredentialSourceParts): Promise<Provider> {
  const { environment, region, transport } = parts;
  const profile = await readProfile(environment);
  const isNamed = Boolean(environment("AWS_PROFILE"));
  // The library would go on to the machine's role, which is another identity.
  if (isNamed && profile.values === null) {
    const advice = `Correct AWS_PROFILE, or add the profile to ${profile.credentialsPath}`;
    throw denied(`there is no profile ${profile.name}`, advice);
  }
  // A container's user may have no home directory, and the library then fails. The change is local to this worker.
  if (!process.env.HOME) process.env = { ...process.env, HOME: "/" };
  const { defaultProvider } = await import("@aws-sdk/credential-provider-node");
  const requestHandler = { handle: (request: SdkRequest) => sendForSdk(request, transport) };
  const provider = defaultProvider({
    ...(isNamed && { profile: profile.name }),
    configFilepath: profile.configPath,
    filepath: profile.credentialsPath,
    ignoreCache: true,
    clientConfig: { requestHandler },
    parentClientConfig: { region, requestHandler },
    // Without a logger the library writes to the console, past the node's log.
    logger: { debug() {}, info() {}, warn() {}, error() {} },
  });
  return () =>
    provider().catch((error) => {
      throw explain(error, { environment, profile });
    });
}

/** The library reports only that all sources failed. This names the one that the user has set up. */
function explain(
  error: Error,
  { environment, profile }: { environment: Environment; profile: Profile },
): ObjectStoreError {
  const isGeneral = /^Could not load credentials from any providers/.test(error.message);
  // These errors quote a command line, or a response with secrets.
  const quotesSecrets = error instanceof SyntaxError || /^Command failed/.test(error.message);
  const detail = isGeneral || quotesSecrets ? "" : `: ${reasonOf(error).split("\n")[0]}`;
  if (profile.values?.credential_process) {
    const advice = "Run it as the user who runs Walrus. It must print JSON with Version 1";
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
  return denied(`the lookup by ${variable} failed${detail}`, "Check the role, and its token file");
}

/** A mounted secret often ends with a line feed. */
function validated(found: Credentials): Credentials {
  const accessKeyId = found.accessKeyId.trim(), sessionToken = found.sessionToken?.trim();
  // The runtime's error about an invalid header would quote it.
  if (/[^ -~]/.test(`${accessKeyId}${sessionToken}`)) {
    const text =
      "the access key or the session token has a line break or another invalid character";
    throw denied(text, "Write each on one line");
  }
  const secretAccessKey = found.secretAccessKey.trim();
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

function denied(text: string, advice: string): ObjectStoreError {
  return new ObjectStoreError("denied", `no credentials: ${text}`, { advice });
}

/** The fields of the library's `HttpRequest` that its STS and SSO clients set. */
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

/**
 * The low-level client for one S3 bucket. It resolves the endpoint, signs requests and retries
 * transient failures.
 *
 * @module
 */

import { AwsV4Signer } from "aws4fetch";
import { Backoff } from "../../backoff.ts";
import { type Clock, sleep } from "../../clock.ts";
import type { Timer } from "../../event_loop.ts";
import { ObjectStoreError, type ObjectStoreErrorKind } from "../../object_store.ts";
import { RealRandom } from "../random.ts";
import { adviceForConnection, adviceForRejection } from "./advice.ts";
import { type Credentials, CredentialSource } from "./credentials.ts";
import { readResponseBody } from "./response_body.ts";
import { type Environment, readSettings, type S3Settings } from "./settings.ts";
import { CHUNK_BYTES, reasonOf, Transport } from "../http_transport.ts";
import { textIn } from "./xml.ts";

/** Backoff between the attempts of one request. */
const BACKOFF = new Backoff({ minMs: 300, maxMs: 2000 });
const RETRIES_MAX = 3;
/** Time after the first attempt beyond which a request is not retried, in milliseconds. */
const ATTEMPTS_MS_MAX = 40_000;
/** A request times out after this time without progress, in milliseconds. */
const STALL_TIMEOUT_MS = 15_000;
/**
 * Additional time for a body in the kernel's send buffer to drain over a slow link, in
 * milliseconds.
 */
const DRAIN_MS = 45_000;
/**
 * Clock skew (ms) above which requests are signed with the server's time. S3 tolerates 15 minutes.
 */
const SKEW_MS_MAX = 60_000;
/** Transient error codes, in addition to status 429 and 5xx. */
const TRANSIENT_CODES: readonly string[] = [
  "BadDigest",
  "ConditionalRequestConflict",
  "IncompleteBody",
  "InternalError",
  "RequestTimeout",
  "SlowDown",
];
const KINDS: Readonly<Record<string, ObjectStoreErrorKind>> = {
  ExpiredToken: "denied",
  InvalidBucketName: "noBucket",
  InvalidObjectState: "archived",
  InvalidToken: "denied",
  NoSuchBucket: "noBucket",
  NoSuchKey: "missing",
  401: "denied",
  403: "denied",
  412: "exists",
};

/** See {@link S3Client.send}. */
export interface S3Request {
  method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** Empty for a request to the bucket itself. */
  key: string;
  query?: Record<string, string>;
  headers?: Record<string, string>;
  body?: Uint8Array;
  /** Additional timeout for server-side processing, in milliseconds. */
  workMs?: number;
  /**
   * Size limit for an object in the response, in bytes. Other responses have the limits of
   * `response_body.ts`.
   */
  bytesMax?: number;
}

/** A fully read response. */
export interface S3Response {
  status: number;
  headers: Headers;
  bytes: Uint8Array;
}

/** An error response from the object store. */
export class S3Error extends ObjectStoreError {
  readonly status: number;
  /** The S3 error code. Empty if the response has no body, as for HEAD. */
  readonly code: string;
  /** The error code and the server's message. */
  readonly reason: string;
  readonly headers: Headers;

  constructor(
    what: string,
    { headers, status, xml }: S3Response & { xml: string },
    { request, settings }: { request: S3Request; settings: S3Settings },
  ) {
    const code = textIn(xml, "Code");
    const reason = `${code} ${textIn(xml, "Message")}`.replaceAll(/\s+/g, " ").trim().slice(0, 300);
    const kind = Object.hasOwn(KINDS, code) ? KINDS[code]! : KINDS[status] ?? "unavailable";
    const advice = kind === "archived"
      ? undefined
      : adviceForRejection({ ...request, reason, status }, settings);
    super(kind, `${what}: ${status} ${reason}`.trim(), { advice });
    this.reason = reason;
    this.status = status;
    this.code = code;
    this.headers = headers;
  }
}

/** Dependencies of {@link S3Client}. */
export interface S3ClientDeps {
  environment: Environment;
  clock: Clock;
}

interface Route {
  settings: S3Settings;
  /** The configured region, until the server reports another. */
  region: string;
  transport: Transport;
  credentials: CredentialSource;
}

/**
 * Owns the settings, credentials and connections for one bucket. `S3Store` and its helpers send
 * requests with it.
 */
export class S3Client {
  readonly #random = new RealRandom();
  readonly #bucket: string;
  readonly #deps: S3ClientDeps;
  #route: Promise<Route> | null = null;
  /** The server's clock minus the local one. Updated only if the skew exceeds `SKEW_MS_MAX`. */
  #skewMs = 0;

  constructor(bucket: string, deps: S3ClientDeps) {
    this.#bucket = bucket;
    this.#deps = deps;
  }

  /**
   * Returns the settings, which are read only once.
   * @throws {ObjectStoreError} if one is invalid.
   */
  async settings(): Promise<S3Settings> {
    return (await (this.#route ??= this.#findRoute())).settings;
  }

  /**
   * Sends a request with retries, and returns a successful response.
   * @throws {S3Error | ObjectStoreError}
   */
  async send(request: S3Request): Promise<S3Response> {
    const { clock } = this.#deps;
    const what = `${request.method} s3://${this.#bucket}/${request.key}`;
    const route = await (this.#route ??= this.#findRoute());
    const endMs = clock.nowMs() + ATTEMPTS_MS_MAX;
    for (let attempt = 0;; attempt++) {
      const credentials = await route.credentials.get();
      const used = { credentials, region: route.region, skewMs: this.#skewMs };
      let failure: ObjectStoreError;
      try {
        const response = await this.#exchange(request, { route, credentials });
        const xml = errorBodyOf(response, request);
        this.#adoptHints(response, { route, xml });
        if (xml === null) return response;
        failure = new S3Error(what, { ...response, xml }, { request, settings: route.settings });
      } catch (error) {
        if (error instanceof ObjectStoreError) {
          throw new ObjectStoreError(error.kind, `${what}: ${error.message}`);
        }
        const { host } = this.#urlOf(request, route);
        const reason = reasonOf(error);
        const advice = adviceForConnection(reason, route.settings);
        failure = new ObjectStoreError("unavailable", `${what}: ${host}: ${reason}`, { advice });
      }
      if (attempt === RETRIES_MAX || clock.nowMs() > endMs) throw failure;
      const isRetriable = isTransient(failure) || used.region !== route.region ||
        used.skewMs !== this.#skewMs ||
        (failure.kind === "denied" && await route.credentials.replace(credentials));
      if (!isRetriable) throw failure;
      await sleep(clock, BACKOFF.delayMs(attempt + 1, this.#random));
    }
  }

  /** Closes the connections. */
  async close(): Promise<void> {
    (await this.#route?.catch(() => null))?.transport.close();
  }

  #serverMs(): number {
    return this.#deps.clock.wallMs() + this.#skewMs;
  }

  async #findRoute(): Promise<Route> {
    try {
      const { clock, environment } = this.#deps;
      const settings = await readSettings(environment);
      const { region } = settings;
      const transport = openTransport(settings.caBundle);
      const credentials = new CredentialSource({ clock, environment, region, transport });
      return { settings, region, transport, credentials };
    } catch (error) {
      this.#route = null;
      throw error;
    }
  }

  #urlOf({ key, query = {} }: S3Request, { region, settings }: Route): URL {
    const bucket = this.#bucket;
    const { addressingStyle, endpoint, service } = settings;
    const origin = endpoint ??
      `https://${service}.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
    // AWS's wildcard certificate does not cover bucket names with dots.
    const isVirtual = addressingStyle === "auto"
      ? endpoint === undefined && /^[a-z\d-]+$/.test(bucket)
      : addressingStyle === "virtual";
    const base = isVirtual ? origin.replace("://", `://${bucket}.`) : `${origin}/${bucket}`;
    const search = Object.entries(query).map((pair) => pair.map(encodeURIComponent).join("="));
    return new URL(`${base}${key && `/${encodeKey(key)}`}?${search.join("&")}`.replace(/\?$/, ""));
  }

  async #exchange(
    request: S3Request,
    { credentials, route }: { route: Route; credentials: Credentials },
  ): Promise<S3Response> {
    const { body, headers = {}, method, workMs = 0 } = request;
    const { clock } = this.#deps;
    const signedRequest = await new AwsV4Signer({
      ...credentials,
      method,
      headers,
      service: "s3",
      region: route.region,
      url: this.#urlOf(request, route).href,
      datetime: new Date(this.#serverMs()).toISOString().replaceAll(/[:-]|\.\d+/g, ""),
    }).sign();
    signedRequest.headers.set("accept-encoding", "identity");
    const abort = new AbortController();
    let timer: Timer | undefined;
    const rearm = (moreMs: number) => {
      if (abort.signal.aborted) return;
      const text = `no response within ${(STALL_TIMEOUT_MS + moreMs) / 1000} s`;
      timer?.cancel();
      timer = clock.after(STALL_TIMEOUT_MS + moreMs, () => abort.abort(new Error(text)));
    };
    const onSent = () => rearm(workMs + (body!.length > CHUNK_BYTES ? DRAIN_MS : 0));
    try {
      rearm(workMs);
      const response = await route.transport.send(signedRequest.url, {
        method,
        headers: signedRequest.headers,
        body,
        signal: abort.signal,
        onProgress: onSent,
      });
      const bytes = await readResponseBody(response, { request, onProgress: () => rearm(workMs) });
      return { status: response.status, headers: response.headers, bytes };
    } finally {
      timer?.cancel();
      abort.abort(); // the server may have responded before it received the entire body
    }
  }

  /**
   * Adopts the server's time and region from an error response, in case a mismatch caused the
   * error.
   */
  #adoptHints({ headers }: S3Response, { route, xml }: { route: Route; xml: string | null }): void {
    if (xml === null) return;
    const aheadMs = Date.parse(headers.get("date") ?? "") - this.#serverMs();
    if (Math.abs(aheadMs) > SKEW_MS_MAX) this.#skewMs += aheadMs;
    const region = headers.get("x-amz-bucket-region") ?? textIn(xml, "Region");
    if (/^[\w-]+$/.test(region)) route.region = region;
  }
}

/** Percent-encodes a key for a URL path. */
export function encodeKey(key: string): string {
  return key.split("/").map(encodeURIComponent).join("/");
}

/**
 * Returns the error body, or `null` on success. ⛔ CopyObject and CompleteMultipartUpload can fail
 * with status 200.
 */
function errorBodyOf({ bytes, status }: S3Response, { method }: S3Request): string | null {
  const isSuccess = status >= 200 && status < 300;
  if (isSuccess && method === "GET") return null;
  const xml = new TextDecoder().decode(bytes);
  // A DeleteObjects result has an `Error` element for each failed key.
  return isSuccess && (!/<Error[\s>]/.test(xml) || /<DeleteResult[\s>]/.test(xml)) ? null : xml;
}

/** Whether a retry may succeed. */
export function isTransient(error: ObjectStoreError): boolean {
  if (!(error instanceof S3Error)) return true;
  const { code, status } = error;
  return status === 429 || (status >= 500 && status !== 501) || TRANSIENT_CODES.includes(code);
}

function openTransport(caBundle: string | undefined): Transport {
  try {
    return new Transport(caBundle);
  } catch (error) {
    throw new ObjectStoreError("unavailable", `invalid AWS_CA_BUNDLE: ${reasonOf(error)}`, {
      advice: "Specify a file with certificates in PEM format",
    });
  }
}

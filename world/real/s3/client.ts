/**
 * Sends requests to one bucket of S3: finds its address, signs, and repeats what may work the next time.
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
import { CHUNK_BYTES, reasonOf, Transport } from "./transport.ts";
import { textIn } from "./xml.ts";

/** Between the attempts of one request. */
const BACKOFF = new Backoff({ minMs: 300, maxMs: 2000 });
const RETRIES_MAX = 3;
/** No attempt begins later than this after the first, milliseconds. */
const ATTEMPTS_MS_MAX = 40_000;
/** A request fails after so long without progress, milliseconds. */
const STALLED_MS = 15_000;
/** What the system has taken of a body may need so much longer to arrive, on a slow line. */
const DRAIN_MS = 45_000;
/** If the server's clock differs by more, requests are signed with its time. S3 accepts 15 minutes. Milliseconds. */
const SKEW_MS_MAX = 60_000;
/** Errors that pass, besides those with the status 429 or 5xx. */
const PASSING_CODES: readonly string[] = [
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
  /** Empty: the bucket itself. */
  key: string;
  query?: Record<string, string>;
  headers?: Record<string, string>;
  body?: Uint8Array;
  /** More time for the server's work, milliseconds. */
  workMs?: number;
  /** Size limit for an object in the response, in bytes. Other responses have the limits of `response_body.ts`. */
  bytesMax?: number;
}

/** A whole answer. */
export interface S3Answer {
  status: number;
  headers: Headers;
  bytes: Uint8Array;
}

/** The server has refused a request. */
export class S3Error extends ObjectStoreError {
  readonly status: number;
  /** Empty if the answer has no body, like that to HEAD. */
  readonly code: string;
  /** The code and the store's message. */
  readonly reason: string;
  readonly headers: Headers;

  constructor(
    what: string,
    { headers, status, xml }: S3Answer & { xml: string },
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

/** What a client needs besides the bucket's name. */
export interface S3ClientParts {
  environment: Environment;
  clock: Clock;
}

interface Route {
  settings: S3Settings;
  /** From the settings, until the store names another. */
  region: string;
  transport: Transport;
  credentials: CredentialSource;
}

/** One for each bucket. */
export class S3Client {
  readonly #random = new RealRandom();
  readonly #bucket: string;
  readonly #parts: S3ClientParts;
  #route: Promise<Route> | null = null;
  /** The server's clock minus this machine's, if that is much. */
  #skewMs = 0;

  constructor(bucket: string, parts: S3ClientParts) {
    this.#bucket = bucket;
    this.#parts = parts;
  }

  /** The settings are read once. @throws {ObjectStoreError} if one is invalid. */
  async settings(): Promise<S3Settings> {
    return (await (this.#route ??= this.#findRoute())).settings;
  }

  /** Returns an answer that is no error. @throws {S3Error | ObjectStoreError} */
  async send(request: S3Request): Promise<S3Answer> {
    const { clock } = this.#parts;
    const what = `${request.method} s3://${this.#bucket}/${request.key}`;
    const route = await (this.#route ??= this.#findRoute());
    const endMs = clock.nowMs() + ATTEMPTS_MS_MAX;
    for (let attempt = 0;; attempt++) {
      const credentials = await route.credentials.get();
      const signed = { credentials, region: route.region, skewMs: this.#skewMs };
      let failure: ObjectStoreError;
      try {
        const answer = await this.#exchange(request, { route, credentials });
        const xml = errorIn(answer, request);
        this.#learnFrom(answer, { route, xml });
        if (xml === null) return answer;
        failure = new S3Error(what, { ...answer, xml }, { request, settings: route.settings });
      } catch (error) {
        if (error instanceof ObjectStoreError) {
          throw new ObjectStoreError(error.kind, `${what}: ${error.message}`);
        }
        const { host } = this.#urlOf(request, route);
        const reason = reasonOf(error), advice = adviceForConnection(reason, route.settings);
        failure = new ObjectStoreError("unavailable", `${what}: ${host}: ${reason}`, { advice });
      }
      if (attempt === RETRIES_MAX || clock.nowMs() > endMs) throw failure;
      const mayPass = isPassing(failure) || signed.region !== route.region ||
        signed.skewMs !== this.#skewMs ||
        (failure.kind === "denied" && await route.credentials.replace(credentials));
      if (!mayPass) throw failure;
      await sleep(clock, BACKOFF.delayMs(attempt + 1, this.#random));
    }
  }

  /** Closes the connections. */
  async close(): Promise<void> {
    (await this.#route?.catch(() => null))?.transport.close();
  }

  #serverMs(): number {
    return this.#parts.clock.wallMs() + this.#skewMs;
  }

  async #findRoute(): Promise<Route> {
    try {
      const { clock, environment } = this.#parts;
      const settings = await readSettings(environment), { region } = settings;
      const transport = new Transport(settings.caBundle);
      const credentials = new CredentialSource({ clock, environment, region, transport });
      return { settings, region, transport, credentials };
    } catch (error) {
      this.#route = null;
      throw error;
    }
  }

  #urlOf({ key, query = {} }: S3Request, { region, settings }: Route): URL {
    const bucket = this.#bucket, { addressingStyle, endpoint } = settings;
    const origin = endpoint ??
      `https://s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
    // AWS' certificate doesn't cover names with dots.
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
  ): Promise<S3Answer> {
    const { body, headers = {}, method, workMs = 0 } = request;
    const { clock } = this.#parts;
    const signed = await new AwsV4Signer({
      ...credentials,
      method,
      headers,
      service: "s3",
      region: route.region,
      url: this.#urlOf(request, route).href,
      datetime: new Date(this.#serverMs()).toISOString().replaceAll(/[:-]|\.\d+/g, ""),
    }).sign();
    signed.headers.set("accept-encoding", "identity");
    const abort = new AbortController();
    let limit: Timer | undefined;
    const allow = (moreMs: number) => {
      if (abort.signal.aborted) return;
      const text = `no answer within ${(STALLED_MS + moreMs) / 1000} s`;
      limit?.cancel();
      limit = clock.after(STALLED_MS + moreMs, () => abort.abort(new Error(text)));
    };
    const onSent = () => allow(workMs + (body!.length > CHUNK_BYTES ? DRAIN_MS : 0));
    try {
      allow(workMs);
      const response = await route.transport.send(signed.url, {
        method,
        headers: signed.headers,
        body,
        signal: abort.signal,
        onProgress: onSent,
      });
      const bytes = await readResponseBody(response, { request, onProgress: () => allow(workMs) });
      return { status: response.status, headers: response.headers, bytes };
    } finally {
      limit?.cancel();
      abort.abort(); // the server may have answered before it had the whole body
    }
  }

  /** A server that refuses a request for its time or region tells the right ones. */
  #learnFrom({ headers }: S3Answer, { route, xml }: { route: Route; xml: string | null }): void {
    if (xml === null) return;
    const aheadMs = Date.parse(headers.get("date") ?? "") - this.#serverMs();
    if (Math.abs(aheadMs) > SKEW_MS_MAX) this.#skewMs += aheadMs;
    const region = headers.get("x-amz-bucket-region") ?? textIn(xml, "Region");
    if (/^[\w-]+$/.test(region)) route.region = region;
  }
}

/** A key as it is in a path. */
export function encodeKey(key: string): string {
  return key.split("/").map(encodeURIComponent).join("/");
}

/** The body of an error; `null`: it is none. ⛔ Copies and the end of an upload in parts can fail with the status 200. */
function errorIn({ bytes, status }: S3Answer, { method }: S3Request): string | null {
  const isGood = status >= 200 && status < 300;
  if (isGood && method === "GET") return null;
  const xml = new TextDecoder().decode(bytes);
  // The result of DeleteObjects has an `Error` for each key that has failed.
  return isGood && (!/<Error[\s>]/.test(xml) || /<DeleteResult[\s>]/.test(xml)) ? null : xml;
}

/** Whether a retry may succeed. */
export function isPassing(error: ObjectStoreError): boolean {
  if (!(error instanceof S3Error)) return true;
  const { code, status } = error;
  return status === 429 || (status >= 500 && status !== 501) || PASSING_CODES.includes(code);
}

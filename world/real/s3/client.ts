/**
 * Sends requests to one bucket of S3: finds its address, signs, and repeats what may work the next time.
 *
 * @module
 */

import { AwsV4Signer } from "aws4fetch";
import { type Clock, sleep, type Timer } from "../../clock.ts";
import { ObjectStoreError, type ObjectStoreErrorKind } from "../../object_store.ts";
import { awsHost, AwsSettings, type Environment } from "./aws_settings.ts";
import { CredentialCache, type Credentials } from "./credentials.ts";
import { readResponseBody } from "./response_body.ts";
import { textIn } from "./xml.ts";

/** The longest pause before each further attempt, milliseconds. */
const BACKOFF_MS: readonly number[] = [100, 500, 2000];
/** No attempt begins later than this after the first, milliseconds. */
const ATTEMPTS_MS_MAX = 40_000;
/** A request fails after so long without progress, milliseconds. */
const STALLED_MS = 15_000;
/** What the system has taken of a body may need so much longer to arrive, on a slow line. */
const DRAIN_MS = 45_000;
/** If the server's clock differs by more, requests are signed with its time. S3 accepts 15 minutes. Milliseconds. */
const SKEW_MS_MAX = 60_000;
const WRITE_BYTES = 256 * 1024;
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
  readonly headers: Headers;

  constructor(what: string, { headers, status, xml }: S3Answer & { xml: string }) {
    const code = textIn(xml, "Code");
    const reason = [status, code, textIn(xml, "Message")].join(" ").replaceAll(/\s+/g, " ").trim();
    super(KINDS[code] ?? KINDS[status] ?? "unavailable", `${what}: ${reason.slice(0, 300)}`);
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
  endpoint: string | undefined;
  region: string;
  http: Deno.HttpClient;
}

/**
 * `fetch` would copy an array twice, which doubles its processor time and takes 160 MB more for two parts at a time. It sends a
 * stream without `Content-Length`, which S3 refuses. Of a blob it asks the size and the stream.
 */
class UncopiedBody extends Blob {
  readonly #bytes: Uint8Array<ArrayBuffer>;
  readonly #onProgress: () => void;

  constructor(bytes: Uint8Array, onProgress: () => void) {
    super();
    this.#onProgress = onProgress;
    this.#bytes = bytes as Uint8Array<ArrayBuffer>;
  }

  override get size(): number {
    return this.#bytes.length;
  }

  override stream(): ReadableStream<Uint8Array<ArrayBuffer>> {
    let at = 0;
    return new ReadableStream({
      pull: (stream) => {
        this.#onProgress();
        if (at >= this.size) stream.close();
        else stream.enqueue(this.#bytes.subarray(at, at += WRITE_BYTES));
      },
    });
  }
}

/** One for each bucket. */
export class S3Client {
  readonly #bucket: string;
  readonly #parts: S3ClientParts;
  readonly #credentials: CredentialCache;
  #route: Promise<Route> | null = null;
  /** The server's clock minus this machine's, if that is much. */
  #skewMs = 0;

  constructor(bucket: string, parts: S3ClientParts) {
    this.#bucket = bucket;
    this.#parts = parts;
    this.#credentials = new CredentialCache(parts.environment, { wallMs: () => this.#serverMs() });
  }

  /** Returns an answer that is no error. @throws {S3Error | ObjectStoreError} */
  async send(request: S3Request): Promise<S3Answer> {
    const { clock } = this.#parts;
    const what = `${request.method} s3://${this.#bucket}/${request.key}`;
    const route = await (this.#route ??= this.#findRoute());
    const endMs = clock.nowMs() + ATTEMPTS_MS_MAX;
    for (let attempt = 0;; attempt++) {
      const credentials = await this.#credentials.get();
      const signed = { credentials, region: route.region, skewMs: this.#skewMs };
      let failure: ObjectStoreError;
      try {
        const answer = await this.#exchange(request, { ...route, credentials });
        const xml = errorIn(answer, request);
        this.#learnFrom(answer, { route, xml });
        if (xml === null) return answer;
        failure = new S3Error(what, { ...answer, xml });
      } catch (error) {
        if (error instanceof ObjectStoreError) {
          throw new ObjectStoreError(error.kind, `${what}: ${error.message}`);
        }
        const { host } = this.#urlOf(request, route);
        failure = new ObjectStoreError("unavailable", `${what}: ${host}: ${reasonOf(error)}`);
      }
      if (attempt === BACKOFF_MS.length || clock.nowMs() > endMs) throw failure;
      const mayPass = isPassing(failure) || signed.region !== route.region ||
        signed.skewMs !== this.#skewMs ||
        (failure.kind === "denied" && await this.#credentials.replace(credentials));
      if (!mayPass) throw failure;
      await sleep(clock, BACKOFF_MS[attempt]! * (1 + Math.random()) / 2);
    }
  }

  /** Closes the connections. */
  async close(): Promise<void> {
    (await this.#route?.catch(() => null))?.http.close();
  }

  #serverMs(): number {
    return this.#parts.clock.wallMs() + this.#skewMs;
  }

  async #findRoute(): Promise<Route> {
    try {
      const settings = await AwsSettings.read(this.#parts.environment);
      const endpoint = settings.endpoint("S3");
      return { endpoint, region: settings.region, http: await settings.openHttp() };
    } catch (error) {
      this.#route = null;
      throw error;
    }
  }

  #urlOf({ key, query = {} }: S3Request, { endpoint, region }: Route): URL {
    const bucket = this.#bucket;
    const host = awsHost("s3", region);
    // AWS' certificate doesn't cover names with dots.
    const base = endpoint !== undefined || !/^[a-z\d-]+$/.test(bucket)
      ? `${endpoint ?? `https://${host}`}/${bucket}`
      : `https://${bucket}.${host}`;
    const search = Object.entries(query).map((pair) => pair.map(encodeURIComponent).join("="));
    return new URL(`${base}${key && `/${encodeKey(key)}`}?${search.join("&")}`.replace(/\?$/, ""));
  }

  async #exchange(
    request: S3Request,
    route: Route & { credentials: Credentials },
  ): Promise<S3Answer> {
    const { body = null, headers = {}, method, workMs = 0 } = request;
    const { clock } = this.#parts;
    const signed = await new AwsV4Signer({
      ...{ ...route.credentials, method, headers, service: "s3", region: route.region },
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
    const onSent = () => allow(workMs + (body!.length > WRITE_BYTES ? DRAIN_MS : 0));
    try {
      allow(workMs);
      const response = await fetch(signed.url, {
        ...{ method, headers: signed.headers, signal: abort.signal, client: route.http },
        body: body?.length ? new UncopiedBody(body, onSent) : null,
        redirect: "manual",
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
  return isGood && !/<Error[\s>]/.test(xml) ? null : xml;
}

function isPassing(error: ObjectStoreError): boolean {
  if (!(error instanceof S3Error)) return true;
  const { code, status } = error;
  return status === 429 || (status >= 500 && status !== 501) || PASSING_CODES.includes(code);
}

/** The runtime's messages repeat the address, and have the reason at their end. */
function reasonOf(error: unknown): string {
  const { cause, message } = error as Error;
  if (cause instanceof Error) return reasonOf(cause);
  return message.replace(/^error sending request.*?\): (client error \(\w+\): )?/, "");
}

/**
 * Sends all HTTP requests of a client (docs/reference/http-api.md), for producers, consumers,
 * workers and `client.http()`. It pools connections and fails over between nodes. A non-idempotent
 * request is executed at most once.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { formatAddress, type Network } from "../../world/network.ts";
import { Semaphore } from "../../world/semaphore.ts";
import type { Endpoint } from "./addresses.ts";
import { CONNECTION_IDLE_MS } from "./dispatcher.ts";
import {
  InvalidRequestError,
  OutcomeUnknownError,
  ProtocolError,
  RequestTimeoutError,
  ServerError,
  UnavailableError,
} from "../common/errors.ts";
import { type ExchangeOptions, HttpConnection, type HttpResponse } from "./http_connection.ts";
import type { NodeSelector, NodeState } from "./node_selector.ts";
import { errorFrom } from "./response_values.ts";
import type { TokenSource } from "./token_source.ts";

/** Maximum number of pooled idle connections per node. */
const IDLE_CONNECTIONS_MAX = 64;
/**
 * Maximum number of bulk requests in flight. Each needs a connection, and a topic may have 10,000
 * partitions.
 */
const BULK_REQUESTS_MAX = 1024;
/**
 * Maximum number of concurrent *bulk* requests, which are those that may be sent once per
 * partition. Each needs a connection, so this limits the connections to a healthy cluster. A
 * request stops counting when it has waited for `STALL_THRESHOLD_MS`.
 */
const ACTIVE_BULK_REQUESTS_MAX = 128;
/**
 * After this time without a response, a request no longer counts toward the concurrency limit
 * `ACTIVE_BULK_REQUESTS_MAX`. A request for an offline partition waits for seconds. If such
 * requests kept counting, they would take all places, and starve the requests for healthy
 * partitions.
 */
const STALL_THRESHOLD_MS = 250;
/**
 * Statuses after which the request had no effect and can go to another node. 408 means an idle
 * timeout.
 */
const FAILOVER_STATUSES: readonly number[] = [408, 429, 503];
/** Statuses that mean a proxy received no response from the node. */
const LOST_RESPONSE_STATUSES: readonly number[] = [502, 504];
/** Maximum duration of a long poll through a proxy. Proxies usually time out after 50 or 60 s. */
const PROXY_WAIT_MS_MAX = 45_000;
/** A long poll may always wait this long, so that an expiring token causes no busy loop. */
const TOKEN_WAIT_MS_MIN = 500;
/** A larger body gets a write of its own, which costs less than a copy. */
const JOINED_BYTES_MAX = 64 * 1024;
const DECODER = new TextDecoder();
const WAIT_MS = /(?<=[?&]waitMs=)\d{1,6}(?=&|$)/;
const DOT_SEGMENT = /^[^?]*\/\.\.?([/?]|$)/;

/**
 * Method and path, such as `GET /v1/topics?limit=10`.
 *
 * @experimental
 */
export type HttpRequest = `${"GET" | "POST" | "PUT" | "PATCH" | "DELETE"} /${string}`;

/**
 * Options of an HTTP request.
 *
 * @experimental
 */
export interface HttpOptions {
  headers?: Readonly<Record<string, string>>;
  /** Cancels the wait for the response. The request may still take effect. */
  signal?: AbortSignal;
  /** Overrides the client's request timeout, in milliseconds. */
  timeoutMs?: number;
}

/** Options of {@link HttpTransport.send}. */
export interface SendOptions<T> extends HttpOptions {
  /** Sent as JSON, unless it is a `Uint8Array`. */
  body?: unknown;
  /**
   * Whether the request can be retried on the next node if its response is lost. Default: true only
   * for `GET`.
   */
  isIdempotent?: boolean;
  /**
   * Limits concurrency, for requests that the caller may send once per partition. Don't set it for
   * long polls.
   */
  isBulk?: boolean;
  /**
   * Marks a request that tests an unavailable partition. Normally, a failure makes the client
   * switch to the next node for all further requests. After a probe, it switches only if another
   * node has served the probe. An offline partition fails on every node, so its retries would
   * otherwise keep switching the client, even to a dead node.
   */
  isProbe?: boolean;
  /**
   * Decodes a successful response. If it throws, the response counts as lost. Default: parses JSON.
   */
  decode?: (response: HttpResponse) => T;
  /**
   * Returns whether a successful response reports per-item failures. If so, the next request goes
   * to another node.
   */
  isPartialFailure?: (json: T) => boolean;
}

/** Options of an {@link HttpTransport}. See `ClientOptions`. */
export interface HttpTransportOptions {
  network: Pick<Network, "connect">;
  clock: Clock;
  clientId?: string | undefined;
  user: string | undefined;
  password: string | undefined;
  tokens: TokenSource | null;
  timeoutMs: number;
  connectTimeoutMs: number;
}

/** The result of one attempt on one node. After `lost`, the request may have taken effect. */
type Outcome =
  | { kind: "served"; json: unknown }
  | { kind: "failed"; error: Error }
  | { kind: "unsent" | "unavailable" | "lost"; reason: string };

type Decode = (response: HttpResponse) => unknown;

/** Owns a client's HTTP connection pool, and selects the node for each request. */
export class HttpTransport {
  readonly #nodes: NodeSelector;
  readonly #options: HttpTransportOptions;
  readonly #headers: Readonly<Record<string, string>>;
  /** Idle connections per node, with the most recently used last. */
  readonly #idle: Map<NodeState, HttpConnection[]> = new Map();
  /** Mutating requests in flight. */
  readonly #pendingMutations: Set<Promise<unknown>> = new Set();
  readonly #bulk = new Semaphore(BULK_REQUESTS_MAX);
  readonly #activeBulk = new Semaphore(ACTIVE_BULK_REQUESTS_MAX);
  #sweep: Timer | null = null;
  #isClosed = false;

  constructor(nodes: NodeSelector, options: HttpTransportOptions) {
    this.#nodes = nodes;
    this.#options = options;
    this.#headers = {
      "user-agent": "walrus-client",
      ...options.clientId && { "walrus-client-id": options.clientId },
      ...authHeadersOf(options),
    };
  }

  /**
   * Tries the nodes in order until one serves the request. Returns the decoded response, or
   * `undefined` if it has no body. A `waitMs` query parameter extends the timeout.
   *
   * @throws {OutcomeUnknownError} if the response is lost, unless the request is idempotent.
   * @throws {UnavailableError} if all responding nodes are unavailable.
   * @throws {RequestTimeoutError} if no node responds.
   */
  send<T>(request: HttpRequest, options: SendOptions<T> = {}): Promise<T> {
    const response = options.isBulk
      ? this.#sendBulk(request, options)
      : this.#send(request, options);
    if (isRead(request)) return response;
    this.#pendingMutations.add(response);
    return response.finally(() => this.#pendingMutations.delete(response));
  }

  /** Checks the address and the login. Returns `null` on success, otherwise the reason. */
  async connectOnce(options: HttpOptions = {}): Promise<string | null> {
    const urls = this.#nodes.candidates().map(({ url }) => url).join(", ");
    const decode = (response: HttpResponse) => "user" in Object(tryDecode(response, jsonOf)?.json);
    const reason = await this.send("GET /v1/session", { ...options, decode }).then(
      (isWalrus) => isWalrus ? null : "unexpected response: is this a Walrus node?",
      (error: Error) => error.message,
    );
    return reason === null ? null : `Can't connect to ${urls}: ${reason}`;
  }

  /**
   * Closes idle connections and disables pooling. Resolves when all mutating requests have
   * completed.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#sweep?.cancel();
    this.#closeUnusable();
    await Promise.allSettled(this.#pendingMutations);
  }

  #sendBulk<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    const { clock, timeoutMs } = this.#options;
    const startMs = clock.nowMs();
    const send = async () => {
      // Count the time in the queue. Otherwise, if no node responds, each queued request would wait
      // a full timeout.
      if (clock.nowMs() - startMs < timeoutMs) return await this.#send(request, options);
      throw new RequestTimeoutError(
        `${request} was not sent: timed out after ${timeoutMs} ms waiting for earlier requests.`,
      );
    };
    return this.#bulk.take(async () => {
      let response!: Promise<T>;
      await this.#activeBulk.take(() => {
        response = send();
        return untilSettledOrStalled(response, clock);
      });
      return await response;
    });
  }

  #send<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    return this.#options.tokens === null
      ? this.#sendToAny(request, options)
      : this.#sendWithToken(request, options);
  }

  /**
   * A request whose token is refused has no effect, so it is retried once if there is a new token.
   */
  async #sendWithToken<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    const tokens = this.#options.tokens!;
    for (let isRetry = false;; isRetry = true) {
      const token = tokens.current() ?? await tokens.get();
      const headers = { authorization: `Bearer ${token}`, ...options.headers };
      // End a long poll before the token expires. Otherwise its response, which may contain leased
      // jobs, could be lost.
      const waitMsMax = Math.max(TOKEN_WAIT_MS_MIN, Math.floor(tokens.remainingMs / 2));
      try {
        return await this.#sendToAny(limitWait(request, waitMsMax), { ...options, headers });
      } catch (error) {
        if (!(error instanceof ServerError) || error.code !== "unauthenticated") throw error;
        // If the token expired during a long poll, only a new login reports that as the reason.
        if (!isRetry && (await tokens.replace(token) || tokens.remainingMs <= 0)) continue;
        throw Object.assign(new ServerError(tokens.explain(error.message)), { code: error.code });
      }
    }
  }

  async #sendToAny<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    const { body, headers, signal, timeoutMs = this.#options.timeoutMs } = options;
    const { decode = jsonOf, isIdempotent = isRead(request) } = options;
    if (this.#nodes.needsDiscovery) await this.#nodes.discover();
    signal?.throwIfAborted();
    const content = { body, headers: { ...this.#headers, ...headers } };
    const candidates = this.#nodes.candidates();
    const failures: string[] = [];
    let rejection: UnavailableError | null = null;
    for (const node of candidates) {
      // A new connection is normally probed with a short timeout, to skip a hung node quickly.
      // Don't do that for the last node if no other has responded. The network may just be slow, so
      // this node gets the full request timeout.
      const shouldProbe: boolean = node !== candidates.at(-1) || rejection !== null;
      const limited = node.url === null ? request : limitWait(request, PROXY_WAIT_MS_MAX);
      const outcome: Outcome = await this.#sendTo(node, encodeRequest(limited, node, content), {
        signal,
        timeoutMs: timeoutMs + waitMsOf(limited),
        shouldProbe,
        isIdempotent,
        decode,
      });
      if (outcome.kind === "served") {
        if (options.isProbe) {
          for (const failed of candidates.slice(0, failures.length)) this.#nodes.onFailure(failed);
        }
        if (options.isPartialFailure?.(outcome.json as T)) this.#nodes.onFailure(node);
        return outcome.json as T;
      }
      if (outcome.kind === "failed") {
        if (outcome.error instanceof OutcomeUnknownError) this.#nodes.onFailure(node);
        throw outcome.error;
      }
      if (!signal?.aborted && !options.isProbe) this.#nodes.onFailure(node);
      if (outcome.kind === "lost" && !isIdempotent) {
        throw new OutcomeUnknownError(
          `${request}: ${outcome.reason} The request may or may not have taken effect.`,
        );
      }
      signal?.throwIfAborted();
      if (outcome.kind === "unavailable") rejection = new UnavailableError(outcome.reason);
      failures.push(outcome.reason);
    }
    throw rejection ?? new RequestTimeoutError(`${request}: ${failures.join(" ")}`);
  }

  async #sendTo(
    node: NodeState,
    request: readonly Uint8Array[],
    options: ExchangeOptions & { shouldProbe: boolean; isIdempotent: boolean; decode: Decode },
  ): Promise<Outcome> {
    const { clock } = this.#options;
    const idle = this.#takeIdle(node);
    const startMs = clock.nowMs();
    const connection = idle ?? await this.#connect(node, options).catch((error: Error) => error);
    if (connection instanceof Error) return { kind: "unsent", reason: connection.message };
    try {
      options.signal?.throwIfAborted();
      const response = await connection.exchange(request, options);
      // The node may have just closed a pooled connection. Retry an idempotent request on another
      // connection.
      const isStale = response === null && idle !== null &&
        clock.nowMs() - startMs < options.timeoutMs;
      if (isStale && options.isIdempotent && !options.signal?.aborted) {
        return await this.#sendTo(node, request, options);
      }
      const address = formatAddress(node.address);
      const sentBytes = request.at(-1)!.length;
      return outcomeOf(response, { address, decode: options.decode, sentBytes });
    } finally {
      this.#returnToPool(node, connection);
    }
  }

  /**
   * Opens a connection. The kernel accepts connections even for a hung process, so `shouldProbe`
   * first checks that the node responds, before a real request can be lost.
   */
  async #connect(
    node: NodeState,
    { shouldProbe, timeoutMs: requestMs }: { shouldProbe: boolean; timeoutMs: number },
  ): Promise<HttpConnection> {
    const { clock, connectTimeoutMs, network } = this.#options;
    const timeoutMs = shouldProbe ? Math.min(connectTimeoutMs, requestMs) : connectTimeoutMs;
    const address = await this.#nodes.locate(node);
    const open = async () =>
      new HttpConnection(await network.connect(address, { timeoutMs }), clock);
    const connection = await open();
    if (!shouldProbe) return connection;
    const live = await connection.exchange(encodeRequest("GET /live", node, {}), { timeoutMs });
    if (live?.status === 200 && /^retry-after:/im.test(live.head)) {
      throw new Error(`${formatAddress(node.address)} has reached its limit on connections.`);
    }
    if (live === null) {
      throw new Error(`${formatAddress(node.address)} did not respond within ${timeoutMs} ms.`);
    }
    return connection.isOpen ? connection : await open();
  }

  #takeIdle(node: NodeState): HttpConnection | null {
    const idle = this.#idle.get(node) ?? [];
    while (idle.length > 0) {
      const connection = idle.pop()!;
      if (this.#isUsable(node, connection)) return connection;
      connection.close();
    }
    return null;
  }

  /**
   * Excludes long-idle connections. Load balancers drop them silently, which would cause unknown
   * outcomes.
   */
  #isUsable(node: NodeState, { isOpen, progressMs }: HttpConnection): boolean {
    return isOpen && !this.#isClosed &&
      this.#options.clock.nowMs() - progressMs < CONNECTION_IDLE_MS &&
      (progressMs > node.failedMs || this.#nodes.count === 1);
  }

  #returnToPool(node: NodeState, connection: HttpConnection): void {
    const idle = this.#idle.get(node) ?? [];
    if (this.#isClosed || !connection.isOpen || idle.length >= IDLE_CONNECTIONS_MAX) {
      return connection.close();
    }
    idle.push(connection);
    this.#idle.set(node, idle);
    this.#sweep ??= this.#options.clock.after(CONNECTION_IDLE_MS, () => this.#closeUnusable());
  }

  #closeUnusable(): void {
    this.#sweep = null;
    for (const [node, idle] of this.#idle) {
      for (const connection of idle.splice(0)) {
        if (this.#isUsable(node, connection)) this.#returnToPool(node, connection);
        else connection.close();
      }
    }
  }
}

/**
 * Returns whether a retry may succeed. After {@link OutcomeUnknownError}, retry only idempotent
 * requests.
 */
export function isRetriable(error: unknown): boolean {
  return error instanceof OutcomeUnknownError || error instanceof RequestTimeoutError ||
    error instanceof UnavailableError;
}

/** The problem details of a failed request, or of one of its items. */
export interface Problem {
  readonly status: number;
  readonly code: string | null;
  readonly detail: string;
}

/** Converts problem details to an error. */
export function errorOfProblem({ code, detail, status }: Problem): Error {
  if (FAILOVER_STATUSES.includes(status)) return new UnavailableError(detail);
  return Object.assign(errorFrom(detail), { code });
}

function untilSettledOrStalled(response: Promise<unknown>, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(STALL_THRESHOLD_MS, resolve);
    const onSettled = () => resolve(timer.cancel());
    response.then(onSettled, onSettled);
  });
}

function outcomeOf(
  response: HttpResponse | null,
  { address, decode, sentBytes }: { address: string; decode: Decode; sentBytes: number },
): Outcome {
  const lost = { kind: "lost", reason: `${address} did not respond.` } as const;
  if (response === null) return lost;
  const { status } = response;
  const parsed = tryDecode(response, status < 300 ? decode : jsonOf);
  if (status < 300) return parsed === null ? lost : { kind: "served", json: parsed.json };
  const { code = null, detail } = (parsed?.json ?? {}) as { code?: string; detail?: string };
  const summary = `${address} responded with status ${status}`;
  if (FAILOVER_STATUSES.includes(status)) {
    return { kind: "unavailable", reason: detail ?? `unavailable: ${summary}` };
  }
  if (detail !== undefined) {
    return { kind: "failed", error: errorOfProblem({ code, detail, status }) };
  }
  // A node always sends problem details, so this response comes from a proxy.
  if (LOST_RESPONSE_STATUSES.includes(status)) return { kind: "lost", reason: `${summary}.` };
  if (status === 413) {
    const detail = `a request of ${sentBytes} bytes is too large for the proxy at ${address}: ` +
      "send less at once, or raise its limit (nginx: client_max_body_size)";
    return { kind: "failed", error: errorOfProblem({ code: "tooLarge", detail, status }) };
  }
  return { kind: "failed", error: new ProtocolError(`${summary}: is this a Walrus node?`) };
}

function isRead(request: HttpRequest): boolean {
  return request.startsWith("GET ");
}

function waitMsOf(request: HttpRequest): number {
  return Number(WAIT_MS.exec(request)?.[0] ?? 0);
}

function limitWait(request: HttpRequest, waitMsMax: number): HttpRequest {
  return request.replace(WAIT_MS, (ms) => `${Math.min(Number(ms), waitMsMax)}`) as HttpRequest;
}

function jsonOf({ body }: HttpResponse): unknown {
  return body.length === 0 ? undefined : JSON.parse(DECODER.decode(body));
}

/** Returns `null` if the response is malformed. */
function tryDecode(response: HttpResponse, decode: Decode): { json: unknown } | null {
  try {
    return { json: decode(response) };
  } catch {
    return null;
  }
}

function authHeadersOf({ password, user = "" }: HttpTransportOptions): Record<string, string> {
  if (password === undefined) return {};
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  return { authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` };
}

function encodeRequest(
  request: HttpRequest,
  { url }: Endpoint,
  { body, headers }: { body?: unknown; headers?: Readonly<Record<string, string>> },
): Uint8Array[] {
  const isBytes = body instanceof Uint8Array;
  const content = isBytes ? body : Buffer.from(JSON.stringify(body) ?? "");
  const fields = Object.entries({
    // To keep web pages out, a cluster without authentication accepts only known `Host` values,
    // such as `localhost`. But a proxy needs its own name in `Host` to route the request. The node
    // accepts that name if the request has `sec-walrus-client`, a header that a web page can't set.
    ...url === null ? { host: "localhost" } : { host: url.host, "sec-walrus-client": "1" },
    "content-type": isBytes ? "application/octet-stream" : "application/json",
    "content-length": `${content.length}`,
    ...headers,
  }).map(([name, value]) => `${name}: ${value}`);
  const prefix = url?.pathname.replace(/\/+$/, "") ?? "";
  const lines = [`${request.replace(" ", () => ` ${prefix}`)} HTTP/1.1`, ...fields];
  // ⛔ A line break could inject a second request, whose response would go to the connection's next
  // user.
  if (lines.some((line) => /[\r\n]/.test(line))) {
    throw new InvalidRequestError(
      `${JSON.stringify(request)} has a line break in its path or in a header: percent-encode it.`,
    );
  }
  // ⛔ A proxy would resolve the dots, and choose another route. `apiPath()` never returns them,
  // but they also match the pattern of a topic's name.
  if (DOT_SEGMENT.test(request)) {
    throw new InvalidRequestError(`${request} has the segment . or .., which names no object.`);
  }
  const parts = [Buffer.from(`${lines.join("\r\n")}\r\n\r\n`), content];
  return content.length > JOINED_BYTES_MAX ? parts : [Buffer.concat(parts)];
}

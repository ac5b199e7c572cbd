/**
 * Sends all HTTP requests of a client (spec/HTTP.md): those of producers, consumers, workers and `client.http()`. It
 * keeps connections for the next request, and fails over to the next node. A request whose repetition could do harm
 * is sent at most once.
 *
 * @module
 */

import { concatBytes } from "../world/bytes.ts";
import type { Clock } from "../world/clock.ts";
import type { Timer } from "../world/event_loop.ts";
import { formatAddress, type Network } from "../world/network.ts";
import { Semaphore } from "../world/semaphore.ts";
import { QUIET_MS } from "./dispatcher.ts";
import {
  InvalidRequestError,
  OutcomeUnknownError,
  ProtocolError,
  RequestTimeoutError,
  UnavailableError,
} from "./errors.ts";
import { type ExchangeOptions, HttpConnection, type HttpResponse } from "./http_connection.ts";
import type { KnownNode, NodeSelector } from "./node_selector.ts";
import { errorFrom } from "./response_values.ts";

/** Idle connections that are kept to one node. Further ones are closed. */
const IDLE_CONNECTIONS_MAX = 64;
/** Maximum number of bulk requests in flight. Each needs a connection, and a topic may have 10,000 partitions. */
const BULK_REQUESTS_MAX = 128;
/** The request had no effect, and another node may serve it: 408 closes an idle connection. */
const STATUSES_TO_FAIL_OVER: readonly number[] = [408, 429, 503];
/** A proxy got no response from the node. */
const STATUSES_OF_LOST_RESPONSE: readonly number[] = [502, 504];

/** Method and path, such as `GET /v1/topics?limit=10`. */
export type HttpRequest = `${"GET" | "POST" | "PUT" | "PATCH" | "DELETE"} /${string}`;

/** What a request may have besides its body. */
export interface HttpOptions {
  headers?: Readonly<Record<string, string>>;
  /** Ends the wait for the response. The request may take effect all the same. */
  signal?: AbortSignal;
}

/** Options of {@link HttpTransport.send}. */
export interface SendOptions<T> extends HttpOptions {
  /** Sent as JSON, unless it is a `Uint8Array`. */
  body?: unknown;
  /** Whether the request may be repeated at the next node if its response is lost. Default: only a `GET`. */
  isRepeatable?: boolean;
  /** The caller may send one for each partition, so it waits for its turn. Not for long polls. */
  isBulk?: boolean;
  /** Converts a successful response. If it throws, the response counts as lost. Default: it parses JSON. */
  decode?: (response: HttpResponse) => T;
  /** Replaces the client's time limit, milliseconds. */
  timeoutMs?: number;
  /** Whether a successful response reports failures of single items. The next request then goes to another node. */
  isPartialFailure?: (json: T) => boolean;
}

/** See `ClientOptions`. */
export interface HttpTransportOptions {
  network: Pick<Network, "connect">;
  clock: Clock;
  user: string | undefined;
  password: string | undefined;
  timeoutMs: number;
  connectTimeoutMs: number;
}

/** The result of one attempt at one node. Only after `lost` may a request that wasn't served have taken effect. */
type Outcome =
  | { kind: "served"; json: unknown }
  | { kind: "failed"; error: Error }
  | { kind: "unsent" | "unavailable" | "lost"; reason: string };

type Decode = (response: HttpResponse) => unknown;

/** One per client. */
export class HttpTransport {
  readonly #nodes: NodeSelector;
  readonly #options: HttpTransportOptions;
  readonly #login: Readonly<Record<string, string>>;
  /** Idle connections. The last one of a node was used last. */
  readonly #idle: Map<KnownNode, HttpConnection[]> = new Map();
  /** Requests in flight that change something. */
  readonly #changes: Set<Promise<unknown>> = new Set();
  readonly #bulk = new Semaphore(BULK_REQUESTS_MAX);
  #sweep: Timer | null = null;
  #isClosed = false;

  constructor(nodes: NodeSelector, options: HttpTransportOptions) {
    this.#nodes = nodes;
    this.#options = options;
    this.#login = loginOf(options);
  }

  /**
   * Tries one node after the other, until one serves the request. Returns the decoded response; `undefined` if it
   * has no body. A `waitMs` in the query is added to the time limit.
   *
   * @throws {OutcomeUnknownError} if the response is lost, unless the request is repeatable.
   * @throws {UnavailableError} if the nodes that respond are unavailable.
   * @throws {RequestTimeoutError} if no node responds.
   */
  send<T>(request: HttpRequest, options: SendOptions<T> = {}): Promise<T> {
    const response = options.isBulk
      ? this.#sendInTurn(request, options)
      : this.#send(request, options);
    if (isRead(request)) return response;
    this.#changes.add(response);
    return response.finally(() => this.#changes.delete(response));
  }

  /** Closes idle connections, and keeps no more. Resolves when all requests that change something have ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#sweep?.cancel();
    this.#closeUnusable();
    await Promise.allSettled(this.#changes);
  }

  #sendInTurn<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    const { clock, timeoutMs } = this.#options, startMs = clock.nowMs();
    return this.#bulk.take(() => {
      // If no node responds, each turn would take the whole time limit again.
      if (clock.nowMs() - startMs < timeoutMs) return this.#send(request, options);
      throw new RequestTimeoutError(
        `${request}: not sent, because earlier requests took ${timeoutMs} ms.`,
      );
    });
  }

  async #send<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    const { body, headers, signal, timeoutMs = this.#options.timeoutMs } = options;
    const { decode = jsonOf, isRepeatable = isRead(request) } = options;
    signal?.throwIfAborted();
    const bytes = encodeRequest(request, { body, headers: { ...this.#login, ...headers } });
    const limits = { signal, timeoutMs: timeoutMs + waitMsOf(request) };
    const candidates = this.#nodes.candidates();
    const failures: string[] = [];
    let refusal: UnavailableError | null = null;
    for (const node of candidates) {
      // If all others are silent, this node gets the whole time limit: the network may just be slow.
      const mustProbe: boolean = node !== candidates.at(-1) || refusal !== null;
      const outcome: Outcome = await this.#sendTo(node, bytes, {
        ...limits,
        mustProbe,
        isRepeatable,
        decode,
      });
      if (outcome.kind === "served") {
        if (options.isPartialFailure?.(outcome.json as T)) this.#nodes.onFailure(node);
        return outcome.json as T;
      }
      if (outcome.kind === "failed") {
        if (outcome.error instanceof OutcomeUnknownError) this.#nodes.onFailure(node);
        throw outcome.error;
      }
      if (!signal?.aborted) this.#nodes.onFailure(node);
      if (outcome.kind === "lost" && !isRepeatable) {
        throw new OutcomeUnknownError(`${request}: ${outcome.reason} So it may be done or not.`);
      }
      signal?.throwIfAborted();
      if (outcome.kind === "unavailable") refusal = new UnavailableError(outcome.reason);
      failures.push(outcome.reason);
    }
    throw refusal ?? new RequestTimeoutError(`${request}: ${failures.join(" ")}`);
  }

  async #sendTo(
    node: KnownNode,
    request: Uint8Array,
    options: ExchangeOptions & { mustProbe: boolean; isRepeatable: boolean; decode: Decode },
  ): Promise<Outcome> {
    const { clock } = this.#options, idle = this.#takeIdle(node), startMs = clock.nowMs();
    const connection = idle ?? await this.#connect(node, options).catch((error: Error) => error);
    if (connection instanceof Error) return { kind: "unsent", reason: connection.message };
    try {
      options.signal?.throwIfAborted();
      const response = await connection.exchange(request, options);
      // The node may have closed a kept connection just now. A read can be repeated on another one.
      const isStale = response === null && idle !== null &&
        clock.nowMs() - startMs < options.timeoutMs;
      if (isStale && options.isRepeatable && !options.signal?.aborted) {
        return await this.#sendTo(node, request, options);
      }
      return outcomeOf(response, { address: formatAddress(node.address), decode: options.decode });
    } finally {
      this.#keep(node, connection);
    }
  }

  /**
   * The operating system accepts connections for a frozen process, too. The probe detects that before a request is at
   * stake.
   */
  async #connect(
    node: KnownNode,
    { mustProbe, timeoutMs: requestMs }: { mustProbe: boolean; timeoutMs: number },
  ): Promise<HttpConnection> {
    const { clock, connectTimeoutMs, network } = this.#options;
    const timeoutMs = mustProbe ? Math.min(connectTimeoutMs, requestMs) : connectTimeoutMs;
    const open = async () =>
      new HttpConnection(await network.connect(node.address, { timeoutMs }), clock);
    const connection = await open();
    if (!mustProbe) return connection;
    if (await connection.exchange(encodeRequest("GET /live", {}), { timeoutMs }) === null) {
      throw new Error(`${formatAddress(node.address)} did not answer within ${timeoutMs} ms.`);
    }
    return connection.isOpen ? connection : await open();
  }

  #takeIdle(node: KnownNode): HttpConnection | null {
    const idle = this.#idle.get(node) ?? [];
    for (let connection; (connection = idle.pop()) !== undefined; connection.close()) {
      if (this.#isUsable(node, connection)) return connection;
    }
    return null;
  }

  /** Load balancers drop idle connections silently. The outcome of a request on such a connection would be unknown. */
  #isUsable(node: KnownNode, { isOpen, progressMs }: HttpConnection): boolean {
    return isOpen && !this.#isClosed && this.#options.clock.nowMs() - progressMs < QUIET_MS &&
      (progressMs > node.failedMs || this.#nodes.count === 1);
  }

  #keep(node: KnownNode, connection: HttpConnection): void {
    const idle = this.#idle.get(node) ?? [];
    if (this.#isClosed || !connection.isOpen || idle.length >= IDLE_CONNECTIONS_MAX) {
      return connection.close();
    }
    idle.push(connection);
    this.#idle.set(node, idle);
    this.#sweep ??= this.#options.clock.after(QUIET_MS, () => this.#closeUnusable());
  }

  #closeUnusable(): void {
    this.#sweep = null;
    for (const [node, idle] of this.#idle) {
      for (const connection of idle.splice(0)) {
        if (this.#isUsable(node, connection)) this.#keep(node, connection);
        else connection.close();
      }
    }
  }
}

/**
 * Whether a later attempt may succeed. After {@link OutcomeUnknownError} only an idempotent request may be repeated.
 */
export function isRetriable(error: unknown): boolean {
  return error instanceof OutcomeUnknownError || error instanceof RequestTimeoutError ||
    error instanceof UnavailableError;
}

function outcomeOf(
  response: HttpResponse | null,
  { address, decode }: { address: string; decode: Decode },
): Outcome {
  const lost = { kind: "lost", reason: `${address} did not answer.` } as const;
  if (response === null) return lost;
  const { status } = response, parsed = tryDecode(response, status < 300 ? decode : jsonOf);
  if (status < 300) return parsed === null ? lost : { kind: "served", json: parsed.json };
  const { code = null, detail } = (parsed?.json ?? {}) as { code?: string; detail?: string };
  const summary = `${address} responded with status ${status}`;
  if (STATUSES_TO_FAIL_OVER.includes(status)) {
    return { kind: "unavailable", reason: detail ?? `unavailable: ${summary}` };
  }
  if (detail !== undefined) {
    return { kind: "failed", error: Object.assign(errorFrom(detail), { code }) };
  }
  if (STATUSES_OF_LOST_RESPONSE.includes(status)) return lost;
  return { kind: "failed", error: new ProtocolError(`${summary}: is this Walrus?`) };
}

function isRead(request: HttpRequest): boolean {
  return request.startsWith("GET ");
}

function waitMsOf(request: HttpRequest): number {
  return Number(/[?&]waitMs=(\d{1,6})(&|$)/.exec(request)?.[1] ?? 0);
}

function jsonOf({ body }: HttpResponse): unknown {
  return body.length === 0 ? undefined : JSON.parse(new TextDecoder().decode(body));
}

/** Returns `null` if the response is malformed. */
function tryDecode(response: HttpResponse, decode: Decode): { json: unknown } | null {
  try {
    return { json: decode(response) };
  } catch {
    return null;
  }
}

function loginOf({ password, user = "" }: HttpTransportOptions): Record<string, string> {
  if (password === undefined) return {};
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  return { authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` };
}

function encodeRequest(
  request: HttpRequest,
  { body, headers }: { body?: unknown; headers?: Readonly<Record<string, string>> },
): Uint8Array {
  const encoder = new TextEncoder(), isBytes = body instanceof Uint8Array;
  const content = isBytes ? body : encoder.encode(JSON.stringify(body));
  const fields = Object.entries({
    // A node in an open cluster answers browsers only if it knows the name. This one is always known.
    host: "localhost",
    "content-type": isBytes ? "application/octet-stream" : "application/json",
    "content-length": `${content.length}`,
    ...headers,
  }).map(([name, value]) => `${name}: ${value}`);
  const lines = [`${request} HTTP/1.1`, ...fields];
  // ⛔ A line break could begin a second request. Its response would go to the next user of the connection.
  if (lines.some((line) => /[\r\n]/.test(line))) {
    throw new InvalidRequestError(
      `${JSON.stringify(request)} has a line break in its path or in a header: encode it.`,
    );
  }
  return concatBytes([encoder.encode(`${lines.join("\r\n")}\r\n\r\n`), content]);
}

/**
 * Serves the requests of one HTTP connection. docs/internals/memory.md defines rule Y5.
 *
 * @module
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Access } from "../../../auth/mod.ts";
import { type AcceptedClient, type EndOptions, MemoryGate, type Session } from "../../mod.ts";
import { ConnectionStream } from "./connection_stream.ts";
import type { Problem } from "./problems.ts";

/**
 * Maximum number of pipelined requests per connection. Above it, the connection is closed, because
 * each request uses memory and an unauthenticated client could send thousands per second.
 */
export const PIPELINED_MAX = 64;
/** Maximum total header size of a connection's pipelined requests, in characters. */
const HEADS_CHARS_MAX = 64 * 1024;
/** Memory of a pipelined request, excluding its headers, in bytes. */
const PIPELINED_BYTES = 6 * 1024;

const SHUTTING_DOWN = "node is shutting down: connect to another node";

/** The interface of the HTTP server that a session uses. */
export interface SessionServer {
  /** Parses requests from the session's stream and calls the session's `begin` for each. */
  serve(session: HttpSession): void;
}

/**
 * Owns one connection's stream, request order and memory accounting. `http_server.ts` handles the
 * requests.
 */
export class HttpSession implements Session {
  readonly disconnectsByItself = false;
  readonly client: AcceptedClient;
  /** A number that identifies the connection. */
  readonly number: number;
  /** Buffered bytes of the current request's body. */
  bodyBytes = 0;
  /** Whether the current request's body may be idle without timing out, as a line stream may. */
  mayPause = false;
  /** The last `Authorization` header that was verified (logins.ts). */
  lastLogin: {
    readonly header: string;
    readonly access: Access;
    /** The request's `X-Forwarded-For` header. */
    readonly from: string | null;
  } | null = null;
  readonly memoryGate: MemoryGate;
  readonly stream: ConnectionStream;
  readonly #load: () => Promise<SessionServer>;
  readonly #ended = Promise.withResolvers<void>();
  readonly #finish = new AbortController();
  #finishReason = SHUTTING_DOWN;
  /** The most recent request. */
  #request: IncomingMessage | null = null;
  /**
   * Requests whose response is incomplete, each with the resolver of its promise from
   * {@link begin}.
   */
  readonly #open: Map<IncomingMessage, () => void> = new Map();
  /** Total header size of the open requests, in characters. */
  #headChars = 0;
  #requests = 0;
  #failure: unknown = null;
  /** Resolves when the most recent request has been handled. */
  #responded: Promise<unknown> = Promise.resolve();
  /** Value of `ConnectionStream.reads` when a request last started or ended. */
  #startReads = 0;
  /** Value of `ConnectionStream.reads` when {@link progress} last saw an incomplete body. */
  #bodyReads = 0;

  constructor(
    client: AcceptedClient,
    { load, number }: { load: () => Promise<SessionServer>; number: number },
  ) {
    this.client = client;
    client.connection.isThrottledBySession = true; // see `accessOf()`
    client.connection.isSenderKnown = false;
    this.number = number;
    this.#load = load;
    this.memoryGate = new MemoryGate(client, { decompresses: true });
    this.stream = new ConnectionStream(client);
    // Both listeners run before those of `node:http`.
    this.stream.once("end", client.guard.wrap(() => this.#destroyRequests()));
    this.stream.once(
      "close",
      client.guard.wrap(() => {
        this.#ended.resolve();
        this.#destroyRequests();
        // A pipelined response that was never attached to the socket emits no "close" event.
        for (const onClosed of this.#open.values()) onClosed();
      }),
    );
    // Without a listener, a connection error would terminate the process.
    this.stream.on("error", client.guard.wrap(() => {}));
  }

  /** Aborts at shutdown and at the end of a login, which ends long polls and streams. */
  get finishing(): AbortSignal {
    return this.#finish.signal;
  }

  get bufferedBytes(): number {
    const pipelined = this.#open.size - 1;
    const pipelinedBytes = pipelined > 0 ? pipelined * PIPELINED_BYTES + this.#headChars : 0;
    return this.stream.bufferedBytes + this.bodyBytes + pipelinedBytes;
  }

  /**
   * Counts complete headers, reads within a body, and complete requests. Partial headers don't
   * count. Otherwise a client could trickle bytes forever
   * (Slowloris).
   */
  get progress(): number {
    if (this.#isInBody) this.#bodyReads = this.stream.reads;
    const completeRequests = this.#requests - Number(this.#isInBody);
    return this.#requests + completeRequests + this.#bodyReads;
  }

  get isMidRequest(): boolean {
    const { isReading, reads } = this.stream;
    return isReading &&
      (this.#isInBody && !this.mayPause || (this.#open.size === 0 && reads > this.#startReads));
  }

  get #isInBody(): boolean {
    return this.#request !== null && !this.#request.complete;
  }

  async run(): Promise<void> {
    try {
      const server = await this.#load();
      server.serve(this);
      await this.#ended.promise;
      // Y5: count the connection until its handler returns. Otherwise clients could start unlimited
      // handlers by sending a request and disconnecting.
      await this.#responded;
    } finally {
      this.stream.destroy();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /**
   * Closes the connection after an error that cannot be sent as a response. If already closed,
   * reports only bugs.
   */
  fail(error: unknown): void {
    if (this.stream.destroyed) return this.client.guard.reportIfBug(error);
    this.#failure = error;
    this.stream.destroy();
  }

  /**
   * Registers a request, whose body may be incomplete. Resolves when the response is sent or the
   * client disconnects.
   */
  begin(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { promise: closed, resolve } = Promise.withResolvers<void>();
    this.#request = request;
    this.#requests++;
    this.#open.set(request, resolve);
    const headChars = [request.url!, ...request.rawHeaders].reduce(
      (sum, { length }) => sum + length,
      0,
    );
    this.#headChars += headChars;
    this.#startReads = this.stream.reads;
    response.once(
      "close",
      this.client.guard.wrap(() => {
        resolve();
        this.mayPause = false;
        this.#open.delete(request);
        this.#headChars -= headChars;
        this.#startReads = this.stream.reads;
        if (!this.finishing.aborted || this.#open.size > 0) return;
        // If the headers were sent before the shutdown, the client expects to reuse the connection.
        if (response.shouldKeepAlive && this.stream.writableLength === 0) {
          this.end(this.#finishReason);
        } else this.stream.end();
      }),
    );
    return closed;
  }

  /**
   * Handles a request after all earlier responses have been sent. Otherwise a few small requests
   * could fill the node's memory with unread responses.
   */
  async inOrder(respond: () => Promise<void>, closed: Promise<void>): Promise<void> {
    if (this.#open.size > PIPELINED_MAX || this.#headChars > HEADS_CHARS_MAX) this.stream.destroy();
    const previousResponse = this.#responded;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#responded = promise;
    await previousResponse;
    const backoff = this.memoryGate.backoff();
    if (backoff !== undefined) await backoff;
    const { scheduler } = this.client.budgets;
    // Don't schedule the requests of a closed connection. Thousands could wait in a scheduler lane
    // and hold memory.
    if (!this.stream.destroyed && scheduler.isTimeUp) await scheduler.nextAfter(this.#open.size);
    try {
      // Don't handle a request after the connection's last response. The client assumes that it
      // was rejected, and may retry it.
      if (this.stream.writable) await respond().then(() => closed);
    } finally {
      // Behind a proxy, the next request may be another user's.
      this.client.connection.isSenderKnown = false;
      this.client.login.suspend();
      this.memoryGate.end();
      this.bodyBytes = 0;
      resolve();
    }
  }

  /**
   * Called before a response is sent. If the request had no login, its bytes were charged to no
   * user's quota. This forgets them, so that the connection's next user doesn't pay for them. They
   * are kept if a pipelined request has already arrived, because the count then includes its bytes.
   */
  onResponse(): void {
    const isPipelined = this.#open.size > 1 || this.stream.readableLength > 0;
    if (!isPipelined) this.client.connection.discardAnonymousBytes();
  }

  /**
   * Ends the session at shutdown, after its open requests. An idle connection gets a 503 before it
   * closes. The client may have just sent a request, and the 503 tells it that the request was not
   * handled. After a bare close, it couldn't know. A second call stops waiting for the client to
   * close, so that an unused connection in a client's pool doesn't delay the shutdown.
   */
  finish(): void {
    const mayLinger = !this.stream.writable && !this.finishing.aborted;
    this.#finish.abort();
    if (this.#open.size === 0 && !mayLinger) this.end(SHUTTING_DOWN);
  }

  onLoggedOut(): void {
    if (this.#open.size === 0 || this.finishing.aborted) return;
    this.#finishReason = "the login has ended: log in again on a new connection";
    this.#finish.abort();
  }

  /**
   * Builds the response without problems.ts, whose libraries are loaded only with the HTTP server.
   */
  end(detail: string, { isTimeout = false }: EndOptions = {}): void {
    if (this.#open.size > 0 || !this.stream.writable) {
      this.stream.destroy();
      return;
    }
    const problem: Problem = isTimeout
      ? { title: "Request Timeout", status: 408, detail, code: "requestTimeout" }
      : { title: "Service Unavailable", status: 503, detail, code: "unavailable" };
    const body = `${JSON.stringify(problem)}\n`;
    const head = `HTTP/1.1 ${problem.status} ${problem.title}\r\n` +
      "Content-Type: application/problem+json\r\n" +
      `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n`;
    this.stream.end(head + body);
  }

  /**
   * Destroys requests before `node:http` does, which would create an error for each at a cost of
   * 0.5 ms and 2 KB.
   */
  #destroyRequests(): void {
    for (const request of this.#open.keys()) if (request.complete) request.destroy();
  }
}

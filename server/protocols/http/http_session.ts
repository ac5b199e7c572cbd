/**
 * Serves the requests of one HTTP connection.
 *
 * @module
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Access } from "../../auth/mod.ts";
import { type AcceptedClient, Admission, type Session } from "../mod.ts";
import { ConnectionStream } from "./connection_stream.ts";

/**
 * Requests of one connection that may wait for the responses before them. With more, it is closed: each takes memory, and
 * a stranger could send thousands in a second.
 */
export const PIPELINED_MAX = 64;
/** The same for their heads together, characters: a thousand strangers may do that at once. */
const HEADS_CHARS_MAX = 64 * 1024;
/** Memory of such a request besides its head, in bytes. */
const PIPELINED_BYTES = 6 * 1024;

/** The part of the HTTP server that a session needs. */
export interface SessionServer {
  /** Reads requests from the session's stream, and calls its `begin` for each. */
  serve(session: HttpSession): void;
}

/** See above. The requests themselves are served by `http_server.ts`. */
export class HttpSession implements Session {
  readonly disconnectsByItself = false;
  readonly client: AcceptedClient;
  /** Differs from connection to connection. */
  readonly number: number;
  /** Bytes of the present request's body that are in memory. */
  bodyBytes = 0;
  /** The present request's body may pause, like the lines of a log. */
  mayPause = false;
  /** The last `Authorization` of a request that was right (logins.ts). */
  lastLogin: {
    readonly header: string;
    readonly access: Access;
    /** Whom a proxy had asked for. */
    readonly from: string | null;
  } | null = null;
  readonly admission: Admission;
  readonly stream: ConnectionStream;
  readonly #load: () => Promise<SessionServer>;
  readonly #ended = Promise.withResolvers<void>();
  readonly #finish = new AbortController();
  /** The latest request. */
  #request: IncomingMessage | null = null;
  /** Requests without a complete response, each with the function that resolves its promise from {@link begin}. */
  readonly #open: Map<IncomingMessage, () => void> = new Map();
  /** Characters in their heads. */
  #headChars = 0;
  #requests = 0;
  #failure: unknown = null;
  /** Resolves when the latest request is answered. */
  #answered: Promise<unknown> = Promise.resolve();
  /** `ConnectionStream.reads` when the latest request began. */
  #readsBefore = 0;

  constructor(
    client: AcceptedClient,
    { load, number }: { load: () => Promise<SessionServer>; number: number },
  ) {
    this.client = client;
    client.connection.isPacedBySession = true; // see `accessOf()`
    this.number = number;
    this.#load = load;
    this.admission = new Admission(client, { decompresses: true });
    this.stream = new ConnectionStream(client);
    // Both listeners run before those of `node:http`.
    this.stream.once("end", client.guard.wrap(() => this.#destroyRequests()));
    this.stream.once(
      "close",
      client.guard.wrap(() => {
        this.#ended.resolve();
        this.#destroyRequests();
        // A pipelined response that never got the connection has no event "close".
        for (const onClosed of this.#open.values()) onClosed();
      }),
    );
    // Without a listener, a broken connection would end the process.
    this.stream.on("error", client.guard.wrap(() => {}));
  }

  /** Aborts when the node stops: requests that wait for something end then. */
  get finishing(): AbortSignal {
    return this.#finish.signal;
  }

  get bufferedBytes(): number {
    const pipelined = this.#open.size - 1;
    const pipelinedBytes = pipelined > 0 ? pipelined * PIPELINED_BYTES + this.#headChars : 0;
    return this.stream.bufferedBytes + this.bodyBytes + pipelinedBytes;
  }

  /** A part of a request's head doesn't count: a client could send one byte now and then, forever. */
  get progress(): number {
    return this.#requests + (this.#isInBody ? this.stream.reads : 0);
  }

  get isMidRequest(): boolean {
    const { isReading, reads } = this.stream;
    return isReading &&
      (this.#isInBody && !this.mayPause || (this.#open.size === 0 && reads > this.#readsBefore));
  }

  get #isInBody(): boolean {
    return this.#request !== null && !this.#request.complete;
  }

  async run(): Promise<void> {
    try {
      const server = await this.#load();
      server.serve(this);
      await this.#ended.promise;
      // ⛔ Y5: a running handler counts as a connection. Otherwise clients that hang up could start any number.
      await this.#answered;
    } finally {
      this.stream.destroy();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /** Ends the connection because of an error that has no answer. The client may have left: then it isn't one. */
  fail(error: unknown): void {
    if (this.stream.destroyed) return this.client.guard.reportIfBug(error);
    this.#failure = error;
    this.stream.destroy();
  }

  /** A request has arrived, maybe without its whole body. Resolves when the client has taken the response, or has left. */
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
    this.#readsBefore = this.stream.reads;
    response.once(
      "close",
      this.client.guard.wrap(() => {
        resolve();
        this.mayPause = false;
        this.#open.delete(request);
        this.#headChars -= headChars;
        this.#readsBefore = this.stream.reads;
        if (this.finishing.aborted && this.#open.size === 0) this.stream.end();
      }),
    );
    return closed;
  }

  /**
   * Handles a request when the client has taken the responses to those before it. ⛔ Otherwise a few bytes of requests could
   * fill the node's memory with responses that nobody reads.
   */
  async inTurn(answer: () => Promise<void>, closed: Promise<void>): Promise<void> {
    if (this.#open.size > PIPELINED_MAX || this.#headChars > HEADS_CHARS_MAX) this.stream.destroy();
    const before = this.#answered;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#answered = promise;
    await before;
    const { turns } = this.client.budgets;
    // Requests of a closed connection need no turn. Thousands would wait in a lane, and keep their memory.
    if (!this.stream.destroyed && turns.isTimeUp) await turns.nextAfter(this.#open.size);
    try {
      if (!this.stream.destroyed) await answer().then(() => closed);
    } finally {
      this.admission.end();
      this.bodyBytes = 0;
      resolve();
    }
  }

  finish(): void {
    this.#finish.abort();
    if (this.#open.size === 0) this.stream.destroy();
  }

  end(reason: string): void {
    if (this.#open.size > 0 || this.stream.destroyed) return void this.stream.destroy();
    const body = `${reason}\n`;
    const head = "HTTP/1.1 408 Request Timeout\r\nContent-Type: text/plain; charset=utf-8\r\n" +
      `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n`;
    this.client.connection.end(Buffer.from(head + body));
  }

  /** `node:http` would give each an error with a trace: half a millisecond and 2 KB, for maybe thousands at once. */
  #destroyRequests(): void {
    for (const request of this.#open.keys()) if (request.complete) request.destroy();
  }
}

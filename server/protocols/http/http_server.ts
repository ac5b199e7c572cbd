/**
 * Parses HTTP requests with `node:http` and passes them to the application.
 *
 * The `node:http` server never listens on a port. `serve` passes it each connection, which may be
 * TCP, TLS or a test's transport.
 *
 * A request holds its memory until its handler returns, even if the client disconnects (rule Y5 in
 * docs/internals/memory.md).
 *
 * @module
 */

import { type IncomingMessage, Server, type ServerResponse, STATUS_CODES } from "node:http";
import { makeApp } from "./app.ts";
import {
  HttpError,
  invalidRequest,
  PROBLEM_TYPE,
  problemOf,
  problemResponse,
} from "./common/problems.ts";
import {
  BYTES_TYPE,
  JSON_TYPE,
  LINES_TYPE,
  mediaTypeOf,
  RequestBody,
} from "./common/request_body.ts";
import type { ConnectionStream } from "./common/connection_stream.ts";
import type { HttpSession, SessionServer } from "./common/http_session.ts";
import { LargeValues } from "./large_values.ts";
import { urlOf } from "./request_target.ts";
import type { HttpDeps } from "./common/http_deps.ts";
import type { App } from "./common/routes.ts";
import { BufferedResponse, HeaderFields, LazyRequest } from "./common/exchange.ts";
import { TimeSpanCache } from "../../features/search/time_spans.ts";
import { shareWith } from "./common/cors.ts";

/** Maximum size of the request line and headers, in bytes. */
const HEAD_BYTES_MAX = 16 * 1024;
/** Media type of server-sent events. */
const EVENT_STREAM = "text/event-stream";

/**
 * Owns the node's `node:http` server and the application. Each `HttpSession` passes its stream to
 * it.
 */
export class HttpServer implements SessionServer {
  readonly #server: Server;
  readonly #sessions: WeakMap<object, HttpSession> = new WeakMap();
  readonly #app: App;
  readonly #bodyBytesMax: number;
  readonly #timeSpans = new TimeSpanCache();
  #date = { second: NaN, text: "" };

  constructor(deps: HttpDeps) {
    this.#app = makeApp(deps);
    this.#bodyBytesMax = deps.maxFrameBytes;
    this.#server = new Server({ maxHeaderSize: HEAD_BYTES_MAX });
    // A server that isn't listening would close each connection after one response.
    Object.defineProperty(this.#server, "listening", { value: true });
    // The client listener handles idle and slow clients for all protocols.
    this.#server.keepAliveTimeout = 0;
    // These events cover all connections, so each listener first looks up the connection's guard.
    this.#server.addListener("clientError", (error, stream) => {
      const { guard } = this.#sessions.get(stream)!.client;
      guard.wrap(() => this.#reject(error, stream as ConnectionStream))();
    });
    this.#server.addListener("request", (request, response) => {
      const session = this.#sessions.get(request.socket)!;
      this.#handle(session, request, response).catch((error) => session.fail(error));
    });
  }

  async #handle(
    session: HttpSession,
    request: IncomingMessage,
    outgoing: ServerResponse,
  ): Promise<void> {
    const closed = session.begin(request, outgoing);
    await session.inOrder(() => this.#respond(session, request, { outgoing, closed }), closed);
  }

  /** Responds to input that is not valid HTTP. */
  #reject(error: Error & { code?: string }, stream: ConnectionStream): void {
    // Stop parsing, because `node:http` would add an error listener for each further chunk.
    stream.removeAllListeners("data");
    if (!stream.writable) return; // the connection is already closing
    const isLarge = error.code === "HPE_HEADER_OVERFLOW";
    const problem = isLarge
      ? new HttpError(
        431,
        "tooLarge",
        `request headers exceed ${HEAD_BYTES_MAX} bytes`,
      )
      : invalidRequest("malformed HTTP/1.1 request");
    const text = `${JSON.stringify(problemOf(problem))}\n`;
    const lengthBytes = Buffer.byteLength(text);
    stream.end(
      `HTTP/1.1 ${problem.status} ${STATUS_CODES[problem.status]}\r\nConnection: close\r\n` +
        `Content-Type: ${PROBLEM_TYPE}\r\nContent-Length: ${lengthBytes}\r\n\r\n${text}`,
    );
  }

  serve(session: HttpSession): void {
    this.#sessions.set(session.stream, session);
    this.#server.emit("connection", session.stream);
  }

  async #respond(
    session: HttpSession,
    incoming: IncomingMessage,
    { closed, outgoing }: { closed: Promise<void>; outgoing: ServerResponse },
  ): Promise<void> {
    const { guard } = session.client;
    const body = new RequestBody(incoming, session, bodyBytesMaxOf(incoming, this.#bodyBytesMax));
    const url = urlOf(incoming);
    const request = requestOf(incoming, body, typeof url === "string" ? url : "");
    // The connection may have closed while the request was queued.
    guard.detach(closed.then(() => request.end()));
    const largeValues = new LargeValues(session.client.budgets.scheduler, request);
    let handled: Response;
    try {
      handled = typeof url === "string"
        ? await this.#app.fetch(request.asRequest(), {
          session,
          largeValues,
          timeSpans: this.#timeSpans,
        })
        : problemResponse(url);
    } finally {
      // Y5: release the body only after the handler returns. The handler holds it even if the
      // client disconnects.
      guard.detach(closed.then(() => body.release()));
    }
    // The handler of a line stream reports a body error itself, because it may have stored some
    // lines.
    const isHandled = body.problem === null || body.isLineStream;
    const response = isHandled ? handled : problemResponse(body.problem);
    const origin = isHandled ? null : handled.headers.get("access-control-allow-origin");
    if (origin !== null) shareWith(origin, response);
    // If a connection must log in and hasn't, the listener closes it after the login timeout. Don't
    // offer keep-alive on it. A client that reused it, such as a health check, would find it closed
    // at its next request.
    const isTemporary = session.client.login.isAwaited();
    if (!incoming.complete || session.finishing.aborted || isTemporary) {
      session.stream.isCloseUnasked = outgoing.shouldKeepAlive;
      outgoing.shouldKeepAlive = false;
    }
    session.onResponse();
    const { status } = response;
    const fields = fieldsOf(response);
    // `node:http` would read the real clock, so a simulation could not be replayed.
    fields.Date = this.#dateOf(session.client.clock.wallMs());
    // Omit Content-Length. These statuses don't allow it, and for HEAD the body's size is unknown.
    if (incoming.method === "HEAD" || status === 204 || status === 304) {
      outgoing.writeHead(status, fields).end();
      return;
    }
    if (response.headers.get("content-type")?.startsWith(EVENT_STREAM)) {
      outgoing.writeHead(status, fields);
      return await sendEvents(response.body!, { largeValues, outgoing, session });
    }
    // All other bodies are already in memory, so Content-Length is known.
    const bytes = response instanceof BufferedResponse ? response.content : await response.bytes();
    const chunks = Array.isArray(bytes)
      ? bytes
      : largeValues.isEmpty
      ? [bytes]
      : await largeValues.expand(bytes);
    const lengthBytes = chunks.reduce((sum, { length }) => sum + length, 0);
    const reservation = session.memoryGate.respond(lengthBytes);
    if (reservation !== null) guard.detach(closed.then(reservation.release));
    fields["content-length"] = `${lengthBytes}`;
    outgoing.writeHead(status, fields);
    const last = chunks.pop();
    for (const chunk of chunks) outgoing.write(chunk);
    outgoing.end(last);
  }

  #dateOf(wallMs: number): string {
    const second = Math.floor(wallMs / 1000);
    if (second !== this.#date.second) this.#date = { second, text: new Date(wallMs).toUTCString() };
    return this.#date.text;
  }
}

function fieldsOf({ headers }: Response): HeaderFields["fields"] {
  if (headers instanceof HeaderFields) return headers.fields;
  return { ...Object.fromEntries(headers), "set-cookie": headers.getSetCookie() };
}

/** Streams events with backpressure, because there may be a thousand slow clients. */
async function sendEvents(
  events: ReadableStream<Uint8Array>,
  { largeValues, outgoing, session }: {
    largeValues: LargeValues;
    outgoing: ServerResponse;
    session: HttpSession;
  },
): Promise<void> {
  const { memoryGate, client: { guard } } = session;
  let onDrained = () => {};
  outgoing.on("drain", guard.wrap(() => onDrained()));
  outgoing.on("close", guard.wrap(() => onDrained()));
  outgoing.flushHeaders();
  // Release the reservation, because a stream can last for days. It covers at most 100 partitions.
  memoryGate.releaseState();
  for await (const event of events) {
    const chunks = largeValues.isEmpty ? [event] : await largeValues.expand(event);
    if (outgoing.destroyed) return;
    memoryGate.responses.countSent(event.length);
    const hasCapacity = chunks.map((chunk) => outgoing.write(chunk)).at(-1);
    if (!hasCapacity) await new Promise<void>((resolve) => onDrained = resolve);
    memoryGate.releaseMessage();
  }
  outgoing.end();
}

/**
 * Normalizes the Content-Type. Like Hono, it treats any type that contains `json` as JSON. The
 * exception is a produced message: a type such as `application/cloudevents+json`, or a missing
 * type, makes the body a raw value.
 */
function bodyTypeOf({ headers, url = "/" }: IncomingMessage): { "content-type"?: string } {
  const type = mediaTypeOf(headers["content-type"]);
  const isMessage = /^[^?]*\/messages(\?|$)/.test(url);
  const isLikeJson = /^application\/.*json/.test(type) && type !== JSON_TYPE && type !== LINES_TYPE;
  if (isMessage && (isLikeJson || type === "")) return { "content-type": BYTES_TYPE };
  return isLikeJson ? { "content-type": JSON_TYPE } : {};
}

/**
 * Returns the body size limit. For JSON it allows for Base64, so JSON can carry any message that
 * other protocols can.
 */
function bodyBytesMaxOf({ headers, url = "/" }: IncomingMessage, frameBytesMax: number): number {
  const hasMessages = /^[^?]*\/(messages|transactions)(\?|$)/.test(url);
  const isJson = mediaTypeOf(headers["content-type"]) === JSON_TYPE;
  return hasMessages && isJson ? Math.ceil(frameBytesMax * 4 / 3) : frameBytesMax;
}

function requestOf(incoming: IncomingMessage, body: RequestBody, url: string): LazyRequest {
  const { headers, method = "GET" } = incoming;
  const fields = new HeaderFields(Object.assign(headers, bodyTypeOf(incoming)));
  return new LazyRequest(body, { method, url, headers: fields });
}

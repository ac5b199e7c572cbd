/**
 * Reads HTTP requests with the server of `node:http`, and passes them to the application.
 *
 * It never listens: `serve` gives it the connections, whatever is below them (TCP, TLS, a test).
 *
 * @module
 */

import { type IncomingMessage, Server, type ServerResponse, STATUS_CODES } from "node:http";
import { makeApp } from "./app.ts";
import { HttpError, PROBLEM_TYPE, problemOf, problemResponse } from "./problems.ts";
import { JSON_TYPE, LINES_TYPE, mediaTypeOf, RequestBody } from "./request_body.ts";
import type { ConnectionStream } from "./connection_stream.ts";
import type { HttpSession, SessionServer } from "./http_session.ts";
import { LongValues } from "./long_values.ts";
import type { HttpParts } from "./open_http.ts";
import type { App } from "./routes.ts";

/** Bytes of a request's first line and headers. */
const HEAD_BYTES_MAX = 16 * 1024;
/** The type of messages that are taken as they are. */
const BYTES_TYPE = "application/octet-stream";
/** The type of responses that go on while the client wants them. */
const EVENT_STREAM = "text/event-stream";

/** Why a request's signal is aborted. Otherwise each request would make an error, with a trace. */
const GONE = Object.freeze(new DOMException("The request is over.", "AbortError"));

/** One per node. */
export class HttpServer implements SessionServer {
  readonly #server: Server;
  readonly #sessions: WeakMap<object, HttpSession> = new WeakMap();
  readonly #app: App;
  readonly #bodyBytesMax: number;

  constructor(parts: HttpParts) {
    this.#app = makeApp(parts);
    this.#bodyBytesMax = parts.maxFrameBytes;
    this.#server = new Server({ maxHeaderSize: HEAD_BYTES_MAX });
    // Otherwise it closes each connection after one response, since it doesn't listen.
    Object.defineProperty(this.#server, "listening", { value: true });
    // Idle and slow clients are the listener's business, as in all protocols.
    this.#server.keepAliveTimeout = 0;
    // The server's events are for all connections, so their listeners find the guard first.
    this.#server.addListener("clientError", (error, stream) => {
      const { guard } = this.#sessions.get(stream)!.client;
      guard.wrap(() => this.#refuse(error, stream as ConnectionStream))();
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
    await session.inTurn(() => this.#answer(session, request, { outgoing, closed }), closed);
  }

  /** Answers what isn't HTTP. */
  #refuse(error: Error & { code?: string }, stream: ConnectionStream): void {
    if (!stream.writable) return void stream.destroy();
    const isLong = error.code === "HPE_HEADER_OVERFLOW";
    const problem = isLong
      ? new HttpError(
        431,
        "tooLarge",
        `the head of a request has more than ${HEAD_BYTES_MAX} bytes`,
      )
      : new HttpError(400, "invalidRequest", "this is no HTTP/1.1 request");
    const text = `${JSON.stringify(problemOf(problem))}\n`;
    stream.mustLinger = true;
    stream.end(
      `HTTP/1.1 ${problem.status} ${STATUS_CODES[problem.status]}\r\nConnection: close\r\n` +
        `Content-Type: ${PROBLEM_TYPE}\r\nContent-Length: ${
          Buffer.byteLength(text)
        }\r\n\r\n${text}`,
    );
  }

  serve(session: HttpSession): void {
    this.#sessions.set(session.stream, session);
    this.#server.emit("connection", session.stream);
  }

  async #answer(
    session: HttpSession,
    incoming: IncomingMessage,
    { closed, outgoing }: { closed: Promise<void>; outgoing: ServerResponse },
  ): Promise<void> {
    const { guard } = session.client;
    const gone = new AbortController();
    const body = new RequestBody(incoming, session, bodyBytesMaxOf(incoming, this.#bodyBytesMax));
    // It may have happened already, while the request waited for its turn.
    guard.detach(closed.then(() => {
      gone.abort(GONE);
      body.abort();
    }));
    const request = requestOf(incoming, { body: body.stream, signal: gone.signal });
    const longValues = new LongValues(session.client.budgets.turns, gone.signal);
    let answered: Response;
    try {
      answered = request instanceof HttpError
        ? problemResponse(request)
        : await this.#app.fetch(request, { session, longValues });
    } finally {
      // ⛔ Y5: not before the handler ends. It has the body in memory, also after the client has hung up.
      guard.detach(closed.then(() => body.release()));
    }
    const response = body.problem === null ? answered : problemResponse(body.problem);
    if (!incoming.complete) session.stream.mustLinger = true;
    if (!incoming.complete || session.finishing.aborted) outgoing.shouldKeepAlive = false;
    for (const [name, value] of response.headers) {
      if (name !== "set-cookie") outgoing.setHeader(name, value);
    }
    const cookies = response.headers.getSetCookie();
    if (cookies.length > 0) outgoing.setHeader("set-cookie", cookies);
    outgoing.statusCode = response.status;
    // A response with one of these can't have a length, and that of a body that isn't made isn't known.
    if (incoming.method === "HEAD" || response.status === 204 || response.status === 304) {
      return void outgoing.end();
    }
    if (response.headers.get("content-type")?.startsWith(EVENT_STREAM)) {
      return await sendEvents(response.body!, { longValues, outgoing, session });
    }
    // Every other body is in memory already. So clients get its length.
    const bytes = await response.bytes();
    const parts = longValues.isEmpty ? [bytes] : await longValues.expand(bytes);
    const lengthBytes = parts.reduce((sum, { length }) => sum + length, 0);
    guard.detach(closed.then(session.admission.respond(lengthBytes)));
    // For people who look at it in a terminal.
    const end = response.headers.get("content-type") === "application/json" ? "\n" : "";
    outgoing.setHeader("content-length", lengthBytes + end.length);
    for (const part of parts) outgoing.write(part);
    outgoing.end(end);
  }
}

/** Reads on only when the client has taken what was read: a thousand of them may be slow. */
async function sendEvents(
  events: ReadableStream<Uint8Array>,
  { longValues, outgoing, session }: {
    longValues: LongValues;
    outgoing: ServerResponse;
    session: HttpSession;
  },
): Promise<void> {
  const { admission, client: { guard } } = session;
  let onTaken = () => {};
  outgoing.on("drain", guard.wrap(() => onTaken()));
  outgoing.on("close", guard.wrap(() => onTaken()));
  outgoing.flushHeaders();
  // A stream may last for days, and follows at most 100 partitions.
  admission.releaseState();
  for await (const event of events) {
    const parts = longValues.isEmpty ? [event] : await longValues.expand(event);
    if (outgoing.destroyed) return;
    const hasCapacity = parts.map((part) => outgoing.write(part)).at(-1);
    if (!hasCapacity) await new Promise<void>((resolve) => onTaken = resolve);
    admission.releaseMessage();
  }
  outgoing.end();
}

/**
 * Hono takes every type with `json` in its name for JSON, such as `application/cloudevents+json`. So is it here, except that
 * such a message is a value like any other. So is one without a type: many programs send none.
 */
function bodyTypeOf({ headers, url = "/" }: IncomingMessage): { "content-type"?: string } {
  const type = mediaTypeOf(headers["content-type"]);
  const isMessage = /^[^?]*\/messages(\?|$)/.test(url);
  const isLikeJson = /^application\/.*json/.test(type) && type !== JSON_TYPE && type !== LINES_TYPE;
  if (isMessage && (isLikeJson || type === "")) return { "content-type": BYTES_TYPE };
  return isLikeJson ? { "content-type": JSON_TYPE } : {};
}

/** JSON has bytes in base64. Its limit allows for that, so it can carry every message that the other protocols can. */
function bodyBytesMaxOf({ headers, url = "/" }: IncomingMessage, frameBytesMax: number): number {
  const hasMessages = /^[^?]*\/(messages|transactions)(\?|$)/.test(url);
  const isJson = mediaTypeOf(headers["content-type"]) === JSON_TYPE;
  return hasMessages && isJson ? Math.ceil(frameBytesMax * 4 / 3) : frameBytesMax;
}

/** Returns an error if nobody could answer it. */
function requestOf(
  incoming: IncomingMessage,
  { body, signal }: { body: ReadableStream<Uint8Array>; signal: AbortSignal },
): HttpError | Request {
  const { headers, method = "GET", url = "/" } = incoming;
  const hasBody = method !== "GET" && method !== "HEAD";
  // ⛔ Not with the host as the base of the path: `//localhost/` is a path here, which a page of any host can ask for.
  const address = URL.parse(
    url.startsWith("/") ? `http://${headers.host ?? "localhost"}${url}` : url,
  );
  if (address === null) {
    return new HttpError(400, "invalidRequest", "the address or the Host header is invalid");
  }
  return new Request(address, {
    // `Request` takes no method of this name, and the application has no route for the other one.
    method: method === "TRACE" ? "X-TRACE" : method,
    headers: Object.entries({ ...headers, ...bodyTypeOf(incoming) }).flatMap(([name, value]) =>
      [value ?? []].flat().map((each): [string, string] => [name, each])
    ),
    signal,
    ...(hasBody && { body }),
  });
}

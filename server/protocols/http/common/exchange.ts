/**
 * Cheap substitutes for `Request`, `Response` and `Headers`, with the members that Hono and the
 * routes use. `@hono/node-server` has the same idea, but replaces the global classes, and reads
 * bodies without a memory reservation.
 *
 * @module
 */

import type { HonoRequest } from "hono";
import type { RequestBody } from "./request_body.ts";
import { BINARY_FORM, invalidRequest } from "./problems.ts";

/** The shared abort reason. Without it, each abort would create an error with a stack trace. */
const REQUEST_ENDED = Object.freeze(new DOMException("The request has ended.", "AbortError"));
const DECODER = new TextDecoder("utf-8", { fatal: true });

/** A request's method, URL and headers. Both a `Request` and a {@link LazyRequest} have them. */
export interface RequestHead {
  readonly method: string;
  readonly url: string;
  readonly headers: Pick<Headers, "get" | "has">;
}

/**
 * The request that a route receives. Hono declares `raw` as a complete `Request`, but it is a
 * {@link LazyRequest}, so this type lists only the members that work. Hono's own `text()` would
 * follow a declared charset, and replace the bytes that are invalid in it.
 */
export type RouteRequest =
  & Pick<HonoRequest, "arrayBuffer" | "header" | "method" | "path" | "url">
  & { readonly raw: RequestHead & Pick<Request, "body" | "signal" | "text"> };

/** Header fields. `fields` has their names in lower case. */
export class HeaderFields {
  constructor(readonly fields: Record<string, string | string[] | undefined>) {}

  get(name: string): string | null {
    const value = this.fields[name.toLowerCase()];
    // The object inherits members such as `constructor`.
    return typeof value === "string" || Array.isArray(value) ? value.toString() : null;
  }

  has(name: string): boolean {
    return this.get(name) !== null;
  }

  set(name: string, value: string): void {
    this.fields[name.toLowerCase()] = value;
  }

  append(name: string, value: string): void {
    this.set(name, this.has(name) ? `${this.get(name)}, ${value}` : value);
  }

  delete(name: string): void {
    delete this.fields[name.toLowerCase()];
  }

  forEach(visit: (value: string, name: string) => void): void {
    for (const [name, value] of this) visit(value, name);
  }

  *[Symbol.iterator](): Iterator<[string, string]> {
    for (const name in this.fields) yield [name, `${this.fields[name]}`];
  }
}

/** A request. It creates its signal and its stream only on demand. */
export class LazyRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: HeaderFields;
  readonly #body: RequestBody;
  #text: Promise<string> | null = null;
  #ending: AbortController | null = null;
  /** Like that of `signal`. */
  aborted = false;

  constructor(body: RequestBody, head: Pick<LazyRequest, "headers" | "method" | "url">) {
    this.method = head.method;
    this.url = head.url;
    this.headers = head.headers;
    this.#body = body;
  }

  get signal(): AbortSignal {
    this.#ending ??= new AbortController();
    if (this.aborted) this.#ending.abort(REQUEST_ENDED);
    return this.#ending.signal;
  }

  get body(): ReadableStream<Uint8Array> | null {
    return hasBody(this) ? this.#body.stream : null;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return hasBody(this) ? (await this.#body.readAll()).buffer : new ArrayBuffer(0);
  }

  /** @throws {HttpError} for invalid UTF-8. */
  text(): Promise<string> {
    this.#text ??= this.#decode();
    return this.#text;
  }

  async #decode(): Promise<string> {
    const bytes = hasBody(this) ? await this.#body.readAll() : undefined;
    try {
      return DECODER.decode(bytes);
    } catch {
      throw invalidRequest(`the body is not valid UTF-8: convert it, or send ${BINARY_FORM}`);
    }
  }

  /** Called when the response is sent, or the client has disconnected. */
  end(): void {
    this.aborted = true;
    this.#ending?.abort(REQUEST_ENDED);
    this.#body.abort();
  }

  asRequest(): Request {
    // Unchecked cast: Hono uses only these members, and routes see a `RouteRequest`.
    return this as unknown as Request;
  }
}

/** A response whose body is in memory. */
export class BufferedResponse {
  readonly status: number;
  readonly headers: HeaderFields;

  constructor(
    /** A list has the parts of a binary body. */
    readonly content: Uint8Array | Uint8Array[],
    { headers, status = 200 }: { headers: Record<string, string>; status?: number },
  ) {
    this.status = status;
    this.headers = new HeaderFields(headers);
  }

  asResponse(): Response {
    // Unchecked cast: Hono only passes it on to `http_server.ts`.
    return this as unknown as Response;
  }
}

/** Whether the request can have a body. Unlike a check of `body`, it creates no stream. */
export function hasBody({ method }: { method: string }): boolean {
  return method !== "GET" && method !== "HEAD";
}

/**
 * Sends requests of the HTTP API (spec/HTTP.md) to the nodes' client port. Each request has a connection of its own, and the
 * answer ends with it: so this works over every network that the client can use.
 *
 * @module
 */

import { concatBytes } from "../world/bytes.ts";
import type { Clock } from "../world/clock.ts";
import { type Address, type Connection, formatAddress, type Network } from "../world/network.ts";
import { OutcomeUnknownError, ProtocolError, RequestTimeoutError } from "./errors.ts";
import { errorFrom } from "./response_values.ts";

/** Method and path, such as `GET /v1/topics?limit=10`. */
export type HttpRequest = `${"GET" | "POST" | "PUT" | "PATCH" | "DELETE"} /${string}`;

/** What a request may have besides its body. */
export interface HttpOptions {
  headers?: Readonly<Record<string, string>>;
  /** Ends the wait for the answer. The request may be done all the same. */
  signal?: AbortSignal;
}

/** What a caller needs from its client. */
export interface HttpParts {
  addresses: readonly Address[];
  network: Pick<Network, "connect">;
  clock: Clock;
  user: string | undefined;
  password: string | undefined;
  timeoutMs: number;
  connectTimeoutMs: number;
  /** Index of the address that the client connected to last. */
  reached: { index: number };
}

/** Longest answer, characters. */
const ANSWER_CHARS_MAX = 64 * 1024 * 1024;
const READ_BYTES = 64 * 1024;
const UNAVAILABLE = 503;
const ANSWER = /^HTTP\/1\.1 (\d{3}) .*?\r\n\r\n(.*)$/s;

interface Answer {
  status: number;
  json: unknown;
}

/** Asks one node after the other, until one can serve. Returns the JSON of its answer; `undefined` if it has none. */
export async function callHttp<T>(
  parts: HttpParts,
  request: HttpRequest,
  { body, headers = {}, signal }: HttpOptions & { body: unknown },
): Promise<T> {
  const { addresses, clock, connectTimeoutMs, network, reached, timeoutMs } = parts;
  const bytes = encode(request, body, { ...loginOf(parts), ...headers });
  const failures: string[] = [];
  for (let i = 1; i <= addresses.length; i++) {
    const address = addresses[(reached.index + i - 1) % addresses.length]!;
    let connection: Connection;
    try {
      connection = await network.connect(address, { timeoutMs: connectTimeoutMs });
    } catch (error) {
      failures.push((error as Error).message);
      continue;
    }
    const close = () => connection.close();
    const timer = clock.after(timeoutMs, close);
    signal?.addEventListener("abort", close);
    if (signal?.aborted) close();
    const answer = await exchange(connection, bytes).catch(() => null);
    timer.cancel();
    signal?.removeEventListener("abort", close);
    connection.close();
    if (answer === null) {
      failures.push(`${formatAddress(address)} did not answer.`);
      if (request.startsWith("GET ")) continue;
      throw new OutcomeUnknownError(`${request}: ${failures.at(-1)} So it may be done or not.`);
    }
    const { json, status } = answer;
    if (status < 300) return json as T;
    const { detail } = (json ?? {}) as { detail?: string };
    if (detail === undefined) {
      throw new ProtocolError(`${request} was answered with status ${status}: is this Walrus?`);
    }
    // It had no effect.
    if (status !== UNAVAILABLE || i === addresses.length) throw errorFrom(detail);
    failures.push(detail);
  }
  throw new RequestTimeoutError(`${request}: ${failures.join(" ")}`);
}

function loginOf({ password, user = "" }: HttpParts): Record<string, string> {
  if (password === undefined) return {};
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  return { authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` };
}

function encode(
  request: HttpRequest,
  body: unknown,
  headers: Readonly<Record<string, string>>,
): Uint8Array {
  const isBytes = body instanceof Uint8Array;
  const content = isBytes ? body : new TextEncoder().encode(JSON.stringify(body));
  const all = {
    // A node in an open cluster answers browsers only if it knows the name. This one is always known.
    host: "localhost",
    connection: "close",
    "content-type": isBytes ? "application/octet-stream" : "application/json",
    "content-length": `${content.length}`,
    ...headers,
  };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`).join("");
  return concatBytes([new TextEncoder().encode(`${request} HTTP/1.1\r\n${lines}\r\n`), content]);
}

/** Returns `null` if the answer isn't whole. */
async function exchange(connection: Connection, request: Uint8Array): Promise<Answer | null> {
  await connection.write(request);
  const into = new Uint8Array(READ_BYTES);
  const decoder = new TextDecoder();
  const texts: string[] = [];
  let chars = 0;
  for (let count; chars <= ANSWER_CHARS_MAX && (count = await connection.read(into)) !== null;) {
    texts.push(decoder.decode(into.subarray(0, count), { stream: true }));
    chars += texts.at(-1)!.length;
  }
  const [, status, text] = ANSWER.exec(texts.join("")) ?? [];
  if (status === undefined) return null;
  return { status: Number(status), json: text === "" ? undefined : JSON.parse(text!) };
}

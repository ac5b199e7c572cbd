/**
 * The differences between the servers that are measured over TCP: how an append is encoded, and how its response
 * is recognised. The load is the same for all of them. `load.c` reads it from a file:
 *
 * | field                                                         | bytes                    |
 * | ------------------------------------------------------------- | ------------------------ |
 * | responses: 0 and 1 have their length before them, 2 are lines | 4                        |
 * | where a successful response has the next field                | 4                        |
 * | what it has there                                             | any                      |
 * | the first characters of lines that are no responses           | any                      |
 * | for each connection: a greeting, a count, so many requests    | any, 4, any              |
 *
 * Before each field there is its length, as 4 bytes. All numbers are little-endian. If there are more connections
 * than greetings, they begin again with the first one.
 *
 * @module
 */

import { concatBytes, type Connection } from "../../../world/mod.ts";
import { RealNetwork } from "../../../world/real/mod.ts";

/** How responses are divided: by a length of 4 bytes before each, or by line ends. */
const FRAMINGS = ["little-endian length", "big-endian length", "lines"] as const;

/** How responses are recognised. */
export interface ResponseRule {
  readonly framing: typeof FRAMINGS[number];
  /** What a successful response has at `successAt`, which counts from after its length. Everything else is an error. */
  readonly success: Uint8Array;
  readonly successAt: number;
  /** Lines that begin with one of these characters are no responses. */
  readonly ignoredLines?: string;
}

/** The protocol of one server. */
export interface Dialect {
  /** How many messages one request appends. */
  readonly messagesPerRequest: number;
  readonly answers: ResponseRule;
  /** How many different requests the connections share, for example one for each partition. Left out: each has one. */
  readonly variants?: number;
  /** Creates the topic or stream. If it exists, it is deleted before. */
  prepare(port: number): Promise<void>;
  /** What a connection sends before its first request. Left out: nothing. */
  greeting?(connection: number): Uint8Array;
  /** Encodes an append of `payload`. `number` is that of the variant, or else of the connection. */
  request(payload: Uint8Array, number: number): Uint8Array;
}

const CONNECT_TIMEOUT_MS = 10_000;
const LETTER = 0x61;
const LETTERS = 26;

/** Encodes the file that `load.c` reads. */
export function encodeDialect(
  dialect: Dialect,
  { connections, sizeBytes }: { connections: number; sizeBytes: number },
): Uint8Array {
  const { framing, success, successAt, ignoredLines = "" } = dialect.answers;
  const payload = Uint8Array.from({ length: sizeBytes }, (_, i) => LETTER + i % LETTERS);
  const fields = [number(FRAMINGS.indexOf(framing)), number(successAt), success];
  fields.push(text(ignoredLines));
  const variants = dialect.variants ?? (dialect.greeting ? connections : 1);
  for (let i = 0; i < Math.min(connections, variants); i++) {
    const count = Math.ceil((variants - i) / connections);
    fields.push(dialect.greeting?.(i) ?? new Uint8Array(0), number(count));
    for (let n = i; n < variants; n += connections) fields.push(dialect.request(payload, n));
  }
  return concatBytes(fields.flatMap((field) => [number(field.length), field]));
}

function number(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value, true);
  return bytes;
}

/** The bytes of an ASCII text. */
export function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

/** Calls `use` with a connection to a port of this machine. */
export async function withConnection<T>(
  port: number,
  use: (connection: Connection) => Promise<T>,
): Promise<T> {
  const address = { host: "127.0.0.1", port };
  const connection = await new RealNetwork().connect(address, { timeoutMs: CONNECT_TIMEOUT_MS });
  try {
    return await use(connection);
  } finally {
    connection.close();
  }
}

/** Sends `request`, and reads until the response contains `mark`. */
export async function converse(
  connection: Connection,
  request: string,
  mark: string,
): Promise<void> {
  await connection.write(text(request));
  const into = new Uint8Array(4096);
  let heard = "";
  while (!heard.includes(mark)) {
    const count = await connection.read(into);
    if (count === null) throw new Error(`The server closed the connection after: ${heard}`);
    heard += new TextDecoder().decode(into.subarray(0, count));
    if (/^-/m.test(heard)) throw new Error(`The server said: ${heard}`);
  }
}

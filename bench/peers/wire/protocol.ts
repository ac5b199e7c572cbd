/**
 * Adapts the load generator to a server's protocol: how to encode an append, and how to recognize
 * its response. The load is the same for all servers. `load.c` reads the description from a file:
 *
 * | field                                                       | bytes       |
 * | ----------------------------------------------------------- | ----------- |
 * | response framing: 0 and 1 are length-prefixed, 2 is lines   | 4           |
 * | position of the success pattern in a response               | 4           |
 * | the success pattern                                         | any         |
 * | first characters of lines to ignore                         | any         |
 * | per connection: a request count, the requests               | 4, any      |
 *
 * Each field has a 4-byte length prefix. All numbers are little-endian. If there are more
 * connections than entries, the list wraps around.
 *
 * @module
 */

import { concatBytes, type Connection } from "../../../world/mod.ts";
import { RealNetwork } from "../../../world/real/mod.ts";

/** Response framings: a 4-byte length prefix, or line terminators. */
const FRAMINGS = ["little-endian length", "big-endian length", "lines"] as const;

/** Describes how to recognize responses. */
export interface ResponseRule {
  readonly framing: typeof FRAMINGS[number];
  /**
   * The bytes of a successful response at `successAt`, counted after the length prefix. Anything
   * else is an error.
   */
  readonly success: Uint8Array;
  readonly successAt: number;
  /** Lines that start with one of these characters are ignored. */
  readonly ignoredLines?: string;
}

/** The protocol of one server. */
export interface WireProtocol {
  /** Number of messages that one request appends. */
  readonly messagesPerRequest: number;
  readonly responses: ResponseRule;
  /**
   * Number of distinct requests that the connections share, such as one per partition. Default: 1.
   */
  readonly variants?: number;
  /** Creates the topic or stream, after deleting any existing one. */
  prepare(port: number): Promise<void>;
  /** Encodes an append of `payload`. `number` selects the variant. */
  request(payload: Uint8Array, number: number): Uint8Array;
}

const CONNECT_TIMEOUT_MS = 10_000;
const LETTER = 0x61;
const LETTERS = 26;

/** Encodes the file that `load.c` reads. */
export function encodeProtocol(
  protocol: WireProtocol,
  { connections, sizeBytes }: { connections: number; sizeBytes: number },
): Uint8Array {
  const { framing, success, successAt, ignoredLines = "" } = protocol.responses;
  const payload = Uint8Array.from({ length: sizeBytes }, (_, i) => LETTER + i % LETTERS);
  const fields = [number(FRAMINGS.indexOf(framing)), number(successAt), success];
  fields.push(text(ignoredLines));
  const variants = protocol.variants ?? 1;
  for (let i = 0; i < Math.min(connections, variants); i++) {
    const count = Math.ceil((variants - i) / connections);
    fields.push(number(count));
    for (let n = i; n < variants; n += connections) fields.push(protocol.request(payload, n));
  }
  return concatBytes(fields.flatMap((field) => [number(field.length), field]));
}

function number(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value, true);
  return bytes;
}

/** Encodes an ASCII string. */
export function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

/** Calls `use` with a connection to a local port. */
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
  let received = "";
  while (!received.includes(mark)) {
    const count = await connection.read(into);
    if (count === null) throw new Error(`The server closed the connection after: ${received}`);
    received += new TextDecoder().decode(into.subarray(0, count));
    if (/^-/m.test(received)) throw new Error(`The server returned an error: ${received}`);
  }
}

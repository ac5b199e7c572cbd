/**
 * The Redis Streams protocol: `XADD` with one field. The server assigns the id.
 *
 * @module
 */

import { concatBytes } from "../../../world/mod.ts";
import {
  converse,
  type ResponseRule,
  text,
  type WireProtocol,
  withConnection,
} from "./protocol.ts";

/** Appends to one stream. */
export class RedisProtocol implements WireProtocol {
  readonly messagesPerRequest = 1;
  /**
   * A response is `$<length> CR LF <id> CR LF`. An id starts with a digit, and an error starts with
   * `-`.
   */
  readonly responses: ResponseRule = {
    framing: "lines",
    success: text("$"),
    successAt: 0,
    ignoredLines: "0123456789",
  };

  async prepare(port: number): Promise<void> {
    await withConnection(port, (connection) => converse(connection, "UNLINK bench\r\n", ":"));
  }

  request(payload: Uint8Array): Uint8Array {
    const head = `*5\r\n$4\r\nXADD\r\n$5\r\nbench\r\n$1\r\n*\r\n$1\r\nd\r\n$${payload.length}\r\n`;
    return concatBytes([text(head), payload, text("\r\n")]);
  }
}

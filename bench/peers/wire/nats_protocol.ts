/**
 * The NATS JetStream protocol. Each message is published with a reply subject, on which the stream confirms that the
 * message is stored.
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

const SUBJECT = "bench.in";
const HELLO = 'CONNECT {"verbose":false}\r\n';

/** Appends to one stream with file storage and one replica. */
export class NatsProtocol implements WireProtocol {
  readonly messagesPerRequest = 1;
  /**
   * A response is `MSG <subject> <sid> <length> CR LF {"stream":… CR LF`, or has `{"error":…`. The server also sends
   * `INFO` and `PING`.
   */
  readonly responses: ResponseRule = {
    framing: "lines",
    success: text('{"stream"'),
    successAt: 0,
    ignoredLines: "MIP",
  };

  async prepare(port: number): Promise<void> {
    const stream = JSON.stringify({
      name: "BENCH",
      subjects: [SUBJECT],
      storage: "file",
      retention: "limits",
      num_replicas: 1,
      max_bytes: -1,
      max_msgs: -1,
      discard: "old",
    });
    const create = `PUB $JS.API.STREAM.CREATE.BENCH made ${stream.length}\r\n${stream}\r\n`;
    await withConnection(port, async (connection) => {
      const remove = "PUB $JS.API.STREAM.DELETE.BENCH gone 0\r\n\r\n";
      await converse(connection, `${HELLO}SUB gone 1\r\n${remove}`, "stream_delete_response");
      await converse(connection, `SUB made 2\r\n${create}`, '"created"');
    });
  }

  /** Subscribes to a per-connection inbox, so that the server does not send each response to all connections. */
  greeting(connection: number): Uint8Array {
    return text(`${HELLO}SUB inbox.${connection} 1\r\n`);
  }

  request(payload: Uint8Array, connection: number): Uint8Array {
    const head = `PUB ${SUBJECT} inbox.${connection} ${payload.length}\r\n`;
    return concatBytes([text(head), payload, text("\r\n")]);
  }
}

/**
 * A fake node for testing the text protocol client. It stores topics in memory, uses the real
 * codec, and works on any network. It can simulate the failures that a client must handle.
 *
 * @module
 */

import {
  type Address,
  type Connection,
  isHttpRequest,
  type Listener,
  type Network,
} from "../../../world/network.ts";
import { FrameReader, parseRequest, Request, ResponseWriter } from "../../../wire/mod.ts";

/** How the node handles requests. */
export type FakeBehaviour =
  | "answer"
  /** Executes requests, but responds only to `PING` and empty requests. */
  | "silent"
  /** Ignores all requests, like a stopped process. */
  | "hung"
  /** Executes a request, and closes the connection instead of responding. */
  | "close"
  /** Executes requests, and sends malformed responses. */
  | "garbage"
  /** Rejects a request and closes the connection. Later requests have no effect. */
  | "goodbye"
  /** Expects TLS, so it can't parse the client's requests. */
  | "tls"
  /** Responds with `ERR`, and executes nothing. */
  | "refuse"
  /** Responds with `unavailable`, and executes nothing. */
  | "unable"
  /** Executes requests, and responds with `outcome unknown`. */
  | "doubt";

/** Behaviours that also apply to `PING` and empty requests. */
const FAILS_CHECKS: ReadonlySet<FakeBehaviour> = new Set(["garbage", "refuse"]);

/** A fatal TLS alert: unexpected message. */
const TLS_ALERT = Uint8Array.of(21, 3, 3, 0, 2, 2, 10);

interface FakeTopic {
  /** The message values. */
  messages: Uint8Array[];
  /** Offset of the shared cursor. */
  cursor: number;
}

/** A fake node, which serves until `stop()`. */
export class FakeNode {
  behaviour: FakeBehaviour = "answer";
  /** The response to `METRICS`. */
  metrics: Record<string, unknown> = { id: 1, state: "Leader" };
  readonly topics = new Map<string, FakeTopic>();
  /**
   * Returns the response to a request such as `GET /v1/nodes` (without its query string), or `null`
   * to stall.
   */
  httpResponse: (request: string, head: string) => string | null = (request) =>
    request === "GET /v1/node"
      ? `HTTP/1.1 200 OK\r\n\r\n{"id":1,"raftLeader":1,"nodeCount":1}`
      : "HTTP/1.1 404 Not Found\r\n\r\n{}";
  /**
   * Received requests as `COMMAND topic argument`, without payloads. Omits `PING`, `GET /live` and
   * empty requests.
   */
  readonly requests: string[] = [];
  pings = 0;
  /** Largest number of requests that arrived in one read. */
  requestsInOneRead = 0;
  readonly #listener: Listener;
  readonly #connections = new Set<Connection>();

  private constructor(listener: Listener) {
    this.#listener = listener;
    this.#accept();
  }

  static async start(network: Network, address: Address): Promise<FakeNode> {
    return new FakeNode(await network.listen(address));
  }

  get address(): Address {
    return this.#listener.address;
  }

  /** Number of connections that the node has accepted so far. */
  get connections(): number {
    return this.#connections.size;
  }

  /** Returns the messages of a topic as strings. */
  texts(topic: string): string[] {
    const messages = this.topics.get(topic)?.messages ?? [];
    return messages.map((message) => new TextDecoder().decode(message));
  }

  dropConnections(): void {
    for (const connection of this.#connections) connection.close();
  }

  stop(): void {
    this.#listener.close();
    this.dropConnections();
  }

  async #accept(): Promise<void> {
    while (true) {
      const connection = await this.#listener.accept();
      if (connection === null) return;
      this.#connections.add(connection);
      this.#serve(connection).catch(() => {}).finally(() => connection.close());
    }
  }

  async #serve(connection: Connection): Promise<void> {
    const reader = new FrameReader();
    const request = new Request();
    while (true) {
      const count = await connection.read(reader.space());
      if (count === null) return;
      reader.filled(count);
      if (this.behaviour === "tls") return await connection.write(TLS_ALERT);
      if (isHttpRequest(reader.bytes)) return await this.#respondHttp(connection, reader.bytes);
      const writer = new ResponseWriter();
      let requests = 0;
      while (reader.next() === "frame") {
        requests++;
        parseRequest(reader.bytes, reader.start, reader.end, request);
        const topic = text(reader.bytes.subarray(request.topicStart, request.topicEnd));
        const payload = reader.bytes.slice(request.payloadStart, request.payloadEnd);
        const argument = request.kind === "PUT" ? "" : text(payload);
        const words = [request.kind, topic, argument].filter((word) => word !== "");
        const isEmpty = text(reader.bytes.subarray(reader.start, reader.end)).trim() === "";
        const isCheck = isEmpty || request.kind === "PING";
        if (request.kind === "PING") this.pings++;
        else if (!isEmpty) this.requests.push(words.join(" "));
        if (this.behaviour === "goodbye") {
          writer.error("a frame is too long: closing the connection");
          return await connection.write(writer.bytes);
        }
        this.#handle(request, { isCheck, topic, payload, writer });
        if (this.behaviour === "close" && !isCheck) return;
      }
      this.requestsInOneRead = Math.max(this.requestsInOneRead, requests);
      if (writer.lengthBytes > 0) await connection.write(writer.bytes);
    }
  }

  /**
   * Serves one HTTP request. The connection can't be reused, because the request body is not read.
   */
  async #respondHttp(connection: Connection, head: Uint8Array): Promise<void> {
    const [, request] = /^(\w+ [^ ?]+)/.exec(text(head))!;
    const isProbe = request === "GET /live";
    if (!isProbe) this.requests.push(request!);
    if (this.behaviour === "hung") {
      await connection.read(new Uint8Array(1));
      return;
    }
    const response = isProbe
      ? "HTTP/1.1 200 OK\r\n\r\nlive\n"
      : this.httpResponse(request!, text(head));
    if (response === null) {
      await connection.read(new Uint8Array(1));
      return;
    }
    const closing = response.replace("\r\n", "\r\nConnection: close\r\n");
    await connection.write(new TextEncoder().encode(closing));
  }

  #handle(
    request: Request,
    parts: { isCheck: boolean; topic: string; payload: Uint8Array; writer: ResponseWriter },
  ): void {
    if (this.behaviour === "hung") return;
    if (parts.isCheck && !FAILS_CHECKS.has(this.behaviour)) return parts.writer.ok();
    if (this.behaviour === "refuse") return parts.writer.error("no room for another connection");
    if (this.behaviour === "unable") {
      return parts.writer.error("unavailable: this node is starting");
    }
    const isAnswering = this.behaviour === "answer";
    this.#do(request, { ...parts, writer: isAnswering ? parts.writer : new ResponseWriter() });
    if (this.behaviour === "doubt") parts.writer.error("outcome unknown: node 2 did not answer");
    if (this.behaviour === "garbage") parts.writer.addTextFrame("HTTP/1.1 400 Bad Request");
  }

  #do(
    request: Request,
    { topic: name, payload, writer }: {
      topic: string;
      payload: Uint8Array;
      writer: ResponseWriter;
    },
  ): void {
    if (request.kind === "error") return writer.error(request.error);
    if (request.kind === "METRICS") return writer.json(JSON.stringify(this.metrics));
    if (request.kind === "REGISTER" && !this.topics.has(name)) {
      this.topics.set(name, { messages: [], cursor: 0 });
    }
    if (request.kind === "REGISTER" || request.kind === "AUTH") return writer.ok();
    const topic = this.topics.get(name);
    if (topic === undefined) return writer.error(`unknown topic ${name}: register it first`);
    if (request.kind === "STATE") {
      return writer.json(JSON.stringify({ current_segment: 1, leader_node: 1, first_offset: 0 }));
    }
    if (request.kind === "PUT") {
      topic.messages.push(payload);
      return writer.ok();
    }
    const message = topic.messages[topic.cursor];
    if (message === undefined) return writer.empty();
    topic.cursor++;
    writer.okPayload(message);
  }
}

function text(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

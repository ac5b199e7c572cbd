/**
 * A fake node for tests of the client. It keeps topics in memory, uses the real codec, works on any network, and can misbehave
 * in the ways that a client must handle.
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
import {
  addPackedMessage,
  ANY_TOPIC,
  FORGET,
  FrameReader,
  type MessageContent,
  NO_TIMESTAMP,
  parseRequest,
  readHeartbeat,
  readMove,
  Request,
  ResponseWriter,
  unpackEntries,
  unpackMessage,
} from "../../../client/wire/mod.ts";
import { FrameWriter } from "../../../client/wire/frame_writer.ts";

/** How the node treats requests. */
export type FakeBehaviour =
  | "answer"
  /** Executes requests, but sends no answer, except to `PING` and empty requests. */
  | "silent"
  /** Does nothing at all, like a stopped process. */
  | "hung"
  /** Executes a request, and closes the connection instead of answering. */
  | "close"
  /** Executes requests, and answers with something that is not the protocol. */
  | "garbage"
  /** Refuses a request and closes the connection. Later requests have no effect. */
  | "goodbye"
  /** Speaks TLS, so it can't read the client's requests. */
  | "tls"
  /** Answers `ERR` and does nothing. */
  | "refuse"
  /** Knows messages by their values only, like a node of the version before. The texts are that version's. */
  | "old"
  /** Answers `unavailable` and does nothing. */
  | "unable"
  /** Executes requests, and answers `outcome unknown`. */
  | "doubt"
  /** Returns existing entries, but doesn't know a topic's end, like a node without a majority. */
  | "alone";

/** Behaviours that also apply to `PING` and empty requests. */
const FAILS_CHECKS: ReadonlySet<FakeBehaviour> = new Set(["garbage", "refuse"]);

/** A fatal TLS alert: unexpected message. */
const TLS_ALERT = Uint8Array.of(21, 3, 3, 0, 2, 2, 10);

/** Each entry counts so many bytes against the limit of a fetch. */
const FAKE_ENTRY_BYTES = 8;

interface FakeTopic {
  id?: string;
  /** The values. */
  messages: Uint8Array[];
  /** Messages that have more than a value, by offset. */
  whole?: Map<number, MessageContent>;
  /** Number of partitions, if there are several. This is partition 0, and the others are topics of their own: `logs/1`. */
  partitions?: number;
  /** Offset of the shared cursor. */
  cursor: number;
  /** Offset of the first message that was not trimmed. */
  first?: number;
  /** Offsets of the named cursors. */
  cursors?: Map<string, number>;
}

/** A fake node, which serves until `stop()`. */
export class FakeNode {
  behaviour: FakeBehaviour = "answer";
  /** The answer to `METRICS`. */
  metrics: Record<string, unknown> = { id: 1, state: "Leader" };
  readonly topics = new Map<string, FakeTopic>();
  /** Answers HTTP. A request is `GET /v1/nodes`, without its query. */
  httpResponse: (request: string) => string = () => "HTTP/1.1 404 Not Found\r\n\r\n{}";
  /** All requests except `PING`, `GET /live` and empty ones, as `COMMAND topic argument`, without the payload of a `PUT`. */
  readonly requests: string[] = [];
  pings = 0;
  /** Largest number of requests that one read returned. */
  requestsInOneRead = 0;
  #ids = 0;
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

  /** Returns the messages of a topic as text. */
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
      if (isHttpRequest(reader.bytes)) return await this.#answerHttp(connection, reader.bytes);
      const writer = new ResponseWriter();
      let requests = 0;
      while (reader.next() === "frame") {
        requests++;
        parseRequest(reader.bytes, reader.start, reader.end, request);
        const topic = text(reader.bytes.subarray(request.topicStart, request.topicEnd));
        const payload = reader.bytes.slice(request.payloadStart, request.payloadEnd);
        const isBytes = request.kind === "PUT" || request.kind === "APPEND";
        const argument = isBytes
          ? ""
          : request.kind === "FETCH"
          ? `${request.offset} wait=${request.waitMs}`
          : text(payload);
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

  /** It doesn't read the body, so the connection serves one request. */
  async #answerHttp(connection: Connection, head: Uint8Array): Promise<void> {
    const [, request] = /^(\w+ [^ ?]+)/.exec(text(head))!;
    const isProbe = request === "GET /live";
    if (!isProbe) this.requests.push(request!);
    if (this.behaviour === "hung") return void await connection.read(new Uint8Array(1));
    const response = isProbe ? "HTTP/1.1 200 OK\r\n\r\nlive\n" : this.httpResponse(request!);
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
    if (this.behaviour === "old" && request.hasMeta) {
      return parts.writer.error(
        request.kind === "APPEND"
          ? "APPEND needs a number of entries, one space and the packed entries after the topic"
          : 'FETCH does not understand "meta" and its value: after the offset it takes count=N, bytes=N ' +
            "(both from 1) and wait=MS, and at the end topic_id=ID",
      );
    }
    const isAnswering = this.behaviour === "old" || this.behaviour === "answer" ||
      this.behaviour === "alone";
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
    if (request.kind === "REGISTER") {
      if (this.topics.has(name)) return writer.ok();
      const partitions = Number(/partitions=(\d+)/.exec(text(payload))?.[1] ?? 1);
      const id = fakeTopicId(++this.#ids);
      for (let i = 0; i < partitions; i++) {
        this.topics.set(i === 0 ? name : `${name}/${i}`, { id, messages: [], cursor: 0 });
      }
      if (partitions > 1) this.topics.get(name)!.partitions = partitions;
      return writer.ok();
    }
    if (request.kind === "HEARTBEAT") {
      const member = readHeartbeat(text(payload));
      if (typeof member === "string") return writer.error(member);
      // There is one member.
      const partitions = member.topics.flatMap((topic) => {
        const known = this.topics.get(topic);
        return Array.from(
          { length: known === undefined ? 0 : known.partitions ?? 1 },
          (_, i) => `${topic}/${i}`,
        );
      });
      return writer.json(JSON.stringify({ epoch: 1, heartbeat_ms: 100, partitions }));
    }
    if (request.kind === "AUTH") return writer.ok();
    const found = this.topics.get(name.replace(/\/0$/, ""));
    const partitions = found?.partitions === undefined || name.endsWith("/0")
      ? []
      : Array.from({ length: found.partitions }, (_, i) =>
        this.topics.get(i ? `${name}/${i}` : name)!);
    if (partitions.length > 1) {
      const isKnown = answerForAll(partitions, { request, argument: text(payload), writer });
      if (isKnown) return;
    }
    const number = partitions.length > 1 ? partitionFor(request, payload, partitions) : 0;
    const topic = partitions[number] ?? found;
    if (topic === undefined) return writer.error(`unknown topic ${name}: register it first`);
    if (request.kind === "STATE") {
      const state = { current_segment: 1, leader_node: 1, first_offset: topic.first ?? 0 };
      return writer.json(JSON.stringify(state));
    }
    if (request.kind === "PUT") {
      topic.messages.push(payload);
      return writer.ok();
    }
    if (request.kind === "APPEND") {
      const first = topic.messages.length;
      for (const entry of unpackEntries(payload, request.count)) {
        const message = request.hasMeta ? unpackMessage(entry) : null;
        if (message !== null) (topic.whole ??= new Map()).set(topic.messages.length, message);
        topic.messages.push(message === null ? entry : message.value ?? new Uint8Array(0));
      }
      const partition = Number(/\/(\d+)$/.exec(name)?.[1] ?? number);
      return writer.okText(request.hasMeta ? `${first} ${partition}` : `${first}`);
    }
    const { first = 0, messages: { length: next } } = topic;
    const isAtEnd = request.kind === "OFFSETS" ||
      (request.kind === "FETCH" && request.offset === next);
    const id = topic.id ??= fakeTopicId(++this.#ids);
    const { topicId: said } = request;
    if (said !== null && said !== ANY_TOPIC && said !== id) {
      return writer.error(
        `offset out of range: topic re-created: ${name} was deleted and created again`,
      );
    }
    const word = said === null ? "" : ` ${id}`;
    if (this.behaviour === "alone" && isAtEnd) return writer.error("unavailable: no majority");
    if (request.kind === "OFFSETS") return writer.okText(`${first} ${next}${word}`);
    if (request.kind === "CURSOR" || request.kind === "MOVE") {
      return answerCursor(topic, { kind: request.kind, argument: text(payload), writer, word });
    }
    if (request.kind === "FETCH") {
      const { offset, count } = request;
      if (offset < first || offset > next) {
        return writer.error(`offset out of range: ${offset}, there are ${first} to ${next}`);
      }
      // A fetch doesn't wait: tests add messages first.
      if (offset === next && said === null) return writer.empty();
      const fitting = Math.max(1, Math.min(count, Math.floor(request.maxBytes / FAKE_ENTRY_BYTES)));
      const values = topic.messages.slice(offset, offset + fitting);
      const head = { firstOffset: offset, count: values.length, topicId: said && id };
      const entries = new FrameWriter();
      for (const [i, value] of values.entries()) {
        if (request.hasMeta) addPackedMessage(entries, wholeMessage(topic, offset + i));
        else entries.addFrame(value);
      }
      return writer.okEntries(head, entries.bytes);
    }
    const message = topic.messages[topic.cursor];
    if (message === undefined) return writer.empty();
    topic.cursor++;
    writer.okPayload(message);
  }
}

function answerCursor(
  topic: FakeTopic,
  { kind, argument, writer, word }: {
    kind: "CURSOR" | "MOVE";
    argument: string;
    writer: ResponseWriter;
    word: string;
  },
): void {
  const cursors = topic.cursors ??= new Map();
  if (kind === "CURSOR") {
    if (argument === "") {
      return writer.json(JSON.stringify({ cursors: Object.fromEntries(cursors) }));
    }
    const offset = cursors.get(argument);
    if (offset === undefined) return writer.empty();
    const place = Math.max(offset, topic.first ?? 0);
    return writer.okText(word === "" ? `${place}` : `${place} ${offset}${word}`);
  }
  const move = readMove(argument);
  if (typeof move === "string") return writer.error(move);
  if (move.offset === null) cursors.delete(move.cursor);
  else cursors.set(move.cursor, move.offset);
  writer.ok();
}

function fakeTopicId(number: number): string {
  return `00000000-0000-5000-8000-${String(number).padStart(12, "0")}`;
}

function wholeMessage({ messages, whole }: FakeTopic, offset: number): MessageContent {
  const value = messages[offset]!;
  return whole?.get(offset) ?? { timestampMs: NO_TIMESTAMP, key: null, value, headers: [] };
}

/** Answers a request about all partitions. Returns false if the request is about one of them, which the node chooses. */
function answerForAll(
  partitions: readonly FakeTopic[],
  { request, argument, writer }: { request: Request; argument: string; writer: ResponseWriter },
): boolean {
  const json = (answer: unknown) => writer.json(JSON.stringify(answer));
  if (request.kind === "MOVE" && argument.endsWith(FORGET)) {
    for (const { cursors } of partitions) cursors?.delete(argument.split(" ")[0]!);
    writer.ok();
    return true;
  }
  switch (request.kind) {
    case "OFFSETS":
      json({
        topic_id: partitions[0]!.id,
        partitions: partitions.map(({ first = 0, messages }) => ({ first, next: messages.length })),
      });
      return true;
    case "CURSOR":
      json({ partitions: partitions.map(({ cursors }) => cursors?.get(argument) ?? null) });
      return true;
    case "STATE":
      json({ current_segment: 1, partitions: partitions.map((_, partition) => ({ partition })) });
      return true;
    case "MOVE":
    case "FETCH":
      writer.error("partition needed: the topic has several");
      return true;
    default:
      return false;
  }
}

/** Returns the number of the partition that a `PUT`, `APPEND` or `GET` uses. */
function partitionFor(request: Request, payload: Uint8Array, partitions: FakeTopic[]): number {
  if (request.kind === "GET") {
    return Math.max(0, partitions.findIndex(({ cursor, messages }) => cursor < messages.length));
  }
  if (request.kind !== "APPEND" || !request.hasMeta) return 0;
  const { key } = unpackMessage(unpackEntries(payload, request.count)[0]!);
  return (key?.at(-1) ?? 0) % partitions.length;
}

function text(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

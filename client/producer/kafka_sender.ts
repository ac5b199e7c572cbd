/**
 * Sends batches as pipelined Kafka Produce requests, to the addresses that the client was given.
 *
 * Each lane has one connection, which keeps the order of its batches. ⛔ A batch is never repeated
 * here, not even on another node: see `partition_producer.ts`.
 *
 * @module
 */

import { UNKNOWN_PREDECESSOR_ADVICE } from "../../wire/batch_header.ts";
import { ERROR_CODES } from "../../wire/kafka_error_codes.ts";
import type { WireWriter } from "../../wire/kafka_types.ts";
import { formatAddress } from "../../world/network.ts";
import { OutcomeUnknownError, RequestTimeoutError, UnavailableError } from "../common/errors.ts";
import { type HttpTransportOptions, isRetriable } from "../transport/http_transport.ts";
import { type KafkaApi, KafkaConnection } from "../transport/kafka_connection.ts";
import type { BatchAttempt } from "../common/message_types.ts";
import type { NodeSelector, NodeState } from "../transport/node_selector.ts";
import { errorFrom } from "../transport/response_values.ts";

/** The first version with error messages. */
const PRODUCE: KafkaApi = { key: 0, version: 8 };
const OLDEST_PRODUCE: KafkaApi = { key: 0, version: 3 };
const SASL_HANDSHAKE: KafkaApi = { key: 17, version: 1 };
const API_VERSIONS: KafkaApi = { key: 18, version: 0 };
const SASL_AUTHENTICATE: KafkaApi = { key: 36, version: 0 };

/** The code and the message prefix that HTTP has for each of Kafka's errors. */
const HTTP_ERRORS: Readonly<Record<number, { code: string; prefix?: string }>> = {
  [ERROR_CODES.UNKNOWN_SERVER_ERROR]: { code: "internal", prefix: "outcome unknown: " },
  [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION]: { code: "unknownTopic" },
  [ERROR_CODES.REQUEST_TIMED_OUT]: { code: "outcomeUnknown" },
  [ERROR_CODES.MESSAGE_TOO_LARGE]: { code: "tooLarge", prefix: "too large: " },
  [ERROR_CODES.TOPIC_AUTHORIZATION_FAILED]: { code: "forbidden", prefix: "forbidden: " },
  [ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED]: { code: "forbidden", prefix: "forbidden: " },
  [ERROR_CODES.POLICY_VIOLATION]: { code: "limitExceeded" },
  [ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER]: { code: "outOfOrderSequence" },
  [ERROR_CODES.INVALID_PRODUCER_EPOCH]: { code: "producerFenced" },
  [ERROR_CODES.KAFKA_STORAGE_ERROR]: { code: "diskFull" },
  [ERROR_CODES.INVALID_RECORD]: { code: "invalidRecord" },
  [ERROR_CODES.INVALID_TIMESTAMP]: { code: "invalidRecord" },
  [ERROR_CODES.SASL_AUTHENTICATION_FAILED]: { code: "unauthenticated" },
};

interface Link {
  readonly node: NodeState;
  readonly connection: KafkaConnection;
}

/** Owns a client's connections with Kafka's protocol. `BatchSender` calls it. */
export class KafkaSender {
  /** Once it is false, all batches of the client take HTTP. */
  isAllowed: boolean;
  readonly #nodes: NodeSelector;
  readonly #options: HttpTransportOptions;
  /** By lane. */
  readonly #links: Map<string, Promise<Link>> = new Map();
  readonly #loggingIn: Set<KafkaConnection> = new Set();
  /** Whether any address has ever responded with Kafka's protocol. */
  #isProven = false;
  #disconnects = 0;

  constructor(nodes: NodeSelector, options: HttpTransportOptions) {
    const { password, tokens, user } = options;
    this.#nodes = nodes;
    this.#options = options;
    // A token can expire, and Kafka's protocol has no login with the cluster password.
    const canLogIn = tokens === null && (password === undefined || Boolean(user));
    this.isAllowed = canLogIn && nodes.candidates()[0]!.url === null;
  }

  /** Resolves to the batch's base offset. Throws as `HttpTransport.send` does. */
  async send({ bytes, lane, partition, topic }: BatchAttempt): Promise<number> {
    const { connection, node } = await this.#linkOf(lane);
    const response = await connection.request(PRODUCE, (writer) => {
      this.#writeProduceHead(writer, 1);
      writer.string(topic);
      writer.int32(1);
      writer.int32(partition);
      writer.int32(bytes.length);
      writer.raw(bytes);
    });
    if (response === null) {
      this.#nodes.onFailure(node);
      const text = `${formatAddress(node.address)} did not respond.`;
      throw new OutcomeUnknownError(`${text} The batch for ${topic} may or may not be stored.`);
    }
    response.raw(4 + 2 + topic.length + 4 + 4); // one topic with one partition
    const errorCode = response.int16();
    const offset = response.int64();
    response.raw(8 + 8); // the append time and the log start offset
    for (let left = response.int32(); left > 0; left--) {
      response.int32(); // the index of an invalid record, and its error
      response.nullableString();
    }
    const message = response.nullableString() ?? "";
    connection.onThrottled(response.int32());
    if (errorCode === ERROR_CODES.NONE) return offset;
    const error = errorOf(errorCode, message);
    // Only the node that has rejected the batch of a forgotten producer accepts its retry.
    if (isRetriable(error) && !message.endsWith(UNKNOWN_PREDECESSOR_ADVICE)) {
      this.#nodes.onFailure(node);
      connection.drain(); // A load balancer may choose another node for the next connection.
    }
    throw error;
  }

  /** Closes the connections. The batches in flight then have an unknown outcome. */
  disconnect(): void {
    for (const link of this.#links.values()) {
      link.then(({ connection }) => connection.close(), () => {});
    }
    this.#links.clear();
    this.#disconnects++;
    for (const connection of this.#loggingIn) connection.close();
  }

  async #linkOf(lane: string): Promise<Link> {
    const current = this.#links.get(lane) ?? this.#open(lane);
    const link = await current;
    if (link.connection.isUsable(this.#nodes.count > 1 ? link.node.failedMs : -Infinity)) {
      return link;
    }
    link.connection.drain();
    const next = this.#links.get(lane);
    return await (next === undefined || next === current ? this.#open(lane) : next);
  }

  #open(lane: string): Promise<Link> {
    const link = this.#connectToAny();
    this.#links.set(lane, link);
    link.catch(() => this.#links.delete(lane));
    return link;
  }

  async #connectToAny(): Promise<Link> {
    const { clientId = "walrus-client", clock, connectTimeoutMs, network } = this.#options;
    const { timeoutMs } = this.#options;
    const candidates = this.#nodes.candidates();
    const disconnects = this.#disconnects;
    const failures: string[] = [];
    let hasProxy = false;
    for (const node of candidates) {
      const address = await this.#nodes.locate(node);
      const socket = await network.connect(address, { timeoutMs: connectTimeoutMs })
        .catch((error: Error) => error);
      let failure = socket instanceof Error ? socket.message : null;
      if (!(socket instanceof Error)) {
        // Skip a hung node quickly. The last one gets more time, because the network may be slow.
        const isLast = node === candidates.at(-1);
        const loginMs = isLast ? timeoutMs : Math.min(connectTimeoutMs, timeoutMs);
        const connection = new KafkaConnection(socket, { clientId, clock, timeoutMs: loginMs });
        if (disconnects !== this.#disconnects) connection.close();
        failure = await this.#logIn(connection, node);
        if (failure === null) return { connection, node };
        hasProxy ||= connection.isHttp;
      }
      if (disconnects !== this.#disconnects) throw new UnavailableError("The client is closed.");
      failures.push(failure!);
      this.#nodes.onFailure(node);
    }
    const text = `The batch was not sent: ${failures.join(" ")}`;
    // Silence is no sign of a proxy, because a stalled node is silent too.
    if (this.#isProven || !hasProxy) throw new RequestTimeoutError(text);
    this.isAllowed = false;
    throw new UnavailableError(text);
  }

  /** Returns the reason if the node is unavailable. @throws {ServerError} for a wrong login. */
  async #logIn(connection: KafkaConnection, node: NodeState): Promise<string | null> {
    const { password, timeoutMs, user } = this.#options;
    let last = connection.request(API_VERSIONS);
    if (password !== undefined) {
      const login = Buffer.from(`\0${user}\0${password}`);
      connection.request(SASL_HANDSHAKE, (writer) => writer.string("PLAIN"));
      last = connection.request(SASL_AUTHENTICATE, (writer) => {
        writer.int32(login.length);
        writer.raw(login);
      });
    }
    this.#loggingIn.add(connection);
    const response = await last;
    this.#loggingIn.delete(connection);
    const address = formatAddress(node.address);
    if (response === null) return `${address} did not respond. For an HTTP proxy, pass its URL.`;
    this.#isProven = true;
    connection.options.timeoutMs = timeoutMs;
    const errorCode = response.int16();
    if (errorCode === ERROR_CODES.NONE) {
      // The node delays the first request after a login until the user's quota covers it, and
      // doesn't report that delay. A large batch would time out, so an empty request goes first.
      void connection.request(OLDEST_PRODUCE, (writer) => this.#writeProduceHead(writer, 0));
      return null;
    }
    connection.close();
    const reason = response.nullableString() ?? `The login failed with error ${errorCode}.`;
    if (errorCode === ERROR_CODES.SASL_AUTHENTICATION_FAILED) throw errorOf(errorCode, reason);
    return reason;
  }

  #writeProduceHead(writer: WireWriter, topicCount: number): void {
    writer.string(null); // the transactional id
    writer.int16(-1); // acks=all
    writer.int32(this.#options.timeoutMs);
    writer.int32(topicCount);
  }
}

/** Returns the error that the same rejection causes over HTTP. */
function errorOf(errorCode: number, message: string): Error {
  if (errorCode === ERROR_CODES.NOT_LEADER_OR_FOLLOWER) return new UnavailableError(message);
  const { code, prefix = "" } = HTTP_ERRORS[errorCode] ?? { code: "conflict" };
  const text = message.startsWith(prefix) ? message : prefix + message;
  return Object.assign(errorFrom(text), { code });
}

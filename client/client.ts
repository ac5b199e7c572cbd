/**
 * The client of a Walrus cluster.
 *
 * @module
 */

import { RealClock } from "../world/real/clock.ts";
import { RealRandom } from "../world/real/random.ts";
import { type Clock, sleep } from "../world/clock.ts";
import type { Address } from "../world/network.ts";
import {
  type CursorList,
  type NodeMetrics,
  settingsText,
  type TopicSettings,
  type TopicState,
} from "./report_types.ts";
import {
  errorFrom,
  ofPayload,
  readJson,
  readMessage,
  readOk,
  type ResponseReader,
  wrongAnswerError,
} from "./response_values.ts";
import {
  type ClientOptions,
  type FetchOptions,
  networkOf,
  parseAddresses,
  refusalOfFetch,
} from "./client_options.ts";
import type { AddedPartitionsParts } from "./added_partitions.ts";
import { ConsumerGroup, type HeartbeatAnswer } from "./consumer_group.ts";
import { Dispatcher } from "./dispatcher.ts";
import { ClientClosedError, ConnectError, InvalidRequestError } from "./errors.ts";
import { type HttpOptions, type HttpRequest, HttpTransport } from "./http_transport.ts";
import { LongPollConnections } from "./long_poll_connections.ts";
import {
  type Bytes,
  bytesOf,
  contentOf,
  isNewMessage,
  type Message,
  type MessagePlace,
  type NewMessage,
  partitionOf,
  refusalOfMessage,
} from "./message.ts";
import { NamedCursor } from "./named_cursor.ts";
import { NodeSelector } from "./node_selector.ts";
import {
  type Fetched,
  OffsetRequests,
  ofOnePartition,
  type PartitionOffsets,
  readMessagePlace,
  type TopicOffsets,
} from "./offset_requests.ts";
import { Queue } from "./queue.ts";
import type { QueueOptions } from "./queue_options.ts";
import { RunningWorkers } from "./running_workers.ts";
import { tailPartitions } from "./partition_tails.ts";
import { tailEntries, type TailOptions } from "./tail.ts";
import { runTransaction, type Transaction, type TransactionOptions } from "./transaction.ts";
import { VerifiedNetwork } from "./verified_network.ts";
import {
  APPEND_ENTRIES_MAX,
  type Command,
  COMMANDS,
  FETCH_WAIT_MS_MAX,
  heartbeatText,
  isTopicName,
  MAX_FRAME_BYTES_DEFAULT,
  packedMessageBytes,
  type RequestWriter,
  splitPartition,
  TOPIC_NAME_RULE,
} from "./wire/mod.ts";

const TIMEOUT_MS_DEFAULT = 10_000;
const CONNECT_TIMEOUT_MS_DEFAULT = 2_000;
const IN_FLIGHT_MAX_DEFAULT = 1024;
const WAITING_MAX_DEFAULT = 65_536;
/** Longer time limits count as this one, 11 days. The runtime ends a timer of more than 2^31 ms at once. */
const TIMEOUT_MS_MAX = 1_000_000_000;
/** Spaces between the words of a request. */
const SPACES_BYTES_MAX = 2;

/**
 * A client of a Walrus cluster. It is connected to one node, and changes to another one when that fails. Any node accepts
 * any request. You needn't await a call before the next one: requests are sent in the order of the calls.
 *
 * **No request takes effect twice.** If the answer to a `put`, `appendBatch`, `get` or a cursor's `move` is lost, the call rejects with {@link OutcomeUnknownError}: the request may have taken effect or not.
 * The client doesn't retry it. It does retry `register`, `fetch`, `state` and all others, where a repetition does no harm.
 *
 * Messages that one client appends to one topic keep their order while the connection lasts. After an
 * `OutcomeUnknownError`, check what the topic contains before you append the message again.
 *
 * **Partitions.** A topic has one partition, unless it was registered with more. Then messages with the same key are in the
 * same partition and in order, and messages without a key go to one partition for each connection. Where a topic's name is
 * needed, `logs/3` is partition 3 of `logs`, except for `register`. Offsets are places in one partition, so
 * `fetch`, `offsets`, `cursors` and the moves of a cursor reject with {@link PartitionNeededError} if the topic has several and
 * the name has no number. `get`, `tail` and a cursor's `each` read them all.
 *
 * Besides the errors that it lists, every call can reject with one of these. Then it is safe to send the request again:
 *
 * - {@link ServerError}: the node refused the request.
 * - {@link RequestTimeoutError}: no node answered in time.
 * - {@link InvalidRequestError}: the arguments are wrong.
 * - {@link TooManyRequestsError}: too many requests are waiting.
 * - {@link ClientClosedError}: the client is closed.
 *
 * @example
 * ```ts
 * import { strictEqual } from "node:assert/strict";
 * import { WalrusClient } from "./mod.ts";
 * import { startFakeNode } from "../tests/helpers/client/mod.ts";
 *
 * // This example uses a fake node in the same process. For a real cluster, give the addresses of some nodes:
 * // WalrusClient.connect("127.0.0.1:9091,127.0.0.1:9092")
 * await using node = await startFakeNode();
 *
 * const client = await WalrusClient.connect(node.address);
 * await client.register("logs");
 * await Promise.all([client.put("logs", "first"), client.put("logs", "second")]);
 * const message = await client.get("logs"); // a Uint8Array, or null when there is nothing to read
 * strictEqual(new TextDecoder().decode(message!), "first");
 * await client.close();
 * ```
 */
export class WalrusClient {
  readonly #dispatcher: Dispatcher;
  /** ⛔ Heartbeats have their own connection: a quota may delay the other one for longer than a session lasts. */
  readonly #heartbeats: Dispatcher;
  readonly #http: HttpTransport;
  readonly #longPolls: LongPollConnections;
  readonly #offsets = new OffsetRequests();
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #maxFrameBytes: number;
  #closing: Promise<void> | null = null;
  /** New requests are refused. */
  #isClosed = false;
  readonly #closed = new AbortController();
  readonly #workers = new RunningWorkers();
  readonly #tails = { count: 0 };

  private constructor(addresses: readonly Address[], options: ClientOptions) {
    this.#clock = options.clock ?? new RealClock();
    this.#timeoutMs = Math.min(options.timeoutMs ?? TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX);
    const connectTimeoutMs = Math.min(
      options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS_DEFAULT,
      TIMEOUT_MS_MAX,
    );
    this.#maxFrameBytes = options.maxFrameBytes ?? MAX_FRAME_BYTES_DEFAULT;
    const nodes = new NodeSelector(addresses, this.#clock);
    const login = { user: options.user, password: options.password };
    const common = { clock: this.#clock, connectTimeoutMs, timeoutMs: this.#timeoutMs };
    const network = networkOf(options);
    this.#http = new HttpTransport(nodes, { ...common, ...login, network });
    const knowsOthers = addresses.length > 1;
    const verified = new VerifiedNetwork(network, { ...login, clock: this.#clock, knowsOthers });
    const makeDispatcher = () =>
      new Dispatcher(nodes, {
        ...common,
        maxInFlight: options.maxInFlight ?? IN_FLIGHT_MAX_DEFAULT,
        maxWaiting: options.maxWaiting ?? WAITING_MAX_DEFAULT,
        network: verified,
      });
    this.#dispatcher = makeDispatcher();
    this.#heartbeats = makeDispatcher();
    this.#longPolls = new LongPollConnections(makeDispatcher, this.#clock);
  }

  /**
   * Connects to a cluster: to the first address that answers.
   *
   * @param addresses Client addresses of nodes: `HOST:PORT`, several separated by commas, or a list. With more than one,
   * the client can change to another node when one fails.
   * @param options Time limits, password, TLS and more. All have defaults.
   * @throws {ConnectError} if no address can be connected to. The message gives the reason for each.
   * @throws {InvalidRequestError} if an address is malformed.
   */
  static async connect(
    addresses: string | readonly Address[],
    options: ClientOptions = {},
  ): Promise<WalrusClient> {
    const list = typeof addresses === "string" ? parseAddresses(addresses) : addresses;
    if (list.length === 0) {
      throw new InvalidRequestError("There is no address: give at least one HOST:PORT.");
    }
    const client = new WalrusClient(list, options);
    const failures = await client.#dispatcher.connectOnce();
    if (failures !== null) throw new ConnectError(failures);
    return client;
  }

  /** Address of the node that the client is connected to; `null` while there is no connection. */
  get address(): string | null {
    return this.#dispatcher.address;
  }

  /** Number of requests that have no answer yet. */
  get outstanding(): number {
    return this.#dispatcher.outstanding;
  }

  /**
   * Creates a topic if it doesn't exist. When this resolves, the topic exists with these settings.
   *
   * If the answer is lost, the client sends the request again. If another client deletes the topic or changes its retention
   * at that moment, this request may undo that.
   *
   * @param topic 1 to 255 letters, digits, `.`, `_` and `-`.
   * @param settings Replication factor, durability and retention. Default: those of the nodes. The retention of an existing
   * topic is changed to these values; the other settings must be the same.
   * @throws {ServerError} if the topic exists with another replication factor or durability.
   */
  register(topic: string, settings: TopicSettings = {}): Promise<void> {
    return this.#request("REGISTER", topic, { argument: settingsText(settings), read: readOk });
  }

  /**
   * Appends a message. Resolves when it is committed: durable on a majority of the replicas.
   *
   * @param message Its value: bytes, or text, which is sent as UTF-8. Or a {@link NewMessage}, which can also have a key,
   * headers and a timestamp. Don't change the bytes until this resolves.
   * @throws {UnknownTopicError} if the topic doesn't exist.
   * @throws {OutcomeUnknownError} if the answer was lost: the topic may have the message or not.
   * @throws {InvalidRequestError} if the message is too long, or the text is not well-formed UTF-16.
   *
   * @example
   * ```ts
   * import { strictEqual } from "node:assert/strict";
   * import { WalrusClient } from "./mod.ts";
   * import { startFakeNode } from "../tests/helpers/client/mod.ts";
   *
   * await using node = await startFakeNode();
   * await using client = await WalrusClient.connect(node.address);
   * await client.register("orders", { partitions: 4 });
   * const headers = [{ name: "source", value: "web" }];
   * await client.put("orders", { key: "customer 17", value: "3 apples", headers });
   *
   * for await (const { key, value } of client.tail("orders")) {
   *   strictEqual(new TextDecoder().decode(key!), "customer 17");
   *   strictEqual(new TextDecoder().decode(value!), "3 apples");
   *   break;
   * }
   * ```
   */
  async put(topic: string, message: Bytes | NewMessage): Promise<void> {
    if (isNewMessage(message)) {
      await this.appendBatch(topic, [message]);
      return;
    }
    const refusal = refusalOfMessage(message);
    if (refusal !== null) return Promise.reject(refusal);
    const bytes = bytesOf(message);
    return this.#request("PUT", topic, {
      bodyBytes: bytes.length,
      write: (writer) => writer.addPut(topic, bytes),
      read: readOk,
    });
  }

  /**
   * Appends several messages together: all or none, with no other message between them. Resolves when they are committed.
   *
   * @param messages 1 to 100,000 messages, together no longer than `maxFrameBytes`. Don't change them until this resolves.
   * @returns The place of the first message. The others follow it.
   * @throws {ServerError} if the messages have keys that belong to different partitions.
   * @throws {UnknownTopicError} if the topic doesn't exist.
   * @throws {OutcomeUnknownError} if the answer was lost: the topic may have all of the messages or none.
   */
  appendBatch(topic: string, messages: readonly (Bytes | NewMessage)[]): Promise<MessagePlace> {
    for (const message of messages) {
      const refusal = refusalOfMessage(message);
      if (refusal !== null) return Promise.reject(refusal);
    }
    const { length } = messages;
    if (length < 1 || length > APPEND_ENTRIES_MAX) {
      return Promise.reject(
        new InvalidRequestError(`A batch has 1 to ${APPEND_ENTRIES_MAX} messages, not ${length}.`),
      );
    }
    const contents = messages.map(contentOf);
    const bodyBytes = contents.reduce((sum, content) => sum + packedMessageBytes(content), 0);
    return this.#request("APPEND", topic, {
      bodyBytes,
      write: (writer) => writer.addAppendMeta(topic, contents),
      read: ofPayload(readMessagePlace),
    });
  }

  /**
   * Reads messages from an offset on. It moves no cursor. If the topic has no message at this offset yet, it waits up to
   * `waitMs`, and returns no messages if none comes. It may return fewer messages than the topic has: continue at
   * `nextOffset`, or use {@link WalrusClient.tail}.
   *
   * @param offset Offset of the first message to read, counted from 0.
   * @param options Limits, and how long to wait. Default: up to 1 MiB of messages, without waiting.
   * @throws {UnknownTopicError} if the topic doesn't exist.
   * @throws {OffsetOutOfRangeError} if the offset is past the topic's end, or its message was trimmed.
   * @throws {TopicRecreatedError} if the offset belongs to an earlier topic of this name, which was deleted.
   *
   * @example
   * ```ts
   * import { strictEqual } from "node:assert/strict";
   * import { WalrusClient } from "./mod.ts";
   * import { startFakeNode } from "../tests/helpers/client/mod.ts";
   *
   * await using node = await startFakeNode();
   * await using client = await WalrusClient.connect(node.address);
   * await client.register("logs");
   * const { offset } = await client.appendBatch("logs", ["first", "second", "third"]);
   * strictEqual(offset, 0);
   *
   * const { messages, nextOffset } = await client.fetch("logs", 1, { maxEntries: 10 });
   * strictEqual(new TextDecoder().decode(messages[0]!.value!), "second");
   * strictEqual(nextOffset, 3);
   * ```
   */
  fetch(topic: string, offset: number, options: FetchOptions = {}): Promise<Fetched> {
    const refusal = refusalOfFetch(offset, options);
    if (refusal !== null) return Promise.reject(refusal);
    const waitMs = Math.min(options.waitMs ?? 0, FETCH_WAIT_MS_MAX);
    const waitEndMs = this.#clock.nowMs() + waitMs;
    const topicId = this.#offsets.idOf(topic, offset, options.topicId);
    const limits = { ...options, hasMeta: true, topicId };
    const request: RequestOptions<Fetched> = {
      // If it is sent again to another node, it waits there only for the rest of the time, to end before its deadline.
      write: (writer) => {
        const leftMs = Math.max(0, Math.ceil(waitEndMs - this.#clock.nowMs()));
        writer.addFetch(topic, offset, waitMs === 0 ? limits : { ...limits, waitMs: leftMs });
      },
      waitMs,
      read: this.#offsets.fetched(topic, topicId),
    };
    if (request.waitMs === 0) return this.#request("FETCH", topic, request);
    return this.#waitingRequest("FETCH", topic, { ...request, signal: options.signal ?? null });
  }

  /**
   * Returns which messages can be read: the offset of the first one, and the offset that the next one will get.
   *
   * @throws {UnknownTopicError} if the topic doesn't exist.
   */
  offsets(topic: string): Promise<TopicOffsets> {
    return this.#request("OFFSETS", topic, this.#offsets.offsets(topic));
  }

  /**
   * Returns which messages of each partition can be read.
   *
   * @throws {UnknownTopicError} if the topic doesn't exist.
   *
   * @example
   * ```ts
   * import { deepStrictEqual } from "node:assert/strict";
   * import { WalrusClient } from "./mod.ts";
   * import { startFakeNode } from "../tests/helpers/client/mod.ts";
   *
   * await using node = await startFakeNode();
   * await using client = await WalrusClient.connect(node.address);
   * await client.register("orders", { partitions: 3 });
   * await client.put("orders/1", "3 apples");
   * deepStrictEqual((await client.partitions("orders")).map(({ next }) => next), [0, 1, 0]);
   * ```
   */
  partitions(topic: string): Promise<PartitionOffsets[]> {
    return this.#request("OFFSETS", topic, this.#offsets.partitions(topic));
  }

  /**
   * Follows a topic: yields its messages from an offset on, each once and in order, and then new ones as they come. It ends
   * when you leave the loop, or when `options.signal` aborts. If a node fails, it goes on with another one. If no node can
   * serve, it keeps trying.
   *
   * @param options Where to begin (default: at the first message), and callbacks.
   * @throws {UnknownTopicError} if the topic doesn't exist, or was deleted.
   * @throws {OffsetOutOfRangeError} if `options.from` is past the topic's end, or if messages were trimmed before they were
   * read and there is no `options.onTrimmed`.
   * @throws {TopicRecreatedError} if the topic is deleted and created again. All messages so far were from the old topic.
   *
   * @example
   * ```ts
   * import { deepStrictEqual } from "node:assert/strict";
   * import { WalrusClient } from "./mod.ts";
   * import { startFakeNode } from "../tests/helpers/client/mod.ts";
   *
   * await using node = await startFakeNode();
   * await using client = await WalrusClient.connect(node.address);
   * await client.register("logs");
   * await client.appendBatch("logs", ["first", "second"]);
   *
   * const seen: string[] = [];
   * for await (const { offset, value } of client.tail("logs", { from: 0 })) {
   *   seen.push(`${offset} ${new TextDecoder().decode(value!)}`);
   *   if (seen.length === 2) break;
   * }
   * deepStrictEqual(seen, ["0 first", "1 second"]);
   * ```
   */
  tail(topic: string, options: TailOptions = {}): AsyncGenerator<Message, void, undefined> {
    return tailPartitions(
      {
        tail: (name, ownOptions) => this.#tailPartition(name, ownOptions),
        partitions: () => this.partitions(topic),
        ...this.#addedPartitions(topic),
      },
      topic,
      options,
    );
  }

  #addedPartitions(topic: string): AddedPartitionsParts {
    return {
      // Its offsets would tell this client the id of a topic that was created again.
      hasPartition: (number) => this.state(`${topic}/${number}`).then(() => true),
      pause: (delayMs, signal) => sleep(this.#clock, delayMs, signal),
      closed: this.#closed.signal,
    };
  }

  #tailPartition(
    name: string,
    options: TailOptions,
    { isBegun = false } = {},
  ): AsyncGenerator<Message, void, undefined> {
    return tailEntries({
      partition: partitionOf(name),
      isBegun,
      read: (offset, limits) => this.fetch(name, offset, limits),
      first: (id) => this.#request("OFFSETS", name, this.#offsets.offsets(name, id)),
      pause: (delayMs, signal) => sleep(this.#clock, delayMs, signal),
      tails: this.#tails,
      closed: this.#closed.signal,
    }, options);
  }

  /**
   * Takes the next message from the topic's shared cursor. All clients of the cluster share this cursor, so each message
   * goes to only one of them.
   *
   * @returns The message, or `null` if there is none now.
   * @throws {UnknownTopicError} if the topic doesn't exist.
   * @throws {OutcomeUnknownError} if the answer was lost: a message may have been taken, and lost with the answer.
   */
  get(topic: string): Promise<Uint8Array | null> {
    return this.#request("GET", topic, { read: readMessage });
  }

  /**
   * Returns a named cursor: a consumer's own position in the topic, which the cluster keeps. Only one reader may use it at
   * a time. Consumers that share the work use {@link get} instead.
   *
   * @param name 1 to 255 letters, digits, `.`, `_` and `-`.
   * @throws {InvalidRequestError} if the name is malformed.
   */
  cursor(topic: string, name: string): NamedCursor {
    return this.#cursor(topic, name, () => null);
  }

  /**
   * Returns a group of consumers that share the partitions of topics. Each message goes to one of them. So they can work
   * side by side if the topics have several partitions.
   *
   * @param name Its position in each partition is the named cursor of this name.
   * @param topics Names of topics. They may be created later.
   * @throws {InvalidRequestError} if a name is malformed.
   */
  group(name: string, topics: readonly string[]): ConsumerGroup {
    return new ConsumerGroup(name, topics, {
      newId: () => new RealRandom().uuid(),
      heartbeat: (group, member) =>
        // A member leaves behind its last commits.
        this.#requestOver(member.epoch < 0 ? this.#dispatcher : this.#heartbeats, {
          command: "HEARTBEAT",
          topic: "",
          argument: heartbeatText(group, member),
          read: readJson<HeartbeatAnswer>,
        }),
      cursor: (partition, group, member) => this.#cursor(partition, group, member),
      pause: (delayMs, signal) => sleep(this.#clock, delayMs, signal),
      closed: this.#closed.signal,
    });
  }

  /**
   * Calls `work`, and then commits what it has read and written: all messages and the group's new position, or nothing.
   * So **each message that is read has its effect exactly once**, whatever fails.
   *
   * If another program has moved the group meanwhile, nothing is written, and `work` is called again. So it should have no
   * other effects. Programs that work side by side should read different partitions. A lost answer is asked for again.
   *
   * Each commit has an `Idempotency-Key`, which takes memory in the cluster (spec/HTTP.md). So let it have many messages.
   *
   * @param work Reads and writes with its argument. If it throws, nothing is written.
   * @returns What `work` has returned.
   * @throws {PositionMovedError} if others came first ten times.
   * @throws {OutcomeUnknownError} if no node could say for half a minute whether it is committed. After a transaction
   * that has read, just go on: the next one begins at the right position.
   *
   * @example
   * ```ts ignore
   * await client.transaction(async (transaction) => {
   *   for (const { key, value } of await transaction.read("orders", { waitMs: 5000 })) {
   *     transaction.put("invoices", { key, value });
   *   }
   * }, { group: "billing" });
   * ```
   */
  transaction<T>(
    work: (transaction: Transaction) => T | Promise<T>,
    options: TransactionOptions = {},
  ): Promise<T> {
    return runTransaction(
      {
        newId: () => new RealRandom().uuid(),
        partitions: (topic) => this.partitions(topic),
        place: (name, group) => this.#request("CURSOR", name, this.#offsets.place(name, group)),
        fetch: (name, offset, limits) => this.fetch(name, offset, limits),
        commit: (body, { key }) =>
          this.http("POST /v1/transactions", body, { headers: { "idempotency-key": key } }),
        pause: (delayMs) => sleep(this.#clock, delayMs, this.#closed.signal).catch(() => {}),
      },
      work,
      options,
    );
  }

  /**
   * Returns the queue of this name on a topic. Each message goes to one of its workers, until one has finished it. The first
   * worker creates the queue, which begins at the oldest message.
   *
   * @throws {InvalidRequestError} if an option is out of range.
   * @example
   * ```ts ignore
   * for await (const job of client.queue("mails", "senders")) await send(job.value);
   * ```
   */
  queue(topic: string, name: string, options: QueueOptions = {}): Queue {
    return new Queue({ ...options, topic, name }, {
      transport: this.#http,
      http: (request, body) => this.http(request, body),
      workers: this.#workers,
      clock: this.#clock,
      timeoutMs: this.#timeoutMs,
    });
  }

  /** `by`: the member that moves the cursor; `null`: nobody's. */
  #cursor(
    topic: string,
    name: string,
    by: () => { member: string; epoch: number } | null,
  ): NamedCursor {
    const offsets = this.#offsets;
    return new NamedCursor(name, {
      partition: partitionOf(topic),
      split: async () => {
        const partitions = await this.partitions(topic);
        return partitions.map(({ partition }) => this.cursor(`${topic}/${partition}`, name));
      },
      inPartition: (number) => this.cursor(`${topic}/${number}`, name),
      ...this.#addedPartitions(topic),
      read: () => this.#request("CURSOR", topic, offsets.place(topic, name)),
      move: (to, id) =>
        this.#request("MOVE", topic, offsets.move(topic, { cursor: name, to, by: by() }, id)),
      first: (from) =>
        this.#request("OFFSETS", topic, offsets.offsets(topic, offsets.idOf(topic, from))),
      tail: (options) => this.#tailPartition(topic, options, { isBegun: true }),
    });
  }

  /** Returns the offsets of the topic's named cursors. @throws {UnknownTopicError} if the topic doesn't exist. */
  cursors(topic: string): Promise<CursorList> {
    return this.#request("CURSOR", topic, { read: ofOnePartition(topic, readJson<CursorList>) });
  }

  /**
   * Returns the topic's segments, with their leaders, replicas and counts.
   *
   * @throws {UnknownTopicError} if the topic doesn't exist.
   */
  state(topic: string): Promise<TopicState> {
    return this.#request("STATE", topic, { read: readJson<TopicState> });
  }

  /** Returns the metrics of the connected node. */
  metrics(): Promise<NodeMetrics> {
    return this.#request("METRICS", "", { read: readJson<NodeMetrics> });
  }

  /**
   * Sends a request of the HTTP API, with this client's login. It administers the cluster: topics, groups, users and nodes.
   * `spec/HTTP.md` lists all requests, and `/openapi.json` of a node has their types.
   *
   * @param body Sent as JSON, unless it is a `Uint8Array`.
   * @returns The JSON of the answer; `undefined` if it has none.
   * @throws {OutcomeUnknownError} if the answer was lost, unless the request only reads.
   *
   * @example
   * ```ts ignore
   * const { topics } = await client.http<{ topics: { name: string }[] }>("GET /v1/topics");
   * await client.http("DELETE /v1/topics/logs");
   * ```
   */
  http<T = unknown>(request: HttpRequest, body?: unknown, options: HttpOptions = {}): Promise<T> {
    if (this.#isClosed) {
      return Promise.reject(new ClientClosedError("The client is closed."));
    }
    return this.#http.send<T>(request, { ...options, body });
  }

  /**
   * Closes the client. It waits until all requests have an answer or have timed out, then closes the connection. New requests
   * are refused. Fetches with `waitMs` reject with {@link ClientClosedError} at once, and so do all readers after the message
   * that they handle. Members leave their groups.
   *
   * Workers of queues stop gracefully before all that, so their handlers can still use the client. It waits for each of
   * them for at most its `drainMs`. A handler may call `close()`, but should not await it.
   */
  close(): Promise<void> {
    return this.#closing ??= this.#workers.close()?.then(() => this.#closeConnections()) ??
      this.#closeConnections();
  }

  async #closeConnections(): Promise<void> {
    this.#longPolls.close();
    // Members of groups send that they leave, before requests are refused.
    this.#closed.abort();
    this.#isClosed = true;
    await Promise.all([this.#dispatcher.close(), this.#heartbeats.close(), this.#http.close()]);
  }

  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #request<T>(command: Command, topic: string, options: RequestOptions<T>): Promise<T> {
    return this.#requestOver(this.#dispatcher, { ...options, command, topic });
  }

  /** Sends a request that waits at the node over a connection of its own, so that no other request waits behind it. */
  async #waitingRequest<T>(
    command: Command,
    topic: string,
    { signal, ...options }: RequestOptions<T> & { signal: AbortSignal | null },
  ): Promise<T> {
    signal?.throwIfAborted();
    if (this.#isClosed) throw new ClientClosedError("The client is closed.");
    const dispatcher = await this.#longPolls.take(signal);
    const giveUp = () => dispatcher.abandon(signal!.reason);
    signal?.addEventListener("abort", giveUp);
    try {
      if (signal?.aborted) giveUp(); // between the end of the wait for a turn and now
      signal?.throwIfAborted();
      return await this.#requestOver(dispatcher, { ...options, command, topic });
    } finally {
      signal?.removeEventListener("abort", giveUp);
      if (!signal?.aborted) this.#longPolls.giveBack(dispatcher);
      else this.#longPolls.forget(dispatcher);
    }
  }

  #requestOver<T>(
    dispatcher: Dispatcher,
    options: RequestOptions<T> & { command: Command; topic: string },
  ): Promise<T> {
    const { command, topic, argument = "", read } = options;
    const refusal = this.#refusalOf(command, topic, options.bodyBytes ?? 0);
    if (refusal !== null) return Promise.reject(refusal);
    const words = [command, topic, argument].filter((word) => word !== "");
    return new Promise<T>((resolve, reject) => {
      dispatcher.submit({
        command,
        topic,
        deadlineMs: this.#clock.nowMs() + this.#timeoutMs + (options.waitMs ?? 0),
        settled: false,
        refusal: null,
        refusals: 0,
        write: options.write ?? ((writer) => writer.addCommand(words.join(" "))),
        answer: (response) => {
          if (response.kind === "error") return reject(errorFrom(response.message));
          const result = read(response);
          if (result === null) throw wrongAnswerError(command, response);
          if ("error" in result) reject(result.error);
          else resolve(result.value);
        },
        fail: reject,
      });
    });
  }

  #refusalOf(command: Command, topic: string, bodyBytes: number): Error | null {
    if (this.#isClosed) return new ClientClosedError("The client is closed.");
    const { hasTopic, isWholeTopic } = COMMANDS[command];
    const isName = isWholeTopic ? isTopicName(topic) : splitPartition(topic) !== null;
    if (topic === "" ? hasTopic : !isName) {
      return new InvalidRequestError(
        `Bad topic name ${JSON.stringify(topic)}: ${TOPIC_NAME_RULE}.`,
      );
    }
    const frameBytes = command.length + topic.length + bodyBytes + SPACES_BYTES_MAX;
    if (frameBytes <= this.#maxFrameBytes) return null;
    return new InvalidRequestError(
      `${bodyBytes} bytes of message make a request of ${frameBytes} bytes; ` +
        `the limit is ${this.#maxFrameBytes}. Split it into smaller requests.`,
    );
  }
}

interface RequestOptions<T> {
  /** Packs the request, if it is more than words. */
  write?: (writer: RequestWriter) => void;
  /** Length of the messages in the request. */
  bodyBytes?: number;
  /** Words after the command and the topic. Default: none. */
  argument?: string;
  /** How long the node may wait before it answers, milliseconds. */
  waitMs?: number;
  read: ResponseReader<T>;
}

/**
 * Transactions: read from a group's position, write to several topics, and move the position, all or nothing. The program
 * collects everything here, and one request commits it (`POST /v1/transactions`, spec/HTTP.md).
 *
 * @module
 */

import { InvalidRequestError, OutcomeUnknownError, PositionMovedError } from "./errors.ts";
import type { FetchOptions } from "./client_options.ts";
import { isRetriable } from "./http_transport.ts";
import { encodeJsonBytes } from "./json_bytes.ts";
import {
  type Bytes,
  isNewMessage,
  type Message,
  type NewMessage,
  refusalOfMessage,
} from "./message.ts";
import type { CursorPlace, Fetched, PartitionOffsets } from "./offset_requests.ts";
import { cursorProblem } from "./wire/request_arguments.ts";
import { splitPartition, TOPIC_NAME_RULE } from "./wire/topic_name.ts";

const READ_MESSAGES_DEFAULT = 500;
/** A read takes about so many bytes from all partitions together. What is made of them must fit into one request. */
const READ_BYTES = 1024 * 1024;
/** Each partition gives at least one message, of any size. Beyond this sum, partitions are left for the next read. */
const READ_BYTES_MAX = 4 * READ_BYTES;
/** How often the function runs while others move the group first. */
const RUNS_MAX = 10;
/** How often a commit is sent while no node can say what became of it. The pauses add up to half a minute. */
const SENDS_MAX = 20;
/** Pause before a repetition, milliseconds. It doubles from the minimum to the maximum. */
const RETRY_MS = { min: 50, max: 2000 };

/** What a transaction needs from its client. */
export interface TransactionParts {
  newId: () => string;
  partitions: (topic: string) => Promise<PartitionOffsets[]>;
  place: (partition: string, group: string) => Promise<CursorPlace | null>;
  fetch: (partition: string, offset: number, options: FetchOptions) => Promise<Fetched>;
  /** Sends the request with this `Idempotency-Key`. */
  commit: (body: unknown, options: { key: string }) => Promise<unknown>;
  pause: (delayMs: number) => Promise<void>;
}

/** Options of `WalrusClient.transaction`. */
export interface TransactionOptions {
  /** The group whose position {@link Transaction.read} uses and moves. It must have no members. */
  group?: string;
}

/** Options of {@link Transaction.read}. */
export interface TransactionReadOptions {
  /** The limit for all partitions together, but each may give one message. Default: 500. */
  maxMessages?: number;
  /** How long to wait if there is no message, milliseconds. Default: 0. */
  waitMs?: number;
}

/** How a transaction moves its group in one partition. */
interface Position {
  topic: string;
  partition: number;
  topicId: string;
  /** Where the group was; `null`: nowhere. */
  from: number | null;
  to: number;
}

/** The messages of one partition from `start` to `to`. `bytes`: those of their keys and values. */
interface PartitionRead {
  start: Position;
  to: number;
  messages: Message[];
  bytes: number;
}

/** What the function of `WalrusClient.transaction` gets. Nothing is written until that function has returned. */
export interface Transaction {
  /**
   * Returns the next messages of a topic, or of a partition such as `orders/3`. The commit moves the group behind them. A
   * new group begins at the first message, and messages that were trimmed are skipped.
   *
   * @throws {InvalidRequestError} if the transaction has no group.
   * @throws {UnknownTopicError} if the topic doesn't exist.
   */
  read(topic: string, options?: TransactionReadOptions): Promise<Message[]>;
  /**
   * Adds a message for a topic, or for a partition such as `invoices/3`.
   *
   * @throws {InvalidRequestError} if the name or the message is malformed.
   */
  put(topic: string, message: Bytes | NewMessage): void;
}

/** See `WalrusClient.transaction`. */
export async function runTransaction<T>(
  parts: TransactionParts,
  work: (transaction: Transaction) => T | Promise<T>,
  { group }: TransactionOptions,
): Promise<T> {
  const problem = group === undefined ? null : cursorProblem(group);
  if (problem !== null) throw new InvalidRequestError(`${JSON.stringify(group)}: ${problem}.`);
  for (let run = 1;; run++) {
    const transaction = new Collected(parts, group);
    const result = await Promise.resolve(transaction).then(work).finally(() => transaction.end());
    const { body } = transaction;
    try {
      if (body !== null) await commit(parts, body);
      return result;
    } catch (error) {
      if (!(error instanceof PositionMovedError) || run === RUNS_MAX) throw error;
    }
  }
}

/** Sends the request until an answer says what became of it. Its key makes that safe. */
async function commit(parts: TransactionParts, body: unknown): Promise<void> {
  const key = parts.newId();
  let unknown: OutcomeUnknownError | null = null;
  for (let attempt = 0;; attempt++) {
    try {
      return void await parts.commit(body, { key });
    } catch (error) {
      // The node has looked for an earlier attempt before it says so.
      if (error instanceof PositionMovedError) throw error;
      if (error instanceof OutcomeUnknownError) unknown = error;
      // ⛔ Other errors say that nothing was done, but they only know of their own attempt.
      if (!isRetriable(error) || attempt + 1 === SENDS_MAX) throw unknown ?? error;
    }
    await parts.pause(Math.min(RETRY_MS.min * 2 ** attempt, RETRY_MS.max));
  }
}

/** What one run of the function has read and written. */
class Collected implements Transaction {
  readonly #parts: TransactionParts;
  readonly #group: string | undefined;
  readonly #messages: object[] = [];
  /** By the name of the partition. */
  readonly #positions: Map<string, Position> = new Map();
  /** The last read. The next one begins where it has ended. */
  #reading: Promise<unknown> = Promise.resolve();
  #isOver = false;

  constructor(parts: TransactionParts, group: string | undefined) {
    this.#parts = parts;
    this.#group = group;
  }

  put(name: string, message: Bytes | NewMessage): void {
    const { partition, topic } = this.#mustTake(name);
    const refusal = refusalOfMessage(message);
    if (refusal !== null) throw refusal;
    const { headers = [], key = null, timestampMs = null, value } = isNewMessage(message)
      ? message
      : { value: message };
    this.#messages.push({
      topic,
      key: encodeJsonBytes(key),
      value: encodeJsonBytes(value),
      headers: headers.map(({ name, value }) => ({ name, value: encodeJsonBytes(value) })),
      ...partition !== null && { partition },
      ...timestampMs !== null && { time: new Date(timestampMs).toISOString() },
    });
  }

  read(name: string, options: TransactionReadOptions = {}): Promise<Message[]> {
    const read = this.#reading.then(() => this.#read(name, options));
    this.#reading = read.catch(() => {});
    return read;
  }

  /** Later calls are refused: they would have no effect. */
  end(): void {
    this.#isOver = true;
  }

  /** The body of the request; `null`: there is nothing to commit. */
  get body(): object | null {
    const positions = [...this.#positions.values()];
    if (positions.length === 0 && this.#messages.length === 0) return null;
    const group = positions.length > 0 && { group: { name: this.#group, positions } };
    return { messages: this.#messages, ...group };
  }

  async #read(
    name: string,
    { maxMessages = READ_MESSAGES_DEFAULT, waitMs = 0 }: TransactionReadOptions,
  ): Promise<Message[]> {
    const { topic } = this.#mustTake(name);
    const group = this.#group;
    if (group === undefined) {
      throw new InvalidRequestError('To read, name a group: transaction(work, { group: "name" }).');
    }
    const partitions = await this.#parts.partitions(name);
    const limits = {
      maxEntries: Math.max(1, Math.floor(maxMessages / partitions.length)),
      maxBytes: Math.ceil(READ_BYTES / partitions.length),
    };
    const reads = await Promise.all(partitions.map(async (offsets) => {
      const start = await this.#start({ group, topic }, offsets);
      return await this.#fetch(start, { ...limits, end: offsets.next });
    }));
    if (waitMs > 0 && reads.every(({ messages }) => messages.length === 0)) {
      await this.#waitForAny(reads.map(({ start, to }) => ({ ...start, to })), waitMs);
      return await this.#read(name, { maxMessages });
    }
    // ⛔ Only now: if one partition fails, the caller has no message of the others.
    const used = withinLimit(reads);
    for (const { start, to } of used) {
      if (to > start.to) this.#positions.set(nameOf(start), { ...start, to });
    }
    return used.flatMap(({ messages }) => messages);
  }

  /** Where the transaction stands in a partition. */
  async #start(
    { group, topic }: { group: string; topic: string },
    { first, partition, topicId }: PartitionOffsets,
  ): Promise<Position> {
    const name = nameOf({ topic, partition });
    const known = this.#positions.get(name);
    if (known !== undefined) return known;
    const place = await this.#parts.place(name, group);
    const from = place?.savedOffset ?? null;
    return { topic, partition, topicId, from, to: place?.offset ?? first };
  }

  /** An answer ends at each offset without a message, such as the end of a transaction. So it may take several. */
  async #fetch(
    start: Position,
    { end, maxBytes, maxEntries }: { end: number; maxBytes: number; maxEntries: number },
  ): Promise<PartitionRead> {
    const messages: Message[] = [];
    let { to } = start, bytes = 0;
    while (to < end && messages.length < maxEntries && bytes < maxBytes) {
      const left = { maxEntries: maxEntries - messages.length, maxBytes: maxBytes - bytes };
      const fetched = await this.#parts.fetch(nameOf(start), to, { ...left, ...idOf(start) });
      if (fetched.nextOffset === to) break;
      to = fetched.nextOffset;
      for (const message of fetched.messages) {
        messages.push(message);
        bytes += (message.key?.length ?? 0) + (message.value?.length ?? 0);
      }
    }
    return { start, to, messages, bytes };
  }

  async #waitForAny(positions: readonly Position[], waitMs: number): Promise<void> {
    const found = new AbortController();
    const options = { maxEntries: 1, waitMs, signal: found.signal };
    const waits = positions.map((position) =>
      this.#parts.fetch(nameOf(position), position.to, { ...options, ...idOf(position) })
    );
    await Promise.race(waits).finally(() => found.abort());
  }

  #mustTake(name: string): { topic: string; partition: number | null } {
    if (this.#isOver) {
      throw new InvalidRequestError("The transaction is over: await all its work in its function.");
    }
    const split = splitPartition(name);
    if (split !== null) return split;
    throw new InvalidRequestError(`Bad topic name ${JSON.stringify(name)}: ${TOPIC_NAME_RULE}.`);
  }
}

/** Returns the reads that one commit can copy. The oldest messages come first, so no partition starves. */
function withinLimit(reads: readonly PartitionRead[]): PartitionRead[] {
  const timeOf = ({ messages }: PartitionRead) => messages[0]?.timestampMs ?? 0;
  const used = new Set<PartitionRead>();
  let bytes = 0;
  for (const read of [...reads].sort((a, b) => timeOf(a) - timeOf(b))) {
    if (bytes > 0 && bytes + read.bytes > READ_BYTES_MAX) break;
    bytes += read.bytes;
    used.add(read);
  }
  return reads.filter((read) => used.has(read));
}

function nameOf({ partition, topic }: Pick<Position, "partition" | "topic">): string {
  return `${topic}/${partition}`;
}

function idOf({ topicId }: Position): { topicId: string } {
  return { topicId };
}

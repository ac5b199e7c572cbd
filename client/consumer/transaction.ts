/**
 * Consume-transform-produce transactions. The client buffers the output messages and the group's
 * new offsets, and one request commits them atomically (`POST /v1/transactions`,
 * docs/guides/http.md).
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import { Semaphore } from "../../world/semaphore.ts";
import { type Consumer, type Member, requireLastStableOffset, rethrowFenced } from "./consumer.ts";
import {
  InvalidRequestError,
  OffsetMismatchError,
  OffsetOutOfRangeError,
  OutcomeUnknownError,
} from "../common/errors.ts";
import { trimmedError, unreadableError, warn } from "../calls/loop_errors.ts";
import { messageJsonOf } from "../producer/keyed_produce.ts";
import { parseTopicPartition } from "../common/message.ts";
import type { Bytes, Message, MessageInput, StoredPosition } from "../common/message_types.ts";
import { retry } from "../transport/retry.ts";
import { TRANSACTION } from "../calls/signatures.ts";
import { POLL_PARTITIONS_MAX } from "../../wire/poll_response.ts";
import type { ReceivedMessage } from "../common/received_message.ts";

const READ_MESSAGES_DEFAULT = 500;
/**
 * Target size of one read across all partitions. The resulting output must fit into one request.
 */
const READ_BYTES = 1024 * 1024;
/**
 * Hard size limit of one read in a transaction. `READ_BYTES` is only a target, because each
 * partition returns at least one message of any size. Messages beyond the hard limit are left for a
 * later read.
 */
const READ_BYTES_MAX = 4 * READ_BYTES;
/**
 * Size limit of a read through a proxy. If the transaction writes as much as it has read, its
 * commit request in Base64 still fits nginx's default body limit of 1 MiB.
 */
const PROXY_READ_BYTES_MAX = 512 * 1024;
/** Estimated size of the JSON around a message, and around a header. */
const MESSAGE_JSON_BYTES = 100;
const HEADER_JSON_BYTES = 30;
/** Maximum long-poll time that nodes allow. */
const WAIT_MS_MAX = 60_000;
/** Maximum number of concurrent fetches of one read. Each needs a connection. */
const FETCHES_MAX = 16;
/** Maximum number of runs of the callback if the group's offsets keep conflicting. */
const RUNS_MAX = 10;
/** Retry period for a commit whose outcome is unknown. */
const COMMIT_RETRY_MS = 30_000;

/** Dependencies of a transaction. */
export interface TransactionDeps {
  /** Whether the commit must fit into the body limit of an HTTP proxy. Default: false. */
  readonly hasProxy?: boolean;
  newId: () => string;
  consumer: Pick<Consumer, "fetch" | "offsets" | "poll">;
  clock: Clock;
  /** Sends the commit request with `key` as its `Idempotency-Key`. */
  commit: (body: unknown, options: { key: string | null }) => Promise<Committed>;
  /** See {@link TransactionOptions.message} and {@link TransactionOptions.messages}. */
  loop?: LoopMessages | undefined;
}

/** The response to a commit. */
interface Committed {
  readonly appended: readonly (Omit<TransactionPosition, "offset"> & { firstOffset: number })[];
}

/** The `count` messages that a transaction has stored in one partition, in the order of `put`. */
export interface TransactionPosition extends StoredPosition {
  topic: string;
  count: number;
}

/** What a loop adds to the commit request. */
interface LoopCommit {
  /** The committed offset in each partition of `LoopMessages.starts`. */
  readonly from: readonly (number | null)[];
  readonly member: Member | undefined;
}

/** The current message of a `tail()` loop, or the current batch of a `batches()` loop. */
export interface LoopMessages {
  readonly group: string;
  readonly isBatch: boolean;
  /** The partitions of the messages. `to` is the offset after the last message in each. */
  readonly starts: readonly Omit<Position, "from">[];
  /** Repeats a request as the loop does. */
  retry<T>(send: () => Promise<T>): Promise<T>;
  /** Calls `send` while the loop commits nothing else, and then advances `starts` to `ends`. */
  commit(ends: readonly number[], send: (loop: LoopCommit) => Promise<void>): Promise<void>;
}

/** Options of `WalrusClient.transaction`. */
export interface TransactionOptions {
  /**
   * The current message of a `tail()` loop with a group. The transaction commits it as that member.
   */
  message?: Message;
  /** The same for the current batch of a `batches()` loop. It must be the whole batch. */
  messages?: readonly Message[];
  /**
   * Without `message`: the group whose offsets {@link Transaction.read} reads and commits. It must
   * have no members.
   */
  group?: string;
  /**
   * For a transaction outside a loop (no `message`): receives an error whenever a read skips
   * deleted or unreadable messages. If it throws, the read fails. Default: logs a warning.
   */
  onError?: (error: Error) => void;
  /**
   * For a transaction outside a loop: commits it once, also if another process of this user repeats
   * it. `work` must then put the same messages. A key lasts for at least five minutes, and for up
   * to seven days (docs/reference/limits.md). Default: a random key for this call's retries.
   */
  idempotencyKey?: string | undefined;
}

/** Options of {@link Transaction.read}. */
export interface TransactionReadOptions {
  /**
   * Message limit across all partitions. Each partition may still return one message. Default: 500.
   */
  maxMessages?: number;
  /** Maximum time to wait if no message is available, in milliseconds. Default: 0. */
  waitMs?: number;
}

/** The offset change that a transaction commits for one partition. */
interface Position {
  topic: string;
  partition: number;
  topicId: string;
  /** The previously committed offset, or `null` if there was none. */
  from: number | null;
  to: number;
}

/**
 * The messages of one partition from `start` to `to`. `bytes` is the total size of their keys and
 * values.
 */
interface PartitionRead {
  start: Position;
  to: number;
  messages: ReceivedMessage[];
  bytes: number;
  /** Whether the read stopped before unreadable messages. Waiting then doesn't help. */
  isAtGap?: true;
}

/**
 * The argument of the `WalrusClient.transaction` callback. Nothing is written until the callback
 * returns.
 */
export interface Transaction {
  /**
   * Returns the next messages of a topic, or of a partition such as `orders/3`. The commit advances
   * the group's offsets past them. A new group starts at the earliest offset, and deleted messages
   * are reported and skipped.
   *
   * If the transaction was started in a `tail()` loop with the option `message`, this returns the
   * messages that follow `message` in its partition. After the commit, the loop doesn't yield them.
   *
   * @throws {InvalidRequestError} if the transaction has no group, or has the option `messages`.
   * @throws {UnknownTopicError} if the topic doesn't exist.
   */
  read(topic: string, options?: TransactionReadOptions): Promise<ReceivedMessage[]>;
  /**
   * Buffers a message for a topic, or for a partition such as `invoices/3`.
   *
   * @throws {InvalidRequestError} if the name or the message is malformed.
   */
  put(topic: string, message: Bytes | MessageInput): void;
  /**
   * Where the messages are stored, with one entry for each partition. To read it, return the
   * transaction from the callback. It is `null` before the commit, and in a loop if the response
   * to the commit was lost.
   */
  readonly positions: readonly TransactionPosition[] | null;
}

/** See `WalrusClient.transaction`. */
export async function runTransaction<T>(
  deps: TransactionDeps,
  work: (transaction: Transaction) => T | Promise<T>,
  options: TransactionOptions,
): Promise<T> {
  for (let run = 1;; run++) {
    const transaction = new BufferedTransaction(deps, options);
    const result = await Promise.resolve(transaction).then(work).finally(() => transaction.end());
    try {
      await transaction.commit();
      return result;
    } catch (error) {
      if (!(error instanceof OffsetMismatchError) || run === RUNS_MAX || deps.loop) throw error;
    }
  }
}

/** Buffers the reads and writes of one run of the callback. */
class BufferedTransaction implements Transaction {
  positions: readonly TransactionPosition[] | null = null;
  readonly #deps: TransactionDeps;
  readonly #key: string | undefined;
  readonly #group: string | undefined;
  readonly #onError: (error: Error) => void;
  /** Size of the loop's current message, or 0 outside a loop. */
  readonly #currentBytes: number;
  readonly #messages: object[] = [];
  /** Offset changes, by partition name. */
  readonly #positions: Map<string, Position> = new Map();
  /** The latest read. Reads are serialized, so that each starts where the previous one ended. */
  #lastRead: Promise<unknown> = Promise.resolve();
  #hasEnded = false;

  constructor(
    deps: TransactionDeps,
    { group, idempotencyKey, message, onError = warn }: TransactionOptions,
  ) {
    this.#key = idempotencyKey;
    this.#deps = deps;
    this.#currentBytes = message === undefined ? 0 : sizeOf(message);
    this.#group = deps.loop?.group ?? group;
    this.#onError = onError;
    for (const start of deps.loop?.starts ?? []) {
      this.#positions.set(nameOf(start), { ...start, from: null });
    }
  }

  put(name: string, input: Bytes | MessageInput): void {
    TRANSACTION.put.validate(arguments);
    const { partition, topic } = this.#parseNameIfActive(name);
    const options = { isRepeatable: this.#key !== undefined, nowMs: this.#deps.clock.wallMs() };
    const message = messageJsonOf(input, options);
    this.#messages.push({ topic, ...message, ...partition !== null && { partition } });
  }

  read(name: string, options: TransactionReadOptions = {}): Promise<ReceivedMessage[]> {
    const typeError = TRANSACTION.read.errorOf(arguments);
    if (typeError !== null) return Promise.reject(typeError);
    const { loop } = this.#deps;
    const readOnce = () => this.#read(name, options);
    const read = this.#lastRead.then(() =>
      loop?.retry(readOnce).catch(noneIfTrimmed) ?? readOnce()
    );
    this.#lastRead = read.catch(() => {});
    return read;
  }

  /** Ends the transaction. Later calls throw, because they would have no effect. */
  end(): void {
    this.#hasEnded = true;
  }

  async commit(): Promise<void> {
    const { clock, commit, loop, newId } = this.#deps;
    const offsets = [...this.#positions.values()];
    if (loop !== undefined) {
      const ends = offsets.map(({ to }) => to);
      return await loop.commit(ends, (details) => this.#sendInLoop(offsets, details));
    }
    if (offsets.length === 0 && this.#messages.length === 0) {
      return this.#onCommitted({ appended: [] });
    }
    const group = offsets.length > 0 && { group: { name: this.#group, offsets } };
    const body = { messages: this.#messages, ...group };
    // The idempotency key makes the request safe to retry.
    const key = this.#key ?? newId();
    await retry(() => commit(body, { key }), { clock, timeoutMs: COMMIT_RETRY_MS }).then(
      this.#onCommitted,
    );
  }

  readonly #onCommitted = ({ appended }: Committed): void => {
    this.positions = appended.map(({ firstOffset, ...rest }) => ({ ...rest, offset: firstOffset }));
  };

  /**
   * Sends no idempotency key, which would cost memory for each message. `from` prevents duplicates.
   */
  async #sendInLoop(positions: readonly Position[], { from, member }: LoopCommit): Promise<void> {
    const { commit, consumer, loop } = this.#deps;
    const offsets = positions.map((position, i) => ({ ...position, from: from[i] }));
    const group = { name: this.#group, offsets, member };
    // The commit is atomic, so one partition shows whether it happened.
    const position = positions[0]!;
    let mayHaveCommitted = false;
    await loop!.retry(async () => {
      try {
        const sent = commit({ messages: this.#messages, group }, { key: null }).then(
          this.#onCommitted,
        );
        await (member === undefined ? sent : sent.catch(rethrowFenced));
      } catch (error) {
        mayHaveCommitted ||= error instanceof OutcomeUnknownError;
        if (!mayHaveCommitted || !(error instanceof OffsetMismatchError)) throw error;
        const [listed] = await consumer.offsets(nameOf(position), this.#group);
        if (listed!.committedOffset !== position.to) throw error;
      }
    });
  }

  /**
   * Inside a loop, only the partition of the current message is certain to stay with this member.
   */
  #readableOf(name: string): string {
    const { loop } = this.#deps;
    if (loop === undefined) return name;
    if (loop.isBatch) {
      throw new InvalidRequestError("A transaction of a batch can't read more: raise maxMessages.");
    }
    const start = loop.starts[0]!;
    if (name === start.topic || name === nameOf(start)) return nameOf(start);
    throw new InvalidRequestError(
      `A transaction in a tail() of ${start.topic} can't read ${name}: use another group.`,
    );
  }

  async #read(
    name: string,
    { maxMessages = READ_MESSAGES_DEFAULT, waitMs = 0 }: TransactionReadOptions,
  ): Promise<ReceivedMessage[]> {
    const { topic } = this.#parseNameIfActive(name);
    const group = this.#group;
    const { clock } = this.#deps;
    const endMs = clock.nowMs() + Math.min(waitMs, WAIT_MS_MAX);
    if (group === undefined) {
      throw new InvalidRequestError(
        'read() requires a group: transaction(work, { group: "name" }).',
      );
    }
    const partitions = (await this.#deps.consumer.offsets(this.#readableOf(name), group)).map(
      requireLastStableOffset,
    );
    const limits = {
      maxMessages: Math.max(1, Math.floor(maxMessages / partitions.length)),
      maxBytes: Math.ceil(READ_BYTES / partitions.length),
    };
    const fetches = new Semaphore(FETCHES_MAX);
    const ended = new AbortController();
    const reads = await Promise.all(partitions.map((offsets) => {
      const { committedOffset: from, lastStableOffset, partition, logStartOffset, topicId } =
        offsets;
      const start = this.#positions.get(nameOf({ topic, partition })) ??
        { topic, partition, topicId, from, to: from ?? logStartOffset };
      return fetches.take(() => {
        ended.signal.throwIfAborted();
        return this.#fetch(start, { ...limits, logStartOffset, endOffset: lastStableOffset });
      });
    })).finally(() => ended.abort());
    if (waitMs > 0 && reads.every(({ isAtGap, messages }) => messages.length === 0 && !isAtGap)) {
      await this.#waitForAny(reads, waitMs);
      return await this.#read(name, { maxMessages, waitMs: endMs - clock.nowMs() });
    }
    // ⛔ Advance the offsets only after all fetches have succeeded. If one fails, the caller
    // receives no messages.
    const selected = this.#deps.hasProxy
      ? truncateForProxy(reads, this.#currentBytes)
      : selectWithinLimit(reads);
    for (const { start, to } of selected) {
      if (to > start.to) this.#positions.set(nameOf(start), { ...start, to });
    }
    return selected.flatMap(({ messages }) => messages);
  }

  async #fetch(
    start: Position,
    limits: { logStartOffset: number; endOffset: number; maxBytes: number; maxMessages: number },
  ): Promise<PartitionRead> {
    const { endOffset, logStartOffset, maxBytes, maxMessages } = limits;
    const messages: ReceivedMessage[] = [];
    const options = { maxBytes, topicId: start.topicId };
    let { to } = start;
    let bytes = 0;
    // A loop reports its own gaps, so its transaction stops before one.
    const isInLoop = this.#deps.loop !== undefined;
    if (to < logStartOffset && !isInLoop) {
      const range = { partition: start.partition, offset: to, count: logStartOffset - to };
      this.#onError(trimmedError(start.topic, range));
      to = logStartOffset;
    }
    while (to < endOffset && messages.length < maxMessages && bytes < maxBytes) {
      const fetched = await this.#deps.consumer.fetch(nameOf(start), to, options);
      if (fetched.nextOffset === to) break;
      if (isInLoop && fetched.unreadable.length > 0) {
        return { start, to, messages, bytes, isAtGap: true };
      }
      for (const range of fetched.unreadable) this.#onError(unreadableError(start.topic, range));
      // Apply the limits here too, because a fetch always returns complete batches.
      for (const message of fetched.messages) {
        if (messages.length === maxMessages || bytes >= maxBytes) {
          return { start, to: message.offset, messages, bytes };
        }
        messages.push(message);
        bytes += (message.key?.length ?? 0) + (message.value?.length ?? 0);
      }
      to = fetched.nextOffset;
    }
    return { start, to, messages, bytes };
  }

  async #waitForAny(reads: readonly PartitionRead[], waitMs: number): Promise<void> {
    const cancellation = new AbortController();
    const { topic, topicId } = reads[0]!.start;
    const options = {
      maxBytes: 1,
      topicId,
      waitMs: Math.ceil(Math.min(waitMs, WAIT_MS_MAX)),
      signal: cancellation.signal,
    };
    const waits = [];
    for (let at = 0; at < reads.length; at += POLL_PARTITIONS_MAX) {
      const positions = reads.slice(at, at + POLL_PARTITIONS_MAX).map((
        { start: { partition }, to: offset },
      ) => ({ partition, offset }));
      waits.push(this.#deps.consumer.poll(topic, { ...options, positions }));
    }
    await Promise.race(waits).finally(() => cancellation.abort());
  }

  #parseNameIfActive(name: string): { topic: string; partition: number | null } {
    if (this.#hasEnded) {
      throw new InvalidRequestError(
        "The transaction has ended: await all its operations inside the callback.",
      );
    }
    return parseTopicPartition(name);
  }
}

function noneIfTrimmed(error: unknown): ReceivedMessage[] {
  if (error instanceof OffsetOutOfRangeError && error.code === "offsetOutOfRange") return [];
  throw error;
}

/**
 * Returns the reads that fit into one commit. Prefers the oldest messages, so that no partition
 * starves.
 */
function selectWithinLimit(reads: readonly PartitionRead[]): PartitionRead[] {
  const selected = new Set<PartitionRead>();
  let bytes = 0;
  for (const read of oldestFirst(reads)) {
    if (bytes > 0 && bytes + read.bytes > READ_BYTES_MAX) break;
    bytes += read.bytes;
    selected.add(read);
  }
  return reads.filter((read) => selected.has(read));
}

/** Only the first message of a transaction may exceed the limit, so that it makes progress. */
function truncateForProxy(reads: readonly PartitionRead[], currentBytes: number): PartitionRead[] {
  let bytes = currentBytes;
  return oldestFirst(reads).map((read) => {
    for (const [i, message] of read.messages.entries()) {
      const total = bytes + sizeOf(message);
      if (bytes > 0 && total > PROXY_READ_BYTES_MAX) {
        return { ...read, to: message.offset, messages: read.messages.slice(0, i) };
      }
      bytes = total;
    }
    return read;
  });
}

function oldestFirst(reads: readonly PartitionRead[]): PartitionRead[] {
  const timeOf = ({ messages }: PartitionRead) => messages[0]?.timestampMs ?? 0;
  return [...reads].sort((a, b) => timeOf(a) - timeOf(b));
}

function sizeOf({ headers = [], key, value }: Partial<ReceivedMessage>): number {
  return headers.reduce(
    (sum, header) => sum + HEADER_JSON_BYTES + header.name.length + (header.value?.length ?? 0),
    MESSAGE_JSON_BYTES + (key?.length ?? 0) + (value?.length ?? 0),
  );
}

function nameOf({ partition, topic }: Pick<Position, "partition" | "topic">): string {
  return `${topic}/${partition}`;
}

/**
 * A consumer's HTTP requests: fetch, poll, list offsets, heartbeat and commit. Callers are
 * responsible for retries.
 *
 * @module
 */

import { apiPath } from "../common/api_path.ts";
import { AbortLinks } from "../calls/abort_links.ts";
import { PartitionLostError, ServerError, UnavailableError } from "../common/errors.ts";
import type { HttpResponse } from "../transport/http_connection.ts";
import type {
  HttpOptions,
  HttpRequest,
  HttpTransport,
  SendOptions,
} from "../transport/http_transport.ts";
import { parseTopicPartition } from "../common/message.ts";
import type { MessagePosition, OffsetRange } from "../common/message_types.ts";
import { decodeBatches } from "../common/record_batch.ts";
import { decodePollResponse, type PollResponse } from "../../wire/poll_response.ts";
import type { ReceivedMessage } from "../common/received_message.ts";

/** Options of `WalrusClient.fetch`. */
export interface FetchOptions {
  /**
   * Maximum response size in bytes. The first batch is returned even if it is larger. Default and
   * maximum: 1 MiB.
   */
  maxBytes?: number;
  /** Maximum time to wait for a message, in milliseconds. Default: 0. Maximum: 60,000. */
  waitMs?: number;
  /**
   * Expected topic id. If the topic has been re-created, the call rejects with
   * `TopicRecreatedError`.
   */
  topicId?: string;
  /** Cancels the fetch, which then rejects with the signal's reason. */
  signal?: AbortSignal;
}

/** The result of a fetch. */
export interface Fetched {
  /** The messages, in offset order. Transactions and compaction leave gaps between offsets. */
  messages: ReceivedMessage[];
  /** Offset ranges that were skipped because their batch is corrupt. */
  unreadable: OffsetRange[];
  /** Offset for the next fetch. */
  nextOffset: number;
  /** The topic id. It changes if the topic is deleted and re-created. */
  topicId: string;
  /** Number of partitions in the topic. */
  partitionCount: number;
}

/** The offsets of one partition. */
export interface PartitionOffsets {
  partition: number;
  /** The log start offset. Earlier messages have been deleted. */
  logStartOffset: number;
  /** The last stable offset, at which `read_committed` consumers stop. */
  lastStableOffset: number;
  /** The group's committed offset, or `null` if it has none. */
  committedOffset: number | null;
  /** The topic id. It changes if the topic is deleted and re-created. */
  topicId: string;
}

/**
 * Like {@link PartitionOffsets}, but `lastStableOffset` is `null` if the partition leader is
 * unavailable.
 */
export type ListedOffsets = Omit<PartitionOffsets, "lastStableOffset"> & {
  lastStableOffset: number | null;
  /** The high watermark, or `null` likewise. */
  endOffset?: number | null;
  /** Whether a transaction is about to change `committedOffset`. */
  hasPendingCommit?: boolean;
};

/** The body of an offset commit request. */
export interface OffsetCommit {
  topic: string;
  topicId: string | undefined;
  offsets: readonly { partition: number | undefined; offset: number }[];
  member?: Member | undefined;
}

/** The identity with which a group member commits. */
export interface Member {
  id: string;
  epoch: number;
}

/** The body of a heartbeat request. */
export interface Heartbeat extends Member {
  clientId: string;
  topic: string;
  topicId: string;
  owned: readonly number[];
  rebalanceTimeoutMs: number;
}

/** The response to a heartbeat. */
export interface Assignment {
  epoch: number;
  partitions: number[];
  heartbeatMs: number;
  sessionMs: number;
}

/** The codes with which the coordinator rejects a former member or owner. */
const FENCED_CODES: readonly (string | null)[] = [
  "unknownMember",
  "unknownGroup",
  "fencedEpoch",
  "staleEpoch",
  "illegalGeneration",
];

/**
 * Sends a client's consumer requests. When `closed` aborts, new requests and pending reads are
 * rejected.
 */
export class Consumer {
  readonly #transport: Pick<HttpTransport, "send">;
  readonly closed: AbortSignal;
  readonly links: AbortLinks = new AbortLinks();

  constructor(transport: Pick<HttpTransport, "send">, closed: AbortSignal) {
    this.#transport = transport;
    this.closed = closed;
  }

  async fetch(
    name: string,
    offset: number,
    options: FetchOptions & { isProbe?: boolean },
  ): Promise<Fetched> {
    const { partition, topic } = parseTopicPartition(name);
    const { maxBytes, signal, topicId, waitMs } = options;
    const query = queryOf({ partition, offset, maxBytes, waitMs, topicId });
    return await this.#read(`GET /v1/topics/${topic}/batches?${query}`, {
      ...signal && { signal },
      isBulk: !waitMs,
      isProbe: options.isProbe ?? false,
      decode: ({ body, head }: HttpResponse) => {
        const header = (name: string) => RegExp(`^walrus-${name}: *(\\S+)`, "im").exec(head)![1]!;
        return {
          ...decodeBatches(body, { offset, partition: partition ?? 0 }),
          nextOffset: Number(header("next-offset")),
          topicId: header("topic-id"),
          partitionCount: Number(header("partition-count")),
        };
      },
    });
  }

  /** Names the oldest open transaction of a partition, as far as the user may know it. */
  async transactionIn(topic: string, partition: number): Promise<string> {
    type Listed = {
      producerId: string;
      transactionalId: string | null;
      waiting: { partition: string }[];
    };
    const names = [`${topic}/${partition}`, ...partition === 0 ? [topic] : []];
    const found = await this.#read<{ transactions: Listed[] }>("GET /v1/transactions", {}).then(
      ({ transactions }) =>
        transactions.find(({ waiting }) => waiting.some((each) => names.includes(each.partition))),
      () => undefined,
    );
    if (found === undefined) return "An open transaction";
    const id = found.transactionalId ?? "without an id";
    return `The open transaction ${id} of producer ${found.producerId}`;
  }

  /** Waits for messages at any of the positions. The node reads them in this order. */
  poll(
    topic: string,
    { maxBytes, positions, signal, topicId, waitMs }: Required<FetchOptions> & {
      positions: readonly MessagePosition[];
    },
  ): Promise<PollResponse> {
    const partitions = positions.map(({ partition }) => partition);
    return this.#read(`POST /v1/topics/${topic}/poll?${queryOf({ maxBytes, waitMs })}`, {
      body: { topicId, partitions, offsets: positions.map(({ offset }) => offset) },
      signal,
      isIdempotent: true,
      decode: ({ body }) => decodePollResponse(body),
    });
  }

  async offsets(name: string, group: string | undefined): Promise<ListedOffsets[]> {
    type Response = { topicId: string; partitions: Omit<ListedOffsets, "topicId">[] };
    const { partition, topic } = parseTopicPartition(name);
    const { partitions, topicId } = await this.#read<Response>(
      `GET /v1/topics/${topic}/offsets?${queryOf({ partition, group })}`,
      {
        isPartialFailure: ({ partitions }) =>
          partitions.some((each) => each.lastStableOffset === null),
      },
    );
    return partitions.map((offsets) => ({ ...offsets, topicId }));
  }

  #read<T>(request: HttpRequest, options: SendOptions<T>): Promise<T> {
    const send = (signal: AbortSignal) => this.#transport.send(request, { ...options, signal });
    return this.links.run([options.signal, this.closed], send);
  }

  async commit(group: string, body: OffsetCommit): Promise<void> {
    this.closed.throwIfAborted();
    const sent = this.#transport.send(`POST ${apiPath(["groups", group, "offsets"])}`, { body });
    await (body.member === undefined ? sent : sent.catch(rethrowFenced));
  }

  async heartbeat(group: string, body: Heartbeat, options: HttpOptions): Promise<Assignment> {
    const request = `POST ${apiPath(["groups", group, "heartbeat"])}` as const;
    try {
      return await this.#transport.send(request, { ...options, body, isIdempotent: true });
    } catch (error) {
      if (body.epoch === 0) throw error; // Another join would be rejected too.
      return rethrowFenced(error);
    }
  }
}

/**
 * Rethrows the error of a member's request.
 * @throws {PartitionLostError} if the member was fenced.
 */
export function rethrowFenced(error: unknown): never {
  if (!(error instanceof ServerError) || !FENCED_CODES.includes(error.code)) throw error;
  throw Object.assign(new PartitionLostError(error.message), { code: error.code });
}

/** Returns the offsets if the last stable offset is known. @throws {UnavailableError} otherwise. */
export function requireLastStableOffset(
  { lastStableOffset, ...offsets }: ListedOffsets,
): PartitionOffsets {
  if (lastStableOffset !== null) return { ...offsets, lastStableOffset };
  const text = `unavailable: the leader of partition ${offsets.partition} is not responding`;
  throw new UnavailableError(text);
}

function queryOf(values: Record<string, string | number | null | undefined>): string {
  const definedEntries = Object.entries(values).filter(([, value]) =>
    value !== null && value !== undefined
  );
  return `${new URLSearchParams(definedEntries.map(([name, value]) => [name, `${value}`]))}`;
}

/**
 * The HTTP requests of a consumer: fetch, list offsets, and commit. Each is sent once.
 *
 * @module
 */

import { UnavailableError } from "./errors.ts";
import type { HttpResponse } from "./http_connection.ts";
import type { HttpTransport } from "./http_transport.ts";
import { mustSplit } from "./message.ts";
import type { Message, OffsetRange } from "./message_types.ts";
import { decodeBatches } from "./record_batch.ts";

/** Options of `WalrusClient.fetch`. */
export interface FetchOptions {
  /** Maximum size of the response, bytes. The first batch is returned whole. Default and maximum: 1 MiB. */
  maxBytes?: number;
  /** Maximum time to wait for a message, milliseconds. Default: 0, maximum: 60,000. */
  waitMs?: number;
  /** The topic that the offset belongs to. If another one has its name now, the call rejects with `TopicRecreatedError`. */
  topicId?: string;
  /** Cancels the fetch, which then rejects with the signal's reason. */
  signal?: AbortSignal;
}

/** The result of a fetch. */
export interface Fetched {
  /** In the order of their offsets. Transactions and compaction leave gaps. */
  messages: Message[];
  /** Messages that were skipped because their batch is corrupt. */
  unreadable: OffsetRange[];
  /** Offset for the next fetch. */
  nextOffset: number;
  /** A later topic of the same name has another id. */
  topicId: string;
  /** Number of the topic's partitions. */
  partitionCount: number;
}

/** The offsets of one partition. */
export interface PartitionOffsets {
  partition: number;
  /** The log start offset. Earlier messages were trimmed. */
  startOffset: number;
  /** The last stable offset: the offset after the last committed message. */
  endOffset: number;
  /** The committed offset of the group; `null`: it has none. */
  committedOffset: number | null;
  /** A later topic of the same name has another id. */
  topicId: string;
}

/** The same while the partition's leader may be unavailable. */
export type KnownOffsets = Omit<PartitionOffsets, "endOffset"> & { endOffset: number | null };

/** The body of a commit. */
export interface OffsetCommit {
  topic: string;
  topicId: string | undefined;
  offsets: readonly { partition: number | undefined; offset: number }[];
}

/** Sends the requests of one client. They are refused, and those that wait end, when `closed` aborts. */
export class Consumer {
  readonly #transport: Pick<HttpTransport, "send">;
  readonly closed: AbortSignal;

  constructor(transport: Pick<HttpTransport, "send">, closed: AbortSignal) {
    this.#transport = transport;
    this.closed = closed;
  }

  async fetch(name: string, offset: number, options: FetchOptions): Promise<Fetched> {
    const { partition, topic } = mustSplit(name), { maxBytes, signal, topicId, waitMs } = options;
    const query = queryOf({ partition, offset, maxBytes, waitMs, topicId });
    return await this.#transport.send(`GET /v1/topics/${topic}/batches?${query}`, {
      signal: signal === undefined ? this.closed : AbortSignal.any([signal, this.closed]),
      isBulk: !waitMs,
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

  async offsets(name: string, group: string | undefined): Promise<KnownOffsets[]> {
    type Response = { topicId: string; partitions: Omit<KnownOffsets, "topicId">[] };
    const { partition, topic } = mustSplit(name);
    const { partitions, topicId } = await this.#transport.send<Response>(
      `GET /v1/topics/${topic}/offsets?${queryOf({ partition, group })}`,
      {
        signal: this.closed,
        isPartialFailure: ({ partitions }) => partitions.some((each) => each.endOffset === null),
      },
    );
    return partitions.map((offsets) => ({ ...offsets, topicId }));
  }

  async commit(group: string, body: OffsetCommit): Promise<void> {
    this.closed.throwIfAborted();
    await this.#transport.send(`POST /v1/groups/${encodeURIComponent(group)}/offsets`, { body });
  }
}

/** @throws {UnavailableError} if the partition's end is unknown. */
export function mustHaveEnd({ endOffset, ...offsets }: KnownOffsets): PartitionOffsets {
  if (endOffset !== null) return { ...offsets, endOffset };
  const text = `unavailable: the leader of partition ${offsets.partition} does not answer`;
  throw new UnavailableError(text);
}

function queryOf(values: Record<string, string | number | null | undefined>): string {
  const given = Object.entries(values).filter(([, value]) => value !== null && value !== undefined);
  return `${new URLSearchParams(given.map(([name, value]) => [name, `${value}`]))}`;
}

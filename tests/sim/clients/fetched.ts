/**
 * Decodes one partition of a Fetch response, as a consumer does.
 *
 * @module
 */

import { batchesIn, decodeBatchHeader, readMessages } from "../../../server/records/mod.ts";
import type { FetchedPartition } from "../../../server/protocols/kafka/client/mod.ts";
import { ERROR_CODES, type ErrorName } from "../../../server/protocols/kafka/codec/mod.ts";

const DECODER = new TextDecoder();
const ERROR_NAMES: ReadonlyMap<number, keyof typeof ERROR_CODES> = new Map(
  Object.entries(ERROR_CODES).map(([name, code]) => [code as number, name as ErrorName]),
);

/** The options of a Fetch request. */
export interface FetchOptions {
  /** Default: 0. */
  readonly waitMs?: number;
  /** Default: 1 MB. */
  readonly maxBytes?: number;
  /** Default: `read_uncommitted`. */
  readonly isReadCommitted?: boolean;
  /** The consumer's current leader epoch. Default: none. */
  readonly leaderEpoch?: number;
  /** `client.rack`. Default: none. */
  readonly rack?: string;
}

/** The response for one partition. */
export interface Fetched extends FetchedPartition {
  /**
   * - `records`: the response has batches.
   * - `end`: it has none, and reports that the partition ends at the fetch offset.
   * - `pending`: it has none, and doesn't report that. The consumer fetches again.
   */
  readonly status: "records" | "end" | "pending" | ErrorName;
  /**
   * The records at or after the fetch offset, excluding aborted records and transaction markers.
   */
  readonly messages: readonly (readonly [offset: number, value: string])[];
  /** The values of `messages`. */
  readonly values: readonly string[];
  /** The offset of the consumer's next fetch. */
  readonly nextOffset: number;
}

/** Returns the name of an error code. */
export function errorNameOf(errorCode: number): ErrorName {
  return ERROR_NAMES.get(errorCode)!;
}

/**
 * Decodes the response to a fetch at `offset`, and drops aborted batches as Kafka's consumers do.
 */
export function decodeFetched(
  response: FetchedPartition,
  offset: number,
  { isReadCommitted = false }: FetchOptions,
): Fetched {
  const listed = [...response.abortedTransactions ?? []];
  const aborted = new Set<bigint>();
  const messages: [number, string][] = [];
  let nextOffset = offset;
  for (const batch of batchesIn(response.records!)) {
    const { baseOffset, isControl, isTransactional, lastOffsetDelta, producerId } =
      decodeBatchHeader(batch);
    nextOffset = baseOffset + lastOffsetDelta + 1;
    while (listed.length > 0 && listed[0]!.firstOffset < nextOffset) {
      aborted.add(listed.shift()!.producerId);
    }
    if (isControl) aborted.delete(producerId);
    if (isControl || (isTransactional && aborted.has(producerId))) continue;
    for (const message of readMessages(batch)) {
      if (message.offset < offset) continue;
      messages.push([message.offset, DECODER.decode(message.value ?? undefined)]);
    }
  }
  const end = isReadCommitted ? response.lastStableOffset : response.highWatermark;
  const status = statusOf(response, end <= offset);
  return { ...response, status, messages, values: messages.map(([, value]) => value), nextOffset };
}

function statusOf(response: FetchedPartition, isAtEnd: boolean): Fetched["status"] {
  if (response.errorCode !== ERROR_CODES.NONE) return errorNameOf(response.errorCode);
  if (response.records!.length > 0) return "records";
  return isAtEnd && response.preferredReadReplica < 0 ? "end" : "pending";
}

/**
 * Splits one call of a `Source` into requests, by broker and by size.
 *
 * @module
 */

import { Semaphore } from "../../../../world/mod.ts";
import { RejectedError } from "../../../common/mod.ts";
import { type Allocate, BrokerError, InvalidResponseError } from "./source_apis.ts";

/** Maximum number of brokers that one call queries concurrently. */
const CONCURRENCY = 8;
/** Maximum total size of the responses to one call, in bytes. It bounds the size of the result. */
const CALL_BYTES_MAX = 32 * 1024 * 1024;
/** Factor by which a chunk shrinks after its response was too large. */
const SHRINK_FACTOR = 10;

/** The result of an item that failed. */
export interface Failure {
  readonly error: string;
}

/** Returns the allocator for the responses to one call. */
export function callBudget(): Allocate {
  let totalBytes = 0;
  return (lengthBytes) => {
    totalBytes += lengthBytes;
    if (totalBytes <= CALL_BYTES_MAX) return new Uint8Array(lengthBytes);
    throw new RejectedError(
      `the source's responses exceed ${CALL_BYTES_MAX} bytes; select fewer topics or groups`,
    );
  };
}

/**
 * Sends the items in consecutive chunks. `send` returns the results of a non-empty prefix of its
 * chunk.
 */
export async function inChunks<Item, Result>(
  items: readonly Item[],
  { send, size }: { size: number; send: (chunk: Item[]) => Promise<Result[]> },
): Promise<Result[]> {
  const results: Result[] = [];
  while (results.length < items.length) {
    const chunk = items.slice(results.length, results.length + size);
    try {
      results.push(...await send(chunk));
    } catch (error) {
      if (!(error instanceof InvalidResponseError) || chunk.length === 1) throw error;
      size = Math.ceil(chunk.length / SHRINK_FACTOR);
    }
  }
  return results;
}

/**
 * Sends each item to the address at its index in `routes`. If a broker fails, only its items fail.
 */
export async function byBroker<Item, Result>(
  items: readonly Item[],
  { routes, send }: {
    routes: readonly (string | Failure)[];
    send: (address: string, items: Item[]) => Promise<Result[]>;
  },
): Promise<(Result | Failure)[]> {
  const results = new Array<Result | Failure>(items.length);
  const permits = new Semaphore(CONCURRENCY);
  const shares = Map.groupBy(items.keys(), (at) => routes[at]!);
  await Promise.all(Array.from(shares, async ([route, places]) => {
    const found = typeof route !== "string"
      ? route
      : await permits.take(() => send(route, places.map((at) => items[at]!))).catch(failureOf);
    places.forEach((at, index) => results[at] = Array.isArray(found) ? found[index]! : found);
  }));
  return results;
}

function failureOf(error: unknown): Failure {
  if (error instanceof BrokerError) return { error: error.message };
  throw error;
}

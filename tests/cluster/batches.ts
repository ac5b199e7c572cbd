/**
 * Produces and fetches record batches over HTTP, through one node and without retries. Shares no
 * code with `client/`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { batchesIn, readMessages } from "../../server/records/mod.ts";
import { producedBatch } from "../helpers/records/mod.ts";

/** Returns the URL for `name`: a single-partition topic, or a partition such as `logs/3`. */
function urlOf(port: number, name: string): string {
  const [topic, partition = 0] = name.split("/");
  return `http://127.0.0.1:${port}/v1/topics/${topic}/batches?partition=${partition}`;
}

/** Produces one batch, and returns its offset. Returns `null` after an error or a lost response. */
export function produceValues(
  port: number,
  name: string,
  values: readonly string[],
): Promise<number | null> {
  const body = producedBatch({ values, timestampMs: Date.now() }) as Uint8Array<ArrayBuffer>;
  const headers = { "content-type": "application/octet-stream" };
  return fetch(urlOf(port, name), { method: "POST", headers, body })
    .then(async (response) => (await response.json()).offset ?? null)
    .catch(() => null);
}

/**
 * Sends one fetch. `query` adds parameters, such as `waitMs=100`. After an error the result has no
 * values.
 */
export async function fetchValues(
  port: number,
  name: string,
  { offset, query = "" }: { offset: number; query?: string },
): Promise<{ status: number; values: string[] }> {
  const response = await fetch(`${urlOf(port, name)}&offset=${offset}${query && "&"}${query}`);
  const bytes = await response.bytes();
  const decoder = new TextDecoder();
  const messages = response.ok
    ? [...batchesIn(bytes)].flatMap((batch) => [...readMessages(batch)]).filter((each) =>
      each.offset >= offset
    )
    : [];
  for (const [i, message] of messages.entries()) assert.equal(message.offset, offset + i, name);
  return { status: response.status, values: messages.map(({ value }) => decoder.decode(value!)) };
}

/** Fetches all values of a topic from one node, starting at offset 0. */
export async function fetchTopic(topic: string, port: number, query = ""): Promise<string[]> {
  for (const read: string[] = [];;) {
    const { status, values } = await fetchValues(port, topic, { offset: read.length, query });
    assert.equal(status, 200, `${topic} at ${read.length}`);
    if (values.length === 0) return read;
    for (const value of values) read.push(value);
  }
}

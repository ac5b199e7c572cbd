/**
 * Sends messages as JSON, with an `Idempotency-Key` (docs/guides/http.md). The node recognizes a
 * request that is repeated by any process of the same user.
 *
 * @module
 */

import { apiPath } from "../common/api_path.ts";
import { InvalidRequestError } from "../common/errors.ts";
import { encodeJsonBytes } from "../common/json_bytes.ts";
import { encodeInput, isNewMessage } from "../common/message.ts";
import type { Bytes, MessageInput, NewRecord } from "../common/message_types.ts";
import type { HttpOptions, HttpRequest } from "../transport/http_transport.ts";

/**
 * Returns a message as the HTTP API takes it. A delay starts at `nowMs`. With `isRepeatable`, the
 * node adds the delay instead, because a repeated request must have the same content.
 *
 * @throws {InvalidRequestError | TypeError}
 */
export function messageJsonOf(
  input: Bytes | MessageInput,
  { isRepeatable, nowMs }: { isRepeatable: boolean; nowMs: number },
): object {
  const message = encodeInput(input, nowMs);
  if (!isNewMessage(message)) return { key: null, value: encodeJsonBytes(message), headers: [] };
  const { headers = [], key = null, timestampMs = null, value } = message;
  const delayMs = isRepeatable ? (input as MessageInput).delayMs : undefined;
  // `encodeInput` has put the due time into the last header.
  const own = delayMs === undefined ? headers : headers.slice(0, -1);
  return {
    key: encodeJsonBytes(key),
    value: encodeJsonBytes(value),
    headers: own.map(({ name, value }) => ({ name, value: encodeJsonBytes(value) })),
    ...delayMs !== undefined && { delayMs: Math.ceil(Math.max(0, delayMs)) },
    ...timestampMs !== null && { timestamp: new Date(timestampMs).toISOString() },
  };
}

/**
 * Only the node can choose a partition and still find a first attempt from before the topic has
 * grown. It keeps an array together only if the keys are equal.
 *
 * @throws {InvalidRequestError} if they differ.
 */
export function requireOneKey(records: readonly NewRecord[]): void {
  const [first, ...others] = records.map(({ fields: [key] }) => key && Buffer.from(key));
  if (others.every((key) => key === first || (first && key?.equals(first)))) return;
  throw new InvalidRequestError(
    "With an idempotencyKey, all messages need the same key: use transaction(), or name a partition.",
  );
}

/** Returns the options of a request with this key. A header can't hold every character. */
export function keyedOptions(idempotencyKey: string): HttpOptions {
  const key = idempotencyKey.replace(/[^!-$&-~]+/g, encodeURIComponent);
  return { headers: { "idempotency-key": key } };
}

/** Returns the request that appends JSON messages. */
export function appendRequest(topic: string, partition: number | null): HttpRequest {
  return `POST ${apiPath(["topics", topic, "messages"], { partition: partition ?? undefined })}`;
}

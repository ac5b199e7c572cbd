/**
 * Control headers: the message headers that affect how a queue delivers a message. This module is
 * pure.
 *
 * | header | written by | effect |
 * | ------ | ---------- | ------ |
 * | `walrus-deliver-after` | producers | no queue delivers the message before that time |
 * | `__dlq.queue` | the server | only the named queue delivers the message |
 *
 * `wire/deliver_after.ts` parses the first.
 *
 * ⛔ `__dlq.queue` is ignored in batches that a client wrote (rule O2 in
 * docs/internals/queues.md).
 *
 * @module
 */

import {
  type DelayLimits,
  DELIVER_AFTER,
  deliverAfterIn,
  parseDeliverAfter,
} from "../../../wire/deliver_after.ts";

export { DELIVER_AFTER, deliverAfterIn } from "../../../wire/deliver_after.ts";

/**
 * Names the only queue that delivers a message. The server sets it as the first header when a
 * redrive appends a dead letter's copy of a message to the source topic.
 *
 * ⛔ It is honored only in a batch that the server wrote (producer epoch `SERVER_EPOCH`), because
 * workers may copy a message's headers to other topics (rule O2 in docs/internals/queues.md).
 */
export const TARGET_QUEUE_HEADER = "__dlq.queue";

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();
/** A byte order mark is part of a queue's name. */
const NAME_DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** A message's key and value, followed by the name and value of each header. */
type Fields = readonly (Uint8Array | null)[];

/** Whether the first header restricts the message to a different queue. */
export function isForOtherQueue([, , name, value]: Fields, queue: string): boolean {
  return name?.length === TARGET_QUEUE_HEADER.length &&
    DECODER.decode(name) === TARGET_QUEUE_HEADER &&
    !!value && NAME_DECODER.decode(value) !== queue;
}

type Headers = readonly { readonly name: string; readonly value: Uint8Array | null }[];

/** Like {@link deliverAfterIn}, for decoded headers. */
export function deliverAfterOf(headers: Headers, limits: DelayLimits): number | string {
  const fields = headers.flatMap(({ name, value }) => [ENCODER.encode(name), value]);
  return deliverAfterIn([null, null, ...fields], limits);
}

/** Returns the error message for the first invalid header, or `null`. */
export function problemWithHeaders(
  headers: Headers,
  limits: DelayLimits,
): string | null {
  for (const { name, value } of headers) {
    const time = name === DELIVER_AFTER && value !== null ? parseDeliverAfter(value, limits) : 0;
    if (typeof time === "string") return time;
  }
  return null;
}

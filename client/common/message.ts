/**
 * Validation and conversion of application messages.
 *
 * @module
 */

import { encodeJson, isJson, isPlain } from "../../world/json_value.ts";
import { bytesProblem, textProblem } from "../../world/well_formed.ts";
import { InvalidRequestError, ServerError } from "./errors.ts";
import type { Bytes, MessageInput, NewMessage, NewRecord } from "./message_types.ts";
import { headerCountProblem } from "../../wire/batch_header.ts";
import { type DelayLimits, DELIVER_AFTER, deliverAfterIn } from "../../wire/deliver_after.ts";
import { splitPartition, TOPIC_NAME_RULE } from "../../wire/topic_name.ts";

const MESSAGE_USAGE = "{ value, key, headers: { name: value }, timestampMs, delayMs }";
export const DELAY_MS_MAX = 365 * 86_400_000;

/**
 * Encodes the JSON value, the headers and the delay of a message, and validates it.
 *
 * @throws {InvalidRequestError | TypeError}
 */
export function encodeInput(input: Bytes | MessageInput, nowMs: number): Bytes | NewMessage {
  let message = input as Bytes | NewMessage;
  if (isNewMessage(message)) {
    const { delayMs, headers, value } = input as MessageInput;
    if (isJson(value)) message = { ...message, value: encodeJson(value) };
    if (isPlain(headers)) {
      message = {
        ...message,
        headers: Object.entries(headers).map(([name, value]) => ({ name, value })),
      };
    }
    if (delayMs !== undefined) message = delayed(message, { delayMs, nowMs });
  } else if (isPlain(input)) {
    throw new InvalidRequestError(
      `Invalid message: an object belongs in the field value. Usage: ${MESSAGE_USAGE}`,
    );
  }
  const rejection = validateMessage(message);
  if (rejection !== null) throw rejection;
  return message;
}

function delayed(
  message: NewMessage,
  { delayMs, nowMs }: { delayMs: number; nowMs: number },
): NewMessage {
  if (!Number.isFinite(delayMs) || delayMs > DELAY_MS_MAX) {
    throw new InvalidRequestError(
      `Invalid delayMs ${delayMs}: expected milliseconds, up to a year.`,
    );
  }
  const { headers = [] } = message;
  if (!Array.isArray(headers)) return message; // `validateMessage()` explains it
  const due = { name: DELIVER_AFTER, value: `${Math.ceil(nowMs + Math.max(0, delayMs))}` };
  return { ...message, headers: [...headers.filter((each) => each?.name !== DELIVER_AFTER), due] };
}

/** Returns an error if the message can't be encoded without loss, or `null` if it is valid. */
export function validateMessage(message: Bytes | NewMessage): Error | null {
  const shapeProblem = isNewMessage(message) ? shapeProblemOf(message) : null;
  if (shapeProblem !== null) {
    return new TypeError(`Invalid message: ${shapeProblem}. Usage: ${MESSAGE_USAGE}`);
  }
  const problem = isNewMessage(message)
    ? problemOf(message)
    : bytesOrTextProblem(message, "A message");
  return problem === null ? null : new InvalidRequestError(problem);
}

/**
 * Finds missing and unknown fields. It runs for each message, so it avoids the generic rules of a
 * `Signature`.
 */
function shapeProblemOf(message: NewMessage): string | null {
  const { headers, value } = message;
  // ⛔ `JSON.stringify()` can return `undefined`. As a tombstone, it would delete the key.
  if (value === undefined) return "value is undefined; only null is a tombstone";
  if (headers !== undefined && !(Array.isArray(headers) && headers.every(hasValue))) {
    return "headers must be an object or an array, and each header needs a value or null";
  }
  // The other fields of a consumed message or job describe its source.
  if ("offset" in message && "partition" in message) return null;
  for (const name in message) {
    if (
      name === "value" || name === "key" || name === "headers" || name === "timestampMs" ||
      name === "delayMs"
    ) {
      continue;
    }
    return name === "partition"
      ? 'the partition belongs in the topic name, as in "logs/3"'
      : `the field ${name} is unknown`;
  }
  return null;
}

function hasValue(header: { value?: unknown } | null): boolean {
  return header?.value !== undefined;
}

function problemOf({ value, key, headers = [], timestampMs }: NewMessage): string | null {
  let problem = fieldProblem(value, "A message's value") ?? fieldProblem(key, "A message's key");
  for (const { name, value } of headers) {
    problem ??= typeof name === "string"
      ? fieldProblem(name, "A header key") ?? fieldProblem(value, "A header value")
      : "A header key must be a string.";
  }
  if (problem !== null) return problem;
  const isValidTimestamp = timestampMs === null || timestampMs === undefined ||
    (Number.isSafeInteger(timestampMs) && timestampMs >= 0);
  return isValidTimestamp
    ? null
    : `Invalid timestampMs ${timestampMs}: expected integer milliseconds since the Unix epoch.`;
}

function fieldProblem(field: Bytes | null | undefined, what: string): string | null {
  return field === null || field === undefined ? null : bytesOrTextProblem(field, what);
}

function bytesOrTextProblem(bytes: Bytes, what: string): string | null {
  return typeof bytes === "string" ? textProblem(bytes, what) : bytesProblem(bytes, what);
}

/** Returns whether the argument is a message object rather than a bare value. */
export function isNewMessage(message: Bytes | NewMessage): message is NewMessage {
  return typeof message === "object" && message !== null && "value" in message;
}

/** Encodes a string as UTF-8, and returns bytes unchanged. */
export function bytesOf(bytes: Bytes): Uint8Array {
  // Unlike `TextEncoder`, this takes short strings from a pool, which is several times as fast.
  return typeof bytes === "string" ? Buffer.from(bytes) : bytes;
}

/**
 * Converts a message to a record. `nowMs` is the default timestamp.
 * @throws {InvalidRequestError | TypeError}
 */
export function recordOf(input: Bytes | MessageInput, nowMs: number): NewRecord {
  const message = encodeInput(input, nowMs);
  if (!isNewMessage(message)) {
    return { timestampMs: nowMs, fields: [null, bytesOf(message)], earlierCounts: null };
  }
  const { headers = [], key = null, timestampMs, value } = message;
  const fields = [fieldOf(key), fieldOf(value)];
  for (const header of headers) fields.push(bytesOf(header.name), fieldOf(header.value));
  return { timestampMs: timestampMs ?? nowMs, fields, earlierCounts: null };
}

/**
 * Checks the headers of the records of one batch, as a node does for a message over HTTP. A node
 * parses only a sample of the batches, so it might acknowledge one that nobody can read.
 *
 * @throws {ServerError} with the code that HTTP has for the same message.
 */
export function validateHeaders(records: readonly NewRecord[], limits: DelayLimits): void {
  let allHeaders = 0;
  for (const [message, { fields }] of records.entries()) {
    const headers = (fields.length >> 1) - 1;
    allHeaders += headers;
    const problem = headerCountProblem({ allHeaders, headers, message });
    if (problem !== null) throw rejectionOf("tooLarge", problem);
    const time = deliverAfterIn(fields, limits);
    if (typeof time === "string") throw rejectionOf("invalidRecord", time);
  }
}

function rejectionOf(code: string, message: string): ServerError {
  return Object.assign(new ServerError(message), { code });
}

function fieldOf(bytes: Bytes | null): Uint8Array | null {
  return bytes === null ? null : bytesOf(bytes);
}

/** Splits `logs` or `logs/3` into topic and partition. @throws {InvalidRequestError} */
export function parseTopicPartition(name: string): { topic: string; partition: number | null } {
  const split = splitPartition(name);
  if (split !== null) return split;
  throw invalidTopicError(name);
}

/** Creates the error for a malformed topic or partition name. */
export function invalidTopicError(name: string): InvalidRequestError {
  return new InvalidRequestError(`Invalid topic name ${JSON.stringify(name)}: ${TOPIC_NAME_RULE}.`);
}

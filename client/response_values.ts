/**
 * Turns answers into values and errors.
 *
 * @module
 */

import {
  ForbiddenError,
  OffsetOutOfRangeError,
  OutcomeUnknownError,
  PartitionNeededError,
  PositionMovedError,
  ProtocolError,
  ServerError,
  TopicRecreatedError,
  UnavailableError,
  UnknownTopicError,
} from "./errors.ts";
import type { Command, Response } from "./wire/mod.ts";

/** Returns the value of an answer, or `null` if it can't be an answer to this command. */
export type ResponseReader<T> = (response: Response) => { value: T } | null;

export function readOk(response: Response): { value: void } | null {
  return response.kind === "ok" ? { value: undefined } : null;
}

export function readMessage(response: Response): { value: Uint8Array | null } | null {
  // Copy the message: the next read overwrites the buffer.
  if (response.kind === "payload") return { value: response.payload.slice() };
  return response.kind === "empty" ? { value: null } : null;
}

export function readJson<T>(response: Response): { value: T } | null {
  if (response.kind !== "json") return null;
  try {
    return { value: JSON.parse(response.text) as T };
  } catch (cause) {
    throw new ProtocolError("The node's answer is not valid JSON.", { cause });
  }
}

/** Makes the error for an `ERR` answer. Its first words say which class it is; the rest is for people. */
export function errorFrom(message: string): ServerError | OutcomeUnknownError {
  if (message.startsWith("unknown topic")) return new UnknownTopicError(message);
  if (message.startsWith("outcome unknown")) return new OutcomeUnknownError(message);
  if (message.startsWith("partition needed")) return new PartitionNeededError(message);
  if (message.startsWith("position moved")) return new PositionMovedError(message);
  if (message.startsWith("forbidden")) return new ForbiddenError(message);
  if (isUnavailable(message)) return new UnavailableError(message);
  if (message.startsWith("offset out of range: topic re-created")) {
    return new TopicRecreatedError(message);
  }
  if (message.startsWith("offset out of range")) return new OffsetOutOfRangeError(message);
  return new ServerError(message);
}

/** Whether the node can't serve now. Another node may be able to. */
export function isUnavailable(message: string): boolean {
  return message.startsWith("unavailable");
}

/** Whether the node closes the connection after this answer. Later requests on it have no effect then. */
export function closesConnection(message: string): boolean {
  return message.endsWith(": closing the connection");
}

export function unexpectedResponseError(command: Command, response: Response): ProtocolError {
  return new ProtocolError(
    `The node sent a wrong answer to ${command} (${response.kind}): is this a Walrus client port?`,
  );
}

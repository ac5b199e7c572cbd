/**
 * Converts text protocol responses to values and errors.
 *
 * @module
 */

import {
  ForbiddenError,
  OffsetMismatchError,
  OffsetOutOfRangeError,
  OutcomeUnknownError,
  PartitionRequiredError,
  ProtocolError,
  ServerError,
  TopicRecreatedError,
  UnavailableError,
  UnknownTopicError,
} from "../common/errors.ts";
import { CLOSING_SUFFIX, type Command, type Response } from "../../wire/mod.ts";

/**
 * Extracts the value from a response, or returns `null` if the response is invalid for the command.
 */
export type ResponseReader<T> = (response: Response) => { value: T } | null;

export function readOk(response: Response): { value: void } | null {
  return response.kind === "ok" ? { value: undefined } : null;
}

export function readMessage(response: Response): { value: Uint8Array | null } | null {
  // Copy the message, because the next read overwrites the buffer.
  if (response.kind === "payload") return { value: response.payload.slice() };
  return response.kind === "empty" ? { value: null } : null;
}

export function readJson<T>(response: Response): { value: T } | null {
  if (response.kind !== "json") return null;
  try {
    return { value: JSON.parse(response.text) as T };
  } catch (cause) {
    throw new ProtocolError("The node's response is not valid JSON.", { cause });
  }
}

/**
 * Creates the error for an `ERR` response. The message prefix selects the class, and the remainder
 * is free text.
 */
export function errorFrom(message: string): ServerError | OutcomeUnknownError {
  if (message.startsWith("unknown topic")) {
    const advice = /(?<=create it with )"walrus cli [a-z ]+ ([\w.-]+)".*/;
    return new UnknownTopicError(message.replace(advice, 'client.createTopic("$1")'));
  }
  if (message.startsWith("outcome unknown")) return new OutcomeUnknownError(message);
  if (message.startsWith("partition required")) return new PartitionRequiredError(message);
  if (message.startsWith("offset mismatch")) return new OffsetMismatchError(message);
  if (message.startsWith("forbidden")) return new ForbiddenError(message);
  if (isUnavailable(message)) return new UnavailableError(message);
  if (message.startsWith("offset out of range: topic re-created")) {
    return new TopicRecreatedError(message);
  }
  if (message.startsWith("offset out of range")) return new OffsetOutOfRangeError(message);
  return new ServerError(message);
}

/** Returns whether the error means that this node is unavailable. Another node may be available. */
export function isUnavailable(message: string): boolean {
  return message.startsWith("unavailable");
}

/**
 * Returns whether the node closes the connection after this error. If so, later requests on it have
 * no effect.
 */
export function closesConnection(message: string): boolean {
  return message.endsWith(CLOSING_SUFFIX);
}

export function unexpectedResponseError(command: Command, response: Response): ProtocolError {
  return new ProtocolError(
    `Unexpected response to ${command} (${response.kind}): is this a Walrus client port?`,
  );
}

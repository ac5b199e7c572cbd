/**
 * The errors that callers handle: their classes, their stable codes, and the one table from codes to `ERR` texts.
 *
 * @module
 */

import type { Resource } from "./acls.ts";
import {
  CallTooLongError,
  FIRST_OWN_CODE,
  RemoteError,
  RpcCode,
  RpcRejection,
} from "./call_errors.ts";
import {
  CorruptionError,
  DiskFullError,
  StoreFailedError,
  TooLargeError,
} from "../../storage/mod.ts";

/** The topic doesn't exist, or has no such partition. */
export class UnknownTopicError extends Error {
  override readonly name = "UnknownTopicError";
  /** @param topic Name of the topic or partition. */
  constructor(readonly topic: string) {
    const hint = topic.includes("/")
      ? "there is no such topic, or it has fewer partitions"
      : `walrus cli topics lists those that exist, walrus cli register ${topic} creates it`;
    super(`unknown topic ${topic}: ${hint}`);
  }
}

/** This node may not append to the segment now: it has no lease, doesn't lead the segment, or the segment is closed. */
export class NotLeaderError extends Error {
  override readonly name = "NotLeaderError";
}

/** The segment is being sealed. The next one takes new entries. */
export class SegmentClosedError extends Error {
  override readonly name = "SegmentClosedError";
}

/** No node could do it within the time limit. It was certainly not done. */
export class UnavailableError extends Error {
  override readonly name = "UnavailableError";
}

/** The request was forwarded, and no reply came: it may or may not have been done. */
export class OutcomeUnknownError extends Error {
  override readonly name = "OutcomeUnknownError";
}

/** An invalid setting, or one that differs from the existing topic's. */
export class InvalidSettingError extends Error {
  override readonly name = "InvalidSettingError";
}

/** A topic of this name exists already. */
export class TopicExistsError extends Error {
  override readonly name = "TopicExistsError";
  constructor(topic: string) {
    super(`topic ${topic} exists already`);
  }
}

/** The number of partitions is impossible: too many, or fewer than there are. */
export class InvalidPartitionsError extends Error {
  override readonly name = "InvalidPartitionsError";
}

/** The caller's share of what all use together is full, or the whole. */
export class ShareFullError extends Error {
  override readonly name = "ShareFullError";
}

/** The topic can't have so many replicas. */
export class InvalidReplicationFactorError extends Error {
  override readonly name = "InvalidReplicationFactorError";
}

/** A partition can't be assigned to these nodes. */
export class InvalidAssignmentError extends Error {
  override readonly name = "InvalidAssignmentError";
}

/** A batch of an idempotent producer doesn't follow the one before it: one of them is missing. */
export class OutOfOrderSequenceError extends Error {
  override readonly name = "OutOfOrderSequenceError";
}

/** A newer epoch of the producer has taken over. */
export class ProducerFencedError extends Error {
  override readonly name = "ProducerFencedError";
}

/** The producer's last transaction is still ending. The request can be repeated soon. */
export class TransactionEndingError extends Error {
  override readonly name = "TransactionEndingError";
}

/** The request doesn't fit the state of the producer's transaction: for example, none is open. */
export class InvalidTransactionStateError extends Error {
  override readonly name = "InvalidTransactionStateError";
}

/** The transactional id is unknown, or has another producer id. */
export class UnknownProducerError extends Error {
  override readonly name = "UnknownProducerError";
}

/** A producer asks for a timeout of its transactions that isn't allowed. */
export class InvalidTimeoutError extends Error {
  override readonly name = "InvalidTimeoutError";
}

/** An open transaction may yet move the group. The request can be repeated. */
export class OffsetPendingError extends Error {
  override readonly name = "OffsetPendingError";
  constructor(group: string, partition: string) {
    super(`an open transaction may move ${group} in ${partition}: try again when it has ended`);
  }
}

/** The group isn't at the position that the request names. */
export class PositionMovedError extends Error {
  override readonly name = "PositionMovedError";
}

/** The topic has no queue of that name. */
export class UnknownQueueError extends Error {
  override readonly name = "UnknownQueueError";
}

/** A client knows a leader epoch from before the topic was created again. */
export class FencedLeaderEpochError extends Error {
  override readonly name = "FencedLeaderEpochError";
}

/** There is no such leader epoch yet. */
export class UnknownLeaderEpochError extends Error {
  override readonly name = "UnknownLeaderEpochError";
}

/** The cluster has rejected this data directory for good. */
export class DirectoryRejectedError extends Error {
  override readonly name = "DirectoryRejectedError";
}

/** The topic has no entry at that offset, and never will. */
export class OffsetOutOfRangeError extends Error {
  override readonly name = "OffsetOutOfRangeError";
}

/** The entry was trimmed, by a request or by the topic's retention. */
export class TrimmedError extends OffsetOutOfRangeError {
  readonly firstOffset: number;
  constructor(entry: { topic: string; offset: number; firstOffset: number }) {
    super(
      `offset ${entry.offset} of ${entry.topic} was trimmed: its first offset is ${entry.firstOffset}`,
    );
    this.firstOffset = entry.firstOffset;
  }
}

/** The offset belongs to a deleted topic. Another topic has its name now. */
export class TopicRecreatedError extends OffsetOutOfRangeError {
  constructor(topic: string) {
    // Clients recognize this error by its first words (client/errors.ts).
    super(
      `topic re-created: topic ${topic} was deleted and created again, and its offsets start at 0 again: ` +
        "list its offsets, and begin there",
    );
  }
}

/** Another node's replica has a corrupt frame at the position to read. */
export class RemoteCorruptionError extends Error {
  override readonly name = "RemoteCorruptionError";
}

/**
 * A request that makes no sense in the present state. Metadata refuses a command, for instance because the state has
 * changed since it was proposed.
 */
export class RejectedError extends Error {
  override readonly name: string = "RejectedError";

  /** What another node gets besides the code and the message, as `RemoteError.detail`. */
  get rejectionDetail(): string {
    return "";
  }
}

/** The request is about one partition, and the topic has several. */
export class PartitionNeededError extends RejectedError {
  constructor(topic: string, partitions: number) {
    // Clients recognize this error by its first words (client/errors.ts).
    super(
      `partition needed: ${topic} has ${partitions} of them, from ${topic}/0 to ${topic}/${
        partitions - 1
      }`,
    );
  }
}

/** The client must log in first, or its name or password is wrong. */
export class UnauthenticatedError extends Error {
  override readonly name = "UnauthenticatedError";
}

/** The user has no right to do this. */
export class ForbiddenError extends Error {
  override readonly name = "ForbiddenError";
  /** @param resource What the missing right is for. */
  constructor(readonly resource: Resource, message: string) {
    super(message);
  }
}

/**
 * Errors with their codes. A code means the same on all nodes and in all versions. `number` is what a reply between
 * nodes carries. `words` begin the message: clients of the text protocol match on them (client/errors.ts), and nodes
 * before protocol version 6 pass the text on to their clients.
 */
const ERRORS = ([
  [0, "refused", "", RejectedError],
  [1, "internal", "internal error"],
  [2, "corrupt", "internal error", CorruptionError, RemoteCorruptionError],
  [3, "unknownTopic", "", UnknownTopicError],
  [4, "notLeader", "", NotLeaderError],
  [5, "segmentClosed", "", SegmentClosedError],
  [6, "invalidSetting", "", InvalidSettingError],
  [7, "unavailable", "unavailable", UnavailableError],
  [8, "outcomeUnknown", "outcome unknown", OutcomeUnknownError],
  // Must come before the class that it extends.
  [13, "topicRecreated", "offset out of range", TopicRecreatedError],
  [9, "offsetOutOfRange", "offset out of range", OffsetOutOfRangeError],
  [10, "diskFull", "disk full", DiskFullError],
  [11, "storageFailed", "storage failed", StoreFailedError],
  [12, "tooLarge", "too large", TooLargeError, CallTooLongError],
  [14, "topicExists", "", TopicExistsError],
  [15, "invalidPartitions", "", InvalidPartitionsError],
  [16, "invalidReplicationFactor", "", InvalidReplicationFactorError],
  [17, "outOfOrderSequence", "", OutOfOrderSequenceError],
  [18, "producerFenced", "", ProducerFencedError],
  [19, "fencedLeaderEpoch", "", FencedLeaderEpochError],
  [20, "unknownLeaderEpoch", "", UnknownLeaderEpochError],
  [22, "unauthenticated", "", UnauthenticatedError],
  [23, "forbidden", "forbidden", ForbiddenError],
  [24, "shareFull", "", ShareFullError],
  [25, "transactionEnding", "", TransactionEndingError],
  [26, "invalidTransactionState", "", InvalidTransactionStateError],
  [27, "unknownProducer", "", UnknownProducerError],
  [28, "invalidTimeout", "", InvalidTimeoutError],
  [29, "offsetPending", "", OffsetPendingError],
  [30, "positionMoved", "position moved", PositionMovedError],
  [31, "invalidAssignment", "", InvalidAssignmentError],
  [40, "unknownQueue", "", UnknownQueueError],
] as const).map(([number, code, words, ...types]) => ({
  number: FIRST_OWN_CODE + number,
  code,
  words,
  types: types as readonly (abstract new (...given: never[]) => Error)[],
}));
const INTERNAL = ERRORS[1]!;

/** The stable code of an error, see `ERRORS`. */
export type ErrorCode = typeof ERRORS[number]["code"];

/** The error's code, also if it happened on another node. */
export function errorCodeOf(error: unknown): ErrorCode {
  if (!(error instanceof RemoteError)) return rowOf(error).code;
  if (error.code === RpcCode.overloaded) return "unavailable";
  return (ERRORS.find(({ number }) => number === error.code) ?? INTERNAL).code;
}

/** The text after `ERR `: one line, without a stack trace. */
export function wireMessage(error: unknown): string {
  const message = (error instanceof Error ? error.message : String(error)).replace(/[\r\n]+/g, " ");
  // The other node has put the words in front.
  if (error instanceof RemoteError) return message;
  const { words } = rowOf(error);
  return words === "" ? message : `${words}: ${message}`;
}

/** Converts an error for the reply to another node. */
export function rejectionOf(error: unknown): RpcRejection {
  if (error instanceof RpcRejection) return error;
  // An error of a third node keeps its code.
  const number = error instanceof RemoteError ? error.code : rowOf(error).number;
  const detail = error instanceof RejectedError ? error.rejectionDetail : "";
  return new RpcRejection(number, wireMessage(error), new TextEncoder().encode(detail));
}

function rowOf(error: unknown): typeof ERRORS[number] {
  return ERRORS.find(({ types }) => types.some((type) => error instanceof type)) ?? INTERNAL;
}

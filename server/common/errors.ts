/**
 * The errors that callers handle: their classes, their stable codes, and the mapping from codes to
 * `ERR` messages.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";
import type { Resource } from "./acls.ts";
import {
  CallTooLargeError,
  FIRST_APPLICATION_CODE,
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

/** The topic or partition does not exist. */
export class UnknownTopicError extends Error {
  override readonly name = "UnknownTopicError";
  /**
   * @param topic Name of the topic or partition.
   * @param advice Replaces the default advice.
   */
  constructor(readonly topic: string, advice?: string) {
    const create = suggestCommand("walrus cli topics create", [topic]);
    const hint = topic.includes("/")
      ? "the topic or partition does not exist"
      : `create it with "${create}", or see "walrus cli topics list"`;
    super(`unknown topic ${topic}: ${advice ?? hint}`);
  }
}

/**
 * This node cannot append to the segment: it has no lease, is not the leader, or the segment is
 * closed.
 */
export class NotLeaderError extends Error {
  override readonly name = "NotLeaderError";
}

/** The segment is being sealed. New messages go to the next segment. */
export class SegmentClosedError extends Error {
  override readonly name = "SegmentClosedError";
}

/** No node could serve the request before the timeout. The request had no effect. */
export class UnavailableError extends Error {
  override readonly name = "UnavailableError";
}

/** The request was forwarded, but no response arrived. It may or may not have taken effect. */
export class OutcomeUnknownError extends Error {
  override readonly name = "OutcomeUnknownError";
}

/** A setting is invalid, or conflicts with that of the existing topic. */
export class InvalidSettingError extends Error {
  override readonly name = "InvalidSettingError";
}

/** A key or a value doesn't fit the schema that the request has chosen. */
export class SchemaMismatchError extends InvalidSettingError {}

/** A topic with this name already exists. */
export class TopicExistsError extends Error {
  override readonly name = "TopicExistsError";
  constructor(topic: string) {
    super(`topic ${topic} already exists`);
  }
}

/** The partition count exceeds the limit, or is below the topic's current count. */
export class InvalidPartitionsError extends Error {
  override readonly name = "InvalidPartitionsError";
}

/**
 * A resource limit is reached: either the cluster-wide limit, or the part of it that one user may
 * use.
 */
export class LimitExceededError extends Error {
  override readonly name = "LimitExceededError";
}

/** The replication factor is invalid. */
export class InvalidReplicationFactorError extends Error {
  override readonly name = "InvalidReplicationFactorError";
}

/** The replica assignment of a partition is invalid. */
export class InvalidAssignmentError extends Error {
  override readonly name = "InvalidAssignmentError";
}

/**
 * An idempotent producer's batch has an unexpected sequence number, so an earlier batch is missing.
 */
export class OutOfOrderSequenceError extends Error {
  override readonly name = "OutOfOrderSequenceError";
}

/** The producer was fenced by a newer producer epoch. */
export class ProducerFencedError extends Error {
  override readonly name = "ProducerFencedError";
}

/** The producer's previous transaction is still completing. Retriable. */
export class ConcurrentTransactionsError extends Error {
  override readonly name = "ConcurrentTransactionsError";
}

/**
 * The request is invalid in the current transaction state, for example because no transaction is
 * open.
 */
export class InvalidTransactionStateError extends Error {
  override readonly name = "InvalidTransactionStateError";
}

/** The transactional id is unknown, or maps to a different producer id. */
export class UnknownProducerError extends Error {
  override readonly name = "UnknownProducerError";
}

/** The requested transaction timeout is out of range. */
export class InvalidTimeoutError extends Error {
  override readonly name = "InvalidTimeoutError";
}

/** An open transaction has a pending offset commit for the group. Retriable. */
export class UnstableOffsetCommitError extends Error {
  override readonly name = "UnstableOffsetCommitError";
  constructor(group: string, partition: string) {
    super(
      `group ${group} has a pending transactional offset for ${partition}: retry after the transaction completes`,
    );
  }
}

/** The group's committed offset differs from the one that the request expects. */
export class OffsetMismatchError extends Error {
  override readonly name = "OffsetMismatchError";
}

/** The topic has no queue with that name. */
export class UnknownQueueError extends Error {
  override readonly name = "UnknownQueueError";
}

/**
 * The client's leader epoch has ended: the partition was restored, re-created or may have lost
 * data.
 */
export class FencedLeaderEpochError extends Error {
  override readonly name = "FencedLeaderEpochError";
}

/** The client's leader epoch is newer than the current one. */
export class UnknownLeaderEpochError extends Error {
  override readonly name = "UnknownLeaderEpochError";
}

/** The cluster has permanently rejected this data directory. */
export class DirectoryRejectedError extends Error {
  override readonly name = "DirectoryRejectedError";
}

/** The partition has no message at that offset, and never will. */
export class OffsetOutOfRangeError extends Error {
  override readonly name = "OffsetOutOfRangeError";
}

/** The offset belongs to a deleted topic, and a new topic has the same name. */
export class TopicRecreatedError extends OffsetOutOfRangeError {
  constructor(topic: string) {
    // Clients match on the prefix of this message (client/transport/response_values.ts).
    super(
      `topic re-created: topic ${topic} was deleted and created again, so its offsets restart at 0. ` +
        "Reset the consumer's offsets",
    );
  }
}

/** A remote replica has a corrupt frame at the requested position. */
export class RemoteCorruptionError extends Error {
  override readonly name = "RemoteCorruptionError";
}

/**
 * The request is invalid in the current state. For example, the metadata state machine rejects a
 * command because the state has changed since the command was proposed.
 */
export class RejectedError extends Error {
  override readonly name: string = "RejectedError";

  /**
   * Details that a remote caller receives as `RemoteError.detail`, along with the code and the
   * message.
   */
  get rejectionDetail(): string {
    return "";
  }
}

/** The condition of a change doesn't hold (`expected.ts`). */
export class ChangedError extends RejectedError {
  /** @param what Such as `the topic`. */
  constructor(
    readonly what: string,
    message: string =
      `nothing was done, because ${what} has changed since it was shown: look at it again`,
  ) {
    super(message);
  }
}

/** The request needs a single partition, but names a topic that has several. */
export class PartitionRequiredError extends RejectedError {
  constructor(topic: string, partitions: number) {
    const lastPartition = partitions - 1;
    // Clients match on the prefix of this message (client/transport/response_values.ts).
    super(
      `partition required: topic ${topic} has ${partitions} partitions; specify one from ${topic}/0 to ${topic}/${lastPartition}`,
    );
  }
}

/** The client has not authenticated, or its credentials are invalid. */
export class UnauthenticatedError extends Error {
  override readonly name = "UnauthenticatedError";
}

/** The user is not authorized to perform the operation. */
export class ForbiddenError extends Error {
  override readonly name = "ForbiddenError";
  /** @param resource The resource type of the missing ACL. */
  constructor(readonly resource: Resource, message: string) {
    super(message);
  }
}

/**
 * The error codes, which are stable across nodes and versions. `number` is the code in an RPC
 * response. `words` is the message prefix, which clients of the text protocol match on
 * (client/transport/response_values.ts).
 */
export const ERRORS = ([
  [32, "changed", "", ChangedError],
  [0, "conflict", "", RejectedError],
  [1, "internal", "internal error"],
  [2, "corrupt", "internal error", CorruptionError, RemoteCorruptionError],
  [3, "unknownTopic", "", UnknownTopicError],
  [4, "notLeader", "", NotLeaderError],
  [5, "segmentClosed", "", SegmentClosedError],
  [6, "invalidSetting", "", InvalidSettingError],
  [7, "unavailable", "unavailable", UnavailableError],
  [8, "outcomeUnknown", "outcome unknown", OutcomeUnknownError],
  // Must precede the row of its base class.
  [13, "topicRecreated", "offset out of range", TopicRecreatedError],
  [9, "offsetOutOfRange", "offset out of range", OffsetOutOfRangeError],
  [10, "diskFull", "disk full", DiskFullError],
  [11, "storageFailed", "storage failed", StoreFailedError],
  [12, "tooLarge", "too large", TooLargeError, CallTooLargeError],
  [14, "topicExists", "", TopicExistsError],
  [15, "invalidPartitions", "", InvalidPartitionsError],
  [16, "invalidReplicationFactor", "", InvalidReplicationFactorError],
  [17, "outOfOrderSequence", "", OutOfOrderSequenceError],
  [18, "producerFenced", "", ProducerFencedError],
  [19, "fencedLeaderEpoch", "", FencedLeaderEpochError],
  [20, "unknownLeaderEpoch", "", UnknownLeaderEpochError],
  [22, "unauthenticated", "", UnauthenticatedError],
  [23, "forbidden", "forbidden", ForbiddenError],
  [24, "limitExceeded", "", LimitExceededError],
  [25, "concurrentTransactions", "", ConcurrentTransactionsError],
  [26, "invalidTransactionState", "", InvalidTransactionStateError],
  [27, "unknownProducer", "", UnknownProducerError],
  [28, "invalidTimeout", "", InvalidTimeoutError],
  [29, "unstableOffsetCommit", "", UnstableOffsetCommitError],
  [30, "offsetMismatch", "offset mismatch", OffsetMismatchError],
  [31, "invalidAssignment", "", InvalidAssignmentError],
  [40, "unknownQueue", "", UnknownQueueError],
] as const).map(([number, code, words, ...types]) => ({
  number: FIRST_APPLICATION_CODE + number,
  code,
  words,
  types: types as readonly (abstract new (...args: never[]) => Error)[],
}));
const INTERNAL = ERRORS.find(({ code }) => code === "internal")!;

/** The stable code of an error. See `ERRORS`. */
export type ErrorCode = typeof ERRORS[number]["code"];

/** Returns the code of a local or remote error. */
export function errorCodeOf(error: unknown): ErrorCode {
  if (!(error instanceof RemoteError)) return rowOf(error).code;
  if (error.code === RpcCode.overloaded) return "unavailable";
  return (ERRORS.find(({ number }) => number === error.code) ?? INTERNAL).code;
}

/**
 * Returns a `catch` handler that yields `fallback` for an error with this code, and rethrows all
 * other errors.
 */
export function fallbackOn<T>(code: ErrorCode, fallback: T): (error: unknown) => T {
  return (error) => {
    if (errorCodeOf(error) === code) return fallback;
    throw error;
  };
}

/** Returns the message that follows `ERR `: one line, without a stack trace. */
export function wireMessage(error: unknown): string {
  const message = (error instanceof Error ? error.message : String(error)).replace(/[\r\n]+/g, " ");
  // The remote node has already added the prefix.
  if (error instanceof RemoteError) return message;
  const { words } = rowOf(error);
  return words === "" ? message : `${words}: ${message}`;
}

/** Converts an error for an RPC response. */
export function rejectionOf(error: unknown): RpcRejection {
  if (error instanceof RpcRejection) return error;
  // An error forwarded from a third node preserves its code.
  const number = error instanceof RemoteError ? error.code : rowOf(error).number;
  const detail = error instanceof RejectedError ? error.rejectionDetail : "";
  return new RpcRejection(number, wireMessage(error), new TextEncoder().encode(detail));
}

function rowOf(error: unknown): typeof ERRORS[number] {
  return ERRORS.find(({ types }) => types.some((type) => error instanceof type)) ?? INTERNAL;
}

/** Is part of the error for a new producer that must wait. Other nodes match on it. */
export const TOO_MANY_PRODUCERS = "has too many idempotency keys and producers";

/** Is part of the error for a batch whose sender and leader know different partition counts. */
export const PARTITIONS_ADDED = "partitions were added to the topic during the request";

/** Ends each message that a lost quorum can cause. */
export const LOST_QUORUM_ADVICE =
  "If a majority of the nodes is permanently lost, see docs/operating/runbooks/recovery.md#quorum-lost";

import assert from "node:assert/strict";
import {
  CorruptionError,
  DiskFullError,
  StoreFailedError,
  TooLargeError,
} from "../../../../storage/mod.ts";
import {
  ChangedError,
  ConcurrentTransactionsError,
  type ErrorCode,
  errorCodeOf,
  FencedLeaderEpochError,
  ForbiddenError,
  InvalidAssignmentError,
  InvalidPartitionsError,
  InvalidReplicationFactorError,
  InvalidSettingError,
  InvalidTimeoutError,
  InvalidTransactionStateError,
  LimitExceededError,
  NotLeaderError,
  OffsetMismatchError,
  OffsetOutOfRangeError,
  OutcomeUnknownError,
  OutOfOrderSequenceError,
  ProducerFencedError,
  RejectedError,
  RemoteError,
  RpcCode,
  SegmentClosedError,
  TopicExistsError,
  TopicRecreatedError,
  UnauthenticatedError,
  UnavailableError,
  UnknownLeaderEpochError,
  UnknownProducerError,
  UnknownQueueError,
  UnknownTopicError,
  UnstableOffsetCommitError,
} from "../../../common/mod.ts";
import { GroupError } from "../../../features/groups/mod.ts";
import { ERROR_CODES, type ErrorName } from "../codec/mod.ts";
import { errorFields, type Kind } from "./error_table.ts";

/**
 * The errors that clients retry automatically, according to their source code as of December 2026:
 *
 * - Java: `RetriableException` and the handlers in `admin/internals`.
 * - librdkafka: `rd_kafka_err_action` and `rd_kafka_handle_Produce_error`.
 * - franz-go: `kerr.IsRetriable`.
 * - Sarama: `isRetriableControllerError`, `isRetriableGroupCoordinatorError`, and the producer's
 *   `retryHandler`.
 *
 * Each list contains the errors that all of these clients retry.
 */
const REPEATED: Readonly<Record<Kind, readonly ErrorName[]>> = {
  produce: [
    "LEADER_NOT_AVAILABLE",
    "NOT_LEADER_OR_FOLLOWER",
    "REQUEST_TIMED_OUT",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "KAFKA_STORAGE_ERROR",
  ],
  read: ["LEADER_NOT_AVAILABLE", "NOT_LEADER_OR_FOLLOWER", "KAFKA_STORAGE_ERROR"],
  metadata: ["LEADER_NOT_AVAILABLE"],
  change: ["NOT_CONTROLLER"],
  group: ["NOT_COORDINATOR"],
  anyNode: ["COORDINATOR_NOT_AVAILABLE"],
  positions: ["COORDINATOR_LOAD_IN_PROGRESS"],
};
const SIDES = Object.keys(REPEATED) as Kind[];

/** A sample error for each code, and whether it is transient. */
const SAMPLES: Readonly<Record<ErrorCode, readonly [passes: boolean, Error]>> = {
  notLeader: [true, new NotLeaderError("")],
  segmentClosed: [true, new SegmentClosedError("")],
  unavailable: [true, new UnavailableError("")],
  outcomeUnknown: [true, new OutcomeUnknownError("")],
  changed: [false, new ChangedError("")],
  corrupt: [true, new CorruptionError("l", 0, "f", 0)],
  diskFull: [true, new DiskFullError("")],
  storageFailed: [true, new StoreFailedError("")],
  conflict: [false, new RejectedError("")],
  internal: [false, new RemoteError(RpcCode.internal, "", new Uint8Array(0))],
  unknownTopic: [false, new UnknownTopicError("t")],
  invalidSetting: [false, new InvalidSettingError("")],
  topicRecreated: [false, new TopicRecreatedError("t")],
  offsetOutOfRange: [false, new OffsetOutOfRangeError("")],
  tooLarge: [false, new TooLargeError("")],
  topicExists: [false, new TopicExistsError("t")],
  invalidPartitions: [false, new InvalidPartitionsError("")],
  invalidReplicationFactor: [false, new InvalidReplicationFactorError("")],
  invalidAssignment: [false, new InvalidAssignmentError("")],
  outOfOrderSequence: [false, new OutOfOrderSequenceError("")],
  producerFenced: [false, new ProducerFencedError("")],
  concurrentTransactions: [false, new ConcurrentTransactionsError("")],
  invalidTransactionState: [false, new InvalidTransactionStateError("")],
  unknownProducer: [false, new UnknownProducerError("")],
  invalidTimeout: [false, new InvalidTimeoutError("")],
  unstableOffsetCommit: [false, new UnstableOffsetCommitError("g", "t")],
  offsetMismatch: [false, new OffsetMismatchError("")],
  fencedLeaderEpoch: [false, new FencedLeaderEpochError("")],
  unknownLeaderEpoch: [false, new UnknownLeaderEpochError("")],
  unauthenticated: [false, new UnauthenticatedError("")],
  forbidden: [false, new ForbiddenError("topic", "")],
  limitExceeded: [false, new LimitExceededError("")],
  unknownQueue: [false, new UnknownQueueError("")],
};

function nameOf(error: Error, side: Kind): ErrorName {
  const { errorCode } = errorFields(error, side);
  return (Object.keys(ERROR_CODES) as ErrorName[]).find((name) => ERROR_CODES[name] === errorCode)!;
}

Deno.test("errorFields() returns a retriable code if and only if the error is transient", () => {
  for (const [code, [passes, error]] of Object.entries(SAMPLES)) {
    assert.equal(errorCodeOf(error), code);
    for (const side of SIDES) {
      // An admin change with an unknown outcome is not retried. The operator must check the result.
      const isRepeated = passes && !(code === "outcomeUnknown" && side === "change");
      const name = nameOf(error, side);
      assert.equal(REPEATED[side].includes(name), isRepeated, `${code} is ${name} for ${side}`);
    }
  }
});

Deno.test("errorFields() returns a retriable code if no coordinator is available", () => {
  for (const side of ["group", "positions"] as const) {
    const name = nameOf(new GroupError("unavailable", ""), side);
    assert.ok(REPEATED[side].includes(name), `${name} for ${side}`);
  }
});

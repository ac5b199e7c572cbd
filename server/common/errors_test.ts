import assert from "node:assert/strict";
import { CorruptionError, DiskFullError, TooLargeError } from "../../storage/mod.ts";
import {
  errorCodeOf,
  FencedLeaderEpochError,
  ForbiddenError,
  InvalidPartitionsError,
  InvalidReplicationFactorError,
  NotLeaderError,
  OffsetOutOfRangeError,
  OutcomeUnknownError,
  OutOfOrderSequenceError,
  ProducerFencedError,
  RejectedError,
  rejectionOf,
  TopicExistsError,
  UnauthenticatedError,
  UnavailableError,
  UnknownLeaderEpochError,
  UnknownTopicError,
  wireMessage,
} from "./errors.ts";
import { CallTooLargeError, RemoteError, RpcCode } from "../rpc/mod.ts";

/**
 * Errors with their codes, RPC numbers and `ERR` messages. Codes, numbers and message prefixes must
 * never change.
 */
const KNOWN = [
  [new RejectedError("no"), "conflict", 16, "no"],
  [new Error("a\nb"), "internal", 17, "internal error: a b"],
  [new CorruptionError("log", 1, "file", 2), "corrupt", 18, /^internal error: /],
  [new UnknownTopicError("t"), "unknownTopic", 19, /^unknown topic t: /],
  [new NotLeaderError("x"), "notLeader", 20, "x"],
  [new UnavailableError("x"), "unavailable", 23, "unavailable: x"],
  [new OutcomeUnknownError("x"), "outcomeUnknown", 24, "outcome unknown: x"],
  [new OffsetOutOfRangeError("x"), "offsetOutOfRange", 25, "offset out of range: x"],
  [new DiskFullError("x"), "diskFull", 26, "disk full: x"],
  [new TooLargeError("x"), "tooLarge", 28, "too large: x"],
  [new CallTooLargeError("x"), "tooLarge", 28, "too large: x"],
  [new TopicExistsError("t"), "topicExists", 30, "topic t already exists"],
  [new InvalidPartitionsError("x"), "invalidPartitions", 31, "x"],
  [new InvalidReplicationFactorError("x"), "invalidReplicationFactor", 32, "x"],
  [new OutOfOrderSequenceError("x"), "outOfOrderSequence", 33, "x"],
  [new ProducerFencedError("x"), "producerFenced", 34, "x"],
  [new FencedLeaderEpochError("x"), "fencedLeaderEpoch", 35, "x"],
  [new UnknownLeaderEpochError("x"), "unknownLeaderEpoch", 36, "x"],
  [new UnauthenticatedError("x"), "unauthenticated", 38, "x"],
  [new ForbiddenError("topic", "x"), "forbidden", 39, "forbidden: x"],
] as const;

Deno.test("An error preserves its code and message when it is forwarded between nodes", () => {
  for (const [error, code, number, text] of KNOWN) {
    const refusal = rejectionOf(error);
    assert.equal(refusal.code, number);
    const arrived = new RemoteError(refusal.code, refusal.message, refusal.detail);
    const again = rejectionOf(arrived);
    const twice = new RemoteError(again.code, again.message, again.detail);
    for (const known of [error, arrived, twice]) {
      assert.equal(errorCodeOf(known), code);
      if (typeof text === "string") assert.equal(wireMessage(known), text);
      else assert.match(wireMessage(known), text);
    }
  }
});

Deno.test("errorCodeOf() maps an overloaded node to unavailable, and unknown codes to internal", () => {
  const remote = (code: number) => new RemoteError(code, "x", new Uint8Array(0));
  assert.equal(errorCodeOf(remote(RpcCode.overloaded)), "unavailable");
  assert.equal(errorCodeOf(remote(RpcCode.internal)), "internal");
  assert.equal(errorCodeOf(remote(200)), "internal");
});

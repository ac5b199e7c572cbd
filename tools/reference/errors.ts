/**
 * Renders the error codes, with their representation in each protocol.
 *
 * @module
 */

import { type ErrorCode, ERRORS } from "../../server/common/errors.ts";
import { httpCodeOf, STATUSES } from "../../server/protocols/http/common/problems.ts";
import { errorNameOf } from "../../server/protocols/kafka/apis/error_table.ts";
import { code, table } from "./markdown.ts";

const MEANINGS: Readonly<Record<ErrorCode, string>> = {
  changed: "The object is no longer in the state that the request expects. Nothing was done.",
  concurrentTransactions: "The producer's previous transaction is still completing. Retry.",
  conflict: "The request is invalid in the current state of the cluster.",
  corrupt: "A replica's data is corrupt. Another replica may be intact.",
  diskFull: "A node's disk is full. Free disk space and retry.",
  fencedLeaderEpoch: "The client's leader epoch has ended, for example with a restore.",
  forbidden: "The user is not authorized. The message names the missing ACL.",
  internal: "An unexpected error occurred. Check the node's log.",
  invalidAssignment: "The replica assignment is invalid.",
  invalidPartitions: "The partition count exceeds the limit, or is below the current count.",
  invalidReplicationFactor: "The replication factor is invalid.",
  invalidSetting: "A setting is invalid, or conflicts with the existing topic.",
  invalidTimeout: "The transaction timeout is out of range.",
  invalidTransactionState: "The request is invalid in the transaction's current state.",
  limitExceeded: "A [limit](limits.md), or the user's fair share of it, is reached.",
  notLeader: "The node is not the leader of the partition. Retry.",
  offsetMismatch: "The group's committed offset differs from the one that the request expects.",
  offsetOutOfRange: "The offset is outside the partition's range of offsets.",
  outOfOrderSequence: "An earlier batch of the idempotent producer is missing.",
  outcomeUnknown: "The request may or may not have taken effect.",
  producerFenced: "A producer with a newer epoch has fenced this producer.",
  segmentClosed: "The segment is being sealed. Retry.",
  storageFailed: "A node's disk has failed. Retry on another node.",
  tooLarge: "The request or the message exceeds a size limit.",
  topicExists: "A topic with this name already exists.",
  topicRecreated: "The offset belongs to a deleted topic that had the same name.",
  unauthenticated: "The credentials are missing or invalid.",
  unavailable: "The request can't be served now and had no effect. Retry on any node.",
  unknownLeaderEpoch: "The client's leader epoch is newer than the node's.",
  unknownProducer: "The transactional id is unknown, or has a different producer id.",
  unknownQueue: "The topic has no queue with this name.",
  unknownTopic: "The topic or partition does not exist.",
  unstableOffsetCommit: "An open transaction has a pending offset commit for the group. Retry.",
};

function statusOf(errorCode: ErrorCode): string {
  const reported = httpCodeOf(errorCode);
  return `${STATUSES[reported]}${reported === errorCode ? "" : `, as ${code(reported)}`}`;
}

/** Returns the table of errors.md. */
export function errorTable(): string {
  const rows = ERRORS.toSorted((a, b) => a.code < b.code ? -1 : 1).map((error) => [
    code(error.code),
    MEANINGS[error.code],
    statusOf(error.code),
    code(errorNameOf(error.code, "produce")),
    error.words && code(`${error.words}:`),
  ]);
  return table(["Code", "Meaning", "HTTP status", "Kafka error", "Text protocol prefix"], rows);
}

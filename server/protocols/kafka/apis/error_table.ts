/**
 * The one table from the broker's errors to Kafka's error codes.
 *
 * @module
 */

import {
  type ErrorCode,
  errorCodeOf,
  ForbiddenError,
  rethrowBug,
  wireMessage,
} from "../../../common/mod.ts";
import { GroupError, type GroupProblem } from "../../../features/groups/mod.ts";
import { RecordBatchError } from "../../../records/mod.ts";
import { ThrottledError } from "../../../quotas/mod.ts";
import { ERROR_CODES, type ErrorName } from "../codec/mod.ts";

/**
 * What a request is about. Clients repeat a request only after certain errors, which depend on that, and take all others for
 * final.
 *
 * - `produce`: what the leader of a partition writes.
 * - `read`: Fetch, and questions about offsets.
 * - `metadata`: a topic in Metadata.
 * - `change`: changes of topics, settings and users, and questions about them.
 * - `group`: requests to the coordinator of groups. ⛔ After COORDINATOR_NOT_AVAILABLE, KafkaJS doesn't look for another one,
 *   and Sarama ends.
 * - `anyNode`: FindCoordinator and ListGroups. After NOT_COORDINATOR, a client would ask who coordinates: it just did, and
 *   Java's tools report it as an error.
 * - `positions`: OffsetFetch, which any node answers. ⛔ So it never sends a client to another coordinator: librdkafka then
 *   asks no more, and never reads the partition.
 */
export type Side = "produce" | "read" | "metadata" | "change" | "group" | "anyNode" | "positions";

type Codes = Readonly<Record<Side, ErrorName>>;

/** After these, clients look who can do it now, and ask again. */
const RETRY_AFTER_LOOKUP: Codes = {
  // ⛔ After NOT_ENOUGH_REPLICAS, producers don't look for another leader. If this node is cut off, there is one.
  produce: "NOT_LEADER_OR_FOLLOWER",
  read: "NOT_LEADER_OR_FOLLOWER",
  // ⛔ Clients mustn't take the topic for a missing one.
  metadata: "LEADER_NOT_AVAILABLE",
  change: "NOT_CONTROLLER",
  group: "NOT_COORDINATOR",
  anyNode: "COORDINATOR_NOT_AVAILABLE",
  positions: "COORDINATOR_LOAD_IN_PROGRESS",
};

/** Another replica may have the records, or room for them. */
const ON_THIS_DISK: Codes = {
  ...RETRY_AFTER_LOOKUP,
  produce: "KAFKA_STORAGE_ERROR",
  read: "KAFKA_STORAGE_ERROR",
};

/** ⛔ States that pass. Clients must repeat the request by themselves: a program that gets the error may end. */
const PASSING = {
  notLeader: RETRY_AFTER_LOOKUP,
  segmentClosed: RETRY_AFTER_LOOKUP,
  unavailable: RETRY_AFTER_LOOKUP,
  // Producers go on trying until the last node is upgraded.
  // Who repeats a change would be told that the topic exists already, and needn't know that it was done.
  outcomeUnknown: {
    ...RETRY_AFTER_LOOKUP,
    produce: "REQUEST_TIMED_OUT",
    change: "REQUEST_TIMED_OUT",
  },
  corrupt: ON_THIS_DISK,
  diskFull: ON_THIS_DISK,
  storageFailed: ON_THIS_DISK,
} as const satisfies Partial<Record<ErrorCode, Codes>>;

/** What repeating doesn't help with, whatever the request. */
const FINAL: Readonly<Record<Exclude<ErrorCode, keyof typeof PASSING>, ErrorName>> = {
  refused: "INVALID_REQUEST",
  internal: "UNKNOWN_SERVER_ERROR",
  // Producers and consumers go on asking for a while: another client may create the topic.
  unknownTopic: "UNKNOWN_TOPIC_OR_PARTITION",
  invalidSetting: "INVALID_CONFIG",
  topicRecreated: "OFFSET_OUT_OF_RANGE",
  offsetOutOfRange: "OFFSET_OUT_OF_RANGE",
  tooLarge: "MESSAGE_TOO_LARGE",
  topicExists: "TOPIC_ALREADY_EXISTS",
  invalidPartitions: "INVALID_PARTITIONS",
  invalidReplicationFactor: "INVALID_REPLICATION_FACTOR",
  invalidAssignment: "INVALID_REPLICA_ASSIGNMENT",
  outOfOrderSequence: "OUT_OF_ORDER_SEQUENCE_NUMBER",
  producerFenced: "INVALID_PRODUCER_EPOCH",
  // Only transactional producers get it, and they repeat their request.
  transactionEnding: "CONCURRENT_TRANSACTIONS",
  invalidTransactionState: "INVALID_TXN_STATE",
  unknownProducer: "INVALID_PRODUCER_ID_MAPPING",
  invalidTimeout: "INVALID_TRANSACTION_TIMEOUT",
  // Consumers ask again.
  offsetPending: "UNSTABLE_OFFSET_COMMIT",
  // Kafka's clients name no position that they expect.
  positionMoved: "INVALID_REQUEST",
  // After these two, consumers ask for new metadata first.
  fencedLeaderEpoch: "FENCED_LEADER_EPOCH",
  unknownLeaderEpoch: "UNKNOWN_LEADER_EPOCH",
  unauthenticated: "SASL_AUTHENTICATION_FAILED",
  // Another node has refused it, and its answer doesn't say what for.
  forbidden: "CLUSTER_AUTHORIZATION_FAILED",
  // ⛔ Not THROTTLING_QUOTA_EXCEEDED: clients would try again until their time is up, and never show the reason.
  shareFull: "POLICY_VIOLATION",
  unknownQueue: "GROUP_ID_NOT_FOUND",
};

/** The same for missing rights, by what they are for. */
const FORBIDDEN: Readonly<Record<ForbiddenError["resource"], ErrorName>> = {
  topic: "TOPIC_AUTHORIZATION_FAILED",
  group: "GROUP_AUTHORIZATION_FAILED",
  cluster: "CLUSTER_AUTHORIZATION_FAILED",
  transaction: "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
};

/** The same for what groups refuse. Members join again where that helps. */
const GROUP_ERRORS: Readonly<Record<Exclude<GroupProblem, "unavailable">, ErrorName>> = {
  invalidGroup: "INVALID_GROUP_ID",
  invalidSessionTimeout: "INVALID_SESSION_TIMEOUT",
  inconsistentProtocol: "INCONSISTENT_GROUP_PROTOCOL",
  memberIdRequired: "MEMBER_ID_REQUIRED",
  unknownMember: "UNKNOWN_MEMBER_ID",
  fencedInstance: "FENCED_INSTANCE_ID",
  illegalGeneration: "ILLEGAL_GENERATION",
  fencedEpoch: "FENCED_MEMBER_EPOCH",
  staleEpoch: "STALE_MEMBER_EPOCH",
  unreleasedInstance: "UNRELEASED_INSTANCE_ID",
  unsupportedAssignor: "UNSUPPORTED_ASSIGNOR",
  invalidPattern: "INVALID_REGULAR_EXPRESSION",
  invalidRequest: "INVALID_REQUEST",
  rebalancing: "REBALANCE_IN_PROGRESS",
  full: "GROUP_MAX_SIZE_REACHED",
  tooLarge: "UNKNOWN_SERVER_ERROR",
  notEmpty: "NON_EMPTY_GROUP",
  unknownGroup: "GROUP_ID_NOT_FOUND",
  subscribed: "GROUP_SUBSCRIBED_TO_TOPIC",
  metadataTooLarge: "OFFSET_METADATA_TOO_LARGE",
};

/** An error that only Kafka's protocol has, such as an impossible number in a request. */
export class KafkaError extends Error {
  override readonly name = "KafkaError";

  constructor(readonly code: ErrorName, message: string) {
    super(message);
  }
}

/** The error code and the text for a response. */
export interface ErrorFields {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

/** The same in a schema. */
export const RESULT = {
  errorCode: "int16",
  errorMessage: { type: "string", nullable: 0 },
} as const;

/** For a response without an error. */
export const NO_ERROR: ErrorFields = { errorCode: ERROR_CODES.NONE, errorMessage: null };

/**
 * Returns what a client is told about the error.
 *
 * @throws the error itself if it is a bug: that ends the connection, and is logged.
 */
export function errorFields(error: unknown, side: Side = "change"): ErrorFields {
  if (error instanceof GroupError) {
    const { message: errorMessage, problem } = error;
    const name = problem === "unavailable" ? RETRY_AFTER_LOOKUP[side] : GROUP_ERRORS[problem];
    return { errorCode: ERROR_CODES[name], errorMessage };
  }
  // ⛔ After NOT_COORDINATOR a member closes the connection, and sends no heartbeats until it has a new one.
  if (error instanceof ThrottledError && side === "group") {
    return { errorCode: ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS, errorMessage: error.message };
  }
  if (error instanceof KafkaError || error instanceof RecordBatchError) {
    return { errorCode: ERROR_CODES[error.code], errorMessage: error.message };
  }
  if (error instanceof ForbiddenError) {
    return { errorCode: ERROR_CODES[FORBIDDEN[error.resource]], errorMessage: error.message };
  }
  rethrowBug(error);
  const code = errorCodeOf(error);
  const name = code in PASSING
    ? PASSING[code as keyof typeof PASSING][side]
    : FINAL[code as keyof typeof FINAL];
  return { errorCode: ERROR_CODES[name], errorMessage: wireMessage(error) };
}

/** Returns only the code; `null` is no error. */
export function codeOf(error: unknown, side: Side): number {
  return error === null ? ERROR_CODES.NONE : errorFields(error, side).errorCode;
}

/**
 * The same for a request to the coordinator of transactions. `supportsProducerFenced`: its version has a code for a producer that must
 * end (KIP-588).
 */
export function transactionCodeOf(
  error: unknown,
  { supportsProducerFenced }: { supportsProducerFenced: boolean },
): number {
  const code = codeOf(error, "group");
  return supportsProducerFenced && code === ERROR_CODES.INVALID_PRODUCER_EPOCH
    ? ERROR_CODES.PRODUCER_FENCED
    : code;
}

/**
 * Does what a request wants, and says how it went, with the fields that `work` returns. After an error they are missing: the
 * response has their defaults.
 */
export async function outcomeOf<T extends object>(
  work: () => T | void | Promise<T | void>,
  side?: Side,
): Promise<ErrorFields & T> {
  try {
    return { ...NO_ERROR, ...await work() as T };
  } catch (error) {
    return errorFields(error, side) as ErrorFields & T;
  }
}

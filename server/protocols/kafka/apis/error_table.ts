/**
 * Maps broker errors to Kafka error codes.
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
 * The category of a request. Clients retry a different set of error codes in each category, and
 * treat the others as fatal.
 *
 * - `produce`: writes to a partition leader.
 * - `read`: Fetch and offset lookups.
 * - `metadata`: a topic in Metadata.
 * - `change`: admin requests for topics, settings and users.
 * - `group`: requests to the group coordinator. Avoid COORDINATOR_NOT_AVAILABLE: KafkaJS doesn't
 *   rediscover the coordinator after it, and Sarama stops.
 * - `anyNode`: FindCoordinator and ListGroups. NOT_COORDINATOR would make a client repeat the
 *   coordinator lookup, and the Java tools report it as an error.
 * - `positions`: OffsetFetch, which any node serves. Never redirect the client to another
 *   coordinator: librdkafka then stops retrying and never consumes the partition.
 */
export type Kind = "produce" | "read" | "metadata" | "change" | "group" | "anyNode" | "positions";

type Codes = Readonly<Record<Kind, ErrorName>>;

/** Codes that make clients refresh the leader or coordinator and retry. */
const RETRY_AFTER_LOOKUP: Codes = {
  // Not NOT_ENOUGH_REPLICAS, which triggers no metadata refresh. If this node is isolated, there is
  // a new leader.
  produce: "NOT_LEADER_OR_FOLLOWER",
  read: "NOT_LEADER_OR_FOLLOWER",
  // Clients must not conclude that the topic doesn't exist.
  metadata: "LEADER_NOT_AVAILABLE",
  change: "NOT_CONTROLLER",
  group: "NOT_COORDINATOR",
  anyNode: "COORDINATOR_NOT_AVAILABLE",
  positions: "COORDINATOR_LOAD_IN_PROGRESS",
};

/** Codes for local storage errors. Another replica may have the records. */
const STORAGE_ERROR_CODES: Codes = { ...RETRY_AFTER_LOOKUP, read: "KAFKA_STORAGE_ERROR" };

/**
 * Transient errors. They must map to retriable codes, because an application may exit on any other
 * error.
 */
const TRANSIENT_ERRORS = {
  notLeader: RETRY_AFTER_LOOKUP,
  segmentClosed: RETRY_AFTER_LOOKUP,
  unavailable: RETRY_AFTER_LOOKUP,
  // Not NOT_CONTROLLER for admin requests: an automatic retry could report that the topic already
  // exists, although this request created it.
  outcomeUnknown: {
    ...RETRY_AFTER_LOOKUP,
    produce: "REQUEST_TIMED_OUT",
    change: "REQUEST_TIMED_OUT",
  },
  corrupt: STORAGE_ERROR_CODES,
  // The only storage error that a producer can't avoid by asking another node.
  diskFull: { ...STORAGE_ERROR_CODES, produce: "KAFKA_STORAGE_ERROR" },
  storageFailed: STORAGE_ERROR_CODES,
} as const satisfies Partial<Record<ErrorCode, Codes>>;

/** Errors that have the same code in every category. */
const PERMANENT: Readonly<Record<Exclude<ErrorCode, keyof typeof TRANSIENT_ERRORS>, ErrorName>> = {
  conflict: "INVALID_REQUEST",
  internal: "UNKNOWN_SERVER_ERROR",
  // Producers and consumers retry for a while, because another client may create the topic.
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
  // Only transactional producers receive it, and they retry.
  concurrentTransactions: "CONCURRENT_TRANSACTIONS",
  invalidTransactionState: "INVALID_TXN_STATE",
  unknownProducer: "INVALID_PRODUCER_ID_MAPPING",
  invalidTimeout: "INVALID_TRANSACTION_TIMEOUT",
  // Consumers retry.
  unstableOffsetCommit: "UNSTABLE_OFFSET_COMMIT",
  // Kafka clients don't send conditional offset commits.
  offsetMismatch: "INVALID_REQUEST",
  // Their only conditional change is the deletion of a topic by its id.
  changed: "UNKNOWN_TOPIC_ID",
  // After either leader epoch error, consumers refresh their metadata and retry.
  fencedLeaderEpoch: "FENCED_LEADER_EPOCH",
  unknownLeaderEpoch: "UNKNOWN_LEADER_EPOCH",
  unauthenticated: "SASL_AUTHENTICATION_FAILED",
  // Another node denied the request, and its response doesn't include the resource type.
  forbidden: "CLUSTER_AUTHORIZATION_FAILED",
  // Not THROTTLING_QUOTA_EXCEEDED, which clients retry until they time out, without showing the
  // reason.
  limitExceeded: "POLICY_VIOLATION",
  unknownQueue: "GROUP_ID_NOT_FOUND",
};

/** Authorization errors by resource type. */
const FORBIDDEN: Readonly<Record<ForbiddenError["resource"], ErrorName>> = {
  topic: "TOPIC_AUTHORIZATION_FAILED",
  group: "GROUP_AUTHORIZATION_FAILED",
  cluster: "CLUSTER_AUTHORIZATION_FAILED",
  transactionalId: "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
};

/** Group errors. Members rejoin after some of them. */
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
  possiblyDelayed: "COORDINATOR_LOAD_IN_PROGRESS",
  unreleasedInstance: "UNRELEASED_INSTANCE_ID",
  unsupportedAssignor: "UNSUPPORTED_ASSIGNOR",
  invalidPattern: "INVALID_REGULAR_EXPRESSION",
  invalidRequest: "INVALID_REQUEST",
  rebalancing: "REBALANCE_IN_PROGRESS",
  full: "GROUP_MAX_SIZE_REACHED",
  tooLarge: "UNKNOWN_SERVER_ERROR",
  groupNotEmpty: "NON_EMPTY_GROUP",
  unknownGroup: "GROUP_ID_NOT_FOUND",
  subscribed: "GROUP_SUBSCRIBED_TO_TOPIC",
  metadataTooLarge: "OFFSET_METADATA_TOO_LARGE",
};

/** An error with an explicit Kafka error code, such as for an invalid request field. */
export class KafkaError extends Error {
  override readonly name = "KafkaError";

  constructor(readonly code: ErrorName, message: string) {
    super(message);
  }
}

/** Returns an INVALID_REQUEST error. */
export function invalidRequest(message: string): KafkaError {
  return new KafkaError("INVALID_REQUEST", message);
}

/** The error code and message of a response. */
export interface ErrorFields {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

/** The schema of {@link ErrorFields}. */
export const RESULT = {
  errorCode: "int16",
  errorMessage: { type: "string", nullable: 0 },
} as const;

/** The error fields of a successful response. */
export const NO_ERROR: ErrorFields = { errorCode: ERROR_CODES.NONE, errorMessage: null };

/**
 * Converts an error to a response's error code and message.
 *
 * @throws the error itself if it is a bug. The session logs it and closes the connection.
 */
export function errorFields(error: unknown, kind: Kind = "change"): ErrorFields {
  if (error instanceof GroupError) {
    const { message: errorMessage, problem } = error;
    const name = problem === "unavailable" ? RETRY_AFTER_LOOKUP[kind] : GROUP_ERRORS[problem];
    return { errorCode: ERROR_CODES[name], errorMessage };
  }
  // Not NOT_COORDINATOR, after which a member disconnects and sends no heartbeats until it has
  // reconnected.
  if (error instanceof ThrottledError && kind === "group") {
    return { errorCode: ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS, errorMessage: error.message };
  }
  if (error instanceof KafkaError || error instanceof RecordBatchError) {
    return { errorCode: ERROR_CODES[error.code], errorMessage: error.message };
  }
  if (error instanceof ForbiddenError) {
    return { errorCode: ERROR_CODES[FORBIDDEN[error.resource]], errorMessage: error.message };
  }
  rethrowBug(error);
  const name = errorNameOf(errorCodeOf(error), kind);
  return { errorCode: ERROR_CODES[name], errorMessage: wireMessage(error) };
}

/** Returns the name of the Kafka error for a broker error code. */
export function errorNameOf(code: ErrorCode, kind: Kind): ErrorName {
  return code in TRANSIENT_ERRORS
    ? TRANSIENT_ERRORS[code as keyof typeof TRANSIENT_ERRORS][kind]
    : PERMANENT[code as keyof typeof PERMANENT];
}

/** Returns only the error code. `null` maps to NONE. */
export function codeOf(error: unknown, kind: Kind): number {
  return error === null ? ERROR_CODES.NONE : errorFields(error, kind).errorCode;
}

/**
 * Like {@link codeOf}, for the transaction coordinator. `supportsProducerFenced` specifies whether
 * the request version supports PRODUCER_FENCED (KIP-588).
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
 * Runs `work` and returns its fields together with the error fields. After an error, only the error
 * fields are returned, so the response uses the defaults for the others.
 */
export async function outcomeOf<T extends object>(
  work: () => T | void | Promise<T | void>,
  kind?: Kind,
): Promise<ErrorFields & T> {
  try {
    return { ...NO_ERROR, ...await work() as T };
  } catch (error) {
    return errorFields(error, kind) as ErrorFields & T;
  }
}

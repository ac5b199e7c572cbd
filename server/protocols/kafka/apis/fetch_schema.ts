/**
 * The request and response of Fetch.
 *
 * @module
 */

import type { ConsumerPosition, ReportedOffsets } from "../../../controller/mod.ts";
import type { KafkaRecords } from "../../../records/mod.ts";
import { type ApiSchema, type Decoded, optional } from "../codec/mod.ts";

/** The `read_committed` isolation level. */
export const READ_COMMITTED = 1;
/** Upper bound of a request's `maxWaitMs`. */
export const WAIT_MS_MAX = 60_000;

/**
 * Version 5: log start offset. 7: fetch sessions. 9: leader epochs. 11: rack id. 12: last fetched
 * epoch.
 */
export const FETCH = {
  key: 1,
  versions: [4, 12],
  flexible: 12,
  isPrompt: true,
  request: {
    replicaId: { type: "int32", default: -1 },
    maxWaitMs: "int32",
    minBytes: "int32",
    maxBytes: { type: "int32", default: 0x7fffffff },
    isolationLevel: { type: "int8", default: 0 },
    sessionId: { type: "int32", since: 7, default: 0 },
    sessionEpoch: { type: "int32", since: 7, default: -1 },
    topics: [{
      topic: "string",
      partitions: [{
        partition: "int32",
        currentLeaderEpoch: { type: "int32", since: 9, default: -1 },
        fetchOffset: "int64",
        lastFetchedEpoch: { type: "int32", since: 12, default: -1 },
        logStartOffset: { type: "int64", since: 5, default: -1 },
        partitionMaxBytes: "int32",
      }],
    }],
    forgottenTopicsData: optional([{ topic: "string", partitions: ["int32"] }], { since: 7 }),
    rackId: { type: "string", since: 11, default: "" },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: { type: "int16", since: 7 },
    sessionId: { type: "int32", since: 7, default: 0 },
    responses: [{
      topic: "string",
      partitions: [{
        partitionIndex: "int32",
        errorCode: "int16",
        highWatermark: "int64",
        lastStableOffset: { type: "int64", default: -1 },
        logStartOffset: { type: "int64", since: 5, default: -1 },
        abortedTransactions: optional([{ producerId: "id64", firstOffset: "int64" }], {
          nullable: 4,
        }),
        preferredReadReplica: { type: "int32", since: 11, default: -1 },
        records: { type: "records", nullable: 0 },
      }],
    }],
  },
} as const satisfies ApiSchema;

/** A decoded request. */
export type FetchRequest = Decoded<typeof FETCH["request"]>;
/** Requested partitions of one topic. */
export interface TopicRequest {
  readonly topic: string;
  readonly partitions: readonly PartitionRequest[];
}

/** The consumer's position and size limit in one partition. */
export interface PartitionRequest {
  readonly partition: number;
  /** The internal name, if a fetch session has already validated it. */
  readonly name?: string;
  /**
   * Whether a fetch session has told the client that there is more to read. The response may then
   * omit the partition.
   */
  readonly isBehind?: boolean;
  readonly currentLeaderEpoch: number;
  readonly fetchOffset: number;
  readonly partitionMaxBytes: number;
}

/** The response for one partition. */
export interface PartitionResult extends ReportedOffsets {
  partitionIndex: number;
  errorCode: number;
  records: Uint8Array[];
  abortedTransactions?: KafkaRecords["aborted"];
  preferredReadReplica?: number;
}

/** The response for a {@link TopicRequest}. */
export interface TopicResult {
  topic: string;
  partitions: PartitionResult[];
}

/** Returns the consumer's position in the partition with this internal name. */
export function positionOf(
  partition: string,
  { currentLeaderEpoch, fetchOffset: offset }: PartitionRequest,
  { isolationLevel }: FetchRequest,
): ConsumerPosition {
  const leaderEpoch = currentLeaderEpoch || -1; // see `checkEpoch()`
  return { partition, offset, leaderEpoch, isUncommitted: isolationLevel !== READ_COMMITTED };
}

/**
 * A result without records or offsets. librdkafka treats null records as malformed and retries
 * immediately.
 */
export function emptyResult(partitionIndex: number, errorCode: number): PartitionResult {
  return {
    partitionIndex,
    errorCode,
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    records: [],
  };
}

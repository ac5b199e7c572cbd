/**
 * Classifies a Kafka request before it is decoded: its memory estimate (see `memory_gate.ts`) and
 * how it is throttled.
 *
 * @module
 */

import { getInt16 } from "../../../world/mod.ts";
import { type Estimate, PARTITION_STATE_BYTES, REQUEST_CLASSES } from "../mod.ts";
import type { ApiSchema } from "./codec/mod.ts";
import { type ApiName, APIS } from "./frames.ts";

/** Estimated heap bytes per request byte. Measured for Fetch, which has the highest ratio. */
const STATE_BYTES_PER_BYTE = 16;

/**
 * APIs whose memory use is estimated from the request's size. For any other API, including a new
 * one, the node reserves enough for every partition in the cluster. The listed APIs must not wait
 * behind those large reservations.
 */
const PROPORTIONAL_APIS: readonly ApiName[] = [
  "AddOffsetsToTxn",
  "AddPartitionsToTxn",
  "ApiVersions",
  "ConsumerGroupHeartbeat",
  "EndTxn",
  "Fetch",
  "FindCoordinator",
  "Heartbeat",
  "InitProducerId",
  "JoinGroup",
  "LeaveGroup",
  "ListOffsets",
  "OffsetCommit",
  "OffsetForLeaderEpoch",
  "Produce",
  "SaslAuthenticate",
  "SaslHandshake",
  "ShareAcknowledge",
  "ShareFetch",
  "ShareGroupHeartbeat",
  "SyncGroup",
  "TxnOffsetCommit",
];
const PROPORTIONAL: ReadonlySet<ApiSchema | undefined> = new Set(
  PROPORTIONAL_APIS.map((name) => APIS[name]),
);

/** APIs that a consumer needs to get and read its partitions. */
const CONSUMER_APIS: readonly ApiName[] = [
  "ConsumerGroupHeartbeat",
  "Fetch",
  "JoinGroup",
  "ListOffsets",
  "OffsetFetch",
  "OffsetForLeaderEpoch",
  "ShareFetch",
  "ShareGroupHeartbeat",
  "SyncGroup",
];
const METADATA_APIS: readonly ApiName[] = [
  "DescribeCluster",
  "DescribeTopicPartitions",
  "Metadata",
];
const TRAFFIC_CLASSES: ReadonlyMap<ApiSchema | undefined, number> = new Map<ApiSchema, number>([
  ...METADATA_APIS.map((name) => [APIS[name], REQUEST_CLASSES.metadata] as const),
  ...CONSUMER_APIS.map((name) => [APIS[name], REQUEST_CLASSES.consumer] as const),
]);

const API_BY_KEY: ReadonlyMap<number, ApiSchema> = new Map(
  Object.values(APIS).map((api) => [api.key, api]),
);

/** Returns the API of the request that starts at `start`, or `undefined` if its key is unknown. */
export function apiOf(bytes: Uint8Array, start = 0): ApiSchema | undefined {
  return API_BY_KEY.get(getInt16(bytes, start));
}

/**
 * Returns the arguments of `MemoryGate.begin()`.
 *
 * @param partitions Number of partitions in the cluster.
 */
export function estimateOf(frame: Uint8Array, partitions: number): Estimate {
  const api = apiOf(frame);
  const mayGrow = !PROPORTIONAL.has(api);
  const trafficClass = TRAFFIC_CLASSES.get(api) ?? REQUEST_CLASSES.other;
  // A listing may have a million rows.
  if (api === APIS.ListGroups || api === APIS.ListTransactions) {
    return { bytes: Infinity, mayGrow, trafficClass, isListing: true };
  }
  const clusterBytes = mayGrow ? PARTITION_STATE_BYTES * partitions : 0;
  return { bytes: STATE_BYTES_PER_BYTE * frame.length + clusterBytes, mayGrow, trafficClass };
}

/**
 * Classifies a Kafka request before it is decoded: its memory estimate (see `admission.ts`) and how it is throttled.
 *
 * @module
 */

import { PARTITION_STATE_BYTES } from "../mod.ts";
import type { ApiSchema } from "./codec/mod.ts";
import { type ApiName, APIS } from "./frames.ts";

/** Estimated heap bytes per request byte. Measured for Fetch, which has the highest ratio. */
const STATE_BYTES_PER_BYTE = 16;

/**
 * APIs whose memory use is proportional to the request size. They must not queue behind large metadata responses. Any
 * other API, including a new one, is assumed to touch every partition in the cluster.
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
const PROPORTIONAL_KEYS: ReadonlySet<number> = new Set(
  PROPORTIONAL_APIS.map((name) => APIS[name].key),
);

const NEVER_DELAYED_KEYS: ReadonlySet<number> = new Set(
  Object.values<ApiSchema>(APIS).filter((api) => api.isNeverDelayed).map(({ key }) => key),
);

const LOOKUP_KEYS: ReadonlySet<number> = new Set(
  Object.values<ApiSchema>(APIS).filter((api) => api.isLookup).map(({ key }) => key),
);

/** Whether a request's API has `isLookup`. */
export function isLookupFrame(frame: Uint8Array): boolean {
  return LOOKUP_KEYS.has(keyOf(frame));
}

/** Whether a request's API has `isNeverDelayed`. */
export function isNeverDelayedFrame(frame: Uint8Array): boolean {
  return NEVER_DELAYED_KEYS.has(keyOf(frame));
}

/** Whether a frame is a Produce request. Such a frame consists mostly of records, which aren't decoded into objects. */
export function isProduceFrame(frame: Uint8Array): boolean {
  return keyOf(frame) === APIS.Produce.key;
}

/**
 * Returns the arguments of `Admission.begin()`.
 *
 * @param partitions Number of partitions in the cluster.
 */
export function estimateOf(
  frame: Uint8Array,
  partitions: number,
): { bytes: number; mayGrow: boolean } {
  const mayGrow = !PROPORTIONAL_KEYS.has(keyOf(frame));
  const clusterBytes = mayGrow ? PARTITION_STATE_BYTES * partitions : 0;
  return { bytes: STATE_BYTES_PER_BYTE * frame.length + clusterBytes, mayGrow };
}

function keyOf(frame: Uint8Array): number {
  return frame[0]! << 8 | frame[1]!;
}

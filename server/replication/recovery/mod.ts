/**
 * Failover of a segment's leader. `failover.ts` detects the failure, and `recovery.ts` fences the
 * replicas, chooses the length, and seals the segment. Uses `segment/`, `follower/` and `leader/`.
 *
 * @module
 */

export * from "./failover.ts";
export * from "./recovery.ts";

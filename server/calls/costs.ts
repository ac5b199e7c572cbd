/**
 * The costs of calls against the caller's storage quota (`quotas/storage_quotas.ts`).
 *
 * Throttling must never make a consumer lose its partitions or leases (rule L3 in
 * docs/internals/memory.md).
 *
 * @module
 */

import { PARTITIONS_MAX } from "../common/mod.ts";
import { type CallCost, OVERDRAFT_MS } from "../quotas/mod.ts";

/**
 * Maximum time that a call waits while its user exceeds the storage quota, in milliseconds. Urgent
 * calls are admitted until the user is `OVERDRAFT_MS` worth of quota in debt. Waiting twice that
 * long leaves time for the quota to pay off this debt.
 */
const WAIT_MS_MAX = 2 * OVERDRAFT_MS;
/**
 * Maximum time that the storage quota delays a call to a group or transaction coordinator, in
 * milliseconds. Keep it short: a group member's heartbeats queue behind the delayed call, and its
 * session timeout can be as low as 6 s.
 */
const COORDINATOR_WAIT_MS_MAX = 1000;
/** Size of one new partition in a metadata command, in bytes. */
const PARTITION_BYTES = 100;
/** Typical charge for a committed offset, in bytes. */
const OFFSET_BYTES = 100;

/** Never throttled. Anything that the call stores is still charged when it is appended. */
export const FREE = null;
/** The default cost, for a call that may write a metadata command. */
export const COMMAND: CallCost = { priority: "start", waitMsMax: WAIT_MS_MAX, bytes: 1024 };
/** Cost of a call that is throttled here, but whose writes are charged when they are appended. */
export const START: CallCost = { ...COMMAND, bytes: 0 };
export const FINISH: CallCost = { ...START, priority: "finish" };
export const COORDINATOR_START: CallCost = { ...START, waitMsMax: COORDINATOR_WAIT_MS_MAX };
export const COORDINATOR_FINISH: CallCost = { ...FINISH, waitMsMax: COORDINATOR_WAIT_MS_MAX };

/** Cost of a metadata command that a group member's heartbeats may queue behind. */
export const SHORT_COMMAND: CallCost = { ...COMMAND, waitMsMax: COORDINATOR_WAIT_MS_MAX };

/**
 * Returns the quota cost of one chunk of an offset commit. Chunks after the first are delayed but
 * never rejected. Otherwise the client would retry the entire commit, and never get to its end
 * (rule L3 in docs/internals/memory.md). The delays don't end the member's session, because each
 * chunk renews it.
 */
export function costOfCommit(
  offsets: readonly { isContinuation?: boolean | undefined }[],
): CallCost {
  const cost = { ...COORDINATOR_START, expectedBytes: OFFSET_BYTES * offsets.length };
  return offsets[0]?.isContinuation ? { ...cost, priority: "finish", isNeverRejected: true } : cost;
}

/** Returns the cost of a command that places this many partitions. */
export function costOfPartitions(count: number): CallCost {
  const partitions = count > 0 ? Math.min(count, PARTITIONS_MAX) : 0;
  return { ...COMMAND, bytes: COMMAND.bytes + PARTITION_BYTES * partitions };
}

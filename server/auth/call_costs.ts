/**
 * The cost of each broker call against the caller's storage quota (`quotas/storage_quotas.ts`).
 *
 * An unlisted call is throttled and charged as {@link COMMAND}, so a new call cannot bypass the
 * quota. List a call as {@link FREE} if it stores nothing, or only the messages in its request.
 *
 * Throttling must never make a consumer lose its partitions or leases (rule L3 in
 * docs/internals/memory.md).
 *
 * @module
 */

import type { Broker } from "../broker/mod.ts";
import { PARTITIONS_MAX } from "../common/mod.ts";
import type { OffsetToCommit } from "../features/groups/mod.ts";
import { type CallCost, OVERDRAFT_MS } from "../quotas/mod.ts";
import type { Authorizer } from "./authorizer.ts";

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
const FREE = null;
/** The default cost, for a call that may write a metadata command. */
export const COMMAND: CallCost = { priority: "start", waitMsMax: WAIT_MS_MAX, bytes: 1024 };
/** Cost of a call that is throttled here, but whose writes are charged when they are appended. */
const START: CallCost = { ...COMMAND, bytes: 0 };
const FINISH: CallCost = { ...START, priority: "finish" };
const COORDINATOR_START: CallCost = { ...START, waitMsMax: COORDINATOR_WAIT_MS_MAX };
const COORDINATOR_FINISH: CallCost = { ...FINISH, waitMsMax: COORDINATOR_WAIT_MS_MAX };

/**
 * An entry in a cost table. A function receives the call's arguments and the broker without
 * authorization.
 */
type Cost<Args> = CallCost | null | ((args: Args, broker: Broker) => CallCost | null);

type AsyncCall = (...args: never[]) => Promise<unknown>;
type AnyCall = (...args: never[]) => unknown;

/**
 * A cost table. Synchronous calls cannot be throttled, so each must be listed as free and must
 * store nothing.
 */
type Costs<Calls> =
  & {
    readonly [Name in keyof Calls as Calls[Name] extends AsyncCall ? Name : never]?: Cost<
      Calls[Name] extends (...args: infer Args) => unknown ? Args : never
    >;
  }
  & {
    readonly [
      Name in keyof Calls as Calls[Name] extends AsyncCall ? never
        : Calls[Name] extends AnyCall ? Name
        : never
    ]: typeof FREE;
  };

function free<const Name extends string>(...names: Name[]): Record<Name, typeof FREE> {
  return Object.fromEntries(names.map((name) => [name, FREE])) as Record<Name, typeof FREE>;
}

/**
 * Returns the quota cost of one chunk of an offset commit. Chunks after the first are delayed but
 * never rejected. Otherwise the client would retry the entire commit, and never get to its end
 * (rule L3 in docs/internals/memory.md). The delays don't end the member's session, because each
 * chunk renews it.
 */
function costOfCommit(offsets: readonly OffsetToCommit[]): CallCost {
  const cost = { ...COORDINATOR_START, expectedBytes: OFFSET_BYTES * offsets.length };
  return offsets[0]?.isContinuation ? { ...cost, priority: "finish", isNeverRejected: true } : cost;
}

function costOfPartitions(count: number): CallCost {
  const partitions = count > 0 ? Math.min(count, PARTITIONS_MAX) : 0;
  return { ...COMMAND, bytes: COMMAND.bytes + PARTITION_BYTES * partitions };
}

/** Costs of the broker's top-level calls. */
const BROKER_COSTS: Costs<Broker> = {
  // Message bytes are charged by the connection.
  ...free("put", "maybePut", "openAppends", "newProducerId"),
  ...free(
    "fetch",
    "fetchTail",
    "leaderLocation",
    "nodeCondition",
    "raiseLowerBounds",
    "zoneFetch",
    "confirmLeadership",
    "emptyFetchFrom",
    "waitForData",
  ),
  ...free("listOffsets", "logStartOffset", "tierOffsets"),
  ...free(
    "offsetForTime",
    "checkLeaderEpoch",
    "offsetForLeaderEpoch",
    "awaitLeaders",
    "openTransactions",
  ),
  ...free("state", "selectTopics", "topicName", "describeTopics", "describeOffsetsTopic"),
  ...free("isOffsetVisible", "storedBytes", "settingValues", "describeCluster", "notReadyReason"),
  ...free("nodes", "metrics", "raftReport", "status", "allStatuses", "overview", "nodeSettings"),
  ...free("clients", "groupPage", "inspectGroup", "lagHistory", "queueHistory"),
  ...free("groupReports", "describeGroup", "reassignments", "previewSettings", "restorePoints"),
  // The text protocol's GET persists its read position: at most one small record per message, and
  // never twice.
  consume: FREE,
  // Kafka's Metadata request auto-creates topics with this call, and heartbeats may queue behind
  // it.
  describeTopic: ([name, options], broker) =>
    options?.create && !broker.partitions.isKnown(name)
      ? { ...COMMAND, waitMsMax: COORDINATOR_WAIT_MS_MAX }
      : FREE,
  createTopic: ([, { assigned, partitions }]) =>
    costOfPartitions(partitions ?? assigned?.length ?? 1),
  addPartitions: ([, count]) => costOfPartitions(count),
  reassign: ([, { assignments }]) => costOfPartitions(assignments?.length ?? 0),
  commitTransaction: START,
};

/** Costs of each nested object of calls. */
const COMPONENT_COSTS: {
  [Name in keyof Broker as Broker[Name] extends AnyCall | boolean ? never : Name]: Costs<
    Broker[Name]
  >;
} = {
  partitions: free(
    "allOf",
    "onlyOf",
    "isKnown",
    "retentionMsOf",
    "forConnection",
    "forKey",
    "recentCounts",
  ),
  // Never reject a heartbeat. The coordinator throttles the writes that heartbeats cause.
  groups: {
    ...free("coordinator", "list", "fetchOffsets", "mustBeMember"),
    // A classic group writes its state when the last member leaves, and a share group writes
    // nothing.
    ...free("heartbeat", "leave", "shareHeartbeat"),
    join: ([, { memberId }]) => memberId === "" ? COORDINATOR_START : COORDINATOR_FINISH,
    sync: COORDINATOR_FINISH,
    consumerHeartbeat: ([, { epoch }]) => epoch === 0 ? COORDINATOR_START : FREE,
    commit: ([, , offsets]) => costOfCommit(offsets),
  },
  transactions: {
    list: FREE,
    init: COORDINATOR_START,
    addPartitions: COORDINATOR_START,
    addOffsets: ([, { offsets }]) => costOfCommit(offsets),
    end: COORDINATOR_FINISH,
  },
  transactionAdmin: free("list", "describe", "pendingOf", "producers"),
  tables: free("newest", "changed", "page", "partitionsWith"),
  imports: free("addConsumers", "append"),
  mirrors: free("list"),
  queues: {
    ...free("newLeaseHolder", "workerOf", "rejectionOf"),
    ...free("settings", "configured", "explicitSettings"),
    ...free("list", "reports", "unfinished", "deadLetters"),
    take: START,
    acknowledge: FINISH,
    // These calls return undelivered messages to a queue, and are never throttled. Nobody would
    // retry a rejected call, so the messages' leases would expire, which uses up a delivery
    // attempt. The quota is still enforced: each call only reverts a `take`, which is throttled.
    ...free("giveBack", "releaseAll"),
  },
  // A throttled superuser must still be able to raise its own quota.
  users: free("list", "put"),
};

/**
 * Delays the calls of `authorized` while the caller exceeds its quota. Free calls stay as they are.
 */
export function throttledBroker(authorized: Broker, { broker, caller }: Authorizer): Broker {
  const { name: user, storageQuotas } = caller;
  if (storageQuotas === undefined) return authorized;
  const throttled = <Calls extends object>(calls: Calls, costs: object): Calls =>
    Object.fromEntries(
      Object.entries(calls).map(([name, call]) => {
        const { [name]: cost = COMMAND } = costs as Record<string, Cost<unknown[]>>;
        if (cost === FREE || typeof call === "boolean") return [name, call];
        if (typeof call === "object") return [name, throttled(call, cost)];
        return [name, (...args: unknown[]) => {
          const due = typeof cost === "function" ? cost(args, broker) : cost;
          return due === FREE ? call(...args) : storageQuotas.run(user, due, () => call(...args));
        }];
      }),
    ) as Calls;
  return throttled(authorized, { ...BROKER_COSTS, ...COMPONENT_COSTS });
}

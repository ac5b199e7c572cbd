/**
 * Broker implementations for a node that can serve no requests, or only local reads.
 *
 * @module
 */

import { UnavailableError } from "../common/mod.ts";
import { CONFIRMED } from "../replication/mod.ts";
import type { Broker } from "./broker.ts";
import type { PartitionChooser } from "./partition_chooser.ts";

/**
 * Returns a broker that rejects every request with `reason`. A node uses it while it starts or
 * stops.
 */
export function unavailableBroker(reason: string): Broker {
  const error = new UnavailableError(reason);
  return rejecting<Broker>(error, {
    isNotServing: true,
    groups: rejecting(error),
    transactions: rejecting(error),
    transactionAdmin: rejecting(error),
    tables: rejecting(error),
    imports: rejecting(error),
    mirrors: rejecting(error),
    queues: rejecting(error),
    users: rejecting(error),
    // Name resolution succeeds. The call that uses the partition fails.
    partitions: rejecting<PartitionChooser>(error, {
      isKnown: () => true,
      retentionMsOf: () => null,
      allOf: (name) => Promise.resolve([name]),
      onlyOf: (name) => Promise.resolve(name),
      forConnection: (name) => name,
      forKey: (name) => Promise.resolve(name),
    }),
    notReadyReason: () => reason,
    // These calls must not throw synchronously.
    put: () => Promise.reject(error),
    maybePut: () => false,
    openAppends: () => ({
      append: () => Promise.reject(error),
      begin: (_partition, _batch, waiter) => waiter.reject(error),
      admitted: () => null,
      postpone: () => () => {},
      startOffset: () => 0,
    }),
    confirmLeadership: () => CONFIRMED, // `emptyFetchFrom` returns nothing to confirm
    emptyFetchFrom: () => null,
    fetchTail: () => null,
    zoneFetch: () => null,
    raiseLowerBounds: () => Promise.resolve(),
    nodeCondition: () => ({ isImpaired: false, isLeaving: false }),
    leaderLocation: () => "here",
    waitForData: () => ({ done: Promise.resolve(), cancel: () => {} }),
  });
}

/**
 * Makes every call except `served` throw `error`. For async calls, `authorizedBroker()` turns that
 * into a rejection.
 */
function rejecting<Calls extends object>(error: Error, served: Partial<Calls> = {}): Calls {
  const refuse = () => {
    throw error;
  };
  return new Proxy(served, {
    get: (calls, name) => name in calls ? calls[name as keyof Calls] : refuse,
  }) as Calls;
}

/**
 * The calls that work after a storage failure. They include the reports, so that the console can
 * show the failure.
 */
const LOCAL_READS = [
  "allStatuses",
  "clients",
  "describeCluster",
  "describeOffsetsTopic",
  "describeTopics",
  "diagnostics",
  "fetch",
  "metrics",
  "nodes",
  "notReadyReason",
  "overview",
  "raftReport",
  "isOffsetVisible",
  "state",
  "status",
  "topicName",
] as const satisfies readonly (keyof Broker)[];

/**
 * Returns a broker for a node whose storage has failed. It serves local reads, and rejects other
 * calls with `reason`.
 *
 * @param isOnlyNode Whether the cluster has no other node for clients to use.
 */
export function localReadsOnlyBroker(
  broker: Broker,
  reason: string,
  { isOnlyNode }: { isOnlyNode: boolean },
): Broker {
  const rejecting = unavailableBroker(`${reason.replace(/\.$/, "")}; connect to another node`);
  return Object.assign(rejecting, {
    ...Object.fromEntries(LOCAL_READS.map((name) => [name, broker[name].bind(broker)])),
    isNotServing: !isOnlyNode,
    partitions: broker.partitions,
    describeTopic: (topic: string) => broker.describeTopic(topic),
  });
}

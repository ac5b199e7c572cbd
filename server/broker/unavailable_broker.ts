/**
 * Brokers for a node that can't serve clients, or only some requests.
 *
 * @module
 */

import { UnavailableError } from "../common/mod.ts";
import { ANSWERED } from "../replication/mod.ts";
import type { Broker } from "./broker.ts";
import type { PartitionChooser } from "./partition_chooser.ts";

/** Refuses each request with the reason, while the node starts or stops. */
export function unavailableBroker(reason: string): Broker {
  const error = new UnavailableError(reason);
  return refusing<Broker>(error, {
    isNotServing: true,
    groups: refusing(error),
    transactions: refusing(error),
    transactionCalls: refusing(error),
    tables: refusing(error),
    imports: refusing(error),
    queues: refusing(error),
    users: refusing(error),
    // The call that uses the partition refuses.
    partitions: refusing<PartitionChooser>(error, {
      isKnown: () => true,
      allOf: (name) => Promise.resolve([name]),
      onlyOf: (name) => Promise.resolve(name),
      forConnection: (name) => name,
      forKey: (name) => Promise.resolve(name),
    }),
    notReadyReason: () => reason,
    // These have other ways to refuse.
    put: () => Promise.reject(error),
    maybePut: () => false,
    openAppends: () => ({
      append: () => Promise.reject(error),
      begin: (_partition, _batch, waiter) => waiter.reject(error),
      postpone: () => () => {},
      startOffset: () => 0,
    }),
    confirmLeadership: () => ANSWERED, // `emptyFetchFrom` says nothing that it could confirm
    emptyFetchFrom: () => null,
    zoneFetch: () => null,
    growth: () => ({ done: Promise.resolve(), cancel: () => {} }),
  });
}

/** All calls throw the error, but those that are given. `authorizedBroker()` makes rejections of it where that is usual. */
function refusing<Calls extends object>(error: Error, served: Partial<Calls> = {}): Calls {
  const refuse = () => {
    throw error;
  };
  return new Proxy(served, {
    get: (calls, name) => name in calls ? calls[name as keyof Calls] : refuse,
  }) as Calls;
}

/** What a node can do without its storage. With the reports, the console shows what is going on. */
const LOCAL_READS = [
  "allStatuses",
  "describeCluster",
  "describeOffsetsTopic",
  "describeTopics",
  "fetch",
  "metrics",
  "nodes",
  "notReadyReason",
  "overview",
  "raftReport",
  "showsCursor",
  "state",
  "status",
  "topicName",
  "topics",
] as const satisfies readonly (keyof Broker)[];

/**
 * For a node whose storage has failed: it serves what it can read locally, and refuses everything else with the reason.
 *
 * @param isAlone There is no other node that clients could use.
 */
export function localReadsOnlyBroker(
  broker: Broker,
  reason: string,
  { isAlone }: { isAlone: boolean },
): Broker {
  const refusing = unavailableBroker(`${reason.replace(/\.$/, "")}; connect to another node`);
  return Object.assign(refusing, {
    ...Object.fromEntries(LOCAL_READS.map((name) => [name, broker[name].bind(broker)])),
    isNotServing: !isAlone,
    partitions: broker.partitions,
    describeTopic: (topic: string) => broker.describeTopic(topic),
  });
}

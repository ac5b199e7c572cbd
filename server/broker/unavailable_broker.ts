/**
 * Broker implementations for a node that can serve no requests, or only local reads.
 *
 * @module
 */

import { UnavailableError } from "../common/mod.ts";
import { type Broker, mapCalls } from "./broker.ts";
import type { AnyRow } from "../calls/mod.ts";

/**
 * Returns a broker that rejects every request with `reason`. A node uses it while it starts or
 * stops.
 */
export function unavailableBroker(reason: string): Broker {
  const why = { error: new UnavailableError(reason), reason };
  return mapCalls({ isNotServing: true }, (row) => refusalOf(row, why));
}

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
  const text = `${reason.replace(/\.$/, "")}; connect to another node`;
  const why = { error: new UnavailableError(text), reason: text };
  const reads = mapCalls(
    broker,
    (row, { api, name }) => row.isLocalRead ? api[name]!.bind(api) : refusalOf(row, why),
  );
  // Without its options, this call creates no topic.
  const describeTopic = (topic: string) => broker.describeTopic(topic);
  return { ...reads, isNotServing: !isOnlyNode, describeTopic };
}

/** For an async call, `authorizedBroker()` turns the error into a rejection. */
function refusalOf({ whenUnavailable }: AnyRow, why: { error: Error; reason: string }): unknown {
  return whenUnavailable?.bind(undefined, why) ?? (() => {
    throw why.error;
  });
}

/**
 * DescribeGroups: describes classic groups and their members.
 *
 * @module
 */

import type { GroupState } from "../../../features/groups/mod.ts";
import { authorizedOperations } from "./acls.ts";
import {
  api,
  type Call,
  type ErrorFields,
  mapDistinct,
  OPERATIONS_UNKNOWN,
  outcomeOf,
} from "./api.ts";

/** Kafka's names of the group states. */
export const GROUP_STATES: Readonly<Record<GroupState, string>> = {
  empty: "Empty",
  joining: "PreparingRebalance",
  syncing: "CompletingRebalance",
  stable: "Stable",
  reconciling: "Reconciling",
};

/** Version 1: throttle time. 3: authorized operations. 4: static membership. */
export const DescribeGroups = api({
  key: 15,
  versions: [0, 5],
  flexible: 5,
  request: {
    groups: ["string"],
    includeAuthorizedOperations: { type: "bool", since: 3, default: false },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    groups: [{
      errorCode: "int16",
      groupId: "string",
      groupState: "string",
      protocolType: "string",
      protocolData: "string",
      members: [{
        memberId: "string",
        groupInstanceId: { type: "string", since: 4, nullable: 4, default: null },
        clientId: "string",
        clientHost: "string",
        memberMetadata: "bytes",
        memberAssignment: "bytes",
      }],
      authorizedOperations: { type: "int32", since: 3, default: OPERATIONS_UNKNOWN },
    }],
  },
}, ({ groups: groupIds, ...options }, call) => {
  const request = { groupIds, ...options };
  return describeEachGroup(request, call, async (groupId) => {
    const group = await call.broker.describeGroup(groupId);
    // ConsumerGroupDescribe handles KIP-848 groups.
    if (group?.kind !== "classic") {
      return { groupState: "Dead", protocolType: "", protocolData: "", members: [] };
    }
    const { members, protocol, protocolType, state } = group;
    // During a rebalance, Kafka omits the protocol and the metadata, but not the old assignments.
    const ifStable = <T>(value: T, fallback: T) => state === "stable" ? value : fallback;
    return {
      groupState: GROUP_STATES[state],
      protocolType,
      protocolData: ifStable(protocol, ""),
      members: members.map(({ assignment, id, instanceId, metadata, ...member }) => ({
        ...member,
        memberId: id,
        groupInstanceId: instanceId,
        memberMetadata: Uint8Array.fromBase64(ifStable(metadata, "")),
        memberAssignment: Uint8Array.fromBase64(assignment),
      })),
    };
  });
});

/** The result fields that classic, consumer and share groups have in common. */
type GroupResult = ErrorFields & { groupId: string; authorizedOperations: number };

/**
 * Builds the response of a group describe API. `describe` returns a group's remaining fields, or
 * throws.
 */
export async function describeEachGroup<T extends object>(
  request: { groupIds: readonly string[]; includeAuthorizedOperations: boolean },
  call: Call,
  describe: (groupId: string) => Promise<T>,
): Promise<{ groups: (GroupResult & T)[] }> {
  const { groupIds, includeAuthorizedOperations: isRequested } = request;
  const groups = await mapDistinct(groupIds, call.budgets.scheduler, String, async (name) => ({
    groupId: name,
    authorizedOperations: authorizedOperations(call, { isRequested, resource: "group", name }),
    ...await outcomeOf(() => describe(name), "group"),
  }));
  return { groups };
}

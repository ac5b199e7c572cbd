/**
 * SyncGroup: returns a member's assignment. The response waits until the group leader has sent all
 * assignments.
 *
 * @module
 */

import { api, outcomeOf } from "./api.ts";

/**
 * Version 1 adds the throttle time, 3 static membership, and 5 the protocol, which must match the
 * group's.
 */
export const SyncGroup = api({
  key: 14,
  versions: [0, 5],
  flexible: 4,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    generationId: "int32",
    memberId: "string",
    groupInstanceId: { type: "string", since: 3, nullable: 3, default: null },
    protocolType: { type: "string", since: 5, nullable: 5, default: null },
    protocolName: { type: "string", since: 5, nullable: 5, default: null },
    assignments: [{ memberId: "string", assignment: "bytes" }],
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    errorCode: "int16",
    protocolType: { type: "string", since: 5, nullable: 5, default: null },
    protocolName: { type: "string", since: 5, nullable: 5, default: null },
    assignment: "bytes",
  },
}, (request, { broker, held }) =>
  outcomeOf(async () => {
    const { assignments, groupId, memberId, protocolName: protocol, protocolType } = request;
    const synced = await broker.groups.sync(groupId, {
      generation: request.generationId,
      instanceId: request.groupInstanceId,
      memberId,
      protocolType,
      protocol,
      assignments,
      held: held(assignments.map(({ assignment }) => assignment)),
    });
    return { ...synced, protocolName: synced.protocol };
  }, "group"));

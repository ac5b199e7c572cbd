/**
 * JoinGroup: joins or rejoins a group. The response is delayed until all members have joined.
 *
 * @module
 */

import { GroupError } from "../../../features/groups/mod.ts";
import { api, codeOf, ERROR_CODES } from "./api.ts";

/**
 * The JoinGroup API. Version 1 adds the rebalance timeout, 2 the throttle time, 4
 * MEMBER_ID_REQUIRED for new members, 5 static membership, 7 the protocol type in the response, and
 * 8 the reason for joining. From version 9, the response can tell the leader to skip the
 * assignment.
 */
export const JoinGroup = api({
  key: 11,
  versions: [0, 9],
  flexible: 6,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    sessionTimeoutMs: "int32",
    rebalanceTimeoutMs: { type: "int32", since: 1, default: -1 },
    memberId: "string",
    groupInstanceId: { type: "string", since: 5, nullable: 5, default: null },
    protocolType: "string",
    protocols: [{ name: "string", metadata: "bytes" }],
    reason: { type: "string", since: 8, nullable: 8, default: null },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 2, default: 0 },
    errorCode: "int16",
    generationId: { type: "int32", default: -1 },
    protocolType: { type: "string", since: 7, nullable: 7, default: null },
    protocolName: { type: "string", nullable: 7 },
    leader: "string",
    skipAssignment: { type: "bool", since: 9, default: false },
    memberId: "string",
    members: [{
      memberId: "string",
      groupInstanceId: { type: "string", since: 5, nullable: 5, default: null },
      metadata: "bytes",
    }],
  },
}, async (request, { broker, client, held, version }) => {
  const { groupId, memberId, rebalanceTimeoutMs, sessionTimeoutMs } = request;
  try {
    const joined = await broker.groups.join(groupId, {
      ...request,
      clientId: client.id,
      clientHost: client.host,
      instanceId: request.groupInstanceId,
      // In version 0, the session timeout is also the rebalance timeout.
      rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
      held: held(request.protocols.map(({ metadata }) => metadata)),
      supportsMemberIdRequired: version >= 4,
      canSkipAssignment: version >= 9,
    });
    return {
      ...joined,
      errorCode: ERROR_CODES.NONE,
      generationId: joined.generation,
      protocolName: joined.protocol,
      // Assignors sort by instance id, so that static members keep their partitions.
      members: joined.members.map(({ instanceId: groupInstanceId, memberId, metadata }) => (
        { memberId, groupInstanceId, metadata }
      )),
    };
  } catch (error) {
    const newId = error instanceof GroupError ? error.memberId : "";
    return {
      errorCode: codeOf(error, "group"),
      protocolName: null,
      leader: "",
      memberId: newId || memberId,
      members: [],
    };
  }
});

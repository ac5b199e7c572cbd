/**
 * JoinGroup: a member joins, or joins again. Answered when all members have.
 *
 * @module
 */

import { GroupError } from "../../../features/groups/mod.ts";
import { api, codeOf, ERROR_CODES } from "./api.ts";

/**
 * Version 1: a time for rebalances. 2: throttle time. 4: a new member gets its id first, and joins again with it. 5: static
 * members. 7: the answer has the protocol's type. 8: the reason. 9: the leader may be told to assign nothing.
 */
export const joinGroup = api({
  key: 11,
  versions: [0, 9],
  flexible: 6,
  isNeverDelayed: true,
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
      // Version 0 has one time for both.
      rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
      held: held(),
      canRepeat: version >= 4,
      canSkipAssignment: version >= 9,
    });
    return {
      ...joined,
      errorCode: ERROR_CODES.NONE,
      generationId: joined.generation,
      protocolName: joined.protocol,
      // Leaders share partitions in the order of these names: so static members keep theirs.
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

/**
 * LeaveGroup: removes members from a group, at their own or an administrator's request.
 *
 * @module
 */

import { api, codeOf, ERROR_CODES, optional, outcomeOf } from "./api.ts";

/** Version 1: throttle time. 3: multiple members and static membership. 5: reason. */
export const LeaveGroup = api({
  key: 13,
  versions: [0, 5],
  flexible: 4,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    memberId: { type: "string", until: 2, default: "" },
    members: optional([{
      memberId: "string",
      groupInstanceId: { type: "string", nullable: 3, default: null },
      reason: { type: "string", since: 5, nullable: 5, default: null },
    }], { since: 3 }),
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    errorCode: "int16",
    members: optional([{
      memberId: "string",
      groupInstanceId: { type: "string", nullable: 3 },
      errorCode: "int16",
    }], { since: 3 }),
  },
}, ({ groupId, memberId, members }, { broker, version }) =>
  outcomeOf(async () => {
    const leaving = version < 3 ? [{ memberId, groupInstanceId: null }] : members;
    const errors = await broker.groups.leave(
      groupId,
      leaving.map(({ groupInstanceId: instanceId, memberId }) => ({ memberId, instanceId })),
    );
    const codes = errors.map((error) => codeOf(error, "group"));
    return {
      errorCode: version < 3 ? codes[0]! : ERROR_CODES.NONE,
      members: leaving.map((member, i) => ({ ...member, errorCode: codes[i]! })),
    };
  }, "group"));

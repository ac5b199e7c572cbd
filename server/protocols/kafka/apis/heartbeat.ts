/**
 * Heartbeat: renews a member's session. The response may signal a rebalance.
 *
 * @module
 */

import { api, outcomeOf } from "./api.ts";

/** Version 1: throttle time. 3: static membership. */
export const Heartbeat = api({
  key: 12,
  versions: [0, 4],
  flexible: 4,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    generationId: "int32",
    memberId: "string",
    groupInstanceId: { type: "string", since: 3, nullable: 3, default: null },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    errorCode: "int16",
  },
}, ({ generationId: generation, groupId, groupInstanceId: instanceId, memberId }, { broker }) => {
  const member = { generation, instanceId, memberId };
  return outcomeOf(() => broker.groups.heartbeat(groupId, member), "group");
});

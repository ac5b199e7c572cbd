/**
 * ListGroups: lists groups. Tools query all nodes and merge the responses.
 *
 * @module
 */

import { api, outcomeOf } from "./api.ts";
import { GROUP_STATES } from "./describe_groups.ts";

/** Version 1: throttle time. 4: group states and a state filter. 5: group types and a type filter. */
export const ListGroups = api({
  key: 16,
  versions: [0, 5],
  flexible: 3,
  request: {
    statesFilter: { type: ["string"], since: 4, default: [] },
    typesFilter: { type: ["string"], since: 5, default: [] },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    errorCode: "int16",
    groups: [{
      groupId: "string",
      protocolType: "string",
      groupState: { type: "string", since: 4 },
      groupType: { type: "string", since: 5 },
    }],
  },
}, ({ statesFilter, typesFilter }, { broker }) =>
  outcomeOf(async () => {
    const matches = (value: string, filter: readonly string[]) =>
      filter.length === 0 || filter.some((each) => each.toLowerCase() === value.toLowerCase());
    const groups = (await broker.groups.list())
      .map(({ kind: groupType, state, ...group }) => (
        { ...group, groupState: GROUP_STATES[state], groupType }
      ))
      .filter((group) =>
        matches(group.groupState, statesFilter) && matches(group.groupType, typesFilter)
      );
    return { groups };
  }, "anyNode"));

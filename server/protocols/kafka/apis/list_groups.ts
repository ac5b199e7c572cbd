/**
 * ListGroups: lists groups. Tools query all nodes and merge the responses.
 *
 * @module
 */

import { api, outcomeOf } from "./api.ts";
import { GROUP_STATES } from "./describe_groups.ts";
import { listingOf } from "./listing.ts";

const LISTING = {
  flexible: 3,
  row: {
    groupId: "string",
    protocolType: "string",
    groupState: { type: "string", since: 4 },
    groupType: { type: "string", since: 5 },
  },
} as const;

function filterOf(names: readonly string[]): (name: string) => boolean {
  const wanted = new Set(names.map((name) => name.toLowerCase()));
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase());
}

/**
 * Version 1: throttle time. 4: group states and a state filter. 5: group types and a type filter.
 */
export const ListGroups = api({
  key: 16,
  versions: [0, 5],
  flexible: LISTING.flexible,
  request: {
    statesFilter: { type: ["string"], since: 4, default: [] },
    typesFilter: { type: ["string"], since: 5, default: [] },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    errorCode: "int16",
    groups: [LISTING.row],
  },
}, ({ statesFilter, typesFilter }, call) =>
  outcomeOf(async () => {
    const hasState = filterOf(statesFilter);
    const hasType = filterOf(typesFilter);
    const groups = await listingOf(
      call,
      LISTING,
      (add) =>
        call.broker.groups.list(({ groupId, kind: groupType, protocolType, state }) => {
          const groupState = GROUP_STATES[state];
          if (hasState(groupState) && hasType(groupType)) {
            add({ groupId, protocolType, groupState, groupType });
          }
        }),
    );
    return { groups };
  }, "anyNode"));

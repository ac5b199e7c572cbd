/**
 * The call tables of groups: those of members, and those of operators.
 *
 * @module
 */

import {
  type Acls,
  aLogin,
  type CallTable,
  COORDINATOR_FINISH,
  COORDINATOR_START,
  costOfCommit,
  forReadable,
  FREE,
  onGroup,
  textOf,
} from "../../calls/mod.ts";
import type { GroupApi } from "./group_api.ts";
import type { GroupCalls } from "./group_calls.ts";

/** A heartbeat is never rejected. The coordinator throttles the writes that heartbeats cause. */
export const GROUP_CALLS: CallTable<GroupApi> = {
  // Members look up the coordinator first. All groups have the same coordinator.
  coordinator: { needs: aLogin, cost: FREE },
  join: {
    run: async ({ acls, api }, id, request) =>
      await api.join(id, asMember(acls, id, request), acls.caller.name),
    cost: ([, { memberId }]) => memberId === "" ? COORDINATOR_START : COORDINATOR_FINISH,
  },
  sync: {
    run: async ({ acls, api }, id, request) => await api.sync(id, asMember(acls, id, request)),
    cost: COORDINATOR_FINISH,
  },
  heartbeat: {
    run: async ({ acls, api }, id, request) => await api.heartbeat(id, asMember(acls, id, request)),
    cost: FREE,
  },
  // A classic group writes its state when the last member leaves.
  leave: { needs: onGroup("read"), cost: FREE },
  mustBeMember: { needs: onGroup("describe"), cost: FREE },
  consumerHeartbeat: {
    async run({ acls, api }, id, request) {
      requireSubscription(acls, id, request.topics);
      return await api.consumerHeartbeat(id, asMember(acls, id, request), acls.caller.name);
    },
    cost: ([, { epoch }]) => epoch === 0 ? COORDINATOR_START : FREE,
  },
  shareHeartbeat: {
    async run({ acls, api }, id, request) {
      requireSubscription(acls, id, request.topics);
      return await api.shareHeartbeat(id, request, acls.caller.name);
    },
    cost: FREE,
  },
  list: {
    async run({ acls, api }, visit) {
      acls.loggedIn();
      return await api.list((each) => acls.canDescribeGroup(each.groupId) && visit(each));
    },
    cost: FREE,
  },
  commit: {
    async run({ acls, api }, id, who, items) {
      acls.group("read", id);
      return await forReadable(
        acls,
        { items, topicOf: ({ partition }) => partition },
        (allowed) => api.commit(id, who, allowed, acls.caller.name),
      );
    },
    cost: ([, , offsets]) => costOfCommit(offsets),
  },
  fetchOffsets: {
    async run({ acls, api }, id, partitions) {
      const { canDescribeTopic } = acls;
      acls.group("describe", id);
      const offsets = await api.fetchOffsets(id, partitions?.filter(canDescribeTopic) ?? null);
      const found = new Map([...offsets].filter(([name]) => canDescribeTopic(name)));
      const denied = partitions?.filter((name) => !canDescribeTopic(name)) ?? [];
      // Share one error, because a request can list 100,000 partitions.
      const rejection = denied.length > 0 && acls.rejectionOf("describe", "topic", denied[0]!);
      if (rejection) {
        for (const name of denied) found.set(name, rejection);
      }
      return found;
    },
    cost: FREE,
  },
};

/** The calls of operators. Any node serves them. */
export type GroupAdminCalls = Pick<
  GroupCalls,
  "deleteGroup" | "deleteGroupOffsets" | "describeGroup" | "resetGroup"
>;

/** The call table of a group's administration. */
export const GROUP_ADMIN_CALLS: CallTable<GroupAdminCalls> = {
  describeGroup: { needs: onGroup("describe"), cost: FREE },
  resetGroup: {
    async run({ acls, api }, name, target) {
      acls.consumer(name, [target.topic]);
      return await api.resetGroup(name, target, acls.owned({}));
    },
    audit: (name, target) =>
      !target.isDryRun && ["reset offsets", name, textOf({ ...target, expected: undefined })],
  },
  deleteGroup: { needs: onGroup("delete"), audit: (name) => ["delete group", name] },
  deleteGroupOffsets: {
    async run({ acls, api }, name, items) {
      acls.group("delete", name);
      return await forReadable(
        acls,
        { items, topicOf: (partition) => partition },
        (allowed) => api.deleteGroupOffsets(name, allowed),
      );
    },
    audit: (name, partitions) => ["delete offsets", name, partitions.join(" ")],
  },
};

/**
 * Requires `read` on the group, and returns the request with the caller's topics. ⛔ A pattern or a
 * classic subscription can select any topic, and its assignment would reveal that topic.
 */
function asMember<Request>(acls: Acls, id: string, request: Request): Request {
  acls.group("read", id);
  return { ...request, isVisible: acls.caller.canDescribeTopic };
}

function requireSubscription(acls: Acls, id: string, topics?: readonly string[] | null): void {
  acls.group("read", id);
  for (const name of topics ?? []) acls.topic("describe", name);
}

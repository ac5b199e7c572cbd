/**
 * Adds consumer groups and committed offsets to a node.
 *
 * @module
 */

import { GuardedClock } from "../../common/mod.ts";
import type { Feature, NodeContext } from "../contract/mod.ts";
import { GroupCoordinator } from "./coordinator.ts";
import { GroupCalls, serveGroups } from "./group_calls.ts";
import { CommittedOffsets, INTERNAL_OFFSETS_TOPIC, offsetsTopicSettingsOf } from "./offsets/mod.ts";

/** The broker calls for groups. */
export interface GroupFeatureCalls {
  readonly groups: GroupCoordinator;
  readonly committedOffsets: CommittedOffsets;
  /** Resets the offsets of an empty group atomically. `owner` is the user whose memory quota is charged. */
  readonly resetGroup: GroupCalls["reset"];
  readonly deleteGroup: GroupCalls["delete"];
  readonly describeGroup: GroupCalls["describe"];
  /** Deletes the offsets of partitions that no member consumes. Returns an error or `null` for each. */
  deleteGroupOffsets(group: string, partitions: readonly string[]): Promise<readonly unknown[]>;
}

/** The groups feature. */
export interface GroupsFeature extends Feature<GroupFeatureCalls> {
  /** Creates the offsets topic, unless it exists. */
  readonly ensureOffsetsTopic: () => Promise<void>;
  readonly members: GroupCalls["members"];
  readonly importOffsets: GroupCalls["importOffsets"];
}

/** Creates the group coordinator, and the calls that reach it from any node. */
export function groupsFeature(context: NodeContext): GroupsFeature {
  const { broker, bugs, clock, config, random, routes, settings } = context;
  const ensureOffsetsTopic = async () => {
    if (routes.partitionNow(INTERNAL_OFFSETS_TOPIC) !== undefined) return;
    const spec = { partitions: 1, settings: offsetsTopicSettingsOf(config) };
    await broker().register(INTERNAL_OFFSETS_TOPIC, spec);
  };
  const committedOffsets = new CommittedOffsets(routes);
  const deps = { ...context, committedOffsets, ensureOffsetsTopic };
  const calls: GroupCalls = new GroupCalls({ ...deps, coordinator: () => groups });
  const groups = new GroupCoordinator({
    ...deps,
    clock: new GuardedClock(clock, { bugs, name: "groups", random }),
    forwardCommits: (group, commits, owner) => calls.commitGroupOffsets(group, commits, owner),
    initialDelayMs: () => settings.get("groupInitialDelayMs"),
  });
  return {
    calls: {
      groups,
      committedOffsets,
      resetGroup: (group, target, options) => calls.reset(group, target, options),
      deleteGroup: (group) => calls.delete(group),
      describeGroup: (group) => calls.describe(group),
      deleteGroupOffsets: (group, partitions) => calls.deleteOffsets(group, partitions),
    },
    endpoints: [serveGroups(() => groups)],
    metrics: groups.metrics,
    expire: () => groups.expire(),
    stop: () => groups.stop(),
    ensureOffsetsTopic,
    members: (group) => calls.members(group),
    importOffsets: (group, offsets) => calls.importOffsets(group, offsets),
  };
}

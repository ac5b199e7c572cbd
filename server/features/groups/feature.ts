/**
 * Adds consumer groups and committed offsets to a node.
 *
 * @module
 */

import { GuardedClock, type OffsetChange, type ResetTarget } from "../../common/mod.ts";
import type { Feature, NodeContext } from "../contract/mod.ts";
import { GroupCoordinator } from "./coordinator.ts";
import { serveGroups } from "./group_calls.ts";
import { GroupCalls } from "./group_calls.ts";
import { CommittedOffsets, INTERNAL_OFFSETS_TOPIC, offsetsTopicSettingsOf } from "./offsets/mod.ts";

/** The broker calls for groups. */
export interface GroupFeatureCalls {
  readonly groups: GroupCoordinator;
  readonly committedOffsets: CommittedOffsets;
  /** Resets the offsets of an empty group atomically. `owner` is the user whose memory quota is charged. */
  resetGroup(
    group: string,
    target: ResetTarget,
    options?: { readonly owner?: string },
  ): Promise<readonly OffsetChange[]>;
  deleteGroup: GroupCalls["delete"];
  describeGroup: GroupCalls["describe"];
  /** Deletes the offsets of partitions that no member consumes. Returns an error or `null` for each. */
  deleteGroupOffsets(group: string, partitions: readonly string[]): Promise<readonly unknown[]>;
}

/** The groups feature. */
export interface GroupsFeature extends Feature<GroupFeatureCalls> {
  /** Creates the offsets topic, unless it exists. */
  readonly register: () => Promise<void>;
  readonly members: GroupCalls["members"];
}

/** Creates the group coordinator, and the calls that reach it from any node. */
export function groupsFeature(context: NodeContext): GroupsFeature {
  const { broker, bugs, clock, config, random, settings } = context;
  const register = () =>
    broker().register(INTERNAL_OFFSETS_TOPIC, {
      partitions: 1,
      settings: offsetsTopicSettingsOf(config),
    });
  const committedOffsets = new CommittedOffsets(context);
  const parts = { ...context, committedOffsets, register };
  const calls: GroupCalls = new GroupCalls({
    ...parts,
    coordinator: () => groups,
    offsets: (partition, topicId) => broker().offsets(partition, topicId),
  });
  const groups = new GroupCoordinator({
    ...parts,
    clock: new GuardedClock(clock, { bugs, part: "groups", random }),
    forwardCommits: (group, moves, owner) => calls.commitGroupOffsets(group, moves, owner),
    isLive: context.isUsable,
    awaitSuccessor: (partition) => context.takeovers.awaitSuccessor(partition),
    assumedCoordinator: () => context.isolation.assumedCoordinator,
    initialDelayMs: () => settings.get("groupInitialDelayMs"),
  });
  return {
    calls: {
      groups,
      committedOffsets,
      resetGroup: (group, target, options) => calls.reset(group, target, options?.owner),
      deleteGroup: (group) => calls.delete(group),
      describeGroup: (group) => calls.describe(group),
      deleteGroupOffsets: (group, partitions) => calls.deleteOffsets(group, partitions),
    },
    endpoints: [serveGroups(() => groups)],
    metrics: groups.metrics,
    expire: () => groups.expire(),
    stop: () => groups.stop(),
    register,
    members: (group) => calls.members(group),
  };
}

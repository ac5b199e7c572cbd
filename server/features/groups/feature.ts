/**
 * Adds consumer groups and committed offsets to a node.
 *
 * @module
 */

import { GuardedClock } from "../../common/mod.ts";
import type { Feature, NodeContext } from "../contract/mod.ts";
import { GroupCoordinator } from "./coordinator.ts";
import { GroupCalls, serveGroups } from "./group_calls.ts";
import {
  CommittedOffsets,
  INTERNAL_OFFSETS_TOPIC,
  OffsetRewriter,
  offsetsTopicSettingsOf,
} from "./offsets/mod.ts";
import { SpillHealth } from "./spill/mod.ts";
import { LagProbe } from "./offsets/lag_probe.ts";

/** The broker calls for groups. */
export interface GroupFeatureCalls {
  readonly groups: GroupCoordinator;
  readonly committedOffsets: CommittedOffsets;
  readonly admin: GroupCalls;
}

type GroupsNeeds = Pick<
  NodeContext,
  | "broker"
  | "bugs"
  | "clock"
  | "config"
  | "crc32c"
  | "scratch"
  | "isUsable"
  | "isolation"
  | "jobs"
  | "logger"
  | "metadata"
  | "random"
  | "routes"
  | "settings"
  | "storageQuotas"
  | "takeovers"
>;

/** The groups feature. */
export interface GroupsFeature extends Feature<GroupFeatureCalls> {
  /** Creates the offsets topic, unless it exists. */
  readonly ensureOffsetsTopic: () => Promise<void>;
  readonly rewriter: OffsetRewriter;
  readonly members: GroupCalls["members"];
  readonly importOffsets: GroupCalls["importOffsets"];
  readonly mirrorOffsets: GroupCalls["mirrorOffsets"];
}

/** Creates the group coordinator, and the calls that reach it from any node. */
export function groupsFeature(context: GroupsNeeds): GroupsFeature {
  const { broker, bugs, clock, config, crc32c, logger, random, routes, scratch, settings } =
    context;
  const ensureOffsetsTopic = async () => {
    if (routes.partitionNow(INTERNAL_OFFSETS_TOPIC) !== undefined) return;
    const spec = { partitions: 1, settings: offsetsTopicSettingsOf(config) };
    await broker().register(INTERNAL_OFFSETS_TOPIC, spec);
  };
  const health = new SpillHealth(context);
  const committedOffsets = new CommittedOffsets(routes, {
    crc32c,
    scratch,
    cacheBytes: config.bounds?.groupCacheBytes,
    mustAllowReload: () => health.mustAllowReload(),
    onFailure: (error) => {
      health.onFailure(error);
      logger.log("warn", "reloading groups and transactional ids", { reason: error.message });
    },
  });
  const deps = { ...context, committedOffsets, ensureOffsetsTopic };
  const calls: GroupCalls = new GroupCalls({ ...deps, coordinator: () => groups });
  const groups = new GroupCoordinator({
    ...deps,
    clock: new GuardedClock(clock, { bugs, name: "groups", random }),
    forward: () => calls,
    lagProbe: new LagProbe(deps.routes),
    initialDelayMs: () => settings.get("groupInitialDelayMs"),
    retentionMs: () => 60_000 * settings.ofCluster("offsetsRetentionMinutes"),
  });
  return {
    calls: { groups, committedOffsets, admin: calls },
    endpoints: [serveGroups({ ...deps, coordinator: () => groups })],
    metrics: groups.metrics,
    expire: () => {
      if (!committedOffsets.table.hasFailed) health.onIntact();
      return groups.log.isLocal ? groups.expire() : committedOffsets.maybeFollow();
    },
    stop: () => groups.stop(),
    ensureOffsetsTopic,
    rewriter: new OffsetRewriter({
      clock,
      committedOffsets,
      log: groups.log,
      writer: groups.writer,
    }),
    members: (group) => calls.members(group),
    importOffsets: (group, offsets) => calls.importOffsets(group, offsets),
    mirrorOffsets: (group, commits) => calls.mirrorOffsets(group, commits),
  };
}

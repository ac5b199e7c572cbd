/**
 * Adds queues to a node.
 *
 * @module
 */

import { GuardedClock } from "../../common/mod.ts";
import type { Feature, NodeContext } from "../contract/mod.ts";
import { DelayListCache } from "./delay_list_reader.ts";
import { ForwardedTakes } from "./forwarded_takes.ts";
import { LeaderQueues } from "./leader_queues.ts";
import { MemberIsolation } from "./member_isolation.ts";
import { PendingMessageMemory } from "./pending_message_memory.ts";
import { QueueMeter } from "./queue_metrics.ts";
import { serveQueues } from "./queue_rpc.ts";
import { createQueueApi } from "./call_table.ts";
import type { QueueApi } from "./queue_api.ts";

/**
 * Fraction of the queue memory that caches the on-disk index of delayed messages. Pending messages
 * get the rest.
 */
const DELAY_LIST_FRACTION = 0.125;

type QueuesNeeds = Pick<
  NodeContext,
  | "broker"
  | "bugs"
  | "clock"
  | "config"
  | "crc32c"
  | "grantedAclsOf"
  | "isLive"
  | "jobs"
  | "logger"
  | "memory"
  | "metadata"
  | "random"
  | "routes"
  | "settings"
  | "storageQuotas"
>;

/** The queues feature. */
export interface QueuesFeature extends Feature<{ readonly queues: QueueApi }> {
  /** The queues of the partitions that this node leads. */
  readonly leader: LeaderQueues;
  readonly report: QueueMeter["now"];
}

/** Creates the leader side of queues, and the calls that reach it from any node. */
export function queuesFeature(context: QueuesNeeds): QueuesFeature {
  const { bugs, clock, config, isLive, logger, memory, metadata, random, routes } = context;
  const dates = () => clock.currentWallTimes();
  const guardedClock = new GuardedClock(clock, { bugs, name: "queues", random });
  const deps = { clock: guardedClock, dates, logger, metadata, routes, random };
  const bytes = memory.bytesOf("queues");
  const pendingMessageMemory = new PendingMessageMemory((1 - DELAY_LIST_FRACTION) * bytes);
  memory.observe("queues", () => pendingMessageMemory.usedBytes);
  const liveNodes = () => [...metadata.state.nodes.keys()].filter(isLive);
  const isolation = new MemberIsolation({ clock, routes, liveNodes });
  const leader = new LeaderQueues({
    ...context,
    ...deps,
    lists: new DelayListCache(DELAY_LIST_FRACTION * bytes, config.bounds?.lists),
    pendingMessageMemory,
  });
  const topicOf = (id: number) => metadata.state.queues.byId.get(id)?.topic;
  const forwarded = new ForwardedTakes({ ...deps, leader, topicOf });
  const meter = new QueueMeter({ clock, metadata, leader });
  return {
    calls: { queues: createQueueApi({ ...deps, leader, forwarded, isolation, isLive }) },
    endpoints: [serveQueues({ ...deps, leader }), isolation.endpoints, forwarded.endpoints],
    metrics: meter.metrics,
    metadataChanged: (change) => leader.metadataChanged(change),
    stop: () => leader.stop(),
    leader,
    report: () => meter.now(),
  };
}

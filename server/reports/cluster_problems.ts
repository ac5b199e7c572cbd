/**
 * Finds the problems of a cluster, each with advice for the operator. `walrus cli check`, the HTTP
 * API and the console show them.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import {
  type ClusterProblem,
  listNames,
  LOST_QUORUM_ADVICE,
  NAMED_MAX,
  spanText,
  storageFailureOf,
  withRunbook,
} from "../common/mod.ts";
import { chooseVoters, Topology } from "../cluster/placement/mod.ts";
import { jobProblems } from "./job_problems.ts";
import { accessProblems, certificateProblems, loginProblems } from "./security_problems.ts";
import { limitProblems } from "./limit_problems.ts";
import type { AffectedSegments, UnhealthyPartitions } from "./unhealthy_partitions.ts";
import type { NodeStatus } from "./node_status.ts";
import type { ClusterOverview } from "./overview_report.ts";
import { settingProblem } from "./setting_problems.ts";
import { upgradeProblems } from "./upgrade_problems.ts";
import { DECISIONS_FORMAT } from "../features/queues/mod.ts";
import { mirrorProblems } from "../features/mirror/mod.ts";
import { backupProblems } from "../features/backup/mod.ts";
import { damageProblems } from "../features/salvage/mod.ts";
import type { NodeReport } from "./node_report_schema.ts";

/** Duration from which `check` notes a saturation, in milliseconds. */
const SATURATED_MS_MIN = 30_000;
const HIDDEN = "that you may not describe";

/** Input of {@link problemsOf}. */
export interface ClusterView extends
  Pick<
    ClusterOverview,
    | "expectedNodes"
    | "metadataVersion"
    | "misplaced"
    | "notBackedUp"
    | "settingConflicts"
    | "unhealthy"
    | "zoneDependent"
  > {
  /** The status of the queried node. */
  readonly queriedNode: NodeStatus;
  readonly nodes: readonly NodeReport[];
  /** The statuses of all nodes that responded. */
  readonly statuses: readonly NodeStatus[];
}

/** Returns all problems, starting with those of the queried node. */
export function problemsOf(view: ClusterView): ClusterProblem[] {
  const { queriedNode, statuses, nodes, unhealthy } = view;
  const failure = storageFailureOf(queriedNode);
  if (failure !== null) return withRunbook("runbooks/disks.md#storage-failed", [failure]);
  const others = statuses.filter(({ id }) => id !== queriedNode.id);
  const all = [queriedNode, ...others];
  // Without a Raft leader, no node catches up and most background jobs fail. Omit these effects,
  // because they would obscure the cause. Look for the leader in `nodes`, as the report of a
  // missing leader does. The queried node's status may be older and show no leader. Then the
  // effects would be omitted although no cause is reported, and `check` would pass.
  const showsEffects = hasRaftLeader(nodes);
  const sources: [runbook: string, problems: ClusterProblem[]][] = [
    ["runbooks/disks.md#disk-full", diskProblems([queriedNode])],
    ["runbooks/nodes.md#node-down", nodeProblems(nodes, queriedNode.id)],
    ["runbooks/nodes.md#node-down", impairmentProblems(view)],
    ["runbooks/nodes.md#node-down", shutdownProblems(all)],
    ["runbooks/nodes.md#node-down", showsEffects ? missingStatusProblems(view) : []],
    ["runbooks/disks.md#disk-full", diskProblems(others)],
    ["runbooks/disks.md#lost-messages", damageProblems(all)],
    ["runbooks/disks.md#corrupt-data", readErrorProblems(all)],
    ["runbooks/nodes.md#under-replicated-segments", replicaProblems(view)],
    ["runbooks/mirrors.md#mirror-lag", mirrorProblems(all)],
    ["restart.md#catching-up", showsEffects ? catchUpProblems(queriedNode, others) : []],
    [
      "runbooks/nodes.md#misplaced-replicas",
      misplacementProblems(view.misplaced.zone, "spread over too few zones"),
    ],
    [
      "runbooks/nodes.md#misplaced-replicas",
      misplacementProblems(view.misplaced.machine, "spread over too few hosts"),
    ],
    ["runbooks/nodes.md#misplaced-replicas", zoneToleranceProblems(view.zoneDependent)],
    ["runbooks/nodes.md#offline-partitions", partitionProblems(unhealthy)],
    ["runbooks/backup.md#backup-lag", backupProblems(all)],
    ["runbooks/nodes.md#background-job-failing", showsEffects ? all.flatMap(jobProblems) : []],
    ["backup.md", queriedNode.bucket ? exclusionProblems(view.notBackedUp) : []],
    ["runbooks/disks.md#possible-data-loss", lossProblems(unhealthy)],
    ["retention.md", view.settingConflicts.map(settingProblem)],
    ["runbooks/load.md#near-limit", limitProblems(all)],
    ["runbooks/nodes.md#node-down", all.flatMap(yieldProblems)],
    ["sizing.md", all.flatMap(saturationProblems)],
    ["scaling.md#rebalancing", all.flatMap(rebalanceProblems)],
    ["retention.md#compaction", all.flatMap(compactionProblems)],
    ["backup.md#tiered-storage", all.flatMap(tieredStorageProblems)],
    ["runbooks/queues.md#queue-blocked", all.flatMap(queueProblems)],
    ["runbooks/queues.md#queue-lost-messages", lostJobProblems(all, view)],
    ["runbooks/nodes.md#certificate-expiring", all.flatMap(certificateProblems)],
    ["authorization.md", accessProblems(queriedNode.access)],
    ["logins.md", loginProblems(queriedNode.access)],
    ["upgrade.md", upgradeProblems(view)],
  ];
  return sources.flatMap((source) => withRunbook(...source));
}

/** One incident may be chance, so this is only a note. */
function yieldProblems({ id, yieldReason }: NodeStatus): ClusterProblem[] {
  if (yieldReason === undefined) return [];
  return [{
    severity: "note",
    text: `node ${id} yields leadership for now: ${yieldReason}`,
    advice: "It is tried again automatically",
  }];
}

/** A saturated node is healthy, so this is only a note. */
function saturationProblems({ id, saturatedMs }: NodeStatus): ClusterProblem[] {
  if (saturatedMs < SATURATED_MS_MIN) return [];
  const duration = spanText(saturatedMs);
  return [{
    severity: "note",
    text: `node ${id} has been saturated for ${duration}, and slows down its heaviest producers`,
    advice: "That is normal during a bulk load. Otherwise add nodes, or use faster disks or links",
  }];
}

/**
 * Reports the *impaired* nodes: those that are up, but have a bad disk or network. A node is
 * reported if the queried node considers it impaired, or if it considers itself so. Its own opinion
 * is enough, because it then moves its partitions away.
 */
function impairmentProblems({ nodes, queriedNode, statuses }: ClusterView): ClusterProblem[] {
  const own = statuses.flatMap(({ id, impaired }) => impaired.filter(({ node }) => node === id));
  const verdicts = [...own, ...queriedNode.impaired];
  const impaired = [...new Map(verdicts.map((each) => [each.node, each])).values()];
  return impaired.filter(({ node }) => nodes.some(({ id, isLive }) => id === node && isLive)).map((
    { node, reason },
  ) => ({
    severity: "error",
    text: `node ${node} is impaired: ${reason}`,
    // Both ends of a cut link are impaired, and together they may be a majority.
    advice: impaired.length > 1
      ? "Repair its network or disk. Several nodes are affected, so check the links between them first. " +
        "If a link can't be repaired, stop only one of its ends, and run: walrus cli check"
      : `Repair its network or disk. It is tried again after a pause or a restart. ` +
        "If a repair is impossible, stop it and run: " +
        suggestCommand("walrus cli nodes remove", [node]),
  }));
}

/**
 * Reports live nodes whose own problems are unknown, except those that are reported as impaired.
 */
function missingStatusProblems({ nodes, queriedNode, statuses }: ClusterView): ClusterProblem[] {
  const covered = new Set([queriedNode, ...statuses].map(({ id }) => id));
  for (const { node } of queriedNode.impaired) covered.add(node);
  return nodes.filter(({ id, isLive }) => isLive && !covered.has(id)).map(({ id }) => ({
    severity: "warning",
    text: `node ${id} did not report its status in time`,
    advice:
      "Wait before you stop another node. If this persists, check that node's load, network and log",
    isPending: true,
  }));
}

/** Reports stopping nodes. They count as live while their clients move. */
function shutdownProblems(statuses: readonly NodeStatus[]): ClusterProblem[] {
  return statuses.filter(({ isStopping }) => isStopping).map(({ id }) => ({
    severity: "error",
    text: `node ${id} is stopping`,
    advice: "Start it again before you stop another node",
  }));
}

/**
 * Reports failed reads. Other replicas serve them, so clients notice nothing until one of those
 * stops.
 */
function readErrorProblems(statuses: readonly NodeStatus[]): ClusterProblem[] {
  return statuses.filter(({ hasRecentReadError }) => hasRecentReadError).map(({ id }) => ({
    severity: "warning",
    text: `node ${id} failed to read from its disk in the last minute`,
    advice: "Check the disk with dmesg and SMART. If the errors recur, replace it",
  }));
}

/**
 * Reports full disks. Metadata counts their replicas as present, so they don't show as
 * under-replicated.
 */
function diskProblems(statuses: readonly NodeStatus[]): ClusterProblem[] {
  return statuses.filter(({ isDiskFull }) => isDiskFull).map(({ id }) => ({
    severity: "error",
    text: `node ${id} has a full disk: it accepts no new data, and its replicas may be incomplete`,
    advice: "Free disk space on that node, delete topics, or reduce their retention",
  }));
}

function hasRaftLeader(nodes: readonly NodeReport[]): boolean {
  return nodes.some(({ raftRole }) => raftRole === "leader");
}

/** Returns the problems of the nodes, from the view of node `queriedId`. */
export function nodeProblems(nodes: readonly NodeReport[], queriedId: number): ClusterProblem[] {
  const problems: ClusterProblem[] = [];
  if (!hasRaftLeader(nodes)) {
    problems.push({
      severity: "error",
      text: `node ${queriedId} has no Raft leader: ` +
        `it is isolated, or no majority of the nodes is running`,
      runbook: "runbooks/nodes.md#no-raft-leader",
      advice:
        `Start the nodes that are down, and check the network between them. ${LOST_QUORUM_ADVICE}`,
    });
  }
  const voters = targetVoters(nodes);
  for (
    const { replicaCount, id, isDraining, isDeclaredLost, isLive, leaderCount, raftRole } of nodes
  ) {
    if (!isLive) {
      problems.push({
        severity: "error",
        text: `node ${queriedId} can't reach node ${id}`,
        advice: `Start it. If it is running, see the log of node ${queriedId} for the cause. ` +
          (hasRaftLeader(nodes)
            ? "If it is permanently lost, remove it: " +
              suggestCommand("walrus cli nodes remove", [id])
            : LOST_QUORUM_ADVICE),
      });
    }
    if (isDraining) {
      const state = isDeclaredLost ? "being removed, and was declared lost" : "being removed";
      problems.push({
        severity: "warning",
        text:
          `node ${id} is ${state}: it still leads ${leaderCount} partitions and has ${replicaCount} replicas`,
        runbook: "scaling.md#remove-a-node",
        advice:
          "Wait while they move to other nodes. The node leaves the cluster when it is empty" +
          (isLive || isDeclaredLost
            ? ""
            : ". If it has the only copy of a segment and never returns, run: " +
              suggestCommand("walrus cli nodes remove", [id, { "--accept-loss": true }])),
      });
    }
    if (isLive && raftRole === "learner" && voters.includes(id)) {
      problems.push({
        severity: "warning",
        text: `node ${id} is still catching up with the metadata log`,
        runbook: "scaling.md#add-a-node",
        advice: "Wait until it is a voter before you stop another node",
      });
    }
  }
  return problems;
}

/**
 * Returns the nodes that will be voters once the live learners have caught up. The other learners
 * are not promoted.
 */
function targetVoters(nodes: readonly NodeReport[]): number[] {
  const topology = new Topology(
    nodes.map(({ id, machine, zone }) => ({
      id,
      machine: machine ?? undefined,
      zone: zone ?? undefined,
    })),
  );
  const candidates = ["leader", "voter", "learner"].flatMap((role) =>
    nodes.filter((node) =>
      node.raftRole === role && !node.isDraining && (node.isLive || role !== "learner")
    )
  );
  return chooseVoters(topology, candidates.map(({ id }) => id));
}

/**
 * Only a note, because the operator may have chosen it. Otherwise a misplacement or a node that is
 * down fails `check`.
 */
function zoneToleranceProblems(affected: AffectedSegments): ClusterProblem[] {
  if (affected.partitions === 0) return [];
  return [{
    severity: "note",
    text: `the failure of one zone would take partitions offline: ${partitionsText(affected)}`,
    advice: "Keep a node running in each zone. If this persists, use an odd replication factor, " +
      "and spread explicit assignments over three zones",
  }];
}

/** Returns one problem for all segments whose replicas share a failure domain. */
function misplacementProblems(
  affected: AffectedSegments,
  where: string,
): ClusterProblem[] {
  const count = affected.segments;
  const listed = partitionsText(affected);
  if (count === 0) return [];
  return [{
    severity: "warning",
    text: `${segments(count)} ${count === 1 ? "is" : "are"} ${where}: ${listed}`,
    advice: "Wait until the cluster has moved the replicas before you stop a zone or a host. " +
      "If the count doesn't decrease, check for nodes that are down, a full disk, a failing background job, " +
      "or segment.move.bytes.per.second=0",
  }];
}

/**
 * Returns one problem for all under-replicated partitions, because they usually share the cause.
 */
export function replicaProblems(view: ReplicaView): ClusterProblem[] {
  const { underReplicated } = view.unhealthy;
  const count = underReplicated.segments;
  if (count === 0) return [];
  const names = partitionsText(underReplicated);
  return [{
    severity: "warning",
    text: `${segments(count)} ${count === 1 ? "is" : "are"} under-replicated: ${names}`,
    advice: replicaAdvice(view),
  }];
}

/** Reports nodes that lack messages. Metadata counts their replicas as present. */
function catchUpProblems(
  { laggingNodes }: NodeStatus,
  others: readonly NodeStatus[],
): ClusterProblem[] {
  // The queried node may not have polled the latest measurements yet.
  const measured = others.flatMap((other) => other.laggingNodes).filter((
    { partitionCount },
  ) => partitionCount !== null);
  const byNode = new Map([...measured, ...laggingNodes].map((each) => [each.id, each]));
  return Array.from(byNode.values(), ({ id, partitionCount }) => ({
    severity: "warning",
    text: partitionCount === null
      ? `node ${id} has not confirmed that it has caught up`
      : partitionCount === 0
      ? `node ${id} is still loading the offsets of the groups`
      : `node ${id} is still catching up on ${counted(partitionCount, "partition")}`,
    advice:
      "Wait before you stop another node. If this persists, check that node's network, disk and log",
    isPending: true,
  }));
}

type ReplicaView = Pick<ClusterView, "expectedNodes" | "nodes" | "unhealthy">;

/** Returns the remedy for the most urgent cause of under-replication. */
function replicaAdvice({ expectedNodes, nodes, unhealthy }: ReplicaView): string {
  const members = nodes.filter(({ isDraining }) => !isDraining);
  const present = members.length;
  const down = members.filter(({ isLive }) => !isLive).map(({ id }) => `node ${id}`);
  if (down.length > 0) return `Start or replace the nodes that are down: ${listNames(down)}`;
  if (present < Math.min(expectedNodes, unhealthy.replicationFactorMax)) {
    return `The cluster has ${present} of ${expectedNodes} expected nodes: start or add the others, and wait for replication. ` +
      "If the smaller size is intended, run: " +
      suggestCommand("walrus cli nodes expect", [present]);
  }
  return unhealthy.hasRaisedFactor
    ? "Wait for replication to finish. segment.move.bytes.per.second throttles or pauses copies for a raised replication factor"
    : "Wait for replication to finish";
}

/**
 * Reports topics excluded from the backup. `false` is Kafka's default, so copied settings may have
 * it by accident.
 */
function exclusionProblems({ count, names }: ClusterView["notBackedUp"]): ClusterProblem[] {
  if (count === 0) return [];
  const listed = names.length === 0
    ? `${counted(count, "topic")} ${HIDDEN}`
    : listNames(names, { total: count, max: names.length });
  return [{
    severity: "note",
    text: `excluded from the backup by backup.enable=false: ${listed}`,
    advice:
      "A restore will not recover their messages. To include them, change the setting to true",
  }];
}

/** Reports the partitions that are offline or have holes. */
export function partitionProblems({ holes, offline }: UnhealthyPartitions): ClusterProblem[] {
  const problems: ClusterProblem[] = [];
  if (offline.partitions > 0) {
    const names = partitionsText(offline, offline.names.length);
    problems.push({
      severity: "error",
      text: `${names}: offline for writes until the open segment is recovered`,
      advice:
        "Recovery takes seconds. If it doesn't finish, start the replica nodes that are down. " +
        "If one never returns, run: walrus cli nodes remove <id> --accept-loss",
    });
  }
  if (holes.partitions > 0) {
    const names = partitionsText(holes, holes.names.length);
    const count = segments(holes.segments);
    const state = suggestCommand("walrus cli state", [holes.names[0] ?? "PARTITION"]);
    problems.push({
      severity: "note",
      text: `${names}: the restored backup lacked ${count}, so reads of that range fail`,
      runbook: "restore.md",
      advice: "Reset consumers past the range, or trim the partition. " +
        `${state} shows the offsets. Queues and key lookups skip the range`,
    });
  }
  return problems;
}

/** Returns one problem for all partitions that may have lost messages. */
export function lossProblems({ lossy }: UnhealthyPartitions): ClusterProblem[] {
  if (lossy.partitions === 0) return [];
  const count = segments(lossy.segments);
  return [{
    severity: "note",
    text: `${partitionsText(lossy)}: ${count} may have lost acknowledged messages`,
    advice: "A leader failed together with other replicas, or a restored backup was incomplete. " +
      "Compare the data with what your producers sent",
  }];
}

/** Returns one note for all partitions with a single replica. */
export function singleReplicaProblems(
  { unreplicated }: UnhealthyPartitions,
  nodeCount: number,
): ClusterProblem[] {
  if (unreplicated.partitions === 0) return [];
  const isAlone = nodeCount === 1;
  return [{
    severity: "note",
    text: isAlone
      ? "the cluster has one node, so each message has only one copy"
      : `${partitionsText(unreplicated)}: each message has only one copy`,
    runbook: isAlone ? "scaling.md#add-a-node" : "scaling.md#change-the-replication-factor",
    advice: "If a disk fails, only a backup can recover its messages. " +
      (isAlone ? "To replicate them, add nodes" : "To replicate them, run: " +
        suggestCommand("walrus cli topics replication", ["TOPIC", Math.min(3, nodeCount)])),
  }];
}

/**
 * The note for a restored cluster. It is shown while any segment that the restore truncated still
 * exists.
 */
export const RESTORED_NOTE: ClusterProblem = {
  severity: "note",
  text: "the cluster was restored, and lacks the messages acknowledged after the restore point",
  runbook: "restore.md",
  advice: "No repair is needed. If producers still have those messages, resend them",
};

/** Returns a note while sealed segments move. It explains traffic that no client causes. */
export function rebalanceProblems({ rebalance }: NodeStatus): ClusterProblem[] {
  const { imbalance, misplacedSegments: misplaced, planned, running } = rebalance;
  if (planned + running === 0) return [];
  const reason = misplaced > 0
    ? `${segments(misplaced)} should be on other nodes`
    : `the emptiest node stores ${Math.round(100 * imbalance)} % less than the fullest`;
  return [{
    severity: "note",
    text: `sealed segments are moving: ${reason}`,
    advice: "No data is at risk. The setting segment.move.bytes.per.second limits the rate",
  }];
}

/** Returns the obstacles to compaction in the partitions that a node leads. */
export function compactionProblems({ compaction }: NodeStatus): ClusterProblem[] {
  const { keyless, waiting } = compaction;
  return [
    ...waiting.map(({ partition, reason }): ClusterProblem => ({
      severity: "note",
      text: `${partition}: compaction is blocked: ${reason}`,
      advice: "The partition grows until compaction resumes automatically",
    })),
    ...keyless.map(({ messages, partition }): ClusterProblem => ({
      severity: "note",
      text:
        `${partition}: ${messages} messages without a key were written before compaction was enabled and can't be compacted`,
      advice: "If they are not needed, trim the partition",
    })),
  ];
}

/** Reports a node that can't read offloaded segments. */
export function tieredStorageProblems({ id, tieredStorage: report }: NodeStatus): ClusterProblem[] {
  if (!report.hasBucket && report.offloadedSegments > 0) {
    return [{
      severity: "error",
      text:
        `node ${id} has no bucket, and cannot read ${report.offloadedSegments} offloaded segments`,
      advice: "Restart it with --bucket",
    }];
  }
  return [];
}

/** Returns the blocked queues in the partitions that a node leads. */
export function queueProblems({ queues }: NodeStatus): ClusterProblem[] {
  return queues.flatMap(
    ({ isFull, problem, queue, topic }): ClusterProblem[] => {
      if (problem !== null) {
        const text = `${topic}: queue ${queue}: ${problem}`;
        return [{
          severity: "note",
          text,
          advice: "See docs/operating/runbooks/queues.md#queue-blocked",
        }];
      }
      const text =
        `${topic}: queue ${queue} has too many delayed messages, so delivery of newer messages is paused`;
      const advice =
        "Delivery resumes when some delayed messages are acknowledged. Add partitions to raise the limit";
      return isFull ? [{ severity: "note", text, advice }] : [];
    },
  );
}

/** Reports jobs that were deleted before they were finished, until an operator accepts that. */
function lostJobProblems(
  statuses: readonly NodeStatus[],
  { metadataVersion }: { metadataVersion: number },
): ClusterProblem[] {
  const rows = statuses.flatMap(({ queues }) => queues).filter((row) => row.unacceptedLost);
  const canAccept = metadataVersion >= DECISIONS_FORMAT;
  const first = canAccept ? "" : "finalize the upgrade, and ";
  const queues = [...Map.groupBy(rows, ({ queue, topic }) => `${topic} ${queue}`).values()];
  return queues.slice(0, NAMED_MAX).map((parts) => {
    const { queue, topic } = parts[0]!;
    const lost = counted(parts.reduce((sum, row) => sum + row.unacceptedLost!, 0), "job");
    const accept = suggestCommand("walrus cli queues accept-loss", [topic, queue]);
    return {
      severity: canAccept ? "warning" : "note",
      text:
        `${topic}: queue ${queue} has lost ${lost}, which a retention limit, a trim or a restore removed`,
      advice:
        `Check the retention of the topic and of its dead-letter topic. Then ${first}run: ${accept}`,
    };
  });
}

function partitionsText({ names, partitions }: AffectedSegments, max = NAMED_MAX): string {
  if (names.length === 0) return `${counted(partitions, "partition")} ${HIDDEN}`;
  return listNames(names, {
    max: Math.min(max, names.length),
    total: partitions,
    noun: "partitions",
  });
}

function segments(count: number): string {
  return count === 1 ? "1 segment" : `${count} segments`;
}

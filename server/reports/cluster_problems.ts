/**
 * What is wrong with a cluster, in words, and what to do about it: for `walrus cli check`, HTTP and the console.
 *
 * @module
 */

import type { NodeReport, PartitionRow } from "../common/mod.ts";
import { chooseVoters, Topology } from "../cluster/placement/mod.ts";
import { backupProblems } from "./backup_problems.ts";
import { jobProblems } from "./job_problems.ts";
import { limitProblems } from "./limit_problems.ts";
import type { MisplacedCount, MisplacedSegments } from "./misplaced_segments.ts";
import type { NodeStatus } from "./node_status.ts";
import { type ClusterProblem, storageFailureOf } from "./problem.ts";

/** Partitions that are named among those with too few replicas. A dead node can affect all of them. */
const NAMED_MAX = 3;

/** What of a partition can be a problem. `name`: what requests call it. `holes`: segments that are nowhere. */
export type PartitionHealth =
  & Pick<PartitionRow, "under_replicated_segments" | "lossy_segments" | "recovering">
  & { readonly name: string; readonly holes?: number };

/** What the problems are found in. */
export interface ClusterView {
  /** Of the node that was asked. */
  readonly asked: NodeStatus;
  readonly nodes: readonly NodeReport[];
  /** Of all nodes that have answered. */
  readonly statuses: Iterable<NodeStatus>;
  readonly partitions: Iterable<PartitionHealth>;
  readonly misplaced: MisplacedSegments["counts"];
  /** See `MetadataState.expectedNodes`. */
  readonly expectedNodes: number;
  /** The topics with `remote.storage.enable=false`: their number, and the first names. */
  readonly notBackedUp: { readonly count: number; readonly names: readonly string[] };
}

/** Returns all problems, those of the asked node first. */
export function problemsOf(view: ClusterView): ClusterProblem[] {
  const { asked, statuses, nodes, partitions } = view;
  const failure = storageFailureOf(asked);
  if (failure !== null) return [failure];
  const others = [...statuses].filter(({ id }) => id !== asked.id);
  const all = [...partitions];
  return [
    ...diskProblems([asked]),
    ...nodeProblems(nodes, asked.id),
    ...diskProblems(others),
    ...replicaProblems(all, {
      expected: view.expectedNodes,
      present: nodes.filter(({ isDraining }) => !isDraining).length,
    }),
    ...misplacementProblems(view.misplaced.zone, "in too few zones"),
    ...misplacementProblems(view.misplaced.machine, "on too few machines"),
    ...all.flatMap(partitionProblems),
    ...backupProblems([asked, ...others]),
    // Without a majority most jobs fail, and would hide the cause.
    ...asked.raftLeader === null ? [] : [asked, ...others].flatMap(jobProblems),
    ...asked.bucket ? exclusionProblems(view.notBackedUp) : [],
    ...lossProblems(all),
    ...limitProblems([asked, ...others]),
    ...[asked, ...others].flatMap(rebalanceProblems),
    ...[asked, ...others].flatMap(compactionProblems),
    ...[asked, ...others].flatMap(tieredStorageProblems),
    ...[asked, ...others].flatMap(queueProblems),
  ];
}

/** Metadata counts replicas on a full disk as present, so they are reported here. */
function diskProblems(statuses: Iterable<NodeStatus>): ClusterProblem[] {
  return [...statuses].filter(({ isDiskFull }) => isDiskFull).map(({ id }) => ({
    severity: "error",
    text: `node ${id} has a full disk: it accepts no new data, and its replicas may be incomplete`,
    advice: "Free space there, delete topics, or let them keep less (retention)",
  }));
}

/** Returns the problems of the nodes, as node `queriedId` sees them. */
export function nodeProblems(nodes: readonly NodeReport[], queriedId: number): ClusterProblem[] {
  const problems: ClusterProblem[] = [];
  if (!nodes.some((node) => node.role === "leader")) {
    problems.push({
      severity: "error",
      text: `node ${queriedId} knows no leader of the metadata: ` +
        `it is cut off, or no majority of the nodes is running`,
      advice: "Start the nodes that are down, and check the network between them",
    });
  }
  const voters = targetVoters(nodes);
  for (const { holds, id, isDraining, isDeclaredLost, isLive, leads, role } of nodes) {
    if (!isLive) {
      problems.push({
        severity: "error",
        text: `node ${queriedId} can't reach node ${id}`,
        advice: `Start it. If it runs, the log of node ${queriedId} has the reason. ` +
          `If it never returns, remove it: walrus cli remove-node ${id}`,
      });
    }
    if (isDraining) {
      const how = isDeclaredLost ? "being removed, and was given up" : "being removed";
      problems.push({
        severity: "warning",
        text: `node ${id} is ${how}: it still leads ${leads} and holds ${holds} segments`,
        advice: "Wait: other nodes take them over. The node leaves when it is empty",
      });
    }
    if (isLive && role === "learner" && voters.includes(id)) {
      problems.push({
        severity: "warning",
        text: `node ${id} is still catching up with the metadata`,
        advice: "Wait a moment before you stop another node",
      });
    }
  }
  return problems;
}

/** The nodes that vote once the live learners have caught up. Other learners stay learners. */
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
      node.role === role && !node.isDraining && (node.isLive || role !== "learner")
    )
  );
  return chooseVoters(topology, candidates.map(({ id }) => id));
}

/** Returns one problem for all segments whose replicas share a failure domain. */
function misplacementProblems(
  { names, partitions, segments: count }: MisplacedCount,
  where: string,
): ClusterProblem[] {
  if (count === 0) return [];
  const more = partitions > names.length ? ` and ${partitions - names.length} more partitions` : "";
  return [{
    severity: "warning",
    text: `${segments(count)} ${count === 1 ? "is" : "are"} ${where}: ${names.join(", ")}${more}`,
    advice: "Wait before you stop a zone or a machine: the cluster moves them. " +
      "If the number stays, look for nodes that are down, a full disk, a failing job, or segment.move.bytes.per.second=0",
  }];
}

/** Returns one problem for all partitions that lack replicas, since they lack them for the same reason. */
export function replicaProblems(
  partitions: readonly PartitionHealth[],
  { expected, present }: { expected: number; present: number },
): ClusterProblem[] {
  const short = partitions.filter((partition) => partition.under_replicated_segments > 0);
  if (short.length === 0) return [];
  const count = short.reduce((sum, partition) => sum + partition.under_replicated_segments, 0);
  const names = short.slice(0, NAMED_MAX).map(({ name }) => name).join(", ");
  const more = short.length > NAMED_MAX ? ` and ${short.length - NAMED_MAX} more partitions` : "";
  return [{
    severity: "warning",
    text: `${segments(count)} ${count === 1 ? "has" : "have"} too few replicas: ${names}${more}`,
    advice: present < expected
      ? `The cluster has ${present} of ${expected} expected nodes: start or add the others, and wait for the copies. ` +
        `If it is smaller on purpose: walrus cli nodes expect ${present}`
      : "Start or replace the nodes that are down. If none is, wait for the copies",
  }];
}

/** `false` is Kafka's default, so settings that were copied from Kafka may have it by accident. */
function exclusionProblems({ count, names }: ClusterView["notBackedUp"]): ClusterProblem[] {
  if (count === 0) return [];
  const more = count > names.length ? ` and ${count - names.length} more` : "";
  return [{
    severity: "note",
    text: `not backed up, because of remote.storage.enable=false: ${names.join(", ")}${more}`,
    advice: "A restore won't bring their messages back. If it should, set that to true",
  }];
}

/** Returns the other problems of a partition's segments. */
export function partitionProblems(partition: PartitionHealth): ClusterProblem[] {
  const { holes = 0, name, recovering } = partition;
  const problems: ClusterProblem[] = [];
  if (recovering) {
    problems.push({
      severity: "error",
      text: `${name}: takes no messages until its open segment is recovered`,
      advice: "This takes seconds. If it stays, too few replicas are there: start their nodes",
    });
  }
  if (holes > 0) {
    problems.push({
      severity: "note",
      text: `${name}: the backup that was restored lacked ${segments(holes)}, and reads fail there`,
      advice: `Move readers behind it, or trim it: walrus cli state ${name} shows the offsets. ` +
        "Queues and tables skip it by themselves",
    });
  }
  return problems;
}

/** Returns one problem for all partitions that may have lost messages. */
export function lossProblems(partitions: readonly PartitionHealth[]): ClusterProblem[] {
  const lossy = partitions.filter((partition) => partition.lossy_segments > 0);
  if (lossy.length === 0) return [];
  const count = lossy.reduce((sum, partition) => sum + partition.lossy_segments, 0);
  const names = lossy.slice(0, NAMED_MAX).map(({ name }) => name).join(", ");
  const isMore = lossy.length > NAMED_MAX;
  return [{
    severity: "note",
    text: `${names}${isMore ? " and more" : ""}: ${
      isMore ? "segments" : segments(count)
    } may have lost acknowledged messages`,
    advice: "A leader was lost together with other replicas, or a restored backup had holes. " +
      "Compare with your producers",
  }];
}

/** What is said of a restored cluster, for as long as it has a segment that the restore has ended. */
export const RESTORED_NOTE: ClusterProblem = {
  severity: "note",
  text: "the cluster was restored, and lacks what was acknowledged after the backup's moment",
  advice: "Nothing needs a repair. If producers still have those messages, send them again",
};

/** Returns a note while sealed segments move. It explains traffic that no client causes. */
export function rebalanceProblems({ rebalance }: NodeStatus): ClusterProblem[] {
  const { imbalance, misplacedSegments: misplaced, planned, running } = rebalance;
  if (planned + running === 0) return [];
  const reason = misplaced > 0
    ? `${segments(misplaced)} should be on other nodes`
    : `the emptiest node holds ${Math.round(100 * imbalance)} % less than the fullest`;
  return [{
    severity: "note",
    text: `sealed segments are moving: ${reason}`,
    advice: "Nothing is at risk. The setting segment.move.bytes.per.second limits the rate",
  }];
}

/** Returns what keeps the compacted partitions that a node leads from shrinking. */
export function compactionProblems({ compaction }: NodeStatus): ClusterProblem[] {
  const { keyless, waiting } = compaction;
  return [
    ...waiting.map(({ partition, reason }): ClusterProblem => ({
      severity: "note",
      text: `${partition}: compaction waits: ${reason}`,
      advice: "Nothing is lost, and it goes on by itself when that is over. Until then it grows",
    })),
    ...keyless.map(({ messages, partition }): ClusterProblem => ({
      severity: "note",
      text: `${partition}: ${messages} messages from before it was compacted have no key, and stay`,
      advice: "If nobody needs them, trim the partition",
    })),
  ];
}

/** Returns what a node can't do for old data. */
export function tieredStorageProblems({ id, tieredStorage: report }: NodeStatus): ClusterProblem[] {
  if (!report.hasBucket && report.offloadedSegments > 0) {
    return [{
      severity: "error",
      text: `node ${id} has no bucket, and ${report.offloadedSegments} segments are only in one`,
      advice: "Start it with --bucket. Until then it can't read them",
    }];
  }
  return [];
}

/** Returns what stops the queues of the partitions that a node leads. */
export function queueProblems({ queues }: NodeStatus): ClusterProblem[] {
  return queues.flatMap(
    ({ isFull, problem, queue, topic }): ClusterProblem[] => {
      if (problem !== null) {
        const text = `${topic}: queue ${queue}: ${problem}`;
        return [{ severity: "note", text, advice: 'See "Jobs wait in a queue" in OPERATIONS.md' }];
      }
      const text =
        `${topic}: queue ${queue} has too many delayed messages, and gives out no newer ones`;
      const advice = "It goes on when some are done. More partitions hold more of them";
      return isFull ? [{ severity: "note", text, advice }] : [];
    },
  );
}

function segments(count: number): string {
  return count === 1 ? "1 segment" : `${count} segments`;
}

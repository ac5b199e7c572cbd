/**
 * Filters reports by the caller's `describe` ACLs.
 *
 * @module
 */

import type { BackgroundJobReport } from "../common/mod.ts";
import type { MetricTable, ResourceLabels } from "../metrics/mod.ts";
import type { NodeStatus } from "./node_status.ts";
import type { Acls } from "../calls/mod.ts";
import { type MirrorReport, mostSevere } from "../features/mirror/mod.ts";
import { OLD_TRANSACTION_MS } from "../features/transactions/mod.ts";

/** Omits the samples whose labels name a topic, group or queue that the caller cannot describe. */
export function visibleMetrics(
  acls: Acls,
  tables: readonly MetricTable[],
): MetricTable[] {
  return tables.map((table) => ({
    ...table,
    rows: table.rows.filter((row) => canDescribe(acls, row)),
  }));
}

/** Omits the names of topics, groups and queues that the caller cannot describe. */
export function visibleStatus(acls: Acls, status: NodeStatus): NodeStatus {
  const { compaction: { keyless, waiting }, jobs, limits, openTransactions, queues } = status;
  const canDescribePartition = ({ partition }: { partition: string }) =>
    acls.canDescribeTopic(partition);
  // Only callers with wildcard ACLs receive the names of users, and job errors, which can name any
  // topic or group.
  const canDescribeAll = canDescribe(acls, { topic: "*", group: "*" });
  const { damage } = status;
  const visibleDamage = damage.filter((row) => canDescribe(acls, row));
  return {
    ...status,
    damage: visibleDamage.map(({ groups = [], ...row }) => ({
      ...row,
      groups: groups.filter((group) => canDescribe(acls, { group })),
    })),
    mirrors: status.mirrors.map((mirror) =>
      acls.may("alter", "cluster", "") ? mirror : withoutDetails(mirror)
    ),
    // `check` must fail for every caller.
    hiddenDamageCount: damage.length - visibleDamage.length,
    hiddenProblems: hiddenProblemsOf(acls, status),
    access: canDescribeAll ? status.access : { ...status.access, oldPasswordUsers: [] },
    jobs: canDescribeAll ? jobs : jobs.map(withoutErrors),
    limits: limits.map((limit) =>
      (limit.by?.user ? canDescribeAll : canDescribe(acls, limit.by ?? {}))
        ? limit
        : { ...limit, by: {} }
    ),
    compaction: {
      waiting: waiting.filter(canDescribePartition),
      keyless: keyless.filter(canDescribePartition),
    },
    openTransactions: openTransactions.filter(canDescribePartition),
    queues: queues.filter((row) => canDescribe(acls, row)),
  };
}

/** Returns each kind of problem that `check` would report for a row that the caller can't see. */
function hiddenProblemsOf(
  acls: Acls,
  { compaction: { keyless, waiting }, openTransactions, queues }: NodeStatus,
): NonNullable<NodeStatus["hiddenProblems"]> {
  const isHidden = ({ partition }: { partition: string }) => !acls.canDescribeTopic(partition);
  const hiddenQueues = queues.filter((row) => !canDescribe(acls, row));
  const isOld = openTransactions.some((row) => isHidden(row) && row.openMs >= OLD_TRANSACTION_MS);
  const kinds = [
    ["warning", "an old transaction blocks consumers", isOld],
    ["warning", "jobs were lost", hiddenQueues.some(({ unacceptedLost }) => unacceptedLost)],
    ["note", "jobs are blocked", hiddenQueues.some(({ isFull, problem }) => isFull || problem)],
    ["note", "compaction is incomplete", [...keyless, ...waiting].some(isHidden)],
  ] as const;
  return kinds.flatMap(([severity, text, exists]) => exists ? { severity, text } : []);
}

function canDescribe(
  { canDescribeGroup, canDescribeTopic }: Acls,
  { group, queue, topic }: ResourceLabels,
): boolean {
  return (topic === undefined || canDescribeTopic(topic)) &&
    (group === undefined || canDescribeGroup(group)) &&
    (queue === undefined || canDescribeGroup(queue));
}

function withoutErrors(job: BackgroundJobReport): BackgroundJobReport {
  const hidden = "redacted because it may name topics or groups: see the node's log";
  return {
    ...job,
    lastError: job.lastError && hidden,
    problem: job.problem && { ...job.problem, error: hidden },
  };
}

/** A mirror's problems name topics, hosts and files. */
function withoutDetails(mirror: MirrorReport): MirrorReport {
  const advice = "An administrator can see why: walrus cli mirror status";
  const problems = mostSevere(mirror.problems.toSorted((a, b) => b.forMs - a.forMs)).slice(0, 1)
    .map((each) => ({
      ...each,
      text: `a part is ${each.kind}`,
      advice,
    }));
  return { ...mirror, problems };
}

/**
 * Filters reports by the caller's `describe` ACLs. `authorized_broker.ts` applies these filters to
 * call results.
 *
 * ⛔ Recompute totals from the remaining rows. Otherwise they leak information about the omitted
 * rows.
 *
 * @module
 */

import type { BackgroundJobReport, GroupReport, TransactionsReport } from "../common/mod.ts";
import type { MetricTable, ResourceLabels } from "../metrics/mod.ts";
import {
  type InspectedGroup,
  type LagHistory,
  type NodeStatus,
  totalLagOf,
} from "../reports/mod.ts";
import type { TransactionReport } from "../features/transactions/mod.ts";
import type { Authorizer } from "./authorizer.ts";
import type { MirrorReport } from "../features/mirror/mod.ts";

/** Omits the groups and topics that the caller cannot describe. */
export function visibleGroups(
  authorizer: Authorizer,
  reports: readonly GroupReport[],
): GroupReport[] {
  return reports.filter(({ group }) => authorizer.canDescribeGroup(group)).map((report) =>
    visibleGroup(authorizer, report)
  );
}

/** Omits a group's topics that the caller cannot describe. */
export function visibleGroup<Report extends GroupReport>(
  { canDescribeTopic }: Authorizer,
  report: Report,
): Report {
  const isVisible = ({ topic }: { topic: string }) => canDescribeTopic(topic);
  const positions = report.positions.filter(isVisible);
  const topics = report.topics.filter(isVisible);
  return { ...report, positions, topics, lag: totalLagOf(topics) };
}

/** Like {@link visibleGroup}, and omits a transactional id that the caller cannot describe. */
export function visibleInspection(authorizer: Authorizer, report: InspectedGroup): InspectedGroup {
  const { heldBy } = report;
  const isHidden = heldBy &&
    !authorizer.may("describe", "transactionalId", heldBy.transactionalId!);
  return visibleGroup(
    authorizer,
    isHidden ? { ...report, heldBy: { ...heldBy, transactionalId: null } } : report,
  );
}

/** Omits the series of the groups and topics that the caller cannot describe. */
export function visibleLagHistory(authorizer: Authorizer, history: LagHistory): LagHistory {
  const samples = history.samples.map(({ series, timesMs }) => ({
    timesMs,
    series: series.filter(({ name, topic }) => canDescribe(authorizer, { group: name, topic })),
  }));
  return { ...history, samples };
}

/** Omits the transactional ids, partitions and groups that the caller cannot describe. */
export function visibleTransactions(
  authorizer: Authorizer,
  reports: readonly TransactionReport[],
): TransactionReport[] {
  return reports.filter(({ transactionalId }) =>
    authorizer.may("describe", "transactionalId", transactionalId)
  )
    .map((report) => ({
      ...report,
      partitions: report.partitions.filter(authorizer.canDescribeTopic),
      groups: report.groups.filter(authorizer.canDescribeGroup),
    }));
}

/** Omits the samples whose labels name a topic, group or queue that the caller cannot describe. */
export function visibleMetrics(
  authorizer: Authorizer,
  tables: readonly MetricTable[],
): MetricTable[] {
  return tables.map((table) => ({
    ...table,
    rows: table.rows.filter((row) => canDescribe(authorizer, row)),
  }));
}

/** Omits the names of topics, groups and queues that the caller cannot describe. */
export function visibleStatus(authorizer: Authorizer, status: NodeStatus): NodeStatus {
  const { compaction: { keyless, waiting }, jobs, limits, openTransactions, queues } = status;
  const canDescribePartition = ({ partition }: { partition: string }) =>
    authorizer.canDescribeTopic(partition);
  // Only callers with wildcard ACLs receive the names of users, and job errors, which can name any
  // topic or group.
  const canDescribeAll = canDescribe(authorizer, { topic: "*", group: "*" });
  const { damage } = status;
  const visibleDamage = damage.filter((row) => canDescribe(authorizer, row));
  return {
    ...status,
    damage: visibleDamage.map(({ groups = [], ...row }) => ({
      ...row,
      groups: groups.filter((group) => canDescribe(authorizer, { group })),
    })),
    mirrors: status.mirrors.map((mirror) =>
      authorizer.may("alter", "cluster", "") ? mirror : withoutDetails(mirror)
    ),
    // `check` must fail for every caller.
    hiddenDamageCount: damage.length - visibleDamage.length,
    access: canDescribeAll ? status.access : { ...status.access, oldPasswordUsers: [] },
    jobs: canDescribeAll ? jobs : jobs.map(withoutErrors),
    limits: limits.map((limit) =>
      (limit.by?.user ? canDescribeAll : canDescribe(authorizer, limit.by ?? {}))
        ? limit
        : { ...limit, by: {} }
    ),
    compaction: {
      waiting: waiting.filter(canDescribePartition),
      keyless: keyless.filter(canDescribePartition),
    },
    openTransactions: openTransactions.filter(canDescribePartition),
    queues: queues.filter((row) => canDescribe(authorizer, row)),
  };
}

function canDescribe(
  { canDescribeGroup, canDescribeTopic }: Authorizer,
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

/**
 * Returns the report of open transactions without the transactional ids, partitions and groups that
 * the caller may not describe. A hanging transaction has no transactional id. It is kept if the
 * caller may describe one of its partitions.
 */
export function visibleOpenTransactions(
  authorizer: Authorizer,
  report: TransactionsReport,
): TransactionsReport {
  const { canDescribeGroup, canDescribeTopic } = authorizer;
  return report.map((row) => ({
    ...row,
    partitions: row.partitions.filter(canDescribeTopic),
    groups: row.groups.filter(canDescribeGroup),
    waiting: row.waiting.filter(({ partition }) => canDescribeTopic(partition))
      .map((each) => ({
        ...each,
        groups: each.groups && each.groups.filter(canDescribeGroup),
        queues: each.queues.filter(canDescribeGroup),
      })),
  })).filter(({ partitions, transactionalId: id }) =>
    id === null ? partitions.length > 0 : authorizer.may("describe", "transactionalId", id)
  );
}

/** A mirror's problems name topics, hosts and files. */
function withoutDetails(mirror: MirrorReport): MirrorReport {
  const advice = "An administrator can see why: walrus cli mirror status";
  const problems = mirror.problems.slice(0, 1).map((each) => ({
    ...each,
    text: `a part is ${each.kind}`,
    advice,
  }));
  return { ...mirror, problems };
}

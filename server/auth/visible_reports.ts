/**
 * Filters reports by what their caller may describe. `call_rules.ts` applies these to the results of calls.
 *
 * ⛔ A total is computed again from the rows that stay. Otherwise it reveals the hidden ones.
 *
 * @module
 */

import type { BackgroundJobReport, GroupReport, TransactionsReport } from "../common/mod.ts";
import type { MetricTable, ResourceLabels } from "../metrics/mod.ts";
import { type NodeStatus, totalLagOf } from "../reports/mod.ts";
import type { TransactionReport } from "../features/transactions/mod.ts";
import type { Authorizer } from "./authorizer.ts";

/** Leaves out the groups and topics that the caller may not see. */
export function visibleGroups(
  { canDescribeGroup, canDescribeTopic }: Authorizer,
  reports: readonly GroupReport[],
): GroupReport[] {
  return reports.filter(({ group }) => canDescribeGroup(group)).map((report) => {
    const positions = report.positions.filter(({ topic }) => canDescribeTopic(topic));
    return { ...report, positions, lag: totalLagOf(positions) };
  });
}

/** Leaves out the ids, partitions and groups that the caller may not see. */
export function visibleTransactions(
  check: Authorizer,
  reports: readonly TransactionReport[],
): TransactionReport[] {
  return reports.filter(({ transactionalId }) =>
    check.may("describe", "transaction", transactionalId)
  )
    .map((report) => ({
      ...report,
      partitions: report.partitions.filter(check.canDescribeTopic),
      groups: report.groups.filter(check.canDescribeGroup),
    }));
}

/** Leaves out the samples whose labels name a topic, group or queue that the caller may not see. */
export function visibleMetrics(check: Authorizer, tables: readonly MetricTable[]): MetricTable[] {
  return tables.map((table) => ({ ...table, rows: table.rows.filter((row) => sees(check, row)) }));
}

/** Leaves out the names of topics, groups and queues that the caller may not see. */
export function visibleStatus(check: Authorizer, status: NodeStatus): NodeStatus {
  const { compaction: { keyless, waiting }, jobs, limits, openTransactions, queues } = status;
  const seesPartition = ({ partition }: { partition: string }) => check.canDescribeTopic(partition);
  return {
    ...status,
    // The error of a job may name any topic or group. Only the pattern for all names matches "*".
    jobs: sees(check, { topic: "*", group: "*" }) ? jobs : jobs.map(withoutErrors),
    limits: limits.map((limit) => sees(check, limit.by ?? {}) ? limit : { ...limit, by: {} }),
    compaction: { waiting: waiting.filter(seesPartition), keyless: keyless.filter(seesPartition) },
    openTransactions: openTransactions.filter(seesPartition),
    queues: queues.filter((row) => sees(check, row)),
  };
}

function sees(
  { canDescribeGroup, canDescribeTopic }: Authorizer,
  { group, queue, topic }: ResourceLabels,
): boolean {
  return (topic === undefined || canDescribeTopic(topic)) &&
    (group === undefined || canDescribeGroup(group)) &&
    (queue === undefined || canDescribeGroup(queue));
}

function withoutErrors(job: BackgroundJobReport): BackgroundJobReport {
  const hidden = "the node's log has the error (it may name topics or groups)";
  return {
    ...job,
    lastError: job.lastError && hidden,
    problem: job.problem && { ...job.problem, error: hidden },
  };
}

/** Leaves out the ids, partitions and groups that the caller may not see. One that hangs has only its partitions. */
export function visibleOpenTransactions(
  check: Authorizer,
  report: TransactionsReport,
): TransactionsReport {
  const { canDescribeGroup, canDescribeTopic } = check;
  return report.map((row) => ({
    ...row,
    partitions: row.partitions.filter(canDescribeTopic),
    groups: row.groups.filter(canDescribeGroup),
    waiting: row.waiting.filter(({ partition }) => canDescribeTopic(partition))
      .map((each) => ({ ...each, groups: each.groups && each.groups.filter(canDescribeGroup) })),
  })).filter(({ id, partitions }) =>
    id === null ? partitions.length > 0 : check.may("describe", "transaction", id)
  );
}

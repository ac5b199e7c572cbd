/**
 * Filters reports by what their caller may describe. `call_rules.ts` applies these to the results of calls.
 *
 * ⛔ A total is computed again from the rows that stay. Otherwise it reveals the hidden ones.
 *
 * @module
 */

import type { BackgroundJobReport, NodeMetrics } from "../../client/report_types.ts";
import type { GroupReport, TransactionsReport } from "../common/mod.ts";
import { totalLagOf } from "../reports/mod.ts";
import type { TransactionReport } from "../transactions/mod.ts";
import type { RightsCheck } from "./rights_check.ts";

/** Leaves out the groups and topics that the caller may not see. */
export function visibleGroups(
  { seesGroup, seesTopic }: RightsCheck,
  reports: readonly GroupReport[],
): GroupReport[] {
  return reports.filter(({ group }) => seesGroup(group)).map((report) => {
    const positions = report.positions.filter(({ topic }) => seesTopic(topic));
    return { ...report, positions, lag: totalLagOf(positions) };
  });
}

/** Leaves out the ids, partitions and groups that the caller may not see. */
export function visibleTransactions(
  check: RightsCheck,
  reports: readonly TransactionReport[],
): TransactionReport[] {
  return reports.filter(({ transactionalId }) =>
    check.may("describe", "transaction", transactionalId)
  )
    .map((report) => ({
      ...report,
      partitions: report.partitions.filter(check.seesTopic),
      groups: report.groups.filter(check.seesGroup),
    }));
}

/** Leaves out the groups, cursors and topics that the caller may not see. */
export function visibleMetrics(
  { seesGroup, seesTopic }: RightsCheck,
  metrics: NodeMetrics,
): NodeMetrics {
  const { compaction, groups, open_transactions: all, queues } = metrics;
  // The error of a job may name any topic or group. Only the pattern for all names matches "*".
  const jobs = seesTopic("*") && seesGroup("*") ? undefined : metrics.background_jobs;
  const led = queues?.led.filter(({ queue, topic }) => seesGroup(queue) && seesTopic(topic));
  const open = all?.filter(({ partition }) => seesTopic(partition));
  const named = compaction ? [...compaction.waiting, ...compaction.keyless] : [];
  const isShown = ({ partition }: { partition: string | null }) =>
    partition === null || seesTopic(partition);
  const seesCompaction = [...named, { partition: compaction?.running ?? null }].every(isShown);
  const lags = groups?.lags.filter(({ group, topic }) => seesGroup(group) && seesTopic(topic));
  // The same object where possible: all who ask at the same time share its JSON.
  const isAll = lags?.length === groups?.lags.length;
  const seesRest = open?.length === all?.length && led?.length === queues?.led.length;
  const hidden = metrics.counters && !isShown(metrics.counters) ? metrics.counters : undefined;
  if (isAll && seesCompaction && seesRest && !hidden && !jobs?.some(hasError)) return metrics;
  return {
    ...metrics,
    ...hidden && { counters: { ...hidden, partition: null } },
    ...jobs && { background_jobs: jobs.map(withoutErrors) },
    ...open && { open_transactions: open },
    ...queues && { queues: { ...queues, led: led! } },
    ...compaction && {
      compaction: {
        ...compaction,
        running: isShown({ partition: compaction.running }) ? compaction.running : null,
        waiting: compaction.waiting.filter(isShown),
        keyless: compaction.keyless.filter(isShown),
      },
    },
    ...groups && { groups: { ...groups, lags: lags! } },
  };
}

function hasError({ last_error: error, problem }: BackgroundJobReport): boolean {
  return error !== null || problem !== null;
}

function withoutErrors(job: BackgroundJobReport): BackgroundJobReport {
  const hidden = "the node's log has the error (it may name topics or groups)";
  return {
    ...job,
    last_error: job.last_error && hidden,
    problem: job.problem && { ...job.problem, error: hidden },
  };
}

/** Leaves out the ids, partitions and groups that the caller may not see. One that hangs has only its partitions. */
export function visibleOpenTransactions(
  check: RightsCheck,
  report: TransactionsReport,
): TransactionsReport {
  const { seesGroup, seesTopic } = check;
  return report.map((row) => ({
    ...row,
    partitions: row.partitions.filter(seesTopic),
    groups: row.groups.filter(seesGroup),
    waiting: row.waiting.filter(({ partition }) => seesTopic(partition))
      .map((each) => ({ ...each, groups: each.groups && each.groups.filter(seesGroup) })),
  })).filter(({ id, partitions }) =>
    id === null ? partitions.length > 0 : check.may("describe", "transaction", id)
  );
}

/**
 * Filters the reports of lag by the caller's `describe` ACLs.
 *
 * ⛔ Recompute totals from the remaining rows. Otherwise they leak information about the omitted
 * rows.
 *
 * @module
 */

import type { Acls } from "../../calls/mod.ts";
import { type GroupReport, HIDDEN_NAME } from "../../common/mod.ts";
import type { TransactionsReport } from "../transactions/mod.ts";
import type { LagHistory } from "./consumer_history.ts";
import type { InspectedGroup } from "./group_inspector.ts";
import { totalLagOf } from "./groups_report.ts";

/** Omits the groups and topics that the caller cannot describe. */
export function visibleGroups(
  acls: Acls,
  reports: readonly GroupReport[],
): GroupReport[] {
  return reports.filter(({ group }) => acls.canDescribeGroup(group)).map((report) =>
    visibleGroup(acls, report)
  );
}

/** Omits a group's topics that the caller cannot describe. */
function visibleGroup<Report extends GroupReport>(
  { canDescribeTopic }: Acls,
  report: Report,
): Report {
  const isVisible = ({ topic }: { topic: string }) => canDescribeTopic(topic);
  const positions = report.positions.filter(isVisible);
  const topics = report.topics.filter(isVisible);
  return { ...report, positions, topics, lag: totalLagOf(topics) };
}

/** Like {@link visibleGroup}, and omits a transactional id that the caller cannot describe. */
export function visibleInspection(acls: Acls, report: InspectedGroup): InspectedGroup {
  const { heldBy } = report;
  const isHidden = heldBy &&
    !acls.may("describe", "transactionalId", heldBy.transactionalId!);
  return visibleGroup(
    acls,
    isHidden ? { ...report, heldBy: { ...heldBy, transactionalId: null } } : report,
  );
}

/** Omits the series of the groups and topics that the caller cannot describe. */
export function visibleLagHistory(acls: Acls, history: LagHistory): LagHistory {
  const samples = history.samples.map(({ series, timesMs }) => ({
    timesMs,
    series: series.filter(({ name, topic }) =>
      acls.canDescribeTopic(topic) && acls.canDescribeGroup(name)
    ),
  }));
  return { ...history, samples };
}

/** Like {@link visibleOpenTransactions}, but keeps the other transactions, without their names. */
export function redactedTransactions(acls: Acls, report: TransactionsReport): TransactionsReport {
  return report.map((row) =>
    visibleOpenTransactions(acls, [row])[0] ?? {
      ...row,
      transactionalId: row.transactionalId && HIDDEN_NAME,
      owner: null,
      partitions: [HIDDEN_NAME],
      groups: [],
      waiting: [],
    }
  );
}

/**
 * Returns the report of open transactions without the transactional ids, partitions and groups that
 * the caller may not describe. A hanging transaction has no transactional id. It is kept if the
 * caller may describe one of its partitions.
 */
export function visibleOpenTransactions(
  acls: Acls,
  report: TransactionsReport,
): TransactionsReport {
  const { canDescribeGroup, canDescribeTopic } = acls;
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
    id === null ? partitions.length > 0 : acls.may("describe", "transactionalId", id)
  );
}

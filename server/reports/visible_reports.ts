/**
 * Filters reports by the caller's `describe` ACLs.
 *
 * @module
 */

import { type BackgroundJobReport, HIDDEN_NAME } from "../common/mod.ts";
import type { MetricTable, ResourceLabels } from "../metrics/mod.ts";
import type { NodeStatus } from "./node_status.ts";
import type { Acls } from "../calls/mod.ts";
import { type MirrorReport, mostSevere } from "../features/mirror/mod.ts";
import type { BucketReport } from "../features/backup/mod.ts";
import type { QueueRow } from "../features/queues/mod.ts";
import { isRepairPending } from "../features/salvage/mod.ts";

const REDACTED = "redacted because it may name topics or groups: see the node's log";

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

/**
 * Hides the names of topics, groups and queues that the caller cannot describe. The rows stay,
 * because `check` must give every caller the same verdict.
 */
export function visibleStatus(acls: Acls, status: NodeStatus): NodeStatus {
  const { compaction: { keyless, waiting }, jobs, limits, openTransactions, queues } = status;
  const nameOf = (partition: string) => acls.canDescribeTopic(partition) ? partition : HIDDEN_NAME;
  const withVisibleName = <Row extends { partition: string }>(row: Row) => (
    { ...row, partition: nameOf(row.partition) }
  );
  // Only callers with wildcard ACLs receive the names of users, and the errors of jobs and of the
  // backup, which can name any topic or group.
  const canDescribeAll = canDescribe(acls, { topic: "*", group: "*" });
  const { bucket, damage } = status;
  const visibleDamage = damage.filter((row) => canDescribe(acls, row));
  const hiddenDamage = damage.filter((row) => !canDescribe(acls, row));
  return {
    ...status,
    damage: visibleDamage.map(({ groups = [], ...row }) => ({
      ...row,
      groups: groups.filter((group) => canDescribe(acls, { group })),
    })),
    mirrors: status.mirrors.map((mirror) =>
      acls.may("alter", "cluster", "") ? mirror : withoutDetails(mirror)
    ),
    hiddenDamageCount: hiddenDamage.length,
    isHiddenDamagePending: hiddenDamage.every(isRepairPending),
    bucket: bucket && {
      ...canDescribeAll ? bucket : withoutObjectNames(bucket),
      silent: bucket.silent.map(nameOf),
    },
    access: canDescribeAll ? status.access : { ...status.access, oldPasswordUsers: [] },
    jobs: canDescribeAll ? jobs : jobs.map(withoutErrors),
    limits: limits.map((limit) =>
      (limit.by?.user ? canDescribeAll : canDescribe(acls, limit.by ?? {}))
        ? limit
        : { ...limit, by: {} }
    ),
    compaction: {
      waiting: waiting.map((row) =>
        acls.canDescribeTopic(row.partition) ? row : { partition: HIDDEN_NAME, reason: REDACTED }
      ),
      keyless: keyless.map(withVisibleName),
    },
    openTransactions: openTransactions.map(withVisibleName),
    queues: queues.map((row) => canDescribe(acls, row) ? row : onlyProblemsOf(row)),
  };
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
  return {
    ...job,
    lastError: job.lastError && REDACTED,
    problem: job.problem && { ...job.problem, error: REDACTED },
  };
}

function onlyProblemsOf({ isFull, problem, unacceptedLost = 0 }: QueueRow): QueueRow {
  const names = { topic: HIDDEN_NAME, queue: HIDDEN_NAME };
  const jobs = { available: 0, acquired: 0, delayed: 0, delayedMax: 0, deadLetters: 0 };
  const activity = { workers: 0, redeliveries: 0, oldestMs: 0, blockedBy: [] };
  return { ...names, ...jobs, ...activity, isFull, problem: problem && REDACTED, unacceptedLost };
}

/** The name of an object contains that of its partition. */
function withoutObjectNames(bucket: BucketReport): BucketReport {
  const { damage, error, missing, sweepError } = bucket;
  return {
    ...bucket,
    damage: damage && REDACTED,
    error: error && REDACTED,
    missing: missing.map(() => HIDDEN_NAME),
    sweepError: sweepError && REDACTED,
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

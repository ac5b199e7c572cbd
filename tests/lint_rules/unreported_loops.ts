/**
 * A lint rule: periodic work and retry loops in `server/` must report to a background job
 * (`server/common/background_jobs.ts`). Otherwise they could fail unnoticed for weeks.
 *
 * The rule detects two patterns in a class or function: a loop that sleeps, and a timer whose callback calls back into
 * the method that set it. Either is accepted if the code that it runs in the same class calls a job.
 *
 * The rule is a `deno lint` plugin, which only tests can run.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

import { isTestCode, type SourceFile } from "./source_tree.ts";

const WAITS = /\bsleep\(|\.after\(/;
const REPORTS = /[jJ]ob\w*\??\.(every|run|track|failed|progressed)\(/;
/** Excludes sessions, which return their errors to the client, and restore, which is a command. */
const CHECKED = /^server\/(?!protocols\/|features\/backup\/restore\/|common\/background_jobs\.ts)/;

const CALLER_WAITS = "a caller awaits it, and receives its error";
const CANNOT_FAIL = "it only updates in-memory state, and can't fail";
const CONNECTION = "it only contacts other nodes, and `check` reports unreachable nodes";
const AT_START = "it runs during startup, and logs why it is waiting";

/** Loops that are not background jobs, as `file method`, each with the reason. */
export const EXEMPT_LOOPS: Readonly<Record<string, string>> = {
  "server/cluster/catch_up/lagging_nodes.ts #poll": "`check` names a peer whose polls fail",
  "server/cluster/catch_up/local_catch_up.ts start": "`check` names the node until the loop ends",
  "server/broker/topic_admin.ts #proposeWithinLimits": CALLER_WAITS,
  "server/broker/topic_imports.ts finish": CALLER_WAITS,
  "server/replication/flow_control/append_window.ts #maybeScheduleSweep": CANNOT_FAIL,
  "server/cluster/health/node_health.ts #maybeSchedule": CONNECTION,
  "server/features/backup/backup.ts #deferDeletes": CANNOT_FAIL,
  "server/features/backup/backup.ts start":
    "failures show in `walrus_backup_lag_seconds` and `check`",
  "server/features/backup/guard.ts #scheduleCheck":
    "failures show in `walrus_bucket_up` and `check`",
  "server/features/backup/scan_store.ts #read": CALLER_WAITS,
  "server/features/groups/offsets/offset_rewriter.ts #write": CALLER_WAITS,
  "server/features/mirror/copier.ts verify": CALLER_WAITS,
  "server/features/mirror/promotion.ts #compareCopies": CALLER_WAITS,
  "server/features/mirror/promotion.ts #copyGroupsAndAcls": CALLER_WAITS,
  "server/features/mirror/promotion.ts #drain": CALLER_WAITS,

  "server/features/backup/survey.ts #runPass": CALLER_WAITS,
  "server/common/memory_pool.ts #grant": CANNOT_FAIL,
  "server/common/login_throttle.ts #armTimer": CANNOT_FAIL,
  "server/common/login_throttle.ts #log": CANNOT_FAIL,
  "server/features/groups/coordinator.ts #afterChange": CANNOT_FAIL,
  "server/cluster/membership/availability_announcer.ts #announceAvailable": CONNECTION,
  "server/cluster/membership/availability_announcer.ts announceStalledDisk": CONNECTION,
  "server/cluster/membership/bootstrap_guard.ts waitUntilUnclaimed": AT_START,
  "server/cluster/membership/join.ts requestJoin": AT_START,
  "server/cluster/membership/join.ts requireRunnableCluster": AT_START,
  "server/cluster/membership/join.ts isClusterAt": AT_START,
  "server/metadata/metadata.ts #propose": CALLER_WAITS,
  "server/partitions/cache/range_cache.ts #armExpiry": CANNOT_FAIL,
  "server/partitions/read/segment_reads.ts awaitLocalReplica": CALLER_WAITS,
  "server/features/queues/forwarded_takes.ts #sendCancellations": CONNECTION,
  "server/features/queues/queues.ts take": CALLER_WAITS,
  "server/quotas/storage_account.ts #wakeOne": CANNOT_FAIL,
  "server/cluster/repair/step_runner.ts #throttle": CANNOT_FAIL,
  "server/replication/follower/fences.ts settleUncertain": AT_START,
  "server/replication/leader/leadership_check.ts #pollAfter": CALLER_WAITS,
  "server/replication/leader/inherited.ts readInherited": CALLER_WAITS,
  "server/replication/leader/leases.ts start": CANNOT_FAIL,
  "server/replication/leader/replica_feed.ts #retryAfterBackoff":
    "failures show in `walrus_replication_lag_records`",
  "server/replication/leader/segments.ts #armMaintenance": CANNOT_FAIL,
  "server/replication/segment/disk_space.ts rejectedLocally":
    "it runs while the disk is full, which `check` reports",
  "server/rpc/port_probe.ts #awaitAccept": CONNECTION,
  "server/rpc/rpc_connection.ts #armPing": CONNECTION,
  "server/rpc/rpc_connection.ts #setTimer": CONNECTION,
  "server/features/transactions/one_shot_transactions.ts #addOffsetCommits": CALLER_WAITS,
};

/** A method or a top-level function. */
interface Unit {
  readonly name: string;
  readonly range: Deno.lint.Range;
}

/** Returns the loops in a file that report to no job, as `file method`. Only tests can call it. */
export function unreportedLoops({ path, text }: SourceFile): string[] {
  if (!CHECKED.test(path) || !path.endsWith(".ts") || isTestCode(path) || !WAITS.test(text)) {
    return [];
  }
  const units: Unit[] = [];
  const loops: Deno.lint.Range[] = [];
  const timers: Deno.lint.Range[] = [];
  const textOf = (range: Deno.lint.Range) => text.slice(...range);
  const onLoop = ({ range }: Deno.lint.Node) => {
    loops.push(range);
  };
  const create = (): Deno.lint.LintVisitor => ({
    MethodDefinition: ({ key, range }) => {
      units.push({ name: textOf(key.range), range });
    },
    FunctionDeclaration: ({ id, range }) => {
      units.push({ name: id?.name ?? "", range });
    },
    ForStatement: onLoop,
    WhileStatement: onLoop,
    DoWhileStatement: onLoop,
    CallExpression({ arguments: [, task], callee }) {
      if (task && textOf(callee.range).endsWith(".after")) timers.push(task.range);
    },
  });
  Deno.lint.runPlugin({ name: "walrus", rules: { loops: { create } } }, path, text);

  const ownerOf = ([at]: Deno.lint.Range) =>
    units.findLast(({ range }) => range[0] <= at && at < range[1]);
  /** Returns the methods and functions that `code` calls, directly or transitively. */
  const calledBy = (code: string, found = new Set<Unit>()): Set<Unit> => {
    for (const unit of units) {
      const isCalled = new RegExp(`(this\\.|[^\\w.#])${unit.name}\\(`).test(code);
      if (isCalled && !found.has(unit)) calledBy(textOf(unit.range), found.add(unit));
    }
    return found;
  };
  const reports = (range: Deno.lint.Range) =>
    [{ range }, ...calledBy(textOf(range))].some((unit) => REPORTS.test(textOf(unit.range)));
  const periodic = [
    ...loops.filter((range) => /\bsleep\(/.test(textOf(range))),
    ...timers.filter((range) => calledBy(textOf(range)).has(ownerOf(range)!)),
  ];
  const found = periodic.filter((range) => !reports(range)).map((range) =>
    `${path} ${ownerOf(range)?.name}`
  );
  return [...new Set(found)];
}

/**
 * A house rule: periodic work and retry loops in `server/` report to a background job
 * (`server/common/background_jobs.ts`). Otherwise they could fail for weeks, and nobody would know.
 *
 * The rule finds two forms in a class or function: a loop that sleeps, and a timer whose callback leads back to the method
 * that has set it. Either is accepted if the code that it runs in the same class calls a job.
 *
 * It is a plugin of `deno lint`, which only tests can call.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

import { isTestCode, type SourceFile } from "./source_tree.ts";

const WAITS = /\bsleep\(|\.after\(/;
const REPORTS = /[jJ]ob\w*\??\.(every|run|track|failed|progressed)\(/;
/** Sessions belong to a client, which gets their errors. A restore is a command. */
const CHECKED = /^server\/(?!protocols\/|features\/backup\/restore\/|common\/background_jobs\.ts)/;

const CALLER_WAITS = "a caller waits for it, and gets its error";
const CANNOT_FAIL = "it only changes memory, and can't fail";
const CONNECTION = "it only talks to other nodes, and `check` reports those that are out of reach";
const AT_START = "it is a part of the node's start, and logs why it waits";

/** The loops that are no background jobs, as `file method`, with the reason. */
export const EXEMPT_LOOPS: Readonly<Record<string, string>> = {
  "server/broker/topic_admin.ts #proposeInShare": CALLER_WAITS,
  "server/broker/topic_imports.ts finish": CALLER_WAITS,
  "server/features/backup/backup.ts withhold": CANNOT_FAIL,
  "server/features/backup/backup.ts start":
    "its failure is `walrus_backup_lag_seconds` and `check`",
  "server/features/backup/guard.ts #lookAfter": "its failure is `walrus_bucket_up` and `check`",
  "server/features/backup/scan_store.ts #read": CALLER_WAITS,
  "server/features/backup/survey.ts #ask": CALLER_WAITS,
  "server/common/memory_pool.ts #grant": CANNOT_FAIL,
  "server/common/login_throttle.ts #armTurn": CANNOT_FAIL,
  "server/common/login_throttle.ts #log": CANNOT_FAIL,
  "server/features/groups/coordinator.ts #arm": CANNOT_FAIL,
  "server/cluster/membership/availability_announcer.ts #announceAvailable": CONNECTION,
  "server/cluster/membership/availability_announcer.ts announceStalledDisk": CONNECTION,
  "server/cluster/membership/bootstrap_guard.ts makeCluster": AT_START,
  "server/cluster/membership/join.ts requestJoin": AT_START,
  "server/cluster/membership/join.ts isClusterAt": AT_START,
  "server/metadata/metadata.ts #propose": CALLER_WAITS,
  "server/partitions/cache/range_cache.ts #armExpiry": CANNOT_FAIL,
  "server/features/queues/forwarded_takes.ts #sendCancellations": CONNECTION,
  "server/features/queues/queues.ts take": CALLER_WAITS,
  "server/quotas/storage_account.ts #wakeOne": CANNOT_FAIL,
  "server/cluster/repair/step_runner.ts #pause": CANNOT_FAIL,
  "server/replication/follower/fences.ts settleUncertain": AT_START,
  "server/replication/leader/leadership_check.ts #lookAfter": CALLER_WAITS,
  "server/replication/leader/inherited.ts readInherited": CALLER_WAITS,
  "server/replication/leader/leases.ts start": CANNOT_FAIL,
  "server/replication/leader/replica_feed.ts #pause":
    "its failure is `walrus_replication_lag_records`",
  "server/replication/leader/segments.ts #armMaintenance": CANNOT_FAIL,
  "server/replication/segment/disk_space.ts refused":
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

/** Returns the loops of a file that report to no job, as `file method`. Only tests can call it. */
export function unreportedLoops({ path, text }: SourceFile): string[] {
  if (!CHECKED.test(path) || !path.endsWith(".ts") || isTestCode(path) || !WAITS.test(text)) {
    return [];
  }
  const units: Unit[] = [], loops: Deno.lint.Range[] = [], timers: Deno.lint.Range[] = [];
  const textOf = (range: Deno.lint.Range) => text.slice(...range);
  const onLoop = ({ range }: Deno.lint.Node) => void loops.push(range);
  const create = (): Deno.lint.LintVisitor => ({
    MethodDefinition: ({ key, range }) => void units.push({ name: textOf(key.range), range }),
    FunctionDeclaration: ({ id, range }) => void units.push({ name: id?.name ?? "", range }),
    ForStatement: onLoop,
    WhileStatement: onLoop,
    DoWhileStatement: onLoop,
    CallExpression({ arguments: [, task], callee }) {
      if (task && textOf(callee.range).endsWith(".after")) timers.push(task.range);
    },
  });
  Deno.lint.runPlugin({ name: "house", rules: { loops: { create } } }, path, text);

  const ownerOf = ([at]: Deno.lint.Range) =>
    units.findLast(({ range }) => range[0] <= at && at < range[1]);
  /** The units that this code calls, directly or through others. */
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

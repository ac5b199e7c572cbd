/**
 * What is wrong with the backup, from what all nodes say of their buckets.
 *
 * @module
 */

import type { BucketReport, NodeStatus } from "./node_status.ts";
import type { ClusterProblem } from "./problem.ts";

/** The part of a node's status that these functions read. */
export type BucketStatus = Pick<
  NodeStatus,
  "awaitsBucket" | "bucket" | "id" | "raftLeader" | "uptimeMs"
>;

/** A verification is due after a day at most, and may take hours. */
const UNVERIFIED_MS_MAX = 36 * 3_600_000;
/** A rolling restart has ended when no node has started for this time, milliseconds. */
const RESTART_PAUSE_MS_MAX = 3_600_000;
const NAMED_MAX = 3;
const SEE = 'See "When the backup fails" in OPERATIONS.md';
const MANIFEST_ADVICE =
  "Any copy of a manifest will do: its name ends with its SHA-256. The objects of its segments are kept meanwhile. " +
  "Without a copy, delete these and all older messages: walrus cli trim <partition> <last offset + 1>. ";

/** Says how far the backup is: `s3://backups/prod: 42 s behind`. `null`: none of these nodes has a bucket. */
export function backupLine(statuses: readonly BucketStatus[]): string | null {
  const report = newestOf(statuses);
  return report && `${report.url}: ${progressText(report)}`;
}

/** Says what the last verification has shown. It is one sentence, or none without a bucket. */
export function verificationLines(statuses: readonly BucketStatus[]): string[] {
  const report = newestOf(statuses);
  if (report === null) return [];
  if (report.damage !== null) return [`the folder ${report.folder} is damaged`];
  const state = report.isVerified
    ? `was verified ${spanText(report.unverifiedMs)} ago`
    : "is not verified yet";
  return [`the folder ${report.folder} ${state}`];
}

/** Returns all problems. */
export function backupProblems(statuses: readonly BucketStatus[]): ClusterProblem[] {
  const byUrl = Map.groupBy(statuses, ({ bucket }) => bucket?.url ?? "none");
  const nodes = statuses.flatMap(({ bucket, id }) => bucket ? [{ ...bucket, id }] : []);
  const own = nodes.flatMap(({ id, problem }): ClusterProblem[] => {
    const text = `node ${id} can't use the bucket: ${problem?.text}`;
    return problem ? [{ severity: "warning", text, advice: problem.advice }] : [];
  });
  if (nodes.length === 0 && statuses.some(({ awaitsBucket }) => awaitsBucket)) {
    const text = "this cluster was restored from a backup, and has none itself";
    return [{ severity: "note", text, advice: "Start its nodes with --bucket" }];
  }
  if (byUrl.size === 1) {
    const warnings = new Set(nodes.flatMap(({ warnings }) => warnings));
    const notes = [...warnings].map((warning): ClusterProblem => (
      { severity: "note", text: `in the bucket, ${warning}`, advice: SEE }
    ));
    return [...own, ...sharingProblems(nodes), ...progressProblems(newestOf(statuses)), ...notes];
  }
  const groups = [...byUrl].map(([url, alike]) =>
    `${url} (${alike.map(({ id }) => id).join(", ")})`
  );
  // A rolling restart that changes the flag waits for `check`. Afterwards this must fail: some partitions have no backup.
  const isRestarting = statuses.some(({ uptimeMs }) => uptimeMs < RESTART_PAUSE_MS_MAX);
  return [...own, {
    severity: isRestarting ? "note" : "warning",
    text: `the nodes have different buckets, so the backup is not whole: ${groups.join(", ")}`,
    advice: "Start all of them with the same --bucket",
  }];
}

/** Raft's leader tells the others, so it knows most. */
function newestOf(statuses: readonly BucketStatus[]): BucketReport | null {
  return statuses.find(({ id, raftLeader }) => id === raftLeader)?.bucket ??
    statuses.flatMap(({ bucket }) => bucket ?? []).sort((a, b) =>
      a.backupLagMs - b.backupLagMs
    )[0] ??
    null;
}

/** A node that can't use its bucket has left no probe. */
function sharingProblems(nodes: readonly (BucketReport & { id: number })[]): ClusterProblem[] {
  const working = new Set(nodes.filter(({ problem }) => problem === null).map(({ id }) => id));
  const pairs = nodes.flatMap(({ id, unseenNodes: unseen }) =>
    unseen.filter((other) => working.has(other)).map((other) => ({ id, other }))
  );
  if (pairs.length === 0) return [];
  const [{ id, other }] = pairs as [typeof pairs[0]];
  return [{
    severity: "error",
    text:
      `${nodes[0]!.url} is not shared: node ${id} doesn't see what node ${other} writes there, ` +
      "so each has only a part of the backup",
    advice: "Mount the same directory on all nodes, or give them the same S3 server",
  }];
}

function progressProblems(report: BucketReport | null): ClusterProblem[] {
  if (report === null) return [];
  const { damage, error, missing, silent } = report;
  const problems: ClusterProblem[] = [];
  if (report.isCopy) {
    problems.push({
      severity: "error",
      text: `the backup has stopped: ${error}`,
      advice: "On the real cluster, run: walrus cli new-backup-folder. " +
        `Start copies of its machines without --bucket. ${SEE}`,
    });
  } else if (report.backupLagMs > report.behindMsMax) {
    problems.push({
      severity: "warning",
      text: `the backup is ${progressText(report)}${error === null ? "" : `: ${error}`}`,
      advice: `What is newer is only on the disks. ${SEE}`,
    });
  } else if (report.restorePointMs === null) {
    problems.push({
      severity: "warning",
      text: `the backup has no known restore point yet${error === null ? "" : `: ${error}`}`,
      advice: "Wait for the first backup cycle: walrus cli check --within 600",
    });
  }
  if (damage !== null) {
    problems.push({
      severity: "error",
      text: `the newest restore point can't be restored: ${damage}`,
      advice:
        `The cluster repairs it from the disks. Find out what deletes or changes objects. ${SEE}`,
    });
  } else if (report.unverifiedMs > UNVERIFIED_MS_MAX && problems.length + missing.length === 0) {
    problems.push({
      severity: "warning",
      text: `the backup was not verified for ${spanText(report.unverifiedMs)}`,
      advice: `Verify it now: walrus verify --from ${report.url}. ${SEE}`,
    });
  }
  if (missing.length > 0) {
    const text = `objects that no disk has are missing in the bucket, damaged or archived: ${
      some(missing)
    }`;
    const hasManifest = missing.some((name) => name.includes("/manifests/"));
    const advice = `Bring them back from older versions or the archive. ${
      hasManifest ? MANIFEST_ADVICE : ""
    }${SEE}`;
    problems.push({ severity: "error", text, advice });
  }
  if (silent.length > 0) {
    const text = `the backup goes on without the newest messages of ${some(silent)}`;
    const advice = "Start the nodes that have them. If these run, wait for their upload";
    problems.push({ severity: "warning", text, advice });
  }
  return problems;
}

function some(names: readonly string[]): string {
  return names.slice(0, NAMED_MAX).join(", ") + (names.length > NAMED_MAX ? " and more" : "");
}

function progressText({ backupLagMs, pendingBytes: bytes }: BucketReport): string {
  const pending = bytes >= 1e6 ? `, with ${Math.round(bytes / 1e6)} MB to upload` : "";
  return `${spanText(backupLagMs)} behind${pending}`;
}

/** Formats a duration: `42 s`, `5 min`, `3 h`. */
export function spanText(ms: number): string {
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / 3_600_000)} h`;
}

/**
 * Derives backup problems for `check` from the bucket status of all nodes.
 *
 * @module
 */

import { suggestCommand } from "../../../world/mod.ts";
import type { BackupStatus } from "./backup_calls.ts";
import type { BucketHealth } from "./guard.ts";
import { type ClusterProblem, NAMED_MAX, spanText } from "../../common/mod.ts";

/** A node's bucket health, and the last backup status that it received. */
export type BucketReport = BucketHealth & BackupStatus;

/** The fields of `NodeStatus` that concern the backup. */
export interface BucketStatus {
  readonly id: number;
  readonly raftLeader: number | null;
  readonly uptimeMs: number;
  readonly awaitsBucket?: boolean | undefined;
  readonly bucket: BucketReport | null;
}

/** Age at which a verification is overdue. One starts at least daily, and may take hours. */
const UNVERIFIED_MS_MAX = 36 * 3_600_000;
/**
 * A rolling restart counts as complete when every node has been up for this time, in milliseconds.
 */
const RESTART_PAUSE_MS_MAX = 3_600_000;
const RUNBOOKS = "docs/operating/runbooks";
const MANIFEST_ADVICE =
  "Any copy of a manifest works, because the name includes the manifest's SHA-256. The segments that it lists are retained meanwhile. " +
  "If no copy exists, rebuild it from the segment objects: walrus cli damage accept --all. ";

/**
 * Formats the backup lag: `s3://backups/prod: 42 s behind`. Returns `null` if no node has a bucket.
 */
export function backupLine(statuses: readonly BucketStatus[]): string | null {
  const report = newestOf(statuses);
  return report && `${report.url}: ${progressText(report)}`;
}

/** Returns one line with the result of the last verification, or no line without a bucket. */
export function verificationLines(statuses: readonly BucketStatus[]): string[] {
  const report = newestOf(statuses);
  if (report === null) return [];
  if (report.damage !== null) return [`the backup in ${report.prefix} is corrupt`];
  if (report.missing.length > 0) return [`the backup in ${report.prefix} has unreadable objects`];
  const state = report.isVerified
    ? `was verified ${spanText(report.unverifiedMs)} ago`
    : "is not verified yet";
  return [`the backup in ${report.prefix} ${state}`];
}

/** Returns all backup problems of the cluster. */
export function backupProblems(statuses: readonly BucketStatus[]): ClusterProblem[] {
  const byUrl = Map.groupBy(statuses, ({ bucket }) => bucket?.url ?? "none");
  const nodes = statuses.flatMap(({ bucket, id }) => bucket ? [{ ...bucket, id }] : []);
  const accessProblems = nodes.flatMap(({ id, problem }): ClusterProblem[] => {
    const text = `node ${id} cannot access the bucket: ${problem?.text}`;
    return problem ? [{ severity: "warning", text, advice: problem.advice }] : [];
  });
  if (nodes.length === 0 && statuses.some(({ awaitsBucket }) => awaitsBucket)) {
    const text = "this cluster was restored from a backup, but has no backup configured";
    return [{ severity: "note", text, advice: "Restart its nodes with --bucket" }];
  }
  if (byUrl.size === 1) {
    const warnings = new Set(nodes.flatMap(({ warnings }) => warnings));
    const notes = [...warnings].map((warning): ClusterProblem => (
      {
        severity: "note",
        text: `bucket configuration: ${warning}`,
        advice: "See docs/operating/backup.md#configure-a-bucket",
      }
    ));
    return [
      ...accessProblems,
      ...sharingProblems(nodes),
      ...progressProblems(newestOf(statuses)),
      ...notes,
    ];
  }
  const groups = [...byUrl].map(([url, members]) =>
    `${url} (${members.map(({ id }) => id).join(", ")})`
  );
  // A rolling restart that changes --bucket waits for `check` to pass. After it, a mismatch must
  // fail the check.
  const isRestarting = statuses.some(({ uptimeMs }) => uptimeMs < RESTART_PAUSE_MS_MAX);
  return [...accessProblems, {
    severity: isRestarting ? "note" : "warning",
    text: `the nodes use different buckets, so the backup is incomplete: ${groups.join(", ")}`,
    advice: "Start all nodes with the same --bucket",
  }];
}

/**
 * Returns the most recent report. That is the Raft leader's, which distributes the backup status.
 */
function newestOf(statuses: readonly BucketStatus[]): BucketReport | null {
  return statuses.find(({ id, raftLeader }) => id === raftLeader)?.bucket ??
    statuses.flatMap(({ bucket }) => bucket ?? []).sort((a, b) =>
      Number(b.isLagKnown) - Number(a.isLagKnown) || a.backupLagMs - b.backupLagMs
    )[0] ??
    null;
}

/**
 * Detects nodes whose bucket URLs lead to different storage. Skips nodes without access, which
 * wrote no probe.
 */
function sharingProblems(nodes: readonly (BucketReport & { id: number })[]): ClusterProblem[] {
  const working = new Set(nodes.filter(({ problem }) => problem === null).map(({ id }) => id));
  const pairs = nodes.flatMap(({ id, unseenNodes: unseen }) =>
    unseen.filter((other) => working.has(other)).map((other) => ({ id, other }))
  );
  if (pairs.length === 0) return [];
  const [{ id, other }] = pairs as [typeof pairs[0]];
  return [{
    severity: "error",
    text: `${nodes[0]!.url} is not shared: node ${id} cannot see the objects of node ${other}, ` +
      "so each location has only part of the backup",
    advice: "Mount the same directory on all nodes, or configure the same S3 endpoint",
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
      advice: "On the original cluster, run: walrus cli backup new-prefix. " +
        `Start clones of its hosts without --bucket. See ${RUNBOOKS}/backup.md#backup-conflict`,
    });
  } else if (!report.isLagKnown) {
    problems.push({
      severity: "warning",
      isPending: error === null,
      text: `the backup lag is unknown since the restart${error === null ? "" : `: ${error}`}`,
      advice: error === null
        ? "Wait for the next backup cycle: walrus cli check --within 600s"
        : `See ${RUNBOOKS}/backup.md#backup-lag`,
    });
  } else if (report.backupLagMs > report.lagThresholdMs) {
    problems.push({
      severity: "warning",
      text: `the backup is ${progressText(report)}${error === null ? "" : `: ${error}`}`,
      advice: `Newer messages exist only on the nodes' disks. See ${RUNBOOKS}/backup.md#backup-lag`,
    });
  } else if (report.restorePointMs === null) {
    problems.push({
      severity: "warning",
      text: `the backup has no known restore point yet${error === null ? "" : `: ${error}`}`,
      advice: "Wait for the first backup cycle: walrus cli check --within 600s",
    });
  }
  if (damage !== null) {
    problems.push({
      severity: "error",
      text: `the latest restore point is corrupt: ${damage}`,
      advice:
        "The cluster repairs it from local replicas. Find out what deletes or modifies objects in the bucket. " +
        `See ${RUNBOOKS}/backup.md#restore-point-corrupt`,
    });
  } else if (report.unverifiedMs > UNVERIFIED_MS_MAX && problems.length + missing.length === 0) {
    problems.push({
      severity: "warning",
      text: `the backup has not been verified for ${spanText(report.unverifiedMs)}`,
      advice: "Verify it now: " + suggestCommand("walrus verify", [{ "--bucket": report.url }]) +
        `. See ${RUNBOOKS}/backup.md#backup-unverified`,
    });
  }
  if (missing.length > 0) {
    const objects = listSample(missing);
    const text =
      `objects without a local replica are missing, corrupt or archived in the bucket: ${objects}`;
    const hasManifest = missing.some((name) => name.includes("/manifests/"));
    const manifestAdvice = hasManifest ? MANIFEST_ADVICE : "";
    const advice =
      `Restore them from earlier object versions or from the archive tier. ${manifestAdvice}See ${RUNBOOKS}/backup.md#bucket-objects-missing`;
    problems.push({ severity: "error", text, advice });
  }
  if (silent.length > 0) {
    const partitions = listSample(silent);
    const text = `the backup lacks the latest messages of unresponsive partitions: ${partitions}`;
    const advice =
      "Start the nodes that host these partitions. If the nodes are running, wait for the upload to finish";
    problems.push({ severity: "warning", text, advice });
  }
  return problems;
}

function listSample(names: readonly string[]): string {
  return names.slice(0, NAMED_MAX).join(", ") + (names.length > NAMED_MAX ? " and more" : "");
}

function progressText({ backupLagMs, isLagKnown, pendingBytes: bytes }: BucketReport): string {
  const pending = bytes >= 1e6 ? `, with ${Math.round(bytes / 1e6)} MB to upload` : "";
  return (isLagKnown ? `${spanText(backupLagMs)} behind` : "lag unknown") + pending;
}

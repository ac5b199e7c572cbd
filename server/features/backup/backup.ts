/**
 * The backup service on one node. Every node answers queries for its partitions' end offsets, and
 * uploads records on request. One node, the *backup planner*, sends those requests. The Raft leader
 * appoints it: initially itself, and then the next node if the planner cannot reach the bucket.
 *
 * @module
 */

import { backupPrefixOf, MANIFEST_SEGMENTS_MAX, type StoredObject } from "../../metadata/mod.ts";
import { type NewLogUpload, uploadNewLog } from "./new_log_upload.ts";
import type { Timer } from "../../../world/mod.ts";
import { type BucketBounds, RejectedError } from "../../common/mod.ts";
import { type Endpoints, serve } from "../../rpc/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import {
  type Appointment,
  type AppointmentResponse,
  BACKUP_RPC,
  type BackupContext,
  type BackupDeps,
  type BackupStatus,
  callerOf,
  isAwaited,
  lagThresholdMsOf,
  type LogEnd,
  type PlannerStatus,
  type UploadJob,
  type UploadResult,
} from "./backup_calls.ts";
import { BLOCK_BYTES } from "./data_object.ts";
import { describeMissing } from "./manifest.ts";
import { writerOf } from "./names.ts";
import { Planner } from "./planner.ts";
import { Uploader } from "./uploader.ts";

/** Maximum interval at which the Raft leader renews the planner's appointment, in milliseconds. */
const APPOINT_INTERVAL_MS = 2000;
/** Time after which a planner stops if its appointment is not renewed, in milliseconds. */
const PLANNER_TERM_MS = 15_000;

/** Maximum read rate for a backlog. It is raised to twice the append rate if that is higher. */
const BYTES_PER_SECOND_MAX = 100_000_000;

/** Default values of `NodeConfig.bounds.bucket`. */
export const BUCKET_BOUNDS: Readonly<BucketBounds> = {
  cycleMsMax: 3_600_000,
  sweepEveryMs: 86_400_000,
  silentMs: 60_000,
  pieceBytes: 15 * 1024 * 1024,
  // The object and its index fit into one S3 part of 16 MiB, so the upload is a single request.
  sharedBytes: 15 * 1024 * 1024,
  blockBytes: BLOCK_BYTES,
  sealedUploadsMax: 50_000,
  sampleObjectsMax: 128,
  foldEntriesMin: 4,
  manifestSegmentsMax: MANIFEST_SEGMENTS_MAX,
};

const INITIAL_STATUS: Omit<PlannerStatus, "backupLagMs" | "unverifiedMs"> = {
  restorePointMs: null,
  pendingBytes: 0,
  error: null,
  silent: [],
  missing: [],
  sweepError: null,
};

/**
 * Owns the node's uploader, the backup status and, if appointed, the planner. Exists only on nodes
 * with a bucket.
 */
export class Backup {
  readonly endpoints: Endpoints = serve(BACKUP_RPC, {
    appoint: (appointment) => this.#handleAppointment(appointment),
    ends: (segments) => segments.map((segment) => this.#committedEndOf(...segment)),
    deferDeletes: (ms) => this.#deferDeletes(ms),
    upload: (job) => this.#upload(job),
  });
  readonly context: BackupContext;
  readonly #stop = new AbortController();
  readonly #uploader: Uploader;
  /** Time at which this node started or the backup moved to another prefix. */
  #startedMs: number;
  #timer: Timer | null = null;
  #planning: { planner: Planner; settings: string; tenure: string; end: Timer | null } | null =
    null;
  /**
   * On the Raft leader: the current planner, and the number of earlier appointments in this term.
   */
  #appointment = { node: 0, term: 0, count: 0, sweepsAtOnce: false };
  #wasUnshared = false;
  #status = INITIAL_STATUS;
  /** Local time before which all acknowledged messages are in the bucket. */
  #backedUpMs: number | null = null;
  /** Local start time of the last verification that found no corruption. */
  #verifiedMs: number | null = null;
  /**
   * Whether this process was already running before the cluster's first upload to the current
   * bucket prefix. If so, the backup's lag and the time since its last verification are known from
   * the start. Otherwise they are unknown until the backup planner reports them.
   */
  #wasPrefixEmpty = false;
  /** The backup prefix that the status describes. */
  #prefix: string | null = null;
  /**
   * Obsolete logs whose deletion is deferred until the backup cycle ends. `null` between cycles.
   */
  #deferredDeletes: { names: Set<string>; end: Timer } | null = null;
  /** Logs from earlier cycles whose deferred deletion is in progress. */
  readonly #pendingDeletes: Set<string> = new Set();
  readonly metrics: Metrics = [
    defineRowMetrics(
      { rows: () => [this.status] },
      {
        walrus_backup_lag_seconds: gauge(
          "Backup lag. The bucket contains all messages acknowledged longer ago than this. Absent while unknown.",
          (status) => status.isLagKnown ? status.backupLagMs / 1000 : null,
        ),
        walrus_backup_lag_threshold_seconds: gauge(
          "Backup lag above which `walrus cli check` warns.",
          (status) => status.lagThresholdMs / 1000,
        ),
        walrus_backup_pending_bytes: gauge(
          "Bytes remaining to upload in the current backup cycle.",
          (status) => status.pendingBytes,
        ),
        walrus_backup_verification_age_seconds: gauge(
          "Time since the last successful backup verification, or since the backup began. Absent while unknown.",
          (status) => status.isVerified || this.#wasPrefixEmpty ? status.unverifiedMs / 1000 : null,
        ),
        walrus_backup_restore_point_corrupt: gauge(
          "1 if the latest restore point is known to be corrupt.",
          (status) => status.damage !== null,
        ),
        walrus_backup_conflict: gauge(
          "1 if the backup has stopped because a clone of the cluster writes to the same prefix.",
          (status) => status.isCopy,
        ),
        walrus_backup_stale_partitions: gauge(
          "Partitions whose newest messages are missing from the latest restore point. Capped at 10.",
          (status) => status.silent.length,
        ),
        walrus_bucket_missing_objects: gauge(
          "Bucket objects that are missing or archived and have no local replica. Capped at 10.",
          (status) => status.missing.length,
        ),
      },
    ),
  ];

  constructor(deps: BackupDeps) {
    const { config, self, settings } = deps;
    this.context = {
      ...deps,
      get everyMs() {
        return settings.ofCluster("backupIntervalMs");
      },
      get keepMs() {
        return settings.ofCluster("backupRetentionMs");
      },
      ...BUCKET_BOUNDS,
      ...config.bounds?.bucket,
      writer: writerOf(self),
      call: callerOf(deps, this.endpoints),
    };
    this.#uploader = new Uploader(this.context, this.#stop.signal);
    this.#startedMs = deps.clock.nowMs();
  }

  start(): void {
    const { clock, everyMs } = this.context;
    this.#timer = clock.after(Math.min(APPOINT_INTERVAL_MS, everyMs / 2), async () => {
      if (this.context.raft.isLeader) await this.#appoint();
      if (!this.#stop.signal.aborted) this.start();
    });
  }

  stop(): void {
    this.#stop.abort(new RejectedError("the node is shutting down"));
    this.#timer?.cancel();
    this.#deferredDeletes?.end.cancel();
    this.#endPlanning();
  }

  /**
   * ⛔ Stops a planner with outdated settings, including its sweep. The next appointment starts a
   * new one.
   */
  settingsChanged(): void {
    if (this.#planning?.settings !== this.#plannerSettings) this.#endPlanning();
  }

  /** The cluster settings that a planner copies, for comparison. */
  get #plannerSettings(): string {
    return `${this.context.everyMs} ${this.context.keepMs}`;
  }

  /** The backup status, from metadata and from the Raft leader's latest report. */
  get status(): BackupStatus {
    const prefix = this.#refreshPrefix();
    const { clock, metadata } = this.context;
    const { conflict, damage, missing } = metadata.state.backup;
    const ageOf = (ms: number | null) => Math.round(clock.nowMs() - (ms ?? this.#startedMs));
    return {
      ...this.#status,
      prefix,
      backupLagMs: ageOf(this.#backedUpMs),
      lagThresholdMs: lagThresholdMsOf(this.context.everyMs),
      isLagKnown: this.#backedUpMs !== null || this.#wasPrefixEmpty,
      error: conflict ?? this.#status.error,
      isCopy: conflict !== null,
      damage,
      missing: [...new Set([...missing, ...this.#status.missing])].flatMap((name) =>
        describeMissing(metadata.state, name) ?? []
      ),
      unverifiedMs: ageOf(this.#verifiedMs),
      isVerified: this.#verifiedMs !== null,
    };
  }

  /**
   * Returns the current backup prefix. Resets the status and stops the planner if the prefix has
   * changed.
   */
  #refreshPrefix(): string {
    const { clusterId, metadata: { state }, self } = this.context;
    const prefix = backupPrefixOf(state, clusterId);
    if (prefix !== this.#prefix) this.#resetTo(prefix);
    // Until this process is registered, it replays the metadata of the past.
    const isCurrent = state.nodes.get(self.id)?.nodeEpoch === self.nodeEpoch;
    this.#wasPrefixEmpty ||= isCurrent && state.backup.claimCount === 0;
    return prefix;
  }

  #resetTo(prefix: string): void {
    this.#endPlanning();
    if (this.#prefix !== null) this.#startedMs = this.context.clock.nowMs();
    this.#prefix = prefix;
    this.#status = INITIAL_STATUS;
    this.#backedUpMs = null;
    this.#verifiedMs = null;
    this.#wasPrefixEmpty = false;
  }

  /** Uploads a compacted segment. See {@link uploadNewLog}. */
  uploadNewLog(log: NewLogUpload): Promise<StoredObject> {
    const context = { ...this.context, prefix: this.#refreshPrefix() };
    return uploadNewLog(context, { ...log, signal: this.#stop.signal });
  }

  /**
   * Postpones the deletion of an obsolete log until the current backup cycle ends, because the
   * cycle may still upload from it. Returns whether the deletion was postponed. It never is between
   * cycles, on a full disk, or for a log that was already postponed once.
   */
  isDeleteDeferred(name: string): boolean {
    if (this.#pendingDeletes.has(name) || this.context.isDiskFull()) return false;
    return this.#deferredDeletes?.names.add(name) !== undefined;
  }

  /**
   * ⛔ Rule 2 (docs/internals/backup.md). Uncommitted records may never become part of the segment.
   */
  #committedEndOf(partition: string, number: number): LogEnd | null {
    const led = this.context.segments.leaderSegment(partition);
    if (led?.number !== number) return null;
    const { bytes, offset, position } = led.writer.committed;
    return { position, offset, bytes };
  }

  /** Uploads one object at the planner's request. */
  #upload(job: UploadJob): Promise<UploadResult> {
    const max = Math.max(BYTES_PER_SECOND_MAX, 2 * this.context.meter.peakBytesPerSecond);
    const rateLimit = {
      ...job.rateLimit,
      bytesPerSecond: Math.min(job.rateLimit.bytesPerSecond, max),
    };
    return this.#uploader.upload({ ...job, rateLimit });
  }

  /**
   * Performs the deferred deletions, and defers new ones for `ms` milliseconds. See `BACKUP_RPC`.
   */
  #deferDeletes(ms: number): void {
    const { clock, segments } = this.context;
    const names = [...this.#deferredDeletes?.names ?? []];
    this.#deferredDeletes?.end.cancel();
    if (this.#stop.signal.aborted) return;
    this.#deferredDeletes = ms > 0
      ? { names: new Set(), end: clock.after(ms, () => this.#deferDeletes(0)) }
      : null;
    if (names.length === 0) return;
    for (const name of names) this.#pendingDeletes.add(name);
    segments.replicas.cleaner.segmentsRemoved(null)
      .then(() => names.forEach((name) => this.#pendingDeletes.delete(name)));
  }

  async #appoint(): Promise<void> {
    const { call, clock, isLive, metadata, nodeId } = this.context;
    const { term } = this.context.raft.status;
    if (term !== this.#appointment.term) {
      this.#appointment = { node: nodeId, term, count: 0, sweepsAtOnce: false };
    }
    const { count, node, sweepsAtOnce } = this.#appointment;
    const prefix = this.#refreshPrefix();
    const ageOf = (ms: number | null) => ms === null ? null : clock.nowMs() - ms;
    const ages = { backupLagMs: ageOf(this.#backedUpMs), unverifiedMs: ageOf(this.#verifiedMs) };
    const appointment = {
      planner: node,
      tenure: `${term} ${count}`,
      prefix,
      status: { ...this.#status, ...ages },
      wasUnshared: this.#wasUnshared,
      sweepsAtOnce,
    };
    const live = [...metadata.state.nodes.keys()].filter(isLive);
    const calls = new Map(
      live.map((id) => [id, call(id, "appoint", appointment).catch(() => null)]),
    );
    const nodes = live.filter((id) => isAwaited(this.context, id));
    const responses = await Promise.all(nodes.map((id) => calls.get(id)));
    if (prefix !== this.#refreshPrefix()) return;
    const planned = responses[nodes.indexOf(node)]?.planned;
    if (planned) {
      const { isNetworkIsolated: _, ...status } = planned;
      // A new planner has no status yet, so keep that of the previous one.
      const isNew = status.backupLagMs === null && status.error === null;
      this.#updateStatus(
        isNew ? { ...appointment.status, pendingBytes: status.pendingBytes } : status,
      );
    }
    const isUnshared = responses.some((response) => response?.isUnshared);
    // ⛔ Some nodes were configured with a different bucket, and now all use the same one again.
    // That bucket lacks the objects that were uploaded to the other one. Appoint a new planner,
    // which verifies and repairs the backup.
    if (this.#wasUnshared && !isUnshared) {
      this.#appointment = { node, term, count: count + 1, sweepsAtOnce: true };
    }
    this.#wasUnshared = isUnshared;
    if (planned?.isNetworkIsolated === false) return;
    const next = nodes[(nodes.indexOf(node) + 1) % nodes.length] ?? nodeId;
    if (next !== node) this.#appointment = { ...this.#appointment, node: next, count: count + 1 };
  }

  #updateStatus({ backupLagMs, unverifiedMs, ...status }: PlannerStatus): void {
    if (unverifiedMs !== null) this.#verifiedMs = this.context.clock.nowMs() - unverifiedMs;
    this.#status = {
      ...status,
      restorePointMs: status.restorePointMs ?? this.#status.restorePointMs,
    };
    if (backupLagMs === null) return;
    const currentMs = this.context.clock.nowMs() - backupLagMs;
    this.#backedUpMs = Math.max(this.#backedUpMs ?? -Infinity, currentMs);
  }

  /** Handles an appointment by starting, renewing or stopping this node's planner. */
  #handleAppointment(appointment: Appointment): AppointmentResponse {
    const { planner, status, sweepsAtOnce, tenure, wasUnshared } = appointment;
    const { clock, nodeId, raft } = this.context;
    const uploader = this.#uploader;
    const prefix = this.#refreshPrefix();
    if (!raft.isLeader && appointment.prefix === prefix) this.#updateStatus(status);
    this.#wasUnshared = wasUnshared;
    const isUnshared = this.context.unseenNodes().length > 0;
    const isAppointed = planner === nodeId && appointment.prefix === prefix &&
      !this.#stop.signal.aborted;
    if (!isAppointed || this.#planning?.tenure !== tenure) this.#endPlanning();
    if (!isAppointed) return { isUnshared, planned: null };
    const planning = this.#planning ??= {
      planner: new Planner(
        { ...this.context, prefix },
        { uploader, sweepsAtOnce, applied: () => raft.status.applied },
      ),
      settings: this.#plannerSettings,
      tenure,
      end: null,
    };
    planning.end?.cancel();
    planning.end = clock.after(PLANNER_TERM_MS, () => this.#endPlanning());
    return { isUnshared, planned: planning.planner.status };
  }

  #endPlanning(): void {
    this.#planning?.planner.stop();
    this.#planning?.end?.cancel();
    this.#planning = null;
  }
}

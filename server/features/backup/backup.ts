/**
 * A node's part in the backup. Each node answers questions and uploads. Raft's leader appoints the planner: itself, or the next
 * node if that doesn't reach the bucket.
 *
 * @module
 */

import { backupFolderOf, MANIFEST_SEGMENTS_MAX, type StoredObject } from "../../metadata/mod.ts";
import { type NewLogUpload, uploadNewLog } from "./new_log_upload.ts";
import type { RaftNode } from "../../../raft/mod.ts";
import type { Timer } from "../../../world/mod.ts";
import { type BucketBounds, type BucketConfig, RejectedError } from "../../common/mod.ts";
import type { AppendMeter, Segments } from "../../replication/mod.ts";
import type { Endpoints, Peers } from "../../rpc/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import {
  type Appointment,
  type AppointmentResponse,
  type BackupContext,
  type BackupStatus,
  callerOf,
  type PlannerStatus,
  serveBackup,
  type UploadJob,
  type UploadResult,
} from "./backup_calls.ts";
import { BLOCK_BYTES } from "./data_object.ts";
import { describeMissing } from "./manifest.ts";
import { writerOf } from "./names.ts";
import { Planner } from "./planner.ts";
import { Uploader } from "./uploader.ts";

/** How often Raft's leader calls the nodes, if rounds aren't more frequent, milliseconds. */
const APPOINT_MS = 2000;
/** A planner stops when it wasn't appointed again for so long, milliseconds. */
const PLANNER_TERM_MS = 15_000;

/** A backlog is read so fast at most, unless clients append more than half of that. */
const BYTES_PER_SECOND_MAX = 100_000_000;

/** The defaults of `bounds`. */
export const BUCKET_BOUNDS: Readonly<BucketBounds> = {
  cycleMsMax: 3_600_000,
  sweepEveryMs: 86_400_000,
  silentMs: 60_000,
  pieceBytes: 15 * 1024 * 1024,
  // With its index it is still one request to S3, whose parts have 16 MiB.
  sharedBytes: 15 * 1024 * 1024,
  blockBytes: BLOCK_BYTES,
  sealedUploadsMax: 50_000,
  sampleObjectsMax: 128,
  foldEntriesMin: 4,
  manifestSegmentsMax: MANIFEST_SEGMENTS_MAX,
};

/** The backup is late after five minutes, or after five backup cycles if those are longer. */
const BACKUP_LAG_MS_MAX = 300_000;
const BEHIND_CYCLES_MAX = 5;

const UNKNOWN: Omit<PlannerStatus, "backupLagMs" | "unverifiedMs"> = {
  restorePointMs: null,
  pendingBytes: 0,
  error: null,
  silent: [],
  missing: [],
  sweepError: null,
};

/** What the backup is made from. */
export interface BackupParts
  extends Omit<BackupContext, keyof BucketBounds | keyof BucketConfig | "call" | "writer"> {
  config: BucketConfig;
  bounds?: Partial<BucketBounds> | undefined;
  nodeEpoch: string;
  raft: Pick<RaftNode, "isLeader" | "status">;
  peers: Pick<Peers, "call">;
  segments: Pick<Segments, "led" | "replicas">;
  meter: Pick<AppendMeter, "peakBytesPerSecond">;
  isDiskFull: () => boolean;
}

/** One per node that has a bucket. */
export class Backup {
  readonly endpoints: Endpoints;
  readonly #parts: BackupParts;
  readonly #context: BackupContext;
  readonly #stop = new AbortController();
  readonly #uploader: Uploader;
  /** When this node started, or the backup moved. */
  #startedMs: number;
  #timer: Timer | null = null;
  #planning: { planner: Planner; tenure: string; end: Timer | null } | null = null;
  /** On Raft's leader: whom it has appointed, and how many before. */
  #appointed = { node: 0, term: 0, count: 0, sweepsAtOnce: false };
  #wasUnshared = false;
  #status = UNKNOWN;
  /** By this node's clock: the bucket has all that was acknowledged before. */
  #currentMs: number | null = null;
  /** By this node's clock: when the last verification without damage began. */
  #verifiedMs: number | null = null;
  /** The folder that the status is about. */
  #folder: string | null = null;
  /** Logs that are gone, and stay until the end of the round. `null`: there is no round. */
  #withheld: { names: Set<string>; end: Timer } | null = null;
  /** Those of earlier rounds, until they are deleted. */
  readonly #released: Set<string> = new Set();
  readonly metrics: Metrics = [
    defineRowMetrics({ rows: () => [this.status] }, {
      walrus_backup_lag_seconds: gauge(
        "The bucket has all records that were acknowledged more than this time ago.",
        (status) => status.backupLagMs / 1000,
      ),
      walrus_backup_lag_threshold_seconds: gauge(
        "Backup lag above which `walrus cli check` warns.",
        (status) => status.behindMsMax / 1000,
      ),
      walrus_backup_pending_bytes: gauge(
        "Bytes that the running backup cycle has yet to upload.",
        (status) => status.pendingBytes,
      ),
      walrus_backup_verification_age_seconds: gauge(
        "Time since the last successful verification of the backup, or since the node's start.",
        (status) => status.unverifiedMs / 1000,
      ),
      walrus_backup_restore_point_corrupt: gauge(
        "1 if the latest restore point is known to be corrupt.",
        (status) => status.damage !== null,
      ),
      walrus_backup_conflict: gauge(
        "1 if the backup has stopped because a clone of the cluster writes to the same folder.",
        (status) => status.isCopy,
      ),
      walrus_backup_stale_partitions: gauge(
        "Partitions whose newest records the latest restore point lacks, up to 10.",
        (status) => status.silent.length,
      ),
      walrus_bucket_missing_objects: gauge(
        "Objects that are missing or archived, and have no copy on a disk, up to 10.",
        (status) => status.missing.length,
      ),
    }),
  ];

  constructor(parts: BackupParts) {
    const { bounds, config, nodeEpoch, nodeId } = parts;
    this.endpoints = serveBackup(parts, this);
    this.#parts = parts;
    this.#context = {
      ...parts,
      ...config,
      ...BUCKET_BOUNDS,
      ...bounds,
      writer: writerOf({ id: nodeId, nodeEpoch }),
      call: callerOf(parts, this.endpoints),
    };
    this.#uploader = new Uploader(this.#context, this.#stop.signal);
    this.#startedMs = parts.clock.nowMs();
  }

  start(): void {
    const { clock, everyMs } = this.#context;
    this.#timer = clock.after(Math.min(APPOINT_MS, everyMs / 2), async () => {
      if (this.#parts.raft.isLeader) await this.#appoint();
      if (!this.#stop.signal.aborted) this.start();
    });
  }

  stop(): void {
    this.#stop.abort(new RejectedError("this node stops"));
    this.#timer?.cancel();
    this.#withheld?.end.cancel();
    this.#endPlanning();
  }

  /** As metadata has it, and as Raft's leader has told it last. */
  get status(): BackupStatus {
    const folder = this.#followFolder(), { clock, metadata } = this.#context;
    const { conflict, damage, missing } = metadata.state.backup;
    const ageOf = (ms: number | null) => Math.round(clock.nowMs() - (ms ?? this.#startedMs));
    return {
      ...this.#status,
      folder,
      backupLagMs: ageOf(this.#currentMs),
      behindMsMax: Math.max(BACKUP_LAG_MS_MAX, BEHIND_CYCLES_MAX * this.#context.everyMs),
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

  /** Returns the backup's folder. If the backup has moved, this forgets all about the old folder. */
  #followFolder(): string {
    const folder = backupFolderOf(this.#context.metadata.state, this.#context.clusterId);
    if (folder === this.#folder) return folder;
    this.#endPlanning();
    if (this.#folder !== null) this.#startedMs = this.#context.clock.nowMs();
    this.#folder = folder;
    this.#status = UNKNOWN;
    this.#currentMs = this.#verifiedMs = null;
    return folder;
  }

  /** For compaction: see {@link uploadNewLog}. */
  uploadNewLog(log: NewLogUpload): Promise<StoredObject> {
    const context = { ...this.#context, folder: this.#followFolder() };
    return uploadNewLog(context, { ...log, signal: this.#stop.signal });
  }

  /** Whether a log that is gone stays for the round in progress. Clients need the room more than the backup does. */
  isDeleteDeferred(name: string): boolean {
    if (this.#released.has(name) || this.#parts.isDiskFull()) return false;
    return this.#withheld?.names.add(name) !== undefined;
  }

  /** Writes an object for the planner. */
  upload(job: UploadJob): Promise<UploadResult> {
    const max = Math.max(BYTES_PER_SECOND_MAX, 2 * this.#parts.meter.peakBytesPerSecond);
    const pace = { ...job.pace, bytesPerSecond: Math.min(job.pace.bytesPerSecond, max) };
    return this.#uploader.upload({ ...job, pace });
  }

  /** See `BACKUP_RPC`. */
  withhold(ms: number): null {
    const { clock, segments } = this.#parts;
    const names = [...this.#withheld?.names ?? []];
    this.#withheld?.end.cancel();
    if (this.#stop.signal.aborted) return null;
    this.#withheld = ms > 0
      ? { names: new Set(), end: clock.after(ms, () => this.withhold(0)) }
      : null;
    if (names.length === 0) return null;
    for (const name of names) this.#released.add(name);
    segments.replicas.segmentsRemoved(null)
      .then(() => names.forEach((name) => this.#released.delete(name)));
    return null;
  }

  async #appoint(): Promise<void> {
    const { call, clock, isLive, metadata, nodeId } = this.#context;
    const { term } = this.#parts.raft.status;
    if (term !== this.#appointed.term) {
      this.#appointed = { node: nodeId, term, count: 0, sweepsAtOnce: false };
    }
    const { count, node, sweepsAtOnce } = this.#appointed;
    const folder = this.#followFolder();
    const ageOf = (ms: number | null) => ms === null ? null : clock.nowMs() - ms;
    const ages = { backupLagMs: ageOf(this.#currentMs), unverifiedMs: ageOf(this.#verifiedMs) };
    const told = {
      planner: node,
      tenure: `${term} ${count}`,
      folder,
      status: { ...this.#status, ...ages },
      wasUnshared: this.#wasUnshared,
      sweepsAtOnce,
    };
    const nodes = [...metadata.state.nodes.keys()].filter(isLive);
    const replies = await Promise.all(
      nodes.map((id) => call(id, "appoint", told).catch(() => null)),
    );
    if (folder !== this.#followFolder()) return;
    const planned = replies[nodes.indexOf(node)]?.planned;
    if (planned) {
      const { isNetworkIsolated: _, ...status } = planned;
      // A new planner knows less than the last one did.
      const isNew = status.backupLagMs === null && status.error === null;
      this.#learn(isNew ? { ...told.status, pendingBytes: status.pendingBytes } : status);
    }
    const isUnshared = replies.some((reply) => reply?.isUnshared);
    // ⛔ What went to another bucket is missing in this one. A new planner verifies the backup, and repairs it.
    if (this.#wasUnshared && !isUnshared) {
      this.#appointed = { node, term, count: count + 1, sweepsAtOnce: true };
    }
    this.#wasUnshared = isUnshared;
    if (planned?.isNetworkIsolated === false) return;
    const next = nodes[(nodes.indexOf(node) + 1) % nodes.length] ?? nodeId;
    if (next !== node) this.#appointed = { ...this.#appointed, node: next, count: count + 1 };
  }

  #learn({ backupLagMs, unverifiedMs, ...status }: PlannerStatus): void {
    if (unverifiedMs !== null) this.#verifiedMs = this.#context.clock.nowMs() - unverifiedMs;
    this.#status = {
      ...status,
      restorePointMs: status.restorePointMs ?? this.#status.restorePointMs,
    };
    if (backupLagMs === null) return;
    const currentMs = this.#context.clock.nowMs() - backupLagMs;
    this.#currentMs = Math.max(this.#currentMs ?? -Infinity, currentMs);
  }

  /** Starts, keeps or ends this node's planner. */
  onAppoint(told: Appointment): AppointmentResponse {
    const { planner, status, sweepsAtOnce, tenure, wasUnshared } = told;
    const { clock, nodeId, raft } = this.#parts, uploader = this.#uploader;
    const folder = this.#followFolder();
    if (!raft.isLeader && told.folder === folder) this.#learn(status);
    this.#wasUnshared = wasUnshared;
    const isUnshared = this.#parts.unseenNodes().length > 0;
    const isAppointed = planner === nodeId && told.folder === folder && !this.#stop.signal.aborted;
    if (!isAppointed || this.#planning?.tenure !== tenure) this.#endPlanning();
    if (!isAppointed) return { isUnshared, planned: null };
    const planning = this.#planning ??= {
      planner: new Planner({ ...this.#context, folder }, {
        uploader,
        sweepsAtOnce,
        applied: () => raft.status.applied,
      }),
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

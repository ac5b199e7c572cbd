/**
 * Verifies that the latest restore point is restorable, and repairs the bucket from local replicas
 * if it is not.
 *
 * ⛔ A successful upload does not guarantee that the object still exists later (rule 13 in
 * docs/internals/backup.md). Each backup cycle therefore checks the latest restore point and its
 * snapshot, and a periodic verification inspects everything they reference (`inspection.ts`).
 * Corruption is recorded in metadata, so `walrus cli check` fails on every node and after a
 * restart. Only a successful verification of a later restore point clears it.
 *
 * @module
 */

import type { BackgroundJob } from "../../common/mod.ts";
import type { PrefixContext } from "./backup_calls.ts";
import { historyOf } from "./claims.ts";
import { type Findings, Inspector, type VerificationTarget } from "./inspection.ts";
import { segmentObjectName } from "./names.ts";
import { ScanStore } from "./scan_store.ts";
import type { Uploads } from "./uploads.ts";

/** Minimum interval between verifications, in backup cycles. The maximum is the sweep interval. */
const INTERVAL_CYCLES_MIN = 10;
/**
 * Average number of bucket requests per backup cycle that verification may use. After a
 * verification of 1,000 requests, for example, the next one waits for at least 40 cycles.
 */
const REQUESTS_PER_CYCLE = 25;
const BYTES_PER_CYCLE = 1024 * 1024;
/** Maximum number of consecutive repairs that are verified immediately. */
const IMMEDIATE_REPAIRS_MAX = 3;
/** Maximum number of segments per command, and of missing objects listed in metadata. */
const COMMAND_SEGMENTS_MAX = 500;
/** Maximum number of missing or replaced objects that a report names. */
const LISTED_OBJECTS_MAX = 10;

/** Dependencies of {@link Verifier}, provided by the planner. */
export interface VerifierDeps {
  readonly uploads: Uploads;
  readonly signal: AbortSignal;
  /** Returns the bucket's time. */
  readonly nowMs: () => Promise<number>;
  /** Requests a new restore point, with a new snapshot. */
  readonly renew: () => void;
  /** Returns the Raft index of the last command that requires a new restore point. */
  readonly changedIndex: () => number;
}

/**
 * Schedules one planner's verifications and repairs. The first verification follows its first
 * restore point.
 */
export class Verifier {
  /**
   * Local start time of the last verification that found no corruption, or `null` if there was
   * none.
   */
  verifiedMs: number | null = null;
  readonly inspector: Inspector;
  readonly #context: PrefixContext;
  readonly #deps: VerifierDeps;
  readonly #job: BackgroundJob;
  readonly #scan: ScanStore;
  #point: VerificationTarget | null = null;
  /**
   * Minimum Raft index of a verifiable restore point. Earlier ones predate the last corruption or
   * repair.
   */
  #indexMin = 0;
  /**
   * A successful verification that waits for a restore point with the metadata up to this Raft
   * index.
   */
  #pending: { startMs: number; index: number } | null = null;
  #repairs = 0;
  #dueMs = -Infinity;

  constructor(context: PrefixContext, deps: VerifierDeps) {
    this.#context = context;
    this.#deps = deps;
    this.#scan = new ScanStore(context, deps.signal, () => this.#job.progressed());
    this.inspector = new Inspector({ ...context, store: this.#scan.store }, deps.signal);
    this.#job = context.jobs.register({
      name: "backup-verification",
      impact: "the backup is not verified, and may not be restorable",
      advice: "Check that the nodes have permission to read and list the bucket",
      graceMs: INTERVAL_CYCLES_MIN * context.everyMs,
    });
    deps.signal.addEventListener("abort", () => this.#job.stop());
  }

  /** Called when the planner has written a restore point. */
  onRestorePoint(point: VerificationTarget): void {
    this.#point = point;
    this.#maybeMarkVerified();
  }

  /**
   * Marks the backup as verified after a successful inspection of the bucket. ⛔ It waits for a
   * restore point whose metadata is at least as new as the inspection's. An older restore point
   * may need a segment that compaction or retention had already removed, and that the inspection
   * therefore didn't check.
   */
  #maybeMarkVerified(): void {
    if (this.#pending === null || this.#point!.indexBefore < this.#pending.index) return;
    this.verifiedMs = this.#pending.startMs;
    this.#pending = null;
  }

  /**
   * Runs the per-cycle check, which costs two requests. It detects a bucket that was emptied or
   * rolled back.
   */
  async checkNewest(): Promise<void> {
    const { recheckBucket, store } = this.#context;
    const objects = this.#point?.objects ?? [];
    const heads = await Promise.all(objects.map(({ name }) => store.head(name)));
    const lost = objects.find((_, at) => heads[at]?.isArchived !== false);
    if (lost === undefined) return;
    await this.#reportCorruptObjects(`missing from the bucket: ${lost.name}`);
    // The bucket itself may have changed, for example to the empty directory under a mount point.
    recheckBucket();
    this.#dueMs = -Infinity;
    this.#requestRestorePoint();
  }

  /** Starts a verification if one is due. Call it after each cycle. */
  async maybeVerify(): Promise<void> {
    const { clock, everyMs, sweepEveryMs } = this.#context;
    const point = this.#point;
    if (point === null || point.indexBefore < this.#indexMin) return;
    if (this.#job.isRunning || clock.nowMs() < this.#dueMs) return;
    this.#dueMs = Infinity;
    this.#scan.begin();
    const isDone = await this.#job.run(() => this.#verify(point));
    const { bytes, requests } = this.#scan.cost;
    const runsNow = isDone && this.#repairs > 0 && this.#repairs <= IMMEDIATE_REPAIRS_MAX;
    const cycles = runsNow ? 0 : Math.max(
      isDone ? INTERVAL_CYCLES_MIN : 1,
      requests / REQUESTS_PER_CYCLE,
      bytes / BYTES_PER_CYCLE,
    );
    // The per-cycle check may have requested an earlier verification meanwhile.
    this.#dueMs = Math.min(this.#dueMs, clock.nowMs() + Math.min(cycles * everyMs, sweepEveryMs));
  }

  async #verify(point: VerificationTarget): Promise<void> {
    const { clock, prefix, logger } = this.#context;
    const startMs = clock.nowMs();
    let findings = await this.inspector.inspect(point);
    if (corruptionText(findings, prefix) !== null) findings = await this.inspector.inspect(point);
    const damage = corruptionText(findings, prefix);
    const missing = findings.missing.slice(0, LISTED_OBJECTS_MAX);
    const previous = historyOf(this.#context);
    if (missing.some((name) => !previous.missing.includes(name))) {
      logger.log("error", "objects without a local replica are missing from the bucket", {
        first: missing[0],
      });
    }
    if (damage !== null) {
      this.#repairs++;
      await this.#reportCorruptObjects(damage, missing);
      return await this.#repair(findings).finally(() => this.#requestRestorePoint());
    }
    // Discard the result if the per-cycle check has found corruption meanwhile.
    if (point.indexBefore < this.#indexMin) return;
    this.#repairs = 0;
    const index = this.#deps.changedIndex();
    await this.#record(null, missing);
    if (previous.damage !== null) logger.log("info", "repaired the backup");
    if (missing.length === 0) this.#pending ??= { startMs, index };
    else this.#pending = null;
    this.#maybeMarkVerified();
  }

  async #reportCorruptObjects(
    damage: string,
    missing = historyOf(this.#context).missing,
  ): Promise<void> {
    const { logger, machine } = this.#context;
    const recorded = historyOf(this.#context).damage;
    this.#indexMin = machine.index;
    this.#pending = null;
    if (recorded === null) {
      logger.log("warn", "the latest restore point is not restorable", { damage });
    }
    await this.#record(damage, missing);
  }

  async #record(damage: string | null, missing: readonly string[]): Promise<void> {
    const recorded = historyOf(this.#context);
    const { suffix } = recorded;
    if (recorded.damage === damage && recorded.missing.join() === missing.join()) return;
    const command = {
      kind: "reportBackupCorruption" as const,
      suffix,
      damage,
      missing: [...missing],
    };
    await this.#context.metadata.propose(command);
  }

  /**
   * Repairs the bucket from local replicas. `gaps` are ranges of records that no object has, and
   * are uploaded now. Segments whose object is unusable (`stored`) are marked as not uploaded, so
   * that the next cycle uploads them.
   */
  async #repair({ gaps, stored }: Findings): Promise<void> {
    const { everyMs, metadata } = this.#context;
    const { nowMs, uploads } = this.#deps;
    for (let at = 0; at < stored.length; at += COMMAND_SEGMENTS_MAX) {
      const segments = stored.slice(at, at + COMMAND_SEGMENTS_MAX).map((id) => ({
        ...id,
        sha256: null,
      }));
      await metadata.propose({ kind: "storeSegments", prefix: null, segments });
    }
    if (gaps.length === 0) return;
    await uploads.run(gaps, { kind: "minutes", timeMs: await nowMs(), spreadMs: everyMs / 2 });
    const lost = gaps.filter((gap) => !gap.isDone && uploads.isLost(gap));
    for (const { segment } of lost) this.inspector.lost.add(segment);
  }

  #requestRestorePoint(): void {
    this.#indexMin = this.#context.machine.index;
    this.#deps.renew();
  }
}

/**
 * Describes the findings that can be repaired from local replicas. Returns `null` if there are
 * none.
 */
function corruptionText(
  { gaps, objects, replaced, stored }: Findings,
  prefix: string,
): string | null {
  if (replaced.length > 0) {
    const names = replaced.slice(0, LISTED_OBJECTS_MAX);
    const others = replaced.length - names.length;
    const more = others > 0 ? `, and ${others} more` : "";
    return `replaced in the bucket: ${names.join(", ")}${more}` +
      ". Delete the listed objects, and they will be uploaded again";
  }
  const count = objects.length + stored.length + gaps.length;
  if (count === 0) return null;
  const range = gaps[0]?.range;
  const first = objects[0] ?? (stored[0] && segmentObjectName(prefix, stored[0])) ??
    `log records of segment ${range!.segment} of ${range!.partition}`;
  return `missing from the bucket: ${first}${count > 1 ? `, and ${count - 1} more` : ""}`;
}

/**
 * Verifies that the newest restore point can be restored, and repairs the bucket from the disks if it can't.
 *
 * ⛔ Rule 13. A successful upload says nothing about the bucket an hour later. So each backup cycle asks for the newest
 * restore point and its snapshot, and a regular verification inspects all that it needs (`inspection.ts`). Damage is
 * recorded in metadata, so `check` fails on every node and after a restart. Only the verification of a later restore
 * point clears it.
 *
 * @module
 */

import type { BackgroundJob } from "../../common/mod.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import type { FolderContext } from "./backup_calls.ts";
import { historyOf } from "./claims.ts";
import { type Findings, Inspector, type VerificationTarget } from "./inspection.ts";
import { segmentObjectName } from "./names.ts";
import { ScanStore } from "./scan_store.ts";
import type { Uploads } from "./uploads.ts";

/** Minimum pause between two verifications, in backup cycles. The maximum is the period of the sweep. */
const PAUSE_CYCLES_MIN = 10;
/** The pause grows with the cost of a verification, so that the average per backup cycle stays below these. */
const REQUESTS_PER_CYCLE = 25;
const BYTES_PER_CYCLE = 1024 * 1024;
/** Number of consecutive repairs that are verified without a pause. */
const PROMPT_REPAIRS_MAX = 3;
/** Maximum number of segments in one command, and of missing objects that metadata names. */
const COMMAND_SEGMENTS_MAX = 500;
const MISSING_MAX = 10;

/** What the verifier needs of its planner. */
export interface VerifierParts {
  readonly uploads: Uploads;
  readonly signal: AbortSignal;
  /** The bucket's time. */
  readonly nowMs: () => Promise<number>;
  /** Requests a new restore point, with a new snapshot. */
  readonly renew: () => void;
}

/** The verifications of one planner. The first one follows its first restore point. */
export class Verifier {
  /** When the last verification without damage began, by the node's clock; `null`: there was none. */
  verifiedMs: number | null = null;
  readonly #context: FolderContext;
  readonly #parts: VerifierParts;
  readonly #job: BackgroundJob;
  readonly #scan: ScanStore;
  readonly #inspector: Inspector;
  /** Of the verification that is running. */
  #cost = { requests: 0, bytes: 0 };
  #point: VerificationTarget | null = null;
  /** A restore point with a smaller Raft index began before the last damage was found or repaired. */
  #indexMin = 0;
  #repairs = 0;
  #dueMs = -Infinity;

  constructor(context: FolderContext, parts: VerifierParts) {
    this.#context = context;
    this.#parts = parts;
    this.#scan = new ScanStore(context, parts.signal);
    this.#inspector = new Inspector({ ...context, store: this.#meteredStore() }, parts.signal);
    this.#job = context.jobs.register({
      name: "backup-verification",
      impact: "it is not known whether the backup can be restored",
      advice: "Check that the nodes may read and list the bucket",
      graceMs: PAUSE_CYCLES_MIN * context.everyMs,
    });
    parts.signal.addEventListener("abort", () => this.#job.stop());
  }

  /** The planner has written a restore point. */
  onRestorePoint(point: VerificationTarget): void {
    this.#point = point;
  }

  /** A restore point names these tail objects. */
  onTails(names: readonly string[]): void {
    for (const name of names) this.#inspector.unlisted.add(name);
  }

  /** No node can read the segment, so restore points are without it. */
  onLost(segment: SegmentInfo): void {
    this.#inspector.lost.add(segment);
  }

  /** Whether the last read of the object found a wrong checksum. */
  isDamaged(name: string): boolean {
    return this.#inspector.isDamaged(name);
  }

  /** The check of each cycle: two requests. It notices a bucket that was emptied or rolled back. */
  async checkNewest(): Promise<void> {
    const { recheckBucket, store } = this.#context;
    const objects = this.#point?.objects ?? [];
    const heads = await Promise.all(objects.map(({ name }) => store.head(name)));
    const lost = objects.find((_, at) => heads[at]?.isArchived !== false);
    if (lost === undefined) return;
    await this.#reportCorruptObjects(`the bucket has lost ${lost.name}`);
    // It may be the wrong bucket now, such as the empty directory below a mount point.
    recheckBucket();
    this.#dueMs = -Infinity;
    this.#requestRestorePoint();
  }

  /** Begins a verification if one is due. Call it after each cycle. */
  async maybeVerify(): Promise<void> {
    const { clock, everyMs, sweepEveryMs } = this.#context, point = this.#point;
    if (point === null || point.indexBefore < this.#indexMin) return;
    if (this.#job.isRunning || clock.nowMs() < this.#dueMs) return;
    this.#dueMs = Infinity;
    this.#cost = { requests: 0, bytes: 0 };
    this.#scan.begin();
    const isDone = await this.#job.run(() => this.#verify(point));
    const { bytes, requests } = this.#cost;
    const isPrompt = isDone && this.#repairs > 0 && this.#repairs <= PROMPT_REPAIRS_MAX;
    const cycles = isPrompt ? 0 : Math.max(
      isDone ? PAUSE_CYCLES_MIN : 1,
      requests / REQUESTS_PER_CYCLE,
      bytes / BYTES_PER_CYCLE,
    );
    // The check of a cycle may have asked for the next one meanwhile.
    this.#dueMs = Math.min(this.#dueMs, clock.nowMs() + Math.min(cycles * everyMs, sweepEveryMs));
  }

  async #verify(point: VerificationTarget): Promise<void> {
    const { clock, folder, logger } = this.#context, beganMs = clock.nowMs();
    let findings = await this.#inspector.inspect(point);
    if (corruptionText(findings, folder) !== null) findings = await this.#inspector.inspect(point);
    const damage = corruptionText(findings, folder),
      missing = findings.missing.slice(0, MISSING_MAX);
    const before = historyOf(this.#context);
    if (missing.some((name) => !before.missing.includes(name))) {
      logger.log("error", "the bucket has lost objects that no node has", { first: missing[0] });
    }
    if (damage !== null) {
      this.#repairs++;
      await this.#reportCorruptObjects(damage, missing);
      return await this.#repair(findings).finally(() => this.#requestRestorePoint());
    }
    // The check of a cycle has found damage meanwhile.
    if (point.indexBefore < this.#indexMin) return;
    this.#repairs = 0;
    await this.#record(null, missing);
    if (before.damage !== null) logger.log("info", "the backup is repaired");
    if (missing.length === 0) this.verifiedMs = beganMs;
  }

  async #reportCorruptObjects(
    damage: string,
    missing = historyOf(this.#context).missing,
  ): Promise<void> {
    const { logger, machine } = this.#context, known = historyOf(this.#context).damage;
    this.#indexMin = machine.index;
    if (known === null) {
      logger.log("warn", "the newest restore point can't be restored", { damage });
    }
    await this.#record(damage, missing);
  }

  async #record(damage: string | null, missing: readonly string[]): Promise<void> {
    const known = historyOf(this.#context), { suffix } = known;
    if (known.damage === damage && known.missing.join() === missing.join()) return;
    const command = {
      kind: "reportBackupCorruption" as const,
      suffix,
      damage,
      missing: [...missing],
    };
    await this.#context.metadata.propose(command);
  }

  /** Segments that no longer count as stored are uploaded by the next cycle. */
  async #repair({ gaps, stored }: Findings): Promise<void> {
    const { everyMs, metadata } = this.#context, { nowMs, uploads } = this.#parts;
    for (let at = 0; at < stored.length; at += COMMAND_SEGMENTS_MAX) {
      const segments = stored.slice(at, at + COMMAND_SEGMENTS_MAX).map((id) => ({
        ...id,
        sha256: null,
      }));
      await metadata.propose({ kind: "storeSegments", folder: null, segments });
    }
    if (gaps.length === 0) return;
    await uploads.run(gaps, { kind: "minutes", timeMs: await nowMs(), spreadMs: everyMs / 2 });
    for (const gap of gaps) if (!gap.isDone && uploads.isLost(gap)) this.onLost(gap.segment);
  }

  #requestRestorePoint(): void {
    this.#indexMin = this.#context.machine.index;
    this.#parts.renew();
  }

  /** Counts the cost of the inspections, and tells the job that they make progress. */
  #meteredStore(): FolderContext["store"] {
    const { store } = this.#scan;
    const counted = async <T>(request: Promise<T>): Promise<T> => {
      this.#cost.requests++;
      this.#job.progressed();
      return await request;
    };
    return {
      ...store,
      head: (name) => counted(store.head(name)),
      list: (prefix, options) => counted(store.list(prefix, options)),
      get: async (name, range) => {
        const result = await counted(store.get(name, range));
        this.#cost.bytes += result.bytes.length;
        return result;
      },
    };
  }
}

/** Describes the damage to data that the disks still have; `null`: there is none. */
function corruptionText(
  { gaps, objects, replaced, stored }: Findings,
  folder: string,
): string | null {
  if (replaced.length > 0) {
    return `${replaced[0]} was replaced, and is uploaded again when you delete it`;
  }
  const count = objects.length + stored.length + gaps.length;
  if (count === 0) return null;
  const range = gaps[0]?.range;
  const first = objects[0] ?? (stored[0] && segmentObjectName(folder, stored[0])) ??
    `records of segment ${range!.segment} of ${range!.partition}`;
  return `the bucket has lost ${first}${count > 1 ? `, and ${count - 1} more parts` : ""}`;
}

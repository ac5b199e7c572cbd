/**
 * Periodically reads this node's segments and internal logs (Raft, fences) at a limited rate. Every
 * read verifies the frame checksums, so corruption is detected while other replicas are still
 * intact.
 *
 * @module
 */

import { CorruptionError, type Log, type LogStore, type ReadResult } from "../../../storage/mod.ts";
import { type Clock, DiskError, type Logger, type Random, sleep } from "../../../world/mod.ts";
import { type BackgroundJob, type BackgroundJobs, RateLimit } from "../../common/mod.ts";
import {
  isSegmentLogName,
  parseSegmentLogName,
  replicaOfReplacement,
  type SegmentTarget,
} from "../../replication/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";

/** Size of one read, in bytes. */
const READ_BYTES = 256 * 1024;
/**
 * Minimum bytes charged to the rate limit per read, because small segments also have a fixed cost.
 */
const CHARGED_BYTES_MIN = 16 * 1024;
/** Maximum read time that is deducted from the following delay, in milliseconds. */
const READ_MS_MAX = 20;
/** Delay before the first pass, in milliseconds. It keeps the scrub from competing with startup. */
const FIRST_PASS_AFTER_MS = 10_000;
/** Minimum interval between the starts of two passes, in milliseconds: one day. */
const PASS_MS_MIN = 24 * 3600 * 1000;
/** Maximum duration of a pass if no rate is configured, in seconds: 14 days. */
const PASS_SECONDS_MAX = 14 * 24 * 3600;
/** Minimum read rate of the scrub, in bytes per second: 86 GB a day. */
const BYTES_PER_SECOND_MIN = 1_000_000;
/** Interval at which the automatic rate is recomputed, in milliseconds. */
const RATE_EVERY_MS = 60_000;

/**
 * Delay before an unreadable sector is retried, in milliseconds. If the retry fails, the sector
 * counts as lost.
 */
const LOST_AFTER_MS = 60_000;
/** The same delay if a client waits for the segment's only replica. */
const SOLE_LOST_AFTER_MS = 1000;

/** Dependencies of {@link Scrub}. */
export interface ScrubDeps {
  store: LogStore;
  jobs: BackgroundJobs;
  clock: Clock;
  random: Random;
  logger: Logger;
  /**
   * The read rate. 0 disables the scrub, and `undefined` derives the rate from the amount of stored
   * data.
   */
  bytesPerSecond: number | undefined;
  isSoleReplica: (target: SegmentTarget) => boolean;
  /** Called when any read has found a corrupt frame. The log's `damage` lists the frame. */
  onCorruption: (target: SegmentTarget) => void;
  /** Called when any read has failed with an I/O error. */
  onReadError?: (log: string, options: { isSoleReplica: boolean }) => void;
}

/** Runs the scrub passes over the local log store, and owns their rate limit and metrics. */
export class Scrub {
  readonly #deps: ScrubDeps;
  readonly #job: BackgroundJob;
  readonly #stop = new AbortController();
  /** Logs with a recent finding that is still being handled. */
  readonly #suspects = { corrupt: new Set<Log>(), unreadable: new Set<Log>() };
  readonly #limit: RateLimit;
  #nextRateMs = -Infinity;
  /** Counters since startup. Only this class modifies them. */
  readonly progress = {
    /** Number of completed passes. */
    passes: 0,
    /** Number of segments read, across all passes. */
    segments: 0,
    bytes: 0,
    /** The current read rate. */
    bytesPerSecond: 0,
    /** Number of segments remaining in the current pass. 0 between passes. */
    segmentsLeft: 0,
    /** Number of corrupt segments found. */
    corrupt: 0,
    /** Number of corrupt internal logs found. The node may be unable to restart from this disk. */
    corruptInternalLogs: 0,
  };
  readonly metrics: Metrics = [
    defineRowMetrics(
      { rows: () => [this.progress] },
      {
        walrus_scrub_passes_total: counter("Complete checksum scans of the disk.", (p) => p.passes),
        walrus_scrub_read_replicas_total: counter("Segment replicas scanned.", (p) => p.segments),
        walrus_scrub_read_bytes_total: counter("Bytes scanned for corruption.", (p) => p.bytes),
        walrus_scrub_pending_replicas: gauge(
          "Segment replicas remaining in the current checksum scan.",
          (p) => p.segmentsLeft,
        ),
        walrus_scrub_corrupt_replicas_total: counter("Corrupt replicas found.", (p) => p.corrupt),
        walrus_scrub_corrupt_internal_logs_total: counter(
          "Corrupt internal logs found, such as the metadata log. If above 0, the node may fail to restart.",
          (p) => p.corruptInternalLogs,
        ),
      },
    ),
  ];

  constructor(deps: ScrubDeps) {
    this.#deps = deps;
    this.progress.bytesPerSecond = deps.bytesPerSecond ?? BYTES_PER_SECOND_MIN;
    // Credit the time spent reading. Otherwise a high rate could never be reached.
    this.#limit = RateLimit.ofTime(deps.clock.nowMs(), { burstMs: READ_MS_MAX });
    this.#job = deps.jobs.register({
      name: "scrub",
      impact: "corruption on this node's disk is detected only when a client reads the data",
      advice: "Check the disk. The next pass starts within a day, or after a restart",
      severity: "note",
      graceMs: 0,
    });
  }

  /**
   * Recomputes the automatic rate when it is due. Summing the stored bytes is too slow to do for
   * each read.
   */
  #updateRate(): void {
    const { bytesPerSecond, clock, store } = this.#deps;
    if (bytesPerSecond !== undefined || clock.nowMs() < this.#nextRateMs) return;
    this.#nextRateMs = clock.nowMs() + RATE_EVERY_MS;
    const storedBytes = store.stats.fileBytes - store.unusedBytes;
    const rate = Math.max(BYTES_PER_SECOND_MIN, Math.ceil(storedBytes / PASS_SECONDS_MAX));
    this.progress.bytesPerSecond = rate;
  }

  /**
   * Starts the scrub, which runs until {@link stop}. With a rate of 0 it scans nothing, but still
   * handles the damage that other reads find.
   */
  start(): void {
    this.#deps.store.onDamage = (log, kind) => {
      const target = parseSegmentLogName(log.name);
      const suspects = this.#suspects[kind];
      if (kind === "unreadable") {
        const isSoleReplica = target !== null && this.#deps.isSoleReplica(target);
        this.#deps.onReadError?.(log.name, { isSoleReplica });
      }
      if (target === null || suspects.has(log)) return;
      suspects.add(log);
      const handled = kind === "corrupt" ? this.#report(log, target) : this.#confirm(log, target);
      handled.catch(() => {}).finally(() => suspects.delete(log));
    };
    if (this.#deps.bytesPerSecond !== 0) {
      this.#run().catch((error) => {
        if (!this.#stop.signal.aborted) throw error;
      });
    }
  }

  stop(): void {
    this.#job.stop();
    this.#stop.abort(new Error("the node is shutting down"));
  }

  /** Starts the repair of a corrupt replica, and persists the finding. */
  async #report(log: Log, target: SegmentTarget): Promise<void> {
    const { logger, onCorruption, store } = this.#deps;
    const { file, fileOffset } = log.damage.at(-1)!;
    await this.#wait(0); // The store is in the middle of the read.
    this.progress.corrupt++;
    logger.log("warn", "found a corrupt frame in a segment", { ...target, file, fileOffset });
    onCorruption(target);
    await store.erase();
  }

  /**
   * Rereads a replica after an I/O error. If the error persists, the store records the sector as
   * corrupt.
   */
  async #confirm(log: Log, target: SegmentTarget): Promise<void> {
    await this.#wait(this.#deps.isSoleReplica(target) ? SOLE_LOST_AFTER_MS : LOST_AFTER_MS);
    const limits = { maxBytes: READ_BYTES, treatsLostAsCorrupt: true };
    const end = log.endPosition;
    for (
      let position = log.startPosition, count = 1;
      count > 0 && position < end;
      position += count
    ) {
      ({ count } = await log.read(position, limits));
    }
  }

  /** Runs passes indefinitely. Rejects when the scrub is stopped. */
  async #run(): Promise<void> {
    const { clock } = this.#deps;
    await this.#wait(FIRST_PASS_AFTER_MS);
    for (;;) {
      const startMs = clock.nowMs();
      if (await this.#job.run(() => this.#pass())) this.progress.passes++;
      await this.#wait(Math.max(0, startMs + PASS_MS_MIN - clock.nowMs()));
    }
  }

  async #pass(): Promise<void> {
    const { random, store } = this.#deps;
    const all = store.list().map(({ name }) => name);
    const isOwn = (name: string) => !isSegmentLogName(name) && replicaOfReplacement(name) === null;
    for (const name of all.filter(isOwn)) await this.#readInternal(name);
    const names = all.filter(isSegmentLogName);
    // Start at a random segment. Otherwise a node that restarts often would never reach the last
    // segments.
    const first = names.length > 0 ? random.nextU32() % names.length : 0;
    this.progress.segmentsLeft = names.length;
    for (const name of [...names.slice(first), ...names.slice(0, first)]) {
      await this.#read(name);
      this.progress.segmentsLeft--;
    }
  }

  /**
   * Reads one segment, if it still exists. That includes an open one, which may stay open for
   * years.
   */
  async #read(name: string): Promise<void> {
    const log = this.#deps.store.get(name);
    if (!log || log.damage.length > 0) return;
    const corruption = await this.#readAll(log, { canRepair: true });
    this.progress.segments++;
    if (corruption !== null) await this.#throttle(READ_BYTES);
  }

  /**
   * Verifies one of the node's internal logs, such as the Raft log, by reading it, and reports
   * corruption. The node keeps running, because it has the content in memory. Its next start is at
   * risk, because that reads the log from disk.
   */
  async #readInternal(name: string): Promise<void> {
    const { logger, store } = this.#deps;
    const log = store.get(name);
    const corruption = log ? await this.#readAll(log, { canRepair: false }) : null;
    if (corruption === null) return;
    this.progress.corruptInternalLogs++;
    logger.log("error", "scrub found a corrupt frame in an internal log: replace the disk", {
      log: name,
      reason: corruption.message,
    });
  }

  /**
   * Reads an entire log. Returns the first corruption error, or `null` if there is none or the log
   * is trimmed, deleted or replaced during the read.
   */
  async #readAll(
    log: Log,
    { canRepair }: { canRepair: boolean },
  ): Promise<Error | null> {
    const end = log.endPosition;
    try {
      for (let position = log.startPosition; position < end;) {
        const run = await this.#readChunk(log, position, canRepair);
        if (run.count === 0) break;
        position += run.count;
        await this.#throttle(run.bytes.length);
      }
    } catch (error) {
      if (this.#stop.signal.aborted) throw error;
      if (error instanceof CorruptionError || isUnreadable(error)) return error as Error;
    }
    return null;
  }

  /**
   * Reads one chunk. Unreadable sectors are the most common corruption, but an I/O error may be
   * transient, so the read is retried once. With `canRepair`, a second failure is recorded in the
   * log's `damage`, which triggers a repair.
   */
  async #readChunk(log: Log, position: number, canRepair: boolean): Promise<ReadResult> {
    try {
      return await log.read(position, { maxBytes: READ_BYTES });
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      await this.#wait(LOST_AFTER_MS);
      return await log.read(position, { maxBytes: READ_BYTES, treatsLostAsCorrupt: canRepair });
    }
  }

  /** Charges `bytes` to the rate limit, and waits accordingly. */
  async #throttle(bytes: number): Promise<void> {
    this.#job.progressed();
    this.progress.bytes += bytes;
    const charged = Math.max(bytes, CHARGED_BYTES_MIN);
    const nowMs = this.#deps.clock.nowMs();
    this.#updateRate();
    this.#limit.take(charged / this.progress.bytesPerSecond * 1000, nowMs);
    await this.#wait(this.#limit.waitMs(nowMs));
  }

  #wait(ms: number): Promise<void> {
    return sleep(this.#deps.clock, ms, this.#stop.signal);
  }
}

function isUnreadable(error: unknown): boolean {
  return error instanceof DiskError && error.code === "Io";
}

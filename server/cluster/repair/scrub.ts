/**
 * Reads all sealed segments of this node, and its own logs (Raft's, fences), slowly, again and again. So corruption is
 * found while other replicas are still good. (Reading checks the checksum of every frame.)
 *
 * @module
 */

import { CorruptionError, type Log, type LogStore, type ReadResult } from "../../../storage/mod.ts";
import { type Clock, DiskError, type Logger, type Random, sleep } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import {
  isSegmentLogName,
  parseSegmentLogName,
  replicaOfReplacement,
  type SegmentTarget,
} from "../../replication/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";

/** Bytes of one read. */
const READ_BYTES = 256 * 1024;
/** The least that a read counts for, since small segments cost time too. */
const CHARGED_BYTES_MIN = 16 * 1024;
/** So much of the time of a read is deducted from the pause after it, milliseconds. */
const READ_MS_MAX = 20;
/** How long to wait after the start, when there is other work, milliseconds. */
const FIRST_PASS_AFTER_MS = 10_000;
/** The least time between the starts of two passes, milliseconds: a day. */
const PASS_MS_MIN = 24 * 3600 * 1000;
/** Without a configured rate, a pass takes at most this long, seconds: 14 days. */
const PASS_SECONDS_MAX = 14 * 24 * 3600;
/** Minimum read rate of the scrub, in bytes per second: 86 GB a day. */
const BYTES_PER_SECOND_MIN = 1_000_000;
/** How often that rate is computed, milliseconds. */
const RATE_EVERY_MS = 60_000;

/** If the device can't read a sector now, nor after this time, the sector is lost, milliseconds. */
const LOST_AFTER_MS = 60_000;

/** What a scrub is made from. */
export interface ScrubParts {
  store: LogStore;
  jobs: BackgroundJobs;
  clock: Clock;
  random: Random;
  logger: Logger;
  /** 0: no scrub. `undefined`: the rate follows the stored bytes. */
  bytesPerSecond: number | undefined;
  isSealed: (target: SegmentTarget) => boolean;
  /** A corrupt frame was found. The log's `damage` lists it. */
  onCorruption: () => void;
}

/** The counters of the scrub. */
export interface ScrubProgress {
  /** Complete passes since the start. */
  passes: number;
  /** Segments that were read in all passes. */
  segments: number;
  bytes: number;
  /** The present rate. */
  bytesPerSecond: number;
  /** Segments that the current pass hasn't read yet. 0 between two passes. */
  segmentsLeft: number;
  /** Segments in which a corrupt frame was found since the start. */
  corrupt: number;
  /**
   * The node's own logs in which a corrupt frame was found since the start. The node may not start again with this
   * disk.
   */
  corruptInternalLogs: number;
}

/** One per node. */
export class Scrub {
  readonly #parts: ScrubParts;
  readonly #job: BackgroundJob;
  readonly #stop = new AbortController();
  /** When the next read may begin. */
  #dueMs = -Infinity;
  #nextRateMs = -Infinity;
  readonly #progress: ScrubProgress = {
    passes: 0,
    segments: 0,
    bytes: 0,
    bytesPerSecond: 0,
    segmentsLeft: 0,
    corrupt: 0,
    corruptInternalLogs: 0,
  };
  readonly metrics: Metrics = [
    defineRowMetrics({ rows: () => [this.#progress] }, {
      walrus_scrub_passes_total: counter("Complete checksum scans of the disk.", (p) => p.passes),
      walrus_scrub_read_segments_total: counter("Segment replicas scanned.", (p) => p.segments),
      walrus_scrub_read_bytes_total: counter("Bytes scanned for corruption.", (p) => p.bytes),
      walrus_scrub_pending_segments: gauge("Replicas left in this scan.", (p) => p.segmentsLeft),
      walrus_scrub_corrupt_segments_total: counter("Corrupt replicas found.", (p) => p.corrupt),
      walrus_scrub_corrupt_internal_logs_total: counter(
        "Corrupt internal logs found, such as the metadata log. The node may not restart.",
        (p) => p.corruptInternalLogs,
      ),
    }),
  ];

  constructor(parts: ScrubParts) {
    this.#parts = parts;
    this.#progress.bytesPerSecond = parts.bytesPerSecond ?? BYTES_PER_SECOND_MIN;
    this.#job = parts.jobs.register({
      name: "scrub",
      impact: "corruption on this node's disk is found only when a client reads it",
      advice: "Check the disk. The next pass begins within a day, or after a restart",
      severity: "note",
      graceMs: 0,
    });
  }

  get progress(): ScrubProgress {
    return { ...this.#progress };
  }

  /** Follows the stored bytes. They take time to count, so this isn't done for each read. */
  #updateRate(): void {
    const { bytesPerSecond, clock, store } = this.#parts;
    if (bytesPerSecond !== undefined || clock.nowMs() < this.#nextRateMs) return;
    this.#nextRateMs = clock.nowMs() + RATE_EVERY_MS;
    const storedBytes = store.stats.fileBytes - store.unusedBytes;
    const rate = Math.max(BYTES_PER_SECOND_MIN, Math.ceil(storedBytes / PASS_SECONDS_MAX));
    this.#progress.bytesPerSecond = rate;
  }

  /** Reads until it is stopped. Does nothing if the rate is 0. */
  start(): void {
    if (this.#parts.bytesPerSecond !== 0) {
      this.#run().catch((error) => {
        if (!this.#stop.signal.aborted) throw error;
      });
    }
  }

  stop(): void {
    this.#job.stop();
    this.#stop.abort(new Error("this node stops"));
  }

  /** Rejects when it is stopped. */
  async #run(): Promise<void> {
    const { clock } = this.#parts;
    await this.#wait(FIRST_PASS_AFTER_MS);
    for (;;) {
      const startMs = clock.nowMs();
      if (await this.#job.run(() => this.#pass())) this.#progress.passes++;
      await this.#wait(Math.max(0, startMs + PASS_MS_MIN - clock.nowMs()));
    }
  }

  async #pass(): Promise<void> {
    const { random, store } = this.#parts;
    const all = store.list().map(({ name }) => name);
    const isOwn = (name: string) => !isSegmentLogName(name) && replicaOfReplacement(name) === null;
    for (const name of all.filter(isOwn)) await this.#readOwn(name);
    const names = all.filter(isSegmentLogName);
    // Begin with another segment each time. Otherwise a node that is often restarted would never reach the last ones.
    const first = names.length > 0 ? random.nextU32() % names.length : 0;
    this.#progress.segmentsLeft = names.length;
    for (const name of [...names.slice(first), ...names.slice(0, first)]) {
      await this.#read(name);
      this.#progress.segmentsLeft--;
    }
  }

  /** Reads one segment, if it still exists and is sealed. An open segment is read in a later pass, after its seal. */
  async #read(name: string): Promise<void> {
    const { isSealed, logger, onCorruption, store } = this.#parts;
    const target = parseSegmentLogName(name)!;
    const log = store.get(name);
    if (!log || !isSealed(target) || log.damage.length > 0) return;
    const corruption = await this.#readThrough(log, { canRepair: true });
    this.#progress.segments++;
    if (corruption === null) return;
    this.#progress.corrupt++;
    logger.log("warn", "a corrupt frame was found in a segment that nobody read", {
      ...target,
      reason: corruption.message,
    });
    onCorruption();
    await this.#pay(READ_BYTES);
  }

  /**
   * Reads one of the node's own logs. A corrupt one doesn't stop the node, which has its content in memory. But the
   * next start reads it from the disk.
   */
  async #readOwn(name: string): Promise<void> {
    const { logger, store } = this.#parts;
    const log = store.get(name);
    const corruption = log ? await this.#readThrough(log, { canRepair: false }) : null;
    if (corruption === null) return;
    this.#progress.corruptInternalLogs++;
    logger.log("error", "a corrupt frame was found in this node's own log: replace its disk", {
      log: name,
      reason: corruption.message,
    });
  }

  /**
   * Reads a whole log, and returns the corruption that it finds. Stops without a result if the log is trimmed, deleted
   * or replaced meanwhile.
   */
  async #readThrough(
    log: Log,
    { canRepair }: { canRepair: boolean },
  ): Promise<Error | null> {
    const end = log.endPosition;
    try {
      for (let position = log.startPosition; position < end;) {
        const run = await this.#readSome(log, position, canRepair);
        if (run.count === 0) break;
        position += run.count;
        await this.#pay(run.bytes.length);
      }
    } catch (error) {
      if (this.#stop.signal.aborted) throw error;
      if (error instanceof CorruptionError || isUnreadable(error)) return error as Error;
    }
    return null;
  }

  /**
   * Reads some records. An unreadable sector is the most common corruption. But a device that was gone for a moment
   * has lost nothing, so try again later. `canRepair`: then the log notes the damage, so that it is repaired.
   */
  async #readSome(log: Log, position: number, canRepair: boolean): Promise<ReadResult> {
    try {
      return await log.read(position, { maxBytes: READ_BYTES });
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      await this.#wait(LOST_AFTER_MS);
      return await log.read(position, { maxBytes: READ_BYTES, treatsLostAsCorrupt: canRepair });
    }
  }

  /** Waits as long as this many bytes may take. */
  async #pay(bytes: number): Promise<void> {
    this.#job.progressed();
    this.#progress.bytes += bytes;
    const charged = Math.max(bytes, CHARGED_BYTES_MIN), nowMs = this.#parts.clock.nowMs();
    this.#updateRate();
    const chargedMs = charged / this.#progress.bytesPerSecond * 1000;
    // The time of the read counts. Otherwise a high rate would never be reached.
    this.#dueMs = Math.max(this.#dueMs, nowMs - READ_MS_MAX) + chargedMs;
    await this.#wait(Math.max(0, this.#dueMs - nowMs));
  }

  #wait(ms: number): Promise<void> {
    return sleep(this.#parts.clock, ms, this.#stop.signal);
  }
}

function isUnreadable(error: unknown): boolean {
  return error instanceof DiskError && error.code === "Io";
}

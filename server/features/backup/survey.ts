/**
 * Captures each partition's high watermark for one backup cycle, and tracks the segments that the
 * restore point will reference. This *survey* has two passes. The first pass queries all
 * partitions. The second pass queries the offsets topic, and then the other partitions.
 *
 * The comments below cite rules M1, M2 and M6 of docs/internals/backup.md.
 *
 * @module
 */

import { Backoff, sleep } from "../../../world/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import {
  type AppliedCommand,
  isBackedUp,
  mayReuseOffsets,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import type { BackupContext, LogEnd } from "./backup_calls.ts";

/** Number of partitions per RPC. Each side then spends about a millisecond on it. */
const QUERY_BATCH_SIZE = 1024;
/**
 * Time that a backup cycle waits for a partition's leader in its final queries of end offsets, in
 * milliseconds. These capture the consumers' committed offsets first, and then the other topics.
 * Whatever consumers process in between, they process again after a restore, so the wait is short.
 */
const LATER_STEP_MS = 1000;
/** Backoff before a leader is queried again. */
const BACKOFF = new Backoff({ minMs: 10, maxMs: 1000 });

/** The end of an empty log. */
export const NO_END: LogEnd = { position: 0, offset: 0, bytes: 0 };

/** The high watermark of a partition. */
export interface PartitionEnd extends LogEnd {
  readonly segment: number;
}

/** One partition's state in a survey. */
export interface Surveyed {
  readonly info: PartitionInfo;
  /**
   * The segments that were not yet uploaded when the backup cycle began, plus those created since.
   * The last one is open. ⛔ Compaction and retention don't modify this list, because a restore
   * point references the segments as they were (rule M6 in docs/internals/backup.md).
   */
  readonly segments: SegmentInfo[];
  /**
   * The result of the first pass. Initially the start of the open segment, after any imported
   * segments.
   */
  first: PartitionEnd;
  second: PartitionEnd;
  isUnresponsive: boolean;
}

/** Local time at which each partition started failing. */
export type FailingSince = Map<string, number>;

/**
 * Runs one offset survey. ⛔ Create it after refreshing metadata in the same cycle, and
 * {@link close} it afterwards.
 */
export class Survey {
  readonly partitions: Map<string, Surveyed> = new Map();
  readonly indexBefore: number;
  readonly close: () => void;
  readonly #context: BackupContext;
  readonly #unresponsiveSinceMs: FailingSince;
  readonly #signal: AbortSignal;
  /** Partitions that were excluded from the backup when the survey first saw them. */
  readonly #excluded: Set<PartitionInfo> = new Set();
  /** Why the survey is invalid, or `null` if it is valid. */
  #failure: string | null = null;

  constructor(
    context: BackupContext,
    options: { unresponsiveSinceMs: FailingSince; signal: AbortSignal },
  ) {
    this.#context = context;
    this.#unresponsiveSinceMs = options.unresponsiveSinceMs;
    this.#signal = options.signal;
    this.indexBefore = context.machine.index;
    for (const info of context.metadata.state.partitions.values()) this.#add(info);
    for (const name of options.unresponsiveSinceMs.keys()) {
      if (!this.partitions.has(name)) options.unresponsiveSinceMs.delete(name);
    }
    this.close = context.machine.follow((applied) => this.#onApplied(applied));
  }

  /** Runs the first pass, waiting for any failovers. */
  queryFirstPass(): Promise<void> {
    return this.#runPass([...this.partitions.values()], "first", Infinity);
  }

  /**
   * Queries the end offsets at which the restore point will end. ⛔ It must query the offsets topic
   * before the topics that consumers write to (rule M1 in docs/internals/backup.md). Otherwise:
   *
   * 1. The topic `invoices` is queried.
   * 2. A consumer of `orders` writes an invoice, and commits the order's offset.
   * 3. `$offsets` is queried. After a restore, the order counts as processed, but its invoice is
   *    missing.
   */
  async querySecondPass(): Promise<void> {
    await this.#refreshMetadata();
    const cursors = this.partitions.get(INTERNAL_OFFSETS_TOPIC);
    if (cursors !== undefined) {
      await this.#runPass([cursors], "second", LATER_STEP_MS);
      cursors.first = cursors.second;
      await this.#refreshMetadata();
    }
    const others = [...this.partitions.values()].filter(({ info }) =>
      info.name !== INTERNAL_OFFSETS_TOPIC
    );
    await this.#runPass(others, "second", LATER_STEP_MS);
  }

  /**
   * Returns the results for the partitions now in metadata.
   * @throws {UnavailableError} if the cycle must restart.
   */
  result(): Surveyed[] {
    if (this.#failure !== null) throw new UnavailableError(this.#failure);
    const result: Surveyed[] = [];
    for (const { name, topic } of this.#context.metadata.state.partitions.values()) {
      if (!isBackedUp(topic)) continue;
      const surveyed = this.partitions.get(name);
      if (surveyed === undefined) {
        throw new UnavailableError(`${name} was just added to the backup`);
      }
      result.push(surveyed);
    }
    return result;
  }

  #add(info: PartitionInfo): void {
    if (!isBackedUp(info.topic)) this.#excluded.add(info);
    if (this.#excluded.has(info)) return;
    const start = { ...NO_END, segment: openSegmentOf(info).number };
    const segments = info.segments.filter(({ stored }) => stored === null);
    this.partitions.set(info.name, {
      info,
      segments,
      first: start,
      second: start,
      isUnresponsive: false,
    });
  }

  #onApplied(applied: AppliedCommand | null): void {
    if (applied === null) this.#failure = "a Raft snapshot replaced the metadata during the cycle";
    for (const change of this.#failure === null ? applied!.changes : []) {
      if (change.kind !== "partition") continue;
      const info = this.#context.metadata.state.partitions.get(change.partition);
      const surveyed = this.partitions.get(change.partition);
      if (info === undefined) this.partitions.delete(change.partition);
      else if (surveyed === undefined) this.#add(info);
      else if (surveyed.segments.at(-1) !== openSegmentOf(info)) {
        // The leader may have reported records that the sealed segment has lost.
        if (mayReuseOffsets(surveyed.segments.at(-1)!)) {
          this.#failure = `${info.name} may have lost messages`;
        }
        surveyed.segments.push(openSegmentOf(info));
      }
    }
  }

  /**
   * ⛔ M2. Metadata must be refreshed before leaders are queried. Otherwise a deposed leader could
   * report end offset 900 after its successor has acknowledged offset 950.
   */
  #refreshMetadata(): Promise<void> {
    return this.#context.metadata.refresh();
  }

  /**
   * Queries the leaders. Each result includes everything acknowledged before the preceding metadata
   * refresh.
   */
  async #runPass(
    partitions: readonly Surveyed[],
    step: "first" | "second",
    timeoutMs: number,
  ): Promise<void> {
    const { clock, random, silentMs } = this.#context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const sinceMs = this.#unresponsiveSinceMs;
    let pending = partitions.map((partition) => ({ partition, open: partition.segments.at(-1)! }));
    for (let failures = 1; pending.length > 0; failures++) {
      const ends = await this.#queryLeaders(pending);
      pending = pending.filter(({ open, partition }) => {
        const { name } = partition.info;
        const { number } = partition.segments.at(-1)!;
        // If the segment has been sealed meanwhile, the start of the next segment is a valid
        // result.
        const end = ends.get(open) ??
          (number > open.number ? { ...NO_END, segment: number } : null);
        if (end !== null) partition[step] = end;
        if (end !== null || this.partitions.get(name) !== partition) {
          sinceMs.delete(name);
          return false;
        }
        if (!sinceMs.has(name)) sinceMs.set(name, clock.nowMs());
        partition.isUnresponsive ||= clock.nowMs() - sinceMs.get(name)! >= silentMs;
        return !partition.isUnresponsive;
      });
      if (pending.length === 0) return;
      if (this.#failure !== null || clock.nowMs() > deadlineMs) {
        throw new UnavailableError(
          this.#failure ?? `${pending[0]!.partition.info.name} has no leader`,
        );
      }
      await sleep(clock, Math.min(BACKOFF.delayMs(failures, random), silentMs / 4), this.#signal);
      await this.#refreshMetadata();
    }
  }

  async #queryLeaders(
    requested: readonly { partition: Surveyed; open: SegmentInfo }[],
  ): Promise<Map<SegmentInfo, PartitionEnd>> {
    const { call, clock, isLive } = this.#context;
    const ends = new Map<SegmentInfo, PartitionEnd>();
    const byLeader = Map.groupBy(requested, ({ open }) => open.leader);
    await Promise.all([...byLeader].map(async ([node, queries]) => {
      for (let at = 0; at < queries.length && isLive(node); at += QUERY_BATCH_SIZE) {
        if (at > 0) await clock.scheduler.next("background");
        const batch = queries.slice(at, at + QUERY_BATCH_SIZE);
        const names = batch.map(({ open, partition }) =>
          [partition.info.name, open.number] as const
        );
        const response = await call(node, "ends", names).catch(() => null);
        if (response === null) return;
        for (const [i, { open }] of batch.entries()) {
          if (response[i]) ends.set(open, { ...response[i], segment: open.number });
        }
      }
    }));
    return ends;
  }
}

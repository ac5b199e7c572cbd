/**
 * Writes restored segments into a log store, without waiting for each append.
 *
 * @module
 */

import type { Log, LogStore, RecordBatch } from "../../../../storage/mod.ts";
import type { PartitionInfo, SegmentInfo } from "../../../metadata/mod.ts";
import { logNameOf, openSegmentLog, targetOf } from "../../../replication/segment/mod.ts";

/** Tracks the in-flight appends of one restore, and their first error. */
export class RestoredLogs {
  readonly #store: LogStore;
  /** Number of appends in flight. */
  #pending = 0;
  #failure: { error: unknown } | null = null;
  #settled: (() => void) | null = null;

  constructor(store: LogStore) {
    this.#store = store;
  }

  /** Returns the segment's log, or `undefined` if nothing was appended to it. */
  get(partition: PartitionInfo, segment: SegmentInfo): Log | undefined {
    return this.#store.get(logNameOf(targetOf(partition.name, segment)));
  }

  /**
   * Starts an append. The records are copied before it returns.
   * @throws the error of an earlier append.
   */
  async append(partition: PartitionInfo, segment: SegmentInfo, batch: RecordBatch): Promise<void> {
    if (this.#failure !== null) throw this.#failure.error;
    const target = targetOf(partition.name, segment);
    this.#pending++;
    openSegmentLog(this.#store, target, partition.topic.durability).appendFor(this, batch);
    if (this.#store.backlogged) await this.#store.drained();
  }

  async delete(partition: PartitionInfo, segment: SegmentInfo): Promise<void> {
    const log = this.get(partition, segment);
    if (log !== undefined) await this.#store.delete(log.name);
  }

  /**
   * Resolves when all appends so far are readable. Calls must not overlap.
   * @throws the error of a failed append.
   */
  async written(): Promise<void> {
    if (this.#pending > 0) await new Promise<void>((resolve) => this.#settled = resolve);
    if (this.#failure !== null) throw this.#failure.error;
  }

  /** Called by the log store when an append succeeds. */
  resolve(): void {
    if (--this.#pending === 0) this.#settled?.();
  }

  /** Called by the log store when an append fails. */
  reject(error: unknown): void {
    this.#failure ??= { error };
    this.resolve();
  }
}

/**
 * Writes the logs of restored segments into a store, without waiting for each append.
 *
 * @module
 */

import type { Log, LogStore, RecordBatch } from "../../../../storage/mod.ts";
import type { PartitionInfo, SegmentInfo } from "../../../metadata/mod.ts";
import { logNameOf, openSegmentLog, targetOf } from "../../../replication/segment/mod.ts";

/** One per restore. */
export class RestoredLogs {
  readonly #store: LogStore;
  /** Appends without an outcome. */
  #pending = 0;
  #failure: { error: unknown } | null = null;
  #settled: (() => void) | null = null;

  constructor(store: LogStore) {
    this.#store = store;
  }

  /** `undefined`: nothing was appended to it. */
  get(partition: PartitionInfo, segment: SegmentInfo): Log | undefined {
    return this.#store.get(logNameOf(targetOf(partition.name, segment)));
  }

  /** Copies the records before it returns. @throws what an earlier append has failed with. */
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

  /** Resolves when all appends so far can be read. One call at a time. @throws like {@link append}. */
  async written(): Promise<void> {
    if (this.#pending > 0) await new Promise<void>((resolve) => this.#settled = resolve);
    if (this.#failure !== null) throw this.#failure.error;
  }

  /** For the store. */
  resolve(): void {
    if (--this.#pending === 0) this.#settled?.();
  }

  /** For the store. */
  reject(error: unknown): void {
    this.#failure ??= { error };
    this.resolve();
  }
}

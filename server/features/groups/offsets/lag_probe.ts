/**
 * Tells the coordinator whether a committed offset has lag, without delaying the commit.
 *
 * @module
 */

import type { PartitionInfo } from "../../../metadata/mod.ts";
import { knownWatermarksOf, refreshWatermarks, type Routes } from "../../../controller/mod.ts";

/** Minimum interval between queries to the partition leaders, in milliseconds. */
export const LAG_REFRESH_MS = 2000;

/**
 * Owns the partitions whose high watermark must be refreshed. `OffsetWriter` calls it for each
 * unchanged commit.
 */
export class LagProbe {
  readonly #routes: Routes;
  /** At most one entry per partition. */
  #outdated: Set<PartitionInfo> = new Set();
  #dueMs = 0;

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  /**
   * Whether the partition is known to have messages at or after `offset`. New lag may show only in
   * a later call.
   */
  hasLag(partition: string, offset: number): boolean {
    const routes = this.#routes;
    const info = routes.partitionNow(partition);
    if (info === undefined) return false;
    if (offset < knownWatermarksOf(routes, info).highWatermark) return true;
    this.#outdated.add(info);
    if (routes.clock.nowMs() >= this.#dueMs) {
      this.#dueMs = routes.clock.nowMs() + LAG_REFRESH_MS;
      void refreshWatermarks(routes, { partitions: this.#outdated });
      this.#outdated = new Set();
    }
    return false;
  }
}

/**
 * Counts the records that were deleted before a group consumed them. A committed offset below the
 * log start offset reveals such a loss, but only until the next commit overwrites it. So the loss
 * is counted at that commit, and not when metrics are scraped.
 *
 * @module
 */

import type { CommittedOffsets, OffsetCommit } from "./offsets/mod.ts";
import { logStartOffsetOf } from "../../metadata/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { BoundedMap } from "../../common/mod.ts";

/** Maximum number of (group, topic) pairs. The least recently updated pair is evicted. */
const COUNTS_MAX = 1000;

/** Holds the counts since the node started. The group coordinator owns and updates it. */
export class SkippedRecords {
  readonly #deps: { readonly committedOffsets: CommittedOffsets; readonly routes: Routes };
  readonly #counts = new BoundedMap<string, number>(COUNTS_MAX);

  constructor(deps: { readonly committedOffsets: CommittedOffsets; readonly routes: Routes }) {
    this.#deps = deps;
  }

  countOf(group: string, topic: string): number {
    return this.#counts.get(`${topic} ${group}`) ?? 0;
  }

  /**
   * Call this before the commits are written. Returns a function that updates the counts once they
   * are durable.
   */
  prepare(commits: readonly OffsetCommit[]): () => void {
    const { committedOffsets, routes } = this.#deps;
    const gaps = commits.flatMap(({ groupId: group, offset, partition }) => {
      const info = routes.partitionNow(partition.name);
      if (info === undefined || offset === null) return [];
      const startOffset = logStartOffsetOf(info);
      const stored = committedOffsets.table.offsetOf(partition, group);
      if (stored === undefined || stored.commitMetadata?.isEarliest) return [];
      const committed = stored.offset;
      // A consumer that commits an offset below the log start offset has read the records before
      // it.
      if (committed >= startOffset || offset < startOffset) return [];
      return { group, topic: info.topic.name, count: startOffset - committed };
    });
    return () => {
      for (const { count, group, topic } of gaps) {
        this.#counts.renew(`${topic} ${group}`, this.countOf(group, topic) + count);
      }
    };
  }
}

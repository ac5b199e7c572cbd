/**
 * Counts the records that groups have skipped because they were trimmed. The committed offset shows such a gap only
 * until the next commit, which may come before the next scrape.
 *
 * @module
 */

import type { Cursors, Move } from "./offsets/mod.ts";
import { logStartOffsetOf } from "../../metadata/mod.ts";
import type { Routes } from "../../partitions/mod.ts";

/** Maximum number of pairs of a group and a topic. The pair that has skipped nothing for longest is evicted. */
const COUNTS_MAX = 1000;

/** Owned by the group coordinator. The counts begin at the node's start. */
export class SkippedRecords {
  readonly #parts: { readonly cursors: Cursors; readonly routes: Routes };
  readonly #counts: Map<string, number> = new Map();

  constructor(parts: { readonly cursors: Cursors; readonly routes: Routes }) {
    this.#parts = parts;
  }

  countOf(group: string, topic: string): number {
    return this.#counts.get(`${topic} ${group}`) ?? 0;
  }

  /** Call it before the moves are committed. Returns the function that counts them afterwards. */
  prepare(moves: readonly Move[]): () => void {
    const { cursors, routes } = this.#parts;
    const gaps = moves.flatMap(({ cursor: group, offset, partition }) => {
      const known = routes.partitionNow(partition.name);
      if (known === undefined || offset === null) return [];
      const startOffset = logStartOffsetOf(known);
      const committed = cursors.table.placeOf(partition, group)?.offset ?? startOffset;
      // A consumer that commits a trimmed offset has read the records before it.
      if (committed >= startOffset || offset < startOffset) return [];
      return { group, topic: known.topic.name, count: startOffset - committed };
    });
    return () => {
      for (const { count, group, topic } of gaps) {
        const key = `${topic} ${group}`, sum = this.countOf(group, topic) + count;
        this.#counts.delete(key);
        this.#counts.set(key, sum);
        if (this.#counts.size > COUNTS_MAX) this.#counts.delete(this.#counts.keys().next().value!);
      }
    };
  }
}

/**
 * The replicated log in memory: all entries since the last compaction, and these indexes:
 *
 * ```text
 *   base │ entries …                                   last
 *        │      applied ≤ committed ≤ last
 *        │      stable  ≤ submitted ≤ last
 * ```
 *
 * `committed` and `stable` are independent, because a majority of other disks may be faster than
 * the local one.
 *
 * @module
 */

import { assert } from "../world/mod.ts";
import type { Entry } from "./entry.ts";
import { ENTRY_OVERHEAD_BYTES } from "./limits.ts";

/** An index and its term. Logs are compared by the location of their last entry (paper §5.4.1). */
export interface LogLocation {
  readonly index: number;
  readonly term: number;
}

/** The size of an entry for all byte limits, including overhead. */
export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export class RaftLog {
  /** The entry before the first one in `#entries`. */
  #baseIndex: number;
  #baseTerm: number;
  #entries: Entry[];
  #committed: number;
  #applied: number;
  /** Index of the first entry that has not been submitted for writing. */
  #submitFrom: number;
  /** The last entry that is durable on this node. */
  #stable: number;

  /** The given entries must already be durable. */
  constructor(
    base: LogLocation,
    options: { entries: readonly Entry[]; committed: number; applied: number },
  ) {
    this.#baseIndex = base.index;
    this.#baseTerm = base.term;
    this.#entries = [...options.entries];
    this.#committed = options.committed;
    this.#applied = options.applied;
    this.#stable = this.lastIndex;
    this.#submitFrom = this.lastIndex + 1;
    let index = base.index;
    let term = base.term;
    for (const entry of this.#entries) {
      assert(entry.index === ++index, `entry ${entry.index} has index ${index}`);
      assert(entry.term >= term, `terms never decrease, at entry ${index}`);
      term = entry.term;
    }
    assert(options.applied >= base.index, "the snapshot covers all compacted entries");
    assert(options.committed >= options.applied, "only committed entries are applied");
    assert(options.committed <= this.lastIndex, "committed entries are in the log");
  }

  get baseIndex(): number {
    return this.#baseIndex;
  }
  get lastIndex(): number {
    return this.#baseIndex + this.#entries.length;
  }
  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#baseTerm;
  }
  get committed(): number {
    return this.#committed;
  }
  get applied(): number {
    return this.#applied;
  }
  get stable(): number {
    return this.#stable;
  }

  /** Returns the term at `index`, or `undefined` before the base and after the last entry. */
  termAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.#entries[index - this.#baseIndex - 1]?.term;
  }

  entryAt(index: number): Entry | undefined {
    return this.#entries[index - this.#baseIndex - 1];
  }

  /**
   * Whether a log that ends at this location is at least as up to date as this log (paper §5.4.1).
   */
  isUpToDate(location: LogLocation): boolean {
    return location.term > this.lastTerm ||
      (location.term === this.lastTerm && location.index >= this.lastIndex);
  }

  /** Appends entries, which must follow the last one. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      assert(entry.index === this.lastIndex + 1, `entry ${entry.index} follows ${this.lastIndex}`);
      assert(entry.term >= this.lastTerm, `terms never decrease, at entry ${entry.index}`);
      this.#entries.push(entry);
    }
  }

  /** Removes all entries from `index` on, which conflict with the leader's log (paper §5.3). */
  truncateFrom(index: number): void {
    assert(index > this.#committed, `entry ${index} is not committed, so it may be truncated`);
    this.#entries.length = index - this.#baseIndex - 1;
    this.#stable = Math.min(this.#stable, index - 1);
    this.#submitFrom = Math.min(this.#submitFrom, index);
  }

  /**
   * Returns entries starting at `index`, up to `maxBytes`. The first entry is returned regardless
   * of its size.
   */
  slice(index: number, maxBytes: number): Entry[] {
    const start = index - this.#baseIndex - 1;
    assert(start >= 0, `entry ${index} has not been compacted`);
    let end = start;
    let bytes = 0;
    while (end < this.#entries.length) {
      bytes += entryBytes(this.#entries[end]!);
      if (bytes > maxBytes && end > start) break;
      end++;
    }
    return this.#entries.slice(start, end);
  }

  /** Returns the entries that have not been submitted for writing, and marks them as submitted. */
  takeUnsubmitted(): Entry[] {
    const start = this.#submitFrom - this.#baseIndex - 1;
    if (start >= this.#entries.length) return [];
    this.#submitFrom = this.lastIndex + 1;
    return this.#entries.slice(start);
  }

  /**
   * Returns up to `maxEntries` committed entries that are not yet applied, and marks them as
   * applied.
   */
  takeCommitted(maxEntries: number): Entry[] {
    if (this.#applied === this.#committed) return [];
    const start = this.#applied - this.#baseIndex;
    const end = Math.min(start + maxEntries, this.#committed - this.#baseIndex);
    this.#applied = this.#baseIndex + end;
    return this.#entries.slice(start, end);
  }

  /** Advances the commit index. Returns whether it increased. */
  commitTo(index: number): boolean {
    assert(
      index <= this.lastIndex,
      `committed entry ${index} is in the log, which ends at ${this.lastIndex}`,
    );
    if (index <= this.#committed) return false;
    this.#committed = index;
    return true;
  }

  /** Marks all entries up to this location as durable, if the log still contains it. */
  stableTo(location: LogLocation): void {
    if (this.termAt(location.index) === location.term) {
      this.#stable = Math.max(this.#stable, location.index);
    }
  }

  /**
   * Returns the last entry at or before `index` whose term is at most `term`. After a rejected
   * append, the logs can match only there or earlier, so one step skips all conflicting entries of
   * a term (paper §5.3). The follower uses this to compute its hint, and the leader to locate the
   * hint in its own log.
   */
  findConflictByTerm(index: number, term: number): LogLocation {
    let at = Math.min(index, this.lastIndex);
    while (at > this.#baseIndex && this.termAt(at)! > term) at--;
    return { index: at, term: this.termAt(at) ?? 0 };
  }

  /**
   * The index up to which to compact after a snapshot at `index`. Later entries are retained for
   * slow followers.
   */
  retentionIndex(index: number, keep: { entries: number; bytes: number }): number {
    let at = index;
    let bytes = 0;
    while (at > this.#baseIndex && index - at < keep.entries) {
      bytes += entryBytes(this.entryAt(at)!);
      if (bytes > keep.bytes) break;
      at--;
    }
    return at;
  }

  /** Removes the entries up to `index`, which a snapshot covers. */
  compactTo(index: number): void {
    if (index <= this.#baseIndex) return;
    assert(index <= this.#applied, "only applied entries are compacted");
    assert(index < this.#submitFrom, "compacted entries have been submitted for writing");
    this.#baseTerm = this.termAt(index)!;
    this.#entries.splice(0, index - this.#baseIndex);
    this.#baseIndex = index;
  }

  /** Replaces the entire log with a snapshot (paper §7). */
  reset(location: LogLocation): void {
    this.#baseIndex = location.index;
    this.#baseTerm = location.term;
    this.#entries = [];
    this.#applied = location.index;
    this.#committed = this.#applied;
    this.#submitFrom = location.index + 1;
    // No entry counts as durable until the snapshot has been written to disk.
    this.#stable = 0;
  }
}

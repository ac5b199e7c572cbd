/**
 * Decides when to take a snapshot: when enough entries or bytes have been logged since the last
 * one. The log must also have grown by at least the size of the last snapshot. Writing snapshots
 * then costs about as much as writing the entries (thesis §5.1.3).
 *
 * @module
 */

import type { Entry } from "./entry.ts";
import { entryBytes } from "./raft_log.ts";

/** Counts the entries and bytes applied since the last snapshot. */
export class SnapshotPolicy {
  #entries = 0;
  #bytes = 0;

  constructor(private readonly max: { entries: number; bytes: number }) {}

  onApplied(entry: Entry): void {
    this.#entries++;
    this.#bytes += entryBytes(entry);
  }

  /** Resets the counters after a snapshot was taken or installed. */
  restart(): void {
    this.#entries = 0;
    this.#bytes = 0;
  }

  isDue(lastSnapshotBytes: number): boolean {
    return (this.#entries >= this.max.entries || this.#bytes >= this.max.bytes) &&
      this.#bytes >= lastSnapshotBytes;
  }
}

/**
 * A simple model of a Raft node's disk. The simulation uses it as its disk, and durable_log.ts is
 * tested against it.
 *
 * @module
 */

import { EMPTY_STATE } from "../../../raft/core.ts";
import type { RestoredState } from "../../../raft/core_state.ts";
import type { Persist } from "../../../raft/messages.ts";

/** Returns the state after one more write. */
export function applyPersist(state: RestoredState, persist: Persist): RestoredState {
  let { snapshot, entries } = state;
  if (persist.snapshot !== null) {
    snapshot = persist.snapshot.snapshot;
    const { index } = snapshot;
    entries = persist.snapshot.installed ? [] : entries.filter((entry) => entry.index > index);
  }
  const first = persist.entries[0]?.index;
  if (first !== undefined) {
    entries = [...entries.filter((entry) => entry.index < first), ...persist.entries];
    const base = snapshot?.index ?? 0;
    if (first <= base) entries = entries.filter((entry) => entry.index > base);
  }
  return { hardState: persist.hardState ?? state.hardState, snapshot, entries };
}

/**
 * One node's disk. Writes become durable in order, and a crash loses the last ones that are not
 * durable.
 */
export class ModelDisk {
  durable: RestoredState;
  /** Writes that are not durable yet. */
  pending: Persist[] = [];

  constructor(initial: RestoredState = EMPTY_STATE) {
    this.durable = initial;
  }

  write(persist: Persist): void {
    this.pending.push(persist);
  }

  /** Makes the oldest write durable. */
  complete(): Persist {
    const persist = this.pending.shift()!;
    this.durable = applyPersist(this.durable, persist);
    return persist;
  }

  /** Simulates a power loss. The first `kept` pending writes have reached the disk. */
  crash(kept: number): void {
    for (let i = 0; i < kept; i++) this.complete();
    this.pending = [];
  }

  /**
   * The term of the entry at `index`, `undefined` if there is none, or `null` if only the snapshot
   * covers it.
   */
  termAt(index: number): number | null | undefined {
    const { snapshot, entries } = this.durable;
    if (snapshot !== null && index < snapshot.index) return null;
    if (snapshot !== null && index === snapshot.index) return snapshot.term;
    const first = entries[0]?.index;
    return first === undefined ? undefined : entries[index - first]?.term;
  }
}

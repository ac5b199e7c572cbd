/**
 * The metadata that moments need: a snapshot, and the committed commands since then.
 *
 * @module
 */

import { UnavailableError } from "../../common/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { checksumIn, encodeSnapshotObject } from "./restore_point.ts";
import type { IndexedCommand } from "./restore_point_types.ts";

/** Moments repeat at least so many bytes of commands before a new snapshot is worth its request. */
const REPEATED_BYTES_MIN = 64 * 1024;
/** While no moment is written, at most so many bytes of commands are collected. */
const COMMAND_BYTES_MAX = 16 * 1024 * 1024;

/** See {@link MetadataLog}. */
export interface Snapshot {
  readonly index: number;
  /** The bytes of its object; `null`: the bucket has it. */
  object: Uint8Array | null;
  /** The checksum at the end of its object. */
  readonly checksum: string;
  /** The bucket's time of the last round that has made it, or written a moment with it. */
  usedMs: number;
  /** How many more bytes of commands the moments may repeat. */
  budgetBytes: number;
}

/** One per planner. */
export class MetadataLog {
  /** Ends the collection. */
  readonly close: () => void;
  readonly #context: BackupContext;
  #snapshot: Snapshot | null = null;
  /** Those that follow the snapshot, or the one that is being encoded. `null`: some are missing. */
  #commands: { readonly list: IndexedCommand[]; bytes: number } | null = null;

  constructor(context: BackupContext) {
    this.#context = context;
    this.close = context.machine.follow((applied) => {
      const commands = this.#commands;
      if (commands === null) return;
      commands.bytes += applied?.bytes.length ?? Infinity;
      if (commands.bytes > COMMAND_BYTES_MAX) this.#snapshot = this.#commands = null;
      else commands.list.push({ index: applied!.index, bytes: applied!.bytes.slice() });
    });
  }

  /** Returns the snapshot for a round that began at this time of the bucket. It is not newer than the present state. */
  async begin(startMs: number): Promise<Snapshot> {
    const { clock, machine, cycleMsMax } = this.#context;
    const known = this.#snapshot;
    // ⛔ The sweep deletes a snapshot with the last moment that names it.
    if (known && known.budgetBytes > 0 && startMs - known.usedMs <= cycleMsMax) return known;
    const commands = this.#commands = { list: [], bytes: 0 }, { index } = machine;
    this.#snapshot = null;
    const encoded = await clock.turns.run(machine.encodeInSteps());
    const object = encodeSnapshotObject(encoded);
    const budgetBytes = Math.max(object.length, REPEATED_BYTES_MIN);
    const checksum = checksumIn(object);
    const snapshot = { index, object, usedMs: startMs, checksum, budgetBytes };
    if (commands === this.#commands) this.#snapshot = snapshot;
    return snapshot;
  }

  /** Returns the commands from the snapshot up to the present state. @throws {UnavailableError} if some are missing. */
  commandsSince(snapshot: Snapshot): IndexedCommand[] {
    if (snapshot !== this.#snapshot) throw new UnavailableError("metadata has changed too much");
    snapshot.budgetBytes -= this.#commands!.bytes;
    return [...this.#commands!.list];
  }

  /** The next round makes a new snapshot. */
  renew(): void {
    if (this.#snapshot !== null) this.#snapshot.budgetBytes = 0;
  }
}

/**
 * Collects the metadata for restore points: a snapshot, and the commands committed since.
 *
 * @module
 */

import { UnavailableError } from "../../common/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { checksumIn, encodeSnapshotObject } from "./restore_point.ts";
import type { IndexedCommand } from "./restore_point_types.ts";

/** Minimum total bytes of commands that restore points repeat before a new snapshot is uploaded. */
const REPEATED_BYTES_MIN = 64 * 1024;
/** Maximum bytes of commands buffered since the snapshot. */
const COMMAND_BYTES_MAX = 16 * 1024 * 1024;

/** A metadata snapshot that restore points reference. */
export interface Snapshot {
  readonly index: number;
  /** The encoded object, or `null` once it has been uploaded. */
  object: Uint8Array | null;
  /** The checksum at the end of its object. */
  readonly checksum: string;
  /** Bucket time of the last cycle that created the snapshot or wrote a restore point with it. */
  usedMs: number;
  /** Remaining bytes of commands that restore points may repeat before the snapshot is replaced. */
  budgetBytes: number;
}

/** Owns one planner's current snapshot, and buffers the commands applied after it. */
export class MetadataLog {
  /** Stops collecting commands. */
  readonly close: () => void;
  readonly #context: BackupContext;
  #snapshot: Snapshot | null = null;
  /**
   * Commands after the current snapshot, or after the one being encoded. `null` if some are
   * missing.
   */
  #commands: { readonly list: IndexedCommand[]; bytes: number } | null = null;

  constructor(context: BackupContext) {
    this.#context = context;
    this.close = context.machine.follow((applied) => {
      const commands = this.#commands;
      if (commands === null) return;
      commands.bytes += applied?.bytes.length ?? Infinity;
      if (commands.bytes > COMMAND_BYTES_MAX) {
        this.#snapshot = null;
        this.#commands = null;
      } else commands.list.push({ index: applied!.index, bytes: applied!.bytes.slice() });
    });
  }

  /**
   * Returns the metadata snapshot that the restore point of a backup cycle will reference: the
   * previous one if it can be reused, or else a new one. `startMs` is the start of the cycle by the
   * bucket's clock.
   */
  async begin(startMs: number): Promise<Snapshot> {
    const { clock, machine, cycleMsMax } = this.#context;
    const current = this.#snapshot;
    // ⛔ Reuse the snapshot only if a restore point has referenced it recently. Otherwise it may be
    // gone, because the bucket's garbage collection deletes a snapshot together with the last
    // restore point that references it.
    if (current && current.budgetBytes > 0 && startMs - current.usedMs <= cycleMsMax) {
      return current;
    }
    const commands = { list: [], bytes: 0 };
    this.#commands = commands;
    const { index } = machine;
    this.#snapshot = null;
    const encoded = await clock.scheduler.run(machine.encodeInSteps());
    const object = encodeSnapshotObject(encoded);
    const budgetBytes = Math.max(object.length, REPEATED_BYTES_MIN);
    const checksum = checksumIn(object);
    const snapshot = { index, object, usedMs: startMs, checksum, budgetBytes };
    if (commands === this.#commands) this.#snapshot = snapshot;
    return snapshot;
  }

  /**
   * Returns the commands from the snapshot to the current state.
   * @throws {UnavailableError} if some are missing.
   */
  commandsSince(snapshot: Snapshot): IndexedCommand[] {
    if (snapshot !== this.#snapshot) {
      throw new UnavailableError("too many metadata changes during the backup cycle");
    }
    snapshot.budgetBytes -= this.#commands!.bytes;
    return [...this.#commands!.list];
  }

  /** Makes the next cycle create a new snapshot. */
  renew(): void {
    if (this.#snapshot !== null) this.#snapshot.budgetBytes = 0;
  }
}

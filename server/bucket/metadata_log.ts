/**
 * The metadata that moments need: a snapshot, and the committed commands since then.
 *
 * @module
 */

import { UnavailableError } from "../common/mod.ts";
import { encodeSnapshot, encodeSnapshotInSteps } from "../metadata/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { checksumIn, encodeSnapshotObject, type IndexedCommand } from "./moment.ts";

/** Moments repeat at least so many bytes of commands before a new snapshot is worth its request. */
const REPEATED_BYTES_MIN = 64 * 1024;
/** While no moment is written, at most so many bytes of commands are collected. */
const COMMAND_BYTES_MAX = 16 * 1024 * 1024;
/** So often a snapshot is begun in short turns. If a command comes between them each time, it is made in one. */
const ATTEMPTS_IN_TURNS = 4;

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
  readonly commands: IndexedCommand[];
  commandBytes: number;
}

/** One per planner. */
export class MetadataLog {
  /** Ends the collection. */
  readonly close: () => void;
  readonly #context: BackupContext;
  #snapshot: Snapshot | null = null;

  constructor(context: BackupContext) {
    this.#context = context;
    this.close = context.machine.follow((applied) => {
      const snapshot = this.#snapshot;
      if (snapshot === null) return;
      snapshot.commandBytes += applied?.bytes.length ?? Infinity;
      if (snapshot.commandBytes > COMMAND_BYTES_MAX) this.#snapshot = null;
      else snapshot.commands.push({ index: applied!.index, bytes: applied!.bytes.slice() });
    });
  }

  /** Returns the snapshot for a round that began at this time of the bucket. It is not newer than the present state. */
  async begin(startMs: number): Promise<Snapshot> {
    const { clock, machine, metadata, roundMsMax } = this.#context;
    const known = this.#snapshot;
    // ⛔ The sweep deletes a snapshot with the last moment that names it.
    if (known && known.budgetBytes > 0 && startMs - known.usedMs <= roundMsMax) return known;
    for (let attempt = 0; attempt < ATTEMPTS_IN_TURNS; attempt++) {
      const { index } = machine, steps = encodeSnapshotInSteps(metadata.state);
      // ⛔ Otherwise it would have parts of two states, and a restore would apply a command twice, or never.
      for (; machine.index === index; await clock.turns.next("background")) {
        const { done, value } = steps.next();
        if (done) return this.#keep(value, startMs);
      }
    }
    return this.#keep(encodeSnapshot(metadata.state), startMs);
  }

  /** `encoded` is the present state. */
  #keep(encoded: Uint8Array, startMs: number): Snapshot {
    const { machine } = this.#context, object = encodeSnapshotObject(encoded);
    return this.#snapshot = {
      ...{ index: machine.index, object, usedMs: startMs, commands: [], commandBytes: 0 },
      checksum: checksumIn(object),
      budgetBytes: Math.max(object.length, REPEATED_BYTES_MIN),
    };
  }

  /** Returns the commands from the snapshot up to the present state. @throws {UnavailableError} if some are missing. */
  commandsSince(snapshot: Snapshot): IndexedCommand[] {
    if (snapshot !== this.#snapshot) throw new UnavailableError("metadata has changed too much");
    snapshot.budgetBytes -= snapshot.commandBytes;
    return [...snapshot.commands];
  }

  /** The next round makes a new snapshot. */
  renew(): void {
    if (this.#snapshot !== null) this.#snapshot.budgetBytes = 0;
  }
}

/**
 * Reads what a consumer will ask for next, while it works on its last answer.
 *
 * A consumer that is behind has one request on its way, and waits for it: with Java's, the node's read was a third of the
 * time. Only committed entries are read, so they are still right when they are asked for.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { PlacedEntries } from "./messages.ts";

/** Reads that wait for their consumers. Each holds a buffer of more than 1 MiB. */
const READS_MAX = 8;
/** After so long, nobody is expected to come for a read, milliseconds. */
const KEPT_MS = 1000;

/** Committed entries of a log: at least one record, otherwise within the limits. */
export interface LogRead {
  readonly log: Log;
  readonly offset: number;
  readonly count: number;
  readonly maxBytes: number;
}

interface NextRead extends LogRead {
  readonly startMs: number;
  /** `null`: it has failed. Its consumer reads again, and learns why. */
  readonly entries: Promise<PlacedEntries | null>;
}

/** One per node. */
export class NextReads {
  readonly #clock: Pick<Clock, "nowMs">;
  /** The oldest first. */
  readonly #reads: NextRead[] = [];

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** Begins a read, unless so many wait that it would take another consumer's. */
  maybeBegin(wanted: LogRead, read: (wanted: LogRead) => Promise<PlacedEntries>): void {
    const reads = this.#reads, startMs = this.#clock.nowMs();
    while (reads.length > 0 && startMs - reads[0]!.startMs > KEPT_MS) {
      reads.shift()!.entries.then((entries) => entries?.release?.());
    }
    if (reads.length === READS_MAX) return;
    reads.push({ ...wanted, startMs, entries: read(wanted).catch(() => null) });
  }

  /** Takes a read that was begun. `undefined`, or `null` later: there is none that fits. */
  take({ count, log, maxBytes, offset }: LogRead): Promise<PlacedEntries | null> | undefined {
    const index = this.#reads.findIndex((read) =>
      read.log === log && read.offset === offset && read.maxBytes === maxBytes
    );
    if (index < 0) return undefined;
    return this.#reads.splice(index, 1)[0]!.entries.then((entries) => {
      if (entries === null) return null;
      // ⛔ This reader may be allowed less: the one before it may have seen open transactions.
      const isAllowed = entries.firstOffset + entries.count <= offset + count;
      // Entries that were on their way to the disk may be there by now.
      if (isAllowed && entries.count > 0) return entries;
      entries.release?.();
      return null;
    });
  }
}

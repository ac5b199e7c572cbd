/**
 * Knows whether this node's disk has room. A node without room tells the others that it takes no new segments, since
 * their first append would fail. It tries by itself when there is room again: the others may send it nothing that
 * would show it.
 *
 * @module
 */

import {
  batchOf,
  DiskFullError,
  type LogStore,
  RECORD_HEADER_BYTES,
} from "../../../storage/mod.ts";
import { type Clock, type Logger, sleep } from "../../../world/mod.ts";

/** The log of a trial. It is deleted after a successful one. */
const TRIAL_LOG = "trial";
/** A trial needs at least an extent of its own. A smaller one may still fit into an existing extent. */
const TRIAL_BYTES_MIN = 64 * 1024;
/** How long to wait between two trials, milliseconds. */
const TRIAL_EVERY_MS = 500;

/** What it is made from. */
export interface DiskSpaceParts {
  store: LogStore;
  clock: Clock;
  /** Tells the other nodes. "Disk full" is repeated, since a node may have been started since. */
  availability: { announceDiskFull(): void; announceDiskFree(): void };
  logger: Logger;
}

/** One per node. */
export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  #isFull = false;
  /** Length of the largest append that found no room here. */
  #rejectedBytes = 0;
  /** Length of the smallest append that found no room, here or on a majority, since one of that length succeeded. */
  #tooLongBytes = Infinity;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
  }

  /** Whether an append has found no room here, and no trial has since. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Whether an append may fit: none of this length or less has failed. */
  mayFit(lengthBytes: number): boolean {
    return lengthBytes < this.#tooLongBytes;
  }

  /** An append of this length is committed. */
  taken(lengthBytes: number): void {
    if (lengthBytes >= this.#tooLongBytes) this.#tooLongBytes = Infinity;
  }

  /** An append of this length found no room on a majority of the nodes. */
  rejectedByReplicas(lengthBytes: number): void {
    this.#tooLongBytes = Math.min(this.#tooLongBytes, lengthBytes);
  }

  /** An append of this length found no room here. Resolves when there is room again. */
  async refused(lengthBytes: number): Promise<void> {
    const { clock, availability, logger } = this.#parts;
    this.rejectedByReplicas(lengthBytes);
    this.#rejectedBytes = Math.max(this.#rejectedBytes, lengthBytes);
    if (this.#isFull) return;
    this.#isFull = true;
    logger.log("warn", "the disk is full: this node takes no new segments until there is room", {
      rejectedBytes: lengthBytes,
    });
    do {
      availability.announceDiskFull();
      await sleep(clock, TRIAL_EVERY_MS);
    } while (!await this.#hasCapacityFor(this.#rejectedBytes));
    this.#isFull = false;
    this.#rejectedBytes = 0;
    logger.log("info", "there is room on disk again: this node takes new segments");
    availability.announceDiskFree();
  }

  /** Returns true also if the store takes nothing for another reason, for example because it is closed. */
  async #hasCapacityFor(lengthBytes: number): Promise<boolean> {
    const { store } = this.#parts;
    try {
      const log = store.get(TRIAL_LOG) ?? store.create(TRIAL_LOG, { durability: "each" });
      await log.append(
        batchOf(new Uint8Array(Math.max(TRIAL_BYTES_MIN, lengthBytes) - RECORD_HEADER_BYTES)),
      );
      await store.delete(TRIAL_LOG);
      return true;
    } catch (error) {
      return !(error instanceof DiskFullError);
    }
  }
}

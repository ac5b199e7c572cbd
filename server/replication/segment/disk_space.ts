/**
 * Tracks whether the local disk is full. A node with a full disk announces that it accepts no new
 * segments, since their first append would fail. It then detects free space with probe writes,
 * because it may receive no more appends.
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

/** The log for probe writes. It is deleted after a successful probe. */
const PROBE_LOG = "trial";
/**
 * Minimum size of a probe write. It must allocate new disk space; a smaller write may fit into
 * allocated space.
 */
const PROBE_BYTES_MIN = 64 * 1024;
/** Interval between probe writes, in milliseconds. */
const PROBE_INTERVAL_MS = 500;

/** Dependencies of {@link DiskSpace}. */
export interface DiskSpaceDeps {
  store: LogStore;
  clock: Clock;
  /**
   * Notifies the other nodes. A full disk is announced repeatedly, since a node may have started in
   * the meantime.
   */
  availability: { announceDiskFull(): void; announceDiskFree(): void };
  logger: Logger;
}

/**
 * Owns the node's disk-full state. Segment writers and replicas report the outcome of their appends
 * to it.
 */
export class DiskSpace {
  readonly #deps: DiskSpaceDeps;
  #isFull = false;
  /** Size of the largest append that the local disk has rejected. */
  #rejectedBytes = 0;
  /**
   * Size of the smallest append that was rejected because the local disk or the replicas' disks
   * were full. It is reset to Infinity when an append of at least that size is committed.
   */
  #tooLargeBytes = Infinity;

  constructor(deps: DiskSpaceDeps) {
    this.#deps = deps;
  }

  /** Whether the local disk has rejected an append, and no probe has succeeded since. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Whether an append may fit, because no append of this size or smaller has failed. */
  mayFit(lengthBytes: number): boolean {
    return lengthBytes < this.#tooLargeBytes;
  }

  /** Records that an append of this size was committed. */
  committed(lengthBytes: number): void {
    if (lengthBytes >= this.#tooLargeBytes) this.#tooLargeBytes = Infinity;
  }

  /** Records that a majority of nodes had no space for an append of this size. */
  rejectedByReplicas(lengthBytes: number): void {
    this.#tooLargeBytes = Math.min(this.#tooLargeBytes, lengthBytes);
  }

  /**
   * Records that the local disk had no space for an append. The first call probes until space is
   * free again.
   */
  async rejectedLocally(lengthBytes: number): Promise<void> {
    const { clock, availability, logger } = this.#deps;
    this.rejectedByReplicas(lengthBytes);
    this.#rejectedBytes = Math.max(this.#rejectedBytes, lengthBytes);
    if (this.#isFull) return;
    this.#isFull = true;
    logger.log("warn", "the disk is full; accepting no new segments until space is freed", {
      rejectedBytes: lengthBytes,
    });
    do {
      availability.announceDiskFull();
      await sleep(clock, PROBE_INTERVAL_MS);
    } while (!await this.#hasCapacityFor(this.#rejectedBytes));
    this.#isFull = false;
    this.#rejectedBytes = 0;
    logger.log("info", "the disk has free space again; accepting new segments");
    availability.announceDiskFree();
  }

  /**
   * Runs a probe write. Also returns true if it fails for another reason, such as a closed log
   * store.
   */
  async #hasCapacityFor(lengthBytes: number): Promise<boolean> {
    const { store } = this.#deps;
    try {
      const log = store.get(PROBE_LOG) ?? store.create(PROBE_LOG, { durability: "each" });
      await log.append(
        batchOf(new Uint8Array(Math.max(PROBE_BYTES_MIN, lengthBytes) - RECORD_HEADER_BYTES)),
      );
      await store.delete(PROBE_LOG);
      return true;
    } catch (error) {
      return !(error instanceof DiskFullError);
    }
  }
}

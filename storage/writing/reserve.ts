/**
 * A file that holds back disk space. When the disk is full, the file is deleted, so that there is room to
 * delete, to trim, and to write what a node needs to go on.
 *
 * A new journal epoch copies all journaled records (journal.ts). So the file is large enough for these, too.
 *
 * A start writes a checkpoint beside the two old ones, and Raft may write a snapshot before it takes a deletion. Both grow
 * with the cluster. ⛔ So the file grows with the checkpoint and the vital logs, before the disk is full.
 *
 * A part of it is for urgent logs. When they find no room, the file shrinks by this part, once. However much
 * they need, the rest stays for vital logs.
 *
 * While the file is missing, or smaller than it should be, appends to all other logs are refused, unless
 * the data files have as much free space. This includes the urgent part: what is appended without it could
 * need a recovery that finds no room. A refused append makes the store try to hold the space again.
 *
 * @module
 */

import type { StoreParts } from "./store_parts.ts";
import { isNoSpace } from "./extent_placer.ts";
import { RESERVE_FILE } from "../layout/mod.ts";
import { DiskFullError, hasMessages, type RecordBatch } from "../common/mod.ts";

/** Time between two attempts to hold the space again, in milliseconds. */
const RETRY_MS = 500;

/** Bounds of the space for journaled records. The value is `min` times a power of two. */
const AHEAD_BYTES = { min: 4 * 1024 * 1024, max: 256 * 1024 * 1024 };

/** The space for a checkpoint and a snapshot is this many times their present size. */
const START_BYTES_FACTOR = 1.25;

/** How much space is held back, and for which logs. */
export interface ReserveOptions {
  /** Size of the file without the parts that grow. A multiple of 4 KiB. Half of it is for a checkpoint and a snapshot. */
  bytes: number;
  /** Bounds of the space for journaled records. Default: {@link AHEAD_BYTES}. */
  aheadBytes?: { min: number; max: number };
  /** Whether a log is vital, or its control records are: those may use all of the space. */
  mayUseReserve: (logName: string, isControl: boolean) => boolean;
  /** Names of logs that may use additional `bytes` for a while. */
  urgent?: { bytes: number; logs: ReadonlySet<string> };
}

/** All of the reserve, or its urgent part. */
type ReserveShare = "vital" | "urgent";

/** The reserve of one store. */
export class Reserve {
  readonly #world: Pick<StoreParts, "clock" | "disk" | "files" | "logger">;
  readonly #options: ReserveOptions | null;
  /** Size of the file; 0 while it does not exist. */
  #heldBytes = 0;
  #journaledOnlyBytes = 0;
  #checkpointBytes = 0;
  /** The logs that may use all of the space. Raft's has its last snapshot and all changes since: the next one's bound. */
  readonly criticalLogs: Set<{ readonly payloadBytes: number }> = new Set();
  /** There was no room to make the file as large as it should be. */
  #isShort = false;
  /** Why the file could not be made, if not for lack of space. */
  #reason: string | null = null;
  #isFullLogged = false;
  #work: Promise<void> | null = null;
  #nextTryMs = -Infinity;

  /** Without options nothing is held back, and nothing is refused. */
  constructor(
    world: Pick<StoreParts, "clock" | "disk" | "files" | "logger">,
    options: ReserveOptions | null,
  ) {
    this.#world = world;
    this.#options = options;
  }

  /** Finds the file, or creates it if there is room. `checkpointBytes`: the size of the one that the store has found. */
  async begin(checkpointBytes: number): Promise<void> {
    if (this.#options === null) return;
    this.#checkpointBytes ||= checkpointBytes;
    this.#heldBytes = this.#world.files.otherFiles.get(RESERVE_FILE) ?? 0;
    if (this.#heldBytes < this.#wantedBytes()) await this.#hold();
  }

  /**
   * Call it before a checkpoint of that size is written. If the file can't grow for it, appends are refused from then on.
   * Returns a promise only if there is work, and never rejects.
   */
  growForCheckpoint(lengthBytes: number): Promise<void> | undefined {
    this.#checkpointBytes = lengthBytes;
    if (this.#heldBytes === 0 || this.#wantedBytes() <= this.#heldBytes) return undefined;
    // The pause between attempts applies only after a failure.
    if (!this.#isShort && this.#reason === null) this.#nextTryMs = -Infinity;
    this.#maybeHold();
    return this.#work ?? undefined;
  }

  /**
   * ⛔ Call it before work that takes space and can wait. Otherwise that work takes a freed reserve, and no checkpoint fits.
   *
   * @throws {DiskFullError} if the file is missing or short, and can't be restored now.
   */
  async mustBeHeld(): Promise<void> {
    if (this.#isHeld) return;
    this.#maybeHold();
    await this.#work;
    if (this.#isHeld) return;
    throw new DiskFullError("There is no room on disk besides the reserve. Make room first.");
  }

  get #isHeld(): boolean {
    return this.#options === null || (this.#heldBytes > 0 && !this.#isShort);
  }

  /** Says how many bytes of records are only in the journal now. */
  setJournaledBytes(journaledOnlyBytes: number): void {
    this.#journaledOnlyBytes = journaledOnlyBytes;
    if (this.#heldBytes > 0 && this.#wantedBytes() > this.#heldBytes) this.#maybeHold();
  }

  #wantedBytes(): number {
    return this.#criticalBytes() + (this.#options?.urgent?.bytes ?? 0);
  }

  /** Grows in advance: when the disk is full, it is too late. */
  #criticalBytes(): number {
    if (this.#options === null) return 0;
    const { min, max } = this.#options.aheadBytes ?? AHEAD_BYTES;
    let aheadBytes = min;
    while (aheadBytes < 2 * this.#journaledOnlyBytes && aheadBytes < max) aheadBytes *= 2;
    return this.#options.bytes + aheadBytes + this.#startBytes();
  }

  /** The space for a checkpoint and a snapshot, as far as `bytes` doesn't cover it. It grows in steps. */
  #startBytes(): number {
    const { aheadBytes: { min: stepBytes } = AHEAD_BYTES, bytes } = this.#options!;
    let written = this.#checkpointBytes;
    for (const log of this.criticalLogs) written += log.payloadBytes;
    const uncovered = START_BYTES_FACTOR * written - bytes / 2;
    return uncovered <= 0 ? 0 : Math.ceil(uncovered / stepBytes) * stepBytes;
  }

  /** The error for a batch that must leave the remaining space to others; `null` if it may be appended. */
  refusal(logName: string, batch: RecordBatch): Error | null {
    if (this.#options === null || this.#isHeld) return null;
    // Control records are small, and consumers must be able to go on: a read moves the shared cursor, and readers wait
    // for the marker of a transaction.
    if (!hasMessages(batch) || this.shareOf(logName, false) !== null) return null;
    const { bytes, urgent } = this.#options;
    // Short gaps don't count. A large store always has enough of them, and large appends would take the freed reserve.
    const neededBytes = bytes + (urgent?.bytes ?? 0) + this.#startBytes();
    if (this.#world.files.hasCapacityFor(neededBytes)) return null;
    this.#maybeHold();
    if (this.#reason !== null) {
      return new DiskFullError(
        `No room can be held back on disk (${this.#reason}). Nothing was appended; fix that and try again.`,
      );
    }
    this.#logFull();
    return new DiskFullError(
      "There is no room on disk. Nothing was appended; make room and try again.",
    );
  }

  /** Waits for `work`. If it finds no room, frees its share of the reserve, so that a retry works. */
  async watch<T>(share: ReserveShare, work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (error) {
      if (error instanceof DiskFullError) {
        if (share === "vital") await this.#giveUp();
        else await this.#lendToUrgent();
      }
      throw error;
    }
  }

  /** Whether any log is urgent now. */
  get hasUrgent(): boolean {
    return (this.#options?.urgent?.logs.size ?? 0) > 0;
  }

  /** What an append may use of the reserve; `null`: nothing. */
  shareOf(logName: string, isControl: boolean): ReserveShare | null {
    if (this.#options?.mayUseReserve(logName, isControl)) return "vital";
    return this.#options?.urgent?.logs.has(logName) ? "urgent" : null;
  }

  /** Resolves when no background work is left. */
  async idle(): Promise<void> {
    await this.#work;
  }

  /** Logs one line until there is room again. */
  #logFull(): void {
    if (this.#isFullLogged) return;
    this.#isFullLogged = true;
    this.#world.logger.log("warn", "the disk is full: appends are refused until there is room");
  }

  #maybeHold(): void {
    if (this.#work !== null || this.#world.clock.nowMs() < this.#nextTryMs) return;
    if (this.#options?.urgent?.logs.size) return; // they need the free space now
    this.#nextTryMs = this.#world.clock.nowMs() + RETRY_MS;
    this.#work = this.#hold().finally(() => this.#work = null);
  }

  async #resize(bytes: number): Promise<void> {
    const file = await this.#world.disk.open(RESERVE_FILE, { create: true });
    try {
      await this.#world.disk.allocate(file, bytes);
    } finally {
      // A failed call may have truncated the file.
      this.#heldBytes = Math.min(this.#heldBytes, file.sizeBytes);
      await this.#world.disk.closeFile(file);
    }
    this.#heldBytes = bytes;
  }

  async #hold(): Promise<void> {
    try {
      await this.#resize(this.#wantedBytes()).catch(async (error) => {
        // If there is no room for the urgent part, hold at least the rest.
        const isUrgentLeft = this.#options?.urgent !== undefined && isNoSpace(error);
        if (isUrgentLeft && this.#heldBytes < this.#criticalBytes()) {
          await this.#resize(this.#criticalBytes());
        }
        throw error;
      });
      this.#isShort = false;
      this.#reason = null;
      if (this.#isFullLogged) this.#world.logger.log("info", "there is room on disk again");
      this.#isFullLogged = false;
    } catch (error) {
      if (this.#heldBytes === 0) await this.#world.disk.remove(RESERVE_FILE).catch(() => {});
      if (isNoSpace(error)) {
        this.#isShort = true;
        this.#reason = null;
        return;
      }
      // A file that exists keeps its size.
      this.#reason = (error as Error).message;
      this.#world.logger.log("warn", "no disk space can be reserved", { reason: this.#reason });
    }
  }

  /** Frees the part for urgent logs. */
  async #lendToUrgent(): Promise<void> {
    await this.#work;
    const criticalBytes = this.#criticalBytes();
    if (this.#heldBytes <= criticalBytes) return;
    this.#isShort = true;
    this.#nextTryMs = this.#world.clock.nowMs() + RETRY_MS;
    await this.#resize(criticalBytes).catch((error) =>
      this.#world.logger.log("warn", "the reserve could not be made smaller", {
        reason: error.message,
      })
    );
  }

  async #giveUp(): Promise<void> {
    await this.#work;
    if (this.#heldBytes === 0) return;
    const bytes = this.#heldBytes;
    this.#heldBytes = 0;
    this.#reason = null;
    this.#nextTryMs = this.#world.clock.nowMs() + RETRY_MS;
    try {
      await this.#world.disk.remove(RESERVE_FILE);
      this.#world.logger.log("warn", "the disk is full: the reserved space is used to go on", {
        bytes,
      });
    } catch (error) {
      this.#world.logger.log("warn", "the reserve could not be deleted", {
        reason: (error as Error).message,
      });
    }
  }
}

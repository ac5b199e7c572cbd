/**
 * Removes records from the ends of a log: a truncation cuts its tail, and a trim cuts its head.
 *
 * @module
 */

import { assert } from "../world/mod.ts";
import type { Eraser, GroupCommit, LogState, Reserve, StoreDeps } from "./writing/mod.ts";
import type { ByteRange, Extent, LogPoint } from "./layout/mod.ts";
import { DiskFullError } from "./common/mod.ts";
import type { ColdLogs } from "./cold/mod.ts";
import { checkRange, type LogReader } from "./reading/mod.ts";

/** Dependencies of a {@link LogCutter}. */
export interface LogCutterDeps extends Pick<StoreDeps, "mark" | "tails"> {
  readonly cold: ColdLogs;
  readonly commit: GroupCommit;
  readonly eraser: Eraser;
  readonly reader: LogReader;
  readonly reserve: Reserve;
  readonly isClosed: () => boolean;
  /** Throws if the log or the store is closed, or the store has failed. */
  readonly assertWritable: (log: LogState) => void;
}

/** Truncates and trims the logs of one store, and releases the extents that they lose. */
export class LogCutter {
  readonly #deps: LogCutterDeps;

  constructor(deps: LogCutterDeps) {
    this.#deps = deps;
  }

  truncateTail(log: LogState, position: number): Promise<void> {
    return this.#withExtents(log, () => this.#findAndTruncateTail(log, position));
  }

  trimHead(log: LogState, position: number): Promise<void> {
    const trim = this.#withExtents(log, () => this.#findAndTrimHead(log, position));
    return this.#deps.reserve.watchTrim(trim);
  }

  trimHeadLazily(log: LogState, position: number): Promise<void> {
    return this.#withExtents(log, () => {
      // ⛔ A power loss may keep the trim's record, and lose unsynced records before the new start.
      const syncedPosition = Math.min(position, log.extentsSyncedPosition);
      return this.#findAndTrimHead(log, syncedPosition, { isLazy: true });
    });
  }

  async #withExtents(log: LogState, change: () => Promise<void>): Promise<void> {
    this.#deps.assertWritable(log);
    await this.#deps.cold.withExtents(log, change);
  }

  async #findAndTruncateTail(log: LogState, position: number): Promise<void> {
    for (;;) {
      const { changes } = log;
      this.#deps.assertWritable(log);
      // The retained records must be durable first, because recovery does not scan before a
      // truncation point.
      await this.#deps.commit.sync();
      this.#deps.assertWritable(log);
      if (position === log.endPosition) return;
      checkRange(log, position);
      if (log.hasJournaled) {
        const end = log.writtenPosition;
        await this.#deps.commit.moveToExtents(log);
        this.requireInExtents(log, { position: end, changes });
        continue;
      }
      // Records that were copied to the extents during or after the sync above are not durable
      // there yet, so sync again.
      if (log.extentsSyncedPosition < position) continue;
      const truncation = await this.#deps.reader.pointAt(log, position);
      if (log.changes !== changes) continue;
      const lastExtent = log.extents[truncation.extentIndex];
      const lastControl = lastExtent === undefined || lastExtent.lastControl < 0
        ? -1
        : await this.#deps.reader.lastControlFrame(log, lastExtent, truncation.point.position);
      // Start over if the log has changed during the reads above. New appends must be written
      // before the truncation. ⛔ A concurrent truncation or trim may have freed the extents found
      // here, and this truncation would give them back to the log.
      const isUnchanged = !this.#deps.isClosed() && log.changes === changes && !log.isDirty &&
        log.endPosition === log.extentsWritten.position &&
        log.extents[truncation.extentIndex] === lastExtent && !log.isClosed;
      if (!isUnchanged) continue;
      return await this.#truncateLogTail(log, { ...truncation, lastControl });
    }
  }

  async #findAndTrimHead(log: LogState, position: number, { isLazy = false } = {}): Promise<void> {
    for (;;) {
      const { changes } = log;
      this.#deps.assertWritable(log);
      if (position <= log.start.position) return;
      if (position > log.writtenPosition) await this.#deps.commit.sync();
      checkRange(log, position);
      if (position > log.extentsWritten.position) {
        await this.#deps.commit.moveToExtents(log);
        this.requireInExtents(log, { position, changes });
        continue;
      }
      const { point, extentIndex } = await this.#deps.reader.pointAt(log, position);
      this.#deps.assertWritable(log);
      if (log.changes !== changes) continue;
      if (point.position <= log.start.position) return; // A concurrent trim finished first.
      // Check that the position is still in the extent that `pointAt` found, because a commit may
      // have changed the extents meanwhile. Skip the check at the log's written end. There,
      // `extentAt` may rightly return a later extent, which is allocated but not written yet.
      const isUnchanged = log.extentAt(position) === extentIndex ||
        position === log.extentsWritten.position || position === log.writtenPosition;
      if (isUnchanged) return await this.#trimHead(log, point, { isLazy });
      // A cycle is modifying the extents. Wait for it, or this loop would block the event loop.
      await this.#deps.commit.inFlightDone();
    }
  }

  async #truncateLogTail(
    log: LogState,
    truncation: { point: LogPoint; extentIndex: number; usedBytes: number; lastControl: number },
  ): Promise<void> {
    const { point, extentIndex, usedBytes, lastControl } = truncation;
    log.changes++;
    log.isSealed = false;
    this.#deps.cold.makeWarm(log);
    this.#deps.mark.preserve(log);
    this.#deps.eraser.recordTruncation(log);
    const { filling } = this.#deps.commit;
    // A truncation at the start of an extent removes the entire extent.
    const retainedCount = usedBytes === 0 ? extentIndex : extentIndex + 1;
    this.release(log, log.extents.splice(retainedCount));
    const { tail } = log;
    if (tail !== undefined) {
      const before = tail.range;
      if (usedBytes > 0) {
        tail.usedBytes = usedBytes;
        tail.laidOutBytes = usedBytes;
        tail.lastControl = lastControl;
        tail.laidOutControl = lastControl;
        tail.index?.truncate(point.position);
      }
      // Frames after the truncation point still have valid checksums. Shrink the extent so that no
      // scan accepts them.
      tail.sizeBytes = tail.usedBytes;
      tail.markTailStale();
      const start = tail.start + tail.range.length;
      const length = before.length - tail.range.length;
      if (length > 0) filling.releases.push({ file: tail.file, start, length });
    }
    assert(
      this.#deps.eraser.isTruncating(log),
      "the eraser spares frames that a crash would restore",
    );
    log.truncateAt(point);
    this.#deps.tails.drop(log);
    log.damaged = log.damaged.filter(({ first }) => first.position < point.position);
    filling.records.push({
      kind: "tailTruncated",
      logId: log.id,
      end: { ...point },
      extents: log.extents.length,
      sizeBytes: tail?.sizeBytes ?? 0,
      usedBytes: tail?.usedBytes ?? 0,
      lastControl: tail?.lastControl ?? -1,
    });
    await this.#deps.commit.sync();
  }

  async #trimHead(log: LogState, point: LogPoint, { isLazy }: { isLazy: boolean }): Promise<void> {
    const { filling } = this.#deps.commit;
    log.changes++;
    this.#deps.cold.makeWarm(log);
    this.#deps.mark.preserve(log);
    const trimsAll = point.position === log.extentsWritten.position &&
      log.laidOut.position === point.position;
    const trimCount = trimsAll && !log.isDirty ? log.extents.length : log.extentAt(point.position);
    const ranges = isLazy ? [] : filling.releases;
    this.release(log, log.extents.splice(0, trimCount), ranges);
    log.start = { ...point };
    log.damaged = log.damaged.filter(({ next }) => next.position > point.position);
    filling.records.push({
      kind: "headTrimmed",
      logId: log.id,
      start: { ...point },
      extents: trimCount,
    });
    await (isLazy ? this.#deps.commit.releaseLazily(ranges) : this.#deps.commit.sync());
  }

  /** Adds the ranges of extents that the log has lost to `releases`. */
  release(
    log: LogState,
    extents: Extent[],
    releases: ByteRange[] = this.#deps.commit.filling.releases,
  ): void {
    assert(log.cold === null, "CL4: a log is warm before it loses extents");
    assert(
      this.#deps.mark.mayLoseExtents(log),
      "a log's image is preserved before it loses extents",
    );
    this.#deps.eraser.recordDeletion();
    for (const extent of extents) {
      assert(!extent.isFreed, "a freed extent never returns to its log");
      extent.isFreed = true;
      releases.push(extent.range);
    }
  }

  /**
   * Throws if a full disk has prevented copying the log's records from the journal to its extents.
   * Truncation, trimming and verification work only on records in extents.
   */
  requireInExtents(log: LogState, expected: { position: number; changes: number }): void {
    if (
      log.extentsWritten.position >= expected.position || log.isClosed ||
      log.changes !== expected.changes
    ) return;
    throw new DiskFullError(
      `Failed to write log ${log.name} to the data files: the disk is full. Free disk space and retry.`,
    );
  }
}

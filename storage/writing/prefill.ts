/**
 * Writes zeroes ahead of busy logs, for as long as that makes their commits faster.
 *
 * Data files are preallocated, but the file system marks their blocks as unwritten. A sync after
 * the first write to a block must also store the change of that mark. That takes two more writes in
 * a row, or a second flush. A log only appends, so each of its commits would have this cost.
 *
 * *New space* is the part of an extent beyond the log's frames and any zeroes after them. When a
 * commit reaches new space, {@link Prefill} adds a *fill*: one more write per log, which puts
 * zeroes after the log's last frame. The same sync covers the fill. The next commits overwrite the
 * zeroes, so their syncs have no marks to change. Recovery reads zeroes as the end of the log,
 * exactly as it reads unwritten blocks.
 *
 * Each byte is then written twice, which is slower if bandwidth limits the disk. The store doesn't
 * know its disk, so {@link PrefillBudget} decides from the durations of commits. By default, it
 * only considers synced commits that write 8 to 256 KiB to the extents of logs.
 *
 * `zero_ahead.ts` avoids the same cost for small writes, and explains why there are two mechanisms.
 *
 * @module
 */

import { assert, type Disk } from "../../world/mod.ts";
import type { StorageLimits } from "../layout/mod.ts";
import type { ExtentPlacement } from "./extent_placer.ts";
import { alignBlock } from "./staging.ts";
import type { WriteList } from "./write_list.ts";

/** Number of commits that measure the baseline. The slowest one is ignored. */
const SAMPLE_COMMITS = 8;
/** Number of commits after which the baseline is measured again. The load may have changed. */
const BASELINE_COMMITS_MAX = 1024;
/** Fraction of the baseline that commits must beat. A smaller gain is not worth the disk's wear. */
const TARGET_FRACTION = 0.85;
/** Maximum credit, in commits. It absorbs stalls, and bounds the loss if the disk slows down. */
const CREDIT_COMMITS_MAX = 64;
/** Commit time without fills per unit of lost time. */
const PAUSE_PER_LOSS = 32;
/** Maximum commit time without fills, in milliseconds. The loss may have been a stall. */
const PAUSE_MS_MAX = 30_000;
/** Bounds of a fill's size, as a multiple of the commit's size. */
const ZEROES_PER_BYTE = { min: 4, max: 32 } as const;
/** The largest fill must cover this many commits. Larger commits need the bandwidth themselves. */
const COMMITS_PER_FILL_MIN = 8;

/**
 * Decides from the durations of commits whether to fill, and how much. It has three phases:
 *
 * 1. **Sampling.** Eight commits to new space run without fills. The *baseline* is their mean
 *    duration without the slowest one, and the *target* is 85% of the baseline. If the fastest one
 *    took at most `commitMsMin`, the disk needs no fills, and sampling starts again.
 * 2. **Filling.** The *credit* starts at 0, and sums up the target minus the duration of each
 *    commit. Only a commit to new space can lower it. A fill has four times the size of its commit,
 *    plus once that size for each target duration in the credit, up to 32 times. After 1,024
 *    commits, sampling starts again.
 * 3. **Paused.** If the credit is negative when a fill is due, the last fill cost more time than it
 *    saved. Fills stop until commits have taken 32 times the lost time, or 30 s. Sampling follows.
 *
 * For example, commits of 80 KiB have a baseline of 10 ms, so the target is 8.5 ms. The first fill
 * has 320 KiB, and its commit takes 12 ms, which leaves a credit of -3.5 ms. Four commits overwrite
 * these zeroes:
 *
 * - If each takes 5 ms, the credit rises to 10.5 ms. The next fill has 4 + 10.5 / 8.5 = 5.2 times
 *   the size of its commit.
 * - If each takes 8 ms, the credit only rises to -1.5 ms. Fills pause for 48 ms of commit time.
 */
export class PrefillBudget {
  readonly #commitMsMin: number;
  #samplesMs: number[] = [];
  #targetMs = 0;
  /** Number of commits until the next baseline. 0 while there is none. */
  #commitsLeft = 0;
  #creditMs = 0;
  #pauseMs = 0;

  /** @param commitMsMin See `StorageLimits.prefillCommitMsMin`. */
  constructor(commitMsMin: number) {
    this.#commitMsMin = commitMsMin;
  }

  /** Called when a commit reaches new space. Returns the fill's size factor, or 0 for none. */
  nextFill(): number {
    if (this.#creditMs < 0) this.pause(-this.#creditMs * PAUSE_PER_LOSS);
    if (this.#commitsLeft === 0) return 0;
    const { max, min } = ZEROES_PER_BYTE;
    return Math.min(max, min + this.#creditMs / this.#targetMs);
  }

  /** Stops the fills for this much commit time. */
  pause(ms: number): void {
    this.#pauseMs = Math.min(PAUSE_MS_MAX, ms);
    this.#creditMs = 0;
    this.#commitsLeft = 0;
  }

  /** Called after each commit that `Prefill` considers, with or without a fill. */
  record(durationMs: number, { isNewSpace }: { isNewSpace: boolean }): void {
    if (this.#commitsLeft > 0) {
      this.#commitsLeft--;
      // A fill's commit has waited for the zeroes, so a slow overwrite has another cause.
      const costMs = isNewSpace ? durationMs : Math.min(durationMs, this.#targetMs);
      const creditMs = this.#creditMs + this.#targetMs - costMs;
      this.#creditMs = Math.min(CREDIT_COMMITS_MAX * this.#targetMs, creditMs);
    } else if (this.#pauseMs > 0) this.#pauseMs -= durationMs;
    else if (isNewSpace) this.#sample(durationMs);
  }

  #sample(durationMs: number): void {
    if (this.#samplesMs.push(durationMs) < SAMPLE_COMMITS) return;
    const samplesMs = this.#samplesMs.sort((a, b) => a - b).slice(0, -1);
    this.#samplesMs = [];
    if (samplesMs[0]! <= this.#commitMsMin) return;
    this.#targetMs = TARGET_FRACTION * samplesMs.reduce((sum, ms) => sum + ms) / samplesMs.length;
    this.#commitsLeft = BASELINE_COMMITS_MAX;
  }
}

/** Adds the writes of zeroes to commits. Owned by the cycle layout. */
export class Prefill {
  readonly #disk: Pick<Disk, "newBuffer">;
  readonly #limits: StorageLimits;
  readonly #budget: PrefillBudget;
  #zeroes: Uint8Array | null = null;
  /** The space that the current commit writes to. `null` if the commit is not eligible. */
  #space: "new" | "filled" | null = null;

  constructor(disk: Pick<Disk, "newBuffer">, limits: StorageLimits) {
    this.#disk = disk;
    this.#limits = limits;
    this.#budget = new PrefillBudget(limits.prefillCommitMsMin);
  }

  /** Must be called at the start of a cycle. */
  begin(): void {
    this.#space = null;
  }

  /**
   * Adds writes of zeroes after the last frames of a synced commit's logs, if one of them has
   * reached unwritten space. All logs get their zeroes in the same commit, so that the file system
   * updates its metadata only once. ⛔ Call it synchronously after the frames were placed, when
   * their writes are final. After a wait, a log may no longer own the rest of its extent.
   */
  maybeAdd(placements: readonly ExtentPlacement[], list: WriteList): void {
    const { prefillBytesMax, prefillCycleBytesMin } = this.#limits;
    let bytes = 0;
    for (const { frameBytes } of placements) bytes += frameBytes;
    if (bytes < prefillCycleBytesMin || COMMITS_PER_FILL_MIN * bytes > prefillBytesMax) return;
    this.#space = placements.some(({ isNewSpace }) => isNewSpace) ? "new" : "filled";
    if (this.#space === "filled") return;
    const zeroesPerByte = Math.min(this.#budget.nextFill(), prefillBytesMax / bytes);
    if (zeroesPerByte === 0) return;
    for (const placement of placements) this.#fill(placement, { list, zeroesPerByte });
  }

  /** Called when the commit's writes and syncs have completed. */
  record(durationMs: number): void {
    if (this.#space === null) return;
    this.#budget.record(durationMs, { isNewSpace: this.#space === "new" });
  }

  /** On a copy-on-write file system, the zeroes may have filled the disk. */
  onCommitFailed(): void {
    this.#budget.pause(PAUSE_MS_MAX);
  }

  #fill(
    { frameBytes, lastWrite, log }: ExtentPlacement,
    { list, zeroesPerByte }: { list: WriteList; zeroesPerByte: number },
  ): void {
    const extent = log.tail!;
    // The writes of a commit run in parallel, so they must not share a block.
    const endBytes = alignBlock(lastWrite.fileOffset + lastWrite.length - extent.start);
    const from = Math.max(endBytes, extent.prefilledBytes);
    const wantedBytes = alignBlock(Math.floor(zeroesPerByte * frameBytes));
    const to = Math.min(extent.range.length, endBytes + wantedBytes);
    extent.prefilledBytes = Math.max(from, to);
    if (to <= from) return;
    assert(
      lastWrite.file === extent.file.disk && from >= extent.laidOutBytes && !extent.isFreed,
      "W1: zeroes follow the last frame, in an extent that the log owns",
    );
    this.#zeroes ??= this.#disk.newBuffer(alignBlock(this.#limits.prefillBytesMax));
    list.add(extent.file, {
      fileOffset: extent.start + from,
      buffer: this.#zeroes,
      bufferOffset: 0,
      length: to - from,
      // A cached write to a part of an uncached block would first read it from the disk.
      throughCache: lastWrite.throughCache === true,
    });
    extent.zeroedBytes = Math.max(extent.zeroedBytes, to);
  }
}

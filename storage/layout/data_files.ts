/**
 * The data files of a store, and the extent allocator.
 *
 * ⛔ Each byte of a data file has exactly one owner. With two, one would overwrite the other's
 * records. With none, the space would be lost until the next start.
 *
 * | owner | recorded in |
 * | ----- | ----------- |
 * | the free list | `DataFile.free`, or `DataFile.holes` if the file system has the blocks back |
 * | a log | its extents, or `DataFile.cold` for a cold log |
 * | the journal | `CheckpointManager.journalExtents` |
 * | a deletion that is not durable yet | `Cycle.releases` |
 * | the reserve, or a background task | {@link DataFiles.withheld} |
 * | several logs of a damaged directory | `DataFile.shared` |
 *
 * The methods that change an owner assert what they can see. The storage simulation checks the
 * whole table after each step, through `WalStore.describeSpace`.
 *
 * @module
 */

import {
  assert,
  type Disk,
  DiskError,
  type DiskFile,
  type DiskRange,
  type ReadableDisk,
} from "../../world/mod.ts";
import { decodeFileFooter, encodeFileFooter, FILE_FOOTER_BYTES } from "./file_footer.ts";
import { FreeSpace, type Span } from "./free_space.ts";
import { isLostSector } from "./lost_sector.ts";
import { alignExtent, EXTENT_SHRINK_MAX, type StorageLimits } from "./limits.ts";

const NAME_PREFIX = "data-";
const NUMBER_DIGITS = 8;

/** A range of bytes in a file. */
export interface ByteRange {
  readonly file: DataFile;
  readonly start: number;
  readonly length: number;
}

/** The owners of space that is neither free nor in an extent. */
export type Withholder = "reserve" | "record mover" | "hole punching" | "cold list";

/** Returns the name of the data file with the given number. */
export function dataFileName(number: number): string {
  return NAME_PREFIX + String(number).padStart(NUMBER_DIGITS, "0");
}

/** Parses the number from a data file's name. Returns `null` for other names. */
export function dataFileNumber(name: string): number | null {
  const match = /^data-(\d{8,10})$/.exec(name);
  if (match === null) return null;
  const number = Number(match[1]);
  return number >= 1 && number < 2 ** 32 ? number : null;
}

/** The in-memory state of one data file: its free space, holes and sync status. */
export class DataFile {
  readonly number: number;
  /**
   * `null` if extents reference the file but it is missing. The store can then be inspected, but
   * not opened.
   */
  readonly disk: DiskFile | null;
  /** The identity in the file's footer. See {@link decodeFileFooter}. */
  readonly identity: ReturnType<typeof decodeFileFooter>;
  /** Space that belongs to no extent and is allocated in the file system. */
  readonly free: FreeSpace;
  /**
   * Space that belongs to no extent and may be unallocated. Only `DataFiles.fillHole` may move it
   * to `free`.
   */
  readonly holes: FreeSpace = new FreeSpace(0);
  /**
   * Ranges that may contain deleted data, regardless of their current owner. The next eraser pass
   * erases them.
   */
  readonly stale: FreeSpace = new FreeSpace(0);
  /** Stale ranges that the current eraser pass has not erased yet. */
  readonly erasing: FreeSpace = new FreeSpace(0);
  /**
   * Space of cold logs. It is tracked here because their extents are not in memory and their
   * records can be lost.
   */
  readonly cold: FreeSpace = new FreeSpace(0);
  /**
   * Space that had two owners when the store was opened (see `extent_overlaps.ts`). ⛔ This process
   * never frees, erases or writes it. The next start counts its owners again.
   */
  shared: FreeSpace | null = null;
  /** Whether the file was written since its last sync. */
  isDirty = false;
  /**
   * Incremented when a write starts and when it ends. If it is unchanged across a sync, the file is
   * clean.
   */
  writes = 0;
  /** Token of the last {@link WriteList} cycle that wrote to this file. */
  listedIn: object | null = null;
  /** Offset from which the file is assumed never to have been written. See `zeroAheadBytes`. */
  writtenBytes = 0;

  /** @param largeRangeBytesMin Minimum size of a free range that any log can use. */
  constructor(
    number: number,
    disk: DiskFile | null,
    identity: DataFile["identity"] = null,
    largeRangeBytesMin = 0,
  ) {
    this.number = number;
    this.disk = disk;
    this.identity = identity;
    this.free = new FreeSpace(this.sizeBytes, largeRangeBytesMin);
  }

  get name(): string {
    return dataFileName(this.number);
  }
  /** Space available to extents, excluding the footer. */
  get sizeBytes(): number {
    return Math.max(0, (this.disk?.sizeBytes ?? 0) - FILE_FOOTER_BYTES);
  }
  /** Must be called before and after each write. */
  recordWrite(): void {
    this.isDirty = true;
    this.writes++;
  }

  get isUnused(): boolean {
    return this.free.freeBytes + this.holes.freeBytes === this.sizeBytes;
  }

  /** Whether `[start, end)` may hold deleted data. */
  overlapsStale(start: number, end: number): boolean {
    return this.stale.overlaps(start, end) || this.erasing.overlaps(start, end);
  }

  /** Records that `[start, end)` no longer contains deleted data. */
  markErased(start: number, end: number): void {
    this.stale.remove(start, end);
    this.erasing.remove(start, end);
  }

  /** Moves all stale ranges to `erasing`. */
  beginErasure(): void {
    for (const { start, length } of this.stale.within(0, Infinity)) {
      this.erasing.add(start, start + length);
    }
    this.stale.remove(0, Infinity);
    for (const { start, length } of this.shared?.within(0, Infinity) ?? []) {
      this.erasing.remove(start, start + length);
    }
  }
}

/** Amount of hole space to fill at a time, in maximum-size extents. */
const EXTENTS_PER_HOLE_FILL = 4;
/** Number of files that are opened concurrently. */
const OPEN_CONCURRENCY = 32;
/**
 * Number of newest files that are opened at startup. Older files get their descriptors on first
 * use.
 */
const OPENED_FILES_MAX = 128;

/**
 * Owns a store's data files, and allocates extents in them (first fit, in ascending file order).
 */
export class DataFiles {
  readonly #disk: ReadableDisk;
  /** The same disk as `#disk`. `null` until files may be created and deleted. */
  #writable: Disk | null = null;
  #storeId = "";
  readonly #limits: StorageLimits;
  readonly #byNumber = new Map<number, DataFile>();
  /** The files that may have free space or holes. In a large store most files are full. */
  readonly #spaceCandidates = new Set<DataFile>();
  /** Cached sorted copy of `#spaceCandidates`, or `null` if it must be rebuilt. */
  #withSpace: DataFile[] | null = null;
  /** Sizes of the directory's other files at open time, by name. */
  readonly otherFiles: Map<string, number> = new Map();
  readonly #withheld = new Map<ByteRange, Withholder>();
  #nextNumber = 1;
  #totalBytes = 0;

  private constructor(disk: ReadableDisk, limits: StorageLimits) {
    this.#disk = disk;
    this.#limits = limits;
  }

  /**
   * Opens the directory's data files. No file can be created or deleted until {@link allowChanges}
   * is called.
   */
  static async open(disk: ReadableDisk, limits: StorageLimits): Promise<DataFiles> {
    const files = new DataFiles(disk, limits);
    const fileNumbers: number[] = [];
    for (const { name, sizeBytes } of await disk.list()) {
      const number = dataFileNumber(name);
      if (number === null) files.otherFiles.set(name, sizeBytes);
      else fileNumbers.push(number);
    }
    fileNumbers.sort((a, b) => a - b);
    if (disk.openIdle !== undefined && fileNumbers.length > OPENED_FILES_MAX) {
      const older = fileNumbers.splice(0, fileNumbers.length - OPENED_FILES_MAX);
      let storeId = "";
      await disk.openIdle(older.map(dataFileName), {
        tailBytes: FILE_FOOTER_BYTES,
        onFile(file, tail) {
          const identity = tail === null ? null : decodeFileFooter(tail);
          if (identity !== null && identity !== "empty") {
            // Intern the store id, so that all files share one string.
            if (identity.storeId === storeId) identity.storeId = storeId;
            else storeId = identity.storeId;
          }
          files.#add(files.#newFile(dataFileNumber(file.name)!, file, identity));
        },
      });
    }
    for (let from = 0; from < fileNumbers.length; from += OPEN_CONCURRENCY) {
      const opening = fileNumbers.slice(from, from + OPEN_CONCURRENCY).map(async (number) => {
        const file = await disk.open(dataFileName(number), { create: false });
        return files.#newFile(number, file, await readIdentity(disk, file));
      });
      const opened = await Promise.allSettled(opening);
      for (const result of opened) if (result.status === "fulfilled") files.#add(result.value);
      const failed = opened.find((result) => result.status === "rejected");
      if (failed !== undefined) {
        await files.close();
        throw failed.reason;
      }
    }
    return files;
  }

  /**
   * Enables creating and deleting files. ⛔ Call it only after recovery has found all required files
   * and all extents have marked their space as allocated. It also cleans up unused files: it
   * deletes those whose creation was interrupted by a crash. Files of another store stay on disk,
   * because they may be its only copy.
   */
  async allowChanges(disk: Disk, storeId: string): Promise<void> {
    this.#writable = disk;
    this.#storeId = storeId;
    for (const file of this.withSpace()) this.#markFreeSpaceStale(file);
    for (const file of [...this.#byNumber.values()]) {
      if (!file.isUnused) continue;
      if (isOwn(file, storeId)) {
        // Rewrite the footer. If a process crashed while creating the file, it may be only in the
        // page cache.
        const { number, disk: opened } = file;
        const tail = encodeFileFooter({ number, storeId });
        await disk.allocate(opened!, opened!.sizeBytes, tail);
        continue;
      }
      this.#drop(file);
      if (file.identity === "empty") await this.remove(file);
      else if (file.disk !== null) await disk.closeFile(file.disk);
    }
  }

  /**
   * Treats all free space as stale and possibly sparse, because checkpoints record neither erasure
   * nor holes.
   */
  #markFreeSpaceStale(file: DataFile): void {
    for (const span of [...file.free.within(0, Infinity)]) {
      file.stale.add(span.start, span.start + span.length);
      const units = file.disk?.isSparse ? this.#unitsIn(span) : null;
      if (units === null) continue;
      file.free.remove(units.start, units.start + units.length);
      file.holes.release(units.start, units.start + units.length);
    }
  }

  get count(): number {
    return this.#byNumber.size;
  }
  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** The part of {@link totalBytes} that was returned to the file system. */
  get holeBytes(): number {
    let bytes = 0;
    for (const file of this.withSpace()) bytes += file.holes.freeBytes;
    return bytes;
  }

  /** Returns false once the file is being deleted. */
  has(file: DataFile): boolean {
    return this.#byNumber.get(file.number) === file;
  }

  all(): IterableIterator<DataFile> {
    return this.#byNumber.values();
  }

  /** Returns a superset of the files with free space or holes, in ascending order. */
  withSpace(): readonly DataFile[] {
    if (this.#withSpace !== null) return this.#withSpace;
    for (const file of this.#spaceCandidates) {
      const isFull = file.free.freeBytes + file.holes.freeBytes === 0 && !file.isUnused;
      if (isFull || !this.has(file)) this.#spaceCandidates.delete(file);
    }
    this.#withSpace = [...this.#spaceCandidates].sort((a, b) => a.number - b.number);
    return this.#withSpace;
  }

  /** Returns the file with the given number, or a placeholder if it is missing. */
  get(number: number): DataFile {
    return this.#byNumber.get(number) ?? new DataFile(number, null);
  }

  /**
   * Marks an extent's space as allocated, when the store is opened. It asserts nothing, because the
   * range comes from the disk.
   */
  markAllocated(range: ByteRange): void {
    const { file, start, length } = range;
    file.free.remove(start, start + length);
    file.writtenBytes = Math.max(file.writtenBytes, start + length);
  }

  /** Marks allocated space as {@link DataFile.shared}, when the store is opened. */
  markShared({ file, start, length }: ByteRange): void {
    file.shared ??= new FreeSpace(0);
    file.shared.add(start, start + length);
  }

  /** Like {@link markAllocated}, for an extent that only recovery needs. */
  hold({ file, start, length }: ByteRange): void {
    file.free.remove(start, start + length);
  }

  /** Undoes the {@link release} of this range. */
  claim(range: ByteRange): void {
    const { free } = range.file;
    for (const { start, length } of unsharedPartsOf(range)) {
      assert(free.contains(start, start + length), "only free space gets a new owner");
      free.remove(start, start + length);
    }
  }

  /** The ranges that were passed to {@link withhold}, and not released since. */
  get withheld(): ReadonlyMap<ByteRange, Withholder> {
    return this.#withheld;
  }

  /**
   * Marks a range as *withheld*: it is neither free nor part of a log, but belongs to a background
   * task, or is reserved for a full disk. `owner` must have just allocated the range, or cut it
   * from an extent. It later passes the same object to {@link release} or {@link releaseAsHole}.
   */
  withhold(range: ByteRange, owner: Withholder): ByteRange {
    assert(!isListed(range), "withheld space is neither free nor part of a cold log");
    this.#withheld.set(range, owner);
    return range;
  }

  /**
   * Allocates space for an extent from the first file that has enough. Returns `null` if none has:
   * see {@link grow}.
   */
  allocate(length: number): ByteRange | null {
    for (const file of this.withSpace()) {
      const start = file.free.allocate(length);
      if (start >= 0) return { file, start, length };
    }
    return null;
  }

  /** Like {@link allocate}, but avoids the `excluded` ranges, even where they are free. */
  allocateOutside(length: number, excluded: readonly ByteRange[]): ByteRange | null {
    for (const file of this.withSpace()) {
      const obstacles = excluded.filter((range) => range.file === file)
        .sort((a, b) => a.start - b.start);
      let from = 0;
      for (const obstacle of [...obstacles, { start: file.sizeBytes, length: 0 }]) {
        const start = file.free.allocateWithin(length, { from, to: obstacle.start });
        if (start >= 0) return { file, start, length };
        from = Math.max(from, obstacle.start + obstacle.length);
      }
    }
    return null;
  }

  /** Like {@link allocate}, but restricted to previously written or to never-written space. */
  allocateOnly(which: "written" | "unwritten", length: number): ByteRange | null {
    for (const file of this.withSpace()) {
      const { writtenBytes, sizeBytes } = file;
      const within = which === "written"
        ? { from: 0, to: writtenBytes }
        : { from: writtenBytes, to: sizeBytes };
      const start = file.free.allocateWithin(length, within);
      if (start >= 0) return { file, start, length };
    }
    return null;
  }

  /**
   * Like {@link allocate}, but adds a file if necessary. That file may take the disk's last free
   * space. This is for the journal, because nothing can be deleted unless the journal can record
   * it.
   *
   * @throws {DiskError} For example `NoSpace`.
   */
  async allocateOrGrow(length: number): Promise<ByteRange> {
    for (;;) {
      const range = this.allocate(length);
      if (range !== null) return range;
      await this.grow(length, { mayFillDisk: true });
    }
  }

  /** Returns a range from its owner to the free list. */
  release(range: ByteRange): void {
    this.#giveUp(range);
    for (const { start, length } of unsharedPartsOf(range)) {
      range.file.free.release(start, start + length);
      range.file.stale.add(start, start + length);
    }
  }

  /** Like {@link release}, for a range whose blocks the file system may have taken back. */
  releaseAsHole(range: ByteRange): void {
    this.#giveUp(range);
    range.file.holes.release(range.start, range.start + range.length);
  }

  #giveUp(range: ByteRange): void {
    assert(!isListed(range), "released space is neither free already nor part of a cold log");
    this.#withheld.delete(range);
  }

  /** Returns the free parts of `ranges` that can be punched as holes. */
  punchable(file: DataFile, ranges: FreeSpace): Span[] {
    if (file.free.largeRangeBytes === 0) return [];
    return [...ranges.intersection(file.free)].flatMap((span) => this.#unitsIn(span) ?? []);
  }

  /**
   * Takes a range of `file` out of `source`, its list of `free` space or of punched `holes`. No log
   * can then get the range while the caller punches or fills it, until the caller releases it.
   * Returns the first range in `[from, to)` that consists of whole, aligned units of
   * {@link #holeUnitBytes}, or `null` if there is none.
   */
  removeUnits(
    file: DataFile,
    source: FreeSpace,
    { bytesMax, from, to }: { from: number; to: number; bytesMax: number },
  ): ByteRange | null {
    if (!this.has(file)) return null;
    for (const { start, length } of source.within(from, to)) {
      const units = this.#unitsIn({ start, length });
      if (units === null) continue;
      const unitsMax = Math.max(1, Math.floor(bytesMax / this.#holeUnitBytes));
      const rangeBytes = Math.min(units.length, unitsMax * this.#holeUnitBytes);
      source.remove(units.start, units.start + rangeBytes);
      return this.withhold({ file, start: units.start, length: rangeBytes }, "hole punching");
    }
    return null;
  }

  /**
   * Allocates a range of a hole, and adds it to the free space.
   *
   * @throws {DiskError} The range remains a hole after an error.
   */
  async fillHole(range: ByteRange): Promise<void> {
    const { file, start, length } = range;
    assert(file.holes.contains(start, start + length), "only a hole is filled");
    file.holes.remove(start, start + length);
    this.withhold(range, "hole punching");
    let target = file.holes;
    try {
      await this.#writableDisk.fillHole(diskRangeOf(range));
      target = file.free;
    } finally {
      this.#giveUp(range);
      target.release(start, start + length);
    }
  }

  /**
   * Holes are punched only in aligned units of this size. Small gaps between extents therefore
   * never become holes, and a restart can tell which free ranges may be holes.
   */
  get #holeUnitBytes(): number {
    return alignExtent(this.#limits.extentBytesMax / EXTENT_SHRINK_MAX);
  }

  #unitsIn({ start, length }: Span): Span | null {
    const unit = this.#holeUnitBytes;
    const from = Math.ceil(start / unit) * unit;
    const to = Math.floor((start + length) / unit) * unit;
    return from < to ? { start: from, length: to - from } : null;
  }

  /**
   * Reallocates punched holes in the data files, like {@link #fillHoles}, but leaves
   * `fileSpareBytes` free on the disk for checkpoints. To ensure that, it first occupies that much
   * space by filling other holes, and punches those again at the end. Otherwise, on a full disk,
   * small holes could use up the space that was reserved for emergencies and has just been
   * released.
   */
  async #fillHolesWithSpare(length: number): Promise<boolean> {
    const disk = this.#writableDisk;
    const spareRanges: ByteRange[] = [];
    let bytesMax = this.#spareBytes;
    try {
      for (const file of this.withSpace()) {
        while (bytesMax > 0) {
          const range = this.removeUnits(file, file.holes, { from: 0, to: Infinity, bytesMax });
          if (range === null) break;
          spareRanges.push(range);
          bytesMax -= range.length;
          await disk.fillHole(diskRangeOf(range));
        }
      }
      return await this.#fillHoles(length);
    } catch (error) {
      if (error instanceof DiskError && error.code === "NoSpace") return false;
      throw error;
    } finally {
      for (const range of spareRanges) {
        // Ranges in `holes` may be allocated, so a failure only wastes space.
        await disk.punchHole(diskRangeOf(range)).catch(() => {});
        this.releaseAsHole(range);
      }
    }
  }

  /**
   * Fills the first holes that are large enough for a request of `length` bytes. Returns whether
   * any were filled.
   */
  async #fillHoles(length: number): Promise<boolean> {
    const { extentBytesMax } = this.#limits;
    const unit = this.#holeUnitBytes;
    const roundUpToUnit = (bytes: number) => Math.ceil(bytes / unit) * unit;
    // A log accepts a smaller extent than it requested, unless a single frame needs the full size.
    const lengthMin = length > extentBytesMax ? length : unit;
    const preferredBytes = roundUpToUnit(Math.max(length, EXTENTS_PER_HOLE_FILL * extentBytesMax));
    let filledBytes = 0;
    for (const file of this.withSpace()) {
      while (filledBytes < preferredBytes && this.has(file)) {
        const hole = file.holes.within(0, Infinity).find((span) => span.length >= lengthMin);
        if (hole === undefined) break;
        const range = { file, start: hole.start, length: Math.min(hole.length, preferredBytes) };
        try {
          await this.fillHole(range);
        } catch (error) {
          if (!(error instanceof DiskError && error.code === "NoSpace")) throw error;
          return filledBytes > 0;
        }
        filledBytes += range.length;
      }
    }
    return filledBytes > 0;
  }

  /**
   * Adds free space by reallocating punched holes in the data files, or else by creating a file
   * that fits an extent of `length` bytes.
   *
   * @param options.lengthMin Minimum file size if the disk is nearly full. Default: `length`.
   * @param options.mayFillDisk Whether a minimum-size file may use the space left for checkpoints.
   * Default: false.
   * @param options.wantedBytes A larger file size than usual. It adds at most half to the size of
   * the store.
   * @throws {DiskError} For example `NoSpace`.
   */
  async grow(
    length: number,
    { lengthMin = length, mayFillDisk = false, wantedBytes = 0 } = {},
  ): Promise<void> {
    if (this.holeBytes > 0 && await this.#fillHolesWithSpare(length)) return;
    const { fileBytesMax, fileSizeDivisor } = this.#limits;
    const bytes = Math.max(
      this.#totalBytes / fileSizeDivisor,
      Math.min(wantedBytes, this.#totalBytes / 2),
    );
    const scaledBytes = 2 ** Math.floor(Math.log2(Math.max(1, bytes)));
    const preferredBytes = Math.min(fileBytesMax, Math.max(this.#fileBytesMin, scaledBytes));
    const { number, disk } = await this.#create();
    try {
      await this.#allocateFile(number, {
        preferredBytes: Math.max(preferredBytes, alignExtent(length)),
        length,
        lengthMin,
        disk,
        spareBytesMin: mayFillDisk ? 0 : this.#spareBytes,
      });
    } catch (error) {
      await this.#writableDisk.closeFile(disk).catch(() => {});
      await this.#writableDisk.remove(dataFileName(number)).catch(() => {});
      throw error;
    }
    this.#add(this.#newFile(number, disk, { number, storeId: this.#storeId }));
  }

  /**
   * Removes and returns the files without extents. Retains one such file if space for the next
   * extent is scarce.
   */
  takeUnused(): DataFile[] {
    const unused = this.withSpace().filter((file) => file.isUnused);
    const needsSpareFile = unused.length === this.#byNumber.size ||
      this.#largeRangeBytes - unused.reduce((sum, file) => sum + file.free.freeBytes, 0) <
        this.#limits.extentBytesMax;
    if (needsSpareFile) unused.pop();
    for (const file of unused) this.#drop(file);
    return unused;
  }

  /** Deletes a file that {@link takeUnused} returned. */
  async remove(file: DataFile): Promise<void> {
    assert(
      file.isUnused && !this.has(file),
      "a data file is deleted only if no log uses it or can allocate in it",
    );
    if (file.disk !== null) await this.#disk.closeFile(file.disk);
    await this.#writableDisk.remove(file.name);
  }

  async close(): Promise<void> {
    // Clear the map first, so that an upload in progress sees a missing file instead of a closed
    // one.
    const files = [...this.#byNumber.values()];
    this.#byNumber.clear();
    this.#withSpace = null;
    for (const file of files) if (file.disk !== null) await this.#disk.closeFile(file.disk);
  }

  /** See `StorageLimits.smallStartBytes`. */
  get #fileBytesMin(): number {
    const { fileBytesMin, smallStartBytes } = this.#limits;
    if (smallStartBytes === 0) return fileBytesMin;
    return Math.min(fileBytesMin, alignExtent(Math.max(smallStartBytes, this.#totalBytes)));
  }

  /** A small store has a small reserve. Once that is released, a new file must fit into it. */
  get #spareBytes(): number {
    const { fileBytesMin, fileSpareBytes } = this.#limits;
    const scale = this.#fileBytesMin / fileBytesMin;
    // Half, because the reserve may have failed to follow the store's last doubling.
    return scale === 1 ? fileSpareBytes : alignExtent(scale * fileSpareBytes / 2);
  }

  get #writableDisk(): Disk {
    assert(this.#writable !== null, "data files must not change before recovery completes");
    return this.#writable;
  }

  /**
   * Creates an empty file. Skips numbers that are in use, because a missing file may have
   * reappeared.
   */
  async #create(): Promise<{ number: number; disk: DiskFile }> {
    for (;;) {
      const number = this.#nextNumber++;
      try {
        const options = { create: true, mustBeNew: true };
        return { number, disk: await this.#writableDisk.open(dataFileName(number), options) };
      } catch (error) {
        if (!(error instanceof DiskError && error.code === "Exists")) throw error;
      }
    }
  }

  /** Allocates a new file's space. Retries with smaller sizes if the disk is nearly full. */
  async #allocateFile(
    number: number,
    options:
      & { disk: DiskFile }
      & Record<"preferredBytes" | "length" | "lengthMin" | "spareBytesMin", number>,
  ): Promise<void> {
    const { disk, length, lengthMin, spareBytesMin, preferredBytes } = options;
    const smallestBytes = alignExtent(preferredBytes > alignExtent(length) ? length : lengthMin);
    const tail = encodeFileFooter({ number, storeId: this.#storeId });
    const sizeBytes = preferredBytes + FILE_FOOTER_BYTES;
    const spareBytes = preferredBytes > smallestBytes ? this.#spareBytes : spareBytesMin;
    try {
      await this.#writableDisk.allocate(disk, sizeBytes + spareBytes, tail);
      if (spareBytes > 0) await this.#writableDisk.allocate(disk, sizeBytes, tail);
    } catch (error) {
      if (preferredBytes <= smallestBytes) throw error;
      const smallerBytes = Math.max(smallestBytes, alignExtent(preferredBytes / 8));
      await this.#allocateFile(number, { ...options, preferredBytes: smallerBytes });
    }
  }

  /**
   * Returns whether the files have `bytes` of free space in ranges that any log can use. Small
   * gaps, such as the one at the end of each file, are excluded because large logs cannot use them.
   * The two newest files are checked first, and usually have enough.
   */
  hasCapacityFor(bytes: number): boolean {
    const capacityIn = (back: number) =>
      this.#byNumber.get(this.#nextNumber - back)?.free.largeRangeBytes ?? 0;
    return capacityIn(1) + capacityIn(2) >= bytes || this.#largeRangeBytes >= bytes;
  }

  get #largeRangeBytes(): number {
    let bytes = 0;
    for (const file of this.withSpace()) bytes += file.free.largeRangeBytes;
    return bytes;
  }

  get freeBytes(): number {
    let bytes = 0;
    for (const file of this.withSpace()) bytes += file.free.freeBytes;
    return bytes;
  }

  #newFile(number: number, disk: DiskFile, identity: DataFile["identity"]): DataFile {
    return new DataFile(number, disk, identity, this.#limits.extentBytesMax / EXTENT_SHRINK_MAX);
  }

  #drop(file: DataFile): void {
    this.#byNumber.delete(file.number);
    this.#withSpace = null;
    this.#totalBytes -= file.sizeBytes;
  }

  #trackSpace(file: DataFile): void {
    if (this.#spaceCandidates.has(file)) return;
    this.#spaceCandidates.add(file);
    this.#withSpace = null;
  }

  #add(file: DataFile): void {
    this.#byNumber.set(file.number, file);
    file.holes.onFree = () => this.#trackSpace(file);
    file.free.onFree = file.holes.onFree;
    this.#trackSpace(file);
    this.#totalBytes += file.sizeBytes;
    this.#nextNumber = Math.max(this.#nextNumber, file.number + 1);
  }
}

/** Returns whether any part of the range is in its file's free list, or belongs to a cold log. */
function isListed({ file: { cold, free, holes }, start, length }: ByteRange): boolean {
  const end = start + length;
  return free.overlaps(start, end) || holes.overlaps(start, end) || cold.overlaps(start, end);
}

/** Returns the parts of the range that are not {@link DataFile.shared}. */
function unsharedPartsOf(range: ByteRange): Iterable<Span> {
  const { file: { shared }, start, length } = range;
  if (shared === null) return [range];
  const parts = new FreeSpace(0);
  parts.add(start, start + length);
  for (const span of shared.within(0, Infinity)) parts.remove(span.start, span.start + span.length);
  return parts.within(0, Infinity);
}

function diskRangeOf({ file, start, length }: ByteRange): DiskRange {
  return { file: file.disk!, fileOffset: start, length };
}

/**
 * Returns whether the footer identifies the file as part of the store. A corrupt footer counts as a
 * match.
 */
export function isOwn({ identity, number }: DataFile, storeId: string): boolean {
  if (identity === null) return true;
  return identity !== "empty" && identity.number === number && identity.storeId === storeId;
}

async function readIdentity(disk: ReadableDisk, file: DiskFile): Promise<DataFile["identity"]> {
  const buffer = new Uint8Array(FILE_FOOTER_BYTES);
  const fileOffset = Math.max(0, file.sizeBytes - buffer.length);
  const read = { file, fileOffset, buffer, bufferOffset: 0, length: buffer.length, got: 0 };
  try {
    await disk.read([read]);
  } catch (error) {
    if (!isLostSector(error)) throw error;
    return null;
  }
  return decodeFileFooter(buffer.subarray(0, read.got));
}

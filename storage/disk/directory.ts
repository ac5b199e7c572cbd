/**
 * The base class of both real disk backends. It handles names, sizes, the lock and small files with
 * ordinary system calls. None of this is on a hot path.
 *
 * @module
 */

import fs from "node:fs";
import {
  assert,
  type Disk,
  type DiskError,
  type DiskFile,
  type DiskRange,
  type DiskRead,
  type DiskWrite,
  type IdleOpenOptions,
  type OpenOptions,
} from "../../world/mod.ts";
import { IS_NODE } from "../../world/real/mod.ts";
import type { Shim } from "../../ffi/mod.ts";
import { setImmediate } from "../../world/real/timers.ts";
import { CHECKPOINT_NAMES, isCheckpoint, isLostSector } from "../layout/mod.ts";
import { type Crc32c, crc32cByTables } from "../common/mod.ts";
import {
  closeDescriptor,
  isMissing,
  openDescriptor,
  readFile,
  settle,
  syncDirectory,
  writeFully,
} from "./calls.ts";
import { DescriptorPool } from "./descriptor_pool.ts";
import { type DirectoryLock, LOCK_FILE } from "./directory_lock.ts";
import { diskError, diskErrorFrom } from "./disk_errors.ts";
import { allocateRange, dropPageCache, ignoreSizeLimitSignal, punchHole } from "./libc_calls.ts";
import { fileIdOf, NameWatch } from "./name_watch.ts";
import { acquire, type Descriptors, markWritten, OpenFile, release } from "./open_file.ts";
import { SmallFiles, TEMPORARY_SUFFIX } from "./small_files.ts";

const NAME_PATTERN = /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,200}$/;
/** Write size for zero-filling, in bytes. */
const ZEROES_BYTES = 1 << 20;
/** The unit of `st_blocks`, in bytes. */
const STAT_BLOCK_BYTES = 512;
/** Maximum number of files that a bulk operation has open at a time. */
const FILES_PER_BATCH = 64;
/** Number of attempts for a rollback, so that it tolerates one failed system call. */
const ROLLBACK_ATTEMPTS = 2;
/**
 * Errors of file systems without `fallocate`: ext2, NFS 3, older ZFS. Node reports EOPNOTSUPP as
 * ENOTSUP.
 */
const NO_FALLOCATE_ERRORS = ["ENOTSUP", "ENOSYS"];

/** Options shared by both real disk backends. */
export interface DirectoryDiskOptions {
  directory: string;
  /** Open files read-only. */
  isReadOnly: boolean;
  /** The disk owns the lock and the shim, and releases both when it is closed. */
  lock: DirectoryLock;
  reason: string;
  shim: Shim | null;
}

/**
 * Owns a data directory's lock and open files. Implements the parts of {@link Disk} that all
 * backends share.
 */
export abstract class DirectoryDisk implements Omit<Disk, "commit" | "newBuffer"> {
  abstract readonly backend: Disk["backend"];
  readonly reason: string;
  readonly directory: string;
  /**
   * The shim's checksum function, or the TypeScript fallback. Valid only while the disk is open.
   */
  readonly crc32c: Crc32c;
  protected readonly descriptors: DescriptorPool = new DescriptorPool(({ name }) =>
    this.#openDescriptors(name, { create: false })
  );
  readonly #isReadOnly: boolean;
  readonly #shim: Shim | null;
  readonly #lock: DirectoryLock;
  readonly #files = new Set<OpenFile>();
  readonly #smallFiles: SmallFiles;
  /**
   * Targets of symbolic links whose removal failed, by link name. The link may no longer exist on
   * retry.
   */
  readonly #linkTargets = new Map<string, string>();
  readonly #watch: NameWatch | null;
  /** The first sync that failed. */
  #failedSync: DiskError | null = null;
  #closed = false;
  /**
   * SIGXFSZ handler that makes writes beyond `ulimit -f` fail instead of killing the process. Deno
   * installs handlers with a delay, so this is used only if neither our native library nor libc can
   * ignore the signal. Node ignores it by default.
   */
  readonly #onSizeLimit: (() => void) | null = null;

  constructor(options: DirectoryDiskOptions) {
    this.directory = options.directory;
    this.reason = options.reason;
    this.#isReadOnly = options.isReadOnly;
    this.#shim = options.shim;
    this.crc32c = options.shim?.crc32c ?? crc32cByTables;
    this.#lock = options.lock;
    const { directory, lock } = options;
    this.#smallFiles = new SmallFiles(directory, {
      assertWritable: () => {
        lock.assertLocked(directory);
        this.assertWritable();
      },
      recordFailure: (error) => this.recordFailure(error),
    });
    const restore = () => this.#smallFiles.restore();
    this.#watch = options.isReadOnly ? null : new NameWatch(directory, this.#files, restore);
    if (this.#shim !== null) this.#shim.surviveSizeLimit();
    else if (!IS_NODE && !ignoreSizeLimitSignal()) {
      this.#onSizeLimit = () => {};
      Deno.addSignalListener("SIGXFSZ", this.#onSizeLimit);
    }
  }

  get lost(): Promise<DiskError> {
    return this.#watch?.lost ?? new Promise(() => {});
  }

  abstract read(reads: readonly DiskRead[]): Promise<void>;

  async list(): Promise<{ name: string; sizeBytes: number }[]> {
    try {
      const found: { name: string; sizeBytes: number }[] = [];
      for (const entry of await fs.promises.readdir(this.directory, { withFileTypes: true })) {
        // A file that was moved to a larger disk may be replaced by a symbolic link.
        const isFileOrLink = entry.isFile() || entry.isSymbolicLink();
        if (!isFileOrLink || !isOwnFile(entry.name)) continue;
        try {
          // Use the synchronous call: dispatching to another thread takes ten times as long.
          const stat = fs.statSync(this.#path(entry.name));
          if (stat.isFile()) found.push({ name: entry.name, sizeBytes: stat.size });
        } catch (error) {
          // Skip dangling links, and files that were renamed or deleted concurrently.
          if (entry.isFile() && !isMissing(error)) throw error;
        }
      }
      return found.sort((a, b) => a.name < b.name ? -1 : 1);
    } catch (error) {
      throw diskErrorFrom(error, "list", "");
    }
  }

  async open(name: string, options: OpenOptions): Promise<DiskFile> {
    checkName(name);
    const file = new OpenFile(name, await this.#openDescriptors(name, options));
    this.#files.add(file);
    this.descriptors.add(file);
    return file;
  }

  async openIdle(names: readonly string[], { onFile, tailBytes }: IdleOpenOptions): Promise<void> {
    const buffer = new Uint8Array(FILES_PER_BATCH * tailBytes);
    for (let from = 0; from < names.length; from += FILES_PER_BATCH) {
      const reads: DiskRead[] = [];
      try {
        for (const name of names.slice(from, from + FILES_PER_BATCH)) {
          const file = this.#openReadOnly(name);
          const bufferOffset = reads.length * tailBytes;
          const fileOffset = Math.max(0, file.sizeBytes - tailBytes);
          reads.push({ file, fileOffset, buffer, bufferOffset, length: tailBytes, got: 0 });
        }
        await this.#readSkippingLostSectors(reads);
      } finally {
        for (const { file } of reads) {
          closeDescriptor(file.handle);
          (file as OpenFile).setDescriptors(null);
        }
      }
      for (const { bufferOffset, file, got } of reads) {
        this.#files.add(file as OpenFile);
        onFile(file, got < 0 ? null : buffer.subarray(bufferOffset, bufferOffset + got));
      }
    }
  }

  /** Opens a file with a single read-only descriptor. */
  #openReadOnly(name: string): OpenFile {
    checkName(name);
    try {
      const path = this.#path(name);
      const { blocks, size: sizeBytes } = fs.statSync(path);
      const isSparse = (blocks ?? Infinity) * STAT_BLOCK_BYTES < sizeBytes;
      const handle = fs.openSync(path, fs.constants.O_RDONLY);
      return new OpenFile(name, { handle, isSparse, sizeBytes });
    } catch (error) {
      throw diskErrorFrom(error, "open", name);
    }
  }

  /** Performs the reads, and sets `got` to −1 for those that hit an unreadable sector. */
  async #readSkippingLostSectors(reads: readonly DiskRead[]): Promise<void> {
    try {
      await this.read(reads);
    } catch (error) {
      if (!isLostSector(error)) throw error;
      if (reads.length === 1) reads[0]!.got = -1;
      else for (const read of reads) await this.#readSkippingLostSectors([read]);
    }
  }

  async #openDescriptors(
    name: string,
    { create, mustBeNew }: OpenOptions,
  ): Promise<Descriptors & { sizeBytes: number; isSparse: boolean }> {
    const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL } = fs.constants;
    const path = this.#path(name);
    const access = this.#isReadOnly ? O_RDONLY : O_RDWR;
    const opened: number[] = [];
    const openOne = async (flags: number) => {
      const fd = await openDescriptor(path, flags);
      opened.push(fd);
      return fd;
    };
    try {
      if (create) this.#lock.assertLocked(this.directory);
      const createFlags = create ? O_CREAT | (mustBeNew ? O_EXCL : 0) : 0;
      const handle = await openOne(access | createFlags);
      const directFd = this.#isReadOnly ? null : await this.openDirect(path);
      if (directFd !== null) opened.push(directFd);
      const syncFd = this.#isReadOnly ? null : directFd ?? await openOne(O_RDWR);
      const { blocks, size: sizeBytes } = fs.fstatSync(handle);
      const isSparse = blocks * STAT_BLOCK_BYTES < sizeBytes;
      // A killed process may still have direct writes in flight, to space that we are about to
      // reuse. Wait for them by calling fallocate on a byte that is already allocated. That changes
      // nothing, but ext4 and XFS first drain the file's direct I/O.
      if (sizeBytes > 0 && !this.#isReadOnly) await this.#tryReserve(handle, 0, 1);
      const id = await fileIdOf(handle, path);
      return { handle, directFd, syncFd, id, sizeBytes, isSparse };
    } catch (error) {
      for (const fd of opened) closeDescriptor(fd);
      // Delete the new file. Otherwise every failed attempt on a full disk would leave an empty
      // file.
      if (mustBeNew && opened.length > 0) await fs.promises.rm(path).catch(() => {});
      throw diskErrorFrom(error, "open", name);
    }
  }

  async allocate(diskFile: DiskFile, sizeBytes: number, tail?: Uint8Array): Promise<void> {
    const file = diskFile as OpenFile;
    const formerBytes = file.sizeBytes;
    this.assertWritable();
    await this.descriptors.acquire([], [file]);
    try {
      await this.#resize(file, sizeBytes);
      if (tail !== undefined) {
        const fileOffset = sizeBytes - tail.length;
        writeFully(file.handle, { bytes: tail, start: 0, end: tail.length, fileOffset });
      }
      await settle((done) => fs.fdatasync(file.handle, done)).catch((error) => {
        // Some file systems report ENOSPC only at sync. Only the tail was written, so this failure
        // is not fatal.
        const { code } = diskErrorFrom(error, "allocate", file.name);
        throw code === "NoSpace" ? error : diskErrorFrom(error, "sync", file.name);
      });
      if (!file.entrySynced) await syncDirectory(this.directory);
      file.entrySynced = true;
      file.sizeBytes = sizeBytes;
    } catch (error) {
      rollBack(file, formerBytes);
      throw this.recordFailure(diskErrorFrom(error, "allocate", file.name));
    } finally {
      release([], [file]);
    }
  }

  async punchHole(range: DiskRange): Promise<boolean> {
    this.assertWritable();
    await this.descriptors.acquire([], [range.file]);
    try {
      return await punchHole(range);
    } finally {
      (range.file as OpenFile).changes++;
      release([], [range.file]);
    }
  }

  async fillHole(range: DiskRange): Promise<void> {
    const { file, fileOffset, length } = range;
    this.assertWritable();
    await this.descriptors.acquire([], [file]);
    try {
      if (await allocateRange(range)) return;
      await writeZeroes(file.handle, fileOffset, fileOffset + length);
    } catch (error) {
      // Free the partial allocation, because checkpoints need that space.
      await punchHole(range);
      throw diskErrorFrom(error, "allocate", file.name);
    } finally {
      (file as OpenFile).changes++;
      release([], [file]);
    }
  }

  write(writes: readonly DiskWrite[]): Promise<void> {
    return this.#writeAllOnMainThread(writes);
  }

  writeCached(write: DiskWrite): Promise<void> {
    return this.#writeAllOnMainThread([write]);
  }

  writeNow(write: DiskWrite): void {
    const file = write.file as OpenFile;
    this.assertWritable();
    assert(!file.closed && !file.isIdle, "a file with an unsynced write has a descriptor");
    file.changes++;
    this.writeOnMainThread(write);
  }

  async #writeAllOnMainThread(writes: readonly DiskWrite[]): Promise<void> {
    this.assertWritable();
    const opening = this.descriptors.acquire(writes, []);
    if (opening !== undefined) await opening;
    try {
      for (const write of writes) this.writeOnMainThread(write);
    } finally {
      markWritten(writes);
      release(writes, []);
    }
  }

  /**
   * Syncs files concurrently with commits. ⛔ It uses each file's second descriptor, and not the one
   * that commits sync. The kernel reports a writeback error once per descriptor. With a shared one,
   * only one of the two syncs would get the error, and the other would report lost data as durable.
   */
  async sync(requested: readonly DiskFile[]): Promise<void> {
    this.assertWritable();
    // Skip idle files, which are already synced. Reopening one could hit the descriptor limit and
    // fail the store.
    const files = (requested as readonly OpenFile[]).filter(({ isIdle }) => !isIdle);
    acquire([], files);
    try {
      for (const file of files) {
        const { changes, name, syncFd } = file;
        await settle((done) => fs.fdatasync(syncFd!, done)).catch((error) => {
          throw this.recordFailure(diskErrorFrom(error, "sync", name));
        });
        this.assertWritable();
        file.syncedChanges = Math.max(file.syncedChanges, changes);
      }
    } finally {
      release([], files);
    }
  }

  async reload(files: readonly DiskFile[]): Promise<void> {
    this.assertWritable();
    for (let from = 0; from < files.length; from += FILES_PER_BATCH) {
      const batch = files.slice(from, from + FILES_PER_BATCH);
      await this.descriptors.acquire([], batch);
      try {
        await this.sync(batch);
        await dropPageCache(batch.map(({ handle }) => handle));
      } finally {
        release([], batch);
      }
    }
  }

  async closeFile(diskFile: DiskFile): Promise<void> {
    const file = diskFile as OpenFile;
    if (file.closed) return;
    file.closed = true;
    this.#files.delete(file);
    if (file.users > 0) await new Promise<void>((resolve) => file.onIdle = resolve);
    this.descriptors.remove(file);
    if (file.isIdle) return;
    if (file.syncFd !== null) closeDescriptor(file.syncFd);
    // Close on another thread, because the last close of a deleted file frees its blocks. Errors:
    // see closeDescriptor.
    await settle((done) => fs.close(file.handle, done)).catch(() => {});
  }

  async remove(name: string): Promise<void> {
    checkName(name);
    this.assertWritable();
    try {
      this.#lock.assertLocked(this.directory);
      const linkTarget = await linkedFile(this.#path(name));
      if (linkTarget !== null) this.#linkTargets.set(name, linkTarget);
      await this.#smallFiles.remove(name);
      await syncDirectory(this.directory);
      // Also delete the link's target. Do this last, because a dangling link would block the
      // creation of a new file.
      const target = this.#linkTargets.get(name);
      if (target !== undefined) await fs.promises.rm(target, { force: true });
      this.#linkTargets.delete(name);
    } catch (error) {
      throw this.recordFailure(diskErrorFrom(error, "remove", name));
    }
  }

  async readSmall(
    name: string,
    { isUncached } = { isUncached: false },
  ): Promise<Uint8Array | null> {
    checkName(name);
    try {
      if (isUncached) {
        const fd = await openDescriptor(this.#path(name), fs.constants.O_RDONLY);
        await dropPageCache([fd]).finally(() => closeDescriptor(fd));
      }
      return await readFile(this.#path(name));
    } catch (error) {
      if (isMissing(error)) return null;
      throw diskErrorFrom(error, "read", name);
    }
  }

  writeSmall(name: string, bytes: Uint8Array): Promise<void> {
    checkName(name);
    return this.#smallFiles.write(name, bytes);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.#watch?.stop();
    await this.#smallFiles.close();
    for (const file of [...this.#files]) await this.closeFile(file);
    this.closeBackend();
    if (this.#shim !== null) this.#shim.close();
    if (this.#onSizeLimit !== null) Deno.removeSignalListener("SIGXFSZ", this.#onSizeLimit);
    this.#lock.release();
  }

  /**
   * ⛔ Throws if any sync has failed. The kernel reports such an error only once, and later syncs of
   * the file or directory succeed. The disk therefore latches the error and rejects all further
   * modifications.
   */
  protected assertWritable(): void {
    if (this.#failedSync !== null) throw this.#failedSync;
  }

  /** Latches a sync error. Pass it the error of every failed modification, and throw the result. */
  protected recordFailure(error: DiskError): DiskError {
    if (error.op === "sync") this.#failedSync ??= error;
    return error;
  }

  /**
   * Writes synchronously. This is cheapest, because Deno runs positional writes on the main thread
   * anyway.
   */
  protected writeOnMainThread({ file, buffer, bufferOffset, length, fileOffset }: DiskWrite): void {
    const end = bufferOffset + length;
    try {
      writeFully(file.handle, { bytes: buffer, start: bufferOffset, end, fileOffset });
    } catch (error) {
      throw diskErrorFrom(error, "write", file.name);
    }
  }

  /** Opens an O_DIRECT descriptor, or returns `null` if the backend does not use direct writes. */
  protected openDirect(_path: string): Promise<number | null> {
    return Promise.resolve(null);
  }

  /** Called once, after all in-flight operations have completed. */
  protected closeBackend(): void {}

  /**
   * Called if the file system lacks `fallocate`, which is needed to wait for a killed process's
   * direct writes.
   */
  protected avoidDirectWrites(): void {}

  /** Sets the file's length and allocates the new blocks. If it throws, the length is unknown. */
  async #resize(file: OpenFile, sizeBytes: number): Promise<void> {
    // Use the actual length, which may differ from the cached one after a failed rollback.
    const from = fs.fstatSync(file.handle).size;
    if (sizeBytes < from) await settle((done) => fs.ftruncate(file.handle, sizeBytes, done));
    if (sizeBytes <= from) return;
    const error = await this.#tryReserve(file.handle, from, sizeBytes - from);
    if (error === "unsupported") return await writeZeroes(file.handle, from, sizeBytes);
    if (error !== null) throw diskError(error, "allocate", file.name);
  }

  /** Returns `null` on success, otherwise the name of the system error or `unsupported`. */
  async #tryReserve(fd: number, offset: number, length: number): Promise<string | null> {
    if (this.#shim !== null) {
      const error = await this.#shim.reserve(fd, offset, length);
      if (error === null || !NO_FALLOCATE_ERRORS.includes(error)) return error;
    }
    this.avoidDirectWrites();
    return "unsupported";
  }

  #path(name: string): string {
    return `${this.directory}/${name}`;
  }
}

/**
 * Cleans up after a failed `allocate`: cuts the file back to its former length if it has grown, and
 * sets `sizeBytes` to the actual length. Without the cut, a retry with a smaller size would leave
 * the file longer than expected. Its footer, which must be the last block, would then be in the
 * middle.
 */
function rollBack(file: OpenFile, formerBytes: number): void {
  for (let attempt = 0; attempt < ROLLBACK_ATTEMPTS; attempt++) {
    try {
      file.sizeBytes = fs.fstatSync(file.handle).size;
      if (file.sizeBytes > formerBytes) fs.ftruncateSync(file.handle, formerBytes);
      file.sizeBytes = Math.min(file.sizeBytes, formerBytes);
      return;
    } catch {
      // The caller reports the original error. The next `allocate` reads the length again.
    }
  }
}

/**
 * Allocates space by writing zeroes, the slow fallback. Yields to the event loop between writes.
 */
async function writeZeroes(fd: number, from: number, to: number): Promise<void> {
  const zeroes = new Uint8Array(Math.min(ZEROES_BYTES, to - from));
  for (let at = from; at < to; at += zeroes.length) {
    const end = Math.min(zeroes.length, to - at);
    writeFully(fd, { bytes: zeroes, start: 0, end, fileOffset: at });
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
}

/**
 * Removes the temporary files of incomplete checkpoints, because a full disk may have no space for
 * another one. Does nothing unless the directory contains a Walrus checkpoint, because the files
 * may belong to another program.
 */
export async function removeLeftovers(directory: string): Promise<void> {
  for (const name of CHECKPOINT_NAMES) {
    const path = `${directory}/${name}${TEMPORARY_SUFFIX}`;
    const stat = await fs.promises.lstat(path).catch(nullIfMissing);
    if (stat?.isFile() && await hasIndex(directory)) await fs.promises.rm(path);
  }
}

/** Returns whether the directory contains a Walrus checkpoint, even a corrupt one. */
export async function hasIndex(directory: string): Promise<boolean> {
  for (const name of CHECKPOINT_NAMES) {
    const bytes = await readFile(`${directory}/${name}`).catch(() => null);
    if (bytes !== null && isCheckpoint(bytes)) return true;
  }
  return false;
}

function isOwnFile(name: string): boolean {
  return name !== LOCK_FILE && !name.endsWith(TEMPORARY_SUFFIX);
}

function checkName(name: string): void {
  assert(NAME_PATTERN.test(name) && isOwnFile(name), `"${name}" must be a valid file name`);
}

function nullIfMissing(error: NodeJS.ErrnoException): null {
  if (isMissing(error)) return null;
  throw error;
}

/**
 * Resolves a symbolic link to a file. Returns `null` if the path is not a link or its target is not
 * a file.
 */
async function linkedFile(path: string): Promise<string | null> {
  const { lstat, realpath, stat } = fs.promises;
  if (!(await lstat(path).catch(nullIfMissing))?.isSymbolicLink()) return null;
  return (await stat(path).catch(nullIfMissing))?.isFile() ? await realpath(path) : null;
}

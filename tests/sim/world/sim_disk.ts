/**
 * One process's view of a simulated drive, and the faults that a drive can have.
 *
 * @module
 */

import { assert } from "../../../world/assert.ts";
import {
  type Disk,
  DiskError,
  type DiskFile,
  type DiskRange,
  type DiskRead,
  type DiskWrite,
  type OpenOptions,
} from "../../../world/disk.ts";
import { type SimDescriptor, SimInode } from "./sim_disk_inode.ts";
import type { InFlightWrite, SimDrive } from "./sim_drive.ts";

/** Operations that support fault injection. */
export type FaultyOp = "open" | "allocate" | "write" | "sync" | "read" | "remove" | "punch";

/** A scheduled fault. */
export interface DiskFault {
  op: FaultyOp;
  code: DiskError["code"];
  /** Number of calls of this kind that succeed first. Default: 0, so the next call fails. */
  after?: number;
  /** Number of calls that then fail. Default: 1. */
  times?: number;
  /** Restricts the fault to operations on this file. */
  file?: string;
  /**
   * For `open`, `allocate` and `remove`: the number of system calls that take effect before the
   * failure. Default: 0.
   *
   * | step | `allocate` | `open` | `remove` |
   * | ---- | ---------- | ------ | -------- |
   * | 1 | has resized, and rolls a growth back | has created the file, and leaves it | has unlinked, not durably |
   * | 2 | has written half of the tail, and can't roll back | | |
   */
  step?: 0 | 1 | 2;
}

/** Number of steps that {@link Disk.sync} takes per file. Several commits complete in that time. */
const SYNC_STEPS = 8;

/** Creates an error of a simulated drive. */
export function simError(op: DiskError["op"], code: DiskError["code"], file: string): DiskError {
  return new DiskError(op, code, file, `Can't ${op} ${file}: ${code} (simulated).`);
}

class SimFile implements DiskFile {
  closed = false;
  /** The descriptor that commits sync through. */
  readonly descriptor: SimDescriptor;
  /** The descriptor that {@link Disk.sync} syncs through. */
  readonly second: SimDescriptor;
  constructor(readonly name: string, readonly handle: number, readonly inode: SimInode) {
    this.sizeBytes = inode.sizeBytes;
    this.isSparse = inode.holeBytes > 0;
    this.descriptor = inode.openDescriptor();
    this.second = inode.openDescriptor();
  }
  sizeBytes: number;
  readonly isSparse: boolean;
}

/** {@link Disk} on a {@link SimDrive}. The drive's `mount` creates it, and `crash` ends it. */
export class SimDisk implements Disk {
  readonly backend = "simulated";
  readonly reason = "this is a simulation";
  readonly lost: Promise<DiskError>;
  #onLost!: (error: DiskError) => void;
  readonly #drive: SimDrive;
  #dead = false;
  #closed = false;
  /** The first sync that failed. */
  #failedSync: DiskError | null = null;
  #handles = 0;
  #committing = false;
  #writing = false;

  constructor(drive: SimDrive) {
    this.#drive = drive;
    this.lost = new Promise((resolve) => this.#onLost = resolve);
  }

  die(): void {
    this.#dead = true;
  }

  /** Notifies the process that its files were deleted. */
  noticeLoss(): void {
    if (!this.#dead && !this.#closed) this.#onLost(simError("open", "NotFound", "data"));
  }

  newBuffer(lengthBytes: number): Uint8Array {
    return new Uint8Array(lengthBytes);
  }

  list(): Promise<{ name: string; sizeBytes: number }[]> {
    return this.#run(async () => {
      await this.#pass();
      return this.#drive.names().map((name) => ({
        name,
        sizeBytes: this.#drive.lookUp(name)!.sizeBytes,
      }));
    });
  }

  open(name: string, options: OpenOptions): Promise<DiskFile> {
    return this.#run(async () => {
      await this.#pass();
      this.#maybeFail("open", name);
      let inode = this.#drive.lookUp(name);
      if (inode && options.mustBeNew) throw simError("open", "Exists", name);
      if (!inode) {
        if (!options.create) throw simError("open", "NotFound", name);
        inode = new SimInode();
        this.#drive.setName(name, inode);
        this.#maybeFail("open", name, 1);
      }
      return new SimFile(name, ++this.#handles, inode);
    });
  }

  allocate(diskFile: DiskFile, sizeBytes: number, tail?: Uint8Array): Promise<void> {
    return this.#change(async () => {
      const { inode, name, descriptor } = checkOpen(diskFile);
      await this.#pass();
      this.#maybeFail("allocate", name);
      // A drive may be over its capacity. An allocation that keeps the size needs no blocks, so it
      // works there, too.
      const growthBytes = sizeBytes - inode.sizeBytes;
      if (growthBytes !== 0) this.#drive.mustHaveCapacity("allocate", name, growthBytes);
      const formerBytes = inode.sizeBytes;
      inode.resize(sizeBytes);
      try {
        this.#maybeFail("allocate", name, 1);
      } catch (error) {
        if (sizeBytes > formerBytes) inode.resize(formerBytes);
        throw error;
      } finally {
        diskFile.sizeBytes = inode.sizeBytes;
      }
      const fault = this.#drive.maybeFault("allocate", name, 2);
      if (tail !== undefined) {
        // Copied, because the inode keeps the bytes, and a flipped bit must not reach the caller's
        // buffer.
        inode.write(sizeBytes - tail.length, tail.slice(0, fault ? tail.length >> 1 : tail.length));
      }
      if (fault) throw fault;
      await this.#pass();
      this.#mustSync(diskFile as SimFile, descriptor);
      inode.sync();
      this.#syncNames(name);
    });
  }

  punchHole({ file, fileOffset, length }: DiskRange): Promise<boolean> {
    return this.#change(async () => {
      const { inode, name } = checkOpen(file);
      await this.#pass();
      if (!this.#drive.canPunch) return false;
      // A punch that fails may have freed a part of its range.
      const hasFailed = this.#drive.maybeFault("punch", name) !== null;
      inode.punch(fileOffset, hasFailed ? length / 2 : length);
      await this.#pass();
      return !hasFailed;
    });
  }

  fillHole({ file, fileOffset, length }: DiskRange): Promise<void> {
    return this.#change(async () => {
      const { inode, name } = checkOpen(file);
      await this.#pass();
      this.#maybeFail("allocate", name);
      const bytes = inode.holeBytesIn(fileOffset, length);
      if (bytes > 0) this.#drive.mustHaveCapacity("allocate", name, bytes);
      inode.fill(fileOffset, length);
    });
  }

  closeFile(diskFile: DiskFile): Promise<void> {
    return this.#run(async () => {
      (diskFile as SimFile).closed = true;
      await this.#pass();
    });
  }

  remove(name: string): Promise<void> {
    return this.#change(async () => {
      await this.#pass();
      this.#maybeFail("remove", name);
      if (this.#drive.lookUp(name)) this.#drive.setName(name, null);
      await this.#pass();
      this.#maybeFail("remove", name, 1);
      this.#syncNames(name);
    });
  }

  commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    return this.#change(async () => {
      assert(!this.#committing, "one commit is in flight at a time");
      this.#committing = true;
      try {
        await this.#write(writes);
        const begun = syncs.map((file) => checkOpen(file).inode.writes);
        if (syncs.length > 0) await this.#pass();
        for (const [index, file] of syncs.entries()) {
          this.#mustSync(file as SimFile, (file as SimFile).descriptor);
          const { inode } = file as SimFile;
          // The sync need not cover background writes that were incomplete when it started.
          if (inode.writes === begun[index]) inode.sync();
          else inode.syncFirst(begun[index]!);
        }
      } finally {
        this.#committing = false;
      }
    });
  }

  write(writes: readonly DiskWrite[]): Promise<void> {
    return this.#change(async () => {
      assert(!this.#writing, "one write beside commits is in flight at a time");
      this.#writing = true;
      try {
        await this.#write(writes);
      } finally {
        this.#writing = false;
      }
    });
  }

  writeCached(write: DiskWrite): Promise<void> {
    return this.#change(() => Promise.resolve(this.writeNow(write)));
  }

  writeNow(write: DiskWrite): void {
    const { buffer, bufferOffset, file, fileOffset, length } = write;
    if (this.#dead) throw simError("write", "Io", file.name);
    this.#assertWritable();
    const { inode, name } = checkOpen(file);
    checkRange(write);
    this.#maybeFail("write", name);
    inode.write(fileOffset, buffer.slice(bufferOffset, bufferOffset + length));
  }

  sync(files: readonly DiskFile[]): Promise<void> {
    return this.#change(async () => {
      for (const file of files) checkOpen(file);
      const begun = files.map((file) => (file as SimFile).inode.writes);
      for (const [index, file] of files.entries()) {
        for (let step = 0; step < SYNC_STEPS; step++) await this.#pass();
        this.#mustSync(file as SimFile, (file as SimFile).second);
        this.#assertWritable();
        (file as SimFile).inode.syncFirst(begun[index]!);
      }
    });
  }

  reload(files: readonly DiskFile[]): Promise<void> {
    return this.#change(async () => {
      await this.sync(files);
      for (const file of files) this.#drive.reload(checkOpen(file).inode);
    });
  }

  read(reads: readonly DiskRead[]): Promise<void> {
    return this.#run(async () => {
      for (const read of reads) {
        checkOpen(read.file);
        checkRange(read);
      }
      for (let step = 0; step <= this.#drive.extraReadSteps; step++) await this.#pass();
      for (const read of reads) {
        this.#maybeFail("read", read.file.name);
        if (this.#drive.hasBadSector(read)) throw simError("read", "Io", read.file.name);
        const into = read.buffer.subarray(read.bufferOffset, read.bufferOffset + read.length);
        read.got = (read.file as SimFile).inode.read(read.fileOffset, into);
      }
    });
  }

  readSmall(name: string): Promise<Uint8Array | null> {
    return this.#run(async () => {
      await this.#pass();
      const inode = this.#drive.lookUp(name);
      if (!inode) return null;
      this.#maybeFail("read", name);
      return inode.copy();
    });
  }

  writeSmall(name: string, bytes: Uint8Array): Promise<void> {
    return this.#change(async () => {
      const inode = new SimInode();
      await this.#pass();
      this.#maybeFail("write", name);
      this.#drive.mustHaveCapacity("write", name, bytes.length);
      inode.replace(bytes.slice());
      // If the new file can't be synced, the old file remains.
      const fault = this.#drive.maybeFault("sync", name);
      if (fault) throw simError("write", fault.code, name);
      await this.#pass();
      this.#drive.setName(name, inode);
      await this.#pass();
      this.#syncNames(name);
    });
  }

  async close(): Promise<void> {
    if (this.#dead || this.#closed) return;
    this.#closed = true;
    await this.#pass();
    this.#drive.unmount(this);
  }

  async #write(writes: readonly DiskWrite[]): Promise<void> {
    const accepted: InFlightWrite[] = [];
    for (const write of writes) {
      const { inode } = checkOpen(write.file);
      checkRange(write);
      assert(
        inode.holeBytesIn(write.fileOffset, write.length) === 0,
        "a hole is filled before it is written",
      );
      const { buffer, bufferOffset, length } = write;
      const bytes = buffer.slice(bufferOffset, bufferOffset + length);
      const landing = { inode, offset: write.fileOffset, bytes };
      this.#drive.accept(landing);
      accepted.push(landing);
    }
    if (this.#drive.bytesPerSecond < Infinity) {
      await this.#drive.transfer(writes.reduce((sum, { length }) => sum + length, 0));
    }
    await this.#pass();
    for (const [index, landing] of accepted.entries()) {
      const { buffer, bufferOffset, file } = writes[index]!;
      checkUnchanged(landing.bytes, buffer, bufferOffset);
      try {
        this.#maybeFail("write", file.name);
        const growth = landing.offset + landing.bytes.length - landing.inode.sizeBytes;
        if (growth > 0) this.#drive.mustHaveCapacity("write", file.name, growth);
      } catch (error) {
        this.#drive.completeSomeWrites(accepted);
        throw error;
      }
      this.#drive.completeWrite(landing);
    }
  }

  /**
   * Throws if a sync of this file fails, or if lost writes have not been reported to this
   * descriptor yet.
   */
  #mustSync({ inode, name }: SimFile, descriptor: SimDescriptor): void {
    const fault = this.#drive.maybeFault("sync", name);
    if (fault) this.#drive.failSync(inode);
    if (!inode.tellsOfLoss(descriptor)) return;
    this.#failedSync ??= fault ?? simError("sync", "Io", name);
    throw this.#failedSync;
  }

  /** Makes the names of all files durable. */
  #syncNames(file: string): void {
    this.#failedSync ??= this.#drive.maybeFault("sync", file);
    this.#assertWritable();
    this.#drive.syncNames();
  }

  #assertWritable(): void {
    if (this.#failedSync !== null) throw this.#failedSync;
  }

  /**
   * Waits for one step. Never returns if the process has died, so its calls have no further effect.
   */
  async #pass(): Promise<void> {
    await this.#drive.pass();
    if (this.#dead) await new Promise<never>(() => {});
  }

  #maybeFail(op: FaultyOp, file: string, step = 0): void {
    const fault = this.#drive.maybeFault(op, file, step);
    if (fault) throw fault;
  }

  #change<T>(work: () => Promise<T>): Promise<T> {
    return this.#run(() => {
      this.#assertWritable();
      return work();
    });
  }

  async #run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#dead) return await new Promise<never>(() => {});
    assert(!this.#closed, "a disk is open while it is used");
    return await work();
  }
}

function checkOpen(file: DiskFile): SimFile {
  const simFile = file as SimFile;
  assert(!simFile.closed, `file ${file.name} is open while it is used`);
  return simFile;
}

function checkRange(
  range: { fileOffset: number; buffer: Uint8Array; bufferOffset: number; length: number },
): void {
  const { fileOffset, buffer, bufferOffset, length } = range;
  assert(
    fileOffset >= 0 && bufferOffset >= 0 && length >= 0 && bufferOffset + length <= buffer.length,
    "a transfer lies inside its buffer",
  );
}

function checkUnchanged(bytes: Uint8Array, buffer: Uint8Array, bufferOffset: number): void {
  assert(
    areEqual(bytes, buffer.subarray(bufferOffset, bufferOffset + bytes.length)),
    "a buffer does not change while the disk holds it",
  );
}

/**
 * Compares word by word where possible. Otherwise simulations would spend most of their time here.
 */
function areEqual(a: Uint8Array, b: Uint8Array): boolean {
  const words = (a.byteOffset | b.byteOffset) % 4 === 0 ? a.length >> 2 : 0;
  const left = words === 0 ? a : new Uint32Array(a.buffer, a.byteOffset, words);
  const right = words === 0 ? b : new Uint32Array(b.buffer, b.byteOffset, words);
  for (let at = 0; at < left.length; at++) if (left[at] !== right[at]) return false;
  for (let at = 4 * words; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

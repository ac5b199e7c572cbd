/**
 * A disk in memory that can lose power, fail, fill up and corrupt data, all controlled by one
 * random source.
 *
 * A {@link SimDrive} is the hardware, so it outlives processes. `mount` returns one process's
 * {@link Disk}. After `crash` (power loss) or `kill` (only the process dies) the calls of that disk
 * never settle, and the next `mount` sees what is left.
 *
 * @module
 */

import { assert } from "../../../world/assert.ts";
import type { Clock } from "../../../world/clock.ts";
import { type Disk, DiskError, type DiskRange } from "../../../world/disk.ts";
import type { Random } from "../../../world/random.ts";
import { type DiskFault, type FaultyOp, SimDisk, simError } from "./sim_disk.ts";
import { type CrashMode, SimInode } from "./sim_disk_inode.ts";

/** Options of a drive. */
export interface SimDriveOptions {
  clock: Clock;
  random: Random;
  /** Range for the duration of each step of an operation. Without it, steps are microtasks. */
  latencyMs?: { min: number; max: number };
  /** Space for all files together. Default: unlimited. */
  capacityBytes?: number;
}

/** A write that the drive has accepted, but that is not in its cache yet. */
export interface InFlightWrite {
  inode: SimInode;
  offset: number;
  bytes: Uint8Array;
}

/** Time until a process detects that its files were deleted, in milliseconds. */
const LOSS_NOTICED_MS = 2000;

const CRASH_MODES: readonly CrashMode[] = [
  "lost",
  "kept",
  "sectors",
  "sectors",
  "sectors",
  "prefix",
  "prefix",
  "subset",
];

/** The simulated hardware. It owns the files, and outlives the processes that mount it. */
export class SimDrive {
  readonly #clock: Clock;
  readonly #random: Random;
  /**
   * Duration of each step of an operation. May change at any time, for example to simulate a disk
   * that hangs.
   */
  latencyMs: { min: number; max: number };
  /** The rate that all writes share. */
  bytesPerSecond = Infinity;
  #freeAtMs = 0;
  /** Number of additional steps per read. May change at any time. */
  extraReadSteps = 0;
  /** Number of injected failures. */
  failures = 0;
  /** May change at any time, to simulate a disk that fills up or gets free space again. */
  capacityBytes: number;
  /** If false, simulates a file system that can't punch holes. */
  canPunch = true;
  /** The directory as processes see it. */
  #names = new Map<string, SimInode>();
  /** The directory after a power loss that loses all unsynced changes. */
  #durableNames = new Map<string, SimInode>();
  #pendingNames: { name: string; inode: SimInode | null }[] = [];
  #faults: (Required<Omit<DiskFault, "file">> & { file: string | undefined })[] = [];
  /** Ranges whose reads fail with an I/O error. */
  badSectors: { file: string; fileOffset: number; length: number }[] = [];
  #mounted: SimDisk | null = null;
  /** Writes that the drive has accepted, but that are not in its cache yet. */
  readonly #inFlight = new Set<InFlightWrite>();

  constructor(options: SimDriveOptions) {
    this.#clock = options.clock;
    this.#random = options.random;
    this.latencyMs = options.latencyMs ?? { min: 0, max: 0 };
    this.capacityBytes = options.capacityBytes ?? Infinity;
  }

  /**
   * Mounts the drive for one process.
   * @throws {DiskError} `Locked` while another process uses it.
   */
  mount(): Disk {
    if (this.#mounted !== null) {
      throw new DiskError(
        "open",
        "Locked",
        "",
        "The simulated drive is in use by another process.",
      );
    }
    this.#mounted = new SimDisk(this);
    return this.#mounted;
  }

  /** Kills the process (SIGKILL). The machine and its page cache continue. */
  kill(): void {
    this.#mounted?.die();
    this.#mounted = null;
    this.#completeInFlight();
  }

  /**
   * Simulates a power loss, which may lose any part of the unsynced writes. Default for `mode`:
   * random.
   */
  crash(mode?: CrashMode): void {
    this.kill();
    mode ??= CRASH_MODES[this.#random.below(CRASH_MODES.length)]!;
    const names = new Map(this.#durableNames);
    for (const [name, inodes] of this.#nameHistories()) {
      const survivors = mode === "lost"
        ? 0
        : mode === "kept"
        ? inodes.length
        : this.#random.below(inodes.length + 1);
      if (survivors === 0) continue;
      const inode = inodes[survivors - 1]!;
      if (inode) names.set(name, inode);
      else names.delete(name);
    }
    this.#pendingNames = [];
    this.#names = names;
    this.#durableNames = new Map(names);
    for (const inode of new Set(names.values())) inode.crash(mode, this.#random);
  }

  /** Makes a later operation fail. Several faults may be pending. */
  fail(fault: DiskFault): void {
    const { op, code, after = 0, times = 1, file, step = 0 } = fault;
    this.#faults.push({ op, code, after, times, file, step });
  }

  /** Whether a range overlaps one of {@link badSectors}. */
  hasBadSector({ file, fileOffset, length }: DiskRange): boolean {
    return this.badSectors.some((bad) =>
      bad.file === file.name && bad.fileOffset < fileOffset + length &&
      fileOffset < bad.fileOffset + bad.length
    );
  }

  /** Cancels all pending faults. Returns their number. */
  clearFaults(): number {
    return this.#faults.splice(0).length;
  }

  /**
   * Simulates low memory: the cache drops random clean pages. Readers notice this only after a
   * failed sync, since pages that were wrongly marked as clean are read from the disk again.
   * Returns whether readers see a change.
   */
  dropCleanPages(): boolean {
    let isChanged = false;
    for (const inode of this.#names.values()) {
      if (inode.dropCleanPages(this.#random)) isChanged = true;
    }
    return isChanged;
  }

  /** Whether the page cache may have bytes that will never reach the disk. */
  get hasLostWrites(): boolean {
    return [...this.#names.values()].some((inode) => inode.isUnbacked);
  }

  /** Names of all files, sorted. */
  names(): string[] {
    return [...this.#names.keys()].sort();
  }

  /** Whether a power loss now would lose nothing. */
  get isSynced(): boolean {
    return this.#pendingNames.length === 0 && this.#inFlight.size === 0 &&
      [...this.#names.values()].every((inode) => inode.isSynced);
  }

  get usedBytes(): number {
    let used = 0;
    for (const inode of this.#names.values()) used += inode.sizeBytes - inode.holeBytes;
    return used;
  }

  /** Corrupts one bit of a file. */
  flipBit(name: string, byteOffset: number, bit: number): void {
    this.#inode(name).flipBit(byteOffset, bit);
  }

  /** Truncates a file without notifying the process. */
  cutFile(name: string, sizeBytes: number): void {
    const inode = this.#inode(name);
    inode.replace(inode.copy().subarray(0, sizeBytes));
  }

  /** The current content of a file. */
  copyFile(name: string): Uint8Array {
    return this.#inode(name).copy();
  }

  /** The current contents of all files, by name. */
  copyFiles(): Map<string, Uint8Array> {
    return new Map(this.names().map((name) => [name, this.copyFile(name)]));
  }

  /** Replaces a file's content, for example to restore an old copy. */
  putFile(name: string, bytes: Uint8Array): void {
    let inode = this.#names.get(name);
    if (!inode) {
      inode = new SimInode();
      this.#names.set(name, inode);
    }
    inode.replace(bytes);
    this.#durableNames.set(name, inode);
    this.#pendingNames = this.#pendingNames.filter((pending) => pending.name !== name);
  }

  /** Adds a file, durably. */
  putInode(name: string, inode: SimInode): void {
    this.#names.set(name, inode);
    this.#durableNames.set(name, inode);
  }

  /** Deletes a file without notifying the process. */
  loseFile(name: string): void {
    this.#names.delete(name);
    this.#durableNames.delete(name);
    this.#pendingNames = this.#pendingNames.filter((pending) => pending.name !== name);
  }

  /**
   * Hides a file while no process runs, as if its disk were not mounted. Returns a function that
   * restores the file, unless another file has its name by then.
   */
  hideFile(name: string): () => void {
    const inode = this.#inode(name);
    const durable = this.#durableNames.get(name);
    const pending = this.#pendingNames.filter((change) => change.name === name);
    this.loseFile(name);
    return () => {
      if (this.#names.has(name)) return;
      this.#names.set(name, inode);
      if (durable !== undefined) this.#durableNames.set(name, durable);
      this.#pendingNames.push(...pending);
    };
  }

  /** Simulates a failed background writeback. The next sync of the file reports the error. */
  failWriteBack(): void {
    const dirty = [...this.#names.values()].filter((inode) => !inode.isSynced);
    if (dirty.length > 0) this.failSync(dirty[this.#random.below(dirty.length)]!);
  }

  /**
   * Deletes the directory while a process uses it. The process can still write to its open files.
   */
  deleteDirectory(): void {
    for (const name of this.names()) this.loseFile(name);
    const disk = this.#mounted;
    this.#clock.after(LOSS_NOTICED_MS, () => disk?.noticeLoss());
  }

  // Everything below is only for SimDisk.

  /** @internal */
  unmount(disk: Disk): void {
    if (this.#mounted === disk) this.#mounted = null;
  }

  /** @internal */
  lookUp(name: string): SimInode | undefined {
    return this.#names.get(name);
  }

  /** @internal Waits for the duration of one step. */
  async pass(): Promise<void> {
    const { min, max } = this.latencyMs;
    if (max === 0) return;
    const delayMs = min + (max - min) * (this.#random.nextU32() / 2 ** 32);
    await new Promise<void>((resolve) => this.#clock.after(delayMs, resolve));
  }

  /** @internal Waits until the earlier writes and this many bytes are transferred. */
  transfer(lengthBytes: number): Promise<void> {
    const nowMs = this.#clock.nowMs();
    this.#freeAtMs = Math.max(nowMs, this.#freeAtMs) + 1000 * lengthBytes / this.bytesPerSecond;
    return new Promise((resolve) => this.#clock.after(this.#freeAtMs - nowMs, resolve));
  }

  /** @internal Sets or removes a name. This is not durable until `syncNames`. */
  setName(name: string, inode: SimInode | null): void {
    if (inode) this.#names.set(name, inode);
    else this.#names.delete(name);
    this.#pendingNames.push({ name, inode });
  }

  /** @internal */
  syncNames(): void {
    this.#durableNames = new Map(this.#names);
    this.#pendingNames = [];
  }

  /** @internal Returns the pending error for this operation, if any. */
  maybeFault(op: FaultyOp, file: string, step = 0): DiskError | null {
    for (const fault of this.#faults) {
      if (fault.op !== op || fault.step !== step) continue;
      if (fault.file !== undefined && fault.file !== file) continue;
      if (fault.after > 0) {
        fault.after--;
        continue;
      }
      if (--fault.times === 0) this.#faults = this.#faults.filter((other) => other !== fault);
      this.failures++;
      return simError(op === "punch" ? "allocate" : op, fault.code, file);
    }
    return null;
  }

  /** @internal */
  mustHaveCapacity(op: "allocate" | "write", file: string, growthBytes: number): void {
    if (this.usedBytes + growthBytes > this.capacityBytes) throw simError(op, "NoSpace", file);
  }

  /** @internal Accepts a write. Until `completeWrite`, a crash may keep any part of it. */
  accept(write: InFlightWrite): void {
    this.#inFlight.add(write);
  }

  /** @internal */
  completeWrite(write: InFlightWrite): void {
    if (this.#inFlight.delete(write)) write.inode.write(write.offset, write.bytes);
  }

  /**
   * @internal Ends the writes of a failed commit or a dead process. Each is complete, torn or lost.
   */
  completeSomeWrites(writes: Iterable<InFlightWrite>): void {
    for (const write of [...writes]) {
      if (!this.#inFlight.delete(write)) continue;
      const length = [0, write.bytes.length, this.#random.below(write.bytes.length + 1)][
        this.#random.below(3)
      ]!;
      const grows = write.offset + length > write.inode.sizeBytes;
      if (length === 0 || (grows && this.usedBytes >= this.capacityBytes)) continue;
      write.inode.write(write.offset, write.bytes.subarray(0, length));
    }
  }

  /** @internal */
  failSync(inode: SimInode): void {
    inode.failSync(this.#random);
  }

  /** @internal */
  reload(inode: SimInode): void {
    inode.reload(this.#random);
  }

  #completeInFlight(): void {
    this.completeSomeWrites(this.#inFlight);
  }

  #nameHistories(): Map<string, (SimInode | null)[]> {
    const histories = new Map<string, (SimInode | null)[]>();
    for (const { name, inode } of this.#pendingNames) {
      const history = histories.get(name);
      if (history) history.push(inode);
      else histories.set(name, [inode]);
    }
    return histories;
  }

  #inode(name: string): SimInode {
    const inode = this.#names.get(name);
    assert(inode, `the simulated file ${name} exists`);
    return inode;
  }
}

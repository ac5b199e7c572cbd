/**
 * Corrupts disks: flips bits, damages ranges and files, and restores old copies of files. At most
 * one machine has a corrupt disk until that disk is replaced. The cluster must lose no data while a
 * minority of the replicas is corrupt.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { damageDirectory, type Files } from "../../helpers/storage/disk_damage.ts";
import type { SeededRandom, SimDrive } from "../world/mod.ts";
import type { Machine } from "../machine.ts";

/** Number of bytes to search for a nonzero byte. */
const SEARCH_BYTES = 64 * 1024;

/** Injects the disk corruption of one simulation, and tracks the affected machine. */
export class DiskCorruption {
  readonly #random: SeededRandom;
  #victim: Machine | null = null;
  #drive: SimDrive | null = null;
  #hasCorrupted = false;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** The machine with the corrupt disk. `null` if there is none, or if its disk was replaced. */
  get victim(): Machine | null {
    return this.#victim !== null && this.#victim.drive === this.#drive ? this.#victim : null;
  }

  /** Whether anything other than a fence was corrupted in this simulation. */
  get hasCorrupted(): boolean {
    return this.#hasCorrupted;
  }

  /** Whether this machine's disk may be corrupted now. */
  mayCorrupt(machine: Machine): boolean {
    return this.victim === null || this.victim === machine;
  }

  /** Flips a bit in a nonzero byte. Returns its location. */
  flip(machine: Machine): string | null {
    const file = this.#pickFile(machine);
    if (file === null) return null;
    const bytes = machine.drive.copyFile(file);
    const from = this.#random.below(bytes.length);
    for (let n = 0; n < Math.min(SEARCH_BYTES, bytes.length); n++) {
      const at = (from + n) % bytes.length;
      if (bytes[at] === 0) continue;
      machine.drive.flipBit(file, at, this.#random.below(8));
      return `${machine.host} ${file} at ${at}`;
    }
    return null;
  }

  /** Flips a bit in each occurrence of `pattern` on the disk. Returns whether there was any. */
  flipIn(machine: Machine, pattern: Uint8Array): boolean {
    const { drive } = machine;
    let isFound = false;
    for (const file of drive.names()) {
      const bytes = Buffer.from(drive.copyFile(file));
      for (let at = bytes.indexOf(pattern); at >= 0; at = bytes.indexOf(pattern, at + 1)) {
        drive.flipBit(file, at + this.#random.below(pattern.length), this.#random.below(8));
        isFound = true;
      }
    }
    if (isFound) this.#note(machine);
    return isFound;
  }

  /**
   * Damages a range or a whole file. `older` is an earlier copy of the disk. The machine's node
   * must be down.
   */
  damage(machine: Machine, older: Files): string {
    const { drive, host } = machine;
    const damage = damageDirectory(drive.copyFiles(), { older, random: this.#random });
    if (damage.bytes === null) drive.loseFile(damage.name);
    else drive.putFile(damage.name, damage.bytes);
    this.#note(machine);
    this.#hasCorrupted = true;
    return `${host}: ${damage.description}`;
  }

  /** Copies the disk. Returns a function that calls {@link damage} with that copy. */
  prepareDamage(machine: Machine): (() => string) | null {
    const { drive } = machine;
    if (this.#pickFile(machine) === null) return null;
    const older = drive.copyFiles();
    return () => machine.drive === drive && drive.usedBytes > 0 ? this.damage(machine, older) : "";
  }

  /**
   * Copies a file. Returns a function that restores the copy, which requires the machine's node to
   * be down.
   */
  copy(machine: Machine): (() => string) | null {
    const { drive } = machine;
    const file = this.#pickFile(machine);
    if (file === null) return null;
    const bytes = drive.copyFile(file);
    return () => {
      if (machine.drive === drive) drive.putFile(file, bytes);
      return `${machine.host} ${file}`;
    };
  }

  #pickFile(machine: Machine): string | null {
    const files = machine.drive.names().filter((name) => machine.drive.copyFile(name).length > 0);
    if (files.length === 0) return null;
    this.#note(machine);
    this.#hasCorrupted = true;
    return this.#random.pick(files);
  }

  #note(machine: Machine): void {
    machine.isCorrupt = true;
    this.#victim = machine;
    this.#drive = machine.drive;
  }
}

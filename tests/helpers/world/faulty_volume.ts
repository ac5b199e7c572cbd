/**
 * A real file system with the faults that disks have: ext4 on a loop device, whose blocks are in memory. It needs the
 * rights to mount.
 *
 * @module
 */

import { statfs } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";
import { openLibc } from "../../../world/real/libc.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** What memory the device may take besides its blocks. */
const SPARE_KIB = 4096;
/**
 * The memory's unit, and so the file system's. ⛔ The device reports success for a request of which it could write the first part
 * only. With smaller blocks, a request may begin in a page that has memory and end in one that gets none.
 */
const PAGE_BYTES = 4096;
/** Larger than a few files' names, and smaller than any data file. */
const JOURNAL_MIB = 4;
/** `EXT4_IOC_SHUTDOWN`, and its flag for "write nothing more, not even the journal". */
const SHUTDOWN = 0x8004587d;
const SHUTDOWN_NO_LOG_FLUSH = 2;
/** How long a process that dies or starts another one may keep a file system busy, milliseconds. */
const BUSY_MS_MAX = 5000;
/** How long the kernel may take to release a device, milliseconds. */
const RELEASE_MS_MAX = 60_000;
const POLL_MS = 20;

/** A mounted volume. */
export class FaultyVolume {
  /** Its root. */
  readonly path: string;
  readonly #folder: string;
  readonly #sizeKiB: number;
  #device = "";

  private constructor(folder: string, sizeMiB: number) {
    this.#folder = folder;
    this.#sizeKiB = sizeMiB * KIB;
    this.path = `${folder}/volume`;
  }

  /** Calls `work` with a new, empty volume, and removes it afterwards. */
  static async with<T>(
    { sizeMiB }: { sizeMiB: number },
    work: (volume: FaultyVolume) => Promise<T>,
  ): Promise<T> {
    const folder = await Deno.makeTempDir({ prefix: "walrus-volume-" });
    const volume = new FaultyVolume(folder, sizeMiB);
    const remove = async () => {
      await volume.#unmount();
      await unmount(volume.#memory);
      await Deno.remove(folder, { recursive: true });
    };
    try {
      await volume.#create();
      const result = await work(volume);
      await remove();
      return result;
    } catch (error) {
      await remove().catch(() => {}); // the first error says more
      throw error;
    }
  }

  /** Why there can be none on this machine; `null` if there can. */
  static whyNot(): Promise<string | null> {
    return FaultyVolume.with({ sizeMiB: 8 }, () => Promise.resolve(null))
      .catch(() => "a loop device can't be mounted here");
  }

  /**
   * From now on the device refuses writes to blocks that have no content yet. The file system has promised the room: so the
   * page cache takes such a write, and its sync fails. A few pages may still find room.
   */
  async refuseNewBlocks(): Promise<void> {
    // It can't be less than what is used, which may grow meanwhile.
    for (let isTooLow = true; isTooLow;) {
      const { blocks, bfree, bsize } = await statfs(this.#memory);
      const limited = this.#limitMemory((blocks - bfree) * bsize / KIB);
      isTooLow = await limited.then(() => false, () => true);
    }
  }

  async acceptNewBlocks(): Promise<void> {
    await this.#limitMemory(this.#sizeKiB + SPARE_KIB);
  }

  /** Fills the file system, except for so many bytes. */
  async fill({ leaveBytes }: { leaveBytes: number }): Promise<void> {
    // Others may take room meanwhile. Then there is less left.
    for (let isTooMuch = true; isTooMuch;) {
      const { bavail, bsize } = await statfs(this.path);
      const bytes = Math.floor(bavail * bsize - leaveBytes);
      if (bytes <= 0) return;
      const filled = run("fallocate", "--length", `${bytes}`, this.#ballast);
      isTooMuch = await filled.then(() => false, async (error) => {
        if (!/No space left/.test(String(error))) throw error;
        await this.freeCapacity();
        return true;
      });
    }
  }

  async freeCapacity(): Promise<void> {
    await Deno.remove(this.#ballast).catch(() => {}); // there is none
  }

  /** All writes wait from now on, and none fails. Returns what ends that. ⛔ Until then no process that writes can end. */
  async hang(): Promise<() => Promise<unknown>> {
    await run("fsfreeze", "--freeze", this.path);
    return () => run("fsfreeze", "--unfreeze", this.path);
  }

  /** The power fails: from now on nothing reaches the device, and all calls on the volume's files fail. */
  cutPower(): void {
    const libc = openLibc({
      ioctl: { parameters: ["i32", "usize", "buffer"], result: "i32" },
      open: { parameters: ["buffer", "i32"], result: "i32" },
      close: { parameters: ["i32"], result: "i32" },
    })!;
    const { ioctl, open, close } = libc.symbols;
    const fd = open(new TextEncoder().encode(`${this.path}\0`), 0);
    const result = ioctl(fd, SHUTDOWN, Uint32Array.of(SHUTDOWN_NO_LOG_FLUSH));
    close(fd);
    libc.close();
    if (result !== 0) throw new Error(`the power of ${this.path} can't be cut`);
  }

  /** The machine starts again. End all processes that have files of the volume open before. */
  async restart(): Promise<void> {
    await this.#unmount();
    await this.#mount();
  }

  /** The loop devices that can write to the volume's blocks, one on each line. */
  loopDevices(): Promise<string> {
    return run("losetup", "--associated", this.#image);
  }

  get #memory(): string {
    return `${this.#folder}/memory`;
  }
  get #ballast(): string {
    return `${this.path}/ballast`;
  }
  get #image(): string {
    return `${this.#memory}/image`;
  }

  async #create(): Promise<void> {
    await Deno.mkdir(this.#memory);
    const sizeKiB = this.#sizeKiB;
    await run("mount", "-t", "tmpfs", "-o", `size=${sizeKiB + SPARE_KIB}k`, "tmpfs", this.#memory);
    await run("truncate", "--size", `${sizeKiB}K`, this.#image);
    const options = "nodiscard,lazy_itable_init=0,lazy_journal_init=0";
    const journal = sizeKiB * KIB > 4 * JOURNAL_MIB * MIB ? ["-J", `size=${JOURNAL_MIB}`] : [];
    const layout = ["-b", `${PAGE_BYTES}`, "-m", "0", "-E", options, ...journal];
    await run("mkfs.ext4", "-q", "-F", ...layout, this.#image);
    // All blocks get memory, and then those without a content lose it. So the file system's own blocks keep theirs.
    await run("fallocate", "--length", `${sizeKiB}K`, this.#image);
    await this.#mount();
    await run("fstrim", this.path);
  }

  async #mount(): Promise<void> {
    await Deno.mkdir(this.path);
    this.#device = await run("losetup", "--find", "--show", this.#image);
    await run("mount", this.#device, this.path);
    // So a request has one page, and is written whole or not at all.
    const queue = `/sys/block/${this.#device.split("/").at(-1)}/queue/max_sectors_kb`;
    await Deno.writeTextFile(queue, `${PAGE_BYTES / KIB}`);
  }

  /**
   * ⛔ Resolves only when the kernel has released the file system and its device. Otherwise a test sees corruption that no
   * power cut causes:
   *
   * 1. Another test creates a mount namespace, which copies all mounts.
   * 2. This volume is unmounted. Its file system lives on in that namespace, with dirty metadata blocks.
   * 3. The volume is mounted again, and the test writes to it.
   * 4. The namespace ends. The old file system writes its blocks to the image, over newer extent trees.
   */
  async #unmount(): Promise<void> {
    if (this.#device === "") return;
    await unmount(this.path);
    await run("losetup", "--detach", this.#device);
    this.#device = "";
    const endMs = performance.now() + RELEASE_MS_MAX;
    while (await this.loopDevices() !== "") {
      if (performance.now() > endMs) throw new Error(`the device of ${this.path} is still in use`);
      await delay(POLL_MS);
    }
  }

  async #limitMemory(sizeKiB: number): Promise<void> {
    await run("mount", "-o", `remount,size=${sizeKiB}k`, this.#memory);
  }
}

/** Runs a program, and returns its output. */
async function run(command: string, ...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(command, { args }).output();
  const decoder = new TextDecoder();
  if (!success) throw new Error(`${command} ${args.join(" ")}: ${decoder.decode(stderr)}`);
  return decoder.decode(stdout).trim();
}

/**
 * Unmounts a file system in all mount namespaces: Linux detaches the copies when the mount point is removed (rmdir(2)).
 *
 * Another test's worker may be starting a child process, which has copies of all open files until its exec. Meanwhile
 * the file system is busy.
 */
async function unmount(path: string): Promise<void> {
  const endMs = performance.now() + BUSY_MS_MAX;
  for (;;) {
    try {
      await run("umount", path);
      break;
    } catch (error) {
      if (/not mounted|no mount point/.test(String(error))) break;
      if (performance.now() > endMs) {
        await run("umount", "--lazy", path);
        break;
      }
      await delay(POLL_MS);
    }
  }
  await Deno.remove(path);
}

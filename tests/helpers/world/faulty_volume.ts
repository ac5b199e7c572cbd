/**
 * A real file system with injectable disk faults: ext4 on a memory-backed loop device. It requires
 * permission to mount.
 *
 * @module
 */

import { statfs } from "node:fs/promises";
import { basename } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { openLibc } from "../../../world/real/libc.ts";
import { setQueueAttribute } from "./queue_attribute.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** Memory that the device may use in addition to its blocks. */
const SPARE_KIB = 4096;
/**
 * The page size, which is also the file system's block size. The device reports success for a
 * request that it wrote only partially. With smaller blocks, a request could start in an allocated
 * page and end in one that gets no memory.
 */
const PAGE_BYTES = 4096;
/** Size of the ext4 journal: enough for a few directory entries, and smaller than any data file. */
const JOURNAL_MIB = 4;
/** `EXT4_IOC_SHUTDOWN`, and its flag that flushes neither data nor the journal. */
const SHUTDOWN = 0x8004587d;
const SHUTDOWN_NO_LOG_FLUSH = 2;
/**
 * Maximum time for which an exiting or forking process keeps a file system busy, in milliseconds.
 */
const BUSY_MS_MAX = 5000;
/** Timeout for the kernel to release a device, in milliseconds. */
const RELEASE_MS_MAX = 60_000;
const POLL_MS = 20;

/** Owns a mounted volume, and injects faults into it. */
export class FaultyVolume {
  /** The mount point. */
  readonly path: string;
  readonly #folder: string;
  readonly #sizeKiB: number;
  #device = "";
  #requestLimit: Disposable | null = null;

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
    await using volume = await FaultyVolume.open({ sizeMiB });
    return await work(volume);
  }

  /** Returns a new, empty volume. Disposal removes it. */
  static async open({ sizeMiB }: { sizeMiB: number }): Promise<FaultyVolume> {
    const folder = await Deno.makeTempDir({ prefix: "walrus-volume-" });
    await using onFailure = new AsyncDisposableStack();
    const volume = onFailure.use(new FaultyVolume(folder, sizeMiB));
    await volume.#create();
    onFailure.move();
    return volume;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#unmount();
    await unmount(this.#memory);
    await Deno.remove(this.#folder, { recursive: true });
  }

  /** Returns why this host can't create a volume, or `null` if it can. */
  static whyNot(): Promise<string | null> {
    return FaultyVolume.with({ sizeMiB: 8 }, () => Promise.resolve(null))
      .catch(() => "a loop device can't be mounted here");
  }

  /**
   * Makes the device fail writes to unallocated blocks. The file system still reports free space,
   * so the page cache accepts such a write, and the sync fails. A few more pages may still succeed.
   */
  async refuseNewBlocks(): Promise<void> {
    // The limit can't be below the current usage, which may grow concurrently.
    for (let isTooLow = true; isTooLow;) {
      const { blocks, bfree, bsize } = await statfs(this.#memory);
      const limited = this.#limitMemory((blocks - bfree) * bsize / KIB);
      isTooLow = await limited.then(() => false, () => true);
    }
  }

  async acceptNewBlocks(): Promise<void> {
    await this.#limitMemory(this.#sizeKiB + SPARE_KIB);
  }

  /** Fills the file system, leaving `leaveBytes` free. */
  async fill({ leaveBytes }: { leaveBytes: number }): Promise<void> {
    // Other processes may allocate space concurrently, which leaves less to fill.
    for (let isTooMuch = true; isTooMuch;) {
      const { bavail, bsize } = await statfs(this.path);
      const bytes = Math.floor(bavail * bsize - leaveBytes);
      if (bytes <= 0) return;
      const { size } = await Deno.stat(this.#ballast).catch(() => ({ size: 0 }));
      const filled = run("fallocate", "--length", `${size + bytes}`, this.#ballast);
      isTooMuch = await filled.then(() => false, async (error) => {
        if (!/No space left/.test(String(error))) throw error;
        await this.freeCapacity();
        return true;
      });
    }
  }

  async freeCapacity(): Promise<void> {
    await Deno.remove(this.#ballast).catch(() => {}); // it may not exist
  }

  /**
   * Limits the write rate of this process's cgroup until disposal, as a cloud volume does. It needs
   * the controller `blkio` of cgroup v1, or `io` of v2.
   */
  limitWrites(bytesPerSecond: number): Disposable {
    const device = Deno.readTextFileSync(`/sys/block/${basename(this.#device)}/dev`).trim();
    const groups = Deno.readTextFileSync("/proc/self/cgroup");
    const [v1, v2] = [/:blkio:(.*)/, /^0::(.*)/m].map((pattern) => pattern.exec(groups)?.[1]);
    const setLimit = (rate: number | null) => {
      const [file, value] = v1 === undefined
        ? [`${v2}/io.max`, `wbps=${rate ?? "max"}`]
        : [`/blkio${v1}/blkio.throttle.write_bps_device`, rate ?? 0];
      Deno.writeTextFileSync(`/sys/fs/cgroup${file}`, `${device} ${value}`);
    };
    setLimit(bytesPerSecond);
    return { [Symbol.dispose]: () => setLimit(null) };
  }

  /**
   * Blocks all writes without failing them. Returns a function that unblocks them. Until then no
   * writer can exit.
   */
  async hang(): Promise<() => Promise<unknown>> {
    await run("fsfreeze", "--freeze", this.path);
    return () => run("fsfreeze", "--unfreeze", this.path);
  }

  /**
   * Simulates a power failure: no more writes reach the device, and all calls on the volume's files
   * fail.
   */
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

  /** Simulates a reboot. First stop all processes that have open files on the volume. */
  async restart(): Promise<void> {
    await this.#unmount();
    await this.#mount();
  }

  /** Lists the loop devices that are attached to the volume's image, one per line. */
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
    // Allocate all blocks, and then deallocate the empty ones. The file system's metadata blocks
    // stay allocated.
    await run("fallocate", "--length", `${sizeKiB}K`, this.#image);
    await this.#mount();
    await run("fstrim", this.path);
  }

  async #mount(): Promise<void> {
    await Deno.mkdir(this.path);
    this.#device = await run("losetup", "--find", "--show", this.#image);
    await run("mount", this.#device, this.path);
    // Limit requests to one page, so that each one is atomic.
    const limit = { name: "max_sectors_kb", value: `${PAGE_BYTES / KIB}` };
    this.#requestLimit = setQueueAttribute(this.#device, limit);
  }

  /**
   * Resolves only when the kernel has released the file system and its device. Otherwise a test
   * sees corruption that no power failure causes:
   *
   * 1. Another test creates a mount namespace, which copies all mounts.
   * 2. This volume is unmounted. Its file system stays mounted in that namespace, with dirty
   *    metadata blocks.
   * 3. The volume is mounted again, and the test writes to it.
   * 4. The namespace is destroyed. The old file system writes its blocks to the image, over newer
   *    extent trees.
   */
  async #unmount(): Promise<void> {
    if (this.#device === "") return;
    await unmount(this.path);
    this.#requestLimit?.[Symbol.dispose]();
    this.#requestLimit = null;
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
 * Unmounts a file system in all mount namespaces: Linux detaches the copies when the mount point is
 * removed (rmdir(2)).
 *
 * Another test's worker may be spawning a child process, which inherits all open files until it
 * calls exec. Until then the file system is busy.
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

/**
 * Runs programs under a real memory limit, with cgroup v1 or v2. It needs write access to the
 * cgroup file system.
 *
 * @module
 */

/** The mount point and file names of each cgroup version. */
const VERSIONS = [
  {
    root: "/sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    noSwap: ["memory.swappiness", "0"],
    events: "memory.oom_control",
    peak: "memory.max_usage_in_bytes",
    anonymous: "rss",
  },
  {
    root: "/sys/fs/cgroup",
    limit: "memory.max",
    noSwap: ["memory.swap.max", "0"],
    events: "memory.events",
    peak: "memory.peak",
    anonymous: "anon",
  },
] as const;

type Version = typeof VERSIONS[number];

/** A cgroup with a memory limit and without swap. */
export class MemoryCgroup {
  readonly #path: string;
  readonly #version: Version;

  private constructor(path: string, version: Version) {
    this.#path = path;
    this.#version = version;
  }

  /** Creates a cgroup. Returns `null` if the host doesn't allow it. */
  static create(limitBytes: number): MemoryCgroup | null {
    for (const version of VERSIONS) {
      const path = `${version.root}/walrus-test-${crypto.randomUUID()}`;
      if (!succeeds(() => Deno.mkdirSync(path))) continue;
      const write = (file: string, text: string) =>
        succeeds(() => Deno.writeTextFileSync(`${path}/${file}`, text, { create: false }));
      if (write(version.limit, `${limitBytes}`)) {
        // The file is missing if the kernel has no swap.
        write(version.noSwap[0], version.noSwap[1]);
        return new MemoryCgroup(path, version);
      }
      Deno.removeSync(path);
    }
    return null;
  }

  /** Returns a command line that runs `command` in this cgroup, with the same process id. */
  wrap(command: readonly string[]): string[] {
    return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', `${this.#path}/cgroup.procs`, ...command];
  }

  /** Peak usage, in bytes. It includes the page cache, which the kernel reclaims at the limit. */
  get peakBytes(): number {
    return Number(this.#read(this.#version.peak));
  }

  /** Memory that the kernel can't reclaim, in bytes. */
  get anonymousBytes(): number {
    return this.#field("memory.stat", this.#version.anonymous);
  }

  /** Number of OOM kills in this cgroup. */
  get oomKills(): number {
    return this.#field(this.#version.events, "oom_kill");
  }

  /** Removes the cgroup. Call it after its processes have exited. */
  remove(): void {
    Deno.removeSync(this.#path);
  }

  #field(file: string, name: string): number {
    return Number(new RegExp(`^${name} (\\d+)$`, "m").exec(this.#read(file))?.[1]);
  }

  #read(file: string): string {
    return Deno.readTextFileSync(`${this.#path}/${file}`);
  }
}

function succeeds(work: () => void): boolean {
  try {
    work();
    return true;
  } catch {
    return false;
  }
}

/**
 * Reads the CPU, memory and disk usage of processes from Linux's `/proc`.
 *
 * @module
 */

/** Duration of a clock tick in `/proc`, in microseconds. */
const TICK_US = 10_000;
const BYTES_PER_KB = 1024;
const SECTOR_BYTES = 512;
/** The process flag `PF_KTHREAD`. */
const KERNEL_THREAD = 0x200000;

/** Returns the total CPU time of all threads of a process, in microseconds. */
export function cpuTimeUsOf(pid: number): number {
  return usedUsOf(statOf(pid));
}

/**
 * Returns the CPU time of a process's main thread, in microseconds. In a node, that thread serves
 * the clients.
 */
export function mainThreadUsOf(pid: number): number {
  return usedUsOf(statOf(`${pid}/task/${pid}`));
}

function usedUsOf(fields: readonly number[]): number {
  return (fields[11]! + fields[12]!) * TICK_US;
}

/** Returns the fields of proc_pid_stat(5), starting with the third. */
function statOf(pid: number | string): number[] {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // They follow the command name, which is in parentheses and may contain any character.
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ").map(Number);
}

/**
 * Returns the CPU time of all processes except this one, its descendants and kernel threads, in
 * ticks.
 */
export function otherProcessesTicks(): number {
  const all = new Map<number, number[]>();
  for (const { name } of Deno.readDirSync("/proc")) {
    try {
      if (/^\d+$/.test(name)) all.set(Number(name), statOf(Number(name)));
    } catch {
      // The process has just exited, so its time is now accounted to its parent.
    }
  }
  const isOurs = (pid: number): boolean =>
    pid === Deno.pid || (all.has(pid) && isOurs(all.get(pid)![1]!));
  let ticks = 0;
  for (const [pid, fields] of all) {
    if (isOurs(pid) || (fields[6]! & KERNEL_THREAD) !== 0) continue;
    ticks += fields[11]! + fields[12]! + fields[13]! + fields[14]!;
  }
  return ticks;
}

/** Returns the resident set size of a process, in bytes. */
export function residentBytesOf(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)![1]) * BYTES_PER_KB;
}

/**
 * Returns the host's total CPU time since boot, in ticks. `stolen` is the steal time of
 * proc_stat(5).
 */
export function machineTicks(): { all: number; stolen: number } {
  const [line] = Deno.readTextFileSync("/proc/stat").split("\n");
  const ticks = line!.split(/\s+/).slice(1, 9).map(Number);
  return { all: ticks.reduce((sum, value) => sum + value, 0), stolen: ticks[7]! };
}

/** Returns the peak resident set size of a process, in bytes. */
export function peakBytesOf(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)![1]) * BYTES_PER_KB;
}

/**
 * Returns the JIT compiler threads of a JVM, with their CPU time in microseconds. Other processes
 * have none.
 */
export function jvmCompilersOf(pid: number): { id: number; us: number }[] {
  return [...Deno.readDirSync(`/proc/${pid}/task`)].flatMap(({ name }) => {
    try {
      const thread = `${pid}/task/${name}`;
      if (!/^C\d Compiler/.test(Deno.readTextFileSync(`/proc/${thread}/comm`))) return [];
      return { id: Number(name), us: usedUsOf(statOf(thread)) };
    } catch {
      return []; // The thread has just exited.
    }
  });
}

/**
 * Returns the bytes that all processes have written to the block device of `path`, or `null` if it
 * has none.
 */
export function deviceBytesWritten(path: string): number | null {
  const { dev } = Deno.statSync(path);
  // The encoding of makedev(3).
  const major = (dev >>> 8) & 0xfff;
  const minor = (dev & 0xff) | ((dev >>> 12) & 0xfff00);
  const fields = Deno.readTextFileSync("/proc/diskstats").split("\n")
    .map((line) => line.trim().split(/\s+/).map(Number))
    .find((fields) => fields[0] === major && fields[1] === minor);
  return fields ? fields[9]! * SECTOR_BYTES : null;
}

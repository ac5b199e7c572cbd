/**
 * What a process uses, as Linux counts it.
 *
 * @module
 */

/** The unit of the times in `/proc`, in microseconds. */
const TICK_US = 10_000;
const BYTES_PER_KB = 1024;
/** `PF_KTHREAD`, among the flags of a process. */
const KERNEL_THREAD = 0x200000;

/** The processor time of all threads of a process since its start, in microseconds. */
export function processorUsOf(pid: number): number {
  return usedUsOf(statOf(pid));
}

/** The same for its first thread, which in a node serves the clients. */
export function mainThreadUsOf(pid: number): number {
  return usedUsOf(statOf(`${pid}/task/${pid}`));
}

function usedUsOf(fields: readonly number[]): number {
  return (fields[11]! + fields[12]!) * TICK_US;
}

/** The fields of proc_pid_stat(5), from the third on. */
function statOf(pid: number | string): number[] {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // They follow the command's name in brackets, which may have any character in it.
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ").map(Number);
}

/** Processor time of all programs but this one and those that it started, in ticks. The kernel's threads don't count. */
export function strangersTicks(): number {
  const all = new Map<number, number[]>();
  for (const { name } of Deno.readDirSync("/proc")) {
    try {
      if (/^\d+$/.test(name)) all.set(Number(name), statOf(Number(name)));
    } catch {
      // It has just ended. Then its parent has its time.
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

/** The resident memory of a process, in bytes. */
export function residentBytesOf(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)![1]) * BYTES_PER_KB;
}

/** Processor time of the machine since its start, in ticks; `stolen`: what its host took, proc_stat(5). */
export function machineTicks(): { all: number; stolen: number } {
  const [line] = Deno.readTextFileSync("/proc/stat").split("\n");
  const ticks = line!.split(/\s+/).slice(1, 9).map(Number);
  return { all: ticks.reduce((sum, value) => sum + value, 0), stolen: ticks[7]! };
}

/** The most resident memory that a process has had, in bytes. */
export function peakBytesOf(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)![1]) * BYTES_PER_KB;
}

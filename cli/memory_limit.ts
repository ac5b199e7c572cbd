/**
 * Finds the memory budget of `walrus serve`: from `--memory`, the cgroup's limit, or the machine.
 *
 * @module
 */

import { totalmem } from "node:os";
import { MEMORY_BYTES_MIN } from "../server/common/mod.ts";
import type { Logger } from "../world/mod.ts";
import { readTextOrNull } from "../world/real/mod.ts";

const MIB = 1024 * 1024;
/** Part of a machine's memory that a node takes by default. The rest is for the page cache and other programs. */
const MACHINE_FRACTION = 1 / 2;

/** What limits the process, in bytes. */
export interface MemoryLimits {
  readonly machineBytes: number;
  /** `Infinity`: no cgroup has a limit. */
  readonly cgroupBytes: number;
}

/** Returns the text of a file, or `null` if it can't be read. */
export type ReadText = (path: string) => string | null;

/** Reads the limits of this process. */
export function readMemoryLimits(): MemoryLimits {
  return { machineBytes: totalmem(), cgroupBytes: cgroupLimitBytes(readTextOrNull) };
}

/**
 * Returns the lowest memory limit of the process's cgroup and its visible ancestors, for version 1 or 2. With version 2,
 * `memory.high` counts, too: above it, the kernel slows the process down.
 */
export function cgroupLimitBytes(read: ReadText): number {
  const limits = [Infinity];
  const memberships = (read("/proc/self/cgroup") ?? "").split("\n");
  for (const mount of (read("/proc/self/mountinfo") ?? "").split("\n")) {
    // The fields are those of proc_pid_mountinfo(5).
    const [mountFields = "", systemFields = ""] = mount.split(" - ");
    const [, , , root = "", mountPoint = ""] = mountFields.split(" ");
    const [type, , options = ""] = systemFields.split(" ");
    const isV1 = type === "cgroup" && options.split(",").includes("memory");
    if (!isV1 && type !== "cgroup2") continue;
    const pattern = isV1 ? /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/ : /^0::(.*)$/;
    const path = memberships.map((line) => pattern.exec(line)?.[1]).find(Boolean) ?? "/";
    // In a container, the mount point may be the container's cgroup, while the path is that of the host.
    const names = path.startsWith(root) ? path.slice(root.length).split("/").filter(Boolean) : [];
    for (let depth = 0; depth <= names.length; depth++) {
      for (const file of isV1 ? ["memory.limit_in_bytes"] : ["memory.max", "memory.high"]) {
        const bytes = Number(read([mountPoint, ...names.slice(0, depth), file].join("/")));
        if (bytes > 0) limits.push(bytes);
      }
    }
  }
  return Math.min(...limits);
}

/**
 * Returns the budget in bytes, and logs where it comes from.
 *
 * @param flagBytes The value of `--memory`, or `null`.
 */
export function chooseMemoryBytes(
  flagBytes: number | null,
  { cgroupBytes, logger, machineBytes }: MemoryLimits & { logger: Logger },
): number {
  const [wantedBytes, source] = flagBytes !== null
    ? [flagBytes, "--memory"]
    : cgroupBytes < machineBytes
    ? [cgroupBytes, "the cgroup's limit"]
    : [MACHINE_FRACTION * machineBytes, "half of the machine's memory"];
  const bytes = Math.max(MEMORY_BYTES_MIN, MIB * Math.floor(wantedBytes / MIB));
  logger.log("info", `Memory budget: ${mibText(bytes)}`, { source });
  const limitBytes = Math.min(cgroupBytes, machineBytes);
  if (bytes > limitBytes) {
    const advice = limitBytes < MEMORY_BYTES_MIN
      ? `raise the limit to at least ${mibText(MEMORY_BYTES_MIN)}`
      : "lower --memory, or raise the limit";
    logger.log(
      "warn",
      `the process may use only ${mibText(limitBytes)}, so the kernel may kill it: ${advice}`,
    );
  }
  return bytes;
}

function mibText(bytes: number): string {
  return `${Math.floor(bytes / MIB)} MiB`;
}

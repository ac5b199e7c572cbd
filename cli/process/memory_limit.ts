/**
 * Determines the memory budget of `walrus serve` from `--memory`, the cgroup limit, or the host's
 * memory.
 *
 * @module
 */

import { totalmem } from "node:os";
import { MEMORY_BYTES_MIN } from "../../server/common/mod.ts";
import type { Logger } from "../../world/mod.ts";
import { readTextOrNull } from "../../world/real/mod.ts";

const MIB = 1024 * 1024;
/**
 * Default fraction of host memory for a node. The remainder is left for the page cache and other
 * processes.
 */
const HOST_FRACTION = 1 / 2;

/** The memory limits of the process, in bytes. */
export interface MemoryLimits {
  readonly hostBytes: number;
  /** `Infinity` if no cgroup sets a limit. */
  readonly cgroupBytes: number;
}

/** Returns the text of a file, or `null` if it can't be read. */
export type ReadText = (path: string) => string | null;

/** Reads the limits of this process. */
export function readMemoryLimits(): MemoryLimits {
  return { hostBytes: totalmem(), cgroupBytes: cgroupLimitBytes(readTextOrNull) };
}

/**
 * Returns the lowest memory limit of the process's cgroup and its visible ancestors, for cgroup v1
 * or v2. In v2, `memory.high` also counts, because the kernel throttles the process above it.
 */
export function cgroupLimitBytes(read: ReadText): number {
  const limits = [Infinity];
  const memberships = (read("/proc/self/cgroup") ?? "").split("\n");
  for (const mount of (read("/proc/self/mountinfo") ?? "").split("\n")) {
    // See proc_pid_mountinfo(5) for the fields.
    const [mountFields = "", systemFields = ""] = mount.split(" - ");
    const [, , , root = "", mountPoint = ""] = mountFields.split(" ");
    const [type, , options = ""] = systemFields.split(" ");
    const isV1 = type === "cgroup" && options.split(",").includes("memory");
    if (!isV1 && type !== "cgroup2") continue;
    const pattern = isV1 ? /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/ : /^0::(.*)$/;
    const path = memberships.map((line) => pattern.exec(line)?.[1]).find(Boolean) ?? "/";
    // In a container, the mount point may be the container's cgroup, while the path is relative to
    // the host's root.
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
 * Returns the memory budget in bytes, and logs its source.
 *
 * @param flagBytes The value of `--memory`, or `null`.
 */
export function chooseMemoryBytes(
  flagBytes: number | null,
  { cgroupBytes, logger, hostBytes }: MemoryLimits & { logger: Logger },
): number {
  const [wantedBytes, source] = flagBytes !== null
    ? [flagBytes, "--memory"]
    : cgroupBytes < hostBytes
    ? [cgroupBytes, "cgroup limit"]
    : [HOST_FRACTION * hostBytes, "half of host memory"];
  const bytes = Math.max(MEMORY_BYTES_MIN, MIB * Math.floor(wantedBytes / MIB));
  logger.log("info", `Memory budget: up to ${mibText(bytes)}`, { source });
  const limitBytes = Math.min(cgroupBytes, hostBytes);
  if (bytes > limitBytes) {
    const advice = limitBytes < MEMORY_BYTES_MIN
      ? `raise the limit to at least ${mibText(MEMORY_BYTES_MIN)}`
      : "lower --memory, or raise the limit";
    const processLimit = mibText(limitBytes);
    logger.log(
      "warn",
      `memory budget exceeds the process limit of ${processLimit}; the kernel may kill the node: ${advice}`,
    );
  }
  return bytes;
}

function mibText(bytes: number): string {
  return `${Math.floor(bytes / MIB)} MiB`;
}

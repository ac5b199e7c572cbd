/**
 * The limit on open files. Each connection needs one, and the usual soft limit is 1,024. `deno run`
 * raises that limit, but the runtime of `deno compile` doesn't.
 *
 * @module
 */

import { openLibc } from "../../world/real/libc.ts";
import { readTextOrNull } from "../../world/real/system_files.ts";

const RLIMIT_NOFILE = 7;
const SIGNATURE = { parameters: ["i32", "buffer"], result: "i32" } as const;

/** Raises the soft limit to the hard limit. Does nothing without glibc. */
export function raiseOpenFileLimit(): void {
  const libc = openLibc({ getrlimit: SIGNATURE, setrlimit: SIGNATURE });
  if (libc === null) return;
  const softAndHard = new BigUint64Array(2);
  if (libc.symbols.getrlimit(RLIMIT_NOFILE, softAndHard) === 0) {
    libc.symbols.setrlimit(RLIMIT_NOFILE, softAndHard.fill(softAndHard[1]!));
  }
  libc.close();
}

/** Returns the soft limit, or `Infinity` if it is unknown, as on macOS. */
export function openFileLimit(): number {
  const limits = readTextOrNull("/proc/self/limits") ?? "";
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

/**
 * Sets both limits to 0, so that the process can open no more files or sockets. Open ones keep
 * working. Does nothing without glibc.
 */
export function forbidOpeningFiles(): void {
  const libc = openLibc({ setrlimit: SIGNATURE });
  libc?.symbols.setrlimit(RLIMIT_NOFILE, new BigUint64Array(2));
  libc?.close();
}

/**
 * Checks the runtime and the operating system. This file has no imports, so that an old Deno can
 * load it.
 *
 * @module
 */

/** The version of Deno that builds and tests use. It is also the oldest supported version. */
export const DENO_PINNED = "2.9.11";

/** Returns an error message if this version of Deno is too old, or else `null`. */
export function whyUnsupportedDeno(version: string): string | null {
  const found = version.split(".").map((part) => parseInt(part));
  const difference = DENO_PINNED.split(".").map((part, index) => found[index]! - Number(part))
    .find((one) => one !== 0) ?? 0;
  if (difference >= 0) return null;
  return `Deno ${DENO_PINNED} or later is required, but this is ${version}. ` +
    `Run "deno upgrade", or use "npx -y deno@${DENO_PINNED}" instead of "deno".`;
}

/** Returns an error message if a node can't run on this operating system, or else `null`. */
export function whyUnsupportedSystem(os: string): string | null {
  if (os !== "windows") return null;
  return "A node can't run on Windows, because it must sync directories. Use WSL 2 or Docker.";
}

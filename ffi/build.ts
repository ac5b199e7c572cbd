/**
 * Builds the shim with `cc`. liburing is linked in, so the result needs only libc. The file's name contains a hash of
 * its sources and flags, so a changed source always gives a new file.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { errorMessage } from "../world/mod.ts";

/** The shim's path, or why there is no shim. */
export type BuildResult =
  | { ok: true; path: string; built: boolean }
  | { ok: false; reason: string };

const CC_FLAGS = [
  "-std=gnu11",
  "-O2",
  "-Wall",
  "-Wextra",
  "-fPIC",
  "-shared",
  "-fvisibility=hidden",
  "-Wl,--exclude-libs,ALL",
];
const SOURCES = [
  "shim.c",
  "crc32c.c",
  "durable_writer.c",
  "packet_mac.c",
  "reactor.c",
  "sockets.c",
];
const RECORDER = "../tests/helpers/ffi/recorder.h";
const LIBRARIES = ["-l:liburing.a", "-lpthread"];
const HASH_BYTES = 8;
const encoder = new TextEncoder();

/**
 * Builds the shim from the source beside this file, unless it exists already. Several processes may do this at once:
 * each builds under a temporary name and then renames the file. `defines` are for tests that need a different shim
 * (`MAX_TRANSFER_BYTES=1000u`). `isRecording`: with `tests/helpers/ffi/recorder.h` in front of each source. `isAnew`: build even if
 * it exists.
 */
export async function buildShim(
  options: { defines?: string[]; isRecording?: boolean; isAnew?: boolean } = {},
): Promise<BuildResult> {
  const flags = [...CC_FLAGS, ...(options.defines ?? []).map((define) => `-D${define}`)];
  const here = new URL(".", import.meta.url);
  if (here.protocol !== "file:") return { ok: false, reason: "the shim's source is not on disk" };
  const paths = SOURCES.map((name) => fileURLToPath(new URL(name, here)));
  const included = options.isRecording ? [fileURLToPath(new URL(RECORDER, here))] : [];
  flags.push(...included.flatMap((path) => ["-include", path]));
  const ingredients: Uint8Array<ArrayBuffer>[] = [
    encoder.encode([...flags, ...LIBRARIES].join(" ")),
  ];
  try {
    for (const path of [...paths, ...included]) ingredients.push(await Deno.readFile(path));
  } catch {
    return { ok: false, reason: "the shim's source is not there" };
  }
  const directory = fileURLToPath(new URL("build", here));
  const path = `${directory}/walrus_shim_${Deno.build.arch}_${await hashOf(ingredients)}.so`;
  if (!options.isAnew && existsSync(path)) return { ok: true, path, built: false };

  let temporary: string;
  try {
    await Deno.mkdir(directory, { recursive: true });
    temporary = await Deno.makeTempFile({ dir: directory, suffix: ".tmp" });
  } catch (error) {
    return { ok: false, reason: `the shim can't be built: ${errorMessage(error)}` };
  }
  try {
    // Only the first file needs liburing. Without it this fails at once, and not after the others were compiled: tests open
    // many disks.
    let output = await runCompiler([...flags, "-E", "-o", "/dev/null", paths[0]!]);
    if (output.success) {
      output = await runCompiler([...flags, "-o", temporary, ...paths, ...LIBRARIES]);
    }
    if (!output.success) {
      return { ok: false, reason: explain(new TextDecoder().decode(output.stderr)) };
    }
    await finish(temporary);
    await Deno.rename(temporary, path);
    return { ok: true, path, built: true };
  } catch (error) {
    return error instanceof Deno.errors.NotFound
      ? { ok: false, reason: "there is no C compiler (cc) to build the shim with" }
      : { ok: false, reason: `the shim can't be built: ${errorMessage(error)}` };
  } finally {
    await Deno.remove(temporary).catch(() => {});
  }
}

function runCompiler(args: string[]): Promise<Deno.CommandOutput> {
  return new Deno.Command("cc", { args, stdin: "null", stdout: "null", stderr: "piped" }).output();
}

/**
 * Makes the file readable for all users, and syncs it before its rename: a power failure must not leave an empty file.
 */
async function finish(path: string): Promise<void> {
  await Deno.chmod(path, 0o755);
  using file = await Deno.open(path);
  await file.sync();
}

/** Uses Web Crypto, since loading node:crypto would add 30 ms to every start. */
async function hashOf(parts: readonly Uint8Array<ArrayBuffer>[]): Promise<string> {
  const whole = new Uint8Array(await new Blob([...parts]).arrayBuffer());
  const digest = await crypto.subtle.digest("SHA-256", whole);
  return new Uint8Array(digest, 0, HASH_BYTES).toHex();
}

function explain(stderr: string): string {
  if (/liburing/.test(stderr) && /No such file|cannot find/.test(stderr)) {
    return "liburing is not installed (Debian: apt-get install liburing-dev)";
  }
  const line = stderr.split("\n").find((line) => /error|cannot/.test(line)) ??
    stderr.split("\n")[0];
  return `the shim does not compile: ${line?.trim()}`;
}

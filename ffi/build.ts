/**
 * Builds the native shim with `cc`. liburing is linked statically, so the result depends only on
 * libc. The file name contains a hash of the sources and flags, so any source change produces a new
 * file.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { errorMessage } from "../world/mod.ts";

/** The path of the shim, or the reason why it could not be built. */
export type BuildResult =
  | { ok: true; path: string; built: boolean }
  | { ok: false; reason: string };

/** A C compiler, and the flags that select its headers and libraries. */
export interface Compiler {
  command: string;
  flags: readonly string[];
  /** The architecture of its output. */
  arch: "x86_64" | "aarch64";
}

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
  "reactor.c",
  "sockets.c",
];
const RECORDER = "../tests/helpers/ffi/recorder.h";
const LIBRARIES = ["-l:liburing.a", "-lpthread"];
const HASH_BYTES = 8;
const encoder = new TextEncoder();

/**
 * Builds the shim from the sources in this directory, unless it already exists. Concurrent builds
 * are safe: each process builds under a temporary name and then renames the file.
 *
 * @param options.defines Preprocessor definitions for tests, such as `MAX_TRANSFER_BYTES=1000u`.
 * @param options.isRecording Include `tests/helpers/ffi/recorder.h` before each source.
 * @param options.force Rebuild even if the file exists.
 * @param options.compiler Default: the host's `cc`.
 */
export async function buildShim(
  options: { defines?: string[]; isRecording?: boolean; force?: boolean; compiler?: Compiler } = {},
): Promise<BuildResult> {
  if (Deno.build.os !== "linux") return { ok: false, reason: "the shim requires Linux" };
  const { arch = Deno.build.arch, command = "cc", flags: targetFlags = [] } = options.compiler ??
    {};
  const flags = [
    ...CC_FLAGS,
    ...targetFlags,
    ...(options.defines ?? []).map((define) => `-D${define}`),
  ];
  const here = new URL(".", import.meta.url);
  if (here.protocol !== "file:") return { ok: false, reason: "the shim's source is not on disk" };
  const paths = SOURCES.map((name) => fileURLToPath(new URL(name, here)));
  const included = options.isRecording ? [fileURLToPath(new URL(RECORDER, here))] : [];
  flags.push(...included.flatMap((path) => ["-include", path]));
  const hashInputs: Uint8Array<ArrayBuffer>[] = [
    encoder.encode([...flags, ...LIBRARIES].join(" ")),
  ];
  try {
    for (const path of [...paths, ...included]) hashInputs.push(await Deno.readFile(path));
  } catch {
    return { ok: false, reason: "the shim's source files were not found" };
  }
  const directory = fileURLToPath(new URL("build", here));
  const path = `${directory}/walrus_shim_${arch}_${await hashOf(hashInputs)}.so`;
  if (!options.force && existsSync(path)) return { ok: true, path, built: false };

  let temporary: string;
  try {
    await Deno.mkdir(directory, { recursive: true });
    temporary = await Deno.makeTempFile({ dir: directory, suffix: ".tmp" });
  } catch (error) {
    return { ok: false, reason: `failed to build the shim: ${errorMessage(error)}` };
  }
  try {
    // Run only the preprocessor on the first source, which includes liburing's header. If liburing
    // is missing, the build then fails quickly, before any compilation. That matters in tests,
    // where each disk that is opened tries the build again.
    let output = await runCompiler(command, [...flags, "-E", "-o", "/dev/null", paths[0]!]);
    if (output.success) {
      output = await runCompiler(command, [...flags, "-o", temporary, ...paths, ...LIBRARIES]);
    }
    if (!output.success) {
      return { ok: false, reason: explain(new TextDecoder().decode(output.stderr)) };
    }
    await chmodAndSync(temporary);
    await Deno.rename(temporary, path);
    return { ok: true, path, built: true };
  } catch (error) {
    return error instanceof Deno.errors.NotFound
      ? { ok: false, reason: "no C compiler (cc) was found to build the shim" }
      : { ok: false, reason: `failed to build the shim: ${errorMessage(error)}` };
  } finally {
    await Deno.remove(temporary).catch(() => {});
  }
}

function runCompiler(command: string, args: string[]): Promise<Deno.CommandOutput> {
  return new Deno.Command(command, { args, stdin: "null", stdout: "null", stderr: "piped" })
    .output();
}

/**
 * Makes the file world-readable and syncs it before the rename, so that a power failure cannot
 * leave an empty file.
 */
async function chmodAndSync(path: string): Promise<void> {
  await Deno.chmod(path, 0o755);
  // No `using` here: the package imports this file, and Node 20 can't parse that syntax.
  const file = await Deno.open(path);
  try {
    await file.sync();
  } finally {
    file.close();
  }
}

/** Uses Web Crypto, because loading node:crypto would add 30 ms to every startup. */
async function hashOf(chunks: readonly Uint8Array<ArrayBuffer>[]): Promise<string> {
  const joined = new Uint8Array(await new Blob([...chunks]).arrayBuffer());
  const digest = await crypto.subtle.digest("SHA-256", joined);
  return new Uint8Array(digest, 0, HASH_BYTES).toHex();
}

function explain(stderr: string): string {
  if (/liburing/.test(stderr) && /No such file|cannot find/.test(stderr)) {
    return "liburing is not installed (Debian: apt-get install liburing-dev)";
  }
  const line = stderr.split("\n").find((line) => /error|cannot/.test(line)) ??
    stderr.split("\n")[0];
  return `failed to compile the shim: ${line?.trim()}`;
}

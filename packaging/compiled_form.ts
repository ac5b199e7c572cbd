/**
 * Builds the executable with `deno compile`, if its runtime is available.
 *
 * @module
 */

import type { ProgramFile } from "./program_bundle.ts";
import type { Arch } from "./target.ts";
import { BuildError, DENO_PINNED, DIST, firstLine, run } from "./tools.ts";
import { V8_FLAGS } from "../cli/process/v8_flags.ts";

const COMPILE_TIMEOUT_MS = 300_000;
const PROBE_TIMEOUT_MS = 4_000;
const START_TIMEOUT_MS = 30_000;

/** Download directory of the runtimes that `deno compile` embeds. */
const RUNTIMES_URL = `https://dl.deno.land/release/v${DENO_PINNED}`;

function tripleOf(arch: Arch): string {
  return `${arch}-unknown-linux-gnu`;
}

/**
 * Checks whether the runtime for `deno compile` is cached or downloadable. Returns the reason if it
 * isn't.
 */
export async function findRuntime(
  arch: Arch,
): Promise<{ ok: true } | { ok: false; reason: string }> {
  if (Deno.env.get("DENORT_BIN")) {
    // `deno compile` would embed this file for any target.
    return arch === Deno.build.arch
      ? { ok: true }
      : { ok: false, reason: `DENORT_BIN is not for ${arch}` };
  }
  const file = `denort-${tripleOf(arch)}.zip`;
  if (await isCached(file)) return { ok: true };
  try {
    // Probe first, because `deno compile` would retry for 20 seconds.
    const response = await fetch(`${RUNTIMES_URL}/${file}`, {
      method: "HEAD",
      signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
    });
    if (response.ok) return { ok: true };
    return { ok: false, reason: `failed to download its runtime (HTTP ${response.status})` };
  } catch {
    return { ok: false, reason: "failed to download its runtime" };
  }
}

async function isCached(file: string): Promise<boolean> {
  const info = await run(Deno.execPath(), {
    args: ["info", "--json"],
    timeoutMs: START_TIMEOUT_MS,
  });
  try {
    const { denoDir } = JSON.parse(info.stdout) as { denoDir: string };
    const folder = `${denoDir}/dl/release/v${DENO_PINNED}`;
    for await (const entry of Deno.readDir(folder)) {
      if (entry.name === file) return true;
    }
  } catch {
    // The directory doesn't exist, so nothing is cached.
  }
  return false;
}

/** Writes the executable to `output`. @throws {BuildError} */
export async function buildCompiledForm(
  { arch, program, shim, shimBeside }: {
    arch: Arch;
    program: readonly ProgramFile[];
    shim: string;
    shimBeside: string;
  },
  output: string,
): Promise<void> {
  const folder = `${DIST}/build/program`;
  await Deno.remove(folder, { recursive: true }).catch(() => {});
  await Deno.mkdir(folder, { recursive: true });
  await Deno.copyFile(shim, `${folder}/${shimBeside}`);
  for (const { name, text } of program) await Deno.writeTextFile(`${folder}/${name}`, text);
  // The executable stores modification times.
  for await (const { name } of Deno.readDir(folder)) await Deno.utime(`${folder}/${name}`, 0, 0);
  const compiled = await run(Deno.execPath(), {
    args: [
      "compile",
      "-q",
      "-A",
      "--no-check",
      // The runtime may keep its code cache in /tmp, where another user could plant one.
      "--no-code-cache",
      V8_FLAGS,
      "--no-config",
      "--no-lock",
      "--no-remote",
      "--target",
      tripleOf(arch),
      "--include",
      `${folder}/${shimBeside}`,
      "-o",
      output,
      `${folder}/${program[0]!.name}`,
    ],
    timeoutMs: COMPILE_TIMEOUT_MS,
  });
  if (!compiled.success) throw new BuildError(`deno compile failed: ${firstLine(compiled.stderr)}`);
}

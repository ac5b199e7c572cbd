/**
 * Builds the executable with `deno compile`, if its runtime is available.
 *
 * @module
 */

import { VERSION } from "../cli/version.ts";
import type { ProgramFile } from "./program_bundle.ts";
import { DENO_PINNED, DIST, firstLine, run } from "./tools.ts";

const COMPILE_TIMEOUT_MS = 300_000;
const PROBE_TIMEOUT_MS = 4_000;
const START_TIMEOUT_MS = 30_000;

/** Where `deno compile` downloads the runtime from. */
const RUNTIME_URL = `https://dl.deno.land/release/v${DENO_PINNED}/denort-${Deno.build.target}.zip`;

/** Checks whether `deno compile` can get its runtime. Returns the reason if it can't. */
export async function findRuntime(): Promise<{ ok: true } | { ok: false; reason: string }> {
  if (Deno.env.get("DENORT_BIN")) return { ok: true };
  if (await isCached()) return { ok: true };
  try {
    // Check first, because the compiler would try for 20 seconds.
    const answer = await fetch(RUNTIME_URL, {
      method: "HEAD",
      signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
    });
    if (answer.ok) return { ok: true };
    return { ok: false, reason: `can't download its runtime (HTTP ${answer.status})` };
  } catch {
    return { ok: false, reason: "can't download its runtime" };
  }
}

async function isCached(): Promise<boolean> {
  const info = await run(Deno.execPath(), {
    args: ["info", "--json"],
    timeoutMs: START_TIMEOUT_MS,
  });
  try {
    const { denoDir } = JSON.parse(info.stdout) as { denoDir: string };
    const folder = `${denoDir}/dl/release/v${DENO_PINNED}`;
    for await (const entry of Deno.readDir(folder)) {
      if (entry.name.startsWith("denort-")) return true;
    }
  } catch {
    // The folder doesn't exist, so nothing is cached.
  }
  return false;
}

/** Writes the executable to `output`. Returns the reason if that is not possible. */
export async function buildCompiledForm(
  { program, shim, shimBeside }: {
    program: readonly ProgramFile[];
    shim: string;
    shimBeside: string;
  },
  output: string,
): Promise<{ ok: true } | { ok: false; reason: string }> {
  const folder = `${DIST}/build/program`;
  await Deno.remove(folder, { recursive: true }).catch(() => {});
  await Deno.mkdir(folder, { recursive: true });
  await Deno.copyFile(shim, `${folder}/${shimBeside}`);
  for (const { name, text } of program) await Deno.writeTextFile(`${folder}/${name}`, text);
  const temporary = `${output}.tmp`;
  try {
    const compiled = await run(Deno.execPath(), {
      args: [
        "compile",
        "-q",
        "-A",
        "--no-check",
        "--no-config",
        "--no-lock",
        "--no-remote",
        "--include",
        `${folder}/${shimBeside}`,
        "-o",
        temporary,
        `${folder}/${program[0]!.name}`,
      ],
      timeoutMs: COMPILE_TIMEOUT_MS,
    });
    if (!compiled.success) return { ok: false, reason: firstLine(compiled.stderr) };
    // With a wrong runtime, such as plain `deno`, the file would not be Walrus.
    const started = await run(temporary, { args: ["version"], timeoutMs: START_TIMEOUT_MS });
    if (!started.success || !started.stdout.startsWith(`walrus ${VERSION}\n`)) {
      return { ok: false, reason: "its runtime is wrong (DENORT_BIN must name denort)" };
    }
    await Deno.rename(temporary, output);
    return { ok: true };
  } finally {
    await Deno.remove(temporary).catch(() => {});
  }
}

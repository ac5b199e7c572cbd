/**
 * Builds the executable, `dist/walrus`.
 *
 * @module
 */

import { commitOfSource, VERSION } from "../cli/version.ts";
import { buildCompiledForm, findRuntime } from "./compiled_form.ts";
import { buildLauncherForm, buildUnpackedForm } from "./launcher_form.ts";
import { makeNotice } from "./notice.ts";
import type { Codec } from "./payload.ts";
import { bundleProgram } from "./program_bundle.ts";
import { hostTarget, type Target } from "./target.ts";
import { BuildError, DENO_PINNED, DIST } from "./tools.ts";

const SHIM_BESIDE = "walrus_shim.so";

/** The result of a build. */
export interface BuiltExecutable {
  path: string;
  form: "deno compile" | "launcher";
  /** Messages for the user about fallbacks that the build used. */
  warnings: string[];
}

/** Options of {@link buildExecutable}. */
export interface BuildOptions {
  /** Default: `dist/walrus`. */
  output?: string;
  /** Default: `deno compile` if it is possible, otherwise `launcher`. */
  form?: "launcher";
  codec?: Codec;
  /** Default: this host. */
  target?: Target;
}

/** Builds the executable. @throws {BuildError} if a prerequisite is missing. */
export async function buildExecutable(options: BuildOptions = {}): Promise<BuiltExecutable> {
  return await exclusively(() => build(options));
}

/** Installs Walrus under `root` as separate files, so that it starts without a writable directory. */
export async function buildUnpacked(target: Target, root: string): Promise<void> {
  await exclusively(async () => {
    const program = await bundleProgram({ form: "image", commit: await commitOfSource() });
    await buildUnpackedForm(
      { program, target, notice: await makeNotice(), version: VERSION },
      root,
    );
  });
}

/** Runs a build that uses `dist/build`. Calls must not be nested. */
export async function exclusively<T>(work: () => Promise<T>): Promise<T> {
  mustBeBuildable();
  await Deno.mkdir(DIST, { recursive: true });
  // Builds share `dist/build`, so a lock serializes them. Tests may build while CI runs `deno task compile`.
  using turn = await Deno.open(`${DIST}/build.lock`, { create: true, write: true });
  await turn.lock(true);
  return await work();
}

async function build(options: BuildOptions): Promise<BuiltExecutable> {
  const path = options.output ?? `${DIST}/walrus`;
  const target = options.target ?? await hostTarget();
  const commit = await commitOfSource();
  const warnings: string[] = [];

  if (options.form !== "launcher") {
    const compiled = await maybeCompile({ path, target, commit });
    if (compiled === null) return { path, form: "deno compile", warnings };
    warnings.push(`deno compile is unavailable: ${compiled}. Building with the launcher instead.`);
  }
  const program = await bundleProgram({ form: "launcher", commit });
  const input = { program, target, notice: await makeNotice(), version: VERSION };
  const codec = options.codec === undefined ? {} : { codec: options.codec };
  const { reason } = await buildLauncherForm({ ...input, ...codec }, path);
  if (reason !== null) warnings.push(`The executable is not compressed: ${reason}.`);
  return { path, form: "launcher", warnings };
}

/** Builds with `deno compile`. Returns `null` on success, or the reason for the failure. */
async function maybeCompile(
  { path, target: { arch, shim }, commit }: { path: string; target: Target; commit: string },
): Promise<string | null> {
  const runtime = await findRuntime(arch);
  if (!runtime.ok) return runtime.reason;
  const program = await bundleProgram({ form: "deno compile", commit }, {
    shimBeside: SHIM_BESIDE,
  });
  const compiled = await buildCompiledForm({ arch, program, shim, shimBeside: SHIM_BESIDE }, path);
  return compiled.ok ? null : compiled.reason;
}

function mustBeBuildable(): void {
  if (Deno.build.os !== "linux") {
    throw new BuildError(
      "The executable can only be built on and for Linux. On this system, run Walrus from source.",
    );
  }
  if (Deno.version.deno !== DENO_PINNED) {
    throw new BuildError(
      `The build requires Deno ${DENO_PINNED}, but found ${Deno.version.deno}. ` +
        `Run: npx -y deno@${DENO_PINNED} task compile`,
    );
  }
}

/**
 * Builds the executable, `dist/walrus`.
 *
 * @module
 */

import { rm } from "node:fs/promises";
import { commitOfSource, VERSION } from "../cli/common/version.ts";
import { buildCompiledForm, findRuntime } from "./compiled_form.ts";
import { configuredForm, type Form } from "./form.ts";
import { buildLauncherForm, buildUnpackedForm } from "./launcher_form.ts";
import { makeNotice } from "./notice.ts";
import type { Codec } from "./payload.ts";
import { bundleProgram } from "./program_bundle.ts";
import { mustPassSmokeCheck } from "./smoke_check.ts";
import { hostTarget, type Target } from "./target.ts";
import { BuildError, DENO_PINNED, DIST } from "./tools.ts";

/** The file name of the shim in a compiled program. */
export const SHIM_BESIDE = "walrus_shim.so";
const LAUNCHER_HINT =
  "For a self-extracting executable, pass --form launcher, or set EXECUTABLE_FORM=launcher.";

/** The result of a build. */
export interface BuiltExecutable {
  path: string;
  form: Form;
  /** Messages for the user about fallbacks and skipped checks. */
  warnings: string[];
}

/** Options of {@link buildExecutable}. */
export interface BuildOptions {
  /** Default: `dist/walrus`. */
  output?: string;
  /**
   * Default: the variable `EXECUTABLE_FORM`. Without it, `compiled` if its runtime is available,
   * otherwise `launcher`.
   */
  form?: Form | undefined;
  codec?: Codec;
  /** Default: this host. */
  target?: Target;
}

/**
 * Builds and checks the executable.
 * @throws {BuildError} if a prerequisite is missing, or the check fails.
 */
export async function buildExecutable(options: BuildOptions = {}): Promise<BuiltExecutable> {
  mustBeLinux();
  const form = options.form ?? configuredForm();
  mustBePinnedDeno();
  return await exclusively(() => build({ ...options, form }));
}

/**
 * Installs Walrus under `root` as separate files, so that it starts without a writable directory.
 */
export async function buildUnpacked(target: Target, root: string): Promise<void> {
  mustBeLinux();
  mustBePinnedDeno();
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
  await Deno.mkdir(DIST, { recursive: true });
  // Builds share `dist/build`, so a lock serializes them. Tests may build while CI runs
  // `deno task compile`.
  using turn = await Deno.open(`${DIST}/build.lock`, { create: true, write: true });
  await turn.lock(true);
  return await work();
}

async function build(options: BuildOptions): Promise<BuiltExecutable> {
  const path = options.output ?? `${DIST}/walrus`;
  const target = options.target ?? await hostTarget();
  const { form, warnings } = await chooseForm(options.form, target);
  // A rename can replace a running executable, and a failed build keeps the previous one.
  const candidate = `${path}.tmp`;
  try {
    if (form === "compiled") await writeCompiled(candidate, target);
    else warnings.push(...await writeLauncher(candidate, { ...options, target }));
    if (target.arch === Deno.build.arch) await mustPassSmokeCheck(candidate);
    else warnings.push(`The executable was not checked: this host can't run ${target.arch}.`);
    await Deno.rename(candidate, path);
  } catch (error) {
    if (form !== "compiled" || !(error instanceof BuildError)) throw error;
    throw new BuildError(`${error.message}\n${LAUNCHER_HINT}`, { cause: error });
  } finally {
    await rm(candidate, { force: true });
  }
  return { path, form, warnings };
}

/** Falls back to the launcher only if no form is requested. */
async function chooseForm(
  requested: Form | undefined,
  { arch }: Target,
): Promise<{ form: Form; warnings: string[] }> {
  if (requested === "launcher") return { form: requested, warnings: [] };
  const runtime = await findRuntime(arch);
  if (runtime.ok) return { form: "compiled", warnings: [] };
  const problem = `deno compile is unavailable: ${runtime.reason}.`;
  if (requested === "compiled") {
    throw new BuildError(`${problem} ${LAUNCHER_HINT}`);
  }
  return { form: "launcher", warnings: [`${problem} Building with the launcher instead.`] };
}

async function writeCompiled(path: string, { arch, shim }: Target): Promise<void> {
  const commit = await commitOfSource();
  const program = await bundleProgram(
    { form: "deno compile", commit },
    { shimBeside: SHIM_BESIDE },
  );
  await buildCompiledForm({ arch, program, shim, shimBeside: SHIM_BESIDE }, path);
}

/** Returns the warnings. */
async function writeLauncher(
  path: string,
  options: { target: Target; codec?: Codec },
): Promise<string[]> {
  const program = await bundleProgram({ form: "launcher", commit: await commitOfSource() });
  const input = { ...options, program, notice: await makeNotice(), version: VERSION };
  const { reason } = await buildLauncherForm(input, path);
  return reason === null ? [] : [`The executable is not compressed: ${reason}.`];
}

function mustBeLinux(): void {
  if (Deno.build.os !== "linux") {
    throw new BuildError(
      "The executable can only be built on and for Linux. On macOS, run Walrus from source. On Windows, use WSL.",
    );
  }
}

/** The executable and the image contain the runtime that builds them. */
function mustBePinnedDeno(): void {
  if (Deno.version.deno !== DENO_PINNED) {
    throw new BuildError(
      `The build requires Deno ${DENO_PINNED}, but found ${Deno.version.deno}. ` +
        `Run the task with: npx -y deno@${DENO_PINNED} task`,
    );
  }
}

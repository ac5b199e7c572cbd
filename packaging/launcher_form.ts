/**
 * Builds the self-extracting executable: a C launcher, followed by the runtime, the program and the
 * io_uring shim.
 *
 * @module
 */

import type { Compiler } from "../ffi/build.ts";
import { type Codec, encodePayload, type Member } from "./payload.ts";
import type { ProgramFile } from "./program_bundle.ts";
import type { Target } from "./target.ts";
import { BuildError, DIST, firstLine, ROOT, run } from "./tools.ts";

const CC_TIMEOUT_MS = 120_000;
const CC_FLAGS = ["-std=gnu11", "-O2", "-Wall", "-Wextra", "-static", "-s"];
const SOURCES = ["launcher.c", "cache.c", "unpack.c", "payload.c"];
const MODE_EXECUTABLE = 0o500;
const MODE_READABLE = 0o400;
const UNPACKED_FOLDER = "/usr/lib/walrus";

/** Contents of the executable. */
export interface LauncherInput {
  /** The bundled program. The launcher starts the first file. */
  program: readonly ProgramFile[];
  target: Target;
  /** Contents of the NOTICE file. */
  notice: string;
  version: string;
  /** Default: `zstd` if its library is installed. */
  codec?: Codec;
}

/**
 * Writes the executable to `output`. Returns the codec, and a `reason` if the payload is not
 * compressed.
 */
export async function buildLauncherForm(
  input: LauncherInput,
  output: string,
): Promise<{ codec: Codec; reason: string | null }> {
  const { launcher, codec, reason } = await compileLauncher(
    input.target.compiler,
    input.codec ?? "zstd",
  );
  const members = await membersOf(input);
  const { version } = input;
  const payload = encodePayload(members, { codec, launcherLength: launcher.length, version });
  await Deno.writeFile(output, launcher);
  await Deno.writeFile(output, payload, { append: true });
  await Deno.chmod(output, 0o755);
  return { codec, reason };
}

/**
 * Installs the members under `root`, with a launcher at `/usr/bin/walrus` that starts them in
 * place.
 */
export async function buildUnpackedForm(input: LauncherInput, root: string): Promise<void> {
  await Deno.mkdir(`${root}${UNPACKED_FOLDER}`, { recursive: true });
  for (const { bytes, mode, name } of await membersOf(input)) {
    const publicMode = mode === MODE_EXECUTABLE ? 0o755 : 0o644;
    await Deno.writeFile(`${root}${UNPACKED_FOLDER}/${name}`, bytes, { mode: publicMode });
  }
  const launcher = await cc(input.target.compiler, [`-DWALRUS_UNPACKED="${UNPACKED_FOLDER}"`]);
  await Deno.mkdir(`${root}/usr/bin`, { recursive: true });
  await Deno.writeFile(`${root}/usr/bin/walrus`, launcher, { mode: 0o755 });
}

/** The names must match launcher/launcher.c. */
async function membersOf({ notice, program, target }: LauncherInput): Promise<Member[]> {
  return [
    { name: "walrus", bytes: await Deno.readFile(target.runtime), mode: MODE_EXECUTABLE },
    { name: "walrus_shim.so", bytes: await Deno.readFile(target.shim), mode: MODE_READABLE },
    ...[...program, { name: "NOTICE", text: notice }].map(({ name, text }) => ({
      name,
      bytes: new TextEncoder().encode(text),
      mode: MODE_READABLE,
    })),
  ];
}

async function compileLauncher(
  compiler: Compiler,
  requested: Codec,
): Promise<{ launcher: Uint8Array; codec: Codec; reason: string | null }> {
  if (requested === "stored") {
    return { launcher: await cc(compiler, []), codec: "stored", reason: "as requested" };
  }
  try {
    const flags = ["-DWALRUS_ZSTD", "-l:libzstd.a"];
    return { launcher: await cc(compiler, flags), codec: "zstd", reason: null };
  } catch (error) {
    if (!(error instanceof BuildError) || !/zstd/.test(error.message)) throw error;
    const reason = "libzstd is not installed (Debian: apt-get install libzstd-dev)";
    return { launcher: await cc(compiler, []), codec: "stored", reason };
  }
}

async function cc(compiler: Compiler, flags: string[]): Promise<Uint8Array> {
  const output = `${DIST}/build/launcher`;
  await Deno.mkdir(`${DIST}/build`, { recursive: true });
  const sources = SOURCES.map((name) => `${ROOT}packaging/launcher/${name}`);
  const compiled = await run(compiler.command, {
    args: [...CC_FLAGS, ...compiler.flags, "-o", output, ...sources, ...flags],
    timeoutMs: CC_TIMEOUT_MS,
    env: { LC_ALL: "C" },
  });
  if (!compiled.success) {
    const line = compiled.stderr.split("\n").find((line) => /error|cannot|no cc/.test(line));
    throw new BuildError(
      `Failed to compile the launcher: ${line?.trim() ?? firstLine(compiled.stderr)}`,
    );
  }
  return await Deno.readFile(output);
}

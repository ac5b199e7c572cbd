/**
 * Builds the self-extracting executable: a C launcher, followed by the runtime, the program and the io_uring shim.
 *
 * @module
 */

import { type Codec, encodePayload, type Member } from "./payload.ts";
import type { ProgramFile } from "./program_bundle.ts";
import { BuildError, DIST, firstLine, ROOT, run } from "./tools.ts";

const CC_TIMEOUT_MS = 120_000;
const CC_FLAGS = ["-std=gnu11", "-O2", "-Wall", "-Wextra", "-static", "-s"];
const SOURCES = ["launcher.c", "cache.c", "unpack.c", "payload.c"];
const MODE_EXECUTABLE = 0o500;
const MODE_READABLE = 0o400;

/** Contents of the executable. */
export interface LauncherInput {
  /** The bundled program. The launcher starts the first file. */
  program: readonly ProgramFile[];
  /** Path of the io_uring shim. */
  shim: string;
  /** Contents of the NOTICE file. */
  notice: string;
  version: string;
  /** Default: `zstd` if its library is installed. */
  codec?: Codec;
}

/** Writes the executable to `output`. Returns the codec, and a `reason` if the payload is not compressed. */
export async function buildLauncherForm(
  input: LauncherInput,
  output: string,
): Promise<{ codec: Codec; reason: string | null }> {
  const { launcher, codec, reason } = await compileLauncher(input.codec ?? "zstd");
  // These names must match launcher/launcher.c.
  const members: Member[] = [
    { name: "walrus", bytes: await Deno.readFile(Deno.execPath()), mode: MODE_EXECUTABLE },
    { name: "walrus_shim.so", bytes: await Deno.readFile(input.shim), mode: MODE_READABLE },
    ...[...input.program, { name: "NOTICE", text: input.notice }].map(({ name, text }) => ({
      name,
      bytes: new TextEncoder().encode(text),
      mode: MODE_READABLE,
    })),
  ];
  const { version } = input;
  const payload = encodePayload(members, { codec, launcherLength: launcher.length, version });
  // Write a new file and rename it: a running executable can be replaced, but not written to.
  const temporary = `${output}.tmp`;
  await Deno.writeFile(temporary, launcher, { mode: 0o755 });
  await Deno.writeFile(temporary, payload, { append: true });
  await Deno.chmod(temporary, 0o755);
  await Deno.rename(temporary, output);
  return { codec, reason };
}

async function compileLauncher(
  requested: Codec,
): Promise<{ launcher: Uint8Array; codec: Codec; reason: string | null }> {
  if (requested === "stored") {
    return { launcher: await cc([]), codec: "stored", reason: "as requested" };
  }
  try {
    const flags = ["-DWALRUS_ZSTD"];
    return { launcher: await cc(flags, ["-l:libzstd.a"]), codec: "zstd", reason: null };
  } catch (error) {
    if (!(error instanceof BuildError) || !/zstd/.test(error.message)) throw error;
    const reason = "libzstd is not installed (Debian: apt-get install libzstd-dev)";
    return { launcher: await cc([]), codec: "stored", reason };
  }
}

async function cc(flags: string[], libraries: string[] = []): Promise<Uint8Array> {
  const output = `${DIST}/build/launcher`;
  await Deno.mkdir(`${DIST}/build`, { recursive: true });
  const sources = SOURCES.map((name) => `${ROOT}packaging/launcher/${name}`);
  const compiled = await run("cc", {
    args: [...CC_FLAGS, ...flags, "-o", output, ...sources, ...libraries],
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

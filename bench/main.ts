/**
 * The entry point of all benchmarks: `deno task benchmarks [NAME [ARGUMENT…]]`. Lists the
 * benchmarks, prints the help of one, or runs one in a child process.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { fileURLToPath } from "node:url";
import { type Benchmark, BENCHMARKS } from "./benchmarks.ts";
import { DISK_NAMES, mountDisk } from "./disks/volume.ts";
import { mustHave, RequirementError } from "./requirements.ts";

const HELP_FLAGS: readonly string[] = ["--help", "-h"];

function usage(): string {
  const width = Math.max(...Object.keys(BENCHMARKS).map((name) => name.length));
  return [
    "Usage: deno task benchmarks NAME [ARGUMENT…]",
    "       deno task benchmarks NAME --help",
    `       deno task benchmarks NAME --disk ${DISK_NAMES.join("|")} [ARGUMENT…]`,
    "",
    ...Object.entries(BENCHMARKS).map(([name, { summary }]) =>
      `  ${name.padEnd(width)}  ${summary}`
    ),
    "",
    "Benchmarks start their own nodes. To measure a running cluster, use `walrus bench`.",
  ].join("\n");
}

function moduleCommentOf(program: URL): string {
  const [comment] = Deno.readTextFileSync(program).split("@module");
  return comment!.replaceAll(/^(\/\*\*| \*) ?/gm, "").trim();
}

async function run(program: URL, args: readonly string[]): Promise<number> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", fileURLToPath(program), ...args],
  }).spawn();
  // The terminal also sends Ctrl-C to the benchmark. Wait until it has stopped its nodes.
  Deno.addSignalListener("SIGINT", () => {});
  if (Deno.build.os !== "windows") Deno.addSignalListener("SIGTERM", () => child.kill("SIGTERM"));
  return (await child.status).code;
}

/** Replaces `--disk NAME` with the directory of a modeled disk. */
async function runOnDisk({ hasDir, program }: Benchmark, args: readonly string[]): Promise<number> {
  const at = args.indexOf("--disk");
  if (at < 0) return await run(program, args);
  const disk = args[at + 1] ?? "";
  if (!DISK_NAMES.includes(disk)) {
    console.error(`Unknown disk "${disk}". Use one of: ${DISK_NAMES.join(", ")}.`);
    return 2;
  }
  if (!hasDir || args.some((arg) => /^--(dir|record)\b/.test(arg))) {
    console.error("Use --disk only in place of a benchmark's --dir, and without --record.");
    return 2;
  }
  await using volume = await mountDisk(disk);
  return await run(program, args.toSpliced(at, 2, "--dir", volume.directory));
}

async function main([name, ...args]: readonly string[]): Promise<number> {
  if (name === undefined || HELP_FLAGS.includes(name)) {
    console.log(usage());
    return 0;
  }
  if (!Object.hasOwn(BENCHMARKS, name)) {
    console.error(`Unknown benchmark "${name}".\n\n${usage()}`);
    return 2;
  }
  const { hasHelp, needs = [], program } = BENCHMARKS[name]!;
  if (!args.some((arg) => HELP_FLAGS.includes(arg))) {
    try {
      await mustHave(needs);
      return await runOnDisk(BENCHMARKS[name]!, args);
    } catch (error) {
      if (!(error instanceof RequirementError)) throw error;
      console.error(`Can't run the benchmark ${name}: ${error.message}.`);
      return 1;
    }
  }
  if (hasHelp) return await run(program, ["--help"]);
  console.log(moduleCommentOf(program));
  return 0;
}

Deno.exit(await main(Deno.args));

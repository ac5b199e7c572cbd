/**
 * The entry point of all benchmarks: `deno task benchmarks [NAME [ARGUMENT…]]`. Lists the benchmarks, prints the help
 * of one, or runs one in a child process.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { fileURLToPath } from "node:url";
import { BENCHMARKS } from "./benchmarks.ts";

const HELP_FLAGS: readonly string[] = ["--help", "-h"];

function usage(): string {
  const width = Math.max(...Object.keys(BENCHMARKS).map((name) => name.length));
  return [
    "Usage: deno task benchmarks NAME [ARGUMENT…]",
    "       deno task benchmarks NAME --help",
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

async function main([name, ...args]: readonly string[]): Promise<number> {
  if (name === undefined || HELP_FLAGS.includes(name)) {
    console.log(usage());
    return 0;
  }
  if (!Object.hasOwn(BENCHMARKS, name)) {
    console.error(`Unknown benchmark "${name}".\n\n${usage()}`);
    return 2;
  }
  const { hasHelp, program } = BENCHMARKS[name]!;
  if (!args.some((arg) => HELP_FLAGS.includes(arg))) return await run(program, args);
  if (hasHelp) return await run(program, ["--help"]);
  console.log(moduleCommentOf(program));
  return 0;
}

Deno.exit(await main(Deno.args));

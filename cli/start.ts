/**
 * The program's entry function. It handles `walrus --version` directly, because loading the parser
 * and all commands takes longer than starting the runtime.
 *
 * @module
 */

import { emptyRootStore } from "../world/real/root_store.ts";
import { ignoreDebuggerSignal } from "./process/debugger_signal.ts";
import { whyUnsupportedDeno, whyUnsupportedSystem } from "./process/prerequisites.ts";
import type { ProgramOptions } from "./program.ts";
import { VERSION } from "./common/version.ts";
import { maybeRestartWithV8Flags } from "./process/v8_flags.ts";
import { watchWrapper } from "./process/wrapper_watch.ts";
import { SANDBOX_COMMAND, workerInSource } from "./workers/mod.ts";

/**
 * Runs one command line and returns the exit code. Never throws: an error becomes one line on
 * stderr.
 */
export async function start(
  args: readonly string[],
  options: ProgramOptions = {},
): Promise<number> {
  await ignoreDebuggerSignal();
  if (args[0] === "--version" || args[0] === "-V") {
    Deno.stdout.writeSync(new TextEncoder().encode(`walrus ${VERSION}\n`));
    return 0;
  }
  const unsupported = whyUnsupportedDeno(Deno.version.deno) ??
    (args[0] === "serve" ? whyUnsupportedSystem(Deno.build.os) : null);
  if (unsupported !== null) {
    Deno.stderr.writeSync(new TextEncoder().encode(`walrus: ${unsupported}\n`));
    return 1;
  }
  if (args[0] === SANDBOX_COMMAND) {
    const { serveConversions } = await import(await (options.worker ?? workerInSource)("schemas"));
    await serveConversions();
    return 0;
  }
  if (args[0] === "serve") maybeRestartWithV8Flags();
  await watchWrapper();
  // ⛔ Empty the runtime's store of public root CAs. Otherwise a certificate from a public CA would
  // be accepted as a node's. Emptying works only before the first use of TLS, and the compiled
  // executable can't detect an earlier use. So it empties the store before importing the program.
  if (Deno.build.standalone) emptyRootStore();
  const { runProgram } = await import("./program.ts");
  // In a checkout, that import may have needed the public CAs to download all dependencies.
  emptyRootStore();
  (await import("./process/open_file_limit.ts")).raiseOpenFileLimit();
  if (args[0] === "cli") (await import("./process/garbage_limit.ts")).limitGarbage();
  return await runProgram(args, options);
}

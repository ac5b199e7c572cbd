/**
 * The commands. What a command does is in its own file, which is loaded when the command runs: `walrus cli` doesn't load the
 * server, and `walrus serve` doesn't load the line editor. A command line feels instant only if it answers within 0.1 s,
 * so this file and those that it imports load little (`start_test.ts` checks it).
 *
 * @module
 */

import { Argument, Command } from "commander";
import type { ConsoleFiles } from "../server/mod.ts";
import type { DumpFlags } from "./dump.ts";
import {
  bucketUrl,
  describeError,
  EXIT,
  exitCodeOf,
  type Output,
  pathOf,
  prepare,
  processOutput,
  segmentRange,
  withSubcommands,
} from "./common/mod.ts";
import { addFormatFlags } from "./shell/message_format.ts";
import {
  addBackupOptions,
  type BackupFlags,
  makeRestoreCommand,
  namesBackup,
} from "./restore_command.ts";
import type { ServeFlags } from "./serve_options.ts";
import { workerInSource, type WorkerSource } from "./workers.ts";
import { completionsFor, SHELLS } from "./completions.ts";
import { type BuildInfo, describeVersion } from "./version.ts";

/** Options of {@link runProgram}. */
export interface ProgramOptions {
  /** Default: the process's stdout and stderr. */
  output?: Output;
  /** How the executable was built; `null` when the program runs from source. */
  build?: BuildInfo | null;
  /** Returns the files of the web console. Default: they are built from source. */
  loadConsole?: () => Promise<ConsoleFiles>;
  /** Default: the worker's source. */
  worker?: WorkerSource;
}

/** Runs one command line and returns the exit code. Never throws: an error becomes one line on stderr. */
export async function runProgram(
  args: readonly string[],
  { output = processOutput(), build = null, ...options }: ProgramOptions = {},
): Promise<number> {
  let exitCode: number = EXIT.ok;
  const onExitCode = (code: number) => exitCode = code;
  const word = args[0] === "help" ? args[1] : args[0];
  const isNeeded = (name: string) => name === word || word === "completions";
  try {
    const program = await makeProgram({ ...options, build, onExitCode, output }, isNeeded);
    if (args.length === 0) {
      program.outputHelp({ error: true });
      return EXIT.usage;
    }
    await program.parseAsync([...args], { from: "user" });
    return exitCode;
  } catch (error) {
    return reportError(error, output);
  }
}

async function buildConsole(): Promise<ConsoleFiles> {
  const { loadConsole } = await import("../console/mod.ts");
  return await loadConsole();
}

/** What the commands work with. */
export interface ProgramParts {
  output: Output;
  build: BuildInfo | null;
  /** Default: the files are built from source. */
  loadConsole?: () => Promise<ConsoleFiles>;
  worker?: WorkerSource;
  /** Called with the exit code of a command, if that may not be 0. */
  onExitCode: (code: number) => void;
}

/** A command with many flags. They are loaded only if they are needed. */
interface LargeCommand {
  name: string;
  summary: string;
  load: (parts: ProgramParts) => Promise<Command>;
}

const LARGE_COMMANDS: readonly LargeCommand[] = [
  {
    name: "serve",
    summary: "Run a node, for Walrus clients and Kafka clients on one port.",
    load: loadServeCommand,
  },
  {
    name: "cli",
    summary: "Send a command to a cluster. Without a command, open a prompt.",
    load: async ({ onExitCode, output }) => {
      const { makeShellCommand } = await import("./shell/mod.ts");
      return makeShellCommand(output, onExitCode);
    },
  },
  {
    name: "bench",
    summary: "Measure the throughput and latency of a cluster.",
    load: async ({ output }) => {
      const { makeBenchCommand } = await import("./bench/mod.ts");
      return makeBenchCommand(output);
    },
  },
];

async function loadServeCommand(
  { build, loadConsole = buildConsole, onExitCode, worker = workerInSource }: ProgramParts,
): Promise<Command> {
  const { makeServeCommand, planServe } = await import("./serve_options.ts");
  return makeServeCommand().action(async (flags: ServeFlags) => {
    const plan = planServe({ machine: Deno.hostname(), ...flags }, (name) => Deno.env.get(name));
    // Before the server is loaded: that takes time, and a signal may come meanwhile.
    const { ProcessSignals } = await import("./process_signals.ts");
    const signals = new ProcessSignals();
    const { serve } = await import("./serve.ts");
    const program = build === null ? taskCommand() : "walrus";
    onExitCode(await serve(plan, signals, { loadConsole, program, worker }));
  });
}

/** Makes the commands with their flags. Large ones that are not needed have only a name and a summary. */
export async function makeProgram(
  parts: ProgramParts,
  isNeeded: (name: string) => boolean = () => true,
): Promise<Command> {
  const { build, output } = parts;
  const program = new Command("walrus")
    .description("A distributed log: append messages to topics, read them back in order.")
    .option("-V, --version", "print the version")
    .addHelpText("after", HELP_EXAMPLES);
  for (const { load, name, summary } of LARGE_COMMANDS) {
    const command = isNeeded(name) ? await load(parts) : new Command(name);
    program.addCommand(command.description(summary));
  }
  program.addCommand(
    makeRestoreCommand(parts).description("Bring a cluster or a topic back from its backup."),
  );
  program.addCommand(makeVerifyCommand(parts));
  program.addCommand(makeCheckBucketCommand(parts));
  program.addCommand(makeDumpCommand(parts));
  program.addCommand(makeJoinTokenCommand(output));
  program.command("version")
    .description("Print the version, the disk backend and how this program was built.")
    .addHelpText("after", VERSION_HELP)
    .action(async () => output.out(await describeVersion(build)));
  program.command("completions")
    .description("Print a script that lets a shell complete walrus commands.")
    .addArgument(new Argument("<shell>").choices(SHELLS))
    .addHelpText("after", COMPLETIONS_HELP)
    .action((shell: string) => output.out(completionsFor(shell, program)));
  const complain = (line: string, command: Command) =>
    output.error(`walrus: ${line} (see ${pathOf(command)} --help)\n`);
  for (const command of withSubcommands(program)) prepare(command, { output, complain });
  return program;
}

/** How this process was started from source. npx sets the variable; then there may be no `deno`. */
function taskCommand(): string {
  const isNpx = Deno.env.get("npm_command") === "exec";
  return isNpx ? `npx -y deno@${Deno.version.deno} task` : "deno task";
}

function makeVerifyCommand(parts: ProgramParts): Command {
  const { onExitCode, output } = parts;
  const command = new Command("verify")
    .description("Check all data of a stopped node or of a backup, and report what is damaged.")
    .option("--data-dir <path>", "the node's data directory", "./data")
    .option("--json", "print the report as JSON")
    .addHelpText("after", VERIFY_HELP);
  return addBackupOptions(command, "check the backup in this bucket")
    .action(async (flags: Partial<BackupFlags> & { dataDir: string; json?: boolean }) => {
      if (namesBackup(flags, command)) {
        const { verifyBackup } = await import("./backup_inspection.ts");
        return onExitCode(await verifyBackup(flags, parts));
      }
      const { runVerify } = await import("./verify.ts");
      onExitCode(await runVerify({ dataDir: flags.dataDir, json: flags.json ?? false }, output));
    });
}

function makeCheckBucketCommand(parts: ProgramParts): Command {
  return new Command("check-bucket")
    .description("Test a bucket with all requests that a node sends, and say what to change.")
    .argument("<url>", "s3://name/folder or file:///path, as in --bucket", bucketUrl)
    .option("--json", "print the report as JSON")
    .addHelpText("after", CHECK_BUCKET_HELP)
    .action(async (url: string, { json = false }: { json?: boolean }) => {
      const { runCheckBucket } = await import("./check_bucket.ts");
      parts.onExitCode(await runCheckBucket({ url, json }, parts));
    });
}

function makeDumpCommand(parts: ProgramParts): Command {
  const { onExitCode, output } = parts;
  const command = new Command("dump")
    .description("Print a topic's messages from the disk of a stopped node, or from a backup.")
    .argument("<topic>", "a topic, or one partition: logs/3")
    .option("--data-dir <path>", "the node's data directory", "./data")
    .option("--segments <from-to>", "print only these segments: 4, 4-9 or 4-", segmentRange)
    .addHelpText("after", DUMP_HELP);
  addFormatFlags(addBackupOptions(command, "read the backup in this bucket"));
  return command.action(async (topic: string, flags: DumpFlags & Partial<BackupFlags>) => {
    if (namesBackup(flags, command)) {
      const { dumpBackup } = await import("./backup_inspection.ts");
      return onExitCode(await dumpBackup(topic, flags, parts));
    }
    const { runDump } = await import("./dump.ts");
    onExitCode(await runDump(topic, flags, output));
  });
}

function makeJoinTokenCommand(output: Output): Command {
  return new Command("join-token")
    .description("Print a token with which a new node can join a cluster that has users.")
    .option("--data-dir <path>", "data directory of a node of the cluster", "./data")
    .addHelpText("after", JOIN_TOKEN_HELP)
    .action(async ({ dataDir }: { dataDir: string }) => {
      const { newJoinToken } = await import("./join_token.ts");
      output.out(`${await newJoinToken(dataDir)}\n`);
    });
}

const JOIN_TOKEN_HELP = `
Run it on the machine of any node. The token is valid for 30 minutes. A node
that has the cluster's --password-file needs none.

Examples:
  walrus join-token --data-dir ./data/1
  walrus serve --node-id 4 --join db1:6000 --join-token <token>`;

const DUMP_HELP = `
Use it to save messages when too few nodes are left for a working cluster. It
prints what is on this disk: segments that only other nodes hold are missing,
and the last messages may never have been acknowledged.

Exit codes: 0 everything was read, 1 something can't be read, 3 nothing found.

Examples:
  walrus dump logs --data-dir ./data/1
  walrus dump logs --data-dir ./data/1 --null | walrus cli --addr db4:8080 put logs --null -
  walrus dump logs --from s3://backups/prod --at 2h`;

const VERIFY_HELP = `
Exit codes: 0 all data is good, 1 something is damaged or can't be checked.

Examples:
  walrus verify --data-dir ./data/1
  walrus verify --data-dir ./data/1 --json
  walrus verify --from s3://backups/prod`;

const CHECK_BUCKET_HELP = `
Run it with the user and the environment of a node. No node needs to run. It
writes about 1,000 small objects and 35 MB into a new folder, and deletes them.

Exit codes: 0 the bucket works, perhaps with warnings, 1 it doesn't.

Examples:
  walrus check-bucket s3://backups/prod
  walrus check-bucket file:///mnt/nas/walrus --json`;

const VERSION_HELP = `
Examples:
  walrus version
  walrus version | grep backend`;

const COMPLETIONS_HELP = `
Examples:
  walrus completions bash > /etc/bash_completion.d/walrus
  walrus completions zsh > "\${fpath[1]}/_walrus"`;

const HELP_EXAMPLES = `
Examples:
  walrus serve --dev
  walrus cli --addr 127.0.0.1:8080 put logs "hello"`;

function reportError(error: unknown, output: Output): number {
  // The program that reads our output has ended (`walrus cli get t --all | head`).
  if (error instanceof Deno.errors.BrokenPipe) return EXIT.failure;
  const exitCode = exitCodeOf(error);
  // The parser has printed its own errors already.
  const isPrinted = error instanceof Error && error.name === "CommanderError";
  if (!isPrinted) {
    const withStack = Deno.env.get("WALRUS_LOG") === "debug";
    output.error(`walrus: ${describeError(error, { withStack })}\n`);
  }
  return exitCode;
}

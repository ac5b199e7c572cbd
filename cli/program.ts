/**
 * Defines the top-level commands. Each implementation is imported only when its command runs, so
 * `walrus cli` doesn't load the server, and `walrus serve` doesn't load the line editor. Commands
 * should respond within 0.1 s, so this file keeps its static imports small (`start_test.ts` checks
 * this).
 *
 * @module
 */

import { Argument, Command, CommanderError } from "commander";
import type { ConsoleFiles } from "../server/mod.ts";
import type { DumpFlags } from "./inspect/mod.ts";
import {
  bucketUrl,
  defaultDataDir,
  describeError,
  EXIT,
  exitCodeOf,
  type Output,
  pathOf,
  prepare,
  processOutput,
  segmentRange,
  UsageError,
  withSubcommands,
} from "./common/mod.ts";
import { addFormatFlags } from "./shell/message_format.ts";
import {
  addBackupOptions,
  type BackupFlags,
  makeRestoreCommand,
  selectsBackup,
} from "./restore/mod.ts";
import type { ServeFlags } from "./serve/mod.ts";
import { workerInSource, type WorkerSource } from "./workers/mod.ts";
import { completionsFor, SHELLS } from "./completions.ts";
import { type BuildInfo, commitOfSource, describeVersion } from "./common/version.ts";

/** Options of {@link runProgram}. */
export interface ProgramOptions {
  /** Default: the process's stdout and stderr. */
  output?: Output;
  /** Build information of the executable, or `null` when running from source. */
  build?: BuildInfo | null;
  /** Returns the files of the web console. Default: they are built from source. */
  loadConsole?: () => Promise<ConsoleFiles>;
  /** Locates the code of worker threads. Default: their source files. */
  worker?: WorkerSource;
}

/**
 * Runs one command line and returns the exit code. Never throws: an error becomes one line on
 * stderr.
 */
export async function runProgram(
  args: readonly string[],
  { output = processOutput(), ...options }: ProgramOptions = {},
): Promise<number> {
  let exitCode: number = EXIT.ok;
  const onExitCode = (code: number) => exitCode = code;
  const word = args[0] === "help" ? args[1] : args[0];
  const isNeeded = (name: string) => name === word || word === "completions";
  try {
    const deps = { ...options, onExitCode, output };
    const program = await makeProgram(deps, isNeeded);
    if (args.length === 0) {
      program.outputHelp({ error: true });
      return EXIT.usage;
    }
    if (!isTopLevelCommand(args, program)) await rejectClientCommand(args, deps);
    await program.parseAsync([...args], { from: "user" });
    return exitCode;
  } catch (error) {
    return reportError(error, output);
  }
}

function isTopLevelCommand([word, next]: readonly string[], program: Command): boolean {
  const isHelp = word === "help" || word === "--help" || (word === "-h" && next === undefined);
  return isHelp || program.commands.some((command) => command.name() === word);
}

/**
 * @throws {UsageError} that shows the right command, if `walrus cli` has an equivalent of `args`.
 */
async function rejectClientCommand(args: readonly string[], deps: ProgramDeps): Promise<void> {
  const { rejectGuess } = await import("./shell/mod.ts");
  const { commands } = await makeProgram(deps, (name) => name === "cli");
  rejectGuess(args, commands.find((command) => command.name() === "cli")!);
}

async function buildConsole(): Promise<ConsoleFiles> {
  const { loadConsole } = await import("../console/mod.ts");
  return await loadConsole();
}

/** Dependencies of the commands. */
export interface ProgramDeps extends ProgramOptions {
  output: Output;
  /** Called with the exit code of a command that can exit with a non-zero code. */
  onExitCode: (code: number) => void;
}

/** A command with many flags, whose definition is loaded only on demand. */
interface LargeCommand {
  name: string;
  summary: string;
  load: (deps: ProgramDeps) => Promise<Command>;
}

const LARGE_COMMANDS: readonly LargeCommand[] = [
  {
    name: "serve",
    summary: "Run a node. It serves Walrus and Kafka clients on one port.",
    load: loadServeCommand,
  },
  {
    name: "cli",
    summary: "Send a command to a cluster, or start an interactive shell.",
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
  { build = null, loadConsole = buildConsole, onExitCode, worker = workerInSource }: ProgramDeps,
): Promise<Command> {
  const { makeServeCommand, planServe } = await import("./serve/mod.ts");
  return makeServeCommand().action(async (flags: ServeFlags) => {
    const plan = planServe({ machine: Deno.hostname(), ...flags }, (name) => Deno.env.get(name));
    // Install the signal handlers first, because a signal may arrive while the server modules load.
    const { ProcessSignals } = await import("./process/process_signals.ts");
    const signals = new ProcessSignals();
    const [{ serve }, commit] = await Promise.all([
      import("./serve/serve.ts"),
      build?.commit ?? commitOfSource(),
    ]);
    plan.config.commit = commit;
    const installed = build?.form === "npm" ? "npx --no walrus" : "walrus";
    const program = build === null ? taskCommand() : installed;
    onExitCode(await serve(plan, signals, { loadConsole, program, worker }));
  });
}

/** Builds the command tree. Large commands that aren't needed get only a name and a summary. */
export async function makeProgram(
  deps: ProgramDeps,
  isNeeded: (name: string) => boolean = () => true,
): Promise<Command> {
  const { build = null, output } = deps;
  const program = new Command("walrus")
    .description("A distributed log: append messages to topics and read them back in order.")
    .option("-V, --version", "print the version")
    .addHelpText("after", HELP_EXAMPLES);
  for (const { load, name, summary } of LARGE_COMMANDS) {
    const command = isNeeded(name) ? await load(deps) : new Command(name);
    program.addCommand(command.description(summary));
  }
  program.addCommand(
    makeRestoreCommand(deps).description("Restore a cluster or a topic from a backup."),
  );
  program.addCommand(makeVerifyCommand(deps));
  program.addCommand(makeCheckBucketCommand(deps));
  program.addCommand(makeDumpCommand(deps));
  program.addCommand(makeJoinTokenCommand(output));
  program.command("version")
    .description("Print the version, the disk backend and build information.")
    .addHelpText("after", VERSION_HELP)
    .action(async () => output.out(await describeVersion(build)));
  program.command("completions")
    .description("Print a shell completion script.")
    .addArgument(new Argument("<shell>").choices(SHELLS))
    .addHelpText("after", COMPLETIONS_HELP)
    .action((shell: string) => output.out(completionsFor(shell, program)));
  const printError = (line: string, command: Command) =>
    output.error(`walrus: ${line} (see ${pathOf(command)} --help)\n`);
  for (const command of withSubcommands(program)) prepare(command, { output, printError });
  return program;
}

/** Returns the command prefix for running from source. Under npx, `deno` may not be on the path. */
function taskCommand(): string {
  const isNpx = Deno.env.get("npm_command") === "exec";
  return isNpx ? `npx -y deno@${Deno.version.deno} task` : "deno task";
}

function makeVerifyCommand(deps: ProgramDeps): Command {
  const { onExitCode, output } = deps;
  const command = new Command("verify")
    .description("Check the data of a stopped node or a backup for corruption.")
    .option("--data-dir <path>", "the node's data directory", defaultDataDir())
    .option("--json", "print the report as JSON")
    .addHelpText("after", VERIFY_HELP);
  return addBackupOptions(command, "check the backup in this bucket")
    .action(async (flags: Partial<BackupFlags> & { dataDir: string; json?: boolean }) => {
      if (selectsBackup(flags, command)) {
        const { verifyBackup } = await import("./restore/backup_inspection.ts");
        return onExitCode(await verifyBackup(flags, deps));
      }
      const { runVerify } = await import("./inspect/mod.ts");
      onExitCode(await runVerify({ dataDir: flags.dataDir, json: flags.json ?? false }, output));
    });
}

function makeCheckBucketCommand(deps: ProgramDeps): Command {
  return new Command("check-bucket")
    .description("Test that a bucket supports all requests that a node sends.")
    .argument("<url>", "s3://bucket/prefix or file:///path, as in --bucket", bucketUrl)
    .option("--json", "print the report as JSON")
    .addHelpText("after", CHECK_BUCKET_HELP)
    .action(async (url: string, { json = false }: { json?: boolean }) => {
      const { runCheckBucket } = await import("./inspect/check_bucket.ts");
      deps.onExitCode(await runCheckBucket({ url, json }, deps));
    });
}

type DumpCommandFlags = DumpFlags & Partial<BackupFlags> & { list?: boolean };

function makeDumpCommand(deps: ProgramDeps): Command {
  const { onExitCode, output } = deps;
  const command = new Command("dump")
    .description("Print a topic's messages from a stopped node's disk or a backup.")
    .argument("[topic]", "a topic, or one partition: logs/3")
    .option("--data-dir <path>", "the node's data directory", defaultDataDir())
    .option("--segments <from-to>", "print only these segments: 4, 4-9 or 4-", segmentRange)
    .option("--list", "print the disk's topics and their partition counts")
    .option("--tails", "print the messages that the node kept beyond a seal")
    .option("--include-undecided", "also print transactions with an unknown outcome")
    .addHelpText("after", DUMP_HELP);
  addFormatFlags(addBackupOptions(command, "read the backup in this bucket"));
  return command.action(async (topic: string | undefined, flags: DumpCommandFlags) => {
    if (flags.bucket !== undefined && (flags.list || flags.tails || flags.includeUndecided)) {
      throw new UsageError("--list, --tails and --include-undecided can't be used with --bucket.");
    }
    if ((topic === undefined) !== (flags.list ?? false)) {
      throw new UsageError("Specify either a topic or --list.");
    }
    if (topic === undefined) {
      const { listTopics } = await import("./inspect/mod.ts");
      return onExitCode(await listTopics(flags.dataDir, output));
    }
    if (selectsBackup(flags, command)) {
      const { dumpBackup } = await import("./restore/backup_inspection.ts");
      return onExitCode(await dumpBackup(topic, flags, deps));
    }
    const { runDump } = await import("./inspect/mod.ts");
    onExitCode(await runDump(topic, flags, output));
  });
}

function makeJoinTokenCommand(output: Output): Command {
  return new Command("join-token")
    .description("Print a token that lets a new node join a cluster with users.")
    .option("--data-dir <path>", "data directory of a cluster member", defaultDataDir())
    .addHelpText("after", JOIN_TOKEN_HELP)
    .action(async ({ dataDir }: { dataDir: string }) => {
      const { newUniqueJoinToken } = await import("./serve/join_token.ts");
      output.out(`${await newUniqueJoinToken(dataDir)}\n`);
    });
}

const JOIN_TOKEN_HELP = `
Run this command on the host of any node. A token admits one node, within 30
minutes. Other users of a host can see flags, so pass it in the environment.
A node that has the cluster's --cluster-password-file doesn't need a token.

Examples:
  walrus join-token --data-dir ./data/1
  walrus serve --node-id 4 --join db1:6000   # with WALRUS_JOIN_TOKEN set`;

const DUMP_HELP = `
Use this command to salvage messages when too few nodes remain for a quorum.
It prints only local data: segments without a replica on this disk are missing,
and the last messages may never have been acknowledged.

Exit codes: 0 success, 1 some data is unreadable, 3 no data found.

Examples:
  walrus dump logs --data-dir ./data/1
  walrus dump logs --data-dir ./data/1 --json | walrus cli --addr db4:8080 put logs --json -
  walrus dump logs --bucket s3://backups/prod --at 2h`;

const VERIFY_HELP = `
Exit codes: 0 no problems found, 1 some data is corrupt or can't be checked.

Examples:
  walrus verify --data-dir ./data/1
  walrus verify --data-dir ./data/1 --json
  walrus verify --bucket s3://backups/prod`;

const CHECK_BUCKET_HELP = `
Use the OS user and environment of a node. No running node is required. The test
writes about 1,000 small objects and 35 MB under a new prefix, and deletes them.

Exit codes: 0 the bucket is usable (possibly with warnings), 1 a check failed.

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
  // The reader of our output has exited (`walrus cli get t --all | head`).
  if (error instanceof Deno.errors.BrokenPipe) return EXIT.brokenPipe;
  // The parser has already printed its own errors.
  if (!(error instanceof CommanderError)) {
    const withStack = Deno.env.get("WALRUS_LOG_LEVEL") === "debug";
    output.error(`walrus: ${describeError(error, { withStack })}\n`);
  }
  return exitCodeOf(error);
}

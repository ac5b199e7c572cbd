/**
 * `walrus cli`: its flags and subcommands. Without a subcommand it starts the interactive shell.
 *
 * @module
 */

import type { Command } from "commander";
import { ConnectError, ForbiddenError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { type Address, errorMessage, printableText } from "../../world/mod.ts";
import {
  type Access,
  type AccessFlags,
  accessOf,
  addAccessOptions,
  addressOption,
  confirmAtTerminal,
  durationOption,
  EXIT,
  FailureError,
  type Output,
  OWNER_SOCKET_ADDRESS,
  passwordPrompt,
  promptSecretAtTerminal,
  tlsOf,
  UsageError,
} from "../common/mod.ts";
import type { LocalNode } from "../../server/protocols/http/api.ts";
import { loginCommand, type LoginDeps, logoutCommand } from "./login_commands.ts";
import type { Login } from "./prompt_commands.ts";
import type { ShellDeps } from "./parts.ts";
import { CliCommand } from "./unknown_command.ts";
import { shellCommands } from "./shell_commands.ts";
import { interruptibleBySignals } from "./signals.ts";
import { withTopicHint } from "./topic_hint.ts";

/** Backoff between passes over the addresses while no node accepts connections. */
const CONNECT_POLL_MS = 100;

const NO_RETRY = { connectUntilMs: 0 };

interface ShellFlags extends AccessFlags {
  addr: (Address | string)[];
  /** In milliseconds. */
  timeout: number;
  /** In milliseconds. */
  wait: number;
}

/** Creates the `cli` command. `onExitCode` receives the exit code of a subcommand. */
export function makeShellCommand(output: Output, onExitCode: (code: number) => void): Command {
  const shell = new CliCommand("cli")
    .addOption(addressOption("nodes, or a URL"))
    .addOption(
      durationOption("--timeout", {
        description: "request timeout",
        initial: "10s",
        min: "1ms",
        max: "1h",
      }),
    )
    .addOption(
      durationOption("--wait", {
        description: "wait for a node to become ready",
        initial: "0s",
        min: "0s",
        max: "1h",
      }),
    )
    .helpCommand(true)
    .addHelpText("after", SHELL_HELP);
  addAccessOptions(shell)
    .option("--data-dir <path>", "connect to a local node as superuser");
  let cached: Access | null = null;
  const access = () => {
    const flags = shell.opts<ShellFlags>();
    // Cache the credentials to prompt only once. Don't cache the owner token, which changes at each
    // restart.
    if (cached === null || flags.dataDir) cached = accessOf(flags, passwordPrompt(output));
    return cached;
  };
  const withClient: ShellDeps["withClient"] = async (action, { connectUntilMs } = NO_RETRY) => {
    const client = await connect(shell.opts<ShellFlags>(), {
      access,
      connectUntilMs,
      warn: deps.warn,
    });
    try {
      onExitCode(await withTopicHint(client, () => action(client)) ?? EXIT.ok);
    } finally {
      await client.close();
    }
  };
  const deps: ShellDeps = {
    output,
    prefix: "walrus cli ",
    standardInput: () => Deno.stdin.readable,
    hasTimeout: () => shell.getOptionValueSource("timeout") !== "default",
    withClient,
    interruptible: interruptibleBySignals,
    confirm: Deno.stdin.isTerminal() ? (question) => confirmAtTerminal(output, question) : null,
    promptSecret: Deno.stdin.isTerminal()
      ? (question) => Promise.resolve(promptSecretAtTerminal(output, question))
      : null,
    warn: (line) => output.error(`walrus: ${printableText(line)}\n`),
  };
  const connectAs = (login: Login) => {
    const flags = shell.opts<ShellFlags>();
    if (flags.dataDir) throw new UsageError("auth can't be used with --data-dir: use --addr.");
    return connect(flags, { access: () => ({ ...tlsOf(flags), ...login }), ...NO_RETRY });
  };
  shell.action(async () => {
    await withClient(async (client) => {
      const { runRepl } = await import("./repl.ts");
      const isInteractive = Deno.stdin.isTerminal() && Deno.stdout.isTerminal();
      const { dataDir } = shell.opts<ShellFlags>();
      const targetName = dataDir ? `the node in ${dataDir}` : undefined;
      return await runRepl({ client, connectAs, output, isInteractive, targetName });
    });
  });
  for (const command of shellCommands(deps)) shell.addCommand(command);
  const loginDeps: LoginDeps = {
    ...deps,
    flags: () => shell.opts(),
    connect: (access) => connect(shell.opts(), { access: () => access, ...NO_RETRY }),
  };
  // The summary of `login` names `logout`.
  return shell.addCommand(loginCommand(loginDeps)).addCommand(logoutCommand(loginDeps), {
    hidden: true,
  });
}

/**
 * Connects to a node, and retries until both `connectUntilMs` and `--wait` have passed. With
 * `--wait`, it also waits for the node to be ready, but returns the client anyway when that time is
 * up.
 *
 * @throws {ClientError} if no node accepts a connection in time.
 */
async function connect(
  { addr, dataDir, timeout, wait }: ShellFlags,
  { access, connectUntilMs, warn = () => {} }: {
    access: () => Access;
    connectUntilMs: number;
    warn?: ShellDeps["warn"];
  },
): Promise<WalrusClient> {
  const { WalrusClient } = await import("../../client/mod.ts");
  const readyUntilMs = performance.now() + wait;
  const endMs = Math.max(readyUntilMs, connectUntilMs);
  let hasWarned = false;
  // Rotate the addresses on each pass, because the first node to respond may not be the first to
  // become ready.
  for (
    let addressOrder = dataDir ? [OWNER_SOCKET_ADDRESS] : addr;;
    addressOrder = [...addressOrder.slice(1), addressOrder[0]!]
  ) {
    try {
      const client = await WalrusClient.connect(addressOrder, {
        clientId: "walrus-cli",
        timeoutMs: timeout,
        ...access(),
      });
      if (wait === 0) return client;
      const isReady = await client.http<LocalNode>("GET /v1/node")
        .then((node) => node.raftLeader !== null && !node.storageFailure)
        // A node that can evaluate ACLs is ready, even if it denies this request.
        .catch((error) => error instanceof ForbiddenError);
      if (isReady || performance.now() >= readyUntilMs) return client;
      await client.close();
    } catch (error) {
      // A starting node may not have written its owner token yet.
      const isStarting = error instanceof ConnectError ||
        (dataDir !== undefined && error instanceof FailureError);
      if (!isStarting || performance.now() >= endMs) throw error;
      if (endMs === Infinity && !hasWarned) {
        warn(`Waiting for a node. To give up after a time, pass --timeout. ${errorMessage(error)}`);
      }
      hasWarned = true;
    }
    await new Promise((resolve) => setTimeout(resolve, CONNECT_POLL_MS));
  }
}

const SHELL_HELP = `
Exit codes: 0 success, 1 error, 2 usage error, 3 no messages, 4 outcome unknown
Environment: WALRUS_ADDR, WALRUS_TLS_CA, WALRUS_USER and more; see help login.
Examples:
  walrus cli --addr 127.0.0.1:9091,127.0.0.1:9092
  walrus cli --addr 127.0.0.1:9091 put logs - < server.log`;

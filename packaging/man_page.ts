/**
 * Generates the man page from the help text of all commands.
 *
 * @module
 */

import type { Command } from "commander";
import { allSettings } from "../cli/serve/all_settings.ts";
import { HELP_COLUMNS, painterFor, pathOf, withSubcommands } from "../cli/common/mod.ts";
import { makeProgram } from "../cli/program.ts";
import { VERSION } from "../cli/common/version.ts";
import { defaultTextOf } from "../server/common/mod.ts";

const DESCRIPTION = `
Walrus is a distributed log. Producers append messages to topics, and consumers read them back in order,
through any node of the cluster. A message is acknowledged when a majority of its replicas have it on disk.

walrus serve runs a node, and several nodes form a cluster. walrus cli sends commands to a cluster. To try
both on one machine, run "walrus serve --dev" in one terminal and "walrus cli" in another.

Kafka clients and HTTP share one port, 8080. Open it in a browser for the web console.`;

/** The exit statuses of all commands, with their meanings. */
export const EXIT_STATUS: readonly (readonly [string, string])[] = [
  ["0", "Success."],
  [
    "1",
    "Node, connection or disk error. A one-line message is printed to standard error.",
  ],
  ["2", "Usage error. The command was not run."],
  ["3", "No messages are available."],
  ["4", "Outcome unknown: the response was lost, so the command may or may not have taken effect."],
  ["141", "The reader of the output has exited, as head does."],
];

const FILES: readonly (readonly [string, string])[] = [
  ["./data", "The default data directory of a node."],
  [
    "owner.token, owner.sock in the data directory",
    "The token grants superuser access to this node. walrus cli --data-dir sends it to the socket. Each start generates a new token.",
  ],
  [
    "$XDG_CACHE_HOME/walrus, ~/.cache/walrus, /var/tmp/walrus-UID, /tmp/walrus-UID",
    "On its first start, the executable extracts itself into the first usable directory in this list. " +
    "The directory is safe to delete: the next start recreates it.",
  ],
  [
    "$XDG_STATE_HOME/walrus/history, ~/.local/state/walrus/history",
    "Command history of the walrus cli shell.",
  ],
];

/** Returns the complete command tree, for shell completions and the man page. */
export function programForDocuments(): Promise<Command> {
  const nothing = () => {};
  const paint = painterFor(false);
  return makeProgram({
    output: {
      isTerminal: false,
      out: nothing,
      outBytes: nothing,
      error: nothing,
      paint,
      paintError: paint,
    },
    build: null,
    onExitCode: nothing,
  });
}

/** Returns the man page, `walrus.1`. */
export function manPage(program: Command): string {
  const parts = [
    `.TH WALRUS 1 "" "Walrus ${VERSION}" "User Commands"`,
    ".SH NAME\nwalrus \\- a distributed log",
    ".SH SYNOPSIS\n.B walrus\n.I command\n[options]",
    `.SH DESCRIPTION\n${escape(DESCRIPTION.trim())}`,
    ".SH COMMANDS",
  ];
  for (const command of program.commands.flatMap(withSubcommands)) {
    if (command.name() === "help") continue;
    parts.push(`.SS ${escape(pathOf(command))}\n.nf\n${escape(helpOf(command))}\n.fi`);
  }
  const variables = allSettings().flatMap((setting) => {
    const { description, name, scope, type, variable } = setting;
    const config = scope !== "process" ? `, also --config ${name}` : "";
    const value = [defaultTextOf(setting) || "none", type.unit ?? ""].join(" ").trim();
    const text = `For walrus serve${config}. ${description} Default: ${value}.`;
    return variable === undefined ? [] : [[variable, text] as const];
  });
  parts.push(".SH ENVIRONMENT", list(variables));
  parts.push(".SH EXIT STATUS", list(EXIT_STATUS), ".SH FILES", list(FILES));
  return parts.join("\n") + "\n";
}

function list(items: readonly (readonly [string, string])[]): string {
  return items.map(([term, text]) => `.TP\n${escape(term)}\n${escape(text)}`).join("\n");
}

/** Returns a command's help, with its notes and examples. */
export function helpOf(command: Command): string {
  let text = "";
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHelpWidth: () => HELP_COLUMNS, // independent of the current terminal
  });
  command.outputHelp();
  return text.trim();
}

/** Escapes text for roff: control lines, hyphens and non-ASCII characters. */
function escape(text: string): string {
  return text.replaceAll("\\", "\\e").replaceAll("-", "\\-").replace(/^(?=[.'])/gm, "\\&")
    .replace(/[^\p{ASCII}]/gu, (letter) => {
      const code = letter.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
      return `\\[u${code}]`;
    });
}

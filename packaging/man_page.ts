/**
 * Makes the manual page from the help of all commands.
 *
 * @module
 */

import type { Command } from "commander";
import { allSettings } from "../cli/all_settings.ts";
import { HELP_COLUMNS, painterFor, pathOf, withSubcommands } from "../cli/common/mod.ts";
import { makeProgram } from "../cli/program.ts";
import { VERSION } from "../cli/version.ts";
import { defaultTextOf } from "../server/common/mod.ts";

const DESCRIPTION = `
Walrus is a distributed log. Producers append messages to topics, and consumers read them back in order,
through any node of the cluster. A message is acknowledged when a majority of its replicas have it on disk.

walrus serve runs a node, and several nodes form a cluster. walrus cli sends commands to a cluster. To try
both on one machine, run "walrus serve --dev" in one terminal and "walrus cli" in another one.

Kafka's clients and HTTP use the same port, 8080. Open it in a browser for the web console.`;

const EXIT_STATUS: readonly (readonly [string, string])[] = [
  ["0", "Done."],
  [
    "1",
    "The node, the connection or the disk reported an error. Standard error has one line about it.",
  ],
  ["2", "The command line is wrong. Nothing was done."],
  ["3", "There is nothing to read now."],
  ["4", "The answer was lost: the command may have taken effect or not."],
];

const FILES: readonly (readonly [string, string])[] = [
  ["./data", "The node's data directory, if there is no --data-dir."],
  [
    "owner.token, owner.sock in the data directory",
    "The token gives full access at this node: walrus cli --data-dir sends it to the socket. Each start writes another one.",
  ],
  [
    "$XDG_CACHE_HOME/walrus, ~/.cache/walrus, /var/tmp/walrus-UID, /tmp/walrus-UID",
    "At its first start, the executable unpacks itself into the first of these folders that it can use. " +
    "You can delete the folder: the next start makes it again.",
  ],
  [
    "$XDG_STATE_HOME/walrus/history, ~/.local/state/walrus/history",
    "Lines typed at the prompt of walrus cli.",
  ],
];

/** Returns the program with all its commands, for shell completions and the manual page. */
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

/** Returns the manual page, `walrus.1`. */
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
    const config = scope === "node" ? `, also --config ${name}` : "";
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
function helpOf(command: Command): string {
  let text = "";
  command.configureOutput({
    writeOut: (part) => void (text += part),
    getOutHelpWidth: () => HELP_COLUMNS, // not the width of this terminal
  });
  command.outputHelp();
  return text.trim();
}

/** Escapes text for roff: lines that look like requests, hyphens, and characters that are not ASCII. */
function escape(text: string): string {
  return text.replaceAll("\\", "\\e").replaceAll("-", "\\-").replace(/^(?=[.'])/gm, "\\&")
    .replace(/[^\p{ASCII}]/gu, (letter) => {
      const code = letter.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
      return `\\[u${code}]`;
    });
}

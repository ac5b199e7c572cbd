/**
 * All cluster commands, shared by the command line and the interactive shell.
 *
 * @module
 */

import type { Command } from "commander";
import { clusterCommands } from "./cluster_commands.ts";
import { groupsCommand } from "./group_commands.ts";
import { messageCommands } from "./message_commands.ts";
import { mirrorCommand } from "./mirror_commands.ts";
import { type JsonFlag, ShellCommand, type ShellDeps } from "./parts.ts";
import { queuesCommand } from "./queue_commands.ts";
import { registerCommand, topicsCommand } from "./topic_commands.ts";
import { transactionsCommand } from "./transaction_commands.ts";
import { userCommands } from "./user_commands.ts";
import { whoamiCommand } from "./whoami.ts";
import { clientsCommand } from "./clients_command.ts";

/**
 * Creates new command objects on each call, because a command retains the values that it has
 * parsed.
 */
export function shellCommands(deps: ShellDeps): Command[] {
  const { output } = deps;
  const commands = [
    registerCommand(deps),
    ...messageCommands(deps),
    topicsCommand(deps),
    groupsCommand(deps),
    queuesCommand(deps),
    transactionsCommand(deps),
    clientsCommand(deps),
    ...clusterCommands(deps),
    mirrorCommand(deps),
    ...userCommands(deps),
    whoamiCommand(deps),
  ];
  for (const command of commands) {
    if (command instanceof ShellCommand) command.maybeAddListCommand();
    // A noun such as `topics` accepts --json for all its subcommands.
    command.hook("preAction", (_, action) => {
      output.isJson = action.optsWithGlobals<JsonFlag>().json === true;
    });
  }
  return commands;
}

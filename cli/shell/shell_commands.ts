/**
 * All commands for a cluster, for the command line and for the prompt.
 *
 * @module
 */

import type { Command } from "commander";
import { clusterCommands } from "./cluster_commands.ts";
import { groupsCommand } from "./group_commands.ts";
import { messageCommands } from "./message_commands.ts";
import type { ShellParts } from "./parts.ts";
import { queuesCommand } from "./queue_commands.ts";
import { transactionsCommand } from "./transaction_commands.ts";
import { userCommands } from "./user_commands.ts";

/** Makes new commands at each call, because a command's parser keeps the values that it has read. */
export function shellCommands(parts: ShellParts): Command[] {
  return [
    ...messageCommands(parts),
    groupsCommand(parts),
    queuesCommand(parts),
    transactionsCommand(parts),
    ...clusterCommands(parts),
    ...userCommands(parts),
  ];
}

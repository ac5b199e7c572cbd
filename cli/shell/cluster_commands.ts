/**
 * The commands that show or change the cluster: `state`, `topics`, `nodes`, `metrics`, `check`, `watch`,
 * `remove-node`, `new-backup-folder`, `delete`, `trim`.
 *
 * @module
 */

import { type Command, Option } from "commander";
import { ForbiddenError } from "../../client/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { splitPartition } from "../../client/wire/mod.ts";
import type {
  BackupFolder,
  LocalNode,
  SecretRotation,
  TopicDetails,
} from "../../server/protocols/http/api.ts";
import { printableJson } from "../../world/mod.ts";
import { integerBetween } from "../common/mod.ts";
import { problemLine, storageFailureOf } from "../../server/reports/problem.ts";
import { checkCluster } from "./check.ts";
import { nodesTable, topicsTable } from "./cluster_view.ts";
import { listOf } from "./lists.ts";
import {
  mustConfirm,
  partitionOrTopic,
  printOk,
  printTable,
  shellCommand,
  type ShellParts,
  topicName,
} from "./parts.ts";
import { replicationCommand } from "./replication_command.ts";
import { showJson } from "./show.ts";
import { watchCluster, type WatchFlags } from "./watch.ts";

const WITHIN_SECONDS_MAX = 86_400;
const INTERVAL_SECONDS_MAX = 3600;

const SECRETS_OF_REMOVED_NODE =
  "Then the nodes rotate their secret: its disk and all earlier join tokens give no access.\n" +
  "If it has a --password-file or a TLS key, you must replace these yourself.\n";

interface JsonFlag {
  json?: boolean;
}

/** Makes the commands, in the order of the help. */
export function clusterCommands(parts: ShellParts): Command[] {
  return [
    stateCommand(parts),
    topicsCommand(parts),
    nodesCommand(parts),
    metricsCommand(parts),
    checkCommand(parts),
    watchCommand(parts),
    removeNodeCommand(parts),
    newBackupFolderCommand(parts),
    deleteCommand(parts),
    trimCommand(parts),
  ];
}

function topicsCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "topics",
    summary: "List all topics.",
    note: '"unread" counts messages that get has not returned yet. groups shows how far\n' +
      "consumer groups have read.",
    examples: ["topics --json", "topics --settings"],
  }).option("--json", "print JSON, which has more details")
    .addOption(
      new Option("--settings", "list the topic settings, with defaults and descriptions")
        .conflicts("json"),
    )
    .action(async (flags: JsonFlag & { settings?: boolean }) => {
      if (!flags.settings) return await printList(parts, flags, "topics", topicsTable);
      const { settingsTable } = await import("./settings_table.ts");
      printTable(parts, null, { json: false, table: settingsTable });
    })
    .addCommand(replicationCommand(parts));
}

function stateCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "state",
    summary: "Show a topic's segments and leaders, as JSON.",
    examples: ["state logs", "state logs --json"],
  }).argument("<topic>", "", partitionOrTopic)
    .option("--json", "print it on one line")
    .action((topic: string, flags: JsonFlag) =>
      printJson(parts, flags, (client) => client.state(topic))
    );
}

function metricsCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "metrics",
    summary: "Show one node's Raft metrics, or all its metrics.",
    examples: ["metrics", "metrics --all"],
  }).option("--all", "show all metrics that Prometheus gets")
    .option("--json", "print them on one line")
    .action((flags: JsonFlag & { all?: boolean }) =>
      printJson(
        parts,
        flags,
        (client) => flags.all ? client.http("GET /v1/metrics") : client.metrics(),
      )
    );
}

async function printJson(
  { output, withClient }: ShellParts,
  { json }: JsonFlag,
  ask: (client: WalrusClient) => Promise<unknown>,
): Promise<void> {
  await withClient(async (client) => {
    const answer = await ask(client);
    output.out(`${json ? printableJson(answer) : showJson(answer, output.paint)}\n`);
  });
}

function nodesCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "nodes",
    summary: "List all nodes, and what they lead and hold.",
    examples: ["nodes", "nodes --json"],
  }).option("--json", "print JSON, which has more details")
    .action((flags: JsonFlag) =>
      printList(parts, flags, "nodes", (nodes) => nodesTable(nodes, parts.output.paint))
    )
    .addCommand(expectNodesCommand(parts))
    .addCommand(rotateSecretCommand(parts));
}

function printList<Name extends "nodes" | "topics">(
  parts: ShellParts,
  { json }: JsonFlag,
  name: Name,
  table: (items: Awaited<ReturnType<typeof listOf<Name>>>) => string[],
): Promise<void> {
  return parts.withClient(async (client) => {
    const [items, asked] = await Promise.all([
      listOf(client, name),
      ifAllowed(client.http<LocalNode>("GET /v1/node")),
    ]);
    const failure = asked && storageFailureOf(asked);
    if (failure !== null) parts.warn(problemLine(failure));
    printTable(parts, { [name]: items }, { json, table: () => table(items) });
  });
}

/** Returns `null` if the user may not see it. */
function ifAllowed<T>(answer: Promise<T>): Promise<T | null> {
  return answer.catch((error) => {
    if (error instanceof ForbiddenError) return null;
    throw error;
  });
}

function checkCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "check",
    summary: "Check nodes, replicas and background jobs.",
    note: "The exit code is 0 if all is well, otherwise 1. Each problem is one line.",
    examples: ["check --jobs", "check --within 60 --nodes 3"],
  }).option(
    "--within <seconds>",
    "wait up to so long until all is well",
    integerBetween(0, WITHIN_SECONDS_MAX),
    0,
  )
    .option(
      "--nodes <n>",
      "fail if the cluster has fewer nodes",
      integerBetween(1, Number.MAX_SAFE_INTEGER),
    )
    .option("--jobs", "list each background job's last success and last error")
    .action(({ jobs, nodes, within }: { within: number; nodes?: number; jobs?: boolean }) => {
      const endMs = performance.now() + within * 1000;
      return parts.withClient(
        (client) =>
          parts.interruptible((signal) =>
            checkCluster(client, {
              endMs,
              nodesMin: nodes,
              listsJobs: jobs,
              output: parts.output,
              signal,
            })
          ),
        { connectUntilMs: endMs },
      );
    });
}

function watchCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "watch",
    summary: "Show nodes, topics and rates until q or Ctrl-C.",
    note: "If the output is not a terminal, each update is one line.",
    examples: ["watch", "watch --interval 10 --json"],
  }).option(
    "-i, --interval <seconds>",
    "time between two updates",
    integerBetween(1, INTERVAL_SECONDS_MAX),
    1,
  )
    .option(
      "-n, --count <n>",
      "stop after n updates",
      integerBetween(1, Number.MAX_SAFE_INTEGER),
    )
    .option("--json", "print each update as a JSON object on one line")
    .action((flags: WatchFlags) =>
      parts.withClient((client) =>
        parts.interruptible(
          (signal) => watchCluster(client, { flags, signal, output: parts.output }),
          { key: "q" },
        )
      )
    );
}

function deleteCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "delete",
    summary: "Delete a topic and all its messages.",
    note: "If standard input is a terminal, it asks for confirmation first.",
    examples: ["delete logs", "delete logs --yes"],
  }).argument("<topic>", "", topicName)
    .option("-y, --yes", "don't ask for confirmation")
    .action((topic: string, { yes }: { yes?: boolean }) =>
      parts.withClient(async (client) => {
        const { id, messages } = await client.http<TopicDetails>(`GET /v1/topics/${topic}`);
        // A topic without a working leader has no known end, but it can be deleted.
        const count = messages === null ? "" : `${messages.toLocaleString("en")} `;
        const question = `Delete ${topic} and all its ${count}messages?`;
        await mustConfirm(parts, { question, refusal: "Nothing was deleted.", yes });
        // Not another topic, created meanwhile by the same name.
        await client.http(`DELETE /v1/topics/${topic}?id=${id}`);
        printOk(parts.output);
      })
    );
}

function trimCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "trim",
    summary: "Delete the messages before an offset.",
    note: "Their bytes stay on the disks until their whole segment is deleted: see state.",
    examples: ["trim logs 1000000", "trim logs/3 1200"],
  }).argument("<topic>", "name of the topic, or of a partition: logs/3", partitionOrTopic)
    .argument(
      "<offset>",
      "offset of the first message to keep",
      integerBetween(0, Number.MAX_SAFE_INTEGER),
    )
    .action((name: string, offset: number) =>
      parts.withClient(async (client) => {
        const { partition, topic } = splitPartition(name)!;
        const path = `/v1/topics/${topic}` as const;
        const firstOf = ({ partitions }: TopicDetails) => partitions[partition ?? 0]!.firstOffset;
        const before = firstOf(await client.http(`GET ${path}`));
        const query = `before=${offset}${partition === null ? "" : `&partition=${partition}`}`;
        const first = firstOf(await client.http(`DELETE ${path}/messages?${query}`));
        printOk(parts.output, ` ${first - before} messages deleted: ${name} begins at ${first}`);
      })
    );
}

function expectNodesCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "expect",
    summary: "Set how many nodes the cluster should have.",
    note: "With fewer nodes, check fails if topics lack replicas.\n" +
      "The number grows by itself when nodes join.",
    examples: ["nodes expect 1", "nodes expect 3"],
  }).argument("<count>", "", integerBetween(1, 2 ** 31 - 1))
    .action((count: number) =>
      parts.withClient(async (client) => {
        await client.http("PUT /v1/cluster/expected-nodes", { count });
        printOk(parts.output, ` expected nodes: ${count}`);
      })
    );
}

function newBackupFolderCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "new-backup-folder",
    summary: "Continue the backup in a new folder.",
    note: "Run it on the real cluster when a copy of its machines has stopped the backup,\n" +
      "when the bucket was emptied for good,\n" +
      "or after you have put back copies of all data directories. It deletes nothing.\n" +
      "If standard input is a terminal, it asks for confirmation first.",
    examples: ["new-backup-folder", "check --within 600"],
  }).option("-y, --yes", "don't ask for confirmation")
    .action(({ yes }: { yes?: boolean }) =>
      parts.withClient(async (client) => {
        const question = "Is this the real cluster, and should its backup move to a new folder?";
        await mustConfirm(parts, { question, refusal: "Nothing was changed.", yes });
        const moved = await client.http<BackupFolder>("POST /v1/backup/folders");
        printOk(
          parts.output,
          ` the backup continues in ${moved.folder}. Keep ${moved.previousFolder} ` +
            `while ${parts.prefix}check says so, and while you need its restore points`,
        );
      })
    );
}

function removeNodeCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "remove-node",
    summary: "Move everything off a node, then remove it.",
    note: "This takes a while: the command nodes shows what the node still holds.",
    examples: ["remove-node 3", "nodes"],
  }).argument("<id>", "", integerBetween(1, Number.MAX_SAFE_INTEGER))
    .option("--accept-loss", "it will never return: give up messages that only it may have")
    .action((id: number, flags: { acceptLoss?: boolean }) =>
      parts.withClient(async (client) => {
        await client.http(`DELETE /v1/nodes/${id}?acceptLoss=${flags.acceptLoss === true}`);
        const nodes = `${parts.prefix}nodes`;
        printOk(parts.output, ` node ${id} leaves when others hold what it has: see ${nodes}`);
        parts.output.out(SECRETS_OF_REMOVED_NODE);
      })
    );
}

function rotateSecretCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "rotate-secret",
    summary: "Replace the secret that nodes prove to each other.",
    note: "Earlier join tokens become invalid. No client is interrupted.\n" +
      "remove-node does this by itself. A --password-file stays as it is.",
    examples: ["nodes rotate-secret", "check"],
  }).action(() =>
    parts.withClient(async (client) => {
      const { generation, unreachableNodes } = await client.http<SecretRotation>(
        "POST /v1/cluster/secret-rotations",
      );
      printOk(parts.output, ` the nodes have a new secret (generation ${generation})`);
      for (const id of unreachableNodes) {
        parts.warn(`node ${id} can't be reached: it gets the new secret when it returns`);
      }
    })
  );
}

/**
 * Commands that inspect or change the cluster: `state`, `topics`, `nodes`, `metrics`, `check`, `watch`,
 * `remove-node`, `new-backup-prefix`, `delete`, `trim`.
 *
 * @module
 */

import { type Command, Option } from "commander";
import { ForbiddenError } from "../../client/errors.ts";
import { splitPartition } from "../../client/wire/mod.ts";
import type {
  BackupPrefix,
  LocalNode,
  SecretRotation,
  TopicDetails,
} from "../../server/protocols/http/api.ts";
import { printableJson } from "../../world/mod.ts";
import { integerBetween, positiveInteger, secondsBetween } from "../common/mod.ts";
import { problemLine, storageFailureOf } from "../../server/reports/problem.ts";
import { checkCluster } from "./check.ts";
import { nodesTable, topicsTable } from "./cluster_view.ts";
import { listOf } from "./lists.ts";
import {
  type JsonFlag,
  partitionOrTopic,
  printOk,
  printTable,
  requireConfirmation,
  shellCommand,
  type ShellDeps,
  topicName,
  type YesFlag,
} from "./parts.ts";
import { replicationCommand } from "./replication_command.ts";
import { showJson } from "./show.ts";
import { watchCluster, type WatchFlags } from "./watch.ts";
import { messageCountText } from "../../server/common/message_count.ts";

const WITHIN_SECONDS_MAX = 86_400;
const INTERVAL_SECONDS_MAX = 3600;

const SECRET_ROTATION_NOTE =
  "The cluster secret will then be rotated, which invalidates the node's copy and all earlier join tokens.\n" +
  "If the node has a --password-file or a TLS key, replace those manually.\n";

/** Creates the commands, in the order in which the help lists them. */
export function clusterCommands(deps: ShellDeps): Command[] {
  return [
    stateCommand(deps),
    topicsCommand(deps),
    nodesCommand(deps),
    metricsCommand(deps),
    checkCommand(deps),
    watchCommand(deps),
    removeNodeCommand(deps),
    newBackupPrefixCommand(deps),
    deleteCommand(deps),
    trimCommand(deps),
  ];
}

function topicsCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "topics",
    summary: "List all topics.",
    note: '"unread" is the number of messages that get has not returned yet. For consumer\n' +
      "group lag, see groups.",
    examples: ["topics --json", "topics --settings"],
  }).option("--json", "print JSON with more details")
    .addOption(
      new Option("--settings", "list the topic settings, with defaults and descriptions")
        .conflicts("json"),
    )
    .action(async (flags: JsonFlag & { settings?: boolean }) => {
      if (!flags.settings) return await printList(deps, flags, "topics", topicsTable);
      const { settingsTable } = await import("./settings_table.ts");
      printTable(deps, null, { json: false, table: settingsTable });
    })
    .addCommand(replicationCommand(deps));
}

function stateCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "state",
    summary: "Show a topic's segments and leaders as JSON.",
    examples: ["state logs", "state logs --json"],
  }).argument("<topic>", "", partitionOrTopic)
    .option("--json", "print compact JSON on one line")
    .clientAction(async (client, topic: string, flags: JsonFlag) =>
      printJson(deps, await client.state(topic), flags)
    );
}

function metricsCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "metrics",
    summary: "Show a node's Raft metrics, or all metrics.",
    examples: ["metrics", "metrics --all"],
  }).option("--all", "show all metrics that the node exports to Prometheus")
    .option("--json", "print compact JSON on one line")
    .clientAction(async (client, flags: JsonFlag & { all?: boolean }) =>
      printJson(deps, await (flags.all ? client.http("GET /v1/metrics") : client.metrics()), flags)
    );
}

function printJson({ output }: ShellDeps, report: unknown, { json }: JsonFlag): void {
  output.out(`${json ? printableJson(report) : showJson(report, output.paint)}\n`);
}

function nodesCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "nodes",
    summary: "List nodes, with leader and replica counts.",
    examples: ["nodes", "nodes --json"],
  }).option("--json", "print JSON with more details")
    .action((flags: JsonFlag) =>
      printList(deps, flags, "nodes", (nodes) => nodesTable(nodes, deps.output.paint))
    )
    .addCommand(expectNodesCommand(deps))
    .addCommand(rotateSecretCommand(deps));
}

function printList<Name extends "nodes" | "topics">(
  deps: ShellDeps,
  { json }: JsonFlag,
  name: Name,
  table: (items: Awaited<ReturnType<typeof listOf<Name>>>) => string[],
): Promise<void> {
  return deps.withClient(async (client) => {
    const [items, nodeMetrics] = await Promise.all([
      listOf(client, name),
      ifAuthorized(client.http<LocalNode>("GET /v1/node")),
    ]);
    const failure = nodeMetrics && storageFailureOf(nodeMetrics);
    if (failure !== null) deps.warn(problemLine(failure));
    printTable(deps, { [name]: items }, { json, table: () => table(items) });
  });
}

/** Returns the response, or `null` if the user isn't authorized. */
function ifAuthorized<T>(response: Promise<T>): Promise<T | null> {
  return response.catch((error) => {
    if (error instanceof ForbiddenError) return null;
    throw error;
  });
}

function checkCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "check",
    summary: "Check nodes, replicas and background jobs.",
    note: "Prints one line per problem. Exits with 0 if the cluster is healthy, else 1.",
    examples: ["check --jobs", "check --within 60 --nodes 3"],
  }).option(
    "--within <seconds>",
    "wait up to this long for a healthy cluster",
    secondsBetween(0, WITHIN_SECONDS_MAX),
    0,
  )
    .option("--nodes <n>", "fail if the cluster has fewer nodes", positiveInteger)
    .option("--jobs", "list each background job's last success and last error")
    .action(({ jobs, nodes, within }: { within: number; nodes?: number; jobs?: boolean }) => {
      const endMs = performance.now() + within * 1000;
      const options = { endMs, nodesMin: nodes, listsJobs: jobs, output: deps.output };
      return deps.withClient(
        (client) => deps.interruptible((signal) => checkCluster(client, { ...options, signal })),
        { connectUntilMs: endMs },
      );
    });
}

function watchCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "watch",
    summary: "Monitor nodes, topics and message rates.",
    note: "Press q or Ctrl-C to quit. Without a terminal, each update is one line.",
    examples: ["watch", "watch --interval 10 --json"],
  }).option(
    "-i, --interval <seconds>",
    "time between updates",
    secondsBetween(1, INTERVAL_SECONDS_MAX),
    1,
  )
    .option("-n, --count <n>", "stop after n updates", positiveInteger)
    .option("--json", "print each update as a JSON object on one line")
    .clientAction((client, flags: WatchFlags) =>
      deps.interruptible(
        (signal) => watchCluster(client, { flags, signal, output: deps.output }),
        { key: "q" },
      )
    );
}

function deleteCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "delete",
    summary: "Delete a topic and all its messages.",
    note: "Prompts for confirmation if standard input is a terminal.",
    examples: ["delete logs", "delete logs --yes"],
  }).argument("<topic>", "", topicName)
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, topic: string, { yes }: YesFlag) => {
      const { id, isCompacted, messages } = await client.http<TopicDetails>(
        `GET /v1/topics/${topic}`,
      );
      // The message count is unknown if a partition has no leader, but the topic can still be deleted.
      const count = messageCountText({ count: messages, isUpperBound: isCompacted });
      const question = `Delete ${topic} with ${count}?`;
      await requireConfirmation(deps, { question, cancelMessage: "Nothing was deleted.", yes });
      // Pass the topic id, so that a re-created topic with the same name isn't deleted.
      await client.http(`DELETE /v1/topics/${topic}?id=${id}`);
      printOk(deps.output);
    });
}

function trimCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "trim",
    summary: "Delete the messages before an offset.",
    note: "Disk space is freed only when a complete segment is deleted (see state).\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["trim logs 1000000", "trim logs/3 1200"],
  }).argument("<topic>", "topic, or partition such as logs/3", partitionOrTopic)
    .argument(
      "<offset>",
      "offset of the first message to retain",
      integerBetween(0, Number.MAX_SAFE_INTEGER),
    )
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, name: string, offset: number, { yes }: YesFlag) => {
      const { partition, topic } = splitPartition(name)!;
      const path = `/v1/topics/${topic}` as const;
      const startOffsetOf = ({ partitions }: TopicDetails) =>
        partitions[partition ?? 0]!.firstOffset;
      const details = await client.http<TopicDetails>(`GET ${path}`);
      const before = startOffsetOf(details);
      // The node rejects a request that names none of several partitions.
      if (offset > before && (partition !== null || details.partitionCount === 1)) {
        const end = details.partitions[partition ?? 0]!.nextOffset ?? 0;
        const isUpperBound = details.isCompacted || offset > end;
        const count = messageCountText({ count: offset - before, isUpperBound });
        const question = `Delete ${count} of ${name}?`;
        await requireConfirmation(deps, { question, cancelMessage: "Nothing was deleted.", yes });
      }
      const query = `before=${offset}${partition === null ? "" : `&partition=${partition}`}`;
      const first = startOffsetOf(await client.http(`DELETE ${path}/messages?${query}`));
      printOk(
        deps.output,
        ` ${first - before} messages deleted: ${name} now starts at offset ${first}`,
      );
    });
}

function expectNodesCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "expect",
    summary: "Set the expected number of nodes.",
    note: "With fewer nodes, check fails if topics are under-replicated.\n" +
      "The number increases automatically when nodes join.",
    examples: ["nodes expect 1", "nodes expect 3"],
  }).argument("<count>", "", integerBetween(1, 2 ** 31 - 1))
    .clientAction(async (client, count: number) => {
      await client.http("PUT /v1/cluster/expected-nodes", { count });
      printOk(deps.output, ` expected nodes: ${count}`);
    });
}

function newBackupPrefixCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "new-backup-prefix",
    summary: "Continue the backup under a new prefix.",
    note: "Run this on the original cluster if a clone of it has blocked the backup, if the\n" +
      "bucket was permanently emptied, or after restoring all data directories from\n" +
      "snapshots. It deletes nothing.\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["new-backup-prefix", "check --within 600"],
  }).option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, { yes }: YesFlag) => {
      const question =
        "Confirm that this is the original cluster. Move its backup to a new prefix?";
      await requireConfirmation(deps, { question, yes });
      const prefixes = await client.http<BackupPrefix>("POST /v1/backup/prefixes");
      printOk(
        deps.output,
        ` the backup continues in ${prefixes.prefix}. Keep ${prefixes.previousPrefix} ` +
          `while ${deps.prefix}check reports it as in use, or while you need its restore points`,
      );
    });
}

function removeNodeCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "remove-node",
    summary: "Drain a node and remove it from the cluster.",
    note: "Draining runs in the background. Run nodes to see the remaining replicas.",
    examples: ["remove-node 3", "nodes"],
  }).argument("<id>", "", positiveInteger)
    .option("--accept-loss", "declare the node lost, even if it has the only copy of some messages")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, id: number, flags: YesFlag & { acceptLoss?: boolean }) => {
      if (flags.acceptLoss) {
        const question =
          `An unknown number of messages may exist only on node ${id}. Declare it lost?`;
        await requireConfirmation(deps, { question, yes: flags.yes });
      }
      await client.http(`DELETE /v1/nodes/${id}?acceptLoss=${flags.acceptLoss === true}`);
      const nodes = `${deps.prefix}nodes`;
      printOk(
        deps.output,
        ` node ${id} will be removed after its replicas have moved: see ${nodes}`,
      );
      deps.output.out(SECRET_ROTATION_NOTE);
    });
}

function rotateSecretCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "rotate-secret",
    summary: "Rotate the cluster secret that authenticates nodes.",
    note: "Existing join tokens become invalid. Clients are not interrupted.\n" +
      "remove-node does this automatically. The --password-file is not affected.",
    examples: ["nodes rotate-secret", "check"],
  }).clientAction(async (client) => {
    const { generation, unreachableNodes } = await client.http<SecretRotation>(
      "POST /v1/cluster/secret-rotations",
    );
    printOk(deps.output, ` rotated the cluster secret (generation ${generation})`);
    for (const id of unreachableNodes) {
      deps.warn(`node ${id} is unreachable: it will receive the new secret when it reconnects`);
    }
  });
}

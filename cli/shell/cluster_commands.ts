/**
 * Commands that inspect or change the cluster: `state`, `nodes`, `metrics`, `check`, `watch`,
 * `backup`.
 *
 * @module
 */

import type { Command } from "commander";
import type { BackupPrefix, SecretRotation } from "../../server/protocols/http/api.ts";
import { printableJson } from "../../world/mod.ts";
import { durationOption, integerBetween, positiveInteger } from "../common/mod.ts";
import { bugReportCommand } from "./bug_report.ts";
import { checkCluster } from "./check.ts";
import { nodesTable } from "./cluster_view.ts";
import { printList } from "./lists.ts";
import {
  type JsonFlag,
  type NounFlags,
  partitionOrTopic,
  printOk,
  printText,
  requireConfirmation,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { showJson } from "./show.ts";
import { upgradeCommand } from "./upgrade_commands.ts";
import { watchCluster, type WatchFlags } from "./watch.ts";
import { damageCommand } from "./damage_commands.ts";

const SECRET_ROTATION_NOTE =
  "The cluster secret will then be rotated, which invalidates the node's copy and all earlier join tokens.\n" +
  "If the node has a --cluster-password-file or a TLS key, replace those manually.\n";

/** Creates the commands, in the order in which the help lists them. */
export function clusterCommands(deps: ShellDeps): Command[] {
  return [
    stateCommand(deps),
    nodesCommand(deps),
    metricsCommand(deps),
    checkCommand(deps),
    damageCommand(deps),
    watchCommand(deps),
    backupCommand(deps),
    upgradeCommand(deps),
    bugReportCommand(deps),
  ];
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
    examples: ["nodes list", "nodes describe 1"],
  }).option("--json", "print JSON with more details")
    .addDescribeCommand({ summary: "Show one node.", usage: "<id>", example: "1" })
    .action((flags: NounFlags) =>
      printList(deps, flags, "nodes", (nodes) => nodesTable(nodes, deps.output))
    )
    .addCommand(removeNodeCommand(deps))
    .addCommand(expectNodesCommand(deps))
    .addCommand(rotateSecretCommand(deps));
}

function checkCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "check",
    summary: "Check nodes, replicas and background jobs.",
    note: "Prints one line per problem. Exits with 0 if the cluster is healthy, else 1.",
    examples: ["check --jobs", "check --within 60s --nodes 3"],
  }).addOption(
    durationOption("--within", {
      description: "wait up to this long for a healthy cluster",
      initial: "0s",
      min: "0s",
      max: "24h",
    }),
  )
    .option("--nodes <n>", "fail if the cluster has fewer nodes", positiveInteger)
    .option("--jobs", "list each background job's last success and last error")
    .option("--json", "print JSON with more details")
    .action(
      (
        { jobs, json, nodes, within }: JsonFlag & {
          within: number;
          nodes?: number;
          jobs?: boolean;
        },
      ) => {
        const endMs = performance.now() + within;
        const options = { endMs, nodesMin: nodes, listsJobs: jobs, json, output: deps.output };
        return deps.withClient(
          (client) => deps.interruptible((signal) => checkCluster(client, { ...options, signal })),
          { connectUntilMs: endMs },
        );
      },
    );
}

function watchCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "watch",
    summary: "Monitor nodes, topics and message rates.",
    note: "Press q or Ctrl-C to quit. Without a terminal, each update is one line.",
    examples: ["watch", "watch --interval 10s --json"],
  }).addOption(
    durationOption("-i, --interval", {
      description: "time between updates",
      initial: "1s",
      min: "1s",
      max: "1h",
    }),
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

function backupCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "backup",
    summary: "Manage the backup.",
    note: "Run check to see the status of the backup.",
    examples: ["backup new-prefix", "check"],
  }).addCommand(newBackupPrefixCommand(deps));
}

function newBackupPrefixCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "new-prefix",
    summary: "Continue the backup under a new prefix.",
    note: "Run this on the original cluster if a clone of it has blocked the backup, if the\n" +
      "bucket was permanently emptied, or after restoring all data directories from\n" +
      "snapshots. It deletes nothing.\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["backup new-prefix", "check --within 600s"],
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
    name: "remove",
    summary: "Drain a node and remove it from the cluster.",
    note: "Draining runs in the background. Run nodes to see the remaining replicas.",
    examples: ["nodes remove 3", "nodes list"],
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
      if (flags.acceptLoss) {
        printText(
          deps.output,
          `If it has the only copy of sealed segments, give them up with: ${deps.prefix}damage accept --all\n`,
        );
      }
      printText(deps.output, SECRET_ROTATION_NOTE);
    });
}

function rotateSecretCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "rotate-secret",
    summary: "Rotate the cluster secret that authenticates nodes.",
    note: "Existing join tokens become invalid. Clients are not interrupted.\n" +
      "nodes remove does this automatically. The cluster password is not affected.",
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

/**
 * `mirror` and its subcommands, which manage the copying of another cluster's topics.
 *
 * @module
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { resolve } from "node:path";
import type { WalrusClient } from "../../client/mod.ts";
import type {
  Mirror,
  MirrorList,
  MirrorPlan,
  MirrorPromotion,
} from "../../server/protocols/http/api.ts";
import { listNames } from "../../server/common/problem.ts";
import { formatAddress, printableText } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import { address, bytesBetween, FailureError } from "../common/mod.ts";
import { planLines, statusLines, totalsText } from "./mirror_view.ts";
import {
  type AllFlag,
  type CommandTexts,
  type JsonFlag,
  printOk,
  printTable,
  printText,
  requireConfirmation,
  requireOneOrAll,
  type ShellCommand,
  shellCommand,
  type ShellDeps,
  topicName,
  type YesFlag,
} from "./parts.ts";

/** For requests that wait for the source, or change many topics. */
const SLOW_REQUEST = { timeoutMs: 120_000 };
const CONFIRMATION_NOTE = "Prompts for confirmation if standard input is a terminal.";

type NameFlag = { name: string };

interface StartFlags extends AllFlag, JsonFlag, NameFlag {
  from?: string;
  config?: string;
  topics?: string;
  exclude?: string;
  maxRate?: number;
  acls?: boolean;
  allowAnonymous?: boolean;
  dryRun?: boolean;
}

interface RemoveFlags extends NameFlag, YesFlag {
  keepTopics?: boolean;
  deleteTopics?: boolean;
}

/** Creates `mirror` and its subcommands. */
export function mirrorCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "mirror",
    summary: "Copy a Kafka cluster, with the same offsets.",
    examples: ["mirror start --from kafka1:9092 --dry-run", "mirror status"],
  }).option("--json", "print JSON")
    .clientAction((client, flags: JsonFlag) => printStatus(deps, client, flags))
    .addCommand(startCommand(deps))
    .addCommand(statusCommand(deps))
    .addDescribeCommand({ summary: "Show one mirror.", usage: "<name>", example: "default" })
    .addCommand(stateCommand(deps, { name: "pause", summary: "Pause a mirror." }))
    .addCommand(stateCommand(deps, { name: "resume", summary: "Resume a paused mirror." }))
    .addCommand(skipCommand(deps))
    .addCommand(recopyCommand(deps))
    .addCommand(promoteCommand(deps))
    .addCommand(removeCommand(deps));
}

function startCommand(deps: ShellDeps): Command {
  return commandForOneMirror(deps, {
    name: "start",
    summary: "Start a mirror, or change its options.",
    note: "If the mirror exists, omitted options keep their values. A pattern must match\n" +
      "the entire name. Only --exclude ends the copying of a mirrored topic.\n" +
      "Each node reads the --config file itself, so it must exist on all nodes.",
    examples: ["mirror start --from kafka1:9092 --dry-run", "mirror start --max-rate 50MiB"],
  }).option("--from <host:port,…>", "brokers of the source cluster", bootstrap)
    .option("--config <file>", "Kafka client properties for TLS and SASL")
    .option("--topics <regex>", "topics to copy (default: all)")
    .option("--exclude <regex>", "topics to omit")
    .option(
      "--max-rate <bytes>",
      "bytes per second for the cluster; 0 is unlimited",
      bytesBetween(0, Number.MAX_SAFE_INTEGER),
    )
    .option("--acls", "also follow the source's ACLs")
    .option("--no-acls", "stop following them")
    .option("--allow-anonymous", "copy a secured source into a cluster without logins")
    .option("--dry-run", "only show what would be copied")
    .option("--all", "shorten no list")
    .option("--json", "print JSON")
    .clientAction(async (client, flags: StartFlags) => {
      const { all, dryRun = false, json, name } = flags;
      const query = `dryRun=${dryRun}${flags.allowAnonymous ? "&allowAnonymous=true" : ""}`;
      const plan = await client.http<MirrorPlan>(`PUT /v1/mirrors/${name}?${query}`, {
        bootstrap: flags.from,
        configFile: flags.config && resolve(flags.config),
        include: flags.topics,
        exclude: flags.exclude,
        bytesPerSecond: flags.maxRate,
        copiesAcls: flags.acls,
      }, SLOW_REQUEST);
      const table = (_: MirrorPlan, columns?: number) => [...planLines(plan, { all, columns }), ""];
      printTable(deps, plan, { json, table });
      if (json) return;
      if (dryRun) deps.output.out("This was a dry run. Nothing was changed.\n");
      else printOk(deps.output, ` mirror ${name} is set up. Now run: ${deps.prefix}mirror status`);
    });
}

function statusCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "status",
    summary: "Show the lag and problems of mirrors.",
    examples: ["mirror status", "mirror status --name eu --all"],
  }).option("--name <name>", "only this mirror", mirrorName)
    .option("--all", "shorten no list")
    .option("--json", "print JSON")
    .clientAction((client, flags: JsonFlag) => printStatus(deps, client, flags));
}

async function printStatus(
  deps: ShellDeps,
  client: WalrusClient,
  { all, json, name }: AllFlag & JsonFlag & Partial<NameFlag>,
): Promise<void> {
  const mirrors = name === undefined ? await listMirrors(client) : [await mustFind(client, name)];
  const table = (_: MirrorList, columns?: number) =>
    mirrors.length === 0
      ? [`No mirrors. To start one, run: ${deps.prefix}mirror start --from HOST:PORT`]
      : mirrors.flatMap((mirror) => ["", ...statusLines(mirror, { all, columns })]).slice(1);
  printTable(deps, { mirrors }, { json, table });
}

function stateCommand(deps: ShellDeps, texts: Omit<CommandTexts, "examples">): Command {
  return commandForOneMirror(deps, { ...texts, examples: ["mirror pause", "mirror resume"] })
    .clientAction(async (client, { name }: NameFlag) => {
      await client.http(`POST /v1/mirrors/${name}/${texts.name}`);
      printOk(deps.output);
    });
}

function skipCommand(deps: ShellDeps): Command {
  return commandForOneMirror(deps, {
    name: "skip",
    summary: "Skip records that can't be copied.",
    note: `Stopped partitions continue. The skipped offsets become a gap.\n${CONFIRMATION_NOTE}`,
    examples: ["mirror skip orders", "mirror skip --all"],
  }).argument("[topic...]")
    .option("--all", "all topics of the mirror")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, names: string[], flags: AllFlag & NameFlag & YesFlag) => {
      const { all = false, name, yes } = flags;
      requireOneOrAll(names[0], flags, "topics");
      const topics = all ? null : names.map(topicName);
      const question = `Continue ${all ? "all stopped partitions" : listNames(names)} ` +
        "without the records that can't be copied?";
      await requireConfirmation(deps, { question, yes });
      const { partitions } = await client
        .http<{ partitions: number }>(`POST /v1/mirrors/${name}/skip`, { topics }, SLOW_REQUEST);
      printOk(deps.output, ` restarted ${counted(partitions, "stopped partition")}`);
    });
}

function recopyCommand(deps: ShellDeps): Command {
  return commandForOneMirror(deps, {
    name: "recopy",
    summary: "Discard the messages of mirrored topics and copy them again.",
    note:
      `Messages that the source no longer has are lost. Groups keep their offsets.\nQueues deliver all messages again.\n${CONFIRMATION_NOTE}`,
    examples: ["mirror recopy orders", "mirror recopy orders payments --yes"],
  }).argument("<topic...>")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, names: string[], { name, yes }: NameFlag & YesFlag) => {
      const topics = names.map(topicName);
      const question = async () => {
        const mirror = await mustFind(client, name);
        const copies = mirror.topics.filter(({ name }) => topics.includes(name));
        const totals = totalsText(copies);
        return `Delete the messages of ${listNames(topics)} in this cluster (${totals})?`;
      };
      await requireConfirmation(deps, { question, yes });
      await client.http(`POST /v1/mirrors/${name}/recopy`, { topics }, SLOW_REQUEST);
      printOk(deps.output);
    });
}

function promoteCommand(deps: ShellDeps): Command {
  return commandForOneMirror(deps, {
    name: "promote",
    summary: "End the copying of topics, and make them writable.",
    note: "Stop the source's producers first. Nothing changes unless the source stands\n" +
      "still and is fully copied. --force skips that rule, after a confirmation.",
    examples: [
      "mirror promote orders payments",
      "mirror promote --all",
    ],
  }).argument("[topic...]")
    .option("--all", "all topics of the mirror")
    .option("--force", "promote even if the source is down or ahead")
    .option("--allow-hidden-groups", "promote even if the source may hide groups")
    .option("-y, --yes", "don't prompt for confirmation")
    .option("--json", "print JSON")
    .clientAction(
      async (
        client,
        names: string[],
        flags: AllFlag & JsonFlag & NameFlag & YesFlag & {
          force?: boolean;
          allowHiddenGroups?: true;
        },
      ) => {
        const { all = false, allowHiddenGroups, force = false, json, name, yes } = flags;
        requireOneOrAll(names[0], flags, "topics");
        const question = "Records that are not copied yet will never be copied. Promote anyway?";
        if (force) await requireConfirmation(deps, { question, yes });
        const body = { topics: all ? null : names.map(topicName), force, allowHiddenGroups };
        const result = await client.http<MirrorPromotion>(
          `POST /v1/mirrors/${name}/promote`,
          body,
          SLOW_REQUEST,
        );
        printTable(deps, result, {
          json,
          table: ({ warnings }) => warnings.map((text) => `Warning: ${text}`),
        });
        if (json) return;
        const groups = counted(result.groups, "group");
        const topicCount = counted(result.topics.length, "topic");
        printOk(
          deps.output,
          ` promoted ${topicCount}, with the final offsets of ${groups}`,
        );
      },
    );
}

function removeCommand(deps: ShellDeps): Command {
  return commandForOneMirror(deps, {
    name: "remove",
    summary: "Remove a mirror. This can't be undone.",
    note: `A mirror with topics requires --keep-topics or --delete-topics.\n${CONFIRMATION_NOTE}`,
    examples: ["mirror remove --keep-topics", "mirror remove --delete-topics"],
  }).addOption(new Option("--keep-topics", "make its topics writable").conflicts("deleteTopics"))
    .option("--delete-topics", "delete its topics in this cluster")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, { deleteTopics, keepTopics, name, yes }: RemoveFlags) => {
      const query = deleteTopics ? "?topics=delete" : keepTopics ? "?topics=keep" : "";
      const { lagRecords, problems, state, topics } = await mustFind(client, name);
      // Only the mirror knows where its copies have ended.
      const unresolved = problems.filter(({ kind }) => kind === "diverged" || state === "promoted");
      for (const { text } of unresolved) {
        printText(deps.output, `Warning: ${printableText(text)}\n`);
      }
      const question = () => {
        if (query === "" || topics.length === 0) {
          return unresolved.length === 0
            ? null
            : "This can't be determined again. Remove the mirror?";
        }
        if (deleteTopics) return `Delete the mirrored topics (${totalsText(topics)})?`;
        const lag = lagRecords === null ? "unknown" : counted(lagRecords, "record");
        return `The lag is ${lag}. Stop copying ${counted(topics.length, "topic")} permanently?`;
      };
      await requireConfirmation(deps, { question, yes });
      await client.http(`DELETE /v1/mirrors/${name}${query}`, undefined, SLOW_REQUEST);
      printOk(deps.output);
    });
}

function commandForOneMirror(deps: ShellDeps, texts: CommandTexts): ShellCommand {
  return shellCommand(deps, texts).option("--name <name>", "mirror name", mirrorName, "default");
}

async function listMirrors(client: WalrusClient): Promise<Mirror[]> {
  return (await client.http<MirrorList>("GET /v1/mirrors")).mirrors;
}

async function mustFind(client: WalrusClient, name: string): Promise<Mirror> {
  const found = (await listMirrors(client)).find((mirror) => mirror.name === name);
  if (found !== undefined) return found;
  throw new FailureError(`The mirror ${name} doesn't exist. \`mirror status\` lists all mirrors.`);
}

/** Parses a mirror's name, which is then safe in a URL path. */
function mirrorName(text: string): string {
  if (/^(?!\.\.?$)[\w.-]{1,64}$/.test(text)) return text;
  throw new InvalidArgumentError("Expected 1 to 64 letters, digits, dots, dashes or underscores.");
}

function bootstrap(text: string): string {
  return text.split(",").map((part) => formatAddress(address(part.trim(), "kafka1:9092"))).join();
}

/**
 * Commands that list, create, change and delete topics: `topics` and `register`.
 *
 * @module
 */

import type { Command } from "commander";
import { ForbiddenError, UnknownTopicError } from "../../client/common/errors.ts";
import { INTERNALS } from "../../client/internals.ts";
import type { TopicOptions, WalrusClient } from "../../client/mod.ts";
import { compressionWarningOf } from "../../server/common/compression_warning.ts";
import { PARTITIONS_MAX, REPLICATION_FACTOR_MAX } from "../../server/common/config.ts";
import { messageCountText } from "../../server/common/message_count.ts";
import type { TopicChangePreview, TopicDetails } from "../../server/protocols/http/api.ts";
import { configOption, integerBetween, UsageError } from "../common/mod.ts";
import { countText, NONE, topicsTable } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";
import { printList } from "./lists.ts";
import {
  ifUnchanged,
  type JsonFlag,
  printOk,
  printTable,
  requireConfirmation,
  type ShellCommand,
  shellCommand,
  type ShellDeps,
  topicName,
  type YesFlag,
} from "./parts.ts";
import { replicationCommand } from "./replication_command.ts";
import { trimCommand, warnOfPreview, warnOfUnfinished } from "./trim_command.ts";

interface CreateFlags extends TopicOptions {
  config?: Record<string, string>;
}

interface AlterFlags extends Pick<CreateFlags, "config" | "partitions">, YesFlag {
  deleteConfig?: Record<string, null>;
}

interface Change extends YesFlag {
  deps: ShellDeps;
  topic: string;
  change: object;
}

const COMPRESSION = "compression.type";

const partitionCount = integerBetween(1, PARTITIONS_MAX);

/** Creates the `topics` command and its subcommands. */
export function topicsCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "topics",
    summary: "List, create, describe, alter and delete topics.",
    note: '"messages" counts offsets. For an exact count, use tail --count-only.\n' +
      '"get lag" is the number of messages that get has not returned yet. For consumer\n' +
      "group lag, see groups list.",
    examples: ["topics list", "topics describe orders"],
  }).option("--json", "print JSON with more details")
    .option("--settings", "list the topic settings, with defaults and descriptions")
    .option("--by-size", "list the largest topics first")
    .action(async (flags: JsonFlag & { bySize?: boolean; settings?: boolean }) => {
      if (!flags.settings) {
        return await printList<"topics">(
          deps,
          { ...flags, ...flags.bySize && { order: (a, b) => b.bytes - a.bytes } },
          "topics",
          topicsTable,
        );
      }
      const { printSettings } = await import("./settings_table.ts");
      printSettings(deps, flags);
    })
    .addCommand(createCommand(deps))
    .addCommand(describeCommand(deps))
    .addCommand(alterCommand(deps))
    .addCommand(replicationCommand(deps))
    .addCommand(trimCommand(deps))
    .addCommand(deleteCommand(deps));
}

/** Creates the `register` command of the original Walrus. */
export function registerCommand(deps: ShellDeps): Command {
  return withCreateFlags(shellCommand(deps, {
    name: "register",
    summary: "Create a topic, or update it if it exists.",
    note: "A topic retains all messages unless you configure retention.\n" +
      "On a terminal, prompts before a change deletes messages or adds partitions.\n" +
      "Run topics --settings to list all settings.",
    examples: ["register logs", "register orders --config retention.ms=7d"],
  })).option("-y, --yes", "don't prompt for confirmation")
    .argument("[k=v...]", "settings as in --config, or partitions=<n>", addSetting)
    .clientAction(
      async (client, topic: string, settings: [string, string][], flags: CreateFlags & YesFlag) => {
        if (settings.length > 0) {
          flags.config = { ...Object.fromEntries(settings), ...flags.config };
        }
        const argument = registerArgumentOf(flags);
        await confirmRegister(client, { ...flags, deps, topic });
        await client[INTERNALS].register(topic, argument);
        maybeWarnOfCompression(deps, flags.config?.[COMPRESSION]);
        printOk(deps.output);
      },
    );
}

/** Returns the settings as `REGISTER` takes them. @throws {UsageError} */
function registerArgumentOf({ config, partitions, replicationFactor }: CreateFlags): string {
  const all = { partitions, "replication.factor": replicationFactor, ...config };
  const words = Object.entries(all).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${value}`
  );
  // A node splits the request at spaces, so it would apply a second setting.
  const ambiguous = words.find((word) => /=.*\s.*=/s.test(word));
  if (ambiguous === undefined) return words.join(" ");
  throw new UsageError(
    `Invalid setting ${JSON.stringify(ambiguous.trim())}: specify each setting separately.`,
  );
}

/**
 * Parses a setting in the syntax of the text protocol, and appends it to the previous ones.
 * @throws {UsageError}
 */
function addSetting(text: string, previous: readonly [string, string][] = []): [string, string][] {
  const equals = text.indexOf("=");
  if (equals > 0) return [...previous, [text.slice(0, equals), text.slice(equals + 1)]];
  throw new UsageError(
    `Invalid setting ${JSON.stringify(text)}: use name=value, such as partitions=3.`,
  );
}

function maybeWarnOfCompression({ warn }: ShellDeps, codec: string | undefined): void {
  const warning = compressionWarningOf(codec);
  if (warning !== null) warn(warning);
}

function withCreateFlags(command: ShellCommand): ShellCommand {
  return command.argument("<topic>", "", topicName)
    .option("-p, --partitions <n>", "number of partitions", partitionCount)
    .option(
      "--replication-factor <n>",
      "number of replicas",
      integerBetween(1, REPLICATION_FACTOR_MAX),
    )
    .addOption(configOption("set a topic setting; can be repeated"));
}

async function confirmRegister(
  client: WalrusClient,
  { deps, topic, yes, ...flags }: CreateFlags & Omit<Change, "change">,
): Promise<void> {
  // `REGISTER` accepts `partitions` among the settings. It never changes the replication factor.
  const { partitions = flags.partitions, "replication.factor": _, ...settings } = flags.config ??
    {};
  if (partitions === undefined && flags.config === undefined) return;
  try {
    const change = { partitions: partitions && Number(partitions), settings };
    const shown = await confirmChange(client, { change, deps, topic, yes });
    if (shown.version === undefined) return;
    // `REGISTER` takes no condition, so a dry run checks it.
    await client.http(`PATCH /v1/topics/${topic}?dryRun=true`, change, ifUnchanged(shown));
  } catch (error) {
    // A user who can't alter the topic may still be authorized to create it.
    if (error instanceof UnknownTopicError || error instanceof ForbiddenError) return;
    throw error;
  }
}

/**
 * Prompts before an irreversible change to a topic, and returns the version that it was previewed
 * on. Without a prompt, it only prints warnings.
 */
async function confirmChange(
  client: WalrusClient,
  { change, deps, topic, yes }: Change,
): Promise<{ version?: string }> {
  const preview = (options = {}) =>
    client.http<TopicChangePreview>(`PATCH /v1/topics/${topic}?dryRun=true`, change, options);
  if (yes || deps.confirm === null) return await warnOfPreview(deps, preview).then(() => ({}));
  const { version } = await client.http<TopicDetails>(`GET /v1/topics/${topic}`);
  const { warnings } = await preview();
  if (warnings.length === 0) return {};
  await requireConfirmation(deps, { question: `${warnings.join(" ")} Change ${topic}?` });
  return { version };
}

function createCommand(deps: ShellDeps): Command {
  return withCreateFlags(shellCommand(deps, {
    name: "create",
    summary: "Create a topic. Fails if it exists.",
    note: "A topic retains all messages unless you configure retention.\n" +
      "Run topics --settings to list all settings.",
    examples: [
      "topics create orders --partitions 6",
      "topics create prices --config cleanup.policy=compact",
    ],
  })).clientAction(async (client, name: string, flags: CreateFlags) => {
    const { "replication.factor": factor = flags.replicationFactor, ...settings } = flags.config ??
      {};
    const replicationFactor = factor === undefined ? undefined : Number(factor);
    await client.http("POST /v1/topics", {
      name,
      partitions: flags.partitions,
      replicationFactor,
      settings,
    });
    maybeWarnOfCompression(deps, flags.config?.[COMPRESSION]);
    printOk(deps.output);
  });
}

function describeCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "describe",
    summary: "Show a topic's partitions and settings.",
    note: "Lists the retention, and the settings that differ from their defaults.",
    examples: ["topics describe orders", "topics describe orders --json"],
  }).argument("<topic>", "", topicName)
    .option("--json", "print JSON with all settings")
    .clientAction(async (client, topic: string, { json }: JsonFlag) => {
      const details = await client.http<TopicDetails>(`GET /v1/topics/${topic}`);
      printTable(deps, details, { json, table: detailsTables });
      maybeWarnOfCompression(
        deps,
        details.settings.find(({ name }) => name === COMPRESSION)?.value,
      );
    });
}

function detailsTables(details: TopicDetails, columns?: number): string[] {
  const right = ["log start offset", "end offset"];
  const head = ["partition", "leader", "replicas", "live replicas", "in sync", ...right];
  const partitions = details.partitions.map((each) => [
    String(each.partition),
    String(each.leader ?? NONE),
    each.replicas.join() || NONE,
    each.liveReplicas.join() || NONE,
    each.inSyncReplicas.join() || NONE,
    countText(each.logStartOffset),
    countText(each.endOffset),
  ]);
  const settings = details.settings.filter((each) =>
    each.value !== each.default || each.name === "retention.ms"
  )
    .map((each) => [each.name, each.value, each.default]);
  return [
    ...topicsTable([details], columns),
    "",
    ...alignedTable(head, partitions, { columns, right }),
    "",
    ...alignedTable(["setting", "value", "default"], settings, { columns }),
  ];
}

function alterCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "alter",
    summary: "Change a topic's settings or add partitions.",
    note: "On a terminal, prompts before a change deletes messages or adds partitions.\n" +
      "To change the replication factor, use topics replication.",
    examples: [
      "topics alter orders --config retention.ms=7d",
      "topics alter orders --partitions 12 --delete-config retention.ms",
    ],
  }).argument("<topic>", "", topicName)
    .option("-p, --partitions <n>", "new number of partitions; can't be decreased", partitionCount)
    .addOption(configOption("set a topic setting; can be repeated"))
    .option(
      "--delete-config <name>",
      "reset a setting to its default; can be repeated",
      (name: string, previous?: object) => ({ ...previous, [name]: null }),
    )
    .option("-y, --yes", "don't prompt for confirmation")
    .action((topic: string, { config, deleteConfig, partitions, yes }: AlterFlags) => {
      const settings = (config ?? deleteConfig) && { ...deleteConfig, ...config };
      if (partitions === undefined && settings === undefined) {
        throw new UsageError("Specify at least one of --partitions, --config and --delete-config.");
      }
      const change = { partitions, settings };
      return deps.withClient(async (client) => {
        const shown = await confirmChange(client, { change, deps, topic, yes });
        await client.http(`PATCH /v1/topics/${topic}`, change, ifUnchanged(shown));
        maybeWarnOfCompression(deps, config?.[COMPRESSION]);
        printOk(deps.output);
      });
    });
}

function deleteCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "delete",
    summary: "Delete a topic and all its messages.",
    note: "Prompts for confirmation if standard input is a terminal.",
    examples: ["topics delete logs", "topics delete logs --yes"],
  }).argument("<topic>", "", topicName)
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, topic: string, { yes }: YesFlag) => {
      const { id, isCompacted, messageCount } = await client.http<TopicDetails>(
        `GET /v1/topics/${topic}`,
      ).catch((error) => {
        if (!(error instanceof UnknownTopicError)) throw error;
        throw new UnknownTopicError(`unknown topic ${topic}: nothing was deleted`);
      });
      // The message count is unknown if a partition has no leader, but the topic can still be
      // deleted.
      const count = messageCountText({ count: messageCount, isUpperBound: isCompacted });
      await warnOfUnfinished(client, {
        deps,
        name: topic,
        target: { to: "latest", deletesTopic: true },
      });
      const question = `Delete ${topic} with ${count}, and all that arrive until then?`;
      await requireConfirmation(deps, { question, cancelMessage: "Nothing was deleted.", yes });
      // Pass the topic id, so that a re-created topic with the same name isn't deleted.
      await client.http(`DELETE /v1/topics/${topic}`, undefined, ifUnchanged({ version: id }));
      printOk(deps.output);
    });
}

/**
 * `groups`: lists consumer groups and their lag, resets their offsets, and deletes them.
 *
 * @module
 */

import { type Command, InvalidArgumentError } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import { splitPartition } from "../../client/wire/mod.ts";
import type {
  Group,
  GroupChanges,
  GroupDetails,
  GroupReset,
} from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { FailureError, parseTime, TIME_FORMS, timeText } from "../common/mod.ts";
import { alignedTable, counted, countText, grouped } from "./cluster_view.ts";
import { listOf } from "./lists.ts";
import { partitionOrTopic, printOk, printTable, shellCommand, type ShellParts } from "./parts.ts";

/** Placeholder for an unknown value. */
const NONE = "-";

interface ResetFlags {
  to: ResetPoint;
  dryRun?: boolean;
  json?: boolean;
}

/** The target of an offset reset. */
type ResetPoint = { offset: number } | { time: string } | { to: "first" | "end" };

function pathOf(group: string): `/v1/groups/${string}` {
  return `/v1/groups/${encodeURIComponent(group)}`;
}

/** Creates the `groups` command and its subcommands. */
export function groupsCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "groups",
    summary: "Show consumer groups and their lag.",
    note: '"lag" is the number of messages that the group has not consumed yet.',
    examples: ["groups", "groups billing"],
  }).argument("[group]", "show the offsets and members of this group")
    .option("--json", "print JSON with more details")
    .action((group: string | undefined, { json }: { json?: boolean }) =>
      parts.withClient(async (client) => {
        if (group === undefined) {
          const groups = await listOf(client, "groups");
          return printTable(parts, { groups }, { json, table: () => groupsTable(groups) });
        }
        const details = await client.http<GroupDetails>(`GET ${pathOf(group)}`);
        printTable(parts, details, { json, table: offsetsTable });
      })
    )
    .addCommand(resetCommand(parts))
    .addCommand(deleteCommand(parts));
}

/** Returns the table of groups. */
function groupsTable(groups: readonly Group[]): string[] {
  const counts = ["members", "partitions", "lag"];
  const rows = groups.map(({ lag, memberCount, name, partitionCount, state, topics }) => [
    name,
    state,
    grouped(memberCount),
    grouped(partitionCount),
    countText(lag),
    topics.join(", "),
  ]);
  return alignedTable(["group", "state", ...counts, "topics"], rows, { right: counts });
}

/** Returns the table of a group's committed offsets. */
export function offsetsTable(
  { members, offsets }: Pick<GroupDetails, "members" | "offsets">,
): string[] {
  const byId = new Map(members.map((member) => [member.id, member]));
  const counts = ["committed", "end", "lag"];
  const rows = offsets.map(
    ({ committed, committedTime, end, lag, member: id, ...topicPartition }) => {
      const member = byId.get(id ?? "");
      return [
        `${topicPartition.topic}/${topicPartition.partition}`,
        ...[committed, end, lag].map(countText),
        committedTime === null ? NONE : timeText(Date.parse(committedTime)),
        member === undefined ? NONE : `${member.client} at ${member.host}`,
      ];
    },
  );
  return alignedTable(["partition", ...counts, "last commit", "member"], rows, { right: counts });
}

function resetCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "reset",
    summary: "Reset the offsets of an inactive group.",
    note:
      `The target is beginning, end, an offset (for one partition), or a time:\n${TIME_FORMS}.\n` +
      "A time selects the first message with that timestamp or a later one.",
    examples: [
      "groups reset billing orders --to 2h --dry-run",
      "groups reset billing orders/3 --to 1200",
    ],
  }).argument("<group>")
    .argument("<topic>", "topic, or partition such as logs/3", partitionOrTopic)
    .requiredOption("--to <target>", "where the group resumes consuming", resetPoint)
    .option("--dry-run", "show the new offsets without applying them")
    .option("--json", "print JSON")
    .action((group: string, topic: string, { dryRun, json, to }: ResetFlags) =>
      parts.withClient(async (client) => {
        const isDryRun = dryRun === true;
        const { partition, topic: name } = splitPartition(topic)!;
        const topicPartition = { topic: name, ...partition !== null && { partition } };
        const reset: GroupReset = { ...topicPartition, ...to, dryRun: isDryRun };
        const { changes } = await client.http<GroupChanges>(`POST ${pathOf(group)}/reset`, reset);
        const table = () => changesTable(changes, { isDryRun });
        printTable(parts, { changes }, { json, table });
        if (changes.every(({ from }) => from === null)) {
          parts.warn(
            `${group} had no committed offsets in ${topic}. Check the group name with ${parts.prefix}groups`,
          );
        }
        if (!json && !isDryRun) printOk(parts.output);
      })
    );
}

/** Parses the value of `--to`. @throws {InvalidArgumentError} */
export function resetPoint(text: string): ResetPoint {
  if (text === "end") return { to: text };
  // The HTTP API uses `first`. `beginning` matches `tail --from`.
  if (text === "beginning" || text === "first") return { to: "first" };
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) };
  const time = parseTime(text, Date.now());
  if (time !== null) return { time: new Date(time).toISOString() };
  throw new InvalidArgumentError(
    `Expected beginning, end, an offset, or a time in the past: ${TIME_FORMS}.`,
  );
}

/** Returns a table of each partition's offset before and after a reset or seek. */
export function changesTable(
  changes: GroupChanges["changes"],
  { isDryRun }: { isDryRun: boolean },
): string[] {
  const counts = isDryRun ? ["current", "new"] : ["before", "after"];
  const rows = changes.map(({ from, partition, to, topic }) => [
    `${topic}/${partition}`,
    countText(from),
    grouped(to),
  ]);
  return alignedTable(["partition", ...counts], rows, { right: counts });
}

function deleteCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "delete",
    summary: "Delete an inactive group and its offsets.",
    note: "Prompts for confirmation if standard input is a terminal.",
    examples: ["groups delete billing", "groups delete billing --yes"],
  }).argument("<group>")
    .option("-y, --yes", "don't prompt for confirmation")
    .action((group: string, { yes }: { yes?: boolean }) =>
      parts.withClient(async (client) => {
        if (!yes && parts.confirm !== null) await confirmDeletion(client, group, parts.confirm);
        await client.http(`DELETE ${pathOf(group)}`);
        printOk(parts.output);
      })
    );
}

async function confirmDeletion(
  client: WalrusClient,
  group: string,
  confirm: NonNullable<ShellParts["confirm"]>,
): Promise<void> {
  const { partitionCount } = await client.http<GroupDetails>(`GET ${pathOf(group)}`);
  const what = `and its committed offsets for ${counted(partitionCount, "partition")}`;
  if (await confirm(`Delete ${printableText(group)} ${what}?`)) return;
  throw new FailureError("Nothing was deleted.");
}

/**
 * `groups`: lists consumer groups and their lag, resets their offsets, and deletes them.
 *
 * @module
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { apiPath } from "../../client/common/api_path.ts";
import { splitPartition } from "../../wire/mod.ts";
import type { Group, GroupChanges, GroupDetails } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { countText, isoTimeText, NONE } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";
import { listOf } from "./lists.ts";
import {
  ifUnchanged,
  type NounFlags,
  partitionOrTopic,
  printOk,
  printTable,
  requireConfirmation,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { counted, durationText, grouped } from "../../world/units.ts";
import { changesTable, parseTarget, type ResetFlags, TARGET_NOTE } from "./offset_reset.ts";
import { ServerError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { mapConcurrently } from "../../server/common/concurrency.ts";
import { durationOption } from "../common/mod.ts";

function pathOf(group: string, ...below: string[]): `/${string}` {
  return apiPath(["groups", group, ...below]);
}

/** Creates the `groups` command and its subcommands. */
export function groupsCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "groups",
    summary: "Show consumer groups and their lag.",
    note: '"lag" is the number of messages that the group has not consumed yet.\n' +
      "Without a committed offset, all retained messages of a partition count.\n" +
      '"age" is the age of the first of them.',
    examples: ["groups list", "groups describe billing"],
  }).addDescribeCommand({
    summary: "Show a group's offsets, and why it lags.",
    usage: "<group>",
    example: "billing",
  })
    .option("--json", "print JSON with more details")
    .clientAction(async (client, { json, name: group }: NounFlags) => {
      if (group === undefined) {
        const groups = await listOf(client, "groups", { hasTrend: true });
        return printTable(
          deps,
          { groups },
          { json, table: (_, columns) => groupsTable(groups, columns) },
        );
      }
      const details = await client.http<GroupDetails>(`GET ${pathOf(group)}`);
      printTable(deps, details, { json, table: offsetsTable });
      if (json) return;
      for (const { text } of details.causes) deps.warn(printableText(text));
    })
    .addCommand(resetCommand(deps))
    .addCommand(deleteCommand(deps));
}

/** Returns the table of groups. */
function groupsTable(groups: readonly Group[], columns?: number): string[] {
  const counts = ["members", "partitions", "lag", "age"];
  const rows = groups.map((
    { lag, lagMs, memberCount, name, partitionCount, problem, state, topics },
  ) => [
    name,
    problem === "stuck" ? "STUCK" : problem ? "FALLING BEHIND" : state,
    grouped(memberCount),
    grouped(partitionCount),
    countText(lag),
    lagMs ? durationText(lagMs) : NONE,
    topics.join(", "),
  ]);
  return alignedTable(["group", "state", ...counts, "topics"], rows, { columns, right: counts });
}

/** Returns the table of a group's committed offsets. */
export function offsetsTable(
  { members, offsets }: Pick<GroupDetails, "members" | "offsets">,
  columns?: number,
): string[] {
  const byId = new Map(members.map((member) => [member.id, member]));
  const counts = ["committed", "end", "lag", "age"];
  const rows = offsets.map(
    ({ committedOffset, committedTime, endOffset, lag, lagMs, member: id, ...topicPartition }) => {
      const member = byId.get(id ?? "");
      return [
        `${topicPartition.topic}/${topicPartition.partition}`,
        ...[committedOffset, endOffset, lag].map(countText),
        lag && typeof lagMs === "number" ? durationText(lagMs) : NONE,
        isoTimeText(committedTime),
        member === undefined ? NONE : `${member.clientId} at ${member.host}`,
      ];
    },
  );
  return alignedTable(["partition", ...counts, "last commit", "member"], rows, {
    columns,
    right: counts,
  });
}

type GroupResetFlags = Partial<ResetFlags> & { shiftBy?: { shiftBy: number } };

function parseShift(text: string): { shiftBy: number } {
  if (/^[+-]?\d{1,15}$/.test(text)) return { shiftBy: Number(text) };
  throw new InvalidArgumentError("Expected an integer, such as 1 or -100.");
}

function resetCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "reset",
    summary: "Reset the offsets of an inactive group.",
    note: TARGET_NOTE + "A time selects the first message with that timestamp or a later one.",
    examples: [
      "groups reset billing orders --to 2h --dry-run",
      "groups reset billing orders/3 --shift-by 1",
    ],
  }).argument("<group>")
    .argument("<topic>", "topic, or partition such as logs/3", partitionOrTopic)
    .option("--to <target>", "where the group resumes consuming", parseTarget)
    .addOption(
      new Option("--shift-by <count>", "skip this many messages; negative moves back").argParser(
        parseShift,
      ).conflicts("to"),
    )
    .hook("preAction", (command) => {
      const { shiftBy, to } = command.opts<GroupResetFlags>();
      if (!to && !shiftBy) command.error("error: specify --to <target> or --shift-by <count>");
    })
    .option("--dry-run", "show the new offsets without applying them")
    .option("--json", "print JSON")
    .clientAction(
      async (client, group: string, name: string, flags: GroupResetFlags) => {
        const { dryRun = false, json, shiftBy, to } = flags;
        const { partition, topic } = splitPartition(name)!;
        const body = { ...to, ...shiftBy, topic, partition: partition ?? undefined, dryRun };
        const path = pathOf(group, "reset");
        const { changes } = await client.http<GroupChanges>(`POST ${path}`, body);
        printTable(
          deps,
          { changes },
          { json, table: (_, columns) => changesTable(changes, { columns, isDryRun: dryRun }) },
        );
        if (changes.every(({ from }) => from === null)) {
          deps.warn(
            `${group} had no committed offsets in ${name}. Check the group name with ${deps.prefix}groups list`,
          );
        }
        if (!json && !dryRun) printOk(deps.output);
      },
    );
}

type DeleteFlags = YesFlag & { pattern?: string; idleFor?: number; dryRun?: boolean };

/** Concurrent deletions share their fsyncs. */
const DELETE_LIMIT = { concurrency: 16 };

async function deleteMatching(
  deps: ShellDeps,
  client: Pick<WalrusClient, "http">,
  { dryRun, idleFor, pattern = "", yes }: DeleteFlags,
): Promise<void> {
  const regex = new RegExp(`^${pattern.split("*").map(RegExp.escape).join(".*")}$`, "s");
  const nowMs = Date.now();
  // A group without a time may have recent commits in topics that the user can't describe.
  const isIdle = ({ committedTime }: Group) =>
    idleFor === undefined || (committedTime && nowMs - Date.parse(committedTime) > idleFor);
  // Each page scans all groups, so let the node filter by the longest literal part.
  const [search] = pattern.split("*").sort((a, b) => b.length - a.length);
  const find = async () =>
    (await listOf(client, "groups", { search })).filter((group) =>
      group.memberCount === 0 && regex.test(group.name) && isIdle(group)
    );
  let groups = await find();
  if (dryRun) {
    return printTable(deps, { groups }, { table: (_, columns) => groupsTable(groups, columns) });
  }
  if (!yes && deps.confirm !== null && groups.length > 0) {
    const example = printableText(groups[0]!.name);
    const groupCount = counted(groups.length, "group");
    const question = `Delete ${groupCount}, such as ${example}, with all committed offsets?`;
    await requireConfirmation(deps, { question, cancelMessage: "Nothing was deleted." });
    // Spare the groups that have committed while the prompt was open.
    const times = new Map(groups.map(({ committedTime, name }) => [name, committedTime]));
    groups = (await find()).filter(({ committedTime, name }) => times.get(name) === committedTime);
  }
  const deleted = await mapConcurrently(
    groups,
    ({ name }) =>
      client.http(`DELETE ${pathOf(name)}`).then(() => true, (error) => {
        // The group has expired, or has gained a member.
        if (
          error instanceof ServerError &&
          ["unknownGroup", "groupNotEmpty"].includes(error.code ?? "")
        ) return false;
        throw error;
      }),
    DELETE_LIMIT,
  );
  const count = deleted.filter(Boolean).length;
  printTable(deps, { deleted: count }, { table: () => [`Deleted ${counted(count, "group")}.`] });
}

function deleteCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "delete",
    summary: "Delete inactive groups and their offsets.",
    note:
      "Prompts for confirmation if standard input is a terminal.\nGroups with members are never deleted.",
    examples: [
      "groups delete billing",
      "groups delete --pattern 'console-consumer-*' --idle-for 24h --dry-run",
    ],
  }).argument("[group]")
    .option("--pattern <pattern>", "all groups with such a name; * matches any text")
    .addOption(
      durationOption("--idle-for", {
        description: "with --pattern: only groups whose last commit is this old",
        min: "2h",
        max: "87600h",
      }),
    )
    .option("--dry-run", "with --pattern: list the groups without deleting them")
    .option("-y, --yes", "don't prompt for confirmation")
    .hook("preAction", (command) => {
      const { dryRun, idleFor, pattern } = command.opts<DeleteFlags>();
      if (command.args.length + Number(pattern !== undefined) !== 1) {
        command.error("error: specify either a group or --pattern <pattern>");
      }
      if (pattern === undefined && (dryRun || idleFor)) {
        command.error("error: --dry-run and --idle-for require --pattern");
      }
    })
    .clientAction(async (client, group: string | undefined, flags: DeleteFlags) => {
      if (group === undefined) return await deleteMatching(deps, client, flags);
      let shown: GroupDetails | undefined;
      const question = async () => {
        shown = await client.http<GroupDetails>(`GET ${pathOf(group)}`);
        const offsets = `committed offsets for ${counted(shown.partitionCount, "partition")}`;
        return `Delete ${printableText(group)} and its ${offsets}?`;
      };
      await requireConfirmation(deps, {
        question,
        cancelMessage: "Nothing was deleted.",
        yes: flags.yes,
      });
      await client.http(`DELETE ${pathOf(group)}`, undefined, ifUnchanged(shown));
      printOk(deps.output);
    });
}

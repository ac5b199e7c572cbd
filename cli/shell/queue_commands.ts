/**
 * `queues`: shows queues, changes, purges, moves and deletes them, and sends their dead letters back.
 *
 * @module
 */

import { type Command, InvalidArgumentError } from "commander";
import { splitPartition } from "../../client/wire/mod.ts";
import type {
  DeadLetterPage,
  Queue,
  QueueChanges,
  QueueDetails,
  QueuePurge,
  RedriveResult,
} from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { configOption, parseTime, TIME_FORMS, timeText } from "../common/mod.ts";
import { alignedTable, counted, grouped } from "./cluster_view.ts";
import { changesTable } from "./group_commands.ts";
import { listOf } from "./lists.ts";
import {
  mustConfirm,
  partitionOrTopic,
  printOk,
  printTable,
  shellCommand,
  type ShellParts,
} from "./parts.ts";

const COUNTS = ["waiting", "taken", "delayed", "retried", "dead letters", "lost"];
const ONE_SENT: RedriveResult = { sent: 1, deleted: 0, left: 0 };

function pathOf(topic: string, queue: string): `/v1/topics/${string}` {
  return `/v1/topics/${encodeURIComponent(topic)}/queues/${encodeURIComponent(queue)}`;
}

/** Makes the command with its subcommands. */
export function queuesCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "queues",
    summary: "Show queues: what waits, and who works on what.",
    note: '"retried" and "lost" count since the queue began. "lost" was deleted\n' +
      "from the topic before a worker had finished it.",
    examples: ["queues", "queues mails senders"],
  }).argument("[topic]", "only its queues")
    .argument("[queue]", "show its workers and settings")
    .option("--json", "print JSON, which has more details")
    .action((topic: string | undefined, queue: string | undefined, { json }: { json?: boolean }) =>
      parts.withClient(async (client) => {
        if (queue !== undefined) {
          const details = await client.http<QueueDetails>(`GET ${pathOf(topic!, queue)}`);
          return printTable(parts, details, { json, table: detailsTables });
        }
        const all = await listOf(client, "queues");
        const queues = all.filter((each) => each.topic === (topic ?? each.topic));
        printTable(parts, { queues }, { json, table: () => queuesTable(queues) });
      })
    )
    .addCommand(setCommand(parts))
    .addCommand(purgeCommand(parts))
    .addCommand(seekCommand(parts))
    .addCommand(deadLettersCommand(parts))
    .addCommand(redriveCommand(parts))
    .addCommand(deleteCommand(parts));
}

function queuesTable(queues: readonly Queue[]): string[] {
  const rows = queues.map((queue) => {
    const { deadLetters, delayed, dying, lost, oldestTime, retried, taken, waiting } = queue;
    const silent = queue.unavailablePartitions;
    return [
      queue.topic,
      queue.name,
      ...[waiting, taken, delayed, retried, deadLetters + dying, lost].map(grouped),
      oldestTime === null ? "-" : timeText(Date.parse(oldestTime)),
      silent > 0
        ? `without ${counted(silent, "partition")}`
        : queue.isFull
        ? "full"
        : queue.problem ?? "",
    ];
  });
  return alignedTable(["topic", "queue", ...COUNTS, "oldest", "note"], rows, { right: COUNTS });
}

function detailsTables(details: QueueDetails): string[] {
  const workers = details.workers.map(({ taken, worker }) => [worker || "-", grouped(taken)]);
  const settings = details.settings.map((
    { description, name, value },
  ) => [name, value, description]);
  return [
    ...queuesTable([details]),
    ...workers.length === 0
      ? []
      : ["", ...alignedTable(["worker", "taken"], workers, { right: ["taken"] })],
    "",
    ...alignedTable(["setting", "value", "description"], settings, { right: [] }),
  ];
}

function setCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "set",
    summary: "Create a queue, or change its settings.",
    note: "Queues of the same name on other topics have the same settings.",
    examples: [
      "queues set mails senders",
      "queues set mails senders --config share.delivery.count.limit=10",
    ],
  }).argument("<topic>").argument("<queue>")
    .addOption(configOption("a queue setting; can be repeated"))
    .action((topic: string, queue: string, { config = {} }: { config?: object }) =>
      parts.withClient(async (client) => {
        await client.http(`PUT ${pathOf(topic, queue)}`, { settings: config });
        printOk(parts.output);
      })
    );
}

function purgeCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "purge",
    summary: "Drop all waiting and delayed jobs of a queue.",
    note: "Workers keep the jobs that they have. Dead letters and the topic don't change.\n" +
      "If standard input is a terminal, it asks for confirmation first.",
    examples: ["queues purge mails senders", "queues purge mails senders --yes"],
  }).argument("<topic>").argument("<queue>")
    .option("-y, --yes", "don't ask for confirmation")
    .action((topic: string, queue: string, { yes }: { yes?: boolean }) =>
      parts.withClient(async (client) => {
        const question = `Drop all waiting and delayed jobs of ${printableText(queue)}?`;
        await mustConfirm(parts, { question, refusal: "Nothing was dropped.", yes });
        const { purged } = await client.http<QueuePurge>(`POST ${pathOf(topic, queue)}/purge`);
        printOk(parts.output, ` ${counted(purged, "job")} dropped`);
      })
    );
}

interface SeekFlags {
  to: ReturnType<typeof seekPosition>;
  dryRun?: boolean;
  json?: boolean;
  yes?: boolean;
}

function seekCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "seek",
    summary: "Move a queue, to replay or to skip jobs.",
    note:
      `A position is earliest, latest, an offset (for one partition), or a time:\n${TIME_FORMS}.\n` +
      "Earlier jobs count as finished, later messages are new jobs, and leases end.\n" +
      "If standard input is a terminal, it asks for confirmation first.",
    examples: [
      "queues seek mails senders --to 2h --dry-run",
      "queues seek mails/3 senders --to 1200",
    ],
  }).argument("<topic>", "name of the topic, or of a partition: logs/3", partitionOrTopic)
    .argument("<queue>")
    .requiredOption("--to <position>", "where it continues", seekPosition)
    .option("--dry-run", "only show what would change")
    .option("--json", "print JSON")
    .option("-y, --yes", "don't ask for confirmation")
    .action((place: string, queue: string, { dryRun = false, json, to, yes }: SeekFlags) =>
      parts.withClient(async (client) => {
        const question = `Move ${printableText(queue)}, and end the leases of its workers?`;
        await mustConfirm(parts, { question, refusal: "Nothing was moved.", yes: yes || dryRun });
        const { partition, topic } = splitPartition(place)!;
        const body = { ...to, dryRun, ...partition !== null && { partition } };
        const { changes } = await client.http<QueueChanges>(
          `POST ${pathOf(topic, queue)}/seek`,
          body,
        );
        const rows = changes.map((change) => ({ ...change, topic }));
        const table = () => changesTable(rows, { isDryRun: dryRun });
        printTable(parts, { changes }, { json, table });
        if (!json && !dryRun) printOk(parts.output);
      })
    );
}

/** It also takes the words of `groups reset`. @throws {InvalidArgumentError} */
function seekPosition(text: string): { to: string } | { offset: number } | { time: string } {
  if (text === "earliest" || text === "beginning") return { to: "earliest" };
  if (text === "latest" || text === "end") return { to: "latest" };
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) };
  const time = parseTime(text, Date.now());
  if (time !== null) return { time: new Date(time).toISOString() };
  throw new InvalidArgumentError(
    `It must be earliest, latest, an offset, or a time that has passed: ${TIME_FORMS}.`,
  );
}

function deadLetterOffset(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It must be a number, as `queues dead-letters` shows it.");
}

function deadLettersCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "dead-letters",
    summary: "List a queue's dead letters that were not sent back.",
    note: "The oldest come first, up to 50 at a time.",
    examples: ["queues dead-letters mails senders", "queues dead-letters mails senders --from 50"],
  }).argument("<topic>").argument("<queue>")
    .option("--from <letter>", "begin at this letter", deadLetterOffset)
    .option("--json", "print JSON, which has the beginning of each value")
    .action((topic: string, queue: string, { from = 0, json }: { from?: number; json?: boolean }) =>
      parts.withClient(async (client) => {
        const page = await client.http<DeadLetterPage>(
          `GET ${pathOf(topic, queue)}/dead-letters?from=${from}`,
        );
        const rows = page.letters.map((
          { attempts, deadLetterOffset, offset, partition, reason, time },
        ) => [
          ...[deadLetterOffset, partition, offset, attempts].map(String),
          time === null ? "-" : timeText(Date.parse(time)),
          reason,
        ]);
        const counts = ["letter", "partition", "offset", "attempts"];
        const table = () => alignedTable([...counts, "written", "reason"], rows, { right: counts });
        printTable(parts, page, { json, table });
        if (page.next !== null) parts.warn(`There may be more: add --from ${Number(page.next)}`);
      })
    );
}

function redriveCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "redrive",
    summary: "Let the messages of dead letters wait again.",
    note: "Only this queue gets them, with all their attempts.",
    examples: ["queues redrive mails senders", "queues redrive mails senders 17"],
  }).argument("<topic>").argument("<queue>")
    .argument("[letter]", "only this one, as `dead-letters` shows it", deadLetterOffset)
    .option("--json", "print JSON")
    .action((
      topic: string,
      queue: string,
      letter: number | undefined,
      { json }: { json?: boolean },
    ) =>
      parts.withClient(async (client) => {
        const path = pathOf(topic, queue);
        const result = letter === undefined
          ? await client.http<RedriveResult>(`POST ${path}/redrive`)
          : await client.http(`POST ${path}/dead-letters/${letter}/redrive`).then(() => ONE_SENT);
        const names = ["sent back", "no longer there", "left"];
        const row = [result.sent, result.deleted, result.left].map(grouped);
        printTable(parts, result, {
          json,
          table: () => alignedTable(names, [row], { right: names }),
        });
        if (result.left > 0) parts.warn("Run it again for the rest, when workers have made room.");
      })
    );
}

function deleteCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "delete",
    summary: "Delete a queue. The topic keeps its messages.",
    note: "Workers get an error until `queues set` creates it again.\n" +
      "If standard input is a terminal, it asks for confirmation first.",
    examples: ["queues delete mails senders", "queues delete mails senders --yes"],
  }).argument("<topic>").argument("<queue>")
    .option("-y, --yes", "don't ask for confirmation")
    .action((topic: string, queue: string, { yes }: { yes?: boolean }) =>
      parts.withClient(async (client) => {
        const question = `Delete ${printableText(queue)}, and forget which messages are finished?`;
        await mustConfirm(parts, { question, refusal: "Nothing was deleted.", yes });
        await client.http(`DELETE ${pathOf(topic, queue)}`);
        printOk(parts.output);
      })
    );
}

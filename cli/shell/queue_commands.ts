/**
 * `queues`: shows queues, changes and deletes them, and sends their dead letters back.
 *
 * @module
 */

import type { Command } from "commander";
import type { Queue, QueueDetails, SentBack } from "../../server/sessions/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { FailureError, timeText } from "../common/mod.ts";
import { alignedTable, counted, grouped } from "./cluster_view.ts";
import { listOf } from "./lists.ts";
import { printOk, printTable, shellCommand, type ShellParts } from "./parts.ts";

const COUNTS = ["waiting", "taken", "delayed", "retried", "dead letters", "lost"];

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
    .addCommand(sendBackCommand(parts))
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
  const settings = details.settings.map(({ meaning, name, value }) => [name, value, meaning]);
  return [
    ...queuesTable([details]),
    ...workers.length === 0
      ? []
      : ["", ...alignedTable(["worker", "taken"], workers, { right: ["taken"] })],
    "",
    ...alignedTable(["setting", "value", "meaning"], settings, { right: [] }),
  ];
}

function setCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "set",
    summary: "Create a queue, or change its settings.",
    note: "Queues of the same name on other topics have the same settings.",
    examples: ["queues set mails senders", "queues set mails senders attempts=10"],
  }).argument("<topic>").argument("<queue>").argument("[settings...]", "name=value")
    .action((topic: string, queue: string, words: string[]) =>
      parts.withClient(async (client) => {
        const settings = Object.fromEntries(words.map((word) => {
          const [, name, value] = /^([^=]+)=(.*)$/.exec(word) ?? [];
          if (name !== undefined) return [name, value];
          throw new FailureError(`Write ${printableText(word)} as name=value.`);
        }));
        await client.http(`PUT ${pathOf(topic, queue)}`, { settings });
        printOk(parts.output);
      })
    );
}

function sendBackCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "send-back",
    summary: "Let the messages of dead letters wait again.",
    note: "Only this queue gets them, with all their attempts.",
    examples: ["queues send-back mails senders", "queues send-back mails senders --json"],
  }).argument("<topic>").argument("<queue>")
    .option("--json", "print JSON")
    .action((topic: string, queue: string, { json }: { json?: boolean }) =>
      parts.withClient(async (client) => {
        const result = await client.http<SentBack>(`POST ${pathOf(topic, queue)}/send-back`);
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
        if (!yes && parts.confirm !== null && !await parts.confirm(question)) {
          throw new FailureError("Nothing was deleted.");
        }
        await client.http(`DELETE ${pathOf(topic, queue)}`);
        printOk(parts.output);
      })
    );
}

/**
 * `queues`: lists, configures, purges, seeks and deletes queues, and redrives their dead letters.
 *
 * @module
 */

import { type Command, InvalidArgumentError } from "commander";
import { splitPartition } from "../../wire/mod.ts";
import {
  finishedText,
  heldJobsText,
  movesText,
  previewedOffsetsOf,
  PURGE_UNAVAILABLE,
  purgeBodyOf,
  purgedCountOf,
  purgeText,
  queueLossText,
  waitingTextsOf,
} from "../../server/common/message_count.ts";
import type {
  DeadLetterPage,
  Queue,
  QueueChanges,
  QueueDetails,
  QueueDiscard,
  QueueLoss,
  QueuePurge,
  RedriveResult,
  TransactionList,
} from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { configOption, EXIT, FailureError } from "../common/mod.ts";
import { isoTimeText } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";
import { jobCommands, queuePath } from "./job_commands.ts";
import { listOf, warnIfFiltered } from "./lists.ts";
import {
  type AllFlag,
  ifSameObject,
  type JsonFlag,
  type NounFlags,
  partitionOrTopic,
  printOk,
  printTable,
  requireConfirmation,
  requireOneOrAll,
  selected,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { counted, grouped } from "../../world/units.ts";
import { changesTable, parseTarget, type ResetFlags, TARGET_NOTE } from "./offset_reset.ts";
import { keyText } from "../../client/calls/job_listing.ts";
import { redriveAll } from "../../client/queues/redrive_all.ts";

const COUNTS = ["available", "in flight", "delayed", "retried", "dead letters", "lost"];
const ONE_REDRIVEN = { redriven: 1, deleted: 0, remaining: 0 };

/** Creates the `queues` command and its subcommands. */
export function queuesCommand(deps: ShellDeps): Command {
  const command = shellCommand(deps, {
    name: "queues",
    summary: "Show queues, their backlog and their workers.",
    note: '"retried" and "lost" are totals since the queue was created. "lost" counts\n' +
      "messages that were deleted from the topic before they were acknowledged.",
    examples: ["queues list", "queues describe mails senders"],
  }).addDescribeCommand({
    summary: "Show a queue. One name suffices if it is unique.",
    usage: "<topic> [queue]",
    example: "mails senders",
  })
    .option("--json", "print JSON with more details")
    .clientAction(async (client, { json, name }: NounFlags, { args: [first, second] }: Command) => {
      const describe = async (topic: string, queue: string) => {
        const details = await client.http<QueueDetails>(`GET ${queuePath([topic, queue])}`);
        printTable(deps, details, { json, table: detailsTables });
        if (json || details.behindTransaction === 0) return;
        // The user may not be authorized to list them.
        const list = await client.http<TransactionList>("GET /v1/transactions").catch(() => null);
        deps.warn(heldJobsText(details, list?.transactions ?? []));
      };
      if (second !== undefined) return await describe(first!, second);
      const namesOf = (queue: Queue) => [queue.topic, queue.name];
      const queues = selected(await listOf(client, "queues"), {
        deps,
        name,
        namesOf,
        noun: "queues",
      });
      if (name !== undefined && queues.length === 1) {
        return await describe(queues[0]!.topic, queues[0]!.name);
      }
      await warnIfFiltered(client, { deps, noun: "queues", resources: ["topic", "group"] });
      printTable(deps, { queues }, { json, table: (_, columns) => queuesTable(queues, columns) });
    })
    .addCommand(setCommand(deps))
    .addCommand(purgeCommand(deps))
    .addCommand(seekCommand(deps))
    .addCommand(deadLettersCommand(deps))
    .addCommand(redriveCommand(deps))
    .addCommand(discardCommand(deps))
    .addCommand(acceptLossCommand(deps))
    .addCommand(deleteCommand(deps));
  for (const subcommand of jobCommands(deps)) command.addCommand(subcommand);
  return command;
}

function queuesTable(queues: readonly Queue[], columns?: number): string[] {
  const rows = queues.map((queue) => {
    const {
      deadLetters,
      deadLettersPending,
      lostTotal,
      oldestTime,
      retriedTotal,
      acquired,
    } = queue;
    const { available, delayed } = waitingTextsOf(queue);
    const unavailableCount = queue.unavailablePartitions;
    return [
      queue.topic,
      queue.name,
      available,
      grouped(acquired),
      delayed,
      ...[retriedTotal, deadLetters + deadLettersPending, lostTotal]
        .map(grouped),
      isoTimeText(oldestTime),
      unavailableCount > 0
        ? `${counted(unavailableCount, "partition")} unavailable`
        : queue.isFull
        ? "full"
        : queue.problem ?? "",
    ];
  });
  return alignedTable(["topic", "queue", ...COUNTS, "oldest", "note"], rows, {
    columns,
    right: COUNTS,
    keyCount: 2,
  });
}

function detailsTables(details: QueueDetails, columns?: number): string[] {
  const workers = details.workers.map(({ acquired, worker }) => [worker || "-", grouped(acquired)]);
  const settings = details.settings.map((
    { description, name, value },
  ) => [name, value, description]);
  return [
    ...queuesTable([details], columns),
    "",
    `Finished (accepted or skipped): ${finishedText(details.finished)}`,
    ...workers.length === 0
      ? []
      : ["", ...alignedTable(["worker", "in flight"], workers, { columns, right: ["in flight"] })],
    "",
    ...alignedTable(["setting", "value", "description"], settings, { columns }),
  ];
}

function setCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "set",
    summary: "Create a queue, or change its settings.",
    note: "Queues with the same name share their settings across topics.",
    examples: [
      "queues set mails senders",
      "queues set mails senders --config share.delivery.count.limit=10",
    ],
  }).argument("<topic>").argument("<queue>")
    .addOption(configOption("set a queue setting; can be repeated"))
    .clientAction(
      async (client, topic: string, queue: string, { config = {} }: { config?: object }) => {
        await client.http(`PUT ${queuePath([topic, queue])}`, { settings: config });
        printOk(deps.output);
      },
    );
}

function purgeCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "purge",
    summary: "Discard all available and delayed messages.",
    note: "In-flight messages, dead letters and the topic are not affected.\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["queues purge mails senders", "queues purge mails senders --yes"],
  }).argument("<topic>").argument("<queue>")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, topic: string, queue: string, { yes }: YesFlag) => {
      let shown: QueueDetails | undefined;
      const question = async () => {
        shown = await client.http<QueueDetails>(`GET ${queuePath([topic, queue])}`);
        const { count } = purgedCountOf(shown);
        if (count === null) throw new FailureError(`Nothing was purged. ${PURGE_UNAVAILABLE}`);
        if (count === 0) return null;
        return `Discard ${purgeText(shown)}, from ${printableText(queue)}?`;
      };
      await requireConfirmation(deps, { question, cancelMessage: "Nothing was purged.", yes });
      const path = queuePath([topic, queue, "purge"]);
      const { purged } = await client.http<QueuePurge>(
        `POST ${path}`,
        shown && purgeBodyOf(shown),
        ifSameObject(shown),
      );
      printOk(deps.output, ` ${counted(purged, "message")} purged`);
    });
}

function seekCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "seek",
    summary: "Reset a queue's offset to replay or skip messages.",
    note: TARGET_NOTE +
      "Earlier messages count as acknowledged, later messages become available, and\n" +
      "all leases are revoked. Prompts for confirmation on a terminal.",
    examples: [
      "queues seek mails senders --to 2h --dry-run",
      "queues seek mails/3 senders --to 1200",
    ],
  }).argument("<topic>", "topic, or partition such as logs/3", partitionOrTopic)
    .argument("<queue>")
    .requiredOption(
      "--to <target>",
      "where the queue resumes delivery",
      parseTarget,
    )
    .option("--dry-run", "show the new offsets without applying them")
    .option("--json", "print JSON")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, name: string, queue: string, flags: ResetFlags & YesFlag) => {
      const { dryRun = false, json, to, yes } = flags;
      const { partition, topic } = splitPartition(name)!;
      const path = queuePath([topic, queue, "seek"]);
      let body: object = { ...to, partition: partition ?? undefined, dryRun };
      let shown: QueueDetails | undefined;
      const question = async () => {
        shown = await client.http<QueueDetails>(`GET ${queuePath([topic, queue])}`);
        const { changes } = await client.http<QueueChanges>(`POST ${path}`, {
          ...body,
          dryRun: true,
        });
        body = {
          offsets: previewedOffsetsOf(changes),
          replay: !("to" in to && to.to === "latest"),
        };
        const label = printableText(queue);
        return `${movesText(changes)} Reset the offsets of ${label} and revoke all its leases?`;
      };
      await requireConfirmation(deps, { question, yes: yes || dryRun });
      const { changes } = await client.http<QueueChanges>(
        `POST ${path}`,
        body,
        ifSameObject(shown),
      );
      const rows = changes.map((change) => ({ ...change, topic }));
      printTable(
        deps,
        { changes },
        { json, table: (_, columns) => changesTable(rows, { columns, isDryRun: dryRun }) },
      );
      if (json) return;
      if (dryRun) deps.warn(movesText(changes));
      else printOk(deps.output);
    });
}

function deadLetterOffset(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("Expected a dead letter id, as listed by `queues dead-letters`.");
}

function deadLettersCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "dead-letters",
    summary: "List dead letters that have not been redriven.",
    note: "Lists up to 50 dead letters, oldest first.",
    examples: ["queues dead-letters mails senders", "queues dead-letters mails senders --after 50"],
  }).argument("<topic>").argument("<queue>")
    .option("--after <id>", "start after this dead letter", deadLetterOffset)
    .option("--key <key>", "only the dead letters with this key")
    .option("--json", "print JSON, including a preview of each value")
    .clientAction(
      async (
        client,
        topic: string,
        queue: string,
        { after, json, key }: { after?: number; json?: boolean; key?: string },
      ) => {
        const path = queuePath([topic, queue, "dead-letters"], {
          after,
          key: key === undefined ? key : keyText(key),
        });
        const page = await client.http<DeadLetterPage>(`GET ${path}`);
        const rows = page.deadLetters.map((
          { attempts, deadLetterOffset, offset, partition, reason, timestamp },
        ) => [
          ...[deadLetterOffset, partition, offset, attempts].map(String),
          isoTimeText(timestamp),
          reason,
        ]);
        const counts = ["id", "partition", "offset", "attempts"];
        const table = (_: unknown, columns?: number) =>
          alignedTable([...counts, "time", "reason"], rows, { columns, right: counts });
        printTable(deps, page, { json, table });
        for (const earlier of (page.earlierTopics ?? []).map(printableText)) {
          deps.warn(`Those in ${earlier}, an earlier dead-letter topic, are not listed.`);
        }
        if (page.next !== null) deps.warn(`For the next page, add --after ${Number(page.next)}`);
      },
    );
}

function discardCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "discard",
    summary: "Drop dead letters.",
    note:
      "They stay in the dead-letter topic, but can't be redriven.\nPrompts for confirmation if standard input is a terminal.",
    examples: ["queues discard mails senders 17", "queues discard mails senders --all"],
  }).argument("<topic>").argument("<queue>")
    .argument("[id]", "discard only this dead letter (see dead-letters)", deadLetterOffset)
    .option("--all", "all dead letters of the queue")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(
      async (
        client,
        topic: string,
        queue: string,
        id: number | undefined,
        flags: AllFlag & YesFlag,
      ) => {
        requireOneOrAll(id, flags, "an id");
        const { yes } = flags;
        let shown: QueueDetails | undefined;
        let before: number | undefined;
        const question = async () => {
          const list = queuePath([topic, queue, "dead-letters"]);
          if (flags.all) before = (await client.http<DeadLetterPage>(`GET ${list}`)).endOffset;
          shown = await client.http<QueueDetails>(`GET ${queuePath([topic, queue])}`);
          const subject = id === undefined
            ? counted(Number(shown.deadLetters), "dead letter")
            : `dead letter ${id}`;
          return `Discard ${subject} of ${printableText(queue)}?`;
        };
        await requireConfirmation(deps, { question, cancelMessage: "Nothing was discarded.", yes });
        const one = id === undefined ? [] : ["dead-letters", id];
        const path = queuePath([topic, queue, ...one, "discard"], { before });
        const { discarded } = await client.http<QueueDiscard>(
          `POST ${path}`,
          undefined,
          ifSameObject(shown),
        );
        printOk(deps.output, ` ${counted(Number(discarded), "dead letter")} discarded`);
      },
    );
}

function redriveCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "redrive",
    summary: "Make dead-lettered messages available again.",
    note: "This queue redelivers them, and their delivery count is reset. If the topic no\n" +
      "longer has a message, its copy is appended, which groups receive too.\n" +
      "Exits with 1 if dead letters remain because the queue is full.",
    examples: ["queues redrive mails senders --all", "queues redrive mails senders 17"],
  }).argument("<topic>").argument("<queue>")
    .argument("[id]", "redrive only this dead letter (see dead-letters)", deadLetterOffset)
    .option("--all", "all dead letters of the queue")
    .option("--discard-deleted", "with --all: discard those that can't be delivered")
    .option("--json", "print JSON")
    .clientAction(
      async (
        client,
        topic: string,
        queue: string,
        id: number | undefined,
        flags: AllFlag & JsonFlag & { discardDeleted?: true },
      ) => {
        requireOneOrAll(id, flags, "an id");
        const { discardDeleted, json } = flags;
        const send = (before: number | undefined) => {
          const query = { before, discardDeleted: discardDeleted && "true" };
          return client.http<RedriveResult>(`POST ${queuePath([topic, queue, "redrive"], query)}`);
        };
        const result = id === undefined
          ? await redriveAll(send, { discardsDeleted: discardDeleted })
          : await client.http(`POST ${queuePath([topic, queue, "dead-letters", id, "redrive"])}`)
            .then(() => ONE_REDRIVEN);
        const names = ["redriven", "already deleted", "remaining"];
        const row = [result.redriven, result.deleted, result.remaining].map(grouped);
        printTable(deps, result, {
          json,
          table: (_, columns) => alignedTable(names, [row], { columns, right: names }),
        });
        if (result.deleted > 0 && !discardDeleted) {
          deps.warn(
            "A dead letter whose message was deleted stays listed. To drop it, add --discard-deleted",
          );
        }
        if (result.remaining === 0) return EXIT.ok;
        deps.warn("Run the command again after workers have reduced the backlog.");
        return EXIT.failure;
      },
    );
}

function acceptLossCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "accept-loss",
    summary: "Stop reporting a queue's lost jobs.",
    note: "check reports jobs and dead letters that were deleted from their topic before\n" +
      "they were finished, until you accept that.",
    examples: ["queues describe mails senders", "queues accept-loss mails senders"],
  }).argument("<topic>").argument("<queue>")
    .clientAction(async (client, topic: string, queue: string) => {
      const path = queuePath([topic, queue, "accept-loss"]);
      const { accepted } = await client.http<QueueLoss>(`POST ${path}`);
      printOk(deps.output, ` accepted the loss of ${counted(accepted, "job")}`);
    });
}

function deleteCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "delete",
    summary: "Delete a queue. The topic retains its messages.",
    note: "Workers receive errors until `queues set` creates the queue again.\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["queues delete mails senders", "queues delete mails senders --yes"],
  }).argument("<topic>").argument("<queue>")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, topic: string, queue: string, { yes }: YesFlag) => {
      let shown: QueueDetails | undefined;
      const question = async () => {
        // Ask for confirmation even if the queue's details can't be read. The queue may be gone
        // already, and the deletion then still removes its leftover settings.
        shown = await client.http<QueueDetails>(`GET ${queuePath([topic, queue])}`).catch(() =>
          undefined
        );
        const loss = shown ? queueLossText(shown) : "an unknown number of unacknowledged messages";
        return `Delete ${printableText(queue)} and its delivery state, with ${loss}?`;
      };
      await requireConfirmation(deps, { question, cancelMessage: "Nothing was deleted.", yes });
      const path = queuePath([topic, queue]);
      await client.http(`DELETE ${path}`, undefined, ifSameObject(shown));
      printOk(deps.output);
    });
}

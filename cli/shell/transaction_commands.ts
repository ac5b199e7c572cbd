/**
 * `transactions`: lists open transactions and the consumer groups that they block, and aborts a
 * transaction.
 *
 * @module
 */

import type { Command } from "commander";
import type { TransactionList } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";
import { NONE } from "./cluster_view.ts";
import { warnIfFiltered } from "./lists.ts";
import { alignedTable } from "./table.ts";
import {
  ifUnchanged,
  type NounFlags,
  printOk,
  printTable,
  requireConfirmation,
  selected,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { counted, grouped } from "../../world/units.ts";

/** Creates the `transactions` command and its subcommand. */
export function transactionsCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "transactions",
    summary: "Show open transactions and blocked groups.",
    note: "read_committed consumers stop at the first message of the oldest open\n" +
      'transaction. "unstable" is the number of messages from that offset on.',
    examples: ["transactions list", "transactions list --json"],
  }).option("--json", "print JSON with more details")
    .addDescribeCommand({
      summary: "Show one open transaction.",
      usage: "<id>",
      example: "importer",
    })
    .clientAction(async (client, { json, name }: NounFlags) => {
      const list = await client.http<TransactionList>("GET /v1/transactions");
      await warnIfFiltered(client, { deps, noun: "transactions", resources: ["transactionalId"] });
      list.transactions = selected(list.transactions, {
        deps,
        name,
        namesOf: (each) => [each.transactionalId, each.producerId],
        noun: "transactions",
      });
      printTable(deps, list, { json, table: transactionsTable });
    })
    .addCommand(abortCommand(deps));
}

function transactionsTable({ transactions }: TransactionList, columns?: number): string[] {
  const counts = ["age s", "timeout s", "unstable"];
  const seconds = (ms: number | null) => ms === null ? NONE : grouped(Math.round(ms / 1000));
  const rows = transactions.map((
    { transactionalId, openMs, owner, state, timeoutMs, waiting, ...more },
  ) => [
    transactionalId ?? NONE,
    more.producerId,
    owner || NONE,
    state,
    seconds(openMs),
    seconds(timeoutMs),
    grouped(waiting.reduce((sum, { messageCount }) => sum + messageCount, 0)),
    more.partitions.join(", ") || NONE,
    [...new Set([...more.groups, ...waiting.flatMap(({ groups }) => groups ?? [])])].join(", ") ||
    NONE,
    [...new Set(waiting.flatMap(({ queues }) => queues))].join(", ") || NONE,
  ]);
  const head = [
    "id",
    "producer",
    "user",
    "state",
    ...counts,
    "partitions",
    "blocked groups",
    "queues",
  ];
  return alignedTable(head, rows, { columns, right: counts });
}

function abortCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "abort",
    summary: "Abort an open transaction.",
    note: "read_committed consumers skip its messages, and its producer is fenced.\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["transactions abort billing-1", "transactions abort 4711 --yes"],
  }).argument("<id>", "transactional id or producer id")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, name: string, { yes }: YesFlag) => {
      const { transactions } = await client.http<TransactionList>("GET /v1/transactions");
      const found = transactions.find(({ transactionalId, producerId }) =>
        [transactionalId, producerId].includes(name)
      );
      if (found === undefined) {
        throw new FailureError(
          `${printableText(name)} has no open transaction. See ${deps.prefix}transactions`,
        );
      }
      const age = counted(Math.round(found.openMs / 1000), "second");
      const owner = printableText(found.transactionalId ?? found.producerId);
      const question = `Abort the transaction of ${owner}, which has been open for ${age}?`;
      await requireConfirmation(deps, { question, cancelMessage: "Nothing was aborted.", yes });
      await client.http(
        `DELETE /v1/transactions/${found.producerId}`,
        undefined,
        ifUnchanged(found),
      );
      printOk(deps.output);
    });
}

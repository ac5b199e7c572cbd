/**
 * `clients`: lists who is connected, busiest first.
 *
 * @module
 */

import type { Command } from "commander";
import type { ClientList } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { bytesText, grouped } from "../../world/units.ts";
import { positiveInteger } from "../common/mod.ts";
import { isoTimeText, NONE } from "./cluster_view.ts";
import { type NounFlags, printTable, shellCommand, type ShellDeps, topicName } from "./parts.ts";
import { alignedTable } from "./table.ts";

/** Creates the `clients` command. */
export function clientsCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "clients",
    summary: "Show who is connected, busiest first.",
    note:
      'Rates cover the last 10 to 20 seconds. "share" is that of all produced\nmessages. Requires alter on the cluster.',
    examples: ["clients list", "clients list --topic orders"],
  }).option("--topic <name>", "only the writers of this topic", topicName)
    .option("--search <text>", "only this client id, user, address or software")
    .option("-n, --limit <n>", "number of clients, up to 500", positiveInteger, 20)
    .option("--json", "print JSON with more details")
    .addDescribeCommand({
      summary: "Show the clients with this id, user or address.",
      usage: "<name>",
      example: "billing",
    })
    .clientAction(
      async (
        client,
        { json, limit, name = "", search = name, topic }: NounFlags & {
          limit: number;
          search?: string;
          topic?: string;
        },
      ) => {
        const query = new URLSearchParams({ limit: `${limit}`, search, ...topic && { topic } });
        const list = await client.http<ClientList>(`GET /v1/clients?${query}`);
        printTable(deps, list, { json, table: clientsTable });
        if (list.hasMore) deps.warn("There are more clients. Use --limit or --search.");
        for (const node of list.missingNodes) {
          deps.warn(printableText(`Node ${node} did not list its clients.`));
        }
      },
    );
}

function clientsTable({ clients, perSecond: total }: ClientList, columns?: number): string[] {
  const counts = ["share", "msgs/s", "in/s", "out/s", "reqs/s", "conns"];
  const rows = clients.map(({ lastError, perSecond, ...client }) => [
    client.clientId || NONE,
    client.address,
    perSecond.producedMessages > 0
      ? `${Math.round(100 * perSecond.producedMessages / total.producedMessages)}%`
      : NONE,
    grouped(Math.ceil(perSecond.producedMessages)),
    bytesText(Math.ceil(perSecond.producedBytes)),
    bytesText(Math.ceil(perSecond.consumedBytes)),
    grouped(Math.ceil(perSecond.requests)),
    grouped(client.connections),
    client.user || NONE,
    client.topics.join(", ") || NONE,
    `${client.protocol} ${client.software}`,
    lastError === null ? NONE : `${isoTimeText(lastError.time)} ${lastError.text}`,
  ]);
  const head = ["client", "address", ...counts, "user", "topics", "software", "last error"];
  return alignedTable(head, rows, { columns, keyCount: 2, right: counts });
}

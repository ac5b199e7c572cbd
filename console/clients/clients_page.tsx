/**
 * Shows who is connected, busiest first.
 *
 * @module
 */

import "./clients.css";
import type { JSX } from "preact";
import { printableText } from "../../world/printable.ts";
import { apiPath, type Client, type ClientList, usePolled } from "../api/mod.ts";
import {
  ago,
  bytesText,
  type Column,
  count,
  counted,
  Failure,
  ItemPage,
  linkTo,
  Loading,
  LongTable,
  Notice,
  rate,
} from "../ui/mod.ts";

const REFRESH_MS = 3000;
const ROWS_MAX = 200;

/** Lists the clients of all nodes. */
export function ClientsPage(): JSX.Element {
  const polled = usePolled<ClientList>(apiPath(["clients"], { limit: ROWS_MAX }), REFRESH_MS);
  return (
    <ItemPage
      name="Clients"
      polled={polled}
      summary={({ connections }) => counted(connections, "connection")}
    >
      {(list) => <Clients list={list} />}
    </ItemPage>
  );
}

/** Lists the clients that have written to a topic, with their rates in it. */
export function Writers({ topic }: { topic: string }): JSX.Element {
  const { error, refresh, value } = usePolled<ClientList>(
    apiPath(["clients"], { limit: ROWS_MAX, topic }),
    REFRESH_MS,
  );
  if (error !== null) return <Failure error={error} onRetry={refresh} />;
  return value === null ? <Loading what="writers" /> : <Clients list={value} isForTopic />;
}

function Clients({ isForTopic, list }: { list: ClientList; isForTopic?: boolean }): JSX.Element {
  const { clients, hasMore, missingNodes } = list;
  const columns = columnsOf(list).filter(([head]) =>
    !isForTopic || !["Out/s", "Requests/s", "Topics"].includes(head)
  );
  return (
    <div class="scroll">
      {missingNodes.map((node) => (
        <Notice key={node} isWarning>Node {node} did not list its clients.</Notice>
      ))}
      {clients.length === 0
        ? <p class="quiet">None in the last five minutes.</p>
        : <LongTable kind="clients" columns={columns} rows={clients} />}
      {hasMore && <p class="quiet">To find other clients, run walrus cli clients --search.</p>}
    </div>
  );
}

function columnsOf({ perSecond: total }: ClientList): Column<Client>[] {
  const messages = ({ perSecond: { producedMessages } }: Client) => (
    <>
      {rateText(producedMessages)}
      {producedMessages > 0 && (
        <div class="quiet">{Math.round(100 * producedMessages / total.producedMessages)}%</div>
      )}
    </>
  );
  return [
    ["Client", (client) => <Identity {...client} />],
    ["Produced/s", messages, "number"],
    ["Topics", ({ topics }) =>
      topics.map((name) => (
        <div key={name}>
          <a href={linkTo(["topics", name])}>{name}</a>
        </div>
      ))],
    ["In/s", ({ perSecond }) => bytesText(Math.round(perSecond.producedBytes)), "number"],
    ["Out/s", ({ perSecond }) => bytesText(Math.round(perSecond.consumedBytes)), "number"],
    ["Requests/s", ({ perSecond }) => rateText(perSecond.requests), "number"],
    ["Connections", ({ connections }) => count(connections), "number"],
  ];
}

function rateText(perSecond: number): string {
  return perSecond < 10 ? rate(perSecond).replace("/s", "") : count(Math.round(perSecond));
}

function Identity({ address, clientId, lastError, protocol, software, user }: Client): JSX.Element {
  const details = [user ? `${user} at ${address}` : address, protocol, clientId && software];
  return (
    <>
      <div>{printableText(clientId || software || "unnamed")}</div>
      <div class="quiet">{printableText(details.filter(Boolean).join(" · "))}</div>
      {lastError && (
        <div class="last-error">{ago(lastError.time)}: {printableText(lastError.text)}</div>
      )}
    </>
  );
}

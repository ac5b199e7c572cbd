/**
 * The open transactions, the oldest first.
 *
 * @module
 */

import "./transactions.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { apiPath, request, type Transaction, type TransactionList, usePolled } from "../api/mod.ts";
import { type Column, counted, Dialog, Empty, ItemPage, linkTo, span, Table } from "../ui/mod.ts";

const REFRESH_MS = 3000;
/** Partitions that are shown for one transaction. */
const SHOWN_MAX = 5;

/** See above. */
export function TransactionsPage(): JSX.Element {
  const polled = usePolled<TransactionList>(apiPath(["transactions"]), REFRESH_MS);
  const [chosen, choose] = useState<Transaction | null>(null);
  const close = () => {
    choose(null);
    polled.refresh();
  };
  return (
    <ItemPage
      name="Transactions"
      polled={polled}
      summary={({ transactions }) => `${transactions.length} open`}
    >
      {({ transactions }) => (
        <>
          {transactions.length === 0
            ? (
              <Empty title="No transaction is open">
                <p>Readers of committed messages wait for the oldest open one. It is shown here.</p>
              </Empty>
            )
            : (
              <div class="scroll">
                <Table kind="transactions" columns={columnsOf(choose)} rows={transactions} />
              </div>
            )}
          {chosen !== null && <AbortDialog transaction={chosen} onClose={close} />}
        </>
      )}
    </ItemPage>
  );
}

function nameOf({ id, producerId }: Transaction): string {
  return id ?? `producer ${producerId}`;
}

function columnsOf(onAbort: (transaction: Transaction) => void): Column<Transaction>[] {
  const abort = (row: Transaction) =>
    ["open", "hanging"].includes(row.state) &&
    <button type="button" onClick={() => onAbort(row)}>Abort…</button>;
  return [
    ["Transactional id", nameOf],
    ["User", ({ owner }) => owner || "–", "quiet"],
    ["State", ({ state }) => state],
    ["Open for", ({ openMs }) => span(openMs), "number"],
    ["Timeout", ({ timeoutMs }) => timeoutMs === null ? "never" : span(timeoutMs), "number"],
    ["Who waits", ({ waiting }) => <Waiting waiting={waiting} />],
    ["Action", abort],
  ];
}

function Waiting({ waiting }: Pick<Transaction, "waiting">): JSX.Element {
  if (waiting.length === 0) return <span class="quiet">nobody</span>;
  const sorted = waiting.toSorted((a, b) => a.partition.localeCompare(b.partition));
  return (
    <ul>
      {sorted.slice(0, SHOWN_MAX).map(({ groups, messages, partition }) => (
        <li key={partition}>
          <a href={linkTo(["topics", partition.split("/")[0]!])}>{partition}</a>
          <span class="quiet">{` · ${counted(messages, "message")} held`}</span>
          {groups?.map((group, i) => (
            <span key={group}>
              <span class="quiet">{i === 0 ? " for " : ", "}</span>
              <a href={linkTo(["groups", group])}>{group}</a>
            </span>
          ))}
        </li>
      ))}
      {waiting.length > SHOWN_MAX && (
        <li class="quiet">and {counted(waiting.length - SHOWN_MAX, "other partition")}</li>
      )}
    </ul>
  );
}

function AbortDialog(
  { onClose, transaction }: { transaction: Transaction; onClose: () => void },
): JSX.Element {
  const abort = async () => {
    await request(apiPath(["transactions", transaction.producerId]), { method: "DELETE" });
    onClose();
  };
  return (
    <Dialog
      title={`Abort the transaction of ${nameOf(transaction)}?`}
      action="Abort the transaction"
      isDangerous
      onClose={onClose}
      onSubmit={abort}
    >
      <p>
        Its messages are never read, and readers go on behind them. If its producer still runs, it
        gets an error.
      </p>
    </Dialog>
  );
}

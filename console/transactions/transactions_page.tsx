/**
 * The list of open transactions.
 *
 * @module
 */

import "./transactions.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import {
  apiPath,
  type May,
  type Transaction,
  type TransactionList,
  useMay,
  usePolled,
} from "../api/mod.ts";
import {
  type Column,
  counted,
  durationText,
  Empty,
  ItemPage,
  linkTo,
  RequestDialog,
  Table,
} from "../ui/mod.ts";

const REFRESH_MS = 3000;
/** Maximum number of partitions shown per transaction. */
const SHOWN_MAX = 5;

/** Lists the open transactions, oldest first. */
export function TransactionsPage(): JSX.Element {
  const polled = usePolled<TransactionList>(apiPath(["transactions"]), REFRESH_MS);
  const [selected, choose] = useState<Transaction | null>(null);
  const may = useMay();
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
              <Empty title="No open transactions">
                <p>An open transaction blocks read_committed consumers until it ends.</p>
              </Empty>
            )
            : (
              <div class="scroll">
                <Table kind="transactions" columns={columnsOf(may, choose)} rows={transactions} />
              </div>
            )}
          {selected !== null && <AbortDialog transaction={selected} onClose={close} />}
        </>
      )}
    </ItemPage>
  );
}

function nameOf({ transactionalId, producerId }: Transaction): string {
  return transactionalId ?? `producer ${producerId}`;
}

function columnsOf(may: May, onAbort: (transaction: Transaction) => void): Column<Transaction>[] {
  const mayAbort = ({ transactionalId: id }: Transaction) =>
    id === null ? may("alter", "cluster") : may("write", "transactionalId", id);
  const abort = (row: Transaction) =>
    ["open", "hanging"].includes(row.state) && mayAbort(row) &&
    <button type="button" onClick={() => onAbort(row)}>Abort…</button>;
  return [
    ["Transactional ID", nameOf],
    ["User", ({ owner }) => owner || "–", "quiet"],
    ["State", ({ state }) => state],
    ["Open for", ({ openMs }) => durationText(openMs), "number"],
    [
      "Timeout",
      ({ timeoutMs }) => timeoutMs === null ? "never" : durationText(timeoutMs),
      "number",
    ],
    ["Blocked partitions", ({ waiting }) => <Waiting waiting={waiting} />],
    ["Action", abort],
  ];
}

function Waiting({ waiting }: Pick<Transaction, "waiting">): JSX.Element {
  if (waiting.length === 0) return <span class="quiet">none</span>;
  const sorted = waiting.toSorted((a, b) => a.partition.localeCompare(b.partition));
  return (
    <ul>
      {sorted.slice(0, SHOWN_MAX).map(({ groups, messageCount, partition }) => (
        <li key={partition}>
          <a href={linkTo(["topics", partition.split("/")[0]!])}>{partition}</a>
          <span class="quiet">{` · ${counted(messageCount, "unstable message")}`}</span>
          {groups?.map((group, i) => (
            <span key={group}>
              <span class="quiet">{i === 0 ? ", blocking " : ", "}</span>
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
  return (
    <RequestDialog
      title={`Abort the transaction of ${nameOf(transaction)}?`}
      action="Abort transaction"
      method="DELETE"
      onClose={onClose}
      path={["transactions", transaction.producerId]}
      version={transaction.version}
    >
      <p>
        Consumers with read_committed isolation skip its messages. If its producer is still running,
        it is fenced.
      </p>
    </RequestDialog>
  );
}

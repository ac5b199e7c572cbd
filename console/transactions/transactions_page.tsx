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
  useShown,
} from "../ui/mod.ts";

const REFRESH_MS = 3000;
/** Maximum number of partitions shown per transaction. */
const SHOWN_MAX = 5;

/** Lists the open transactions, oldest first. */
export function TransactionsPage(): JSX.Element {
  const polled = usePolled<TransactionList>(apiPath(["transactions"]), REFRESH_MS);
  const [selected, choose] = useState<Transaction | null>(null);
  const may = useMay();
  const scope = may("describe", "transactionalId", "*") ? "" : " that you may describe";
  const close = () => {
    choose(null);
    polled.refresh();
  };
  return (
    <ItemPage
      name="Transactions"
      polled={polled}
      summary={({ transactions }) => `${transactions.length} open${scope}`}
    >
      {({ transactions }) => (
        <>
          {transactions.length === 0
            ? (
              <Empty title={`No open transactions${scope}`}>
                <p>An open transaction blocks read_committed consumers until it ends.</p>
              </Empty>
            )
            : (
              <div class="scroll">
                <Table kind="transactions" columns={columnsOf(may, choose)} rows={transactions} />
              </div>
            )}
          {selected !== null && (
            <AbortDialog
              transaction={transactions.find(({ producerId, state }) =>
                producerId === selected.producerId && state === selected.state
              ) ?? selected}
              onClose={close}
            />
          )}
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
    ["Blocks", (row) => <Blocked {...row} />],
    ["Action", abort],
  ];
}

function Blocked({ groups, partitions, waiting }: Transaction): JSX.Element {
  if (groups.length + partitions.length === 0) return <span class="quiet">nothing</span>;
  const links = (prefix: string, names: readonly string[], route: readonly string[]) =>
    names.map((name, i) => (
      <span key={name}>
        <span class="quiet">{i === 0 ? prefix : ", "}</span>
        <a href={linkTo([...route, name])}>{name}</a>
      </span>
    ));
  const rowOf = (partition: string) => {
    const [topic = "", index = "0"] = partition.split("/");
    const row = waiting.find((each) => each.partition === partition);
    return (
      <li key={partition}>
        <a href={linkTo(["topics", topic])}>{topic}/{index}</a>
        {row && <span class="quiet">{` · ${counted(row.messageCount, "unstable message")}`}</span>}
        {links(", blocking ", row?.groups ?? [], ["groups"])}
        {links(", holding the jobs of ", row?.queues ?? [], ["queues", topic])}
      </li>
    );
  };
  return (
    <ul>
      {groups.length > 0 && <li>{links("the offsets of ", groups, ["groups"])}</li>}
      {partitions.toSorted().slice(0, SHOWN_MAX).map(rowOf)}
      {partitions.length > SHOWN_MAX && (
        <li class="quiet">and {counted(partitions.length - SHOWN_MAX, "other partition")}</li>
      )}
    </ul>
  );
}

function AbortDialog(
  { onClose, ...props }: { transaction: Transaction; onClose: () => void },
): JSX.Element {
  const transaction = useShown(props.transaction);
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
        It has been open for{" "}
        {durationText(transaction.openMs)}. Consumers with read_committed isolation skip its
        messages. If its producer is still running, it is fenced.
      </p>
    </RequestDialog>
  );
}

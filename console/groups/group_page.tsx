/**
 * The page of one consumer group.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useMemo, useState } from "preact/hooks";
import { printableText } from "../../world/printable.ts";
import {
  apiPath,
  type GroupDetails,
  HistoryContext,
  type LagCause,
  type TransactionList,
  type Trend,
  trendSamples,
  useMay,
  usePolled,
} from "../api/mod.ts";
import { linkToMessage } from "../messages/mod.ts";
import {
  Chart,
  count,
  counted,
  DeleteDialog,
  durationText,
  ItemPage,
  linkTo,
  Notice,
  shortCount,
  useShown,
} from "../ui/mod.ts";
import { Members, Partitions, Rebalances } from "./group_tables.tsx";
import { ResetDialog } from "./reset_dialog.tsx";

const REFRESH_MS = 3000;
const SLOW_REFRESH_MS = 30_000;

/** Shows a group's lag and its causes, its partitions, members and rebalances. */
export function GroupPage({ name }: { name: string }): JSX.Element {
  const polled = usePolled<GroupDetails>(apiPath(["groups", name]), REFRESH_MS);
  const history = useContext(HistoryContext);
  const trend = usePolled<Trend>(apiPath(["groups", name, "history"]), SLOW_REFRESH_MS).value;
  const lastHour = useMemo(() => trendSamples(trend), [trend]);
  useMemo(() => history.add(`lag ${name}`, polled.value?.lag ?? null), [polled.value]);
  const [dialog, setDialog] = useState<"reset" | "delete" | null>(null);
  const may = useMay();
  const mayReset = may("read", "group", name) &&
    polled.value?.topics.some((topic) => may("read", "topic", topic));
  const close = () => {
    setDialog(null);
    polled.refresh();
  };
  return (
    <ItemPage
      name={name}
      polled={polled}
      list="groups"
      summary={summaryOf}
      actions={
        <>
          {may("delete", "group", name) && (
            <button
              type="button"
              onClick={() => setDialog("delete")}
            >
              Delete…
            </button>
          )}
          {mayReset && (
            <button type="button" class="primary" onClick={() => setDialog("reset")}>Reset…</button>
          )}
        </>
      }
    >
      {(group) => (
        <div class="scroll group">
          {group.causes.map((cause, i) => <Cause key={i} cause={cause} />)}
          <Chart
            label="Consumer lag (messages)"
            format={shortCount}
            lines={[{
              label: "Lag",
              colour: "--accent",
              samples: history.withTrend(`lag ${name}`, lastHour),
            }]}
          />
          <h2>Partitions</h2>
          <Partitions group={group} />
          {group.memberCount > 0 && <h2>Members</h2>}
          {group.memberCount > 0 && <Members group={group} />}
          {group.type !== "simple" && <h2>Recent rebalances</h2>}
          {group.type !== "simple" && <Rebalances group={group} />}
          {dialog === "reset" && <ResetDialog group={group} onClose={close} />}
          {dialog === "delete" && <DeleteGroupDialog group={group} onClose={close} />}
        </div>
      )}
    </ItemPage>
  );
}

function DeleteGroupDialog(props: { group: GroupDetails; onClose: () => void }): JSX.Element {
  const { name, version } = useShown(props.group);
  return (
    <DeleteDialog
      path={["groups", name]}
      version={version}
      title={`Delete group ${name}?`}
      action="Delete group"
      onClose={props.onClose}
    >
      <p>This deletes its committed offsets for all topics. Messages are not affected.</p>
    </DeleteDialog>
  );
}

function summaryOf({ lag, lagMs, memberCount, state }: GroupDetails): string {
  return [
    ...memberCount === 0 ? ["no members"] : [state, counted(memberCount, "member")],
    `lag ${count(lag)}`,
    ...lagMs ? [`${durationText(lagMs)} behind`] : [],
  ].join(" · ");
}

function Cause({ cause: { kind, position, severity, text } }: { cause: LagCause }): JSX.Element {
  const mayList = useMay()("describe", "cluster");
  const link = kind === "noLeader"
    ? <a href={linkTo(["cluster"])}>Show the cluster's problems</a>
    : kind === "heldOffsets"
    ? mayList && <a href={linkTo(["transactions"])}>Show the transactions</a>
    : position &&
      (kind === "openTransaction"
        ? <TransactionLink {...position} />
        : <a href={linkToMessage(position.topic, position)}>Show the message</a>);
  return <Notice isWarning={severity === "warning"}>{printableText(text)} {link}</Notice>;
}

/** Names the transaction that blocks a partition, if the user may describe it. */
function TransactionLink(
  { partition, topic }: { topic: string; partition: number },
): JSX.Element | null {
  const { value } = usePolled<TransactionList>(apiPath(["transactions"]), SLOW_REFRESH_MS);
  const name = partition === 0 ? topic : `${topic}/${partition}`;
  const found = value?.transactions.find(({ waiting }) =>
    waiting.some((each) => each.partition === name)
  );
  if (found === undefined) return null;
  return (
    <a href={linkTo(["transactions"])}>
      Show transaction {found.transactionalId ?? found.producerId}
    </a>
  );
}

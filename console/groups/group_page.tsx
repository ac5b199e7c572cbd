/**
 * The page of one consumer group.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import {
  apiPath,
  type GroupDetails,
  type GroupMember,
  type GroupOffset,
  HistoryContext,
  usePolled,
} from "../api/mod.ts";
import {
  ago,
  Chart,
  type Column,
  count,
  counted,
  DeleteDialog,
  ItemPage,
  linkTo,
  shortCount,
  Table,
} from "../ui/mod.ts";
import { ResetDialog } from "./reset_dialog.tsx";

const REFRESH_MS = 3000;

/** Shows a group's lag, committed offsets and members. */
export function GroupPage({ name }: { name: string }): JSX.Element {
  const polled = usePolled<GroupDetails>(apiPath(["groups", name]), REFRESH_MS);
  const history = useContext(HistoryContext);
  useEffect(() => history.add(`lag ${name}`, polled.value?.lag ?? null), [polled.value]);
  const [dialog, setDialog] = useState<"reset" | "delete" | null>(null);
  const close = () => {
    setDialog(null);
    polled.refresh();
  };
  return (
    <ItemPage
      name={name}
      polled={polled}
      list="groups"
      summary={({ memberCount, state }) =>
        memberCount === 0 ? "no members" : `${state} · ${counted(memberCount, "member")}`}
      actions={
        <>
          <button type="button" onClick={() => setDialog("delete")}>Delete…</button>
          <button type="button" class="primary" onClick={() => setDialog("reset")}>Reset…</button>
        </>
      }
    >
      {(group) => (
        <div class="scroll group">
          <Chart
            label="Consumer lag (messages)"
            format={shortCount}
            lines={[{
              label: "Lag",
              colour: "--accent",
              samples: history.samplesOf(`lag ${name}`),
            }]}
          />
          <Table columns={offsetColumns(group)} rows={group.offsets} />
          {group.memberCount > 0 && <h2>Members</h2>}
          {group.memberCount > 0 && <Table columns={MEMBER_COLUMNS} rows={group.members} />}
          {dialog === "reset" && <ResetDialog group={group} onClose={close} />}
          {dialog === "delete" && (
            <DeleteDialog
              path={["groups", name]}
              title={`Delete group ${name}?`}
              action="Delete group"
              onClose={close}
            >
              <p>This deletes its committed offsets for all topics. Messages are not affected.</p>
            </DeleteDialog>
          )}
        </div>
      )}
    </ItemPage>
  );
}

function offsetColumns({ members, offsets }: GroupDetails): Column<GroupOffset>[] {
  const lagMax = Math.max(1, ...offsets.map(({ lag }) => lag ?? 0));
  const clients = new Map(members.map(({ clientId, id }) => [id, clientId]));
  const linkOf = ({ committedOffset, partition, topic }: GroupOffset) =>
    linkTo(["topics", topic], { partition, from: committedOffset ?? "oldest" });
  return [
    ["Topic", (row) => <a href={linkOf(row)}>{row.topic}</a>],
    ["Partition", ({ partition }) => partition, "number"],
    ["Committed offset", ({ committedOffset }) => count(committedOffset), "number"],
    ["End offset", ({ endOffset }) => count(endOffset), "number"],
    ["Lag", ({ lag }) => <Lag lag={lag} ratio={(lag ?? 0) / lagMax} />, "number"],
    [
      "Consumer",
      ({ member }) => member === null ? <span class="quiet">none</span> : clients.get(member),
    ],
    ["Last commit", ({ committedTime }) => ago(committedTime), "quiet"],
  ];
}

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  ["Client", ({ clientId }) => clientId],
  ["Host", ({ host }) => host],
  ["Partitions", ({ partitionCount }) => partitionCount, "number"],
  ["Member ID", ({ id }) => id, "mono"],
];

function Lag({ lag, ratio }: { lag: number | null; ratio: number }): JSX.Element {
  return (
    <>
      <span class="lag-bar" aria-hidden="true">
        <i style={{ width: `${100 * ratio}%` }} />
      </span>
      {count(lag)}
    </>
  );
}

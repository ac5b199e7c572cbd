/**
 * The backup's status and restore points.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { apiPath, type Cluster, type RestorePoints, usePolled } from "../api/mod.ts";
import { ago, CopyButton, counted, Field, Input, Loading, Notice, Table } from "../ui/mod.ts";
import { docsLink } from "./docs_page.tsx";

const REFRESH_MS = 60_000;
const SHOWN_MAX = 5;

/** Shows the backup. Restore points load on demand, because the node lists the bucket for them. */
export function Backup({ cluster: { backup, tieredStorage } }: { cluster: Cluster }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  return (
    <section class="backup">
      <h2>Backup</h2>
      {backup === null
        ? (
          <p>
            This cluster has no backup. <a href={docsLink("backup.md")}>Set one up</a>
          </p>
        )
        : (
          <>
            <p>Backup in {backup}</p>
            <ul class="quiet">{tieredStorage.map((line) => <li key={line}>{line}</li>)}</ul>
            <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
              <summary>Restore points</summary>
              {isOpen && <RestorePointList />}
            </details>
          </>
        )}
    </section>
  );
}

function RestorePointList(): JSX.Element {
  const [time, setTime] = useState("");
  const query = { limit: SHOWN_MAX, until: time && new Date(time).toISOString() };
  const path = apiPath(["backup", "restore-points"], query);
  const { error, value } = usePolled<RestorePoints>(path, REFRESH_MS);
  return (
    <div class="restore-points">
      <Field label="At or before (local time)">
        <Input
          type="datetime-local"
          step={1}
          max="9000-12-31T23:59:59"
          value={time}
          onText={setTime}
        />
      </Field>
      {error !== null && <Notice isWarning>{error.message}</Notice>}
      {value === null ? error === null && <Loading what="restore points" /> : (
        <>
          <Table
            rows={value.restorePoints}
            columns={[
              ["Time (UTC)", ({ time }) => time, "mono"],
              ["Written", ({ time }) => ago(time)],
              ["Partitions", ({ isComplete }) => isComplete ? "all" : "some are behind"],
              ["Value of --at", ({ time }) => <CopyButton text={time} />],
            ]}
          />
          <p>
            {counted(value.total, "restore point")}
            {value.oldestTime && `, the oldest from ${ago(value.oldestTime)}`}.{" "}
            <a href={docsLink("restore.md")}>Restore the cluster or a topic</a>
          </p>
        </>
      )}
    </div>
  );
}

/**
 * The progress of the cluster's mirrors.
 *
 * @module
 */

import type { JSX } from "preact";
import { useMemo, useRef } from "preact/hooks";
import { shortenList } from "../../server/common/problem.ts";
import { apiPath, type Mirror, type MirrorList, useMay, usePolled } from "../api/mod.ts";
import { bytesText, count, counted, durationText, linkTo, LongTable, Notice } from "../ui/mod.ts";

const REFRESH_MS = 2000;
/** Number of samples over which the lag's decrease is measured. */
const SAMPLES_MAX = 15;
/** A smaller lag is that of a live copy, in milliseconds. */
const CAUGHT_UP_MS = 2000;
const PROBLEMS_SHOWN_MAX = 5;
const STATUS = "walrus cli mirror status --all";

/** Shows each mirror to a superuser. */
export function Mirrors(): JSX.Element {
  const path = useMay()("alter", "cluster") ? apiPath(["mirrors"]) : null;
  const { error, value } = usePolled<MirrorList>(path, REFRESH_MS);
  return (
    <>
      {value?.mirrors.map((mirror) => (
        <MirrorSection key={mirror.name} mirror={mirror} error={error} />
      ))}
    </>
  );
}

function MirrorSection({ error, mirror }: { error: Error | null; mirror: Mirror }): JSX.Element {
  const { bootstrap, copiedBytesPerSecond, lagRecords, name, problems, promotedTopics, topics } =
    mirror;
  const copied = topics.reduce((sum, { records }) => sum + records, 0);
  const outlook = useOutlook(mirror);
  const rows = topics.toSorted((a, b) =>
    b.stoppedPartitions - a.stoppedPartitions ||
    (b.lagRecords ?? Infinity) - (a.lagRecords ?? Infinity)
  );
  return (
    <section class="mirror">
      <h2>{`Mirror ${name} of ${bootstrap}`}</h2>
      {error !== null && <Notice isWarning>{`This status is outdated: ${error.message}`}</Notice>}
      <p>
        <strong>{outlook}</strong>
        {topics.length > 0 &&
          ` · ${counted(copied, "record")} copied · ${bytesText(copiedBytesPerSecond)}/s`}
        {promotedTopics > 0 && ` · ${counted(promotedTopics, "topic")} promoted`}
      </p>
      {lagRecords !== null && copied + lagRecords > 0 && (
        <progress aria-label="Copied records" value={copied} max={copied + lagRecords} />
      )}
      {problems.slice(0, PROBLEMS_SHOWN_MAX).map(({ advice, kind, text }) => (
        <Notice key={text} isWarning={kind !== "waiting"}>
          {`${shortenList(text, STATUS)}. ${advice}`}
        </Notice>
      ))}
      {problems.length > PROBLEMS_SHOWN_MAX && (
        <p>{`${STATUS} lists all ${count(problems.length)} problems.`}</p>
      )}
      {rows.length > 0 && (
        <LongTable
          rows={rows}
          columns={[
            ["Topic", ({ name }) => <a href={linkTo(["topics", name])}>{name}</a>],
            ["Partitions", ({ partitions }) => count(partitions), "number"],
            ["Stopped", ({ stoppedPartitions }) => count(stoppedPartitions), "number"],
            ["Records", ({ records }) => count(records), "number"],
            ["Lag", ({ lagRecords }) => count(lagRecords), "number"],
            ["Lag time", ({ lagMs }) => durationText(lagMs), "number"],
          ]}
        />
      )}
    </section>
  );
}

/**
 * Returns a mirror's state as text, or the estimated time until it has caught up. The estimate uses
 * the rate at which the lag shrinks, not the copy rate, because the source may keep growing.
 */
function useOutlook(mirror: Mirror): string {
  const samples = useRef<{ atMs: number; lag: number }[]>([]).current;
  return useMemo(() => {
    const { lagMs, lagRecords: lag, state, topics } = mirror;
    const atMs = performance.now();
    if (state !== "running") return state === "paused" ? "Paused" : "Promoted";
    if (topics.some(({ stoppedPartitions }) => stoppedPartitions > 0)) return "Stopped partitions";
    if (lag === null) return "The lag is unknown";
    if (samples.push({ atMs, lag }) > SAMPLES_MAX) samples.shift();
    if (lag === 0 || lagMs < CAUGHT_UP_MS) return "Caught up";
    const first = samples.reduce((highest, each) => each.lag > highest.lag ? each : highest);
    if (first.lag <= lag) return samples.length < SAMPLES_MAX ? "Copying" : "Not catching up";
    return `About ${durationText(lag * (atMs - first.atMs) / (first.lag - lag))} left`;
  }, [mirror]);
}

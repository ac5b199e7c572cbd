/**
 * The jobs on a queue's page: their filters, their table, and the dialogs that act on one.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { gapsOf } from "../../client/calls/job_listing.ts";
import { JOB_STATES } from "../../client/common/queue_types.ts";
import { identityOf } from "../../server/common/message_count.ts";
import { apiPath, type JobPage, type ListedJob, type QueueDetails, usePolled } from "../api/mod.ts";
import { pathOf } from "../dead_letters/mod.ts";
import { linkToMessage } from "../messages/mod.ts";
import {
  ago,
  type Column,
  count,
  Field,
  Input,
  Notice,
  RequestDialog,
  Select,
  Table,
  useShown,
} from "../ui/mod.ts";

const REFRESH_MS = 3000;
/** A filtered listing may scan for a second. */
const FILTERED_REFRESH_MS = 30_000;
/** Maximum length of a key in the table, in characters. */
const KEY_CHARS_MAX = 100;
const PENDING: readonly string[] = ["available", "delayed", "acquired"];
const STATE_NAMES: Readonly<Record<ListedJob["state"], string>> = {
  available: "Available",
  delayed: "Delayed",
  acquired: "In flight",
  finished: "Finished",
  cancelled: "Cancelled",
  deadLettered: "Dead-lettered",
  notPending: "Finished or dead-lettered",
};
const STATE_OPTIONS: readonly (readonly [string, string])[] = [
  ["pending", "Pending"],
  ["all", "All"],
  ...JOB_STATES.map((state) => [state, STATE_NAMES[state]] as const),
];

/** The texts of the form. `state` is `null` until the user chooses one. */
interface Filter {
  readonly key: string;
  readonly partition: string;
  readonly offset: string;
  readonly state: string | null;
}

const NO_FILTER: Filter = { key: "", partition: "", offset: "", state: null };

/** The message and action of the open dialog. */
interface Choice {
  readonly job: ListedJob;
  readonly action: "cancel" | "release" | "reject";
}

/** Shows one page of jobs. It reloads when `changes` does. */
export function Jobs(
  { changes, onChange, queue }: { queue: QueueDetails; changes: number; onChange: () => void },
): JSX.Element {
  const [{ after, filter }, setView] = useState<{ filter: Filter; after?: string }>({
    filter: NO_FILTER,
  });
  const { key, offset, partition } = filter;
  const state = stateOf(filter);
  const isFiltered = key !== "" || offset !== "" || state !== "pending";
  const endOffset = offset && Number(offset) + 1;
  const query = {
    key,
    partition,
    offset,
    endOffset,
    state: state === "pending" ? "" : state,
    after,
  };
  const { error, refresh, value: page } = usePolled<JobPage>(
    apiPath(pathOf(queue, "jobs"), query),
    isFiltered ? FILTERED_REFRESH_MS : REFRESH_MS,
  );
  useEffect(() => {
    if (changes > 0) refresh();
  }, [changes]);
  const [selected, choose] = useState<Choice | null>(null);
  const close = () => {
    choose(null);
    onChange();
  };
  const find = (next: Filter) => {
    setView({ filter: next });
    if (next === filter) refresh();
  };
  const jobs = page?.jobs ?? [];
  const noJobs = after !== undefined
    ? "No further jobs."
    : isFiltered || partition !== ""
    ? "No job matches."
    : "No pending jobs.";
  return (
    <>
      <h2>Jobs</h2>
      <FilterForm onFind={find} />
      {error !== null && <Notice isWarning>{error.message}</Notice>}
      {jobs.length > 0 && (
        <Table kind="jobs" columns={jobColumns(queue.topic, choose)} rows={jobs} />
      )}
      {page?.isEnd && jobs.length === 0 && <p class="quiet">{noJobs}</p>}
      {page && <Coverage page={page} isByKey={key !== "" && partition === ""} />}
      <div class="queue-actions">
        {after !== undefined && (
          <button type="button" onClick={() => setView({ filter })}>Oldest jobs</button>
        )}
        {page?.isEnd === false && (
          <button type="button" onClick={() => setView({ filter, after: page.after })}>
            Newer jobs
          </button>
        )}
      </div>
      {selected !== null && (
        <JobDialog selected={selected} jobs={jobs} queue={queue} onClose={close} />
      )}
    </>
  );
}

/** A user who looks for one job also wants to see that it has finished. */
function stateOf({ key, offset, state }: Filter): string {
  return state ?? (key === "" && offset === "" ? "pending" : "all");
}

function FilterForm({ onFind }: { onFind: (filter: Filter) => void }): JSX.Element {
  const [draft, setDraft] = useState(NO_FILTER);
  const edit = (name: keyof Filter) => (text: string) =>
    setDraft((last) => ({ ...last, [name]: text }));
  const submit = (event: Event) => {
    event.preventDefault();
    onFind(draft);
  };
  return (
    <form class="job-filter" aria-label="Find jobs" onSubmit={submit}>
      <Field label="Key">
        <Input value={draft.key} onText={edit("key")} />
      </Field>
      <Field label="In partition">
        <Input
          type="number"
          min={0}
          required={draft.offset !== ""}
          value={draft.partition}
          onText={edit("partition")}
        />
      </Field>
      <Field label="At offset">
        <Input type="number" min={0} value={draft.offset} onText={edit("offset")} />
      </Field>
      <Field label="State">
        <Select options={STATE_OPTIONS} value={stateOf(draft)} onChange={edit("state")} />
      </Field>
      <button type="submit">Find</button>
    </form>
  );
}

/** Says which messages the page doesn't cover. */
function Coverage({ isByKey, page }: { page: JobPage; isByKey: boolean }): JSX.Element {
  const left = page.unscanned.reduce((sum, each) => sum + each.endOffset - each.firstOffset, 0);
  const gaps = gapsOf(page);
  return (
    <>
      {isByKey && <p class="quiet">Searched the key's partitions: {page.partitions.join(", ")}.</p>}
      {!page.isEnd && left > 0 && (
        <p class="quiet">Newer messages that are not scanned yet: up to {count(left)}.</p>
      )}
      {gaps.length > 0 && <Notice>{gaps.join(" ")}</Notice>}
    </>
  );
}

function contentOf({ key, preview }: ListedJob): JSX.Element {
  const keyText = typeof key === "string" ? key : key && "(binary key)";
  const isLong = keyText !== null && keyText.length > KEY_CHARS_MAX;
  return (
    <>
      {keyText !== null && <b>{keyText.slice(0, KEY_CHARS_MAX)}{isLong && "…"}{" "}</b>}
      {preview ?? <span class="quiet">none</span>}
    </>
  );
}

function jobColumns(topic: string, choose: (choice: Choice) => void): Column<ListedJob>[] {
  const link = (job: ListedJob) => (
    <a href={linkToMessage(topic, job)}>{job.partition}/{job.offset}</a>
  );
  const stateText = ({ dueTime, state, worker }: ListedJob) =>
    dueTime !== null
      ? `due ${ago(dueTime)}`
      : worker
      ? `acquired by ${worker}`
      : STATE_NAMES[state].toLowerCase();
  const actions = (job: ListedJob) =>
    PENDING.includes(job.state) && (
      <>
        {job.state !== "available" && (
          <button
            type="button"
            onClick={() => choose({ job, action: "release" })}
          >
            Release…
          </button>
        )}
        {job.state !== "acquired" && (
          <button
            type="button"
            onClick={() => choose({ job, action: "cancel" })}
          >
            Cancel…
          </button>
        )}
        <button type="button" onClick={() => choose({ job, action: "reject" })}>Reject…</button>
      </>
    );
  return [
    ["Message", link],
    ["Key and value", contentOf],
    ["State", stateText],
    ["Failed attempts", ({ attempts }) => attempts === null ? "" : count(attempts), "number"],
    ["Produced", ({ timestamp }) => ago(timestamp), "quiet"],
    ["Action", actions],
  ];
}

function JobDialog(
  { jobs, onClose, queue, selected }: {
    selected: Choice;
    jobs: readonly ListedJob[];
    queue: QueueDetails;
    onClose: () => void;
  },
): JSX.Element {
  const { action, job: { offset, partition } } = selected;
  const job = useShown(
    jobs.find((each) => each.offset === offset && each.partition === partition) ?? selected.job,
  );
  const path = pathOf(queue, "jobs", `${job.partition}`, `${job.offset}`, action);
  const message = `message ${job.partition}/${job.offset}`;
  const deadLetterTopic = queue.settings.find(({ name }) =>
    name === "errors.deadletterqueue.topic.name"
  )
    ?.value;
  const leaseWarning = job.state === "acquired" && (
    <p>
      The lease is revoked. This counts as a failed delivery attempt{action === "release" &&
        ", unless it is the last one"}.
    </p>
  );
  if (action === "cancel") {
    return (
      <RequestDialog
        title={`Cancel ${message}?`}
        action="Drop job"
        isDangerous
        path={path}
        version={identityOf(job.version)}
        onClose={onClose}
      >
        <p class="job-content">{contentOf(job)}</p>
        <p>The queue doesn't deliver the message from now on, and writes no dead letter.</p>
      </RequestDialog>
    );
  }
  return action === "release"
    ? (
      <RequestDialog
        title={`Release ${message}?`}
        action="Release message"
        path={path}
        version={job.version}
        onClose={onClose}
      >
        <p class="job-content">{contentOf(job)}</p>
        <p>The message becomes available for delivery immediately.</p>
        {leaseWarning}
      </RequestDialog>
    )
    : (
      <RequestDialog
        title={`Reject ${message}?`}
        action="Reject message"
        isDangerous={!deadLetterTopic}
        path={path}
        version={job.version}
        onClose={onClose}
      >
        <p class="job-content">{contentOf(job)}</p>
        <p>
          {deadLetterTopic
            ? `The message is dead-lettered to ${deadLetterTopic}. You can redrive it later.`
            : "This queue has no dead-letter topic, so the message will never be delivered again."}
        </p>
        {leaseWarning}
      </RequestDialog>
    );
}

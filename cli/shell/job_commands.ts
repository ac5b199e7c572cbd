/**
 * The subcommands of `queues` for single jobs: `jobs`, `cancel` and `run`, and those that act as a
 * worker.
 *
 * @module
 */

import { JOB_STATES, type JobState } from "../../client/common/queue_types.ts";
import { INTERNALS } from "../../client/internals.ts";
import { type Command, Option } from "commander";
import {
  decideByKey,
  decideJobs,
  gapsOf,
  type JobOutcome,
  jobPages,
  type ListedJobJson,
} from "../../client/calls/job_listing.ts";
import { decodeJsonBytes } from "../../client/common/json_bytes.ts";
import { REQUEST_JOBS_MAX } from "../../client/queues/queue_requests.ts";
import type { JobResults, Jobs } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { durationOption, EXIT, FailureError, integerBetween, UsageError } from "../common/mod.ts";
import { isoTimeText } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";
import { type JsonFlag, printOk, printTable, shellCommand, type ShellDeps } from "./parts.ts";
import { printable } from "./show.ts";
import { apiPath, type Query } from "../../client/common/api_path.ts";

/** Maximum of `jobs --count`. The table is held in memory. */
const LISTED_JOBS_MAX = 100_000;
/** Maximum number of jobs per request of `jobs`. */
const PAGE_JOBS_MAX = 1000;
/** The outcomes of a job that needed no decision. */
const NOT_PENDING: readonly string[] = [
  "cancelled",
  "deadLettered",
  "finished",
  "deleted",
  "noSuchJob",
  "notPending",
];

/** Flags of `jobs`. */
interface ListFlags extends JsonFlag {
  key?: string;
  search?: string;
  state?: (JobState | "all")[];
  count: number;
}

/** The arguments of a command that selects jobs. */
type JobArguments<Flags> = [
  topic: string,
  queue: string,
  partition: number | undefined,
  offset: number | undefined,
  flags: Flags,
];

/** Flags of `acquire`. Durations are in milliseconds. */
interface AcquireFlags extends JsonFlag {
  count: number;
  within: number;
  lease?: number;
}

/** Returns the URL path of a queue, or of a route below it. */
export function queuePath(
  [topic, queue, ...below]: readonly [topic: string, queue: string, ...(string | number)[]],
  query: Query = {},
): `/${string}` {
  return apiPath(["topics", topic, "queues", queue, ...below], query);
}

/** Creates the commands, in the order in which the help lists them. */
export function jobCommands(deps: ShellDeps): Command[] {
  return [
    listCommand(deps),
    decisionCommand(deps, { name: "cancel", summary: "Drop jobs that no worker holds." }),
    decisionCommand(deps, { name: "run", summary: "End the delay of jobs." }),
    acquireCommand(deps),
    acknowledgeCommand(deps, { name: "accept", summary: "Acknowledge a completed job." }),
    acknowledgeCommand(deps, { name: "release", summary: "Release a job for another attempt." }),
    acknowledgeCommand(deps, { name: "reject", summary: "Reject and dead-letter a job." })
      .option("--reason <text>", "reason to store in the dead letter"),
  ];
}

/** Creates a command that selects jobs by a position or a key. */
function selectingCommand(
  deps: ShellDeps,
  help: Parameters<typeof shellCommand>[1],
): ReturnType<typeof shellCommand> {
  const index = integerBetween(0, Number.MAX_SAFE_INTEGER - 1);
  return shellCommand(deps, help).argument("<topic>").argument("<queue>")
    .argument("[partition]", "partition of the job's message", index)
    .argument("[offset]", "offset of the job's message", index)
    .option("--key <key>", "the jobs whose key is exactly this text");
}

function listCommand(deps: ShellDeps): Command {
  const stateOption = new Option("--state <state...>", "only the jobs in these states");
  return selectingCommand(deps, {
    name: "jobs",
    summary: "List jobs with their states, oldest first.",
    note: "Lists the pending jobs by default, but all states for a key or an offset.\n" +
      "Exits with 1 if an open transaction or damage may hide a job.",
    examples: [
      "queues jobs mails senders --state delayed",
      "queues jobs mails senders --key order-17",
    ],
  }).option("--search <text>", "the jobs whose key, value or headers contain this text")
    .addOption(stateOption.choices([...JOB_STATES, "all"]))
    .option("-n, --count <n>", "list up to n jobs", integerBetween(1, LISTED_JOBS_MAX), 50)
    .option("--json", "print JSON with more details")
    .clientAction(
      async (client, ...[topic, queue, partition, offset, flags]: JobArguments<ListFlags>) => {
        const { count, json, key, search } = flags;
        const state = flags.state ?? ((key ?? offset) === undefined ? [] : ["all" as const]);
        // One more job than the count shows whether the list is complete.
        const limit = Math.min(count + 1, PAGE_JOBS_MAX);
        const query = { topic, queue, partition, offset, key, search, state, limit };
        const jobs: ListedJobJson[] = [];
        const gaps: string[] = [];
        let queueExists = true;
        for await (
          const page of jobPages(client.http.bind(client), {
            ...query,
            clock: client[INTERNALS].senderDeps.clock,
          })
        ) {
          jobs.push(...page.jobs);
          gaps.push(...gapsOf(page));
          queueExists = page.queueExists;
          if (jobs.length > count) break;
        }
        const hasMore = jobs.splice(count).length > 0;
        printTable(deps, { jobs, hasMore, queueExists }, { json, table: statesTable });
        if (!queueExists) deps.warn("The queue doesn't exist yet. It would start with these jobs.");
        if (hasMore) deps.warn("More jobs match. To list them, raise --count.");
        requireNoGaps(gaps);
      },
    );
}

function statesTable({ jobs }: { jobs: readonly ListedJobJson[] }, columns?: number): string[] {
  const textOf = (json: ListedJobJson["key"]) =>
    printable(decodeJsonBytes(json) ?? new Uint8Array(0));
  const rows = jobs.map(({ attempts, dueTime, key, offset, partition, state, value, worker }) => [
    ...[partition, offset, state, attempts ?? "-"].map(String),
    isoTimeText(dueTime),
    worker ?? "",
    textOf(key),
    textOf(value),
  ]);
  const header = ["partition", "offset", "state", "attempts", "due", "worker", "key", "value"];
  return alignedTable(header, rows, {
    columns,
    right: ["partition", "offset", "attempts"],
    keyCount: 2,
  });
}

/** @throws {FailureError} */
function requireNoGaps(gaps: readonly string[]): void {
  if (gaps.length > 0) throw new FailureError(`Jobs may have been missed. ${gaps.join(" ")}`);
}

function decisionCommand(
  deps: ShellDeps,
  { name: action, summary }: { name: "cancel" | "run"; summary: string },
): Command {
  return selectingCommand(deps, {
    name: action,
    summary,
    note: "Give a partition and an offset, or --key. Prints the outcome of each job.\n" +
      "Exits with 1 if no job was pending, or if a pending job may have been left out.\n" +
      "Other queues and groups of the topic are not affected.",
    examples: [
      `queues ${action} mails senders --key order-17`,
      `queues ${action} mails senders 0 1200`,
    ],
  }).clientAction(
    async (
      client,
      ...[topic, queue, partition, offset, { key }]: JobArguments<{ key?: string }>
    ) => {
      if ((key === undefined) === (offset === undefined)) {
        throw new UsageError("Give either a partition and an offset, or --key.");
      }
      const http = client.http.bind(client);
      const decision = { topic, queue, action };
      const { gaps, outcomes } = key === undefined
        ? {
          gaps: [],
          outcomes: await decideJobs(http, {
            ...decision,
            jobs: [{ partition: partition!, offset: offset! }],
          }),
        }
        : await decideByKey(http, {
          ...decision,
          clock: client[INTERNALS].senderDeps.clock,
          key,
          partition,
        });
      const problem = problemWith(outcomes, action);
      const ok = problem === null && gaps.length === 0;
      if (outcomes.length > 0) printTable(deps, { ok, outcomes }, { table: outcomesTable });
      requireNoGaps(gaps);
      if (outcomes.some(({ code }) => code === "outcomeUnknown")) return EXIT.unknown;
      if (problem !== null) throw new FailureError(problem);
      return EXIT.ok;
    },
  );
}

/** Returns why the command has failed, or `null`. A job that is running needs no `run`. */
function problemWith(outcomes: readonly JobOutcome[], action: "cancel" | "run"): string | null {
  if (outcomes.length === 0) return "No job has this key.";
  const pending = outcomes.filter(({ code }) => !NOT_PENDING.includes(code));
  const failed = pending.find(({ code }) =>
    code !== "done" && !(code === "running" && action === "run")
  );
  if (failed === undefined && pending.length > 0) return null;
  const { detail, offset, partition } = failed ?? outcomes.at(-1)!;
  return `Can't ${action} job ${partition}/${offset}: ${printableText(detail)}`;
}

function outcomesTable(
  { outcomes }: { outcomes: readonly JobOutcome[] },
  columns?: number,
): string[] {
  const right = ["partition", "offset"];
  const rows = outcomes.map(({ code, detail, mayHaveRun, offset, partition }) => [
    ...[partition, offset, code].map(String),
    mayHaveRun === undefined ? "-" : mayHaveRun ? "yes" : "no",
    detail,
  ]);
  return alignedTable([...right, "outcome", "may have run", "reason"], rows, {
    columns,
    right,
    keyCount: 2,
  });
}

function acquireCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "acquire",
    summary: "Acquire jobs with a lease.",
    note: "This counts as a delivery attempt. Pass each receipt to accept, release or\n" +
      "reject before the lease expires. Like any worker, acquire may create the queue.\n" +
      "Exits with 3 if no job is available.",
    examples: ["queues acquire mails senders", "queues acquire mails senders --lease 5m --json"],
  }).argument("<topic>").argument("<queue>")
    .option("-n, --count <n>", "acquire up to n jobs", integerBetween(1, REQUEST_JOBS_MAX), 1)
    .addOption(
      durationOption("--lease", {
        description: "lease duration (default: the queue's setting)",
        min: "1ms",
        max: "12h",
      }),
    )
    .addOption(
      durationOption("--within", {
        description: "wait up to this long for a job",
        initial: "1s",
        min: "0s",
        max: "50s",
      }),
    )
    .option("--json", "print JSON with more details")
    .clientAction(async (client, topic: string, queue: string, flags: AcquireFlags) => {
      const { count, json, lease, within } = flags;
      const query = { limit: count, waitMs: within, leaseMs: lease };
      const path = queuePath([topic, queue, "acquire"], query);
      const acquired = await client.http<Jobs>(`POST ${path}`);
      printTable(deps, acquired, { json, table: jobsTable });
      return acquired.jobs.length === 0 ? EXIT.empty : EXIT.ok;
    });
}

function jobsTable({ jobs }: Jobs, columns?: number): string[] {
  const right = ["partition", "offset", "attempt"];
  const rows = jobs.map(({ attempt, offset, partition, receipt, value }) => [
    receipt,
    ...[partition, offset, attempt].map(String),
    printable(decodeJsonBytes(value) ?? new Uint8Array(0)),
  ]);
  return alignedTable(["receipt", ...right, "value"], rows, { columns, right });
}

function acknowledgeCommand(
  deps: ShellDeps,
  { name, summary }: { name: string; summary: string },
): Command {
  return shellCommand(deps, {
    name,
    summary,
    examples: ["queues acquire mails senders", `queues ${name} mails senders <receipt>`],
  }).argument("<topic>").argument("<queue>").argument("<receipt>", "as printed by acquire")
    .clientAction(
      async (client, topic: string, queue: string, receipt: string, flags: { reason?: string }) => {
        const body = { receipts: [receipt], reason: flags.reason };
        const { results } = await client.http<JobResults>(
          `POST ${queuePath([topic, queue, name])}`,
          body,
        );
        const { code, detail } = results[0]!;
        if (code !== "done") throw new FailureError(`Can't ${name} the job: ${detail ?? code}`);
        printOk(deps.output);
      },
    );
}

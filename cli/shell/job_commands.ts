/**
 * The subcommands of `queues` for single jobs: `cancel` and `run`, and those that act as a worker.
 *
 * @module
 */

import type { Command } from "commander";
import { decodeJsonBytes } from "../../client/common/json_bytes.ts";
import { REQUEST_JOBS_MAX } from "../../client/queues/queue_requests.ts";
import type { JobResults, Jobs } from "../../server/protocols/http/api.ts";
import { durationOption, EXIT, FailureError, integerBetween } from "../common/mod.ts";
import { alignedTable } from "./table.ts";
import { type JsonFlag, printOk, printTable, shellCommand, type ShellDeps } from "./parts.ts";
import { printable } from "./show.ts";
import { apiPath, type Query } from "../../client/common/api_path.ts";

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
    decisionCommand(deps, { name: "cancel", summary: "Drop a job that no worker holds." }),
    decisionCommand(deps, { name: "run", summary: "End the delay of a job." }),
    acquireCommand(deps),
    acknowledgeCommand(deps, { name: "accept", summary: "Acknowledge a completed job." }),
    acknowledgeCommand(deps, { name: "release", summary: "Release a job for another attempt." }),
    acknowledgeCommand(deps, { name: "reject", summary: "Reject and dead-letter a job." })
      .option("--reason <text>", "reason to store in the dead letter"),
  ];
}

function decisionCommand(
  deps: ShellDeps,
  { name, summary }: { name: string; summary: string },
): Command {
  const index = integerBetween(0, Number.MAX_SAFE_INTEGER);
  return shellCommand(deps, {
    name,
    summary,
    note: "Other queues and groups of the topic are not affected.",
    examples: ["put mails hello --json", `queues ${name} mails senders 0 1200`],
  }).argument("<topic>").argument("<queue>")
    .argument("<partition>", "partition of the job's message", index)
    .argument("<offset>", "offset of the job's message", index)
    .clientAction(
      async (client, topic: string, queue: string, partition: number, offset: number) => {
        await client.http(`POST ${queuePath([topic, queue, "jobs", partition, offset, name])}`);
        printOk(deps.output);
      },
    );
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

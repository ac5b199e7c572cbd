/**
 * The ordinary day: all tested Kafka clients run with their default settings, while an operator
 * does planned work.
 *
 * `deno run -A tests/soak/day/main.ts [--minutes N] [--kafka] [--keep] [CLIENT…]`
 *
 * `--judge DIRECTORY` judges the timeline of an earlier run again.
 *
 * @module
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { print } from "../../../world/real/mod.ts";
import { type Client, CLIENTS } from "./clients.ts";
import { Findings } from "./findings.ts";
import { runOnKafka } from "./kafka_day.ts";
import { reportOn } from "./report.ts";
import { cleanUp, installClients, interruption, supervise } from "./run.ts";
import { runOnWalrus } from "./walrus_day.ts";

/** The build, the setup, late phases and the final checks take about five more minutes. */
const MINUTES_DEFAULT = "10";

async function main(): Promise<number> {
  const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: {
      minutes: { type: "string", default: MINUTES_DEFAULT },
      kafka: { type: "boolean" },
      judge: { type: "string" },
      keep: { type: "boolean" },
    },
  });
  if (values.judge) return printReport(values.judge);
  const clients = positionals.length > 0 ? positionals as Client[] : CLIENTS;
  const durationMs = Number(values.minutes) * 60_000;
  assert.ok(durationMs > 0, "--minutes must be a positive number");
  assert.ok(
    clients.every((name) => CLIENTS.includes(name)),
    `The clients are ${CLIENTS.join(", ")}`,
  );
  await installClients();
  const findings = new Findings();
  findings.progress(`logs: ${findings.folder}`);
  const run = values.kafka ? runOnKafka : runOnWalrus;
  await supervise(
    { findings, interrupted: interruption() },
    (stack) => run({ clients, durationMs, findings, stack }),
  );
  const code = printReport(findings.folder);
  await cleanUp(findings, { isKept: code !== 0 || !!values.keep || !!values.kafka });
  return code;
}

/** Returns the exit code. */
function printReport(folder: string): number {
  const { failures, text } = reportOn(folder);
  print(text);
  return failures.length === 0 ? 0 : 1;
}

if (import.meta.main) Deno.exit(await main());

/**
 * The ordinary day: all tested Kafka clients run with their default settings, while an operator does planned work.
 *
 * `deno task compile && deno run -A tests/soak/day/main.ts [--minutes N] [--kafka] [--keep] [CLIENT…]`
 *
 * @module
 */

import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { parseArgs } from "node:util";
import { runProgram } from "../../../bench/peers/wire/tools.ts";
import { print } from "../../../world/real/mod.ts";
import { type Client, CLIENTS } from "./clients.ts";
import { Findings } from "./findings.ts";
import { runOnKafka } from "./kafka_day.ts";
import { runOnWalrus } from "./walrus_day.ts";

/** The setup and the final checks take about two more minutes. */
const MINUTES_DEFAULT = "10";

/** Rejects on a signal or an unhandled rejection, so that the run still ends its processes and reports. */
function interruption(): Promise<never> {
  return new Promise((_, reject) => {
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      Deno.addSignalListener(signal, () => reject(new Error(`Interrupted by ${signal}`)));
    }
    addEventListener("unhandledrejection", (event) => {
      event.preventDefault();
      reject(event.reason);
    });
  });
}

async function main(): Promise<number> {
  const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: {
      minutes: { type: "string", default: MINUTES_DEFAULT },
      kafka: { type: "boolean" },
      keep: { type: "boolean" },
    },
  });
  const clients = positionals.length > 0 ? positionals as Client[] : CLIENTS;
  const durationMs = Number(values.minutes) * 60_000;
  assert.ok(durationMs > 0, "--minutes must be a positive number");
  assert.ok(
    clients.every((name) => CLIENTS.includes(name)),
    `The clients are ${CLIENTS.join(", ")}`,
  );
  await runProgram("bash", [`${import.meta.dirname}/install.sh`]);
  const findings = new Findings();
  findings.progress(`logs: ${findings.folder}`);
  findings.beginPhase("setup");
  await findings.attempt("day", async () => {
    await using stack = new AsyncDisposableStack();
    const run = values.kafka ? runOnKafka : runOnWalrus;
    await Promise.race([interruption(), run({ clients, durationMs, findings, stack })]);
  });
  const { isPassed, text } = findings.report();
  print(text);
  findings.log("report", text);
  if (isPassed && !values.keep) await rm(findings.folder, { recursive: true, maxRetries: 5 });
  else print(`The logs and the data are in ${findings.folder}`);
  return isPassed ? 0 : 1;
}

if (import.meta.main) Deno.exit(await main());

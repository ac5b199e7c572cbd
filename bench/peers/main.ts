/**
 * `deno task benchmarks compare`: measures this version alternately with other servers and another
 * version, and prints values, ratios and goals. README.md describes the method, and `--help` lists
 * the rows.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { print } from "../../world/real/mod.ts";
import { describeBuild, publish, workloadsOf, workloadsTable } from "../published.ts";
import { RequirementError } from "../requirements.ts";
import { summary } from "./comparison.ts";
import { goalsReport, rowReport } from "./report.ts";
import type { Row, Timing } from "./row.ts";
import { get, latency, load, put } from "./rows/appends.ts";
import { everyday, replay, SHAPE, VALUES, withLightClient } from "./rows/everyday.ts";
import { consumer, producer } from "./rows/kafka.ts";
import { sharesBy } from "./rows/queues.ts";
import { smallTransactions, transactions } from "./rows/transactions.ts";
import { DISK_RATE, measureRow, type Results } from "./turns.ts";
import { walrusWithoutReactor } from "./wire/no_reactor.ts";
import { type Deployment, kafka, type ServerKind, walrus } from "./wire/servers.ts";
import { findSource } from "./wire/tools.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    only: { type: "string", default: "main" },
    other: { type: "string" },
    servers: { type: "string" },
    nodes: { type: "string" },
    rounds: { type: "string" },
    seconds: { type: "string" },
    "warm-up": { type: "string" },
    dir: { type: "string", default: ".cache/bench" },
    record: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.record && values.nodes !== undefined) {
  throw new Error("--record publishes the rows as they are defined: remove --nodes.");
}

const RATE = `${VALUES.rate} ÷ kafka`;
const CPU = `${VALUES.cpu} ÷ kafka`;
const KAFKAS = ["kafka", "kafka-sync"];
const DEFAULT_TIMING: Timing = { rounds: 5, seconds: 1.5, warmUpSeconds: 9 };

/** Returns a row that compares these values with those of a node without the reactor. */
function reactorGain(row: Row, compared: readonly string[]): Row {
  const timing = { rounds: 5, seconds: 1.2, warmUpSeconds: 5 };
  return { ...row, peers: ["no-reactor"], compared, goals: {}, timing };
}

/** The rows, by group. `--only` accepts both row names and group names. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, Row>>>> = {
  main: {
    everyday: everyday("12:full:2:1", {
      peers: KAFKAS,
      timing: { rounds: 3, seconds: 10, warmUpSeconds: 15 },
      goals: {
        [RATE]: ["≥", 0.85],
        [CPU]: ["≤", 0.8],
        [VALUES.written]: ["≤", 1.15],
        [VALUES.collections]: ["≤", 0],
      },
    }),
    "fixed-rate": everyday("100:5000:4:4", {
      peers: KAFKAS,
      isPinned: true,
      timing: { rounds: 12, seconds: 20, warmUpSeconds: 20 },
      goals: { [`${VALUES.overallP99} ÷ kafka`]: ["≤", 1.5] },
    }),
    replay: replay(12, {
      peers: KAFKAS,
      timing: { rounds: 3, seconds: 10, warmUpSeconds: 10 },
      goals: { [RATE]: ["≥", 0.8] },
    }),
    "three-nodes": everyday("12:full:2:1", {
      peers: KAFKAS,
      nodes: 3,
      // Three copies use up a turn's disk space early, and a recorded turn must last ten seconds.
      timing: { rounds: 3, seconds: 15, warmUpSeconds: 15 },
    }),
    "light-client": withLightClient(everyday("12:full:2:1", {
      peers: KAFKAS,
      timing: { rounds: 4, seconds: 20, warmUpSeconds: 15 },
    })),
    cloud: everyday("1:full:1:1", {
      peers: KAFKAS,
      disk: "cloud",
      timing: { rounds: 3, seconds: 10, warmUpSeconds: 15 },
    }),
  },
  paths: { load, consumer, put, get, transactions, shares: sharesBy(500) },
  more: {
    tls: everyday("12:full:2:1", {
      hasTls: true,
      goals: { [RATE]: ["≥", 0.85], [CPU]: ["≤", 0.9] },
    }),
    "everyday-100": everyday("100:full:2:2", { goals: { [RATE]: ["≥", 1], [CPU]: ["≤", 0.8] } }),
    "three-nodes-100": everyday("100:full:2:2", { nodes: 3 }),
    openmessaging: everyday("100:full:4:4", {
      nodes: 3,
      isTuned: true,
      goals: { [RATE]: ["≥", 1], [CPU]: ["≤", 0.8] },
    }),
    producer,
    latency,
    "small-transactions": smallTransactions,
    "shares-10": sharesBy(10),
  },
  reactor: {
    "reactor-put": reactorGain(put, ["256 × 1: messages/s", "256 × 1: µs per message"]),
    "reactor-latency": reactorGain(latency, ["5,000/s: p50 ms", "20,000/s: p50 ms"]),
    "reactor-batches": reactorGain(load, ["messages/s", "µs per message"]),
  },
};
const ROWS: Readonly<Record<string, Row>> = Object.assign({}, ...Object.values(GROUPS));

const source = values.other === undefined ? undefined : await findSource(values.other);

/** Returns the servers, keyed by their name in `--servers`. */
function peersWith(deployment: Deployment): Record<string, ServerKind> {
  return {
    ...source !== undefined && { other: walrus({ ...deployment, source }) },
    walrus: walrus(deployment),
    "no-io-uring": walrus({ ...deployment, environment: { WALRUS_DISABLE_IO_URING: "1" } }),
    "no-reactor": walrusWithoutReactor(deployment),
    "walrus-3": walrus({ ...deployment, nodes: 3 }),
    kafka: kafka(deployment),
    "kafka-sync": kafka({ ...deployment, settings: ["log.flush.interval.messages=1"] }),
  };
}

function choose<T>(all: Readonly<Record<string, T>>, names: readonly string[]): Map<string, T> {
  return new Map(names.map((name) => {
    if (name in all) return [name, all[name]!];
    throw new Error(`Unknown name "${name}": expected one of ${Object.keys(all).join(", ")}.`);
  }));
}

function numberOf(flag: "nodes" | "rounds" | "seconds" | "warm-up"): number {
  const value = Number(values[flag]);
  const isWarmUp = flag === "warm-up";
  if (value > 0 || (isWarmUp && value === 0)) return value;
  throw new Error(`Invalid value "${values[flag]}" for --${flag}: expected a positive number.`);
}

function timingOf({ timing = DEFAULT_TIMING }: Row): Timing {
  return {
    rounds: values.rounds === undefined ? timing.rounds : numberOf("rounds"),
    seconds: values.seconds === undefined ? timing.seconds : numberOf("seconds"),
    warmUpSeconds: values["warm-up"] === undefined ? timing.warmUpSeconds : numberOf("warm-up"),
  };
}

function printHelp(): void {
  print(`deno task benchmarks compare [FLAG…]

  --only A,B…       rows, groups of rows, or shapes to run (default: main). A shape is
                    PARTITIONS:RATE:PRODUCERS:CONSUMERS, such as 24:full:3:2 or 12:5000:2:1
  --record          write the main rows' results to the README, its chart and the performance page
  --other VERSION   also measure this commit or source directory
  --servers A,B…    override the row's servers: other, ${Object.keys(peersWith({})).join(", ")}
  --nodes N         override the row's number of nodes
  --rounds N        number of rounds (default: 5)
  --seconds S       duration of each load (default: 1.5)
  --warm-up S       warm-up time of a node (default: 9); tripled for Kafka, doubled for clusters
  --dir D           directory for the servers' data (default: .cache/bench)

The main and reactor rows have their own defaults for --rounds, --seconds and --warm-up.`);
  for (const [group, rows] of Object.entries(GROUPS)) {
    print(`\n${group}:`);
    for (const [name, { title }] of Object.entries(rows)) print(`  ${name.padEnd(19)}${title}`);
  }
}

async function compareAll(): Promise<void> {
  const wanted = values.only.split(",").flatMap((name) =>
    name in GROUPS ? Object.keys(GROUPS[name]!) : name
  );
  const day = new Date().toISOString().slice(0, 10);
  const cores = navigator.hardwareConcurrency;
  print(`deno task benchmarks compare ${Deno.args.join(" ")}: ${day}, ${cores} cores.`);
  print("Values are medians over the rounds (minimum–maximum). Ratios are computed per round.");
  const all: [string, Row, Results][] = [];
  const shapes = wanted.filter((name) => SHAPE.test(name)).map((name) => [name, everyday(name)]);
  const build = values.record ? await describeBuild() : "";
  for (const [name, row] of choose<Row>({ ...ROWS, ...Object.fromEntries(shapes) }, wanted)) {
    // This version runs in the middle, adjacent to both the other version and the peers.
    const usual = [...source === undefined ? [] : ["other"], "walrus", ...row.peers ?? []];
    const nodes = values.nodes === undefined ? row.nodes ?? 1 : numberOf("nodes");
    const peers = choose(
      peersWith({ nodes, hasTls: row.hasTls ?? false }),
      values.servers?.split(",") ?? usual,
    );
    const plan = { dir: values.dir, ...timingOf(row) };
    print(`\n## ${name}: ${row.title}\n`);
    try {
      const results = await measureRow(row, peers, plan);
      print(rowReport(row, results));
      all.push([name, row, results]);
    } catch (error) {
      print(`FAILED: ${error instanceof RequirementError ? error.message : Deno.inspect(error)}`);
      Deno.exitCode = 1;
    }
  }
  if (all.length > 1 && all.some(([, { goals = {} }]) => Object.keys(goals).length > 0)) {
    print(`\n## Goals, after ${Math.round(performance.now() / 1000)} s\n\n${goalsReport(all)}`);
  }
  const diskRates = all.flatMap(([, , { noise }]) => noise.get(DISK_RATE) ?? []);
  const workloads = workloadsOf(
    new Map(all.map(([name, , results]) => [name, results])),
    `${build}, a disk that writes ${summary(diskRates)} MB/s`,
  );
  if (workloads.length > 0) print(`\n## Summary\n\n${workloadsTable(workloads)}`);
  if (!values.record) return;
  if (workloads.length === 0) {
    throw new Error("Nothing to record: no main row ran on walrus, kafka and kafka-sync.");
  }
  publish(workloads);
}

if (values.help) printHelp();
else await compareAll();

/**
 * `deno task benchmarks compare`: measures this version in turns with other servers and another version, and prints values,
 * ratios and goals. README.md says how, and `--help` lists the rows.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { print } from "../../world/real/mod.ts";
import { goalsReport, rowReport } from "./report.ts";
import type { Row } from "./row.ts";
import { append, latency, partitionsOn, put } from "./rows/appends.ts";
import { commits } from "./rows/commits.ts";
import { compaction } from "./rows/compaction.ts";
import { consumer, load, producer } from "./rows/kafka.ts";
import { backlog, queuePartitions, sharesBy, workerLoop, workers } from "./rows/queues.ts";
import { rollovers, smallTransactions, transactions } from "./rows/transactions.ts";
import { measureRow, type Peer, type Results } from "./turns.ts";
import { KafkaDialect } from "./wire/kafka_dialect.ts";
import { NatsDialect } from "./wire/nats_dialect.ts";
import { RedisDialect } from "./wire/redis_dialect.ts";
import { ECHO, kafka, nats, redis, walrus } from "./wire/servers.ts";
import { findSource } from "./wire/tools.ts";
import { EchoDialect, TOPIC, WalrusDialect } from "./wire/walrus_dialect.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    only: { type: "string", default: "main" },
    other: { type: "string" },
    servers: { type: "string" },
    nodes: { type: "string" },
    partitions: { type: "string", default: "10000" },
    rounds: { type: "string", default: "6" },
    seconds: { type: "string", default: "1.2" },
    "warm-up": { type: "string", default: "8" },
    dir: { type: "string", default: ".cache/bench" },
    help: { type: "boolean", default: false },
  },
});
const partitions = numberOf("partitions");

/** The rows, in groups. `--only` takes the names of both. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, Row>>>> = {
  main: {
    producer,
    consumer,
    load,
    partitions: partitionsOn({ nodes: 1, partitions }),
    "partitions-3": partitionsOn({ nodes: 3, partitions }),
    latency,
  },
  features: { transactions, compaction, shares: sharesBy(500) },
  more: {
    put,
    append,
    commits,
    "small-transactions": smallTransactions,
    rollovers,
    "shares-100": sharesBy(100),
    "shares-10": sharesBy(10),
    workers,
    backlog,
    "worker-loop": workerLoop,
    "queue-partitions": queuePartitions(partitions),
  },
};
const ROWS: Readonly<Record<string, Row>> = Object.assign({}, ...Object.values(GROUPS));

const source = values.other === undefined ? undefined : await findSource(values.other);

/** The servers, by the names that `--servers` takes. */
function peersWith(nodes: number): Record<string, Peer> {
  const [text, produce] = [new WalrusDialect(TOPIC), new KafkaDialect(TOPIC)];
  return {
    ...source !== undefined && { other: { kind: walrus({ nodes, source }), dialect: text } },
    walrus: { kind: walrus({ nodes }), dialect: text },
    "walrus-kafka": { kind: walrus({ nodes }), dialect: produce },
    "walrus-3": { kind: walrus({ nodes: 3 }), dialect: text },
    kafka: { kind: kafka(), dialect: produce },
    "kafka-sync": { kind: kafka("log.flush.interval.messages=1"), dialect: produce },
    redis: { kind: redis("always"), dialect: new RedisDialect() },
    "redis-everysec": { kind: redis("everysec"), dialect: new RedisDialect() },
    nats: { kind: nats("always"), dialect: new NatsDialect() },
    "nats-default": { kind: nats("default"), dialect: new NatsDialect() },
    echo: { kind: ECHO, dialect: new EchoDialect(TOPIC) },
  };
}

function choose<T>(all: Readonly<Record<string, T>>, names: readonly string[]): Map<string, T> {
  return new Map(names.map((name) => {
    if (name in all) return [name, all[name]!];
    throw new Error(`There is no "${name}". There are: ${Object.keys(all).join(", ")}.`);
  }));
}

function numberOf(flag: "nodes" | "partitions" | "rounds" | "seconds" | "warm-up"): number {
  const value = Number(values[flag]), isWarmUp = flag === "warm-up";
  if (value > 0 || (isWarmUp && value === 0)) return value;
  throw new Error(`--${flag} needs a positive number, not "${values[flag]}".`);
}

function printHelp(): void {
  print(`deno task benchmarks compare [FLAG…]

  --only A,B…       rows or groups of them (main)
  --other VERSION   measures this commit or folder, too
  --servers A,B…    instead of the row's: other, ${Object.keys(peersWith(1)).join(", ")}
  --nodes N         of each version, instead of the row's
  --partitions N    of the rows with many (10000)
  --rounds N        (6)
  --seconds S       of each load (1.2)
  --warm-up S       of each server that compiles its code while it runs (8)
  --dir D           for the servers' data (.cache/bench)`);
  for (const [group, rows] of Object.entries(GROUPS)) {
    print(`\n${group}:`);
    for (const [name, { title }] of Object.entries(rows)) print(`  ${name.padEnd(19)}${title}`);
  }
}

async function compareAll(): Promise<void> {
  const wanted = values.only.split(",").flatMap((name) =>
    name in GROUPS ? Object.keys(GROUPS[name]!) : name
  );
  const plan = {
    dir: values.dir,
    rounds: numberOf("rounds"),
    seconds: numberOf("seconds"),
    warmUpSeconds: numberOf("warm-up"),
  };
  const day = new Date().toISOString().slice(0, 10), cores = navigator.hardwareConcurrency;
  print(`deno task benchmarks compare ${Deno.args.join(" ")}: ${day}, ${cores} cores.`);
  print("Medians of the rounds, with the lowest and highest. Ratios are taken in each round.");
  const all: [string, Row, Results][] = [];
  for (const [name, row] of choose(ROWS, wanted)) {
    // This version is in the middle, and so the neighbour of both.
    const usual = [...source === undefined ? [] : ["other"], "walrus", ...row.peers ?? []];
    const nodes = values.nodes === undefined ? row.nodes ?? 1 : numberOf("nodes");
    const peers = choose(peersWith(nodes), values.servers?.split(",") ?? usual);
    print(`\n## ${name}: ${row.title}\n`);
    try {
      const results = await measureRow(row, peers, plan);
      print(rowReport(row, results));
      all.push([name, row, results]);
    } catch (error) {
      print(`FAILED: ${Deno.inspect(error)}`);
      Deno.exitCode = 1;
    }
  }
  if (all.length > 1) {
    print(`\n## Goals, after ${Math.round(performance.now() / 1000)} s\n\n${goalsReport(all)}`);
  }
}

if (values.help) printHelp();
else await compareAll();

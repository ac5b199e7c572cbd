/**
 * `deno task benchmarks compare`: measures this version alternately with other servers and another version, and prints
 * values, ratios and goals. README.md describes the method, and `--help` lists the rows.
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
import { KafkaProtocol } from "./wire/kafka_protocol.ts";
import { NatsProtocol } from "./wire/nats_protocol.ts";
import { RedisProtocol } from "./wire/redis_protocol.ts";
import { ECHO, kafka, nats, redis, walrus } from "./wire/servers.ts";
import { findSource } from "./wire/tools.ts";
import { EchoProtocol, TOPIC, WalrusProtocol } from "./wire/walrus_protocol.ts";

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

/** The rows, by group. `--only` accepts both row names and group names. */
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

/** Returns the servers, keyed by their name in `--servers`. */
function peersWith(nodes: number): Record<string, Peer> {
  const [text, produce] = [new WalrusProtocol(TOPIC), new KafkaProtocol(TOPIC)];
  return {
    ...source !== undefined && { other: { kind: walrus({ nodes, source }), protocol: text } },
    walrus: { kind: walrus({ nodes }), protocol: text },
    "walrus-kafka": { kind: walrus({ nodes }), protocol: produce },
    "walrus-3": { kind: walrus({ nodes: 3 }), protocol: text },
    kafka: { kind: kafka(), protocol: produce },
    "kafka-sync": { kind: kafka("log.flush.interval.messages=1"), protocol: produce },
    redis: { kind: redis("always"), protocol: new RedisProtocol() },
    "redis-everysec": { kind: redis("everysec"), protocol: new RedisProtocol() },
    nats: { kind: nats("always"), protocol: new NatsProtocol() },
    "nats-default": { kind: nats("default"), protocol: new NatsProtocol() },
    echo: { kind: ECHO, protocol: new EchoProtocol(TOPIC) },
  };
}

function choose<T>(all: Readonly<Record<string, T>>, names: readonly string[]): Map<string, T> {
  return new Map(names.map((name) => {
    if (name in all) return [name, all[name]!];
    throw new Error(`Unknown name "${name}": expected one of ${Object.keys(all).join(", ")}.`);
  }));
}

function numberOf(flag: "nodes" | "partitions" | "rounds" | "seconds" | "warm-up"): number {
  const value = Number(values[flag]), isWarmUp = flag === "warm-up";
  if (value > 0 || (isWarmUp && value === 0)) return value;
  throw new Error(`Invalid value "${values[flag]}" for --${flag}: expected a positive number.`);
}

function printHelp(): void {
  print(`deno task benchmarks compare [FLAG…]

  --only A,B…       rows or groups of rows to run (default: main)
  --other VERSION   also measure this commit or source directory
  --servers A,B…    override the row's servers: other, ${Object.keys(peersWith(1)).join(", ")}
  --nodes N         override the row's number of nodes per version
  --partitions N    partition count for the many-partition rows (default: 10000)
  --rounds N        number of rounds (default: 6)
  --seconds S       duration of each load (default: 1.2)
  --warm-up S       warm-up time for each JIT-compiled server (default: 8)
  --dir D           directory for the servers' data (default: .cache/bench)`);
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
  print("Values are medians over the rounds (minimum–maximum). Ratios are computed per round.");
  const all: [string, Row, Results][] = [];
  for (const [name, row] of choose(ROWS, wanted)) {
    // This version runs in the middle, adjacent to both the other version and the peers.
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

/**
 * The list of benchmarks. Each one is a program whose module comment documents its arguments.
 *
 * @module
 */

import type { Requirement } from "./requirements.ts";

/** An entry of the benchmark list. */
export interface Benchmark {
  /** One-line description for the usage text. */
  readonly summary: string;
  readonly program: URL;
  /** Whether the program handles `--help` itself. */
  readonly hasHelp?: boolean;
  /** Whether the program accepts `--dir`, which `--disk` needs. */
  readonly hasDir?: boolean;
  /** What must be installed before the program starts. Optional peers are not listed. */
  readonly needs?: readonly Requirement[];
}

/** All benchmarks, keyed by their name in `deno task benchmarks NAME`. */
export const BENCHMARKS: Readonly<Record<string, Benchmark>> = {
  compare: {
    summary: "this version compared with Kafka and another version",
    program: new URL("peers/main.ts", import.meta.url),
    hasDir: true,
    hasHelp: true,
  },
  "compare-original": {
    summary: "the library compared with the original Walrus and RocksDB",
    program: new URL("peers/original_tables.ts", import.meta.url),
    needs: ["cargo", "rocksdb"],
    hasDir: true,
  },
  "compare-sqlite": {
    summary: "the library compared with SQLite, one synced append at a time",
    program: new URL("peers/sqlite.ts", import.meta.url),
    needs: ["python"],
    hasDir: true,
  },
  "compare-workers": {
    summary: "failing share consumers, on Walrus and on Kafka",
    program: new URL("peers/workers.ts", import.meta.url),
    needs: ["java", "maven"],
  },
  storage: {
    summary: "the storage engine",
    program: new URL("storage/main.ts", import.meta.url),
    hasDir: true,
  },
  "library-topics": {
    summary: "the library's rate, disk space and memory by number of topics",
    program: new URL("storage/library_topics.ts", import.meta.url),
    hasDir: true,
  },
  heuristics: {
    summary: "what each heuristic of the write path gains",
    program: new URL("storage/heuristics.ts", import.meta.url),
    hasDir: true,
  },
  backup: {
    summary: "the backup's bucket requests per day",
    program: new URL("peers/bucket.ts", import.meta.url),
  },
  failover: {
    summary: "unavailability at failovers and rollovers",
    program: new URL("cluster/failover.ts", import.meta.url),
  },
  application: {
    summary: "a Node.js application, on Walrus, NATS and BullMQ",
    program: new URL("application/main.ts", import.meta.url),
    needs: ["npm", "nats", "redis"],
    hasDir: true,
  },
  interfaces: {
    summary: "each feature through each interface, worst ratios first",
    program: new URL("interfaces/main.ts", import.meta.url),
    needs: ["kcat"],
  },
  partitions: {
    summary: "10,000 partitions: memory, restart, failover",
    program: new URL("scaling/partitions.ts", import.meta.url),
  },
  groups: {
    summary: "many consumer groups on one node",
    program: new URL("scaling/groups.ts", import.meta.url),
  },
  jobs: {
    summary: "a million delayed jobs: cancel by key, listing, idle CPU",
    program: new URL("scaling/jobs.ts", import.meta.url),
  },
  terabytes: {
    summary: "a node with 20 TB: start, memory, a full disk",
    program: new URL("scaling/terabytes.ts", import.meta.url),
    needs: ["unshare"],
  },
  "aged-metadata": {
    summary: "a node with ten million segments in the bucket",
    program: new URL("scaling/aged_metadata.ts", import.meta.url),
  },
  attacks: {
    summary: "latency of other clients during attacks",
    program: new URL("scaling/attacks.ts", import.meta.url),
  },
  "memory-limit": {
    summary: "a node in a cgroup of 512 MiB under full load",
    program: new URL("scaling/memory_limit.ts", import.meta.url),
    needs: ["kcat"],
  },
};

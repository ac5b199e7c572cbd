/**
 * A simulation in which one node stays slow. The seed draws the speed and the load from wide
 * ranges. It compares each partition's rate with its rate after that node is switched off.
 *
 * @module
 */

import assert from "node:assert/strict";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { print } from "../../../world/real/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { type Build, CURRENT_BUILD } from "../build.ts";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT, type Machine } from "../machine.ts";
import type { Shape } from "../shape.ts";
import { SeededRandom } from "../world/mod.ts";
import { PartitionLoad } from "./partition_load.ts";

/**
 * The time until the rate must be reached, and the duration of its measurement, in milliseconds.
 */
const SICK = { afterMs: 30_000, forMs: 6000 };
/** The same times after the node is switched off. */
const OFF = { afterMs: 4000, forMs: 4000 };
const MIB = 1024 * 1024;

/** Limits near those of production. The usual tiny ones would limit the rate. */
export const SHAPE: Partial<Shape> = {
  diskLatencyMs: { min: 0.25, max: 0.5 },
  maxSegmentEntries: 1e6,
  maxSegmentBytes: 4 * MIB,
  messageBytes: MIB,
  monitorCheckMs: 1000,
  producersEveryBytes: MIB,
  raftSnapshotEntries: 1000,
  storage: { fileBytesMin: 4 * MIB, fileBytesMax: 16 * MIB, zeroAheadBytes: 0 },
};

/** A slow network interface, or a slow disk. */
export type Slowness = { link: "in" | "out" | "both"; bytesPerSecond: number } | {
  flushMs: number;
};

/** The parameters of one run. */
export interface RateCase {
  seed: number;
  slowness: Slowness;
  nodes: number;
  partitions: number;
  /** The rate that the producers of all partitions offer together. */
  loadBytesPerSecond: number;
  /** Whether the sick node leads Raft. Otherwise it leads the first partition. */
  isRaftLeader: boolean;
  hasBucket: boolean;
  hasMirror: boolean;
}

/** Draws a case. Each order of magnitude in a range is equally likely. */
export function drawRateCase(seed: number): RateCase {
  const random = new SeededRandom(`rates ${seed}`);
  const between = (min: number, max: number) =>
    Math.round(min * (max / min) ** (random.nextU32() / 2 ** 32));
  return {
    seed,
    slowness: random.chance(0.3)
      ? { flushMs: between(1, 10_000) }
      : { link: random.pick(["in", "out", "both"] as const), bytesPerSecond: between(1e3, 1e8) },
    nodes: random.pick([3, 3, 3, 5]),
    partitions: random.pick([1, 3]),
    loadBytesPerSecond: between(3e3, 1e6),
    isRaftLeader: random.chance(0.3),
    hasBucket: random.chance(0.3),
    hasMirror: random.chance(0.3),
  };
}

/** Owns a cluster under load. */
export class LoadedCluster {
  readonly cluster: DirectedCluster;
  /** Counters of progress, by name. */
  readonly #counters: Map<string, () => number> = new Map();
  #source: DirectedCluster | null = null;

  private constructor(cluster: DirectedCluster) {
    this.cluster = cluster;
  }

  static async start(spec: RateCase, build: Build = CURRENT_BUILD): Promise<LoadedCluster> {
    const { nodes, partitions, seed } = spec;
    const cluster = directedCluster(`rates ${seed}`, {
      nodes,
      diskLatencyMs: SHAPE.diskLatencyMs!,
    });
    Object.assign(cluster.shape, SHAPE, { replicationFactor: 3 });
    if (spec.hasBucket) cluster.shape.bucket = { everyMs: 2000, keepMs: 600_000 };
    for (const machine of cluster.machines) machine.build = build;
    await cluster.start();
    await cluster.administer((broker) => broker.createTopic("t", { partitions, settings: {} }));
    const loaded = new LoadedCluster(cluster);
    if (spec.hasMirror) await loaded.#startMirror(seed);
    await cluster.clock.runFor(2000);
    for (let index = 0; index < partitions; index++) {
      const random = new SeededRandom(`load ${seed} ${index}`);
      const load = new PartitionLoad(cluster, {
        index,
        random,
        bytesPerSecond: spec.loadBytesPerSecond / partitions,
      });
      loaded.#counters.set(`the producer of partition ${index}`, () => load.produced);
      loaded.#counters.set(`the consumer of partition ${index}`, () => load.consumed);
    }
    await cluster.clock.runFor(1000);
    return loaded;
  }

  /** The leader of the first partition. */
  get leader(): Machine {
    const { machines } = this.cluster;
    return machines[
      openSegmentOf(machines[0]!.node!.inspect().metadata.partitions.get("t")!).leader - 1
    ]!;
  }

  /** Slows a machine down. Its peers and its clients share its network interface. */
  slowDown(machine: Machine, slowness: Slowness): void {
    if ("flushMs" in slowness) {
      // A commit has two steps.
      machine.drive.latencyMs = { min: 0.45 * slowness.flushMs, max: 0.5 * slowness.flushMs };
      return;
    }
    const { machines, network } = this.cluster;
    const { bytesPerSecond, link } = slowness;
    const inbound = { bottleneck: { bytesPerSecond, freeAtMs: 0 } };
    const outbound = { bottleneck: { bytesPerSecond, freeAtMs: 0 } };
    for (const other of ["client", "s1", ...machines.map(({ host }) => host)]) {
      if (link !== "in") network.limit(machine.host, other, outbound);
      if (link !== "out") network.limit(other, machine.host, inbound);
    }
  }

  /** Waits, and then returns the increase of each counter per second. */
  async rates({ afterMs, forMs }: typeof SICK): Promise<Map<string, number>> {
    await this.cluster.clock.runFor(afterMs);
    const before = [...this.#counters].map(([name, read]) => ({ name, read, count: read() }));
    await this.cluster.clock.runFor(forMs);
    return new Map(before.map(({ count, name, read }) => [name, 1000 * (read() - count) / forMs]));
  }

  finish(): void {
    this.#source?.finish();
    this.cluster.finish();
  }

  /** Mirrors the topic `m` of another cluster, which gets messages steadily. */
  async #startMirror(seed: number): Promise<void> {
    const { cluster } = this;
    const source = directedCluster(`source ${seed}`, {
      nodes: 1,
      diskLatencyMs: SHAPE.diskLatencyMs!,
      beside: { ...cluster, hostPrefix: "s" },
    });
    this.#source = source;
    Object.assign(source.shape, SHAPE, { replicationFactor: 1 });
    await source.start();
    await source.administer((broker) => broker.createTopic("m", { partitions: 1, settings: {} }));
    await cluster.administer(({ mirrors }) =>
      mirrors.start({
        name: "default",
        bootstrap: `s1:${CLIENT_PORT}`,
        configFile: "",
        include: "m",
        exclude: "",
        bytesPerSecond: 0,
        copiesAcls: false,
      })
    );
    const { broker } = source.machines[0]!.node!;
    let copied = 0;
    this.#counters.set("the mirror", () => copied);
    (async () => {
      for (;; await sleep(cluster.clock, 500)) {
        await broker.openAppends().append(
          "m",
          keyedBatch([{ key: "k", value: "v".repeat(10_000) }]),
        );
        // One of two nodes is healthy.
        for (const { node } of cluster.machines.slice(0, 2)) {
          node?.broker.listOffsets("m").then(({ highWatermark }) => {
            copied = Math.max(copied, highWatermark);
          }, () => {});
        }
      }
    })();
  }
}

/**
 * Runs one case. Each rate must reach `fractionMin` of its value without the slow node. Prints the
 * lowest fraction.
 *
 * @throws {AssertionError}
 */
export async function runRateCase(spec: RateCase, fractionMin = 0.5): Promise<void> {
  const loaded = await LoadedCluster.start(spec);
  const { administer, bucket, machines } = loaded.cluster;
  const { raftLeader } = await administer((broker) => broker.status());
  const sick = spec.isRaftLeader ? machines[raftLeader! - 1]! : loaded.leader;
  loaded.slowDown(sick, spec.slowness);
  await loaded.cluster.clock.runFor(SICK.afterMs);
  const objects = new Set(bucket.names());
  const whileSick = await loaded.rates({ ...SICK, afterMs: 0 });
  const hasUploaded = bucket.names().some((name) =>
    !objects.has(name) && /\/(tail|segments)\//.test(name)
  );
  const { host } = machines.find((each) => each !== sick)!;
  const { impaired = [] } = await administer((broker) => broker.status(), host);
  sick.kill();
  const whileOff = await loaded.rates(OFF);
  loaded.finish();
  const context = `node ${sick.nodeId} is sick, and [${impaired.map(({ node }) => node)}] impaired`;
  const fractions = [...whileOff].map(([name, offRate]) => whileSick.get(name)! / offRate);
  print(`${Math.min(...fractions).toFixed(2)} of the rate without the slow node`);
  for (const [name, offRate] of whileOff) {
    const rate = whileSick.get(name)!;
    assert.ok(offRate > 0, `${context}: ${name} is stuck without it`);
    assert.ok(
      rate >= fractionMin * offRate,
      `${context}: ${name} has ${rate.toFixed(1)} messages a second, but ${offRate} without it`,
    );
  }
  assert.equal(hasUploaded, spec.hasBucket, `${context}: the backup is stuck`);
  assert.ok(impaired.every(({ node }) => node === sick.nodeId), context);
}

/**
 * A simulated cluster without random faults, for directed tests, which control each step.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Broker } from "../../server/broker/mod.ts";
import { NODE_SETTINGS } from "../../server/common/mod.ts";
import { type ObjectStore, onBrokenInvariant } from "../../world/mod.ts";
import { SeededRandom, SimBucket, SimClock, SimNetwork } from "./world/mod.ts";
import { SimClient } from "./clients/client.ts";
import { Machine, type MachineEnvironment, RAFT_PORT } from "./machine.ts";
import { drawShape } from "./draw_shape.ts";
import type { Shape } from "./shape.ts";
import { Transcript } from "./transcript.ts";
import { SimKafkaClient } from "./clients/kafka_client.ts";

/** Timeout of one test step, in simulated milliseconds. */
export const STEP_MS_MAX = 60_000;
/** Number of messages at which a segment is sealed. */
export const ENTRIES_PER_SEGMENT = 4;

/** A Kafka client whose calls run the simulation until their response arrives. */
export type DirectedKafkaClient = Pick<
  SimKafkaClient,
  "fetch" | "offsets" | "epochOf" | "commit" | "committed"
>;

/** See {@link directedCluster}. */
export interface DirectedCluster {
  readonly clock: SimClock;
  readonly network: SimNetwork;
  readonly machines: readonly Machine[];
  /** The nodes' settings. A change takes effect when a node next starts. */
  readonly shape: Shape;
  /** The nodes use it if `shape.bucket` is set. */
  readonly bucket: SimBucket;
  /** Violations that the simulation found. */
  readonly failures: readonly string[];
  /** Starts all machines, and waits until all of them are voters. */
  start(): Promise<void>;
  /**
   * Connects a text client to a machine. Returns a function that sends one request and returns the
   * response.
   */
  connect(host: string): Promise<(text: string) => Promise<string>>;
  /** Connects a Kafka client to a machine, by default the first one. */
  connectKafka(host?: string): Promise<DirectedKafkaClient>;
  /** Calls the broker of a node, by default the first one, as an admin request over HTTP does. */
  administer<T>(call: (broker: Broker) => Promise<T>, host?: string): Promise<T>;
  /** Starts the removal of a node. */
  removeNode(id: number, host?: string): Promise<void>;
  /** Asserts that the simulation found no violation, and stops all machines. */
  finish(): void;
}

/** See {@link directedCluster}. */
export interface DirectedClusterOptions {
  nodes?: number;
  /** Makes it a second cluster in the same simulation. */
  beside?: Pick<DirectedCluster, "clock" | "network"> & { hostPrefix: string };
  onBytes?: MachineEnvironment["onBytes"];
  diskLatencyMs?: Shape["diskLatencyMs"];
  /** The nodes use this instead of `bucket`. */
  objectStore?: () => ObjectStore;
  /** Called with each line of the transcript. */
  onLine?: ((line: string) => void) | undefined;
}

/**
 * Creates the machines, by default three, without starting them. See {@link MachineEnvironment} for
 * `onBytes`. `diskLatencyMs` is the latency of each disk call; by default the seed determines it.
 */
export function directedCluster(
  seed: string,
  options: DirectedClusterOptions = {},
): DirectedCluster {
  const { nodes = 3, onBytes = (_machine, _remote, bytes) => bytes } = options;
  const { clock = new SimClock(), hostPrefix = "n" } = options.beside ?? {};
  const firstHost = `${hostPrefix}1`;
  const random = new SeededRandom(seed);
  const network = options.beside?.network ?? new SimNetwork(clock, random.fork("network"), {
    latencyMsMin: 0.1,
    latencyMsMax: 0.2,
  });
  const shape: Shape = {
    ...drawShape(random.fork("shape"), { scenario: "upgrades" }),
    nodes,
    clockRates: Array.from({ length: nodes }, () => 1),
    maxSegmentEntries: ENTRIES_PER_SEGMENT,
    topics: ["t"],
    durability: "each",
    balanceAfterMs: NODE_SETTINGS.balanceAfterMs.default,
    raftSnapshotEntries: 40,
    ...(options.diskLatencyMs && { diskLatencyMs: options.diskLatencyMs }),
  };
  delete shape.moveBytesPerSecond;
  const failures: string[] = [];
  const stopListening = onBrokenInvariant((error) => failures.push(`uncaught: ${error.stack}`));
  const bucket = new SimBucket({ clock, random: random.fork("bucket") });
  const environment = {
    hostPrefix,
    bucket: options.objectStore ? { store: options.objectStore } : bucket,
    clock,
    network,
    random,
    shape,
    transcript: new Transcript(() => clock.nowMs(), options.onLine),
    onFailure: (message: string) => failures.push(message),
    onSpecEvent: () => {},
    onBytes,
    onDisk: () => {},
  };
  const machines = Array.from({ length: nodes }, (_, i) => i + 1).map((id) =>
    new Machine(id, id === 1 ? null : { host: firstHost, port: RAFT_PORT }, environment)
  );
  const administer = <T>(call: (broker: Broker) => Promise<T>, host = firstHost) =>
    clock.settle(call(machines.find((machine) => machine.host === host)!.node!.broker));
  return {
    administer,
    removeNode: (id, host) =>
      administer((broker) => broker.removeNode(id, { acceptLoss: false }), host),
    clock,
    network,
    machines,
    shape,
    bucket,
    failures,
    start: async () => {
      for (const machine of machines) machine.start();
      await clock.runUntil(
        () => machines.every(({ node }) => node?.inspect().voters.length === nodes),
        { maxMs: STEP_MS_MAX },
      );
    },
    connect: async (host: string) => {
      const client = await clock.settle(SimClient.connect({ clock, network }, "client", host));
      return (text: string) => clock.settle(client.ask((out) => out.addTextFrame(text)));
    },
    connectKafka: async (host = firstHost) => {
      const client = await clock.settle(SimKafkaClient.connect({ clock, network }, "client", host));
      return {
        fetch: (...all) => clock.settle(client.fetch(...all)),
        offsets: (...all) => clock.settle(client.offsets(...all)),
        epochOf: (...all) => clock.settle(client.epochOf(...all)),
        commit: (...all) => clock.settle(client.commit(...all)),
        committed: (...all) => clock.settle(client.committed(...all)),
      };
    },
    finish: () => {
      stopListening();
      assert.deepEqual(failures, []);
      for (const machine of machines) machine.kill();
    },
  };
}

/**
 * Returns a running {@link directedCluster} and a client of its first node. `shape` overrides the
 * settings.
 */
export async function startedCluster(
  seed: string,
  { shape = {}, ...options }: DirectedClusterOptions & { shape?: Partial<Shape> } = {},
): Promise<DirectedCluster & { ask: (text: string) => Promise<string> }> {
  const cluster = directedCluster(seed, options);
  Object.assign(cluster.shape, shape);
  await cluster.start();
  return { ...cluster, ask: await cluster.connect("n1") };
}

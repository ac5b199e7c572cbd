/**
 * The scenario `zoneOutages`. A cluster in three zones loses one zone at a time, and recovers in
 * between. It checks:
 *
 * - During each outage, every partition accepts a message.
 * - After each outage, `check` eventually passes. Then every segment is in three zones, and the
 *   Raft quorum survives the loss of any zone.
 * - At the end, every acknowledged message is at its offset, and `spec/Walrus.tla` allows every
 *   step.
 *
 * @module
 */

import { majorityOf } from "../../../raft/mod.ts";
import { FLAPPING } from "../../../server/cluster/health/mod.ts";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { enableSlowAssertions, sleep } from "../../../world/mod.ts";
import { ConformanceChecker } from "../../conformance/replication/checker.ts";
import { Machine, type MachineEnvironment, RAFT_PORT } from "../machine.ts";
import { findPartialReplicaOf, readTopic } from "../checks/replicas_checker.ts";
import { drawShape } from "../draw_shape.ts";
import { LIGHT_STORAGE, type Shape } from "../shape.ts";
import type { SimOptions, SimResult } from "./simulation.ts";
import { Transcript } from "../transcript.ts";
import { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";

/**
 * Zone layouts, before the seed shuffles them. In the uneven layouts, not all nodes can be voters.
 */
const LAYOUTS = ["aabc", "aaabc", "aabbc", "aabbcc", "aabbcc", "aaabbc"];
const ZONES = ["a", "b", "c"];
const TOPIC = "t";
const PARTITIONS = 4;
const OUTAGES = { min: 2, max: 3 };
/**
 * Maximum duration of an outage beyond the failover, in milliseconds. Simulated nodes are declared
 * lost after 2 s.
 */
const OUTAGE_MS_MAX = 3000;
/** Timeout of each step, in simulated time. */
const STEP_MS_MAX = 30_000;
const RETRY_MS = 200;
/**
 * Time for nodes to reconnect after an outage, in milliseconds. `check` doesn't detect an outage of
 * less than a few seconds, but placement avoids its nodes sooner. So a rollover in flight may still
 * put a segment into two zones.
 */
const RECONNECT_MS = 1000;

/** Runs one seed to completion. */
export async function simulateZoneOutages(options: SimOptions): Promise<SimResult> {
  const simulation = new ZoneOutages(options);
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    simulation.fail(`unhandled rejection: ${event.reason?.stack ?? event.reason}`);
  };
  globalThis.addEventListener("unhandledrejection", onRejection);
  const stopListening = enableSlowAssertions((error) =>
    simulation.fail(`uncaught: ${error.stack}`)
  );
  try {
    return await simulation.run();
  } finally {
    globalThis.removeEventListener("unhandledrejection", onRejection);
    stopListening();
  }
}

class ZoneOutages {
  readonly #seed: number | string;
  readonly #clock = new SimClock();
  readonly #random: SeededRandom;
  readonly #network: SimNetwork;
  readonly #transcript: Transcript;
  readonly #machines: readonly Machine[];
  readonly #conformance = new ConformanceChecker();
  readonly #acknowledged: { partition: string; offset: number; value: string }[] = [];
  readonly #faults: Record<string, number> = {};
  readonly #problems: string[] = [];
  /** The zone of each outage that has only cut the network. */
  readonly #isolatedZones: string[] = [];
  #refusal: string | null = null;
  /** The condition that the current step is waiting for. */
  #obstacle = "";
  #sent = 0;

  constructor({ onLine, seed }: SimOptions) {
    this.#seed = seed;
    const random = new SeededRandom(`walrus zones ${seed}`);
    const clock = this.#clock;
    this.#random = random.fork("faults");
    const left = [...random.pick(LAYOUTS)];
    const zones = [...left].map(() => left.splice(random.below(left.length), 1)[0]!);
    const shape: Shape = {
      ...drawShape(random.fork("shape"), { scenario: "upgrades" }),
      nodes: zones.length,
      clockRates: zones.map(() => 1),
      maxSegmentEntries: 3,
      monitorCheckMs: 500,
      storage: LIGHT_STORAGE,
    };
    const network = new SimNetwork(clock, random.fork("network"), {
      latencyMsMin: shape.latencyMs.min,
      latencyMsMax: shape.latencyMs.max,
    });
    this.#network = network;
    const transcript = new Transcript(() => clock.nowMs(), onLine);
    this.#transcript = transcript;
    const environment: MachineEnvironment = {
      clock,
      network,
      random,
      shape,
      transcript,
      onFailure: (message) => this.fail(message),
      onSpecEvent: (event) => {
        const refusal = this.#problems.length === 0 ? this.#conformance.accept(event) : null;
        if (refusal !== null) {
          this.#refusal = this.#conformance.describe(event, refusal);
          this.fail(this.#refusal);
        }
      },
      onBytes: (_machine, _remote, bytes) => bytes,
      onDisk: () => {},
    };
    this.#machines = zones.map((zone, i) => {
      const machine = new Machine(
        i + 1,
        i === 0 ? null : { host: "n1", port: RAFT_PORT },
        environment,
      );
      machine.location = { zone };
      return machine;
    });
    transcript.add("zones", zones.join(""));
  }

  fail(message: string): void {
    this.#transcript.add("FAILED", message);
    this.#problems.push(message);
  }

  async run(): Promise<SimResult> {
    await this.#phases().catch((error) => this.fail(error.message));
    for (const machine of this.#machines) machine.kill();
    return {
      seed: this.#seed,
      problems: this.#problems,
      refusal: this.#refusal,
      digest: this.#transcript.digest,
      lines: this.#transcript.lines,
      trimmed: 0,
      swaps: 0,
      deleted: 0,
      faults: this.#faults,
      simulatedMs: this.#clock.nowMs(),
      acknowledged: this.#acknowledged.length,
    };
  }

  async #phases(): Promise<void> {
    const random = this.#random;
    await this.#heal();
    const { broker } = this.#machines[0]!.node!;
    const registered = broker.register(TOPIC, { partitions: PARTITIONS, settings: {} });
    await this.#step("the topic is created", registered);
    await this.#appendToAll("the cluster is healthy", this.#machines);
    const outages = OUTAGES.min + random.below(OUTAGES.max - OUTAGES.min + 1);
    for (let i = 0; i < outages; i++) {
      const zone = random.pick(ZONES);
      const others = this.#machines.filter(({ location }) => location.zone !== zone);
      this.#takeDown(this.#machines.filter((machine) => !others.includes(machine)), others);
      await this.#appendToAll(`zone ${zone} is down`, others);
      await this.#clock.runFor(random.between(0, OUTAGE_MS_MAX));
      await this.#appendToAll(`zone ${zone} is still down`, others);
      await this.#heal();
    }
    await this.#step("replicas are compared", this.#compare());
  }

  #takeDown(zone: readonly Machine[], others: readonly Machine[]): void {
    const fault = this.#random.pick(["killZone", "crashZone", "isolateZone"]);
    this.#faults[fault] = (this.#faults[fault] ?? 0) + 1;
    const hostsOf = (machines: readonly Machine[]) => machines.map(({ host }) => host);
    this.#transcript.add("fault", `${fault} ${hostsOf(zone)}`);
    if (fault === "killZone") return zone.forEach((machine) => machine.kill());
    this.#network.partition(hostsOf(zone), hostsOf(others));
    if (fault === "crashZone") zone.forEach((machine) => machine.crash());
    else this.#isolatedZones.push(zone[0]!.location.zone!);
  }

  /**
   * Starts all nodes, and waits until `check` passes. Then verifies the placement independently.
   */
  async #heal(): Promise<void> {
    this.#network.healAll();
    for (const machine of this.#machines) machine.start();
    await this.#clock.runFor(RECONNECT_MS);
    if (this.#hasFlappingLinks) {
      await this.#clock.runFor(FLAPPING.ticks * DEFAULT_TIMEOUTS.failoverMs);
    }
    await this.#step("the cluster heals", this.#retry(() => this.#check()));
    const { metadata, voters } = this.#raftLeader()!.inspect();
    const zoneOf = (id: number) => this.#machines[id - 1]!.location.zone;
    for (const zone of ZONES) {
      const survives = (nodes: readonly number[]) =>
        nodes.filter((id) => zoneOf(id) !== zone).length >=
        majorityOf(nodes.length);
      if (!survives(voters)) throw new Error(`voters ${voters} need zone ${zone}`);
      for (const { name, segments } of metadata.partitions.values()) {
        // A sealed segment needs no majority. During a move it has four replicas.
        const needy = segments.find(({ count, replicas }) =>
          count === null ? !survives(replicas) : new Set(replicas.map(zoneOf)).size < ZONES.length
        );
        if (needy) {
          throw new Error(`${name}: segment ${needy.number} is on nodes ${needy.replicas}`);
        }
      }
    }
  }

  /**
   * Whether the links between two zones were cut three times, and neither end has restarted. Such a
   * link counts as faulty until it has worked for 30 s (docs/internals/failover.md).
   */
  get #hasFlappingLinks(): boolean {
    const zones = this.#isolatedZones;
    return zones.length >= FLAPPING.outages && new Set(zones).size < ZONES.length;
  }

  /** Throws the first problem that `check` reports at the Raft leader. */
  async #check(): Promise<void> {
    const broker = this.#raftLeader()?.broker;
    if (broker === undefined || this.#machines.some(({ node }) => node === null)) {
      throw new Error("a node is starting, or none leads Raft");
    }
    const [queriedNode, nodes, overview] = [
      await broker.status(),
      await broker.nodes(),
      await broker.overview(),
    ];
    const view = { ...overview, queriedNode, nodes, statuses: await broker.allStatuses() };
    const problem = problemsOf(view).find(({ severity }) => severity !== "note");
    if (problem !== undefined) throw new Error(problem.text);
  }

  #raftLeader(): Machine["node"] | undefined {
    return this.#machines.find(({ node }) => node?.inspect().raft.role === "leader")?.node;
  }

  #appendToAll(when: string, machines: readonly Machine[]): Promise<void> {
    const { partitions } = machines[0]!.node!.inspect().metadata.topics.get(TOPIC)!;
    const appends = partitions.map(({ name: partition }) =>
      this.#retry(async () => {
        const value = `message ${++this.#sent}`;
        const { broker } = this.#random.pick(machines).node!;
        const offset = await broker.put(partition, [new TextEncoder().encode(value)]);
        this.#acknowledged.push({ partition, offset, value });
      })
    );
    return this.#step(`each partition accepts a message while ${when}`, Promise.all(appends));
  }

  async #compare(): Promise<void> {
    // Uses the leader's metadata, because a node that has just restarted may have stale metadata.
    const { partitions } = this.#raftLeader()!.inspect().metadata.topics.get(TOPIC)!;
    await this.#retry(() => {
      for (const partition of partitions) {
        const partial = findPartialReplicaOf(partition, this.#machines);
        if (partial !== null) throw new Error(partial);
      }
    });
    for (const partition of partitions) {
      const { entries, problems } = await readTopic(this.#machines, partition);
      for (const problem of problems) this.fail(problem);
      for (const { offset, partition: name, value } of this.#acknowledged) {
        if (name !== partition.name || entries[offset] === value) continue;
        this.fail(`${name}: offset ${offset} has "${entries[offset]}", not "${value}"`);
      }
    }
  }

  async #retry(attempt: () => Promise<void> | void): Promise<void> {
    for (;; await sleep(this.#clock, RETRY_MS)) {
      try {
        return await attempt();
      } catch (error) {
        this.#obstacle = (error as Error).message;
      }
    }
  }

  async #step(what: string, work: Promise<unknown>): Promise<void> {
    this.#transcript.add("phase", what);
    this.#obstacle = "";
    await this.#clock.settle(work, { maxMs: STEP_MS_MAX }).catch((error) => {
      throw new Error(`expected: ${what}; ${this.#obstacle} (${error.message})`);
    });
  }
}

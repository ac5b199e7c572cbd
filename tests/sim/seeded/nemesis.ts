/**
 * Injects the faults of a simulation. It stays within the fault model
 * (docs/internals/replication.md).
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import type { MethodName } from "../rpc_tap.ts";
import type { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import type { Machine } from "../machine.ts";
import type { Operator } from "./operator.ts";
import { DiskCorruption } from "../damage/disk_corruption.ts";
import { CombinedFaults, type TriggeredFault } from "./combined_faults.ts";
import { type FaultName, isSynced, replicationFactorMin, type Shape } from "../shape.ts";
import type { Transcript } from "../transcript.ts";

/** Dependencies of {@link Nemesis}. */
export interface NemesisDeps {
  clock: SimClock;
  network: SimNetwork;
  random: SeededRandom;
  shape: Shape;
  transcript: Transcript;
  machines: readonly Machine[];
  operator: Operator;
  /** Whether all replicas are complete, so that another disk may lose data. */
  isWhole: () => boolean;
}

const AMBUSH_METHODS: readonly MethodName[] = [
  "propose",
  "fence",
  "fence",
  "completeReplica",
  "copyRecords",
  "copySlice",
  "replicate",
  "probe",
  "append",
  "consume",
];

/** The latency of a hanging disk, which is longer than any simulation. */
const HANGING_MS = 1e9;

/** Interval for polling the state of a machine. */
const POLL_MS = 100;

/**
 * Selects and injects random faults. The simulation starts it, and stops it at the end of the fault
 * phase.
 */
export class Nemesis {
  readonly #parts: NemesisDeps;
  readonly #random: SeededRandom;
  readonly #counts = new Map<string, number>();
  readonly #corruption: DiskCorruption;
  readonly #combined: CombinedFaults;
  #ambushes: TriggeredFault[] = [];
  #failing: Machine | null = null;
  /** Hosts whose incoming Raft messages are dropped, so that their metadata lags. */
  readonly #deaf = new Set<string>();
  #isRunning = false;
  #isSettled = false;
  #isRestartingAll = false;
  /** Whether a loss of unsynced messages may still be unrepaired. */
  #hasLost = false;

  constructor(parts: NemesisDeps) {
    this.#parts = parts;
    this.#random = parts.random;
    this.#corruption = new DiskCorruption(parts.random.fork("rot"));
    this.#combined = new CombinedFaults({
      ...parts,
      corruption: this.#corruption,
      isRunning: () => this.#isRunning,
      note: (...args) => this.#note(...args),
      crash: (...args) => this.#crash(...args),
      kill: (...args) => this.#kill(...args),
      blockIncoming: (...args) => this.#blockIncoming(...args),
      slowDown: (...args) => this.#slowDown(...args),
      cutFor: (...args) => this.#cutFor(...args),
      ambush: (ambush) => this.#ambushes.push(ambush),
      callOff: (act) => this.#ambushes = this.#ambushes.filter((ambush) => ambush.act !== act),
    });
  }

  /** Number of injected faults by kind. */
  get counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  async run(): Promise<void> {
    const { clock, shape } = this.#parts;
    this.#isRunning = true;
    const endMs = clock.nowMs() + shape.faultPhaseMs;
    for (const machine of this.#parts.machines) {
      if (!machine.hasRun) this.#startLater(machine, this.#random.between(0, shape.faultPhaseMs));
    }
    while (clock.nowMs() < endMs && this.#isRunning) {
      await sleep(clock, this.#random.between(0, 2 * shape.faultEveryMs));
      this.#strike(this.#draw());
      this.#maybeReplaceCorrupt();
    }
  }

  /** The machine whose disk fails or hangs while its process runs. */
  get failing(): Machine | null {
    return this.#failing;
  }

  /** Ends all faults except a failing disk, and starts all machines. */
  end(): void {
    this.#isRunning = false;
    this.#ambushes = [];
    this.#deaf.clear();
    this.#parts.network.healAll();
    this.#restoreLatency();
    for (const machine of this.#parts.machines) {
      if (machine === this.#failing) continue;
      machine.setClockRate(1);
      machine.drive.clearFaults();
      machine.drive.capacityBytes = Infinity;
      machine.resume();
      if (machine.isDiskFaulty) {
        machine.crash();
        machine.isDiskFaulty = false;
      }
      machine.start();
    }
    this.#repairCorrupt();
  }

  /** Repairs the failing disk, and restarts its machine. */
  replaceFailingDisk(): void {
    const failing = this.#failing;
    if (failing === null) return;
    this.#failing = null;
    failing.drive.clearFaults();
    failing.drive.latencyMs = this.#parts.shape.diskLatencyMs;
    failing.crash();
    failing.isDiskFaulty = false;
    failing.start();
  }

  /**
   * Whether all machines with a corrupt disk are up again, and no node is shutting down. A node
   * that got SIGTERM from the last fault still serves clients for a while, and would exit while the
   * next checks need every node.
   */
  get isSettled(): boolean {
    return this.#isSettled && this.#parts.machines.every(({ state }) => state !== "stopping");
  }

  /** Whether any disk was corrupted. */
  get hasCorrupted(): boolean {
    return this.#corruption.hasCorrupted;
  }

  /**
   * Called before a node sends a message to another node. Returns whether the message is delivered.
   */
  onMessage(method: MethodName, sender: Machine, receiver: Machine): boolean {
    for (const ambush of this.#ambushes) {
      if (ambush.method !== method || ambush.countdown-- > 0) continue;
      this.#ambushes = this.#ambushes.filter((other) => other !== ambush);
      const victim = ambush.victim === "sender" ? sender : receiver;
      if (ambush.delayMs === 0) ambush.act(victim);
      else this.#parts.clock.after(ambush.delayMs, () => this.#isRunning && ambush.act(victim));
      break;
    }
    return method !== "raft" || !(this.#deaf.has(receiver.host) || this.#deaf.has(sender.host));
  }

  #draw(): FaultName {
    const weights = Object.entries(this.#parts.shape.faults) as [FaultName, number][];
    let left = this.#random.below(weights.reduce((sum, [, weight]) => sum + weight, 0));
    for (const [fault, weight] of weights) {
      left -= weight;
      if (left < 0) return fault;
    }
    throw new Error("weights are positive");
  }

  #note(fault: string, details = ""): void {
    this.#counts.set(fault, (this.#counts.get(fault) ?? 0) + 1);
    this.#parts.transcript.add("nemesis", `${fault} ${details}`);
  }

  #strike(fault: FaultName): void {
    const random = this.#random;
    const { machines, network, clock } = this.#parts;
    const one = random.pick(machines);
    const host = () => random.pick(machines).host;
    switch (fault) {
      case "killOne":
        return this.#kill(one);
      case "crashOne":
        return this.#crash(one);
      case "killSome": {
        const count = 1 + random.below(machines.length);
        return this.#shuffled().slice(0, count).forEach((machine) => this.#kill(machine));
      }
      case "crashAll":
        return machines.forEach((machine) => this.#crash(machine));
      case "blackout":
        this.#note(fault);
        return machines.forEach((machine) => this.#crash(machine, "lost"));
      case "pause":
        return this.#pause(one);
      case "partition": {
        const hosts = this.#shuffled().map((machine) => machine.host);
        const at = 1 + random.below(hosts.length - 1);
        this.#note(fault, `${hosts.slice(0, at)} | ${hosts.slice(at)}`);
        return this.#cutFor(hosts.slice(0, at), hosts.slice(at), { bothWays: true });
      }
      case "isolate": {
        const others = machines.filter((other) => other !== one).map((other) => other.host);
        this.#note(fault, one.host);
        return this.#cutFor([one.host], others, { bothWays: true });
      }
      case "oneWay": {
        const to = host();
        if (to === one.host) return;
        this.#note(fault, `${one.host} → ${to}`);
        return this.#cutFor([one.host], [to], { bothWays: false });
      }
      case "partial": {
        const to = host();
        if (to === one.host) return;
        this.#note(fault, `${one.host} ↔ ${to}`);
        return this.#cutFor([one.host], [to], { bothWays: true });
      }
      case "stall": {
        const to = host();
        const forMs = random.between(5, 1500);
        this.#note(fault, `${one.host} → ${to} ${forMs.toFixed(0)}`);
        return network.stall(one.host, to, forMs);
      }
      case "ambush":
        return this.#ambush();
      case "failSync":
      case "failWrite":
        return this.#failDisk(one, fault === "failSync" ? "sync" : "write");
      case "makeDiskFail":
        return this.#makeDiskFail(one);
      case "fillDisk": {
        if (one.isDiskFaulty) return;
        this.#note(fault, one.host);
        one.drive.capacityBytes = one.drive.usedBytes + random.below(16 * 1024);
        const { drive } = one;
        clock.after(random.between(100, 4000), () => drive.capacityBytes = Infinity);
        return;
      }
      case "stallDisk": {
        if (one.isDiskFaulty) return;
        this.#note(fault, one.host);
        const { drive } = one;
        const forMs = random.between(500, 8000);
        drive.latencyMs = { min: forMs / 2, max: forMs };
        clock.after(forMs, () => drive.latencyMs = this.#parts.shape.diskLatencyMs);
        return;
      }
      case "stopGracefully":
        if (one.state !== "up" || one.isPaused) return;
        this.#note(fault, one.host);
        one.stop();
        return this.#startLater(one, random.between(3000, 8000));
      case "rollingRestart":
        this.#note(fault);
        void this.#restartAll();
        return;
      case "jumpWall":
        this.#note(fault);
        return clock.jumpWall(random.between(-1e7, 1e7));
      case "resetLinks":
        this.#note(fault, one.host);
        return network.resetBetween(one.host, host());
      case "firewall": {
        const all = machines.filter((other) => other !== one).map((other) => other.host);
        const others = random.chance(0.7) ? all : [random.pick(all)];
        this.#note(fault, `${one.host} | ${others}`);
        clock.after(this.#drawBriefMs(), network.firewall(one.host, others));
        return;
      }
      case "refuseNew": {
        this.#note(fault, one.host);
        const forMs = this.#drawBriefMs();
        for (const { host } of machines) {
          clock.after(forMs, network.refuse(host, one.host));
          if (random.chance(0.7)) network.resetFrom(host, one.host);
        }
        return;
      }
      case "slowNetwork":
        this.#note(fault);
        network.options.latencyMsMax = random.between(20, 200);
        clock.after(this.#drawBriefMs(), () => this.#restoreLatency());
        return;
      case "blockRaft":
        this.#note(fault, one.host);
        return this.#blockIncoming([one], random.between(200, 4000));
      case "slowClock":
        this.#note(fault, one.host);
        return this.#slowDown(one, { forMs: random.between(500, 5000), rate: 0.05 });
      case "isolateWriter":
        return this.#combined.isolateWriter();
      case "forgetFence":
        return this.#combined.forgetFence();
      case "lateAppends":
        return this.#combined.lateAppends();
      case "forgetWrites":
        return this.#combined.forgetWrites();
      case "hideFiles":
        if (one.state !== "up") return;
        this.#note(fault, one.host);
        if (random.chance(0.5)) this.#kill(one);
        else this.#crash(one);
        return one.hideDataFiles();
      case "replaceNode":
        if (machines.length < 4 || !this.#canSpare(one)) return;
        this.#note(fault, one.host);
        void this.#parts.operator.replace(one);
        return;
      case "loseDisk":
        if (machines.length < 4 || !this.#canSpare(one)) return;
        this.#note(fault, one.host);
        void this.#parts.operator.loseDisk(one);
        return;
      case "flipBit":
      case "damageFile":
      case "restoreOldFile":
        return this.#corruptDisk(this.#corruption.victim ?? one, fault);
    }
  }

  /**
   * Returns a random duration that is as likely to be shorter than an election or recovery as
   * longer than a lease.
   */
  #drawBriefMs(): number {
    return 10 * 300 ** this.#random.between(0, 1);
  }

  #restoreLatency(): void {
    this.#parts.network.options.latencyMsMax = this.#parts.shape.latencyMs.max;
  }

  #kill(machine: Machine, downMs?: number): void {
    if (machine.state === "off" || machine.state === "refused") return;
    this.#note("kill", machine.host);
    machine.kill();
    this.#startLater(machine, downMs);
  }

  /**
   * Cuts a machine's power if the cluster can survive that: always with durability `each`,
   * otherwise one at a time.
   */
  #crash(machine: Machine, mode?: "lost"): void {
    if (machine.state === "off" || machine.state === "refused") return;
    const { shape, isWhole } = this.#parts;
    if (!isSynced(shape) && !shape.exceedsFaultTolerance) {
      if (replicationFactorMin(shape) < 2 || (this.#hasLost && !isWhole())) {
        return this.#kill(machine);
      }
      this.#hasLost = true;
    }
    this.#note("crash", machine.host);
    machine.crash(mode);
    this.#startLater(machine);
  }

  #startLater(
    machine: Machine,
    delayMs = this.#random.between(0, this.#parts.shape.restartMsMax),
  ): void {
    this.#parts.clock.after(delayMs, () => machine.start());
  }

  /** Performs a rolling restart, as for an upgrade. */
  async #restartAll(): Promise<void> {
    const { clock, machines } = this.#parts;
    if (this.#isRestartingAll) return;
    this.#isRestartingAll = true;
    for (const machine of machines) {
      if (!this.#isRunning) break;
      machine.stop();
      while (machine.state === "stopping") await sleep(clock, POLL_MS);
      machine.start();
      while (this.#isRunning && machine.state !== "up") await sleep(clock, POLL_MS);
      await sleep(clock, this.#random.between(0, 500));
    }
    this.#isRestartingAll = false;
  }

  #pause(machine: Machine): void {
    if (machine.state !== "up" || machine.isPaused) return;
    const forMs = this.#random.pick([50, 400, 1200, 3000, 6000]) * this.#random.between(0.5, 1);
    this.#note("pause", `${machine.host} ${forMs.toFixed(0)}`);
    machine.pause();
    this.#parts.clock.after(forMs, () => machine.resume());
  }

  #cutFor(
    left: string[],
    right: string[],
    options: { bothWays: boolean; forMs?: number },
  ): void {
    const { network, clock } = this.#parts;
    const pairs = left.flatMap((from) => right.map((to) => [from, to] as const));
    for (const [from, to] of pairs) {
      network.cut(from, to);
      if (options.bothWays) network.cut(to, from);
    }
    clock.after(options.forMs ?? this.#random.between(50, 5000), () => {
      for (const [from, to] of pairs) {
        network.heal(from, to);
        if (options.bothWays) network.heal(to, from);
      }
    });
  }

  /**
   * Whether a disk may be lost permanently: all data and metadata is on three nodes, and all other
   * disks are complete.
   */
  #canSpare(machine: Machine): boolean {
    const { machines, operator, isWhole, shape } = this.#parts;
    if (operator.isBusy || machine.state !== "up" || !isSynced(shape) || !isWhole()) {
      return false;
    }
    if (!this.#corruption.mayCorrupt(machine)) return false;
    // An uncertain node plus a lost node are two of three, and only an operator could accept that
    // loss. The same applies to a node whose disk has just failed, because it may lack acknowledged
    // data.
    if (!machines.every(({ isCertain, isDiskFaulty }) => isCertain && !isDiskFaulty)) return false;
    return machines.every(({ node }) => {
      const { metadata: { nodes, partitions }, voters } = node!.inspect();
      // Newly joined nodes are not voters yet, and two voters tolerate no failure.
      return nodes.size === machines.length && voters.length >= 3 &&
        [...partitions.values()].every(({ segments }) =>
          segments.every(({ replicas }) => replicas.length >= 3)
        );
    });
  }

  /** Injects a fault when a specific RPC message is sent. */
  #ambush(): void {
    const random = this.#random;
    const act = random.pick([
      (victim: Machine) => this.#crash(victim),
      (victim: Machine) => this.#crash(victim),
      (victim: Machine) => this.#kill(victim),
      (victim: Machine) => this.#pause(victim),
      (victim: Machine) => {
        const others = this.#parts.machines.filter((other) => other !== victim);
        this.#note("cut off", victim.host);
        this.#cutFor([victim.host], others.map((other) => other.host), {
          bothWays: random.chance(0.7),
        });
      },
    ]);
    const method = random.pick(AMBUSH_METHODS);
    this.#note("ambush", method);
    this.#ambushes.push({
      method,
      countdown: random.below(method === "replicate" || method === "append" ? 30 : 4),
      victim: random.pick(["sender", "receiver"]),
      delayMs: random.pick([0, 0, random.between(0, 2), random.between(0, 20)]),
      act,
    });
  }

  #blockIncoming(machines: readonly Machine[], forMs: number): void {
    for (const { host } of machines) this.#deaf.add(host);
    this.#parts.clock.after(forMs, () => {
      for (const { host } of machines) this.#deaf.delete(host);
    });
  }

  #slowDown(machine: Machine, options: { forMs: number; rate: number }): void {
    machine.setClockRate(options.rate);
    this.#parts.clock.after(options.forMs, () => machine.setClockRate(1));
  }

  /** Makes the disk fail once. The node is restarted later, as an operator would do. */
  #failDisk(machine: Machine, op: "sync" | "write"): void {
    if (machine.state !== "up" || this.#parts.machines.some((other) => other.isDiskFaulty)) return;
    if (!isSynced(this.#parts.shape)) return;
    this.#note(`fail ${op}`, machine.host);
    machine.isDiskFaulty = true;
    machine.drive.fail({ op, code: "Io", after: this.#random.below(20) });
    this.#parts.clock.after(this.#random.between(500, 5000), () => {
      machine.drive.clearFaults();
      if (!this.#isRunning) return;
      // Kills only the process. The node must not trust the page cache, which can hold data that
      // never reached the disk.
      if (machine.state !== "off") this.#kill(machine);
      machine.isDiskFaulty = false;
    });
  }

  /**
   * Makes the disk fail or hang for a long time, possibly until all other faults end. The other
   * nodes must continue without it.
   */
  #makeDiskFail(machine: Machine): void {
    if (this.#failing !== null || !this.#canSpare(machine)) return;
    const hangs = this.#random.chance(0.5);
    this.#note("makeDiskFail", `${machine.host} ${hangs ? "hangs" : "fails"}`);
    this.#failing = machine;
    machine.isDiskFaulty = true;
    if (hangs) machine.drive.latencyMs = { min: HANGING_MS, max: HANGING_MS };
    else machine.drive.fail({ op: "sync", code: "Io", after: this.#random.below(20) });
    this.#parts.clock.after(this.#random.between(2000, 20_000), () => {
      if (this.#isRunning) this.replaceFailingDisk();
    });
  }

  #corruptDisk(machine: Machine, fault: "flipBit" | "damageFile" | "restoreOldFile"): void {
    // The other replicas must be able to restore everything that this disk holds.
    if (this.#corruption.victim === null && !this.#canSpare(machine)) return;
    if (machine.state === "refused") return;
    if (fault === "flipBit") return this.#note(fault, this.#corruption.flip(machine) ?? "");
    const putBack = fault === "damageFile"
      ? this.#corruption.prepareDamage(machine)
      : this.#corruption.copy(machine);
    this.#parts.clock.after(this.#random.between(50, 3000), () => {
      if (!this.#isRunning || machine.state === "refused" || putBack === null) return;
      this.#kill(machine);
      this.#note(fault, putBack());
    });
  }

  /**
   * If the node can't start with its corrupt disk, removes the node and rejoins it with a new disk.
   */
  #maybeReplaceCorrupt(): void {
    const { victim } = this.#corruption;
    if (victim?.state === "refused") this.#parts.operator.replace(victim);
  }

  /**
   * Replaces only nodes that can't start. A node that lost acknowledged data must detect that and
   * exit by itself.
   */
  async #repairCorrupt(): Promise<void> {
    const { clock } = this.#parts;
    while (this.#corruption.victim !== null && this.#corruption.victim.state !== "up") {
      this.#maybeReplaceCorrupt();
      await sleep(clock, POLL_MS);
    }
    this.#isSettled = true;
  }

  #shuffled(): Machine[] {
    return this.#random.shuffled(this.#parts.machines);
  }
}

/**
 * Simulates a whole group from one seed: three to seven cores, clients that propose and read, and
 * membership changes. Disks lose unsynced writes. The network loses, duplicates, reorders and
 * delays messages, and links are cut. The first phase has faults, and every step is checked. The
 * second phase has none, and the group must recover within a time limit.
 *
 * @module
 */

import { popEvent, pushEvent, SeededRandom, type TimedEvent } from "../world/mod.ts";
import { bootstrapState, EMPTY_STATE, type RaftCore } from "../../../raft/core.ts";
import type { CoreLimits } from "../../../raft/limits.ts";
import { isMember, members, type MembershipChange } from "../../../raft/membership.ts";
import type { Message } from "../../../raft/messages.ts";
import { Checker, InvariantError } from "./checker.ts";
import { formatConfiguration, formatMessage } from "./format.ts";
import {
  drawLimits,
  drawProfile,
  type Profile,
  UNSTABLE_LEADER_LIMITS,
  UNSTABLE_LEADER_PROFILE,
} from "./profile.ts";
import { SimNode, type SimWorld } from "./sim_node.ts";

/** After this many election timeouts without faults, the group must have recovered. */
const RECOVERY_TIMEOUTS = 40;
const encoder = new TextEncoder();

type Event =
  | { type: "tick"; node: SimNode; life: number }
  | { type: "deliver"; message: Message }
  | { type: "durable"; node: SimNode; life: number }
  | { type: "restart"; node: SimNode; life: number }
  | { type: "crash"; node: SimNode; life: number }
  | { type: "fault" }
  | { type: "load" };

export interface SimOptions {
  seed: number | string;
  /** Multiplies the duration of the fault phase. Default: 1. */
  scale?: number;
  /** Called with a line for every event. */
  onLine?: (line: string) => void;
}

export interface SimResult {
  steps: number;
  simulatedMs: number;
  proposed: number;
  acknowledged: number;
  reads: number;
  crashes: number;
  leaders: number;
  snapshotChunks: number;
  membershipChanges: number;
  /** Time from the end of the faults until all members apply new commands. */
  recoveryMs: number;
}

/** Runs one seed. @throws {InvariantError | AssertionError} if it finds a bug. */
export function simulate(options: SimOptions): SimResult {
  return new Simulation(options).run();
}

class Simulation implements SimWorld {
  readonly checker = new Checker();
  readonly nodes: SimNode[] = [];
  readonly #queue = new EventQueue<Event>();
  readonly #faults: SeededRandom;
  readonly #signs: SeededRandom;
  /** Probability of a closed-port signal at each tick of a node, per mille. */
  readonly #closedPortPerMille: number;
  readonly #net: SeededRandom;
  readonly #load: SeededRandom;
  readonly #disks: SeededRandom;
  readonly #limits: Partial<CoreLimits> & { electionTicks: number };
  readonly #profile: Profile;
  readonly #onLine: ((line: string) => void) | undefined;
  readonly #cuts = new Set<number>();
  readonly #scale: number;
  #quiet = false;
  #lossPercent = 0;
  #key = 0;
  #readId = 1;
  /** For each read request: the committed index when it started. */
  readonly #pendingReads = new Map<number, number>();
  readonly #diskBusyMs = new Map<SimNode, number>();
  /** Proposals by node, then by index. */
  #proposals = new Map<number, Map<number, { term: number; key: string }>>();
  #acknowledged = new Map<string, number>();
  readonly #result: SimResult = {
    steps: 0,
    simulatedMs: 0,
    proposed: 0,
    acknowledged: 0,
    reads: 0,
    crashes: 0,
    leaders: 0,
    snapshotChunks: 0,
    membershipChanges: 0,
    recoveryMs: 0,
  };

  constructor(options: SimOptions) {
    const root = new SeededRandom(`raft ${options.seed}`);
    this.#faults = root.fork("faults");
    this.#net = root.fork("network");
    this.#load = root.fork("load");
    this.#disks = root.fork("disks");
    this.#signs = new SeededRandom(`signs ${options.seed}`);
    this.#closedPortPerMille = this.#signs.pick([0, 0, 10, 100]);
    this.#onLine = options.onLine;
    this.#scale = options.scale ?? 1;
    const shape = root.fork("shape");
    // Every third seed has unstable leaders, as in figures 7 and 8 of the paper.
    const hasUnstableLeaders = shape.below(3) === 0;
    this.#profile = { ...drawProfile(shape), ...(hasUnstableLeaders && UNSTABLE_LEADER_PROFILE) };
    this.#limits = { ...drawLimits(shape), ...(hasUnstableLeaders && UNSTABLE_LEADER_LIMITS) };
    const size = 3 + shape.below(hasUnstableLeaders ? 3 : 5);
    const voters = hasUnstableLeaders ? size : 1 + shape.below(size);
    const initial = bootstrapState(Array.from({ length: voters }, (_, i) => i + 1));
    for (let id = 1; id <= size; id++) {
      const node = new SimNode({
        id,
        world: this,
        random: root.fork(`core ${id}`),
        limits: this.#limits,
        initial: id <= voters ? initial : EMPTY_STATE,
      });
      // The nodes' clocks run at different speeds.
      node.tickMs = 8 + shape.below(5);
      node.diskDelayTenths = 2 + shape.below(120);
      node.snapshotEvery = 3 + shape.below(30);
      this.nodes.push(node);
    }
  }

  run(): SimResult {
    for (const node of this.nodes) this.#start(node);
    this.#queue.add(this.#faults.below(200), { type: "fault" });
    this.#queue.add(50, { type: "load" });
    const endMs = this.#profile.faultsMs * this.#scale;
    while (this.#queue.nowMs < endMs) this.#step();
    this.#recover();
    this.#result.simulatedMs = Math.round(this.#queue.nowMs);
    this.#result.acknowledged = this.#acknowledged.size;
    return this.#result;
  }

  #step(): void {
    const event = this.#queue.next()!;
    this.#result.steps++;
    if (this.#onLine !== undefined) this.#onLine(this.#describeEvent(event));
    switch (event.type) {
      case "tick":
        if (event.life !== event.node.life) return;
        if (this.#isPaused(event.node)) return this.#later(event.node, event);
        this.#queue.add(event.node.tickMs, event);
        event.node.core!.tick();
        this.#maybeSignalClosedPort(event.node.core!);
        return event.node.drain();
      case "deliver": {
        const node = this.nodes[event.message.to - 1]!;
        if (node.core === null) return;
        if (this.#isPaused(node)) return this.#later(node, event);
        node.core.step(event.message);
        return node.drain();
      }
      case "durable":
        if (event.life !== event.node.life) return;
        if (this.#isPaused(event.node)) return this.#later(event.node, event);
        return event.node.onDurable();
      case "restart":
        if (event.life === event.node.life && event.node.core === null) this.#start(event.node);
        return;
      case "crash":
        if (event.life === event.node.life && !this.#quiet) this.#crash(event.node);
        return;
      case "fault":
        if (this.#quiet) return;
        this.#fault();
        return this.#queue.add(
          1 + this.#faults.below(this.#profile.faultEveryMs),
          event,
        );
      case "load":
        this.#doLoad();
        return this.#queue.add(1 + this.#load.below(this.#profile.loadEveryMs), event);
    }
  }

  #isPaused(node: SimNode): boolean {
    return node.pausedUntilMs > this.#queue.nowMs;
  }

  /** Delays an event until the process resumes. Preserves the order of events. */
  #later(node: SimNode, event: Event): void {
    this.#queue.add(node.pausedUntilMs - this.#queue.nowMs, event);
  }

  #start(node: SimNode): void {
    this.#proposals.set(node.id, new Map());
    node.start();
    this.#queue.add(this.#faults.below(100) / 10, { type: "tick", node, life: node.life });
  }

  // The SimWorld interface.

  send(message: Message): void {
    if (message.type === "SnapshotChunk") this.#result.snapshotChunks++;
    if (message.type === "VoteReply" && message.granted && !message.preVote) this.#onVote(message);
    if (this.#cuts.has(message.from * 16 + message.to)) return;
    if (!this.#quiet && this.#net.below(100) < this.#lossPercent) return;
    const copies = !this.#quiet && this.#net.below(100) < this.#profile.doublePercent ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      this.#queue.add(this.#delayMs(), { type: "deliver", message });
    }
  }

  #delayMs(): number {
    const spread = this.#quiet ? 2 : this.#profile.delaySpreadMs;
    const delayMs = 0.1 + this.#net.below(spread * 10) / 10;
    // Some messages arrive very late.
    return !this.#quiet && this.#net.below(100) < this.#profile.latePercent
      ? delayMs + this.#net.below(600)
      : delayMs;
  }

  onWrite(node: SimNode): void {
    const slow = !this.#quiet && this.#disks.below(100) < this.#profile.slowWritePercent;
    const delayMs = slow ? this.#disks.below(150) : this.#disks.below(node.diskDelayTenths) / 10;
    // Writes finish in order, so each waits for the previous one.
    const busyUntilMs = Math.max(this.#diskBusyMs.get(node) ?? 0, this.#queue.nowMs);
    const doneMs = busyUntilMs + delayMs;
    this.#diskBusyMs.set(node, doneMs);
    this.#queue.add(doneMs - this.#queue.nowMs, { type: "durable", node, life: node.life });
  }
  onRead(node: SimNode, grant: { requestId: number; index: number }): void {
    const floor = this.#pendingReads.get(grant.requestId);
    if (floor === undefined) return;
    this.#result.reads++;
    this.checker.onRead(node, { floor, index: grant.index });
  }

  onApplied(node: SimNode, index: number, term: number): void {
    const proposals = this.#proposals.get(node.id)!;
    const proposal = proposals.get(index);
    if (proposal === undefined) return;
    proposals.delete(index);
    if (proposal.term === term) this.#acknowledged.set(proposal.key, index);
  }

  /**
   * Faults right after an election leave partly replicated logs, which are the hard cases in the
   * paper.
   */
  onLeader(node: SimNode): void {
    this.#result.leaders++;
    if (this.#quiet) return;
    const random = this.#faults;
    if (random.below(100) < this.#profile.leaderMutePercent) {
      // Cut the leader's links to some nodes.
      const deaf = random.below(1 << this.nodes.length);
      for (const { id } of this.nodes) {
        if (((deaf >> (id - 1)) & 1) === 1) this.#cuts.add(node.id * 16 + id);
      }
    }
    if (random.below(100) < this.#profile.leaderCrashPercent) {
      this.#queue.add(random.below(60), { type: "crash", node, life: node.life });
    }
  }

  /** Injects a power loss right after a vote, which is another hard case. */
  #onVote(message: Message): void {
    if (this.#quiet || this.#faults.below(100) >= this.#profile.voterCrashPercent) return;
    const node = this.nodes[message.from - 1]!;
    this.#queue.add(this.#faults.below(30) / 10, { type: "crash", node, life: node.life });
  }

  // Faults.

  /** Signals to a node that its leader is down. The signal is usually false. */
  #maybeSignalClosedPort(core: RaftCore): void {
    if (
      this.#quiet || core.leader === null || this.#signs.below(1000) >= this.#closedPortPerMille
    ) {
      return;
    }
    if (core.clearLeader(core.leader) && this.#signs.below(2) === 0) core.campaign();
  }

  #fault(): void {
    const random = this.#faults;
    const pick = random.below(100);
    const node = this.nodes[random.below(this.nodes.length)]!;
    const { crashPercent, cutPercent } = this.#profile;
    if (pick < crashPercent) return this.#crash(node);
    if (pick < crashPercent + cutPercent) return this.#cut();
    if (pick < crashPercent + cutPercent + 15) return this.#cuts.clear();
    if (pick < 88) {
      this.#lossPercent = random.below(this.#profile.lossPercentMax + 1);
    } else if (pick < 95) {
      node.pausedUntilMs = this.#queue.nowMs + random.below(400);
    } else if (pick < 97) {
      for (const each of this.nodes) this.#crash(each);
    } else {
      // Crash the leader.
      const leader = this.nodes.find(({ core }) => core?.role === "leader");
      if (leader) this.#crash(leader);
    }
  }

  #crash(node: SimNode): void {
    if (node.core === null) return;
    this.#result.crashes++;
    node.crash(this.#faults.below(node.disk.pending.length + 1));
    this.checker.onDurable(node);
    this.#diskBusyMs.delete(node);
    node.pausedUntilMs = 0;
    const delayMs = this.#faults.below(3) === 0 ? this.#faults.below(20) : this.#faults.below(500);
    this.#queue.add(delayMs, { type: "restart", node, life: node.life });
  }

  #cut(): void {
    const random = this.#faults;
    const size = this.nodes.length;
    if (random.below(2) === 0) {
      // Cut one direction between two nodes.
      this.#cuts.add((1 + random.below(size)) * 16 + 1 + random.below(size));
      return;
    }
    const side = random.below(1 << size);
    for (let from = 1; from <= size; from++) {
      for (let to = 1; to <= size; to++) {
        if (((side >> from) & 1) !== ((side >> to) & 1)) this.#cuts.add(from * 16 + to);
      }
    }
  }

  // Clients.

  #doLoad(): void {
    const random = this.#load;
    for (const node of this.nodes) {
      if (node.core?.role !== "leader" || this.#isPaused(node)) continue;
      if (random.below(100) < 70) this.#propose(node, 1 + random.below(3));
      if (this.#quiet) continue;
      if (random.below(1000) < this.#profile.changePerMille) this.#change(node);
      if (random.below(1000) < 15) {
        node.core.transferLeadership(1 + random.below(this.nodes.length));
      }
      node.drain();
    }
    const reader = this.nodes[random.below(this.nodes.length)]!;
    if (reader.core === null || this.#isPaused(reader)) return;
    const requestId = this.#readId++;
    this.#pendingReads.set(requestId, Math.max(this.checker.committed, 0));
    reader.core.readIndex(requestId);
    reader.drain();
  }

  #propose(node: SimNode, count: number): void {
    const keys = Array.from({ length: count }, () => `k${this.#key++}`);
    const proposal = node.core!.propose(keys.map((key) => encoder.encode(key)));
    if (proposal.ok) {
      this.#result.proposed += count;
      keys.forEach((key, i) =>
        this.#proposals.get(node.id)!.set(proposal.firstIndex + i, { term: proposal.term, key })
      );
    }
    node.drain();
  }

  #change(node: SimNode): void {
    const { config } = node.core!.state;
    const random = this.#load;
    const draw = (ids: readonly number[]) => ids.filter(() => random.below(3) === 0);
    const outside = this.nodes.map(({ id }) => id).filter((id) => !isMember(config, id));
    const kind = random.below(4);
    const change: MembershipChange = kind === 0
      ? { addLearners: draw(outside) }
      : kind === 1
      ? { promote: draw(config.learners) }
      : kind === 2
      ? { remove: draw(members(config)) }
      : {
        promote: draw(config.learners),
        [random.pick(["remove", "demote"])]: draw(config.voters),
      };
    if (node.core!.changeMembership(change).ok) this.#result.membershipChanges++;
  }

  // The recovery phase, without faults.

  #recover(): void {
    this.#quiet = true;
    this.#cuts.clear();
    for (const node of this.nodes) {
      node.pausedUntilMs = 0;
      if (node.core === null) this.#start(node);
    }
    const boundMs = RECOVERY_TIMEOUTS * this.#limits.electionTicks * 12;
    const quietMs = this.#queue.nowMs;
    // Slow writes that are still queued are faults too, and can last longer than the bound.
    const endMs = Math.max(quietMs, ...this.#diskBusyMs.values()) + boundMs;
    const needed = this.#key;
    while (!this.#isWell(needed)) {
      if (this.#queue.nowMs > endMs) {
        throw new InvariantError(
          `no progress within ${boundMs} ms without faults:\n${this.#describe()}`,
        );
      }
      this.#step();
    }
    this.#result.recoveryMs = Math.round(this.#queue.nowMs - quietMs);
    for (const [key, index] of this.#acknowledged) {
      if (this.checker.keyIndex(key) !== index) {
        throw new InvariantError(`${key} was acknowledged at ${index}, but is not there`);
      }
    }
  }

  /**
   * Whether there is a leader, no membership change is pending, and all members have applied new
   * commands.
   */
  #isWell(needed: number): boolean {
    const leader = this.nodes.find(({ core }) => core?.role === "leader");
    if (leader === undefined) return false;
    const { log, configs, config } = leader.core!.state;
    if (config.votersOutgoing.length > 0 || configs.index > log.committed) return false;
    if (log.termAt(log.committed) !== leader.core!.term) return false;
    // At least one command of this phase was acknowledged.
    if (!this.#hasAcknowledgedSince(needed)) return false;
    return members(config).every((id) => {
      const { core } = this.nodes[id - 1]!;
      return core !== null && core.leader === leader.id &&
        core.state.log.applied >= log.committed - 20;
    });
  }

  #hasAcknowledgedSince(needed: number): boolean {
    for (let key = needed; key < this.#key; key++) {
      if (this.#acknowledged.has(`k${key}`)) return true;
    }
    return false;
  }

  #describe(): string {
    return this.nodes.map(({ id, core }) => {
      if (core === null) return `  node ${id} is down`;
      const { log, config } = core.state;
      const configuration = formatConfiguration(config);
      return `  node ${id} ${core.role} term ${core.term} leader ${core.leader} last ${log.lastIndex} ` +
        `committed ${log.committed} applied ${log.applied} base ${log.baseIndex} ${configuration}` +
        [...core.state.progress].map(([peer, { state, match, next }]) =>
          ` [${peer} ${state} ${match}/${next}]`
        ).join("");
    }).join("\n");
  }

  #describeEvent(event: Event): string {
    const at = this.#queue.nowMs.toFixed(1);
    const line = event.type === "deliver"
      ? `deliver ${formatMessage(event.message)}`
      : "node" in event
      ? `${event.type} ${event.node.id}`
      : event.type;
    const states = this.nodes.map(({ core }) =>
      core === null
        ? "-"
        : `${core.role[0]}${core.term}:${core.state.log.lastIndex}/${core.state.log.committed}`
    );
    return `${at} ${line} | ${states.join(" ")}`;
  }
}

interface Scheduled<E> extends TimedEvent {
  readonly event: E;
}

/** Future events, ordered by time and then by insertion. */
class EventQueue<E> {
  readonly #heap: Scheduled<E>[] = [];
  #order = 0;
  #nowMs = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  add(delayMs: number, event: E): void {
    pushEvent(this.#heap, { atMs: this.#nowMs + delayMs, order: this.#order++, event });
  }

  /** Removes and returns the next event, and advances the time to it. */
  next(): E | undefined {
    const next = popEvent(this.#heap);
    if (next !== undefined) this.#nowMs = next.atMs;
    return next?.event;
  }
}

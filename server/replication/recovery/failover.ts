/**
 * Watches the leaders of open segments, on the Raft leader's node, and recovers the segments of those that are gone.
 *
 * @module
 */

import {
  Backoff,
  type Clock,
  OncePerTurn,
  type Random,
  SharedTimers,
  type Timer,
} from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import { type NodeInfo, openSegmentOf, type SegmentInfo } from "../../metadata/mod.ts";
import { wallStamp } from "../leader/mod.ts";
import { AggregatedLog, type AggregatedText } from "../segment/mod.ts";
import { recoverSegment, type RecoveryParts } from "./recovery.ts";

/** How soon after a change the leaders are checked, and how often while recoveries run or wait, milliseconds. */
const CHECK_MS = 100;
/** The shortest time between two checks, milliseconds. A timer may be a little early. */
const CHECK_MS_MIN = 5;
/**
 * Recoveries that run at the same time. Each one mostly waits for disks and other nodes, and shares syncs and messages
 * with the others. When one ends, the next begins.
 */
const RECOVERIES_MAX = 1024;
/**
 * Recoveries that the scheduler admits together. If all began together, they would also wait for their disks together,
 * and the processors would have nothing to do meanwhile.
 */
const RECOVERY_BATCH_SIZE_MAX = 64;
/** Estimate for beginning one recovery, in milliseconds. */
const BEGIN_MS = 1 / 32;
/**
 * If a check is late by more than this, it says nothing about the other nodes, milliseconds. This process was busy or
 * suspended, and hasn't read yet what they sent meanwhile.
 */
const LATE_MS = 250;
/** Before a failed recovery is tried again. A change of the nodes ends the wait. */
const BACKOFF = new Backoff({ minMs: 100, maxMs: 3000 });

/** What is logged about recoveries. */
const TEXTS = {
  begun: {
    level: "info",
    one: "recovering a segment whose leader is gone",
    many: "recovering segments whose leaders are gone",
  },
  done: { level: "info", one: "segment recovered", many: "segments recovered" },
  mayHaveLost: {
    level: "error",
    one: "acknowledged entries may be lost: too few replicas are sure of what they had",
    many: "acknowledged entries may be lost: too few replicas of these segments are certain",
  },
  failed: {
    level: "warn",
    one: "a segment can't be recovered yet",
    many: "segments can't be recovered yet",
  },
} as const satisfies Record<string, AggregatedText>;

/** What failover needs besides what a recovery needs. */
export interface FailoverParts extends Omit<RecoveryParts, "timers" | "stampMs" | "onMayHaveLost"> {
  clock: Clock;
  random: Random;
  jobs: BackgroundJobs;
  isRaftLeader: () => boolean;
  /**
   * 0 or less if a node counts as gone. Otherwise when to ask again, in milliseconds. Infinity for this node.
   */
  failoverMsLeft: (node: number) => number;
}

/** A recovery that failed. It may have to wait for a node for a long time. */
interface Failure {
  count: number;
  notBeforeMs: number;
}

/** A segment that needs a recovery. */
interface Due {
  partition: string;
  open: SegmentInfo;
}

/** One per node. It acts only on the Raft leader's node. */
export class Failover {
  readonly #parts: FailoverParts & RecoveryParts;
  readonly #log: AggregatedLog<keyof typeof TEXTS>;
  /** Its subjects are partitions. */
  readonly #job: BackgroundJob;
  readonly #running: Set<string> = new Set();
  /** What the last check found and has no room to run yet. The first ones are at the end. */
  #due: Due[] = [];
  /** Failed recoveries, by partition. */
  readonly #failures: Map<string, Failure> = new Map();
  /** The state of the nodes at the last check. */
  #nodes = "";
  #timer: Timer | null = null;
  /** When the timer fires. Infinity while there is none. */
  #nextMs = Infinity;
  /** Metadata has changed since the last check of all partitions. */
  #hasChanged = false;
  #wasLate = false;
  /** Whether due recoveries wait for the scheduler. */
  #awaitsTurn = false;
  #isStopped = false;

  constructor(parts: FailoverParts) {
    const { clock } = parts;
    const stamp = new OncePerTurn(clock, () => wallStamp(clock));
    this.#parts = {
      ...parts,
      timers: new SharedTimers(clock),
      stampMs: () => stamp.value,
      onMayHaveLost: (target, sealed) => this.#log.add("mayHaveLost", target, sealed),
    };
    this.#log = new AggregatedLog(parts, TEXTS);
    this.#job = parts.jobs.register({
      name: "failover",
      impact: "a partition has no leader",
      advice: 'Start the nodes that have its replicas. See "A node dies" in OPERATIONS.md',
    });
  }

  start(): void {
    this.changed();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#log.flush();
  }

  /** This node became the Raft leader, or metadata changed leaders or node epochs. Checks soon. */
  changed(): void {
    if (this.#hasChanged || !this.#parts.isRaftLeader()) return;
    this.#hasChanged = true;
    this.#checkWithin(CHECK_MS);
  }

  /** A node is gone. */
  checkNow(): void {
    this.#hasChanged = true;
    this.#checkWithin(0);
  }

  /** Checks after this delay, or earlier if that is planned already. */
  #checkWithin(delayMs: number): void {
    const { clock } = this.#parts;
    const atMs = clock.nowMs() + delayMs;
    if (this.#isStopped || atMs >= this.#nextMs) return;
    this.#timer?.cancel();
    this.#nextMs = atMs;
    this.#timer = clock.after(delayMs, () => {
      this.#nextMs = Infinity;
      // Once is enough: until the next check, the input of that time is read.
      this.#wasLate = !this.#wasLate && clock.nowMs() - atMs > LATE_MS;
      if (this.#parts.isRaftLeader()) {
        return this.#checkWithin(this.#wasLate ? CHECK_MS : Math.max(CHECK_MS_MIN, this.#check()));
      }
      this.#hasChanged = false;
      this.#job.reset();
    });
  }

  /**
   * Starts the recoveries that are needed. Returns how long none can be needed unless something changes, milliseconds.
   */
  #check(): number {
    const { metadata: { state } } = this.#parts;
    // ⛔ Ask once for each node, since time passes. A node that counted as alive above and as gone below would be
    // neither replaced nor waited for, and its segments would stay without a leader.
    const waitsMs: Map<number, number> = new Map();
    const waitMsOf = (node: number) => {
      const waitMs = waitsMs.get(node) ?? this.#parts.failoverMsLeft(node);
      waitsMs.set(node, waitMs);
      return waitMs;
    };
    const isAlive = (node: number) => waitMsOf(node) > 0;
    const haveNodesChanged = this.#maybeForgetFailures(isAlive);
    const leaders = [...state.nodes.keys()].filter((id) => state.leads.of(id) > 0);
    // While all leaders live, only a change of metadata can make a recovery necessary. But one that has failed must go on
    // when a dead leader returns: its failure was just forgotten.
    if (this.#hasChanged || haveNodesChanged || this.#isBusy || !leaders.every(isAlive)) {
      // While thousands are left of the last search, the next one can wait.
      if (haveNodesChanged || this.#due.length === 0) {
        this.#hasChanged = false;
        this.#due = this.#findDue(isAlive).reverse();
      }
      this.#startDue();
    }
    // A gone leader whose segments have no other replica needs no timer: its next node epoch registers itself.
    const waits = leaders.map(waitMsOf).filter((waitMs) => waitMs > 0);
    return Math.min(...waits, this.#isBusy ? CHECK_MS : Infinity);
  }

  get #isBusy(): boolean {
    return this.#running.size + this.#failures.size + this.#due.length > 0;
  }

  /** Checks all partitions. */
  #findDue(isAlive: (node: number) => boolean): Due[] {
    const { clock, metadata: { state } } = this.#parts;
    for (const partition of this.#failures.keys()) {
      if (!state.partitions.has(partition)) this.#failures.delete(partition);
    }
    const nowMs = clock.nowMs();
    const due: Due[] = [];
    const retries: (Due & { failure: Failure })[] = [];
    for (const info of state.partitions.values()) {
      const { name: partition } = info;
      if (this.#running.has(partition)) continue;
      const open = openSegmentOf(info);
      if (!needsRecovery(open, state.nodes.get(open.leader), isAlive)) {
        this.#failures.delete(partition); // sealed after all; perhaps only the answer was lost
        continue;
      }
      const failure = this.#failures.get(partition);
      if (failure === undefined) due.push({ partition, open });
      else if (failure.notBeforeMs <= nowMs) retries.push({ partition, open, failure });
    }
    this.#job.retain((partition) => this.#failures.has(partition));
    // Retries come after all others, in turn. A segment that can't be recovered must not block one that can.
    retries.sort((a, b) => a.failure.notBeforeMs - b.failure.notBeforeMs);
    return [...due, ...retries];
  }

  #startDue(): void {
    // Nothing can be committed now. Whoever leads Raft next finds these segments again. Without this, the last node of a
    // cluster that stops would be busy with thousands of recoveries, each for as long as a request may wait.
    if (!this.#parts.isRaftLeader()) this.#due = [];
    while (this.#startable > 0 && !this.#awaitsTurn) {
      const count = Math.min(this.#startable, RECOVERY_BATCH_SIZE_MAX);
      const turn = this.#parts.clock.turns.admit("takeover", count * BEGIN_MS);
      this.#awaitsTurn = turn !== undefined;
      if (turn === undefined) this.#start(count);
      turn?.then(() => {
        this.#awaitsTurn = false;
        if (this.#parts.isRaftLeader()) this.#start(count);
        this.#startDue();
      });
    }
  }

  get #startable(): number {
    return this.#isStopped ? 0 : Math.min(this.#due.length, RECOVERIES_MAX - this.#running.size);
  }

  #start(count: number): void {
    for (let left = count; left > 0 && this.#startable > 0; left--) {
      const { partition, open } = this.#due.pop()!;
      this.#recover(partition, open);
    }
  }

  /**
   * A failed recovery may succeed when a node returns or is given up. So a change of the nodes ends all waits. Returns
   * whether there was one.
   */
  #maybeForgetFailures(isAlive: (node: number) => boolean): boolean {
    const { declaredLost, nodes } = this.#parts.metadata.state;
    const now = [...nodes.values()]
      .map(({ id, nodeEpoch }) => `${id} ${nodeEpoch} ${isAlive(id)} ${declaredLost.has(id)}`)
      .join();
    if (now === this.#nodes) return false;
    this.#nodes = now;
    this.#failures.clear();
    return true;
  }

  async #recover(partition: string, open: SegmentInfo): Promise<void> {
    const { clock } = this.#parts;
    const target = { partition, segment: open.number };
    const failure = this.#failures.get(partition);
    this.#running.add(partition);
    try {
      if (failure === undefined) this.#log.add("begun", target, { leader: open.leader });
      await this.#job.track(recoverSegment(this.#parts, target), partition);
      this.#failures.delete(partition);
      this.#log.add("done", target, { entries: open.count });
    } catch (error) {
      const count = (failure?.count ?? 0) + 1, delayMs = BACKOFF.delayMs(count, this.#parts.random);
      this.#failures.set(partition, { count, notBeforeMs: clock.nowMs() + delayMs });
      this.#log.add("failed", target, { reason: (error as Error).message });
    } finally {
      this.#running.delete(partition);
      this.#startDue();
    }
  }
}

/**
 * Whether the open segment needs a recovery. It does if its seal has begun, if its leader runs with another node epoch
 * (which must not write it), or if its leader is silent. A segment whose only replica is on its leader waits for that
 * node, since no other node has anything. If the node was removed before it was given the segment, it won't return,
 * and the segment needs a recovery. Pure.
 */
export function needsRecovery(
  open: SegmentInfo,
  leader: NodeInfo | undefined,
  isAlive: (node: number) => boolean,
): boolean {
  if (open.isSealing) return true;
  if (open.replicas.length === 1) return leader === undefined;
  return leader?.nodeEpoch !== open.leaderNodeEpoch || !isAlive(open.leader);
}

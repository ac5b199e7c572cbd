/**
 * Monitors the leaders of open segments, and recovers the segments of failed leaders. Runs on the
 * Raft leader.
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
import { wallTimestampMs } from "../leader/mod.ts";
import { AggregatedLog, type AggregatedText } from "../segment/mod.ts";
import { neededResponses, recoverSegment, type RecoveryDeps } from "./recovery.ts";

/**
 * Delay of the check after a change, and the check interval while recoveries are pending, in
 * milliseconds.
 */
const CHECK_MS = 100;
/** Minimum interval between checks, in milliseconds. A timer may fire slightly early. */
const CHECK_MS_MIN = 5;
/**
 * Maximum number of concurrent recoveries. A recovery mostly waits for disks and other nodes, and
 * shares syncs and network messages with the others.
 */
const RECOVERIES_MAX = 1024;
/**
 * Maximum number of recoveries that the scheduler admits in one batch. If all started together,
 * they would all wait for the disks at the same time and leave the CPUs idle.
 */
const RECOVERY_BATCH_SIZE_MAX = 64;
/** Estimated cost of starting one recovery, in milliseconds. */
const START_COST_MS = 1 / 32;
/**
 * If the timer of a check for failed leaders fires more than this many milliseconds late, the check
 * is postponed. This process was busy or paused, and hasn't yet read the messages that other nodes
 * sent meanwhile. Live nodes would therefore look down.
 */
const LATE_MS = 250;
/** Backoff before a failed recovery is retried. A change in any node's state resets it. */
const BACKOFF = new Backoff({ minMs: 100, maxMs: 3000 });

/** Log messages for recoveries. */
const LOG_MESSAGES = {
  begun: {
    level: "info",
    one: "recovering a segment after a leader failure",
    many: "recovering segments after a leader failure",
  },
  done: { level: "info", one: "segment recovered", many: "segments recovered" },
  mayHaveLost: {
    level: "error",
    one:
      "acknowledged messages may be lost: too few replicas of the segment are known to be complete",
    many:
      "acknowledged messages may be lost: too few replicas of these segments are known to be complete",
  },
  failed: {
    level: "warn",
    one: "failed to recover a segment; retrying",
    many: "failed to recover segments; retrying",
  },
} as const satisfies Record<string, AggregatedText>;

/** Dependencies of {@link Failover}. */
export interface FailoverDeps
  extends Omit<RecoveryDeps, "isDown" | "timers" | "stampMs" | "onMayHaveLost" | "waitedMs"> {
  clock: Clock;
  random: Random;
  jobs: BackgroundJobs;
  isRaftLeader: () => boolean;
  /**
   * Time until the node is considered down, in milliseconds. 0 or less if it is down, and Infinity
   * for this node.
   */
  failoverMsLeft: (node: number) => number;
  /** See `Liveness.mustYield`. */
  mustYield: (node: number) => boolean;
}

/** The backoff state of a failed recovery. It may have to wait a long time for a node. */
interface Failure {
  count: number;
  notBeforeMs: number;
  /** The last attempt's error. Only a new reason is logged, and the job reports a lasting one. */
  reason: string;
}

/** A segment that needs a recovery. */
interface DueRecovery {
  partition: string;
  open: SegmentInfo;
}

/**
 * Starts and retries segment recoveries. Every node has one instance, which is active only on the
 * Raft leader.
 */
export class Failover {
  readonly #deps: FailoverDeps & RecoveryDeps;
  readonly #log: AggregatedLog<keyof typeof LOG_MESSAGES>;
  /** Tracks failures per partition. */
  readonly #job: BackgroundJob;
  readonly #running: Set<string> = new Set();
  /**
   * Recoveries that the last check found and that haven't started yet. The next one to start is
   * last.
   */
  #due: DueRecovery[] = [];
  /** Failed recoveries, by partition. */
  readonly #failures: Map<string, Failure> = new Map();
  /** The state of the nodes at the last check. */
  #lastFingerprint = "";
  #timer: Timer | null = null;
  /** When the timer fires, or Infinity if it isn't set. */
  #nextMs = Infinity;
  /** Whether metadata has changed since the last scan of all partitions. */
  #hasChanged = false;
  #wasLate = false;
  /** Whether pending recoveries are waiting for the scheduler. */
  #awaitsScheduler = false;
  #isStopped = false;

  constructor(deps: FailoverDeps) {
    const { clock } = deps;
    const stamp = new OncePerTurn(clock, () => wallTimestampMs(clock));
    const waitStartsMs = new WeakMap<SegmentInfo, number>();
    this.#deps = {
      ...deps,
      timers: new SharedTimers(clock),
      stampMs: () => stamp.value,
      waitedMs: (segment) => clock.nowMs() - waitStartsMs.getOrInsert(segment, clock.nowMs()),
      isDown: (node) => deps.failoverMsLeft(node) <= 0,
      onMayHaveLost: (target, sealed) => this.#log.add("mayHaveLost", target, sealed),
    };
    this.#log = new AggregatedLog(deps, LOG_MESSAGES);
    this.#job = deps.jobs.register({
      name: "failover",
      impact: "a partition has no leader",
      advice:
        "Start the nodes that have its replicas. See docs/operating/runbooks/nodes.md#offline-partitions",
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

  /**
   * Schedules a check. Called when this node becomes the Raft leader, or segment leaders or node
   * epochs change.
   */
  changed(): void {
    if (this.#hasChanged || !this.#deps.isRaftLeader()) return;
    this.#hasChanged = true;
    this.#checkWithin(CHECK_MS);
  }

  /** Schedules an immediate check. Called when a node is detected as down. */
  checkNow(): void {
    this.#hasChanged = true;
    this.#checkWithin(0);
  }

  /** Schedules a check after `delayMs`, unless an earlier one is already scheduled. */
  #checkWithin(delayMs: number): void {
    const { clock } = this.#deps;
    const atMs = clock.nowMs() + delayMs;
    if (this.#isStopped || atMs >= this.#nextMs) return;
    this.#timer?.cancel();
    this.#nextMs = atMs;
    this.#timer = clock.after(delayMs, () => {
      this.#nextMs = Infinity;
      // Skip at most one check in a row: the pending input is processed before the next one.
      this.#wasLate = !this.#wasLate && clock.nowMs() - atMs > LATE_MS;
      if (this.#deps.isRaftLeader()) {
        return this.#checkWithin(this.#wasLate ? CHECK_MS : Math.max(CHECK_MS_MIN, this.#check()));
      }
      this.#hasChanged = false;
      this.#job.reset();
    });
  }

  /**
   * Starts the recoveries that are due. Returns the delay until the next check, in milliseconds.
   */
  #check(): number {
    const { metadata: { state } } = this.#deps;
    // Query each node's liveness only once, because time advances during the check. A node that was
    // first live and then down would get neither a failover nor a timer, and its segments would
    // stay leaderless.
    const waitsMs: Map<number, number> = new Map();
    const waitMsOf = (node: number) => {
      const waitMs = waitsMs.get(node) ?? this.#deps.failoverMsLeft(node);
      waitsMs.set(node, waitMs);
      return waitMs;
    };
    const isAlive = (node: number) => waitMsOf(node) > 0;
    const haveNodesChanged = this.#maybeResetBackoffs(isAlive);
    const leaders = [...state.nodes.keys()].filter((id) => state.leads.of(id) > 0);
    // Scanning all partitions for segments to recover is expensive. Skip it if all leaders are
    // live, no recovery is pending, and nothing has changed. `haveNodesChanged` counts as a change,
    // because the list of failed recoveries has then just been cleared. Only a scan finds those
    // segments again, and their recovery must be completed even if the old leader has returned.
    if (this.#hasChanged || haveNodesChanged || this.#isBusy || !leaders.every(isAlive)) {
      // Defer the next scan until the recoveries from the last one have started. There may be
      // thousands.
      if (haveNodesChanged || this.#due.length === 0) {
        this.#hasChanged = false;
        this.#due = this.#findDue(isAlive).reverse();
      }
      this.#startDue();
    }
    // A failed leader with unreplicated segments needs no timer: it registers a new node epoch when
    // it restarts.
    const waits = leaders.map(waitMsOf).filter((waitMs) => waitMs > 0);
    return Math.min(...waits, this.#isBusy ? CHECK_MS : Infinity);
  }

  get #isBusy(): boolean {
    return this.#running.size + this.#failures.size + this.#due.length > 0;
  }

  /** Scans all partitions for segments that need a recovery. */
  #findDue(isAlive: (node: number) => boolean): DueRecovery[] {
    const { clock, metadata: { state } } = this.#deps;
    for (const partition of this.#failures.keys()) {
      if (!state.partitions.has(partition)) this.#failures.delete(partition);
    }
    const nowMs = clock.nowMs();
    const yielding = new Set(state.nodes.keys().filter((id) => this.#deps.mustYield(id)));
    const due: DueRecovery[] = [];
    const retries: (DueRecovery & { failure: Failure })[] = [];
    for (const info of state.partitions.values()) {
      const { name: partition } = info;
      if (this.#running.has(partition)) continue;
      const open = openSegmentOf(info);
      const isLost = state.declaredLost.has(open.leader) && !isAlive(open.leader);
      // An impaired leader may still work. Stop it only if the other replicas can recover without
      // its help.
      const mustMove = yielding.has(open.leader) &&
        open.replicas.filter((id) => id !== open.leader && isAlive(id)).length >=
          neededResponses(open.replicas.length);
      if (
        !mustMove &&
        !needsRecovery(open, isLost ? undefined : state.nodes.get(open.leader), isAlive)
      ) {
        this.#failures.delete(partition); // the segment was sealed; perhaps only the response was lost
        continue;
      }
      const failure = this.#failures.get(partition);
      if (failure === undefined) due.push({ partition, open });
      else if (failure.notBeforeMs <= nowMs) retries.push({ partition, open, failure });
    }
    this.#job.retain((partition) => this.#failures.has(partition));
    // Retries go last, longest-waiting first. An unrecoverable segment must not block recoverable
    // ones.
    retries.sort((a, b) => a.failure.notBeforeMs - b.failure.notBeforeMs);
    return [...due, ...retries];
  }

  #startDue(): void {
    // Drop the queue if this node is no longer the Raft leader. Otherwise the last node in a
    // cluster-wide shutdown would run thousands of recoveries, each until its request timeout. The
    // next leader finds these segments again.
    if (!this.#deps.isRaftLeader()) this.#due = [];
    while (this.#startableCount > 0 && !this.#awaitsScheduler) {
      const count = Math.min(this.#startableCount, RECOVERY_BATCH_SIZE_MAX);
      const turn = this.#deps.clock.scheduler.admit("takeover", count * START_COST_MS);
      this.#awaitsScheduler = turn !== undefined;
      if (turn === undefined) this.#start(count);
      turn?.then(() => {
        this.#awaitsScheduler = false;
        if (this.#deps.isRaftLeader()) this.#start(count);
        this.#startDue();
      });
    }
  }

  get #startableCount(): number {
    return this.#isStopped ? 0 : Math.min(this.#due.length, RECOVERIES_MAX - this.#running.size);
  }

  #start(count: number): void {
    for (let left = count; left > 0 && this.#startableCount > 0; left--) {
      const { partition, open } = this.#due.pop()!;
      this.#recover(partition, open);
    }
  }

  /**
   * Resets all backoffs if any node's state has changed, and returns whether it has. A failed
   * recovery may succeed once a node returns or is declared lost.
   */
  #maybeResetBackoffs(isAlive: (node: number) => boolean): boolean {
    const { declaredLost, nodes } = this.#deps.metadata.state;
    const fingerprint = [...nodes.values()]
      .map(({ id, nodeEpoch }) => `${id} ${nodeEpoch} ${isAlive(id)} ${declaredLost.has(id)}`)
      .join();
    if (fingerprint === this.#lastFingerprint) return false;
    this.#lastFingerprint = fingerprint;
    this.#failures.clear();
    return true;
  }

  async #recover(partition: string, open: SegmentInfo): Promise<void> {
    const { clock } = this.#deps;
    const target = { partition, segment: open.number };
    const failure = this.#failures.get(partition);
    this.#running.add(partition);
    try {
      if (failure === undefined) this.#log.add("begun", target, { leader: open.leader });
      await this.#job.track(recoverSegment(this.#deps, target), partition);
      this.#failures.delete(partition);
      this.#log.add("done", target, { entries: open.count });
    } catch (error) {
      const count = (failure?.count ?? 0) + 1;
      const delayMs = BACKOFF.delayMs(count, this.#deps.random);
      const reason = (error as Error).message;
      this.#failures.set(partition, { count, notBeforeMs: clock.nowMs() + delayMs, reason });
      if (reason !== failure?.reason) this.#log.add("failed", target, { reason });
    } finally {
      this.#running.delete(partition);
      this.#startDue();
    }
  }
}

/**
 * Whether a failover (a *recovery*) must seal the open segment. Pure. It must in these cases:
 *
 * - Metadata already marks the segment as sealing.
 * - The segment has followers, and its leader is unresponsive, gone, or has restarted. A restarted
 *   process must not write to the segment.
 * - The segment has one replica, and its node is gone. Otherwise it waits for that node, since no
 *   other has the data.
 *
 * @param leader `undefined` if the node is gone: it was removed or declared lost.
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

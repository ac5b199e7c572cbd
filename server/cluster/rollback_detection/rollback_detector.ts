/**
 * Writes this node's rollback counter, tells it to the other nodes, and remembers theirs.
 *
 * @module
 */

import { type Clock, type Timer, u64 } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import type { LogStore } from "../../../storage/mod.ts";
import {
  binary,
  defineService,
  type Endpoints,
  type Hello,
  oneWay,
  type Peers,
  serve,
} from "../../rpc/mod.ts";
import { type PeerCounters, RollbackCounterLog } from "./rollback_counter_log.ts";

/**
 * How often a node that writes increments its counter, milliseconds. An older copy that lacks less than that may not
 * be recognized.
 */
export const COUNTER_EVERY_MS = 1000;
/** How often a node that writes nothing itself saves the counters of other nodes, milliseconds. */
const SAVE_EVERY_MS = 10_000;
/** How long to wait after a counter found no room, milliseconds. Each attempt costs a full disk more than a counter. */
const RETRY_MS = 10_000;

/** The message is the sender's highest durable counter. */
const ROLLBACK_RPC = defineService("rollback", { counter: oneWay({ request: binary(u64) }) });

/** What the detector needs to write and tell counters. */
export interface RollbackDetectorParts {
  clock: Clock;
  jobs: BackgroundJobs;
  peers: Pick<Peers, "nodeIds" | "helloOf" | "send">;
  /** Whether the incarnation was removed from the cluster. Then it never returns. */
  isRemoved: (incarnation: string) => boolean;
}

/** One per process. It remembers the counters of others from the beginning, and tells its own once it is started. */
export class RollbackDetector {
  readonly endpoints: Endpoints = serve(ROLLBACK_RPC, {
    counter: (counter, caller) => this.recordPeerCounter(caller, counter),
  });
  readonly #store: LogStore;
  readonly #log: RollbackCounterLog;
  readonly #peerCounters: PeerCounters;
  /** A counter of another node is not on disk yet. */
  #hasNews = false;
  #savedMs = -Infinity;
  #parts: RollbackDetectorParts | null = null;
  #job!: BackgroundJob;
  #timer: Timer | null = null;
  #isChecking = false;
  /** How long to wait until the next check, milliseconds. */
  #pauseMs = COUNTER_EVERY_MS;
  /** The highest durable counter of this node epoch. 0: none yet. */
  #durable = 0;
  /** The counter that was last sent on each connection. */
  readonly #sent: WeakMap<Hello, number> = new WeakMap();
  /** Appends to the store that were not counters: at the last check, and those that a durable counter covers. */
  #seen = 0;
  #covered = 0;

  private constructor(store: LogStore, log: RollbackCounterLog) {
    this.#store = store;
    this.#log = log;
    this.#peerCounters = new Map(log.previousPeerCounters);
  }

  /** Reads the counters in the directory. */
  static async open(store: LogStore): Promise<RollbackDetector> {
    return new RollbackDetector(store, await RollbackCounterLog.open(store));
  }

  /** The directory's counter when the process began. Handshakes contain it. */
  get counterAtStart(): number {
    return this.#log.counterAtStart;
  }

  /** Another node told its counter, which is durable there. */
  recordPeerCounter(
    { incarnation, nodeEpoch }: Pick<Hello, "incarnation" | "nodeEpoch">,
    counter: number,
  ): void {
    if (counter <= (this.#peerCounters.get(incarnation)?.counter ?? 0)) return;
    this.#peerCounters.set(incarnation, { nodeEpoch, counter });
    this.#hasNews = true;
  }

  /**
   * Whether a node has an older copy of its directory: the directory's counter is lower than one that an earlier node
   * epoch has told. (Counters of this same node epoch are newer than its handshake.)
   */
  isRolledBackCopy({ incarnation, nodeEpoch, rollbackCounter }: Hello): boolean {
    const known = this.#peerCounters.get(incarnation);
    return known !== undefined && known.nodeEpoch !== nodeEpoch &&
      known.counter > rollbackCounter;
  }

  /**
   * Begins to write counters. ⛔ Call it only after the cluster has registered this node epoch. Otherwise a copy that
   * is started beside its original would make the original look old.
   */
  start(parts: RollbackDetectorParts): void {
    this.#parts = parts;
    this.#job = parts.jobs.register({
      name: "rollback-counter",
      impact: "an older copy of this node's disk may not be detected",
      advice: "Free space on the node's disk",
      severity: "note",
    });
    this.nodesChanged();
  }

  stop(): void {
    this.#parts = null;
    this.#timer?.cancel();
    this.#timer = null;
  }

  /** The nodes changed. A node that is alone needs no counters. */
  nodesChanged(): void {
    if (this.#parts === null || this.#timer !== null || this.#isChecking) return;
    if (this.#parts.peers.nodeIds().length === 0) return this.#job.reset();
    this.#timer = this.#parts.clock.after(this.#pauseMs, () => {
      this.#timer = null;
      this.#writeAndSend(this.#parts!);
    });
  }

  async #writeAndSend(parts: RollbackDetectorParts): Promise<void> {
    this.#isChecking = true;
    this.#pauseMs = COUNTER_EVERY_MS;
    try {
      await this.#job.track(this.#maybeWrite(parts));
      if (this.#parts !== null) this.#sendToPeers(parts);
    } catch {
      // Usually the disk is full. A store that has failed reports that itself.
      this.#pauseMs = RETRY_MS;
    }
    this.#isChecking = false;
    if (this.#store.failure === null) this.nodesChanged();
  }

  /**
   * ⛔ A counter covers what was durable before it was written. Appends since the previous check may be in the same
   * commit cycle as the counter, and then a copy may have the counter without them. So they need another counter, a
   * second later. Counters themselves don't count as appends, and neither do the saved counters of others. Otherwise
   * nodes would keep each other awake.
   */
  async #maybeWrite({ clock, isRemoved }: RollbackDetectorParts): Promise<void> {
    const before = this.#seen;
    const accepted = this.#seen = this.#store.stats.appends - this.#log.appends;
    const isDue = accepted !== this.#covered;
    if (!isDue && !(this.#hasNews && clock.nowMs() - this.#savedMs >= SAVE_EVERY_MS)) return;
    for (const incarnation of this.#peerCounters.keys()) {
      if (isRemoved(incarnation)) this.#peerCounters.delete(incarnation);
    }
    this.#hasNews = false;
    try {
      const counter = await this.#log.write(this.#peerCounters);
      this.#savedMs = clock.nowMs();
      if (!isDue) return;
      this.#durable = counter;
      this.#covered = before;
    } catch (error) {
      this.#seen = before;
      this.#hasNews = true;
      throw error;
    }
  }

  /**
   * Sends the counter to the nodes that don't have the last one, because they were disconnected or their queue was
   * full.
   */
  #sendToPeers({ peers }: RollbackDetectorParts): void {
    if (this.#durable === 0) return;
    for (const id of peers.nodeIds()) {
      const hello = peers.helloOf(id);
      if (hello === undefined || this.#sent.get(hello) === this.#durable) continue;
      if (ROLLBACK_RPC.counter.send(peers, id, this.#durable)) this.#sent.set(hello, this.#durable);
    }
  }
}

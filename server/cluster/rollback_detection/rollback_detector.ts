/**
 * Writes this node's rollback counter, sends it to the peers, and records their counters.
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
 * Interval at which a node that is writing increments its counter, in milliseconds. A rollback by
 * less than this may go undetected.
 */
export const COUNTER_EVERY_MS = 1000;
/** Interval at which an idle node persists the peer counters, in milliseconds. */
const SAVE_EVERY_MS = 10_000;
/**
 * Backoff after writing the counter fails on a full disk, in milliseconds. It is long, because a
 * failed attempt uses up more disk space than a successful one.
 */
const RETRY_MS = 10_000;

/** The message is the sender's highest durable counter. */
const ROLLBACK_RPC = defineService("rollback", { counter: oneWay({ request: binary(u64) }) });

/** Dependencies of {@link RollbackDetector.start}. */
export interface RollbackDetectorDeps {
  clock: Clock;
  jobs: BackgroundJobs;
  peers: Pick<Peers, "nodeIds" | "helloOf" | "send">;
  /** Whether the incarnation was removed from the cluster, which is permanent. */
  isRemoved: (incarnation: string) => boolean;
}

/**
 * Owns the rollback counters. It records peer counters from the beginning, and sends its own after
 * {@link start}.
 */
export class RollbackDetector {
  readonly endpoints: Endpoints = serve(ROLLBACK_RPC, {
    counter: (counter, caller) => this.recordPeerCounter(caller, counter),
  });
  readonly #store: LogStore;
  readonly #log: RollbackCounterLog;
  readonly #peerCounters: PeerCounters;
  /** Whether a peer counter has changed since the last write. */
  #hasUnsaved = false;
  #savedMs = -Infinity;
  #deps: RollbackDetectorDeps | null = null;
  #job!: BackgroundJob;
  #timer: Timer | null = null;
  #isChecking = false;
  /** Delay until the next check, in milliseconds. */
  #delayMs = COUNTER_EVERY_MS;
  /** The highest durable counter of this node epoch, or 0 before the first write. */
  #durable = 0;
  /** The counter that was last sent on each connection. */
  readonly #sent: WeakMap<Hello, number> = new WeakMap();
  /**
   * The number of appends to the log store at the last check, without the rollback counter's own
   * writes.
   */
  #appendsSeen = 0;
  /** How many of the store's appends were durable before the last counter was written. */
  #appendsCovered = 0;

  private constructor(store: LogStore, log: RollbackCounterLog) {
    this.#store = store;
    this.#log = log;
    this.#peerCounters = new Map(log.previousPeerCounters);
  }

  /** Reads the counters in the directory. */
  static async open(store: LogStore): Promise<RollbackDetector> {
    return new RollbackDetector(store, await RollbackCounterLog.open(store));
  }

  /** The directory's counter at startup. It is sent in handshakes. */
  get counterAtStart(): number {
    return this.#log.counterAtStart;
  }

  /** Records a durable counter received from a peer. */
  recordPeerCounter(
    { incarnation, nodeEpoch }: Pick<Hello, "incarnation" | "nodeEpoch">,
    counter: number,
  ): void {
    if (counter <= (this.#peerCounters.get(incarnation)?.counter ?? 0)) return;
    this.#peerCounters.set(incarnation, { incarnation, nodeEpoch, counter });
    this.#hasUnsaved = true;
  }

  /**
   * Whether a peer's data directory was rolled back: the counter that it found at startup is lower
   * than one that an earlier process sent from the same directory. Counters that the current
   * process has sent don't count, because they naturally exceed its value at startup.
   */
  isRolledBackCopy({ incarnation, nodeEpoch, rollbackCounter }: Hello): boolean {
    const recorded = this.#peerCounters.get(incarnation);
    return recorded !== undefined && recorded.nodeEpoch !== nodeEpoch &&
      recorded.counter > rollbackCounter;
  }

  /**
   * Starts incrementing the rollback counter, by which peers detect an old copy of this data
   * directory. Call it only after the cluster has registered this process. Otherwise a copy that is
   * started alongside the original could advance its counter, and make the original look like the
   * old copy.
   */
  start(deps: RollbackDetectorDeps): void {
    this.#deps = deps;
    this.#job = deps.jobs.register({
      name: "rollback-counter",
      impact: "a rollback of this node's data directory may go undetected",
      advice: "Free space on the node's disk",
      severity: "note",
    });
    this.nodesChanged();
  }

  stop(): void {
    this.#deps = null;
    this.#timer?.cancel();
    this.#timer = null;
  }

  /** Handles a membership change. A node without peers writes no counters. */
  nodesChanged(): void {
    if (this.#deps === null || this.#timer !== null || this.#isChecking) return;
    if (this.#deps.peers.nodeIds().length === 0) return this.#job.reset();
    this.#timer = this.#deps.clock.after(this.#delayMs, () => {
      this.#timer = null;
      this.#writeAndSend(this.#deps!);
    });
  }

  async #writeAndSend(deps: RollbackDetectorDeps): Promise<void> {
    this.#isChecking = true;
    this.#delayMs = COUNTER_EVERY_MS;
    try {
      await this.#job.track(this.#maybeWrite(deps));
      if (this.#deps !== null) this.#sendToPeers(deps);
    } catch {
      // The usual cause is a full disk. A failed log store reports its own error.
      this.#delayMs = RETRY_MS;
    }
    this.#isChecking = false;
    if (this.#store.failure === null) this.nodesChanged();
  }

  /**
   * Writes the next rollback counter if there are appends that the last one doesn't cover. Also
   * saves new counters of peers from time to time.
   *
   * ⛔ A counter covers only the appends that were durable before it was written. More recent ones
   * may be written together with it, so a copy of the directory could have the counter without
   * them. The next call therefore writes another counter.
   *
   * The writes of this method don't count as appends. Otherwise idle nodes would trigger each
   * other's writes forever.
   */
  async #maybeWrite({ clock, isRemoved }: RollbackDetectorDeps): Promise<void> {
    const previous = this.#appendsSeen;
    const appendCount = this.#store.stats.appends - this.#log.appends;
    this.#appendsSeen = appendCount;
    const isDue = appendCount !== this.#appendsCovered;
    if (!isDue && !(this.#hasUnsaved && clock.nowMs() - this.#savedMs >= SAVE_EVERY_MS)) return;
    for (const incarnation of this.#peerCounters.keys()) {
      if (isRemoved(incarnation)) this.#peerCounters.delete(incarnation);
    }
    this.#hasUnsaved = false;
    try {
      const counter = await this.#log.write(this.#peerCounters);
      this.#savedMs = clock.nowMs();
      if (!isDue) return;
      this.#durable = counter;
      this.#appendsCovered = previous;
    } catch (error) {
      this.#appendsSeen = previous;
      this.#hasUnsaved = true;
      throw error;
    }
  }

  /**
   * Sends the latest counter to each peer that lacks it, including after a reconnect or a full send
   * queue.
   */
  #sendToPeers({ peers }: RollbackDetectorDeps): void {
    if (this.#durable === 0) return;
    for (const id of peers.nodeIds()) {
      const hello = peers.helloOf(id);
      if (hello === undefined || this.#sent.get(hello) === this.#durable) continue;
      if (ROLLBACK_RPC.counter.send(peers, id, this.#durable)) this.#sent.set(hello, this.#durable);
    }
  }
}

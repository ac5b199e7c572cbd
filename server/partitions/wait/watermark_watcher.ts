/**
 * Wakes fetches that wait for a partition to grow. If this node leads the partition, its writer reports new entries.
 * Otherwise this node keeps one call open at the leader, for all who wait here. Readers of committed messages wait for the
 * last stable offset, so the two kinds are watched apart.
 *
 * @module
 */

import { type Clock, SharedTimers, type Timer } from "../../../world/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../../common/mod.ts";
import { openSegmentOf, type SegmentInfo } from "../../metadata/mod.ts";
import { type Endpoints, serve } from "../../rpc/mod.ts";
import {
  LEADER_READ_RPC,
  leaderEndOffsetOf,
  ledBy,
  readAsLeader,
  readLeaderSegment,
} from "../read/leader_reads.ts";
import { visibleEndOffsetOf } from "../routing/watermarks.ts";
import type { DataWaitOptions, DataWaitTarget } from "./long_poll.ts";
import type { OpenSegmentRecords, ReadOpenRequest } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import type { Metrics } from "../../metrics/mod.ts";

/**
 * How long one call waits at the leader, milliseconds. A call stays open for that long after its clients have gone, and a
 * partition that this node leads is watched for as long: mostly they wait again soon.
 */
const REMOTE_POLL_MS = 5000;
/** A shorter wait ends on time, a longer one soon after that. */
const SHORT_MS = 100;
/** Pause after a failed call, unless metadata changes before, milliseconds. */
const RETRY_MS = 50;
/** Calls that wait at other nodes at the same time. Each one uses one of a connection's call slots. */
export const REMOTE_POLLS_MAX = 4096;
/** Polling interval for partitions without a waiting call, milliseconds. */
const POLL_MS = 1000;
/** After a takeover, clients that follow leaders have found this node within so long, milliseconds. */
export const POST_FAILOVER_PERIOD_MS = 1500;
/** Their longest wait meanwhile, milliseconds. */
export const POST_FAILOVER_WAIT_MS = 40;

/** One waiting fetch. It may wait for several partitions. */
export class WatermarkWait {
  /**
   * Resolves when there may be more entries. Also when the time is up, when a partition's metadata changed, and after
   * {@link cancel}.
   */
  readonly done: Promise<void>;
  /** See `DataWaitOptions`. */
  readonly followsLeaders: boolean;
  /** See `DataWait`. */
  isLast = false;
  #resolve!: () => void;
  #timer: Timer | null = null;
  /** Where it waits. */
  readonly #watched: WatchedPartition[] = [];
  #hasEnded = false;

  constructor({ followsLeaders = false }: DataWaitOptions = {}) {
    this.followsLeaders = followsLeaders;
    this.done = new Promise((resolve) => this.#resolve = resolve);
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Waits for an entry at `offset`, too. */
  add(watched: WatchedPartition, offset: number): void {
    this.#watched.push(watched);
    // A request may name a partition twice.
    watched.waits.set(this, Math.min(offset, watched.waits.get(this) ?? Infinity));
    // The partition may have grown since the caller's fetch.
    if (offset < watched.end) this.cancel();
  }

  /** Ends the wait after `timeoutMs`. */
  arm(timers: Pick<Clock, "after">, timeoutMs: number): void {
    this.#timer = timers.after(timeoutMs, () => this.cancel());
  }

  /** Ends the wait immediately. Does nothing if it has ended. */
  cancel(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer?.cancel();
    for (const { waits } of this.#watched) waits.delete(this);
    this.#resolve();
  }
}

/** A partition's open segment, and the fetches that wait for it to grow. */
class WatchedPartition {
  /** The known end applies to this segment only: the partition may have been re-created. */
  readonly segment: SegmentInfo | undefined;
  readonly isUncommitted: boolean;
  /** Entries before this offset are known to be there for these readers. */
  end = 0;
  /** Waits with their offsets, all at or after `end`. */
  readonly waits: Map<WatermarkWait, number> = new Map();

  constructor(segment: SegmentInfo | undefined, isUncommitted: boolean) {
    this.isUncommitted = isUncommitted;
    this.segment = segment;
  }

  /** Sets the high watermark, and wakes those who wait for an entry before it. */
  advance(end: number): void {
    if (end <= this.end) return;
    this.end = end;
    for (const [wait, offset] of this.waits) if (offset < end) wait.cancel();
  }

  wakeAll(): void {
    for (const wait of [...this.waits.keys()]) wait.cancel();
  }
}

/** One per node. */
export class WatermarkWatcher {
  readonly #routes: Routes;
  readonly #clock: Clock;
  /** A consumer waits anew after each message. */
  readonly #timers: SharedTimers;
  /** For readers of committed messages, and for those of all. */
  readonly #committed: Map<string, WatchedPartition> = new Map();
  readonly #uncommitted: Map<string, WatchedPartition> = new Map();
  #asks = 0;
  #shortWaitsUntilMs = -Infinity;
  #isClosed = false;
  readonly metrics: Metrics = [
    {
      limit: "remote_waits",
      what: "long polls that it forwards to other leaders",
      advice: "At the limit its consumers get new messages up to a second late. " +
        "Add nodes to its zone, or let some consumers read at the leaders",
      max: REMOTE_POLLS_MAX,
      use: () => ({ used: this.#asks }),
    },
  ];

  constructor(routes: Routes, clock: Clock) {
    this.#routes = routes;
    this.#clock = clock;
    this.#timers = new SharedTimers(clock);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Number of waits for all partitions. */
  get size(): number {
    let size = 0;
    for (const watched of this.#allWatched()) size += watched.waits.size;
    return size;
  }

  /** Waits until the partition has a committed entry at `offset`, or the time is up. The partition must exist. */
  wait(partition: string, offset: number, timeoutMs: number): WatermarkWait {
    return this.waitForAny([{ partition, offset }], timeoutMs);
  }

  /** The same until one of the partitions has such an entry. */
  waitForAny(
    places: readonly DataWaitTarget[],
    timeoutMs: number,
    options?: DataWaitOptions,
  ): WatermarkWait {
    const wait = new WatermarkWait(options);
    if (wait.followsLeaders && this.#clock.nowMs() < this.#shortWaitsUntilMs) {
      wait.isLast = true;
      timeoutMs = Math.min(timeoutMs, POST_FAILOVER_WAIT_MS);
    }
    for (const { isUncommitted = false, partition, offset } of places) {
      if (!wait.hasEnded) wait.add(this.#watch(partition, isUncommitted), offset);
    }
    if (this.#isClosed) wait.cancel();
    if (!wait.hasEnded) wait.arm(timeoutMs < SHORT_MS ? this.#clock : this.#timers, timeoutMs);
    return wait;
  }

  /** A partition was taken over: ends the waits of clients that follow leaders, and keeps their next ones short. */
  hurry(): void {
    const nowMs = this.#clock.nowMs();
    const wasWaitShortened = nowMs < this.#shortWaitsUntilMs;
    this.#shortWaitsUntilMs = nowMs + POST_FAILOVER_PERIOD_MS;
    if (wasWaitShortened) return;
    for (const { waits } of this.#allWatched()) {
      for (const wait of waits.keys()) {
        if (!wait.followsLeaders) continue;
        wait.isLast = true;
        wait.cancel();
      }
    }
  }

  #allWatched(): WatchedPartition[] {
    return [...this.#committed.values(), ...this.#uncommitted.values()];
  }

  #watchedBy(isUncommitted: boolean): Map<string, WatchedPartition> {
    return isUncommitted ? this.#uncommitted : this.#committed;
  }

  #watch(partition: string, isUncommitted: boolean): WatchedPartition {
    const segment = openSegmentAt(this.#routes, partition);
    const known = this.#watchedBy(isUncommitted).get(partition);
    if (known !== undefined) {
      if (known.segment === segment && this.#isFollowed(partition, known)) return known;
      known.wakeAll();
    }
    const watched = new WatchedPartition(segment, isUncommitted);
    this.#watchedBy(isUncommitted).set(partition, watched);
    this.#follow(partition, watched);
    return watched;
  }

  /** ⛔ While nobody waited, this node may have lost its lease, and with that the news of the partition's growth. */
  #isFollowed(partition: string, { segment, waits }: WatchedPartition): boolean {
    if (waits.size > 0 || segment?.leader !== this.#routes.nodeId) return true;
    const led = this.#routes.segments.led(partition);
    return led?.number === segment.number && led.writer.hasLease;
  }

  /**
   * Reports the readable end of a partition that this node leads. Called in every commit cycle, so it is cheap if
   * nobody waits.
   */
  grown(partition: string, end: number, lastStableOffset: number = end): void {
    if (this.#uncommitted.size > 0) this.#uncommitted.get(partition)?.advance(end);
    if (this.#committed.size > 0) {
      this.#committed.get(partition)?.advance(Math.min(end, lastStableOffset));
    }
  }

  /** Ends all waits. Later ones end at once. */
  close(): void {
    this.#isClosed = true;
    for (const watched of this.#allWatched()) watched.wakeAll();
  }

  /** Runs as long as there are waits and the partition's open segment is the same. */
  async #follow(partition: string, watched: WatchedPartition): Promise<void> {
    await undefined; // the caller adds the first wait after this call
    let change: Promise<void> | null = null;
    while (watched.waits.size > 0 && !this.#isClosed) {
      const { segment } = watched;
      if (segment === undefined || openSegmentAt(this.#routes, partition) !== segment) break;
      change ??= this.#routes.changeOf(partition, REMOTE_POLL_MS).then(() => {
        change = null;
      });
      await Promise.race([this.#news(partition, { segment, watched, change }), change])
        .catch(() => this.#routes.changeOf(partition, RETRY_MS));
    }
    watched.wakeAll();
    const all = this.#watchedBy(watched.isUncommitted);
    if (all.get(partition) === watched) all.delete(partition);
  }

  /** Gets the high watermark from the segment's leader, and waits for it to grow. `change`: of metadata. */
  async #news(
    partition: string,
    { change, segment, watched }: {
      change: Promise<void>;
      segment: SegmentInfo;
      watched: WatchedPartition;
    },
  ): Promise<void> {
    const { nodeId, segments } = this.#routes;
    const firstUnstableOffset = watched.isUncommitted
      ? null
      : this.#routes.partitionNow(partition)?.firstUnstableOffset;
    watched.advance(firstUnstableOffset ?? segment.baseOffset);
    if (watched.waits.size === 0) return;
    if (segment.leader === nodeId) {
      const led = segments.led(partition);
      // The segment isn't open yet, or no longer: wait for metadata, or for its opening.
      if (led?.number !== segment.number) return await this.#routes.changeOf(partition, RETRY_MS);
      // ⛔ Without a lease another node may lead the partition by now, so this node doesn't know its end. The waiting
      // fetches run again and report that.
      if (!led.writer.hasLease) return watched.wakeAll();
      this.grown(partition, led.readableEndOffset, led.lastStableOffset);
      return await change; // meanwhile `grown` is called
    }
    if (this.#asks < REMOTE_POLLS_MAX) {
      return await this.#ask(partition, { segment, watched, waitMs: REMOTE_POLL_MS });
    }
    const { end } = watched;
    await this.#ask(partition, { segment, watched, waitMs: 0 });
    if (watched.end === end) await this.#routes.changeOf(partition, POLL_MS);
  }

  /** One call to the segment's leader. */
  async #ask(
    partition: string,
    { segment, watched, waitMs }: {
      segment: SegmentInfo;
      watched: WatchedPartition;
      waitMs: number;
    },
  ): Promise<void> {
    const { peers } = this.#routes;
    const followed = this.#routes.followed.of(this.#routes.partitionNow(partition)!);
    // A woken consumer waits again at once. It would cost a second call to learn again what the last response said.
    const { committed } = followed;
    if (committed !== null) watched.advance(visibleEndOffsetOf(committed, watched));
    if (watched.waits.size === 0) return;
    const nothing = {
      offset: watched.end,
      count: 0,
      maxBytes: 0,
      isUncommitted: watched.isUncommitted,
    };
    const request = { partition, segment: segment.number, ...nothing, waitMs };
    const timeoutMs = waitMs + REQUEST_TIMEOUT_MS;
    const isWaiting = waitMs > 0;
    if (isWaiting) this.#asks++;
    let reply: OpenSegmentRecords | null;
    try {
      reply = await LEADER_READ_RPC.readOpen.call(peers, segment.leader, request, { timeoutMs });
    } finally {
      if (isWaiting) this.#asks--;
    }
    if (reply === null) return await this.#routes.changeOf(partition, RETRY_MS);
    followed.learn(reply);
    watched.advance(visibleEndOffsetOf(reply, watched));
  }
}

/**
 * Serves another node's read at the leader. A request with a wait is the long poll of that node's watcher, which only wakes
 * clients. It learns how much is committed, and not that there is no more. So no majority has to confirm the response.
 */
export async function longPollAsLeader(
  { routes, watermarkWatcher }: { routes: Routes; watermarkWatcher: WatermarkWatcher },
  request: ReadOpenRequest,
): Promise<OpenSegmentRecords | null> {
  const { offset, waitMs } = request;
  if (waitMs === 0) return await readAsLeader(routes, request);
  const led = ledBy(routes, request);
  if (!led?.writer.mayBeEnd) return null;
  if (offset >= leaderEndOffsetOf(led, request)) {
    await watermarkWatcher.waitForAny([request], waitMs).done;
  }
  if (ledBy(routes, request) !== led || !led.writer.mayBeEnd) return null;
  return await readLeaderSegment(routes, led, request);
}

function openSegmentAt(routes: Routes, partition: string): SegmentInfo | undefined {
  const known = routes.partitionNow(partition);
  return known && openSegmentOf(known);
}

/** Serves {@link LEADER_READ_RPC}. */
export function serveLeaderReads(routes: Routes, watermarkWatcher: WatermarkWatcher): Endpoints {
  return serve(LEADER_READ_RPC, {
    readOpen: (request) => longPollAsLeader({ routes, watermarkWatcher }, request),
  });
}

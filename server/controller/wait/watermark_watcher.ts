/**
 * Wakes fetches that are waiting for new data. On the leader, the segment writer reports new
 * messages. Any other node keeps one long poll open to the leader, shared by all its waiting
 * fetches. The two isolation levels are tracked separately, because `read_committed` consumers wait
 * for the last stable offset.
 *
 * @module
 */

import {
  type Clock,
  Link,
  LinkedList,
  NO_ITEMS,
  SharedTimers,
  type Timer,
  withItem,
} from "../../../world/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../../common/mod.ts";
import { openSegmentOf, type SegmentInfo } from "../../metadata/mod.ts";
import { type Endpoints, serve } from "../../rpc/mod.ts";
import {
  LEADER_READ_RPC,
  leaderEndOffsetOf,
  ledBy,
  readAsLeader,
  readLeaderSegment,
} from "../fetch/leader_reads.ts";
import { visibleEndOffsetOf } from "../routing/watermarks.ts";
import type { DataWaitOptions, DataWaitTarget, Readiness } from "./long_poll.ts";
import type { OpenSegmentRecords, ReadOpenRequest } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import type { Metrics } from "../../metrics/mod.ts";

/**
 * Duration of a long poll to the leader, in milliseconds. A partition, local or remote, stays
 * watched for up to this long after its last fetch ends, because clients usually fetch again soon.
 */
const REMOTE_POLL_MS = 5000;
/** Backoff after a failed RPC, unless metadata changes first, in milliseconds. */
const RETRY_MS = 50;
/**
 * Maximum number of concurrent long polls to other nodes. Each uses one RPC slot of its connection.
 */
export const REMOTE_POLLS_MAX = 4096;
/** Polling interval for partitions beyond {@link REMOTE_POLLS_MAX}, in milliseconds. */
const POLL_MS = 1000;
/** Time that Kafka clients need to find the new leader after a failover, in milliseconds. */
export const POST_FAILOVER_PERIOD_MS = 1500;
/** Maximum wait of a Kafka fetch during {@link POST_FAILOVER_PERIOD_MS}, in milliseconds. */
export const POST_FAILOVER_WAIT_MS = 40;

/** A wait's place in one partition. */
interface Registration {
  readonly wait: WatermarkWait;
  /** The index of the target. */
  readonly index: number;
  offset: number;
}

/** The wait of one fetch, for one or more partitions. */
export class WatermarkWait {
  /**
   * Resolves when there may be new data. It also resolves on timeout, on a change of a partition's
   * metadata, and on {@link cancel}.
   */
  readonly done: Promise<void>;
  /** See `DataWaitOptions`. */
  readonly followsLeaders: boolean;
  readonly onReadiness: DataWaitOptions["onReadiness"];
  /** See `DataWait`. */
  isLast = false;
  #resolve!: () => void;
  #timer: Timer | null = null;
  #links: readonly Link<Registration>[] = NO_ITEMS;
  #hasEnded = false;

  constructor({ followsLeaders = false, onReadiness }: DataWaitOptions = {}) {
    this.onReadiness = onReadiness;
    this.followsLeaders = followsLeaders;
    this.done = new Promise((resolve) => this.#resolve = resolve);
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Registers the wait for a message at `offset` in a partition. */
  add(watched: WatchedPartition, offset: number): void {
    let link = watched.registrations.last;
    // A request may list a partition twice.
    if (link?.value.wait === this) link.value.offset = Math.min(offset, link.value.offset);
    else {
      link = new Link({ wait: this, index: this.#links.length, offset });
      watched.registrations.append(link);
      this.#links = withItem(this.#links, link);
    }
    // New data may have arrived since the caller's fetch.
    if (watched.readinessAt(offset) !== "idle") this.notify(watched, link.value);
  }

  /** Called when the end offset or the leader state of a partition changes. */
  notify(watched: WatchedPartition, { index, offset }: Registration): void {
    if (this.#hasEnded) return;
    if (this.onReadiness !== undefined) this.onReadiness(index, watched.readinessAt(offset));
    else if (offset < watched.end) this.cancel();
  }

  /** Ends the wait after `timeoutMs`. */
  arm(timers: Pick<Clock, "after">, timeoutMs: number): void {
    this.#timer = timers.after(timeoutMs, () => this.cancel());
  }

  /** Ends the wait immediately. Idempotent. */
  cancel(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer?.cancel();
    // `forEach` is faster here than a `for` loop. After one call with thousands of partitions, V8
    // would optimize only the loop. Each later call would enter that code, and be deoptimized when
    // the loop ends.
    this.#links.forEach((link) => link.remove());
    this.#resolve();
  }
}

/** A partition's open segment, and the fetches that are waiting for new data in it. */
class WatchedPartition {
  /** `end` is valid only for this segment, because the topic may be re-created. */
  readonly segment: SegmentInfo | undefined;
  readonly isUncommitted: boolean;
  /** The highest known readable end offset at this isolation level. */
  end = 0;
  /**
   * Number of consecutive failures to get `end` from the leader, or `null` before the first result.
   */
  #failures: number | null = null;
  readonly registrations: LinkedList<Registration> = new LinkedList();

  constructor(segment: SegmentInfo | undefined, isUncommitted: boolean) {
    this.isUncommitted = isUncommitted;
    this.segment = segment;
  }

  get waits(): WatermarkWait[] {
    return this.registrations.toArray().map(({ wait }) => wait);
  }

  /** Advances the end offset, and wakes the waits below it. */
  advance(end: number): void {
    if (end <= this.end) return;
    this.end = end;
    for (const each of this.registrations.toArray()) {
      if (each.offset < end) each.wait.notify(this, each);
    }
  }

  get isUnavailable(): boolean {
    return (this.#failures ?? 0) > 0;
  }

  /**
   * Backoff after a failure. It grows for `onReadiness` waits, which stay registered during a long
   * outage.
   */
  get retryMs(): number {
    if (this.waits.some((wait) => wait.onReadiness === undefined)) return RETRY_MS;
    return Math.min(POLL_MS, RETRY_MS * (this.#failures || 1));
  }

  readinessAt(offset: number): Readiness {
    if (this.isUnavailable) return "unavailable";
    const isBeyondEnd = offset > this.end && this.#failures === 0;
    return offset < this.end || isBeyondEnd ? "readable" : "idle";
  }

  /** Records whether the leader has reported its end offset. */
  onLeaderResult(isAvailable: boolean): void {
    const isChanged = this.#failures === null || isAvailable === this.isUnavailable;
    this.#failures = isAvailable ? 0 : (this.#failures ?? 0) + 1;
    if (isChanged) this.registrations.toArray().forEach((each) => each.wait.notify(this, each));
  }

  wakeAll(): void {
    for (const wait of this.waits) wait.cancel();
  }
}

/** Owns a node's waiting fetches, and the long polls to remote leaders that serve them. */
export class WatermarkWatcher {
  readonly #routes: Routes;
  /**
   * The waits share their timers, because a tailing consumer starts a new wait after each message.
   */
  readonly #timers: SharedTimers;
  /** The watched partitions for `read_committed` and `read_uncommitted`, respectively. */
  readonly #committed: Map<string, WatchedPartition> = new Map();
  readonly #uncommitted: Map<string, WatchedPartition> = new Map();
  #pendingPolls = 0;
  #shortWaitsUntilMs = -Infinity;
  #isClosed = false;
  readonly metrics: Metrics = [
    {
      limit: "remote_waits",
      what: "long polls forwarded to other leaders",
      advice: "At the limit, consumers receive new messages up to one second late. " +
        "Add nodes to the zone, or have some consumers fetch from the leaders",
      max: REMOTE_POLLS_MAX,
      use: () => ({ used: this.#pendingPolls }),
    },
  ];

  constructor(routes: Routes) {
    this.#routes = routes;
    this.#timers = new SharedTimers(routes.clock);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Total number of waits across all partitions. */
  get size(): number {
    let size = 0;
    for (const watched of this.#allWatched()) size += watched.registrations.size;
    return size;
  }

  /**
   * Waits until any of the partitions has a committed message at its offset, or the timeout. They
   * must exist.
   */
  waitForAny(
    targets: readonly DataWaitTarget[],
    timeoutMs: number,
    options?: DataWaitOptions,
  ): WatermarkWait {
    const wait = new WatermarkWait(options);
    if (wait.followsLeaders && this.#routes.clock.nowMs() < this.#shortWaitsUntilMs) {
      wait.isLast = true;
      timeoutMs = Math.min(timeoutMs, POST_FAILOVER_WAIT_MS);
    }
    // Not a `for` loop: see `WatermarkWait.cancel()`.
    targets.forEach(({ isUncommitted = false, partition, offset }) => {
      if (!wait.hasEnded) wait.add(this.#watch(partition, isUncommitted), offset);
    });
    if (this.#isClosed) wait.cancel();
    if (!wait.hasEnded) wait.arm(this.#timers, timeoutMs);
    return wait;
  }

  /**
   * Called on a failover. Ends the waits of clients that follow leaders, and shortens their next
   * waits.
   */
  shortenWaits(): void {
    const nowMs = this.#routes.clock.nowMs();
    const wasWaitShortened = nowMs < this.#shortWaitsUntilMs;
    this.#shortWaitsUntilMs = nowMs + POST_FAILOVER_PERIOD_MS;
    if (wasWaitShortened) return;
    for (const { waits } of this.#allWatched()) {
      for (const wait of waits) {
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
    const existing = this.#watchedBy(isUncommitted).get(partition);
    if (existing !== undefined) {
      if (existing.segment === segment && this.#isFollowed(partition, existing)) return existing;
      existing.wakeAll();
    }
    const watched = new WatchedPartition(segment, isUncommitted);
    this.#watchedBy(isUncommitted).set(partition, watched);
    this.#follow(partition, watched);
    return watched;
  }

  /**
   * Whether the watched partition still receives updates. This node may have lost its lease while
   * no fetch was waiting.
   */
  #isFollowed(partition: string, { registrations, segment }: WatchedPartition): boolean {
    if (registrations.size > 0 || segment?.leader !== this.#routes.nodeId) return true;
    const led = this.#routes.segments.leaderSegment(partition);
    return led?.number === segment.number && led.writer.hasLease;
  }

  /**
   * Reports the readable end offset of a partition that this node leads. Called on every commit, so
   * it must be cheap when no fetch is waiting.
   */
  onNewData(partition: string, end: number, lastStableOffset: number = end): void {
    if (this.#uncommitted.size > 0) this.#uncommitted.get(partition)?.advance(end);
    if (this.#committed.size > 0) {
      this.#committed.get(partition)?.advance(Math.min(end, lastStableOffset));
    }
  }

  /** Ends all waits. Later waits end immediately. */
  close(): void {
    this.#isClosed = true;
    for (const watched of this.#allWatched()) watched.wakeAll();
  }

  /** Watches the partition for as long as it has waits and its open segment is unchanged. */
  async #follow(partition: string, watched: WatchedPartition): Promise<void> {
    await undefined; // let the caller add the first wait
    let change: Promise<void> | null = null;
    while (watched.registrations.size > 0 && !this.#isClosed) {
      const { segment } = watched;
      if (segment === undefined || openSegmentAt(this.#routes, partition) !== segment) break;
      change ??= this.#routes.changeOf(partition, REMOTE_POLL_MS).then(() => {
        change = null;
      });
      await Promise.race([this.#awaitNewData(partition, { segment, watched, change }), change])
        .catch(() => this.#backOff(partition, watched));
    }
    watched.wakeAll();
    const all = this.#watchedBy(watched.isUncommitted);
    if (all.get(partition) === watched) all.delete(partition);
  }

  /**
   * Gets the high watermark from the leader and waits for it to advance. `change` resolves on a
   * metadata change.
   */
  async #awaitNewData(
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
    if (watched.registrations.size === 0) return;
    if (segment.leader === nodeId) {
      const led = segments.leaderSegment(partition);
      // The segment is not yet open, or already closed. Retry after a metadata change or the
      // backoff.
      if (led?.number !== segment.number) return await this.#backOff(partition, watched);
      // Without a lease, another node may have become leader, so the local high watermark may be
      // stale. Wake the fetches, which then retry and report the error.
      if (!led.writer.hasLease) {
        for (const wait of watched.waits) if (wait.onReadiness === undefined) wait.cancel();
        if (watched.registrations.size > 0) await this.#backOff(partition, watched);
        return;
      }
      this.onNewData(partition, led.readableEndOffset, led.lastStableOffset);
      watched.onLeaderResult(true);
      return await change; // the writer reports new data in the meantime
    }
    if (this.#pendingPolls < REMOTE_POLLS_MAX) {
      // A short poll detects the end of an outage even if the partition is idle.
      const waitMs = watched.isUnavailable ? RETRY_MS : REMOTE_POLL_MS;
      return await this.#pollLeader(partition, { segment, watched, waitMs });
    }
    const { end } = watched;
    await this.#pollLeader(partition, { segment, watched, waitMs: 0 });
    if (watched.end === end) await this.#routes.changeOf(partition, POLL_MS);
  }

  /** Sends one long poll to the segment's leader. */
  async #pollLeader(
    partition: string,
    { segment, watched, waitMs }: {
      segment: SegmentInfo;
      watched: WatchedPartition;
      waitMs: number;
    },
  ): Promise<void> {
    const { peers } = this.#routes;
    const followed = this.#routes.followed.of(this.#routes.partitionNow(partition)!);
    // A woken consumer waits again immediately. Start from the last response, which saves a round
    // trip.
    const { committed } = followed;
    if (committed !== null) watched.advance(visibleEndOffsetOf(committed, watched));
    if (watched.registrations.size === 0) return;
    const emptyRead = {
      offset: watched.end,
      count: 0,
      maxBytes: 0,
      isUncommitted: watched.isUncommitted,
    };
    const request = { partition, segment: segment.number, ...emptyRead, waitMs };
    const timeoutMs = waitMs + REQUEST_TIMEOUT_MS;
    const isWaiting = waitMs > 0;
    if (isWaiting) this.#pendingPolls++;
    let response: OpenSegmentRecords | null;
    try {
      response = await LEADER_READ_RPC.readOpen.call(peers, segment.leader, request, { timeoutMs });
    } catch {
      response = null;
    } finally {
      if (isWaiting) this.#pendingPolls--;
    }
    if (response === null) return await this.#backOff(partition, watched);
    followed.learn(response);
    watched.advance(visibleEndOffsetOf(response, watched));
    watched.onLeaderResult(true);
  }

  #backOff(partition: string, watched: WatchedPartition): Promise<void> {
    watched.onLeaderResult(false);
    return this.#routes.changeOf(partition, watched.retryMs);
  }
}

/**
 * Serves a leader read for another node. A request with `waitMs` is a long poll from that node's
 * watcher, which uses the result only to wake its fetches. A lower bound of the high watermark is
 * sufficient for that, so no leadership check is required.
 */
export async function longPollAsLeader(
  { routes, watermarkWatcher }: { routes: Routes; watermarkWatcher: WatermarkWatcher },
  request: ReadOpenRequest,
): Promise<OpenSegmentRecords | null> {
  const { offset, waitMs } = request;
  if (waitMs === 0) return await readAsLeader(routes, request);
  const led = ledBy(routes, request);
  if (!led?.writer.isActiveLeader) return null;
  if (offset >= leaderEndOffsetOf(led, request)) {
    await watermarkWatcher.waitForAny([request], waitMs).done;
  }
  if (ledBy(routes, request) !== led || !led.writer.isActiveLeader) return null;
  return await readLeaderSegment(routes, led, request);
}

function openSegmentAt(routes: Routes, partition: string): SegmentInfo | undefined {
  const info = routes.partitionNow(partition);
  return info && openSegmentOf(info);
}

/** Serves {@link LEADER_READ_RPC}. */
export function serveLeaderReads(routes: Routes, watermarkWatcher: WatermarkWatcher): Endpoints {
  return serve(LEADER_READ_RPC, {
    readOpen: (request) => longPollAsLeader({ routes, watermarkWatcher }, request),
  });
}

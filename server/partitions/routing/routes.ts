/**
 * Calls the leader of a partition's open segment, and handles what can happen on the way: failovers, rollovers, lost
 * connections.
 *
 * @module
 */

import { Backoff, type Clock, nextTurn, type Random, type Timer } from "../../../world/mod.ts";
import {
  type JoinTransaction,
  type MemoryBudget,
  NotLeaderError,
  OutcomeUnknownError,
  type PartitionWithEpoch,
  REQUEST_TIMEOUT_MS,
  SegmentClosedError,
  TopicRecreatedError,
  UnavailableError,
  UnknownTopicError,
  valueOf,
} from "../../common/mod.ts";
import {
  isCompacted,
  type Metadata,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  TOPIC_SETTINGS,
  TopicIds,
} from "../../metadata/mod.ts";
import {
  CallTimeoutError,
  ConnectionLostError,
  OverloadedError,
  type Peers,
  PeerUnavailableError,
  RemoteError,
  RpcCode,
} from "../../rpc/mod.ts";
import type { DecompressionBudget } from "../../records/mod.ts";
import type { Segments } from "../../replication/mod.ts";
import { type RangeCache, ReadBuffers } from "../cache/mod.ts";
import { FollowedSegments } from "./followed_segments.ts";
import { ZoneTraffic } from "./zone_traffic.ts";

/**
 * How long to wait for new metadata before the same leader is called again. It starts short: at a
 * rollover this node may learn of the next leader a moment before that node does. Then it grows.
 */
const BACKOFF = new Backoff({ minMs: 1, maxMs: 250 });

/** The same while the leader isn't connected, milliseconds. Its connection ends the wait. */
const RETRY_AWAY_MS = 1000;

/** After a request has waited for a leader in vain, others fail at once for so long, milliseconds. */
const UNAVAILABLE_FOR_MS = 10_000;

/** Bounds of how old metadata may be where a compacted topic is read, milliseconds. */
const METADATA_AGE_MS = { min: 1000, max: 3_600_000 } as const;

/** What routing needs of a node. */
export interface RoutesParts {
  nodeId: number;
  clusterId: string;
  metadata: Metadata;
  segments: Segments;
  peers: Peers;
  clock: Clock;
  random: Random;
  unpacking: DecompressionBudget;
  memory: MemoryBudget;
  cache: RangeCache;
  joinTransaction: JoinTransaction;
}

/**
 * Asks the leader of a segment. `null`, `NotLeaderError` or `SegmentClosedError`: it isn't the leader (any more), and
 * has done nothing.
 */
export type Attempt<T> = (segment: SegmentInfo, timeoutMs: number) => Promise<T | null>;

interface LeaderCall<T> {
  readonly partition: string;
  readonly attempt: Attempt<T>;
  readonly isRead: boolean;
  readonly deadlineMs: number;
}

/** Counts the calls to each node that are made for clients. A node that stops waits until there are none. */
export class ForwardedRequests {
  readonly #counts: Map<number, number> = new Map();
  #waiting: { node: number; resolve: () => void }[] = [];

  begin(node: number): void {
    this.#counts.set(node, (this.#counts.get(node) ?? 0) + 1);
  }

  end(node: number): void {
    const left = this.#counts.get(node)! - 1;
    if (left > 0) return void this.#counts.set(node, left);
    this.#counts.delete(node);
    if (this.#waiting.length === 0) return;
    const over = this.#waiting.filter((waiting) => waiting.node === node);
    this.#waiting = this.#waiting.filter((waiting) => waiting.node !== node);
    for (const { resolve } of over) resolve();
  }

  /** Resolves when no call to the node is open. */
  drained(node: number): Promise<void> {
    if (!this.#counts.has(node)) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push({ node, resolve }));
  }
}

/** One per node. */
export class Routes {
  readonly nodeId: number;
  readonly segments: Segments;
  readonly peers: Peers;
  readonly topicIds: TopicIds;
  readonly unpacking: DecompressionBudget;
  readonly memory: MemoryBudget;
  readonly joinTransaction: JoinTransaction;
  readonly followed: FollowedSegments = new FollowedSegments();
  readonly zones: ZoneTraffic;
  readonly buffers: ReadBuffers;
  readonly cache: RangeCache;
  readonly forwarded: ForwardedRequests = new ForwardedRequests();
  readonly #metadata: Metadata;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #startMs: number;
  /** Nodes without a connection for which requests wait. */
  readonly #awaited: Set<number> = new Set();
  /**
   * Open segments that were unavailable for a whole request, with the time of the last such request. A success removes
   * them.
   */
  readonly #unavailable = {
    reads: new WeakMap<SegmentInfo, number>(),
    writes: new WeakMap<SegmentInfo, number>(),
    lastMs: -Infinity,
  };

  constructor(parts: RoutesParts) {
    this.nodeId = parts.nodeId;
    this.segments = parts.segments;
    this.peers = parts.peers;
    this.topicIds = new TopicIds(parts.clusterId);
    this.unpacking = parts.unpacking;
    this.memory = parts.memory;
    this.joinTransaction = parts.joinTransaction;
    this.#metadata = parts.metadata;
    this.#clock = parts.clock;
    this.#random = parts.random;
    this.zones = new ZoneTraffic(this.nodeId, (id) => this.#metadata.state.nodes.get(id)?.zone);
    this.buffers = new ReadBuffers(parts.clock);
    this.cache = parts.cache;
    this.#startMs = parts.clock.nowMs();
  }

  nowMs(): number {
    return this.#clock.nowMs();
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#clock.after(delayMs, task);
  }

  /** Resolves when others have had their turn. */
  nextTurn(): Promise<void> {
    return nextTurn(this.#clock);
  }

  /** The partition in this node's present metadata. */
  partitionNow(partition: string): PartitionInfo | undefined {
    return this.#metadata.state.partitions.get(partition);
  }

  /** Whether the partition was deleted, as far as this node knows. */
  isDeleted({ topicEpoch, partition }: PartitionWithEpoch): boolean {
    return this.#metadata.state.topicEpochOf(partition) > topicEpoch;
  }

  /**
   * ⛔ Whether metadata must be refreshed before the partition is read. Otherwise a node that is cut off serves a value from
   * an old log, and the reader goes on at another node, where the value's tombstone is gone already.
   */
  mayMissTombstones({ topic }: PartitionInfo): boolean {
    if (!isCompacted(topic)) return false;
    const { max, min } = METADATA_AGE_MS;
    const tombstoneMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, topic.settings);
    const ageMsMax = Math.min(Math.max(tombstoneMs / 2, min), max);
    return this.#clock.nowMs() - this.#metadata.refreshedMs > ageMsMax;
  }

  /** After a read has failed: whether the segment has another log by now. Other nodes may know that before this one. */
  async isReplaced(partition: PartitionInfo, segment: SegmentInfo): Promise<boolean> {
    const mayBeRewritten = isCompacted(partition.topic) || segment.stateBytes !== undefined ||
      partition.compaction.generation > 0 || partition.queuesSegment !== null;
    if (!mayBeRewritten) return false;
    const { generation, number } = segment;
    const target = { partition: partition.name, segment: number, generation };
    if (!this.#metadata.state.isGone(target)) await this.refresh("a read failed").catch(() => {});
    return this.#metadata.state.isGone(target);
  }

  /** Whether requests for any segment may fail at once. Only a success of {@link callLeader} ends that. */
  get hasUnavailable(): boolean {
    const { lastMs } = this.#unavailable;
    return lastMs > -Infinity && this.#clock.nowMs() - lastMs < UNAVAILABLE_FOR_MS;
  }

  /** Resolves at the next change of the partition's metadata, or after `timeoutMs`. */
  changeOf(partition: string, timeoutMs: number): Promise<void> {
    return this.#metadata.changeOf(partition, timeoutMs);
  }

  /**
   * Calls `attempt` for the leader of the partition's open segment until one succeeds. What was certainly not done is
   * tried again with the next leader, until the time limit. If waiting is hopeless, there is only one attempt: a client's
   * requests are handled in order, so requests for other partitions would wait behind this one.
   *
   * The first attempt begins before this returns, if the partition is known.
   *
   * @param attempt Never throws, but may reject.
   * @param options `isRead`: the call changes nothing, so it is repeated if its reply is lost.
   * @throws {UnknownTopicError}
   * @throws {UnavailableError} if nothing was done.
   * @throws {OutcomeUnknownError} if the call was sent, and the connection or the time ended before the reply.
   */
  callLeader<T>(
    partition: string,
    attempt: Attempt<T>,
    { isRead }: { isRead: boolean } = { isRead: false },
  ): Promise<T> {
    const deadlineMs = this.#clock.nowMs() + REQUEST_TIMEOUT_MS;
    const call = { partition, attempt, isRead, deadlineMs };
    const known = this.partitionNow(partition);
    if (known === undefined) return this.#callAgain(call, null);
    const segment = openSegmentOf(known);
    return this.#callOnce(call, segment, REQUEST_TIMEOUT_MS, () => this.#callAgain(call, segment));
  }

  /** Calls `otherwise` if the leader has certainly done nothing. */
  #callOnce<T, Other>(
    { partition, attempt, isRead }: LeaderCall<T>,
    segment: SegmentInfo,
    timeoutMs: number,
    otherwise: () => Promise<Other>,
  ): Promise<T | Other> {
    // In the same event loop turn as the look at metadata: see `awaitDrained` in membership/availability_announcer.ts.
    this.forwarded.begin(segment.leader);
    return attempt(segment, timeoutMs).then<T | Other, T | Other>((done) => {
      this.forwarded.end(segment.leader);
      if (done === null) return otherwise();
      this.#hopeless(isRead).delete(segment);
      return done;
    }, (error) => {
      this.forwarded.end(segment.leader);
      if (wasCertainlyNotDone(error) || (isRead && isResponseLost(error))) return otherwise();
      throw asRequestError(error, partition, segment);
    });
  }

  /** Calls leader after leader. `last`: the segment whose leader was asked already. */
  async #callAgain<T>(call: LeaderCall<T>, last: SegmentInfo | null): Promise<T> {
    const { partition, isRead, deadlineMs } = call;
    for (let failures = 1;; failures++) {
      const now = this.partitionNow(partition);
      if (last !== null && now && openSegmentOf(now) === last) {
        const sinceMs = this.#clock.nowMs() - (this.#hopeless(isRead).get(last) ?? -Infinity);
        if (sinceMs < UNAVAILABLE_FOR_MS || !this.#mayHaveMajority(last)) {
          throw unavailable(
            partition,
            last,
            isRead ? "has not answered for" : "has taken nothing for",
          );
        }
        await this.#changeFor(partition, last.leader, { failures, deadlineMs });
      }
      const segment = openSegmentOf(await this.mustFindPartition(partition));
      const timeoutMs = deadlineMs - this.#clock.nowMs();
      if (timeoutMs <= 0) {
        this.#hopeless(isRead).set(segment, this.#unavailable.lastMs = this.#clock.nowMs());
        throw unavailable(
          partition,
          segment,
          isRead ? "did not answer within" : "did not take it within",
        );
      }
      const done = await this.#callOnce(call, segment, timeoutMs, () => Promise.resolve(null));
      if (done !== null) return done;
      last = segment;
    }
  }

  #hopeless(isRead: boolean): WeakMap<SegmentInfo, number> {
    return isRead ? this.#unavailable.reads : this.#unavailable.writes;
  }

  /**
   * Waits until another call may succeed: metadata has changed, the leader is connected again, or some time has passed.
   * Requests for thousands of partitions may wait for one dead node. If each of them tried it all the time, no processor
   * would be left for the recovery of these partitions.
   */
  #changeFor(
    partition: string,
    leader: number,
    { failures, deadlineMs }: { failures: number; deadlineMs: number },
  ): Promise<void> {
    if (leader === this.nodeId || this.peers.isConnected(leader)) {
      return this.#metadata.changeOf(partition, BACKOFF.delayMs(failures, this.#random));
    }
    if (!this.#awaited.has(leader)) {
      this.#awaited.add(leader);
      this.peers.connected(leader).then(() => {
        this.#awaited.delete(leader);
        // Otherwise its address has changed, or it was removed.
        if (this.peers.isConnected(leader)) this.#metadata.wakeAll();
      });
    }
    const leftMs = Math.max(0, deadlineMs - this.#clock.nowMs());
    return this.#metadata.changeOf(partition, Math.min(RETRY_AWAY_MS, leftMs));
  }

  /** Whether a majority of its replicas was heard recently. Without one it can't continue or be sealed. */
  #mayHaveMajority({ replicas }: SegmentInfo): boolean {
    const sinceMs = this.#clock.nowMs() - REQUEST_TIMEOUT_MS;
    if (this.#startMs > sinceMs) return true; // after a start, not all nodes have been heard yet
    const heard = replicas.filter((id) =>
      id === this.nodeId || this.peers.lastContactMs(id) > sinceMs
    );
    return heard.length > replicas.length / 2;
  }

  /**
   * Updates metadata to everything that is committed by now.
   *
   * @throws {UnavailableError} if no majority answers.
   */
  async refresh(why: string): Promise<void> {
    await this.#metadata.refresh().catch((error) => {
      throw new UnavailableError(`${why}, and ${error.message}`);
    });
  }

  /**
   * Returns the partition. If this node doesn't know it, it refreshes metadata first: the partition may just have been
   * registered through another node.
   *
   * @param id The partition must have this id; `null`: any id.
   * @throws {UnknownTopicError | TopicRecreatedError}
   */
  async mustFindPartition(partition: string, id: string | null = null): Promise<PartitionInfo> {
    const isMeant = (found: PartitionInfo) => id === null || this.topicIds.of(found.topic) === id;
    const known = this.partitionNow(partition);
    if (known && isMeant(known)) return known;
    await this.refresh(
      `partition ${partition} is not known here${id === null ? "" : ` with the id ${id}`}`,
    );
    const found = this.partitionNow(partition);
    if (!found) throw new UnknownTopicError(partition);
    if (!isMeant(found)) throw new TopicRecreatedError(partition);
    return found;
  }
}

/** Whether this node has refused something since it doesn't lead the segment (any more). */
export function isNotLeading(error: unknown): boolean {
  return error instanceof NotLeaderError || error instanceof SegmentClosedError;
}

/** `null`: this node doesn't lead the segment (any more), and has done nothing. */
export async function ifLeading<T>(done: Promise<T | null>): Promise<T | null> {
  try {
    return await done;
  } catch (error) {
    if (isNotLeading(error)) return null;
    throw error;
  }
}

/** Whether a call that has failed like this may be made again. */
function wasCertainlyNotDone(error: unknown): boolean {
  return isNotLeading(error) || error instanceof PeerUnavailableError ||
    error instanceof OverloadedError ||
    (error instanceof RemoteError && error.code === RpcCode.overloaded);
}

function isResponseLost(error: unknown): boolean {
  return error instanceof ConnectionLostError || error instanceof CallTimeoutError;
}

/** What a client is told of a call that has failed otherwise. */
function asRequestError(error: unknown, partition: string, segment: SegmentInfo): unknown {
  if (isResponseLost(error)) {
    return new OutcomeUnknownError(
      `node ${segment.leader}, which leads segment ${segment.number} of ${partition}, did not answer: ` +
        `it may or may not have been done (${(error as Error).message})`,
    );
  }
  return error;
}

function unavailable(partition: string, segment: SegmentInfo, what: string): UnavailableError {
  return new UnavailableError(
    `node ${segment.leader}, which leads segment ${segment.number} of ${partition}, ${what} ` +
      `${REQUEST_TIMEOUT_MS} ms: is it running and connected to a majority? Nothing was done`,
  );
}

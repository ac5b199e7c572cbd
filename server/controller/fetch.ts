/**
 * The entry of the read path, for consumers that name an offset. `fetch/` finds the segment,
 * `cache/` reads it from the disk, a peer or the bucket, and `wait/` serves long polls.
 *
 * @module
 */

import type { LatencyBuckets } from "../../storage/mod.ts";
import type { Clock } from "../../world/mod.ts";
import { type Acls, type Calls, type CallTable, FREE, onTopic } from "../calls/mod.ts";
import {
  type EpochEnd,
  logStartOffsetOf,
  offloadedEndOf,
  type PartitionInfo,
  storedEndOf,
} from "../metadata/mod.ts";
import {
  CONFIRMED,
  LEADERSHIP_POLL_MS_MAX,
  type LeadershipCheck,
  type LeadershipChecks,
} from "../replication/mod.ts";
import {
  checkLeaderEpoch,
  emptyFetchFrom,
  type FetchedMessages,
  fetchPartition,
  type FetchSpec,
  fetchTail,
  findWatermarks,
  type LowerBound,
  raiseLowerBounds,
  routeEpochEnd,
  routeOffsetAt,
  type TimedOffset,
  ZoneFetch,
} from "./fetch/mod.ts";
import { type Isolation, lastStableOffsetOf, type Routes } from "./routing/mod.ts";
import type { DataWait, DataWaitOptions, DataWaitTarget, WatermarkWatcher } from "./wait/mod.ts";

/** The readable offset range of a partition. */
export interface TopicOffsets {
  logStartOffset: number;
  highWatermark: number;
  /**
   * The first offset of the oldest open transaction, or the high watermark. It bounds
   * `read_committed`.
   */
  lastStableOffset: number;
  topicId: string;
}

/** Dependencies of a {@link Fetcher}. */
export interface FetcherDeps {
  readonly clock: Clock;
  readonly routes: Routes;
  readonly leadershipChecks: LeadershipChecks;
  readonly watermarkWatcher: WatermarkWatcher;
  readonly isAvailable: (node: number) => boolean;
  /** Receives the duration of each read. */
  readonly latencies: LatencyBuckets;
}

/** Reads the messages and offsets of any partition. All sessions of a node share one instance. */
export class Fetcher {
  readonly #deps: FetcherDeps;

  constructor(deps: FetcherDeps) {
    this.#deps = deps;
  }

  /** Returns committed messages from an offset. The result is empty at the high watermark. */
  fetch(partition: string, spec: FetchSpec): Promise<FetchedMessages> {
    const { clock, routes } = this.#deps;
    const startMs = clock.nowMs();
    const fetched = fetchPartition(routes, partition, spec);
    const record = () => this.#deps.latencies.add(clock.nowMs() - startMs);
    fetched.then(record, record);
    return fetched;
  }

  /**
   * Like {@link fetch}, if the newest messages are in local memory and within `maxBytes`. Otherwise
   * returns `null`.
   */
  fetchTail(partition: string, spec: FetchSpec): FetchedMessages | null {
    const fetched = fetchTail(this.#deps.routes, partition, spec);
    if (fetched !== null && fetched.bytes.length > 0) this.#deps.latencies.add(0);
    return fetched;
  }

  /** Starts a fetch for a consumer in the zone `rack`. `null` selects an ordinary fetch. */
  zoneFetch(rack: string, mayRead?: (partition: string) => boolean): ZoneFetch | null {
    const { isAvailable, routes } = this.#deps;
    return new ZoneFetch({ routes, isAvailable }, rack, mayRead);
  }

  /**
   * Answers a fetch at the end of a partition synchronously, with an empty result. Returns `null`
   * if there may be messages at `offset`, so that the caller must use `fetch`. The result comes
   * from local state, so send it only after {@link confirmLeadership} has succeeded.
   */
  emptyFetchFrom(partition: string, offset: number, isolation?: Isolation): FetchedMessages | null {
    return emptyFetchFrom(this.#deps.routes, partition, offset, isolation);
  }

  /** Starts a leadership check, which confirms that this node still leads its partitions. */
  confirmLeadership(): LeadershipCheck {
    return this.#deps.leadershipChecks.request();
  }

  /**
   * Replaces the locally known watermarks in a fetch response with those of the leaders. Never
   * rejects.
   */
  raiseLowerBounds(bounds: readonly LowerBound[]): Promise<void> {
    return raiseLowerBounds(this.#deps.routes, bounds);
  }

  /** Waits for new data in any of the partitions (long poll). Call it after an empty fetch. */
  waitForData(
    waits: readonly DataWaitTarget[],
    waitMs: number,
    options?: DataWaitOptions,
  ): DataWait {
    const { watermarkWatcher } = this.#deps;
    return watermarkWatcher.waitForAny(waits, waitMs, options);
  }

  /** Returns the partition's log start offset, high watermark and last stable offset. */
  async listOffsets(partition: string, topicId: string | null = null): Promise<TopicOffsets> {
    const { routes } = this.#deps;
    for (;;) {
      const { topicEpoch } = await routes.mustFindPartition(partition, topicId);
      const committed = await findWatermarks(routes, partition);
      const info = await routes.mustFindPartition(partition, topicId);
      // The topic was concurrently re-created, so the watermarks may belong to the old one.
      if (info.topicEpoch !== topicEpoch) continue;
      const first = logStartOffsetOf(info);
      // A concurrent trim can move `first` past the watermarks. Only committed messages are
      // trimmed, so clamp them.
      const next = Math.max(first, committed.highWatermark);
      const stable = Math.max(first, lastStableOffsetOf(committed));
      return {
        logStartOffset: first,
        highWatermark: next,
        lastStableOffset: stable,
        topicId: routes.topicIds.of(info.topic),
      };
    }
  }

  /**
   * Returns the log start offset from local metadata, after a short wait for `check`. Default: a
   * new check.
   */
  async logStartOffset(partition: string, check?: LeadershipCheck): Promise<number> {
    return logStartOffsetOf(await this.#findCurrent(partition, check));
  }

  /**
   * Returns the local log start offset, and the last offset of the uploaded segments, or −1 if
   * there are none.
   */
  async tierOffsets(
    partition: string,
    check?: LeadershipCheck,
  ): Promise<{ firstLocal: number; lastUploaded: number }> {
    const info = await this.#findCurrent(partition, check);
    const first = logStartOffsetOf(info);
    const end = storedEndOf(info);
    return {
      firstLocal: Math.max(first, offloadedEndOf(info)),
      lastUploaded: end > first ? end - 1 : -1,
    };
  }

  /**
   * Local metadata may lack a trim. The wait is short, because sealed segments stay readable
   * without a quorum.
   */
  async #findCurrent(partition: string, check = this.confirmLeadership()): Promise<PartitionInfo> {
    await check.wait((ageMs) => ageMs < LEADERSHIP_POLL_MS_MAX);
    return await this.#deps.routes.mustFindPartition(partition);
  }

  /**
   * Finds the first message at or after a timestamp, or the first with the largest timestamp.
   * `null` if none.
   */
  offsetForTime(partition: string, time: number | "largest"): Promise<TimedOffset | null> {
    return routeOffsetAt(this.#deps.routes, partition, time);
  }

  /**
   * Returns the end offset of a leader epoch. For the current epoch, the end offset is still
   * advancing.
   */
  offsetForLeaderEpoch(partition: string, leaderEpoch: number): Promise<EpochEnd> {
    return routeEpochEnd(this.#deps.routes, partition, leaderEpoch);
  }

  /**
   * Rejects a leader epoch that is neither negative nor the current one. Returns the current epoch,
   * without a promise if local metadata suffices.
   */
  checkLeaderEpoch(partition: string, leaderEpoch: number): Promise<number> | number {
    return checkLeaderEpoch(this.#deps.routes, partition, leaderEpoch);
  }
}

const DESCRIBES = { needs: onTopic("describe"), cost: FREE } as const;
const NO_WAIT: DataWait = { done: Promise.resolve(), cancel: () => {} };

/** A synchronous call doesn't throw for an unauthorized caller. The `fetch` after it does. */
export const FETCH_CALLS: CallTable<Calls<Fetcher>> = {
  fetch: { needs: onTopic("read"), cost: FREE, isLocalRead: true },
  fetchTail: {
    run: ({ acls, api }, name, spec) => mayRead(acls, name) ? api.fetchTail(name, spec) : null,
    cost: FREE,
    whenUnavailable: () => null,
  },
  zoneFetch: {
    run: ({ acls, api }, rack) => api.zoneFetch(rack, (name) => mayRead(acls, name)),
    cost: FREE,
    whenUnavailable: () => null,
  },
  emptyFetchFrom: {
    run: ({ acls, api }, name, ...rest) =>
      mayRead(acls, name) ? api.emptyFetchFrom(name, ...rest) : null,
    cost: FREE,
    whenUnavailable: () => null,
  },
  confirmLeadership: {
    run: ({ api }) => api.confirmLeadership(),
    cost: FREE,
    whenUnavailable: () => CONFIRMED, // `emptyFetchFrom` returns nothing to confirm
  },
  raiseLowerBounds: {
    async run({ acls, api }, bounds) {
      const readable = bounds.filter(({ position }) => mayRead(acls, position.partition));
      if (readable.length > 0) await api.raiseLowerBounds(readable);
    },
    cost: FREE,
    whenUnavailable: () => Promise.resolve(),
  },
  waitForData: {
    run({ acls, api }, waits, waitMs, options) {
      const allowed = waits.filter(({ partition }) => mayRead(acls, partition));
      return allowed.length > 0 ? api.waitForData(allowed, waitMs, options) : NO_WAIT;
    },
    cost: FREE,
    whenUnavailable: () => NO_WAIT,
  },
  listOffsets: DESCRIBES,
  logStartOffset: DESCRIBES,
  tierOffsets: DESCRIBES,
  offsetForTime: DESCRIBES,
  offsetForLeaderEpoch: DESCRIBES,
  checkLeaderEpoch: {
    run({ acls, api }, name, epoch) {
      try {
        acls.topic("describe", name);
        return api.checkLeaderEpoch(name, epoch);
      } catch (error) {
        return Promise.reject(error);
      }
    },
    cost: FREE,
  },
};

function mayRead(acls: Acls, partition: string): boolean {
  return acls.may("read", "topic", partition);
}

/**
 * Finds what a group waits for in each partition: its next message, or an open transaction.
 *
 * @module
 */

import {
  BoundedMap,
  type GroupOffset,
  type GroupReport,
  mapConcurrently,
  withLimit,
} from "../../common/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { RebalanceEvent } from "../groups/mod.ts";
import { logStartOffsetOf, partitionName } from "../../metadata/mod.ts";
import { findNextMessage, TransactionRouter } from "../../controller/mod.ts";
import type { ConsumerHistory } from "./consumer_history.ts";
import { type OffsetHolder, offsetHolders, type TransactionCalls } from "../transactions/mod.ts";
import { type Stall, stallFinder, type Verdict, verdictOf } from "./group_verdict.ts";

/** Maximum number of partitions that one request reads. Those with the largest lag are chosen. */
const INSPECTED_MAX = 100;
/** Maximum number of concurrent reads of one request, and of the node. */
const READ_LIMIT = { concurrency: 4 };
const READS_MAX = 8;
/**
 * Maximum time that a request waits for its reads, in milliseconds. Late results serve the next
 * request.
 */
const WAIT_MS_MAX = 400;
const CACHED_MAX = 2000;

/** A group's position in a partition, with the reasons for its lag. Unknown values are `null`. */
export interface InspectedOffset extends GroupOffset {
  /** Offset of the first unconsumed message. It skips markers and aborted messages. */
  nextOffset: number | null;
  /** Age of that message, by its timestamp. */
  lagMs: number | null;
  /** Time for which the partition has lagged while its owners committed nothing. */
  stalledMs: number | null;
  verdict: Verdict | null;
  /** Age of the open transaction that the next message belongs to. */
  blockedMs: number | null;
}

/** A group's report, with the reasons for its lag. */
export interface InspectedGroup extends GroupReport {
  positions: readonly InspectedOffset[];
  rebalances: readonly RebalanceEvent[];
  /** While a transaction holds the group's offsets, no position has a verdict. */
  heldBy?: OffsetHolder | undefined;
  /** Unix time of the inspection, in milliseconds. */
  nowMs: number;
}

/** A group's report, of which some positions are inspected. */
export interface SampledGroup extends GroupReport {
  positions: readonly (GroupOffset & Partial<InspectedOffset>)[];
}

interface NextMessage {
  readonly offset: number;
  readonly timestampMs: number;
  readonly blockedMs?: number;
}

type Deps = Pick<NodeContext, "clock" | "routes"> & {
  readonly history: ConsumerHistory;
  readonly transactions: Pick<TransactionCalls, "list">;
};

/** Inspects groups for the broker, and caches the timestamps that it has read. */
export class GroupInspector {
  readonly #deps: Deps;
  readonly #messages = new BoundedMap<string, NextMessage>(CACHED_MAX);
  #readCount = 0;
  #rotation = 0;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Extends a report. A failed or slow read leaves its partition's values unknown. */
  async inspect(report: GroupReport): Promise<InspectedGroup> {
    const { clock, history, transactions } = this.#deps;
    const lagging = report.positions.filter(({ lag }) => lag).sort((a, b) => b.lag! - a.lag!);
    const [{ rebalances, stalls }, found, holders] = await Promise.all([
      history.events(report.group),
      this.#findAll(lagging.slice(0, INSPECTED_MAX)),
      lagging.length > 0 || report.positions.length === 0
        ? offsetHolders(transactions, clock)
        : null,
    ]);
    const heldBy = holders?.get(report.group);
    const nowMs = clock.wallMs();
    const stallOf = stallFinder(report, heldBy === undefined ? stalls : []);
    const positions = report.positions.map((each) =>
      inspected(each, { next: found.get(each), nowMs, stall: stallOf(each) })
    );
    return { ...report, positions, rebalances, heldBy, nowMs };
  }

  /**
   * Inspects the stalled positions of many groups, and the one with the largest lag in each of
   * their topics.
   */
  async sample(reports: readonly GroupReport[]): Promise<readonly SampledGroup[]> {
    const { clock, history, transactions } = this.#deps;
    if (reports.every(({ lag }) => lag === 0)) return reports;
    const [stalls, holders] = await Promise.all([
      history.stalls(),
      offsetHolders(transactions, clock),
    ]);
    const stalled = new Map<GroupOffset, Stall>();
    const largest: GroupOffset[] = [];
    await clock.scheduler.forEach(reports, (report) => {
      const stallOf = stallFinder(report, stalls.get(report.group) ?? []);
      const byTopic = new Map<string, GroupOffset>();
      for (const position of report.positions) {
        if (!position.lag || position.committedOffset === null) continue;
        if (position.lag > (byTopic.get(position.topic)?.lag ?? 0)) {
          byTopic.set(position.topic, position);
        }
        const stall = stallOf(position);
        if (stall !== undefined && !holders.has(report.group)) stalled.set(position, stall);
      }
      for (const position of byTopic.values()) largest.push(position);
    });
    const byLag = (a: GroupOffset, b: GroupOffset) => b.lag! - a.lag!;
    const found = await this.#findAll(
      [...new Set([...[...stalled.keys()].sort(byLag), ...largest.sort(byLag)])].slice(
        0,
        CACHED_MAX / 2,
      ),
    );
    const nowMs = clock.wallMs();
    return reports.map((report) => ({
      ...report,
      positions: report.positions.map((each) =>
        found.has(each)
          ? inspected(each, { next: found.get(each), nowMs, stall: stalled.get(each) })
          : each
      ),
    }));
  }

  /**
   * Returns the next messages that are cached, or can be read in time. Earlier positions are read
   * first.
   */
  async #findAll(positions: readonly GroupOffset[]): Promise<Map<GroupOffset, NextMessage | null>> {
    const { clock } = this.#deps;
    const found = new Map<GroupOffset, NextMessage | null>();
    for (const position of positions) {
      const key = this.#keyOf(position);
      const cached = this.#messages.get(key);
      if (cached === undefined) continue;
      this.#messages.renew(key, cached);
      found.set(position, cached);
    }
    const deadlineMs = clock.nowMs() + WAIT_MS_MAX;
    const reads = mapConcurrently(
      this.#choose(positions.filter((each) => !found.has(each))),
      async (position) => {
        if (clock.nowMs() < deadlineMs) found.set(position, await this.#findNext(position));
      },
      READ_LIMIT,
    );
    await withLimit(clock, WAIT_MS_MAX, reads);
    return found;
  }

  /** Half of the reads rotate, because the first positions may never be cached. */
  #choose(positions: readonly GroupOffset[]): readonly GroupOffset[] {
    if (positions.length <= INSPECTED_MAX) return positions;
    const half = INSPECTED_MAX / 2;
    const rest = positions.slice(half);
    return positions.slice(0, half).flatMap((
      first,
    ) => [first, rest[this.#rotation++ % rest.length]!]);
  }

  #keyOf({ endOffset, lag, partition, topic }: GroupOffset): string {
    const name = partitionName(topic, partition);
    const info = this.#deps.routes.partitionNow(name);
    // Each compaction may remove the cached message.
    const { cleanedBefore, purgedBefore, readBefore } = info?.compaction ?? {};
    const version = [info?.topicEpoch, cleanedBefore, purgedBefore, readBefore].join();
    return `${name} ${version} ${endOffset! - lag!}`;
  }

  async #findNext(position: GroupOffset): Promise<NextMessage | null> {
    const name = partitionName(position.topic, position.partition);
    const offset = position.endOffset! - position.lag!;
    const key = this.#keyOf(position);
    const cached = this.#messages.get(key);
    if (cached !== undefined || this.#readCount >= READS_MAX) return cached ?? null;
    this.#readCount++;
    try {
      const message = await findNextMessage(this.#deps.routes, name, {
        offset,
        isUncommitted: false,
      });
      if (message !== null) this.#messages.set(key, message);
      return message ?? await this.#readUnstable(name, offset);
    } catch {
      return null;
    } finally {
      this.#readCount--;
    }
  }

  async #readUnstable(name: string, from: number): Promise<NextMessage | null> {
    const producers = await new TransactionRouter(this.#deps.routes).producers(name);
    const [oldest] = producers.filter(({ openFrom }) => openFrom !== null).sort((a, b) =>
      a.openFrom! - b.openFrom!
    );
    if (oldest === undefined) return null;
    // A trim may have deleted the start of the transaction.
    const first = logStartOffsetOf(await this.#deps.routes.mustFindPartition(name));
    const stable = Math.max(first, oldest.openFrom!);
    const offset = Math.max(from, stable);
    const message = await findNextMessage(this.#deps.routes, name, { offset, isUncommitted: true });
    // A group past the last stable offset uses `read_uncommitted`, and isn't blocked.
    if (message === null || from > stable) return message;
    return { ...message, blockedMs: Math.round(oldest.openMs) };
  }
}

function inspected(
  position: GroupOffset,
  { next, nowMs, stall }: {
    next: NextMessage | null | undefined;
    nowMs: number;
    stall: Stall | undefined;
  },
): InspectedOffset {
  const ageOf = (atMs = -1) => atMs < 0 ? null : Math.max(0, Math.round(nowMs - atMs));
  const lagMs = position.lag === 0 ? 0 : ageOf(next?.timestampMs);
  const isReadable = next && next.blockedMs === undefined;
  return {
    ...position,
    nextOffset: next?.offset ?? null,
    lagMs,
    stalledMs: position.lag ? ageOf(stall?.firstMs) : null,
    verdict: stall && isReadable ? verdictOf({ ...position, lagMs, nowMs, stall }) : null,
    blockedMs: next?.blockedMs ?? null,
  };
}

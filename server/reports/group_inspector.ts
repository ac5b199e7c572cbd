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
} from "../common/mod.ts";
import type { NodeContext } from "../features/mod.ts";
import type { RebalanceEvent } from "../features/groups/mod.ts";
import { logStartOffsetOf, partitionName } from "../metadata/mod.ts";
import { fetchPartition, TransactionRouter } from "../partitions/mod.ts";
import { MessageReader } from "../records/mod.ts";
import { type ConsumerHistory, stallStarts } from "./consumer_history.ts";

/** Maximum number of partitions that one request reads. Those with the largest lag are chosen. */
const INSPECTED_MAX = 100;
/** Maximum number of concurrent reads of one request, and of the node. */
const READ_LIMIT = { concurrency: 4 };
const READS_MAX = 8;
/** Size of a read. It covers several offsets, because the first ones may be markers or aborted messages. */
const READ = { count: 1000, maxBytes: 16 * 1024 };
/** Maximum time that a request waits for its reads, in milliseconds. Late results serve the next request. */
const WAIT_MS_MAX = 400;
const CACHED_MAX = 2000;

/** A group's position in a partition, with the reasons for its lag. Unknown values are `null`. */
export interface InspectedOffset extends GroupOffset {
  /** Offset of the first unconsumed message. It skips markers and aborted messages. */
  nextOffset: number | null;
  /** Age of that message, by its timestamp. */
  lagMs: number | null;
  /** Time for which the member has lagged without advancing the committed offset. */
  stalledMs: number | null;
  /** Age of the open transaction that the next message belongs to. */
  blockedMs: number | null;
}

/** A group's report, with the reasons for its lag. */
export interface InspectedGroup extends GroupReport {
  positions: readonly InspectedOffset[];
  rebalances: readonly RebalanceEvent[];
  /** Unix time of the inspection, in milliseconds. */
  nowMs: number;
}

interface NextMessage {
  readonly offset: number;
  readonly timestampMs: number;
  readonly blockedMs?: number;
}

type Deps = Pick<NodeContext, "clock" | "routes"> & { readonly history: ConsumerHistory };

/** Inspects groups for the broker, and caches the timestamps that it has read. */
export class GroupInspector {
  readonly #deps: Deps;
  readonly #messages = new BoundedMap<string, NextMessage>(CACHED_MAX);
  #readCount = 0;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Extends a report. A failed or slow read leaves its partition's values unknown. */
  async inspect(report: GroupReport): Promise<InspectedGroup> {
    const { clock, history } = this.#deps;
    const lagging = report.positions.filter(({ lag }) => lag).sort((a, b) => b.lag! - a.lag!);
    const found = new Map<GroupOffset, NextMessage | null>();
    const deadlineMs = clock.nowMs() + WAIT_MS_MAX;
    const reads = mapConcurrently(lagging.slice(0, INSPECTED_MAX), async (position) => {
      if (clock.nowMs() < deadlineMs) found.set(position, await this.#findNext(position));
    }, READ_LIMIT);
    const [{ rebalances, stalls }] = await Promise.all([
      history.events(report.group),
      withLimit(clock, WAIT_MS_MAX, reads),
    ]);
    const nowMs = clock.wallMs();
    const startOf = stallStarts(stalls);
    const ageOf = (atMs = -1) => atMs < 0 ? null : Math.max(0, Math.round(nowMs - atMs));
    const positions = report.positions.map((position) => {
      const next = found.get(position);
      return {
        ...position,
        nextOffset: next?.offset ?? null,
        lagMs: position.lag === 0 ? 0 : ageOf(next?.timestampMs),
        stalledMs: position.lag ? ageOf(startOf(position)) : null,
        blockedMs: next?.blockedMs ?? null,
      };
    });
    return { ...report, positions, rebalances, nowMs };
  }

  async #findNext({ endOffset, lag, partition, topic }: GroupOffset): Promise<NextMessage | null> {
    const name = partitionName(topic, partition);
    const offset = endOffset! - lag!;
    const key = `${name} ${this.#deps.routes.partitionNow(name)?.topicEpoch} ${offset}`;
    const cached = this.#messages.get(key);
    if (cached !== undefined || this.#readCount >= READS_MAX) return cached ?? null;
    this.#readCount++;
    try {
      const message = await this.#read(name, { offset, isUncommitted: false });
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
    const message = await this.#read(name, { offset, isUncommitted: true });
    // A group past the last stable offset uses `read_uncommitted`, and isn't blocked.
    if (message === null || from > stable) return message;
    return { ...message, blockedMs: Math.round(oldest.openMs) };
  }

  async #read(
    name: string,
    from: { offset: number; isUncommitted: boolean },
  ): Promise<NextMessage | null> {
    const { routes, routes: { decompression } } = this.#deps;
    const { offset } = from;
    const fetched = await decompression.readInTurn(() =>
      fetchPartition(routes, name, { ...from, ...READ })
    );
    try {
      const { bytes, firstOffset = offset } = fetched;
      if (decompression.mustWait(bytes.length)) await decompression.next();
      const reader = new MessageReader({ bytes, firstOffset }, { offset, decompression });
      return reader.next()
        ? { offset: reader.offset, timestampMs: reader.message().timestampMs }
        : null;
    } finally {
      fetched.release?.();
    }
  }
}

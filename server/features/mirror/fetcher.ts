/**
 * Fetches the partitions that this node leads from one broker of the source, and appends their
 * records.
 *
 * @module
 */

import { type RecordBatchBuilder, TooLargeError } from "../../../storage/mod.ts";
import { MalformedError, sleep } from "../../../world/mod.ts";
import {
  type BufferLease,
  type Reservation,
  type SerialTasks,
  withLimit,
} from "../../common/mod.ts";
import type { MirrorContext } from "./context.ts";
import {
  CopiedRecords,
  COPY_BYTES_MAX,
  type CopyEnd,
  OffsetJumpError,
  wholeBatchesIn,
} from "./copied_records.ts";
import type { CopyRate } from "./copy_rate.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import type { OrError, Source, SourcePartition, SourceRecords } from "./source.ts";

/**
 * Duration of a long poll at the source, in milliseconds. It is short, because a partition that
 * this node takes over is fetched only after the current poll has ended.
 */
const WAIT_MS = 250;
/**
 * Minimum time from one fetch to the next if the copies have caught up, in milliseconds: `min`,
 * plus `perPartition` for each partition. It limits the CPU time spent on small fetches.
 */
const ROUND_MS = { min: 20, perPartition: 0.1 } as const;
/**
 * Maximum size of a response: in bytes, and as a fraction of the memory pool. Its first batch may
 * exceed both.
 */
const RESPONSE_MAX = { bytes: 8 * 1024 * 1024, fraction: 1 / 8 } as const;
/**
 * On a slow link, the size of a response is limited so that its transfer takes about `ms`, but not
 * to less than `bytesMin`. All partitions of that broker, and the copying of their groups' offsets,
 * wait while one response is in transit.
 */
const TRANSFER = { ms: 2000, bytesMin: 64 * 1024 } as const;
/** Maximum number of partitions in a fetch. Further ones take turns. */
const PARTITIONS_MAX = 5000;
/** Maximum number of uncommitted appends per partition. */
const PENDING_MAX = 2;
/**
 * Interval at which the source's end of a paused or stopped partition is queried, in milliseconds.
 */
const PROBE_INTERVAL_MS = 2000;
const MEMORY_TIMEOUT_MS = 30_000;

/** What the fetchers of one mirror share. */
export interface FetcherDeps {
  readonly context: MirrorContext;
  readonly source: Source;
  readonly rate: CopyRate;
  readonly isPaused: () => boolean;
  /** The buffer for appends, and the lock for it. */
  readonly out: RecordBatchBuilder;
  readonly appends: SerialTasks;
}

/** A copy as it was when a request was sent. */
interface Requested {
  readonly copy: PartitionCopy;
  readonly source: SourcePartition;
  readonly from: CopyEnd;
  /** It is before the end during a comparison. */
  readonly offset: number;
}

/**
 * Owns the requests to one broker. The `Copier` calls {@link round} for as long as that broker
 * leads any partition.
 */
export class Fetcher {
  readonly #deps: FetcherDeps;
  /** The appends of the last round. They commit during the next fetch. */
  #committed: Promise<unknown> = Promise.resolve();
  /** The partitions of an oversized response. They are fetched one by one. */
  readonly #suspects: Set<PartitionCopy> = new Set();
  /** The size of a response that the link carries in time. */
  #linkBytes: number = RESPONSE_MAX.bytes;

  constructor(deps: FetcherDeps) {
    this.#deps = deps;
  }

  /** Sends one fetch, and all that must precede it. Each failure is recorded in its partitions. */
  async round(copies: readonly PartitionCopy[]): Promise<void> {
    const { context: { clock }, isPaused, rate } = this.#deps;
    const startMs = clock.nowMs();
    const all = copies.flatMap((copy) => {
      const { end: from, source } = copy;
      return from && source ? [{ copy, from, source, offset: copy.fetchOffset }] : [];
    });
    const isActive = ({ copy }: Requested) =>
      !isPaused() && !copy.isStopped && rate.delayMs < WAIT_MS;
    let hasBacklog = false;
    try {
      await this.#probe(
        all.filter((each) => startMs - each.copy.heardMs >= PROBE_INTERVAL_MS && !isActive(each)),
      );
      await this.#validate(
        all.filter((each) => each.copy.phase === "validatingEpoch" && isActive(each)),
      );
      const ready = all.filter((each) => isActive(each) && isCurrent(each) && canFetch(each.copy));
      if (ready.length > 0) hasBacklog = await this.#fetch(this.#select(ready));
    } catch (error) {
      for (const { copy } of all.filter(isCurrent)) copy.fail((error as Error).message);
    }
    const roundMs = !all.some(isActive)
      ? WAIT_MS / 2
      : ROUND_MS.min + ROUND_MS.perPartition * Math.min(all.length, PARTITIONS_MAX);
    const restMs = startMs + roundMs - clock.nowMs();
    if (!hasBacklog && restMs > 0) await sleep(clock, restMs);
  }

  #select(ready: Requested[]): Requested[] {
    const suspect = ready.find(({ copy }) => this.#suspects.delete(copy));
    if (suspect !== undefined) return [suspect];
    this.#suspects.clear();
    const selected = ready.sort((a, b) => a.copy.servedMs - b.copy.servedMs).slice(
      0,
      PARTITIONS_MAX,
    );
    if (selected.length < ready.length) {
      for (const { copy } of selected) copy.servedMs = this.#deps.context.clock.nowMs();
    }
    return selected;
  }

  async #probe(all: readonly Requested[]): Promise<void> {
    if (all.length === 0) return;
    const ends = await this.#deps.source.offsets(all.map(({ source }) => source), "highWatermark");
    for (const [{ copy }, { offset }] of successes(all, ends)) copy.onSourceEnd(offset);
  }

  async #validate(all: readonly Requested[]): Promise<void> {
    const hasEpoch = ({ copy, source }: Requested) =>
      copy.epochToValidate >= 0 && source.leaderEpoch >= 0;
    const { known = [], unknown = [] } = Object.groupBy(
      all.filter(isCurrent),
      (each) => hasEpoch(each) ? "known" : "unknown",
    );
    for (const { copy } of unknown) copy.skipEpochValidation();
    if (known.length === 0) return;
    const ends = await this.#deps.source.epochEnds(
      known.map(({ copy, source }) => ({ source, epoch: copy.epochToValidate })),
    );
    for (const [{ copy }, end] of successes(known, ends)) copy.onEpochEnd(end);
  }

  /** Returns whether the next fetch should follow at once. */
  async #fetch(partitions: readonly Requested[]): Promise<boolean> {
    const { context: { clock, config, memory }, rate, source } = this.#deps;
    // A mirror takes the place of producers, so it uses their pool.
    const pool = memory.pool("largeRequests");
    const maxBytes = Math.ceil(
      Math.min(this.#linkBytes, RESPONSE_MAX.fraction * pool.capacityBytes, rate.burstBytes),
    );
    const reservations: Reservation[] = [];
    const leases: BufferLease[] = [];
    const commits: unknown[] = [];
    let answeredMs = 0;
    const allocate = async (lengthBytes: number) => {
      if (lengthBytes > config.maxFrameBytes + RESPONSE_MAX.bytes) {
        throw new TooLargeError(`its ${lengthBytes} bytes exceed socket.request.max.bytes`);
      }
      reservations.pop()?.release();
      reservations.push(
        await pool.reserve(lengthBytes, { owner: null, timeoutMs: MEMORY_TIMEOUT_MS }),
      );
      leases.push(memory.buffers.lease(lengthBytes));
      answeredMs = clock.nowMs();
      return leases.at(-1)!.bytes;
    };
    try {
      const waitMs = this.#suspects.size > 0 ? 0 : WAIT_MS;
      const partitionMaxBytes = Math.min(maxBytes, COPY_BYTES_MAX);
      const sentMs = clock.nowMs();
      const results = await source.fetch({
        partitions,
        maxBytes,
        partitionMaxBytes,
        waitMs,
        allocate,
      });
      requireWholeBatch(results);
      this.#onTransfer({ bytes: leases.at(-1)?.bytes.length ?? 0, ms: clock.nowMs() - answeredMs });
      if (results[0]!.error === "THROTTLING_QUOTA_EXCEEDED") {
        for (const { copy } of partitions) copy.throttledMs = clock.nowMs();
        return false;
      }
      const isOutOfRange = (_: unknown, at: number) => results[at]!.error === "OFFSET_OUT_OF_RANGE";
      let isFirst = true;
      let hasBacklog = this.#suspects.size > 0;
      for (const [each, fetched] of successes(partitions, results, isOutOfRange)) {
        const request = { offset: each.offset, sentMs, answeredMs, isFirst };
        isFirst &&= fetched.records.length === 0;
        if (!await each.copy.verifyResponse(fetched, request)) {
          continue;
        }
        if (fetched.records.length > 0) {
          commits.push((await this.#appendFetched(each, fetched)).committed);
        }
        if (each.copy.source === each.source) each.copy.onFetched(fetched);
        const { offset } = each.copy.end ?? each;
        hasBacklog ||= offset > each.offset &&
          (offset < fetched.lastStableOffset || 2 * leases[0]!.bytes.length > maxBytes);
      }
      await this.#onOutOfRange(partitions.filter(isOutOfRange));
      return hasBacklog;
    } catch (error) {
      if (!(error instanceof TooLargeError)) throw error;
      await this.#onOversized(partitions, error);
      return false;
    } finally {
      for (const { release } of leases) release();
      const previous = this.#committed;
      this.#committed = Promise.all(commits).then(() => reservations.pop()?.release());
      // A partition without a write quorum must not delay the others for long.
      await withLimit(clock, WAIT_MS, previous);
    }
  }

  #onTransfer({ bytes, ms }: { bytes: number; ms: number }): void {
    // A small response says nothing about the link's rate.
    if (bytes < TRANSFER.bytesMin / 2) return;
    const fitting = Math.min(bytes * TRANSFER.ms / ms, 2 * this.#linkBytes, RESPONSE_MAX.bytes);
    this.#linkBytes = Math.max(TRANSFER.bytesMin, fitting);
  }

  #appendFetched(
    requested: Requested,
    fetched: SourceRecords,
  ): ReturnType<PartitionCopy["append"]> {
    const { context: { clock }, rate } = this.#deps;
    const { copy, from: { offset } } = requested;
    return this.#append(requested, async (copied) => {
      await copied.add(fetched, { skipsUnreadable: copy.stop?.cause === "unreadable" });
      rate.add({ bytes: fetched.records.length, records: copied.end.offset - offset });
      if (copied.end.offset > offset) copy.servedMs = clock.nowMs();
      if (copied.unreadable !== null) copy.onUnreadable(copied.unreadable);
    });
  }

  #append(
    requested: Requested,
    fill: (copied: CopiedRecords) => unknown,
  ): ReturnType<PartitionCopy["append"]> {
    const {
      appends,
      context: { clock: { scheduler }, config, crc32c, routes: { decompression } },
      isPaused,
      out,
    } = this.#deps;
    const { copy, from } = requested;
    return appends.run(async () => {
      if (scheduler.isTimeUp || scheduler.isSpent("receive")) await scheduler.next("receive");
      if (!isCurrent(requested) || copy.isStopped || isPaused()) return {};
      const copied = new CopiedRecords(from, {
        out,
        crc32c,
        decompression,
        batchBytesMax: config.maxFrameBytes,
      });
      await fill(copied);
      return await copy.append(copied, from);
    }).catch((error) => {
      copy.fail(error.message, { mayNeedRecopy: error instanceof OffsetJumpError });
      return {};
    });
  }

  async #onOutOfRange(all: readonly Requested[]): Promise<void> {
    if (all.length === 0) return;
    const { source } = this.#deps;
    const partitions = all.map((each) => each.source);
    const starts = await source.offsets(partitions, "logStartOffset");
    const ends = await source.offsets(partitions, "highWatermark");
    const ranges = starts.map((start, at) => {
      const end = ends[at]!;
      if (start.error !== null) return start;
      return end.error !== null
        ? end
        : { error: null, logStartOffset: start.offset, highWatermark: end.offset };
    });
    for (
      const [each, range] of successes<Parameters<PartitionCopy["onOutOfRange"]>[0]>(all, ranges)
    ) {
      if (each.copy.onOutOfRange(range)) {
        await this.#append(each, (copied) => copied.skipTo(range.logStartOffset));
      }
    }
  }

  async #onOversized(all: readonly Requested[], { message }: Error): Promise<void> {
    if (all.length > 1) return all.forEach(({ copy }) => this.#suspects.add(copy));
    const only = all[0]!;
    if (only.offset < only.from.offset) {
      // The limit was lowered after the last batch was copied, so that batch can't be compared.
      return only.copy.comparison.becomeMatched(only.from.offset, { mustAppendFirst: true });
    }
    const text = `the batch at offset ${only.offset} can't be copied: ${message}`;
    if (only.copy.onUnreadable(text)) {
      await this.#append(only, (copied) => copied.skipTo(only.offset + 1));
    }
  }
}

/**
 * Throws if a fetch response has records, but not one complete batch. A broker may cut off any
 * batch except the first of its response (KIP-74). With a broker that cuts off the first one too,
 * the copy would repeat the fetch forever.
 */
function requireWholeBatch(results: readonly OrError<SourceRecords>[]): void {
  const all = results.flatMap((each) =>
    each.error === null && each.records.length > 0 ? [each.records] : []
  );
  if (all.length > 0 && all.every((records) => wholeBatchesIn(records).next().done)) {
    throw new MalformedError("the source's response has only incomplete batches");
  }
}

function canFetch({ pendingAppends, phase, segment }: PartitionCopy): boolean {
  const needsRecords = phase === "comparing" || phase === "copying";
  return needsRecords && pendingAppends < PENDING_MAX && segment.writer.isActiveLeader;
}

/**
 * Whether the response to this request may still be appended. It may not if the partition's leader
 * in the source has changed since the request, or if an append has failed.
 */
function isCurrent({ copy, from, source }: Requested): boolean {
  return copy.source === source && copy.end === from;
}

/**
 * Yields the results that still apply. Records the errors in their partitions, except the expected
 * ones.
 */
function* successes<Result>(
  all: readonly Requested[],
  results: readonly OrError<Result>[],
  isExpected?: (each: Requested, at: number) => boolean,
): Generator<[Requested, Result]> {
  for (const [at, each] of all.entries()) {
    const result = results[at]!;
    if (!isCurrent(each) || isExpected?.(each, at)) continue;
    if (result.error === null) yield [each, result];
    else each.copy.fail(result.error);
  }
}

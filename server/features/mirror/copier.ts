/**
 * One node's part of a mirror. Each partition is copied by the node that leads its open segment.
 * The work is therefore spread over the nodes as leadership is, and moves with it after a rollover
 * or a failure. No append is forwarded to another node.
 *
 * @module
 */

import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { forEachConcurrently, SerialTasks } from "../../common/mod.ts";
import { excluderOf, type MirrorSpec } from "../../metadata/mod.ts";
import { COMMAND_LIMIT, type MirrorContext } from "./context.ts";
import { CopyRate } from "./copy_rate.ts";
import { Fetcher, type FetcherDeps } from "./fetcher.ts";
import { PartitionCopy } from "./partition_copy.ts";
import type { Source } from "./source.ts";
import { sleep } from "../../../world/mod.ts";

/**
 * Bounds of the interval between requests for the source's metadata, in milliseconds. It grows
 * during a failure.
 */
const METADATA_MS = { min: 100, failing: 2000, max: 10_000 } as const;
/**
 * Maximum number of concurrent tasks that read the last records of the local partitions, to find
 * where copying resumes. With several tasks, one slow read doesn't delay the other partitions.
 */
const LOADS_MAX = 4;

/**
 * Maximum wait for the fetches that verify all copies, and the interval of its checks, in
 * milliseconds.
 */
const VERIFY_MS = { max: 2000, step: 25 } as const;

/** What a leader knows about one of its copies. */
export interface CopyReport {
  readonly partition: string;
  readonly topicEpoch: number;
  /** The high watermark. */
  readonly offset: number;
  /**
   * When the source last confirmed that the copy matches the source's log, or `null` if it never
   * has. The time is in milliseconds, relative to when this node received the request for the
   * report. An earlier confirmation is negative.
   */
  readonly verifiedAfterMs: number | null;
  /** Whether it is neither stopped nor failing. */
  readonly isFetching: boolean;
  /** Whether its last batch was found equal to the source's. */
  readonly isCompared: boolean;
}

/**
 * Owns the copies of the partitions that this node leads, and one fetcher for each of their source
 * brokers.
 */
export class Copier {
  readonly copies: Map<string, PartitionCopy> = new Map();
  readonly rate: CopyRate;
  readonly #name: string;
  readonly #isExcluded: (topic: string) => boolean;
  readonly #deps: FetcherDeps;
  /** The brokers whose fetchers are running. */
  readonly #brokers: Set<number> = new Set();
  /** `Infinity` during a request. */
  #metadataMs = -Infinity;
  #loads = 0;
  /** Wall-clock time. */
  readonly #startMs: number;

  constructor(context: MirrorContext, { source, spec }: { source: Source; spec: MirrorSpec }) {
    const { clock, metadata } = context;
    this.#name = spec.name;
    this.#isExcluded = excluderOf(spec);
    this.#startMs = clock.wallMs();
    const rate = new CopyRate(
      clock,
      () => spec.bytesPerSecond / metadata.state.nodes.size || Infinity,
    );
    this.rate = rate;
    const isPaused = () => metadata.state.mirrors.get(spec.name)?.isPaused ?? true;
    this.#deps = {
      context,
      source,
      rate,
      isPaused,
      out: new RecordBatchBuilder(),
      appends: new SerialTasks(),
    };
  }

  /** Follows this node's leadership, and starts what is due. Call it several times a second. */
  tick(): void {
    const { clock, routes, segments } = this.#deps.context;
    const nowMs = clock.nowMs();
    for (const [name, { info, segment }] of this.copies) {
      if (segment.hasEnded || info.topic.mirror === undefined) this.copies.delete(name);
    }
    for (const [name, segment] of segments.allLeaderSegments) {
      const info = this.copies.has(name) || segment.hasEnded
        ? undefined
        : routes.partitionNow(name);
      if (info?.topic.mirror?.name !== this.#name || segment.number < info.topicEpoch) continue;
      if (this.#isExcluded(info.topic.name)) continue;
      this.copies.set(
        name,
        new PartitionCopy(this.#deps.context, { info, segment, copierStartMs: this.#startMs }),
      );
    }
    const copies = [...this.copies.values()];
    if (this.#deps.isPaused()) {
      for (const copy of copies) copy.onPaused();
    }
    const unsettled = copies.filter((copy) => copy.needsMaintenance);
    if (unsettled.length > 0 && this.#loads < LOADS_MAX) {
      this.#loads++;
      forEachConcurrently(unsettled, (copy) => copy.maintain(), COMMAND_LIMIT).finally(() =>
        this.#loads--
      );
    }
    const due = copies.filter((copy) =>
      nowMs - this.#metadataMs >= metadataIntervalMs(copy, nowMs)
    );
    if (due.length > 0) {
      void this.#findSources(
        copies.filter((copy) => copy.source === null || due.length === copies.length),
      );
    }
  }

  /**
   * Returns the state of each partition that this node copies. It first waits briefly for the
   * source to accept a new fetch of each partition, which confirms that the copy still matches the
   * source's log. ⛔ A group's offset here may advance to one that was read from the source only
   * after such a confirmation (rule MR8 in docs/internals/mirror.md). The partitions in `compared`
   * also start comparing their last messages with the source's.
   */
  async verify(compared: readonly string[]): Promise<CopyReport[]> {
    const { clock } = this.#deps.context;
    const startMs = clock.nowMs();
    for (const name of compared) {
      const copy = this.copies.get(name);
      if (copy?.isCompared === false) copy.comparison.request();
    }
    const isPending = (copy: PartitionCopy) => copy.verifiedMs <= startMs && !copy.isStopped;
    while (clock.nowMs() - startMs < VERIFY_MS.max && this.copies.values().some(isPending)) {
      await sleep(clock, VERIFY_MS.step);
    }
    return this.copies.values().filter(({ info }) => info.topic.mirror !== undefined).map((
      copy,
    ) => ({
      partition: copy.info.name,
      topicEpoch: copy.info.topicEpoch,
      offset: copy.segment.highWatermark,
      verifiedAfterMs: copy.verifiedMs === -Infinity ? null : copy.verifiedMs - startMs,
      isFetching: !copy.isStopped && copy.failure === null,
      isCompared: copy.isCompared,
    })).toArray();
  }

  /** Ends the fetchers after their current round. */
  stop(): void {
    this.copies.clear();
  }

  async #findSources(copies: readonly PartitionCopy[]): Promise<void> {
    const { context: { clock }, source } = this.#deps;
    const byTopic = Map.groupBy(copies, ({ info }) => info.topic.name);
    this.#metadataMs = Infinity;
    try {
      for (const topic of (await source.metadata([...byTopic.keys()])).topics) {
        for (const copy of byTopic.get(topic.name) ?? []) copy.onMetadata(topic);
      }
    } catch (error) {
      for (const copy of copies) if (copy.source === null) copy.fail((error as Error).message);
    }
    this.#metadataMs = clock.nowMs();
    for (const { source } of copies) {
      if (source !== null && !this.#brokers.has(source.leader)) void this.#fetchFrom(source.leader);
    }
  }

  async #fetchFrom(broker: number): Promise<void> {
    const led = () =>
      this.copies.values().filter(({ source }) => source?.leader === broker).toArray();
    const fetcher = new Fetcher(this.#deps);
    this.#brokers.add(broker);
    while (true) {
      const copies = led();
      if (copies.length === 0) break;
      await fetcher.round(copies);
    }
    this.#brokers.delete(broker);
  }
}

function metadataIntervalMs(copy: PartitionCopy, nowMs: number): number {
  if (copy.source !== null || copy.isStopped) return METADATA_MS.max;
  const { failure } = copy;
  if (failure === null) return 0;
  return Math.min(METADATA_MS.failing, METADATA_MS.min + (nowMs - failure.sinceMs) / 4);
}

/**
 * Combines the batches that arrive for a partition in one event loop turn into one append, across
 * connections.
 *
 * With many connections and one request in flight on each, every append would otherwise carry a
 * single message and pay the per-append cost of each layer. There is no linger time: a microtask
 * drains the accumulator as soon as the pending socket reads have been processed.
 *
 * @module
 */

import type { Crc32c } from "../../../storage/mod.ts";
import { listOf, ShortLivedMap } from "../../../world/mod.ts";
import { type PartitionInfo, segmentBytesOf } from "../../metadata/mod.ts";
import { ValueBatches } from "../../records/mod.ts";
import type { Routes } from "../routing/routes.ts";
import { AppendBuffers } from "./append_buffers.ts";
import { BatchChecks } from "./batch_checks.ts";
import { type AppendContext, PendingAppend, type TransactionalProducer } from "./pending_append.ts";
import {
  encodedBytesOf,
  type PutWaiter,
  type RejectedValuesError,
  rejectionOfValues,
} from "./put_values.ts";
import { RejectedBatches } from "./rejected_batches.ts";
import { type RuleTime, ruleTimeOf } from "./topic_rules.ts";
import type { Flow, FlowControl } from "../../replication/mod.ts";

/**
 * Maximum size of an append that is merged into another. Above it, the copy costs more than it
 * saves.
 */
const MERGED_BYTES_MAX = 16 * 1024;
/**
 * Size above which an append may be written before the previous one is committed (see
 * `partition_queue.ts`). A full batch of Java's producer is just below 16 KiB.
 */
const EARLY_BYTES = 8 * 1024;
/** Target size of an append. A batch that would exceed it starts a new append. */
const APPEND_TARGET_BYTES = 512 * 1024;
/**
 * Limits the size of an append: batches are merged into one only up to `segment.bytes` divided by
 * this number. An append is never split across segments, so this bounds how far merging can take a
 * segment beyond its size limit.
 */
const APPENDS_PER_SEGMENT_MIN = 16;

/**
 * Owns a node's appends until the end of the event loop turn. Called by `PartitionQueue` and
 * `Appender`.
 */
export class Accumulator {
  readonly rejected: RejectedBatches = new RejectedBatches();
  readonly #context: AppendContext;
  readonly #time: RuleTime;
  readonly #checks: WeakMap<Flow, BatchChecks> = new WeakMap();
  /** The appends that the next drain sends. */
  #ready: PendingAppend[] = listOf();
  /**
   * The last ready append of each partition, for non-idempotent producers. Other connections can
   * add to it.
   */
  readonly #plain: ShortLivedMap<string, PendingAppend> = new ShortLivedMap();
  /**
   * Like `#plain`, for idempotent producers. Kept separate because they may have to wait for the
   * producer table.
   */
  readonly #sequenced: ShortLivedMap<string, PendingAppend> = new ShortLivedMap();

  /**
   * @param earlyBytes Appends above this size may be sent before their predecessor completes (see
   * `partition_queue.ts`). Smaller appends benefit more from merging.
   */
  constructor(
    { crc32c, flowControl, routes }: { crc32c: Crc32c; flowControl: FlowControl; routes: Routes },
    earlyBytes: number = EARLY_BYTES,
  ) {
    this.#time = ruleTimeOf(routes.clock);
    const buffers = new AppendBuffers(routes.memory);
    this.#context = {
      routes,
      buffers,
      encoder: new ValueBatches({ clock: routes.clock, crc32c }),
      flowControl,
      schedule: (append) => this.#schedule(append),
      earlyBytes,
      rejected: this.rejected,
    };
  }

  /**
   * Returns the partition's current append, with capacity for `lengthBytes`. Add the batch before
   * any `await`.
   */
  join(
    partition: string,
    { flow, isSequenced, lengthBytes }: { flow: Flow; isSequenced: boolean; lengthBytes: number },
  ): PendingAppend {
    const open = this.#openAppends(isSequenced).get(partition);
    if (
      open?.accepts(lengthBytes, null) &&
      this.#context.flowControl.mayShare(open.flow, flow, open.lengthBytes + lengthBytes)
    ) {
      open.isShared ||= open.flow !== flow;
      return open;
    }
    const append = this.create(partition, { flow, producer: null });
    this.#openAppends(isSequenced).set(partition, append);
    return this.#schedule(append);
  }

  /**
   * Appends `PUT` values atomically and in order. Their bytes must not change until the waiter is
   * called. If a value breaks a rule of the topic, returns the error, and never calls the waiter.
   */
  put(
    { name, topic }: PartitionInfo,
    values: readonly Uint8Array[],
    waiter: PutWaiter,
  ): RejectedValuesError | null {
    const error = rejectionOfValues(values, { topic, time: this.#time });
    if (error !== null) return error;
    const lengthBytes = encodedBytesOf(values);
    this.join(name, { flow: waiter.flow, isSequenced: false, lengthBytes })
      .addValues(values, waiter);
    return null;
  }

  /** Returns the checks of a connection. All requests of an HTTP connection share them. */
  checksOf(flow: Flow): BatchChecks {
    return this.#checks.getOrInsertComputed(flow, () => new BatchChecks(this.#context.routes));
  }

  /** Returns an empty append that is not sent until {@link submit} is called. */
  create(
    partition: string,
    { flow, producer }: { flow: Flow; producer: TransactionalProducer | null },
  ): PendingAppend {
    const topic = this.#context.routes.partitionNow(partition)?.topic;
    const segmentBytes = topic === undefined ? Infinity : segmentBytesOf(topic, Infinity);
    const bytesMax = Math.min(APPEND_TARGET_BYTES, segmentBytes / APPENDS_PER_SEGMENT_MIN);
    return new PendingAppend(this.#context, { partition, flow, producer, bytesMax, topic });
  }

  /**
   * Schedules an append for this event loop turn. Returns it, or the append that it was merged
   * into.
   */
  submit(append: PendingAppend): PendingAppend {
    // A transactional append is never merged, so that other producers don't wait for its
    // coordinator.
    if (append.producer !== null || append.isCheckDeferred) return this.#schedule(append);
    const { isSequenced, lengthBytes, partition } = append;
    const open = this.#openAppends(isSequenced).get(partition);
    if (
      lengthBytes <= MERGED_BYTES_MAX && open?.accepts(lengthBytes, null) &&
      this.#context.flowControl.mayShare(open.flow, append.flow, open.lengthBytes + lengthBytes)
    ) {
      open.merge(append);
      return open;
    }
    this.#openAppends(isSequenced).set(partition, append);
    return this.#schedule(append);
  }

  #openAppends(isSequenced: boolean): ShortLivedMap<string, PendingAppend> {
    return isSequenced ? this.#sequenced : this.#plain;
  }

  #schedule(append: PendingAppend): PendingAppend {
    if (this.#ready.push(append) === 1) queueMicrotask(this.#drain);
    return append;
  }

  readonly #drain = (): void => {
    const appends = this.#ready;
    this.#ready = listOf();
    this.#plain.clear();
    this.#sequenced.clear();
    for (const append of appends) {
      // An error in one partition must not affect the others.
      try {
        append.send();
      } catch (error) {
        append.fail(error);
      }
    }
  };
}

/**
 * Collects the batches that arrive for a partition in one event loop turn into one append, whoever has sent them.
 *
 * With one request in flight on each of many connections, each append would otherwise have one message, and each layer below
 * would pay for it. There is no linger time: a microtask drains the accumulator when the turn's sockets are read.
 *
 * @module
 */

import { listOf, ShortLivedMap } from "../../../world/mod.ts";
import { segmentBytesOf } from "../../metadata/mod.ts";
import type { Routes } from "../routing/routes.ts";
import { BufferPool } from "./buffer_pool.ts";
import { Completions } from "./completions.ts";
import { type AppendContext, PendingAppend, type TransactionalProducer } from "./pending_append.ts";

/** A longer append is not merged into another one: the copy would cost more than it saves. */
const MERGED_BYTES_MAX = 16 * 1024;
/** A batch that would make an append longer begins the next one. */
export const APPEND_TARGET_BYTES: number = 512 * 1024;
/** A segment takes its last append whole. This bounds how far it exceeds `segment.bytes`. */
const APPENDS_PER_SEGMENT_MIN = 16;

/** Owns a node's appends until the end of the turn. `PartitionQueue` and `PutProducer` call it. */
export class Accumulator {
  readonly #context: AppendContext;
  /** The appends that the next drain sends. */
  #ready: PendingAppend[] = listOf();
  /** By partition: the last of those appends, which other connections may join. */
  readonly #plain: ShortLivedMap<string, PendingAppend> = new ShortLivedMap();
  /** The same for idempotent producers. Their batches may have to wait until the producer table is loaded. */
  readonly #sequenced: ShortLivedMap<string, PendingAppend> = new ShortLivedMap();

  /** @param earlyBytes Only longer appends are sent early. Shorter ones gain more from being merged. */
  constructor(routes: Routes, earlyBytes: number = MERGED_BYTES_MAX) {
    const buffers = new BufferPool(routes.memory);
    this.#context = { routes, buffers, completions: new Completions(), earlyBytes };
  }

  /** Returns this turn's append for the partition, with room for `lengthBytes`. Add a batch before anything is awaited. */
  join(partition: string, lengthBytes: number, isSequenced: boolean): PendingAppend {
    const open = this.#joinable(isSequenced).get(partition);
    if (open?.accepts(lengthBytes, null)) return open;
    const append = this.create(partition, null);
    this.#joinable(isSequenced).set(partition, append);
    return this.#schedule(append);
  }

  /** Returns an empty append that is not sent until {@link submit} is called. */
  create(partition: string, producer: TransactionalProducer | null): PendingAppend {
    const topic = this.#context.routes.partitionNow(partition)?.topic;
    const segmentBytes = topic === undefined ? Infinity : segmentBytesOf(topic, Infinity);
    const bytesMax = Math.min(APPEND_TARGET_BYTES, segmentBytes / APPENDS_PER_SEGMENT_MIN);
    return new PendingAppend(this.#context, { partition, producer, bytesMax });
  }

  /** Sends an append in this turn. Returns it, or the append that it was merged into. */
  submit(append: PendingAppend): PendingAppend {
    // A transactional append goes alone, so that nobody else waits for its coordinator.
    if (append.producer !== null) return this.#schedule(append);
    const { isSequenced, lengthBytes, partition } = append;
    const open = this.#joinable(isSequenced).get(partition);
    if (lengthBytes <= MERGED_BYTES_MAX && open?.accepts(lengthBytes, null)) {
      open.merge(append);
      return open;
    }
    this.#joinable(isSequenced).set(partition, append);
    return this.#schedule(append);
  }

  #joinable(isSequenced: boolean): ShortLivedMap<string, PendingAppend> {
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
      // An error in one partition must not stop the others.
      try {
        append.send();
      } catch (error) {
        append.fail(error);
      }
    }
  };
}

/**
 * Forwards take requests, with which workers acquire messages, to other nodes. Cancels them if the
 * response is lost.
 *
 * A response is lost if the connection breaks or the requesting node stops waiting. A lost response
 * must not count as a delivery attempt (rule Q19 in docs/internals/queues.md). So each
 * forwarded request has an id, which is stored in its leases. The requesting node cancels the id,
 * and the leader releases the messages. If the cancellation is lost too, the messages are
 * redelivered when their leases expire.
 *
 * @module
 */

import {
  bool,
  bytes,
  type Clock,
  list,
  orNull,
  sleep,
  string,
  struct,
  u32,
  u64,
} from "../../../world/mod.ts";
import { BoundedMap, withLimit } from "../../common/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import type { AcquiredMessages, LocallyAcquired, LocalTakeRequest } from "./queue_messages.ts";
import type { AcquiredSpan } from "./queue_state.ts";

/**
 * Maximum number of served requests that a leader tracks per node, and of queued cancellations per
 * leader.
 */
const TAKES_MAX = 1024;
/** Retry interval of a cancellation, in milliseconds. */
const RETRY_MS = 500;
const RETRIES_MAX = 120;

const TAKE_RPC = defineService("takes", {
  /** Acquires available messages without waiting. */
  take: rpc<LocalTakeRequest, LocallyAcquired>({
    response: binary(struct<LocallyAcquired>({
      acquired: list(struct<Omit<AcquiredMessages, "lent">>({
        partition: u32,
        leaderEpoch: u32,
        firstOffset: u64,
        bytes,
        sizeBytes: u32,
        deliveryMax: u32,
        isAfterExpiry: bool,
        spans: list(struct<AcquiredSpan>({ first: u64, end: u64, attempt: u32 })),
      })),
      version: u64,
      isPartial: bool,
      isDeferred: bool,
      problem: orNull(string),
    })),
  }),
  /** Cancels the take requests with these ids. */
  cancel: rpc<readonly string[], void>({ isIdempotent: true }),
});

/** A take request that this node has served. */
interface ServedTake extends Pick<LocalTakeRequest, "id" | "quotaOwner"> {
  /** The indexes of the partitions in which it acquired messages. */
  readonly partitions: Promise<number[]>;
}

/** Dependencies of {@link ForwardedTakes}. */
export interface ForwardedTakesDeps {
  readonly clock: Clock;
  readonly routes: Pick<Routes, "nodeId" | "peers">;
  readonly leader: LeaderQueues;
  /** Returns the queue's topic, or `undefined` if the queue was deleted. */
  readonly topicOf: (queueId: number) => string | undefined;
}

/**
 * Tracks the take requests that this node has forwarded or served. `WorkerCalls` and other nodes
 * call it.
 */
export class ForwardedTakes {
  readonly #deps: ForwardedTakesDeps;
  /** Makes the ids unique across nodes and restarts. */
  readonly #idPrefix: string;
  #nextId = 0;
  /** The ids to cancel, by leader. */
  readonly #cancelQueues: Map<number, string[]> = new Map();
  /** Served requests by requesting node and id, oldest first. */
  readonly #served: Map<number, Map<string, ServedTake>> = new Map();

  constructor(deps: ForwardedTakesDeps) {
    this.#deps = deps;
    this.#idPrefix = `${deps.routes.nodeId}.${Math.round(deps.clock.wallMs())}.`;
  }

  readonly endpoints: Endpoints = serve(TAKE_RPC, {
    take: (request, { nodeId }) => this.#serve(request, nodeId),
    cancel: async (takeIds, { nodeId }) => {
      await Promise.allSettled(takeIds.map((takeId) => this.#releaseUndelivered(takeId, nodeId)));
    },
  });

  /**
   * Acquires messages on another node. Returns `null` if it doesn't respond within `waitMs`.
   *
   * @throws if the RPC fails. After a failure or a timeout, the request is cancelled.
   */
  async take(
    node: number,
    { waitMs, wanted }: { wanted: LocalTakeRequest; waitMs: number | null },
  ): Promise<LocallyAcquired | null> {
    const { clock, routes } = this.#deps;
    const takeId = `${this.#idPrefix}${this.#nextId++}`;
    let response: LocallyAcquired | null = null;
    try {
      const call = TAKE_RPC.take.call(routes.peers, node, { ...wanted, takeId });
      if (waitMs === null || await withLimit(clock, waitMs, call)) response = await call;
      return response;
    } finally {
      if (response === null) this.#cancel(node, takeId);
    }
  }

  #cancel(node: number, takeId: string): void {
    const queuedIds = this.#cancelQueues.get(node);
    if (queuedIds === undefined) this.#sendCancellations(node, [takeId]);
    else if (queuedIds.length < TAKES_MAX) queuedIds.push(takeId);
  }

  /** Sends the queued cancellations to a node, with retries. Never rejects. */
  async #sendCancellations(node: number, queuedIds: string[]): Promise<void> {
    const { clock, leader, routes } = this.#deps;
    this.#cancelQueues.set(node, queuedIds);
    for (let retries = 0; queuedIds.length > 0 && retries < RETRIES_MAX && !leader.isStopped;) {
      const sent = [...queuedIds];
      try {
        await TAKE_RPC.cancel.call(routes.peers, node, sent);
        queuedIds.splice(0, sent.length);
        retries = 0;
      } catch {
        retries++;
        await sleep(clock, RETRY_MS);
      }
    }
    this.#cancelQueues.delete(node);
  }

  /** Registers the request synchronously, because its cancellation may be the next RPC. */
  #serve(request: LocalTakeRequest, from: number): Promise<LocallyAcquired> {
    const { id, quotaOwner, takeId = "" } = request;
    const taking = this.#deps.leader.take(request);
    const served = this.#served.get(from) ?? new BoundedMap<string, ServedTake>(TAKES_MAX);
    const partitions = taking.then(({ acquired }) => {
      if (acquired.length === 0) served.delete(takeId);
      return [...new Set(acquired.map(({ partition }) => partition))];
    }, () => []);
    this.#served.set(from, served.set(takeId, { id, quotaOwner, partitions }));
    return taking;
  }

  async #releaseUndelivered(takeId: string, from: number): Promise<void> {
    const { leader, topicOf } = this.#deps;
    const served = this.#served.get(from)?.get(takeId);
    if (served === undefined) return;
    const { id, partitions, quotaOwner } = served;
    const indexes = await partitions;
    const topic = topicOf(id);
    if (topic === undefined) return;
    await Promise.all(indexes.map((index) => {
      const partition = partitionName(topic, index);
      return leader.change({ id, partition, quotaOwner }, (queue) => queue.cancelTake(takeId));
    }));
  }
}

/**
 * Takes at another node, and their cancellation.
 *
 * A leader may serve a take whose reply reaches nobody: the connection breaks, or the asking node has stopped waiting. ⛔ Q19:
 * these jobs keep their attempts. So each forwarded take has an id, which its leases carry. The asking node cancels that id,
 * and the leader returns the jobs. If a cancellation is lost, too, they come back when their leases end.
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
import type { Routes } from "../../partitions/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import type { AcquiredMessages, LocallyAcquired, TakeHere } from "./queue_messages.ts";
import type { AcquiredSpan } from "./queue_state.ts";

/** Maximum number of takes of one node that a leader remembers, and of cancellations that wait for one leader. */
const TAKES_MAX = 1024;
/** A cancellation is repeated at this interval, milliseconds, up to this number of times. */
const RETRY_MS = 500;
const RETRIES_MAX = 120;

const TAKE_RPC = defineService("takes", {
  /** Takes messages, and doesn't wait. */
  take: rpc<TakeHere, LocallyAcquired>({
    response: binary(struct<LocallyAcquired>({
      taken: list(struct<Omit<AcquiredMessages, "lent">>({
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
      isCut: bool,
      isDeferred: bool,
      problem: orNull(string),
    })),
  }),
  /** Cancels the takes with these ids. */
  cancel: rpc<readonly string[], void>({ isIdempotent: true }),
});

/** A take that this node has served. */
interface ServedTake extends Pick<TakeHere, "id" | "payer"> {
  /** The indexes of the partitions that have given it jobs. */
  readonly partitions: Promise<number[]>;
}

/** What {@link ForwardedTakes} needs. */
export interface ForwardedTakesParts {
  readonly clock: Clock;
  readonly routes: Pick<Routes, "nodeId" | "peers">;
  readonly led: LeaderQueues;
  /** `undefined`: the queue is deleted. */
  readonly topicOf: (queueId: number) => string | undefined;
}

/** Owns the ids of the takes that a node has forwarded or served. `Queues` and other nodes call it. */
export class ForwardedTakes {
  readonly #parts: ForwardedTakesParts;
  /** Makes the ids differ from those of other nodes, and of this node before a restart. */
  readonly #idPrefix: string;
  #count = 0;
  /** The ids to cancel, by leader. */
  readonly #cancelled: Map<number, string[]> = new Map();
  /** By asking node and id, the oldest first. */
  readonly #served: Map<number, Map<string, ServedTake>> = new Map();

  constructor(parts: ForwardedTakesParts) {
    this.#parts = parts;
    this.#idPrefix = `${parts.routes.nodeId}.${Math.round(parts.clock.wallMs())}.`;
  }

  readonly endpoints: Endpoints = serve(TAKE_RPC, {
    take: (request, { nodeId }) => this.#serve(request, nodeId),
    cancel: async (takeIds, { nodeId }) => {
      await Promise.allSettled(takeIds.map((takeId) => this.#releaseUndelivered(takeId, nodeId)));
    },
  });

  /**
   * Takes jobs at the node. Returns `null` if it has not replied within `waitMs`.
   *
   * @throws if the call fails. Then, and with `null`, the take is cancelled.
   */
  async take(
    node: number,
    { waitMs, wanted }: { wanted: TakeHere; waitMs: number | null },
  ): Promise<LocallyAcquired | null> {
    const { clock, routes } = this.#parts, takeId = `${this.#idPrefix}${this.#count++}`;
    let reply: LocallyAcquired | null = null;
    try {
      const asking = TAKE_RPC.take.call(routes.peers, node, { ...wanted, takeId });
      if (waitMs === null || await withLimit(clock, waitMs, asking)) reply = await asking;
      return reply;
    } finally {
      if (reply === null) this.#cancel(node, takeId);
    }
  }

  #cancel(node: number, takeId: string): void {
    const waiting = this.#cancelled.get(node);
    if (waiting === undefined) this.#sendCancellations(node, [takeId]);
    else if (waiting.length < TAKES_MAX) waiting.push(takeId);
  }

  /** Never rejects. */
  async #sendCancellations(node: number, waiting: string[]): Promise<void> {
    const { clock, led, routes } = this.#parts;
    this.#cancelled.set(node, waiting);
    for (let retries = 0; waiting.length > 0 && retries < RETRIES_MAX && !led.isStopped;) {
      const sent = [...waiting];
      try {
        await TAKE_RPC.cancel.call(routes.peers, node, sent);
        waiting.splice(0, sent.length);
        retries = 0;
      } catch {
        retries++;
        await sleep(clock, RETRY_MS);
      }
    }
    this.#cancelled.delete(node);
  }

  /** ⛔ It registers the take before it returns: the cancellation may be the next message. */
  #serve(request: TakeHere, from: number): Promise<LocallyAcquired> {
    const { id, payer, takeId = "" } = request, taking = this.#parts.led.take(request);
    const served = this.#served.get(from) ?? new BoundedMap<string, ServedTake>(TAKES_MAX);
    const partitions = taking.then(({ taken }) => {
      if (taken.length === 0) served.delete(takeId);
      return [...new Set(taken.map(({ partition }) => partition))];
    }, () => []);
    this.#served.set(from, served.set(takeId, { id, payer, partitions }));
    return taking;
  }

  async #releaseUndelivered(takeId: string, from: number): Promise<void> {
    const { led, topicOf } = this.#parts, served = this.#served.get(from)?.get(takeId);
    if (served === undefined) return;
    const { id, partitions, payer } = served, indexes = await partitions, topic = topicOf(id);
    if (topic === undefined) return;
    await Promise.all(indexes.map((index) => {
      const partition = partitionName(topic, index);
      return led.change({ id, partition, payer }, (queue) => queue.cancelTake(takeId));
    }));
  }
}

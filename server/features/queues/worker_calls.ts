/**
 * Acquires and acknowledges messages for workers.
 *
 * Messages that were acquired but never reached a worker use up no delivery attempt (rule Q19 in
 * docs/internals/queues.md).
 *
 * @module
 */

import { Backoff, sleep, untilAborted } from "../../../world/mod.ts";
import {
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
  wireMessage,
  withLimit,
} from "../../common/mod.ts";
import type { QueueInfo } from "../../metadata/mod.ts";
import { addTo, hasCapacity } from "./delivery.ts";
import type { LocallyAcquired, LocalTakeRequest } from "./queue_messages.ts";
import { QUEUE_RPC } from "./queue_rpc.ts";
import type { Acknowledgement } from "./queue_state.ts";
import type { QueuePartition, QueuesDeps, Taken, TakeRequest } from "./queue_api.ts";
import type { QueueCatalog } from "./queue_catalog.ts";

/**
 * Interval at which a long poll queries all leaders again, in milliseconds. Leadership may have
 * moved.
 */
const RECHECK_MS = 2000;
/**
 * Time for which a take request without messages retries an unavailable partition, in milliseconds.
 */
const UNAVAILABLE_TIMEOUT_MS = REQUEST_TIMEOUT_MS;
/** Backoff between those retries. */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 250 });
/**
 * The waits of a share group member's fetch, in milliseconds, while the member must first
 * acknowledge other messages. That happens because a message's last delivery attempt must be the
 * only message that the member holds (`member_isolation.ts`).
 *
 * The first wait gives time to the acknowledgements in the same request. After the last, the fetch
 * returns no messages, because the member's further acknowledgements are queued behind it.
 */
const ISOLATION_WAITS_MS = [2, 50];
/**
 * Maximum wait for another node once a request has messages, in milliseconds. Their leases are
 * already running.
 */
const FILL_WAIT_MS_MAX = 250;

/** A node that had no messages for a queue, and the queue's version there. */
interface IdleLeader {
  readonly node: number;
  readonly id: number;
  readonly version: number;
}

/** A long poll on another node, which all local workers of the queue share. */
interface RemoteWait {
  readonly version: number;
  readonly waiting: Set<() => void>;
}

/** The workers' part of the queue API, for all client protocols. */
export class WorkerCalls {
  readonly #deps: QueuesDeps;
  readonly #catalog: QueueCatalog;
  /** Keyed by node id and queue id. */
  readonly #remoteWaits: Map<string, RemoteWait> = new Map();
  /** Request counter, used to choose the first node round-robin. */
  #roundRobin = 0;

  constructor(deps: QueuesDeps, catalog: QueueCatalog) {
    this.#deps = deps;
    this.#catalog = catalog;
  }

  workerOf(_queue: string): string {
    return "";
  }

  newLeaseHolder(): string {
    const hex32 = () => this.#deps.random.nextU32().toString(16).padStart(8, "0");
    return hex32() + hex32();
  }

  async take(request: TakeRequest): Promise<Taken[]> {
    const { clock, random } = this.#deps;
    const startMs = clock.nowMs();
    for (let failingMs = Infinity, failures = 0; !request.signals.some(isAborted);) {
      const round =
        await (request.isPortable ? this.#takeOnce(request) : this.#takeShared(request));
      if (round === null) break;
      const { empty, isPartial, problem, acquired } = round;
      if (acquired.length > 0 && !request.signals.some(isAborted)) return acquired;
      if (acquired.length > 0) return await this.giveBack(request, acquired).then(() => []);
      const nowMs = clock.nowMs();
      const leftMs = startMs + request.waitMs - nowMs;
      failingMs = problem === null ? Infinity : Math.min(failingMs, nowMs);
      failures = problem === null ? 0 : failures + 1;
      const retryMs = problem === null ? 1 : BACKOFF.delayMs(failures, random);
      // A share fetch must return within its wait time. The client retries on its own.
      const timeoutMs = request.isPortable ? UNAVAILABLE_TIMEOUT_MS : 0;
      if (leftMs <= 0 && nowMs - failingMs >= timeoutMs) throw new UnavailableError(problem!);
      if (leftMs <= 0 && problem === null && (!isPartial || nowMs - startMs > timeoutMs)) break;
      if (isPartial) await sleep(clock, retryMs);
      else {
        const waitMs = problem === null ? Math.min(leftMs, RECHECK_MS) : retryMs;
        await this.#awaitWork(empty, { ...request, waitMs });
      }
    }
    return [];
  }

  async giveBack(
    { holder, owner = "", queue }: Pick<TakeRequest, "holder" | "owner" | "queue">,
    acquired: readonly Taken[],
  ): Promise<void> {
    await Promise.allSettled(acquired.map(({ partition, spans, topic }) => {
      const action = "return" as const;
      const acks = spans.map(({ end, first }) => ({ first, end, holder, action }));
      return this.acknowledge({ owner, queue, topic, partition }, acks, { isAllOrNothing: false });
    }));
  }

  /**
   * {@link #takeOnce} for a share group member. Returns `null` if it must first acknowledge other
   * messages.
   */
  async #takeShared(request: TakeRequest) {
    const { clock, isolation } = this.#deps;
    const { holder, queue, sessionEnded } = request;
    const leaseMs = request.leaseMs ?? this.#leaseMsOf(queue);
    for (const waitMs of ISOLATION_WAITS_MS) {
      const round = await isolation.take({
        queue,
        holder,
        sessionEnded,
        leaseMs,
        take: (options) => this.#takeOnce(request, options),
        giveBack: (acquired) => this.giveBack(request, acquired),
      });
      if (round !== null) return round;
      await sleep(clock, waitMs);
    }
    return null;
  }

  #leaseMsOf(queue: string): number {
    return this.#catalog.settings({ queue, topic: "" }, { isShareGroup: true }).leaseMs;
  }

  /** Queries the leaders in order, until the request is satisfied. */
  async #takeOnce(request: TakeRequest, { isBusy = false } = {}) {
    const { holder, isPortable, leaseMs, onBorrowed, owner = "", queue, session, worker } = request;
    const targets: { node: number; info: QueueInfo; partitions: readonly number[] | null }[] = [];
    for (const { partitions, topic } of request.topics) {
      const info = this.#catalog.find({ queue, topic }) ??
        await this.#catalog.findOrCreate(
          { queue, topic, owner },
          { isShareGroup: !isPortable, isExplicit: false },
        );
      for (const node of this.#catalog.leadersOf(topic, partitions)) {
        targets.push({ node, info, partitions });
      }
    }
    const round = {
      acquired: [] as Taken[],
      empty: [] as IdleLeader[],
      isPartial: false,
      isDeferred: false,
    };
    let problem: string | null = null;
    const bytesMax = Math.min(request.bytesMax(), READ_BYTES_MAX);
    const delivery = { count: request.count, delivered: 0, bytesMax };
    const rotation = this.#roundRobin++;
    for (let i = 0; i < targets.length && hasCapacity(delivery); i++) {
      const { info: { id, topic }, node, partitions } = targets[(rotation + i) % targets.length]!;
      const wanted = {
        id,
        quotaOwner: owner,
        partitions,
        holder,
        isBusy,
        isPortable,
        session,
        worker,
        leaseMs,
        onBorrowed,
        count: delivery.count,
        delivered: delivery.delivered,
        bytesMax: delivery.bytesMax,
      };
      try {
        const response = await this.#takeAt(node, wanted);
        if (response === null) break;
        for (const messages of response.acquired) {
          round.acquired.push(Object.assign(messages, { topic }));
          addTo(delivery, messages);
        }
        round.empty.push({ node, id, version: response.version });
        round.isPartial ||= response.isPartial;
        round.isDeferred = response.isDeferred;
        problem ??= response.problem;
        if (round.isDeferred) break;
      } catch (error) {
        problem ??= wireMessage(error);
      }
    }
    return { ...round, problem };
  }

  /**
   * Acquires messages on one node. Returns `null` if the delivery already has messages and the node
   * is too slow.
   */
  #takeAt(node: number, wanted: LocalTakeRequest): Promise<LocallyAcquired | null> {
    const { forwarded, isLive, leader, routes } = this.#deps;
    if (node === routes.nodeId) return leader.take(wanted);
    const waitMs = wanted.delivered > 0 ? FILL_WAIT_MS_MAX : null;
    if (isLive(node)) return forwarded.take(node, { wanted, waitMs });
    throw new UnavailableError(`node ${node}, a partition leader of the queue, is unavailable`);
  }

  async #awaitWork(
    targets: readonly IdleLeader[],
    { signals, waitMs }: Pick<TakeRequest, "signals" | "waitMs">,
  ): Promise<void> {
    if (signals.some(isAborted)) return;
    const { clock, leader, routes } = this.#deps;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const cancels = targets.map((target) =>
      target.node === routes.nodeId ? leader.onWork(target, wake) : this.#onRemoteWork(target, wake)
    );
    await withLimit(clock, waitMs, untilAborted(signals, promise));
    wake(); // removes the abort listeners
    for (const cancel of cancels) cancel();
  }

  #onRemoteWork({ id, node, version }: IdleLeader, wake: () => void): () => void {
    const key = `${node} ${id}`;
    const existing = this.#remoteWaits.get(key);
    const wait = existing?.version === version
      ? existing
      : { version, waiting: new Set<() => void>() };
    wait.waiting.add(wake);
    if (wait !== existing) {
      const { clock, routes } = this.#deps;
      this.#remoteWaits.set(key, wait);
      QUEUE_RPC.awaitWork.call(routes.peers, node, { id, version, waitMs: RECHECK_MS })
        .catch(() => sleep(clock, BACKOFF.maxMs)).then(() => {
          if (this.#remoteWaits.get(key) === wait) this.#remoteWaits.delete(key);
          for (const each of wait.waiting) each();
        });
    }
    return () => wait.waiting.delete(wake);
  }

  acknowledge(
    target: QueuePartition,
    acks: readonly Acknowledgement[],
    options: { isAllOrNothing: boolean },
  ): Promise<boolean[]> {
    const leaseMs = () => this.#leaseMsOf(target.queue);
    this.#deps.isolation.onAcknowledged(target, { acks, leaseMs });
    return this.#catalog.change(target, this.#catalog.rpc.acknowledge, [acks, options]);
  }

  releaseAll(target: QueuePartition, session: string, { isGraceful = false } = {}): Promise<void> {
    return this.#catalog.change(target, this.#catalog.rpc.releaseAll, [session, { isGraceful }]);
  }
}

function isAborted({ aborted }: AbortSignal): boolean {
  return aborted;
}

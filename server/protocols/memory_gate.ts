/**
 * Reserves memory for HTTP and Kafka requests. Sessions pass every request through this gate, so
 * handlers need no memory accounting of their own. docs/internals/memory.md defines the pools and
 * the rules. A request passes these steps:
 *
 * | step | memory pool | reserves |
 * | ---- | ----------- | -------- |
 * | its body is read (large_request.ts) | `largeRequests` | the bytes that have arrived |
 * | {@link MemoryGate.begin} | `requestState` | an estimate for each partition and item that it may touch |
 * | its handler reads records (response_memory.ts) | `responses` | the read's size limit |
 * | its handler calls {@link MemoryGate.broker} | `largeMessages` | a message above 1 MiB, decompressed |
 * | {@link MemoryGate.suspend} | `connections` | what it retains while it waits, instead of all the above |
 * | {@link MemoryGate.respond} | the last pool that it used | the response's size, until the client has read it |
 *
 * To prevent deadlock, a request waits for the pools only in this order (rule Y2 in
 * docs/internals/memory.md). No request waits for `responses` or `connections`.
 *
 * @module
 */

import { sleep } from "../../world/mod.ts";
import type { Broker } from "../broker/mod.ts";
import {
  type MemoryPool,
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  type Reservation,
  UnavailableError,
  URGENT_CLASSES,
} from "../common/mod.ts";
import type { PollMemory } from "../controller/mod.ts";
import { largestDecompressedBytes } from "../records/mod.ts";
import type { Taken, TakeRequest } from "../features/queues/mod.ts";
import { sizeOf } from "../features/compaction/key_lookup/mod.ts";
import { tryReserveSpare } from "./buffer_budget.ts";
import { LargeMessages, type LargeRead } from "./large_messages.ts";
import type { LargeRequest } from "./large_request.ts";
import { ResponseMemory } from "./response_memory.ts";
import type { AcceptedClient } from "./session.ts";

/** Estimated request state per partition, in bytes. */
export const PARTITION_STATE_BYTES = 512;
/**
 * State and responses of up to this many bytes need no reservation. The connection limit bounds
 * their total.
 */
const UNRESERVED_BYTES_MAX = 64 * 1024;
/**
 * Maximum fraction of `requestState` per estimate. Without a cap, a large request would wait for
 * all others.
 */
const ESTIMATE_FRACTION_MAX = 1 / 2;
/**
 * Maximum time that a request waits for memory, in milliseconds. It matches Kafka's default request
 * timeout.
 */
export const ADMISSION_TIMEOUT_MS = 30_000;
/**
 * Fraction of its estimate that a waiting request retains: its decoded form and its watches, but no
 * results.
 */
const RETAINED_FRACTION = 1 / 2;
/**
 * Maximum delay of the next request after a long poll that had no memory to wait, in milliseconds.
 */
const BACKOFF_MS_MAX = 500;

/** The traffic classes of `requestState`. A request never queues behind those of another class. */
export const REQUEST_CLASSES: Readonly<Record<"consumer" | "metadata" | "other", number>> = {
  /** Cluster metadata and health. */
  metadata: 0,
  /** Reads and group membership. */
  consumer: URGENT_CLASSES,
  /** Everything else. These requests may wait for replicas, Raft or a quota. */
  other: URGENT_CLASSES + 1,
};

/** The memory estimate of a request before it is handled. */
export interface Estimate {
  readonly bytes: number;
  /**
   * Whether the response may far exceed the estimate. If so, the request also waits while its user
   * is at the limit.
   */
  readonly mayGrow: boolean;
  /** One of {@link REQUEST_CLASSES}. */
  readonly trafficClass: number;
  /** Whether the request may scan for seconds. A user's listings run one at a time. */
  readonly isListing?: boolean;
}

const NO_ESTIMATE: Estimate = { bytes: 0, mayGrow: false, trafficClass: REQUEST_CLASSES.other };

/** Owns the memory reservations of one connection. Only one request at a time may use it. */
export class MemoryGate implements PollMemory {
  /** The reservation of the current request's body. The session sets and releases it. */
  body: LargeRequest | null = null;
  readonly responses: ResponseMemory;
  /** Used directly by handlers that need one reservation per read. */
  readonly large: LargeMessages;
  readonly #client: Pick<AcceptedClient, "budgets" | "clock" | "connection">;
  readonly #statePool: MemoryPool;
  readonly #decompresses: boolean;
  #estimate = NO_ESTIMATE;
  #state: Reservation | null = null;
  /** Lets the user's next listing start. */
  #endListing: (() => void) | null = null;
  /** What the request retains from its first wait until its response. */
  #retained: Reservation | null = null;
  /**
   * Whether the request reads records or waits. If so, its unsent response never occupies
   * `requestState`.
   */
  #isConsuming = false;
  #backoffMs = 0;
  /**
   * Reservation for the request's largest message. Page and fetch limits bound the other messages.
   */
  #message: Reservation | null = null;
  /** Number of finished requests. A read that outlives its request must not keep a reservation. */
  #ended = 0;
  #admitted: { inner: Broker; broker: Broker } | null = null;

  /**
   * @param options `decompresses`: whether the protocol's responses contain messages in
   * decompressed form.
   */
  constructor(
    client: Pick<AcceptedClient, "budgets" | "clock" | "connection">,
    { decompresses }: { decompresses: boolean },
  ) {
    this.#client = client;
    this.#statePool = client.budgets.memory.pool("requestState");
    this.#decompresses = decompresses;
    this.responses = new ResponseMemory(client);
    this.large = new LargeMessages(client, () => {
      // The holders of large messages may be slow clients. The request doesn't resume, because it
      // responds next.
      this.responses.shrink(0);
      this.#tryRetain();
    });
  }

  /**
   * Reserves memory for a request's state. Returns `undefined` if the request can start
   * immediately.
   *
   * @throws {UnavailableError} if the reservation times out.
   */
  begin(estimate: Estimate): Promise<void> | undefined {
    this.releaseState();
    this.#estimate = estimate;
    return estimate.isListing ? this.#reserveListing(estimate) : this.#reserve(estimate);
  }

  /**
   * Reserves memory for a request that lists all groups or transactional ids. It first waits here
   * until the user's earlier listings have finished. If it waited in the memory pool's queue
   * instead, the user's writes would queue behind it for as long as those listings scan.
   */
  async #reserveListing(estimate: Estimate): Promise<void> {
    const { budgets: { listings }, clock, connection: { closed, user } } = this.#client;
    const { promise, resolve } = Promise.withResolvers<void>();
    const previous = listings.get(user);
    const deadlineMs = clock.nowMs() + ADMISSION_TIMEOUT_MS;
    const endTurn = () => {
      if (listings.get(user) === promise) listings.delete(user);
      resolve();
    };
    listings.set(user, promise);
    try {
      await previous;
      closed.throwIfAborted();
      if (clock.nowMs() > deadlineMs) {
        throw new UnavailableError("too many concurrent list requests: retry later");
      }
      await this.#reserve(estimate);
      this.#endListing = endTurn;
    } catch (error) {
      endTurn();
      throw error;
    }
  }

  #reserve(estimate: Estimate): Promise<void> | undefined {
    const { connection } = this.#client;
    const pool = this.#statePool;
    const isSmall = estimate.bytes <= UNRESERVED_BYTES_MAX;
    if (isSmall && !estimate.mayGrow) return undefined;
    const claimant = connection.claimant(estimate.trafficClass, 0);
    if (isSmall && !pool.isAtLimit(claimant)) return undefined;
    const bytes = Math.min(estimate.bytes, Math.floor(ESTIMATE_FRACTION_MAX * pool.capacityBytes));
    this.#state = pool.tryReserve(bytes, claimant);
    if (this.#state !== null) return undefined;
    const wait = { signal: connection.closed, timeoutMs: ADMISSION_TIMEOUT_MS };
    return pool.reserve(bytes, { ...claimant, ...wait }).then((state) => {
      this.#state = state;
    });
  }

  /**
   * Releases the request's memory in the pools that other requests wait for. Call it before a long
   * poll waits for messages, so that idle consumers can't block other requests (rule Y6 in
   * docs/internals/memory.md). What the request retains moves to the `connections` pool.
   *
   * @param waitMs The intended wait, in milliseconds.
   * @returns false if there is no room for what the request retains. It must then respond without
   * waiting.
   */
  suspend(waitMs: number): boolean {
    if (!this.#tryRetain()) {
      this.#backoffMs = Math.min(waitMs, BACKOFF_MS_MAX);
      return false;
    }
    this.responses.shrink(0);
    this.releaseMessage();
    return true;
  }

  /**
   * Reserves the request's state again after {@link suspend}. Returns and throws as {@link begin}.
   */
  resume(): Promise<void> | undefined {
    return this.begin(this.#estimate);
  }

  /**
   * Y6: releases the body and the state of a request that waits. The caller has charged what the
   * request retains.
   */
  onCharged(): void {
    this.#isConsuming = true;
    this.body?.detachReservation()?.();
    this.releaseState();
  }

  #tryRetain(): boolean {
    const stateBytes = this.#state === null ? 0 : RETAINED_FRACTION * this.#estimate.bytes;
    const bytes = Math.ceil(stateBytes) + (this.body?.bytes ?? 0);
    if (bytes > 0 && this.#retained === null) {
      const { budgets, connection } = this.#client;
      const pool = budgets.memory.pool("connections");
      const claimant = { owner: connection.user };
      this.#retained = tryReserveSpare(pool, bytes, claimant);
      if (this.#retained === null) return false;
    }
    this.onCharged();
    return true;
  }

  /**
   * Returns the delay before the connection's next request, if any. It keeps a refused long poll
   * from spinning.
   */
  backoff(): Promise<void> | undefined {
    const delayMs = this.#backoffMs;
    this.#backoffMs = 0;
    return delayMs > 0 ? sleep(this.#client.clock, delayMs) : undefined;
  }

  /** Wraps `inner` so that memory is reserved for the large messages that it returns. */
  broker(inner: Broker): Broker {
    if (this.#admitted?.inner !== inner) this.#admitted = { inner, broker: this.#admit(inner) };
    return this.#admitted.broker;
  }

  /**
   * Call this when the response is built. It replaces the request's estimated reservations with one
   * for the response's actual size. Returns that reservation, or `null` if the response needs none.
   * Release it once the client has read the response. Any bytes beyond the reservation count toward
   * the limit on connection buffers.
   *
   * @param options `isFetch`: the handler has already reserved the response's memory in
   * {@link responses}, because it has read the records without {@link broker}.
   */
  respond(lengthBytes: number, { isFetch = false } = {}): Reservation | null {
    const { budgets, connection } = this.#client;
    const pool = this.#statePool;
    let held: Reservation | null = null;
    if (this.#message !== null && lengthBytes > READ_BYTES_MAX) {
      held = this.#message;
      this.#message = null;
      held.resize(lengthBytes);
    } else if (this.#isConsuming || isFetch) {
      if (!isFetch) this.responses.shrink(this.responses.reserve(lengthBytes));
      this.responses.countSent(lengthBytes);
      held = this.responses.detach();
    } else if (lengthBytes > UNRESERVED_BYTES_MAX) {
      held = pool.charge(lengthBytes, connection.claimant(this.#estimate.trafficClass));
    }
    this.end();
    if (lengthBytes > UNRESERVED_BYTES_MAX) {
      const isOverBudget = pool.usedBytes > pool.capacityBytes;
      budgets.onUnreserved(
        isOverBudget ? lengthBytes : Math.max(0, lengthBytes - (held?.bytes ?? 0)),
      );
    }
    return held;
  }

  /** Transfers the state reservation to the caller. */
  detachState(): Reservation | null {
    const state = this.#state;
    this.#state = null;
    return state;
  }

  releaseState(): void {
    this.detachState()?.release();
    this.#endListing?.();
    this.#endListing = null;
  }

  /**
   * Releases the message reservation. A streaming response calls it once the client has read all
   * messages so far.
   */
  releaseMessage(): void {
    this.#message?.release();
    this.#message = null;
  }

  /** Releases all reservations of the request. */
  end(): void {
    this.#ended++;
    this.large.cancelWaits();
    this.#estimate = NO_ESTIMATE;
    this.#isConsuming = false;
    this.#retained?.release();
    this.#retained = null;
    this.responses.shrink(0);
    this.releaseState();
    this.releaseMessage();
  }

  /**
   * Overrides the broker calls that return messages or wait for them, and counts the client's
   * messages.
   */
  #admit(inner: Broker): Broker {
    const { queues, tables } = inner;
    const { flow, meter } = this.#client.connection;
    return overlay(inner, {
      openAppends: () => meter.counting(inner.openAppends({ flow })),
      commitTransaction: ({ batches, ...rest }) =>
        inner.commitTransaction({
          ...rest,
          batches: batches.map(({ pack, partition }) => ({
            partition,
            pack: (producer) => meter.onBatch(partition, pack(producer)),
          })),
        }),
      fetch: (partition, spec) =>
        this.#read({
          read: () => inner.fetch(partition, spec),
          bytesOf: ({ bytes }) => this.#recordsBytes(bytes),
          discard: ({ release }) => release?.(),
        }).then((fetched) => {
          meter.onConsumed(partition, fetched.bytes.length);
          return fetched;
        }),
      waitForData: (...wait) => {
        this.releaseMessage();
        return inner.waitForData(...wait);
      },
      queues: overlay(queues, { take: (request) => this.#take(inner, request) }),
      tables: overlay(tables, {
        newest: (...query) =>
          this.#read({
            read: () => tables.newest(...query),
            bytesOf: ({ row }) => row === null ? 0 : sizeOf(row.message),
          }),
        page: (...query) =>
          this.#read({
            read: () => tables.page(...query),
            bytesOf: ({ rows }) => Math.max(0, ...rows.map(({ message }) => sizeOf(message))),
          }),
        changed: (...wait) => {
          this.end();
          return tables.changed(...wait);
        },
      }),
    });
  }

  /**
   * Acquires queue messages. If memory is unavailable, releases them without counting a delivery
   * attempt.
   */
  #take({ queues }: Broker, request: TakeRequest): Promise<Taken[]> {
    // The request doesn't resume, because its results are bounded by the response size and not by
    // its partitions.
    const mayWait = request.waitMs > 0 && this.suspend(request.waitMs);
    const taking = this.#read({
      read: (isRetry) => queues.take(mayWait && !isRetry ? request : { ...request, waitMs: 0 }),
      bytesOf: (acquired) =>
        acquired.reduce(
          (sum, { bytes, lent }) => sum + this.#recordsBytes(bytes) + (lent?.bytes.length ?? 0),
          0,
        ),
      // This is denied if the user's ACLs were revoked in the meantime. The leases then expire.
      discard: (acquired) => {
        void queues.giveBack(request, acquired).catch(() => {});
      },
      timeoutMs: Math.max(request.waitMs, REQUEST_TIMEOUT_MS),
    });
    return taking.then((acquired) => {
      for (const { bytes, topic } of acquired) {
        this.#client.connection.meter.onConsumed(topic, bytes.length);
      }
      if (acquired.length > 0) this.#backoffMs = 0;
      return acquired;
    });
  }

  #recordsBytes(records: Uint8Array): number {
    return Math.max(records.length, this.#decompresses ? largestDecompressedBytes(records) : 0);
  }

  #read<Result>(
    options: Pick<LargeRead<Result>, "bytesOf" | "read"> & Partial<LargeRead<Result>>,
  ): Promise<Result> {
    const ended = this.#ended;
    this.#isConsuming = true;
    // Not an async function, which would retain the discarded result during the wait.
    return options.read(false).then((result) => {
      if (ended !== this.#ended) return result;
      const bytes = options.bytesOf(result);
      if (bytes <= Math.max(READ_BYTES_MAX, this.#message?.bytes ?? 0)) return result;
      this.releaseMessage();
      this.#message = this.large.tryReserve(bytes);
      if (this.#message !== null) return result;
      options.discard?.(result);
      return this.#retry(
        { discard: doNothing, timeoutMs: ADMISSION_TIMEOUT_MS, ...options },
        bytes,
      );
    });
  }

  async #retry<Result>(large: LargeRead<Result>, bytes: number): Promise<Result> {
    const ended = this.#ended;
    const bytesOf = (result: Result) => {
      const resultBytes = large.bytesOf(result);
      return resultBytes > READ_BYTES_MAX ? resultBytes : 0;
    };
    const { reservation, result } = await this.large.retry({ ...large, bytesOf }, bytes);
    if (ended !== this.#ended || this.#message !== null) reservation?.release();
    else this.#message = reservation;
    return result;
  }
}

/** Returns a view of `inner` in which `overrides` replaces some properties. */
export function overlay<T extends object>(inner: T, overrides: Partial<T>): T {
  return new Proxy(overrides as T, {
    get(_, key) {
      if (Object.hasOwn(overrides, key)) return overrides[key as keyof T];
      const value = inner[key as keyof T];
      return typeof value === "function" ? value.bind(inner) : value;
    },
  });
}

function doNothing(): void {}

/**
 * Memory admission control for HTTP and Kafka requests. Sessions apply it to every request, so handlers need no
 * memory accounting of their own. docs/internals/memory.md defines the pools and rule Y2. A request passes these steps:
 *
 * | step | memory pool | reserves |
 * | ---- | ----------- | -------- |
 * | its body is read (large_request.ts) | `largeRequests` | the body's size |
 * | {@link Admission.begin} | `requestState` | an estimate for each partition and item that it may touch |
 * | its handler calls {@link Admission.broker} | `largeMessages` | a message above 1 MiB, decompressed |
 * | {@link Admission.respond} | `requestState` or `largeMessages` | the response's size, until the client has read it |
 *
 * ⛔ Y2: to prevent deadlock, a request reserves from the pools only in this order, and never waits for a pool in which
 * it already holds a reservation.
 *
 * @module
 */

import type { Broker } from "../broker/mod.ts";
import {
  type MemoryPool,
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  type Reservation,
} from "../common/mod.ts";
import { largestDecompressedBytes } from "../records/mod.ts";
import type { Taken, TakeRequest } from "../features/queues/mod.ts";
import { sizeOf } from "../features/compaction/key_lookup/mod.ts";
import { LargeMessages, type LargeRead } from "./large_messages.ts";
import type { AcceptedClient } from "./session.ts";

/** Estimated request state per partition, in bytes. */
export const PARTITION_STATE_BYTES = 512;
/** State and responses of up to this many bytes need no reservation. The connection limit bounds their total. */
const UNRESERVED_BYTES_MAX = 64 * 1024;
/** Maximum fraction of `requestState` per estimate. Without a cap, a large request would wait for all others. */
const ESTIMATE_FRACTION_MAX = 1 / 2;
/** Maximum time that a request waits for memory, in milliseconds. It matches Kafka's default request timeout. */
export const ADMISSION_TIMEOUT_MS = 30_000;

/** The memory estimate of a request before it is handled. */
export interface Estimate {
  readonly bytes: number;
  /** Whether the response may far exceed the estimate. If so, the request also waits while its user is at the limit. */
  readonly mayGrow: boolean;
}

/** Owns the memory reservations of one connection. Only one request at a time may use it. */
export class Admission {
  /** Used directly by handlers that need one reservation per read. */
  readonly large: LargeMessages;
  readonly #client: Pick<AcceptedClient, "budgets" | "clock" | "connection">;
  readonly #statePool: MemoryPool;
  readonly #decompresses: boolean;
  #state: Reservation | null = null;
  /** Reservation for the request's largest message. Page and fetch limits bound the other messages. */
  #message: Reservation | null = null;
  /** Number of finished requests. ⛔ A read that outlives its request must not keep a reservation. */
  #ended = 0;
  #admitted: { inner: Broker; broker: Broker } | null = null;

  /** @param options `decompresses`: whether the protocol's responses contain messages in decompressed form. */
  constructor(
    client: Pick<AcceptedClient, "budgets" | "clock" | "connection">,
    { decompresses }: { decompresses: boolean },
  ) {
    this.#client = client;
    this.#statePool = client.budgets.memory.pool("requestState");
    this.#decompresses = decompresses;
    this.large = new LargeMessages(client.budgets.largeMessages, client.connection);
  }

  /**
   * Reserves memory for a request's state. Returns `undefined` if the request can start immediately.
   *
   * @throws {UnavailableError} if the reservation times out.
   */
  begin({ bytes: estimateBytes, mayGrow }: Estimate): Promise<void> | undefined {
    const { connection } = this.#client, pool = this.#statePool;
    const isSmall = estimateBytes <= UNRESERVED_BYTES_MAX;
    if (isSmall && !(mayGrow && pool.isAtLimit(connection.user))) return undefined;
    this.releaseState();
    const bytes = Math.min(estimateBytes, Math.floor(ESTIMATE_FRACTION_MAX * pool.capacityBytes));
    this.#state = pool.tryReserve(bytes, connection.user, connection.holder());
    if (this.#state !== null) return undefined;
    return connection.reserve(pool, bytes, ADMISSION_TIMEOUT_MS).then((state) => {
      this.#state = state;
    });
  }

  /** Wraps `inner` so that memory is reserved for the large messages that it returns. */
  broker(inner: Broker): Broker {
    if (this.#admitted?.inner !== inner) this.#admitted = { inner, broker: this.#admit(inner) };
    return this.#admitted.broker;
  }

  /** Replaces the estimates with the response size. Returns a function to call once the client has read the response. */
  respond(lengthBytes: number): () => void {
    const { budgets, connection } = this.#client, pool = this.#statePool;
    const isLarge = this.#message !== null && lengthBytes > READ_BYTES_MAX;
    let held = isLarge ? this.#message : null;
    if (isLarge) this.#message = null;
    else if (lengthBytes > UNRESERVED_BYTES_MAX) {
      held = pool.charge(lengthBytes, connection.user, connection.holder());
    }
    held?.resize(lengthBytes);
    this.end();
    if (held !== null && pool.usedBytes > pool.capacityBytes) budgets.onOverBudget();
    return held?.release ?? doNothing;
  }

  /** Transfers ownership of the state reservation to the caller. Returns the function that releases it. */
  detachState(): () => void {
    const state = this.#state;
    this.#state = null;
    return state?.release ?? doNothing;
  }

  releaseState(): void {
    this.detachState()();
  }

  /** Releases the message reservation. A streaming response calls it once the client has read all messages so far. */
  releaseMessage(): void {
    this.#message?.release();
    this.#message = null;
  }

  /** Releases all reservations of the request. */
  end(): void {
    this.#ended++;
    this.releaseState();
    this.releaseMessage();
  }

  /** Overrides the broker calls that return messages or wait for them. */
  #admit(inner: Broker): Broker {
    const { queues, tables } = inner;
    return overlay(inner, {
      fetch: (partition, spec) =>
        this.#read({
          read: () => inner.fetch(partition, spec),
          bytesOf: ({ bytes }) => this.#recordsBytes(bytes),
          discard: ({ release }) => release?.(),
        }),
      growth: (...wait) => {
        this.releaseMessage();
        return inner.growth(...wait);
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

  /** Acquires queue messages. If memory is unavailable, releases them without counting a delivery attempt. */
  #take({ queues }: Broker, request: TakeRequest): Promise<Taken[]> {
    return this.#read({
      read: (isRetry) => queues.take(isRetry ? { ...request, waitMs: 0 } : request),
      bytesOf: (acquired) =>
        acquired.reduce(
          (sum, { bytes, lent }) => sum + this.#recordsBytes(bytes) + (lent?.bytes.length ?? 0),
          0,
        ),
      // This is denied if the user's ACLs were revoked in the meantime. The leases then expire.
      discard: (acquired) => void queues.giveBack(request, acquired).catch(() => {}),
      timeoutMs: Math.max(request.waitMs, REQUEST_TIMEOUT_MS),
    });
  }

  #recordsBytes(records: Uint8Array): number {
    return Math.max(records.length, this.#decompresses ? largestDecompressedBytes(records) : 0);
  }

  #read<Result>(
    options: Pick<LargeRead<Result>, "bytesOf" | "read"> & Partial<LargeRead<Result>>,
  ): Promise<Result> {
    const ended = this.#ended;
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

/**
 * Limits the memory for long requests. Each is held several times on its way to the disk and to other nodes, and clients
 * may begin any number at once. So a long one is read only when there is room for it, and keeps that until it is handled.
 *
 * @module
 */

import type { Scheduler } from "../../world/mod.ts";
import type { LongMessageRoom } from "./long_messages.ts";
import type { AcceptedClient, SessionBudgets } from "./session.ts";

/** Shorter requests need no room, bytes. */
export const LONG_REQUEST_BYTES_MIN: number = 1024 * 1024;
/** Bound for long requests of all connections that are being read or handled, bytes. Others are read later. */
export const LONG_REQUEST_BYTES_MAX: number = 128 * 1024 * 1024;
/** Estimate for a read of a long request, in milliseconds. It may copy megabytes into new memory. */
const READ_MS = 0.5;
/** How long a request waits for room, milliseconds. Kafka's clients give up then, too. */
const WAIT_MS = 30_000;

/** The long request that one connection is sending. */
export class LongRequest {
  readonly #room: LongMessageRoom;
  readonly #turns: Scheduler;
  readonly #awaitQuota: () => Promise<void>;
  /** Bytes of room that it has. */
  #bytes = 0;

  constructor(
    budgets: Pick<SessionBudgets, "turns" | "longRequests">,
    { awaitQuota }: Pick<AcceptedClient, "awaitQuota">,
  ) {
    this.#room = budgets.longRequests;
    this.#turns = budgets.turns;
    this.#awaitQuota = awaitQuota;
  }

  /**
   * Call this before each read, with the length of the request that has begun. `undefined`: read on.
   *
   * @throws {UnavailableError} if there is no room for a long time.
   */
  begin(lengthBytes: number): Promise<void> | undefined {
    if (lengthBytes < LONG_REQUEST_BYTES_MIN) return undefined;
    if (this.#bytes > 0) return this.#turns.admit("receive", READ_MS);
    return this.#take(Math.min(lengthBytes, LONG_REQUEST_BYTES_MAX));
  }

  async #take(bytes: number): Promise<void> {
    // ⛔ Before it takes room: the quota may delay the next read for minutes, and others would wait as long.
    await this.#awaitQuota();
    await this.#room.wait(bytes, WAIT_MS);
    this.#bytes = bytes;
    await this.#turns.admit("receive", READ_MS);
  }

  /** The request has arrived. Returns the function to call when it is handled; `null`: it wasn't long. */
  arrived(): (() => void) | null {
    const bytes = this.#bytes;
    if (bytes === 0) return null;
    this.#bytes = 0;
    return () => this.#room.give(bytes);
  }
}

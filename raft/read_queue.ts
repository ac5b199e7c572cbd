/**
 * Reads that wait for a read index. Reads that arrive in the same event loop turn share one
 * request. A request without a reply is retried, at the new leader if there is one. A late reply is
 * still valid.
 *
 * @module
 */

import type { Random } from "../world/mod.ts";
import type { RaftCore } from "./core.ts";
import { RaftTimeoutError } from "./errors.ts";
import type { Waiter } from "./waiting.ts";

/** A call that waits for a read index. */
type Reader = Waiter<number>;

interface Request {
  readonly id: number;
  readers: Reader[];
  sentToLeader: number | null;
  sentInTerm: number;
  ageTicks: number;
}

/** A request is retried after this many ticks without a reply. */
const RETRY_TICKS = 4;

/** Batches, retries and expires the read index requests of one `RaftNode`. */
export class ReadQueue {
  #nextId: number;
  #unsent: Reader[] = [];
  #requests = new Map<number, Request>();
  #count = 0;

  /**
   * Request ids start at a random number. Otherwise a reply from before a restart could match a new
   * request and return a stale index.
   */
  constructor(random: Random) {
    this.#nextId = random.below(0x10_0000) * 0x1_0000_0000 + random.nextU32();
  }

  /** Number of pending reads. */
  get size(): number {
    return this.#count;
  }

  add(reader: Reader): void {
    this.#count++;
    this.#unsent.push(reader);
  }

  /** Sends new requests, and resends those that went to a former leader. */
  sendRequests(core: RaftCore): void {
    if (this.#unsent.length > 0) {
      const id = this.#nextId++;
      this.#requests.set(id, {
        id,
        readers: this.#unsent,
        sentToLeader: null,
        sentInTerm: 0,
        ageTicks: 0,
      });
      this.#unsent = [];
    }
    for (const request of this.#requests.values()) {
      if (request.sentToLeader === core.leader && request.sentInTerm === core.term) continue;
      this.#sendOne(core, request);
    }
  }

  tick(core: RaftCore, nowMs: number): void {
    for (const request of this.#requests.values()) {
      request.readers = request.readers.filter((reader) => {
        if (reader.deadlineMs > nowMs) return true;
        this.#count--;
        reader.reject(new RaftTimeoutError("Timed out waiting for a read index from the leader."));
        return false;
      });
      if (request.readers.length === 0) this.#requests.delete(request.id);
      else if (++request.ageTicks >= RETRY_TICKS) this.#sendOne(core, request);
    }
  }

  /** Removes a completed request and returns its readers. */
  take(requestId: number): Reader[] {
    const request = this.#requests.get(requestId);
    if (request === undefined) return [];
    this.#requests.delete(requestId);
    this.#count -= request.readers.length;
    return request.readers;
  }

  rejectAll(error: Error): void {
    for (const request of this.#requests.values()) {
      for (const reader of request.readers) reader.reject(error);
    }
    for (const reader of this.#unsent) reader.reject(error);
    this.#requests.clear();
    this.#unsent = [];
    this.#count = 0;
  }

  #sendOne(core: RaftCore, request: Request): void {
    if (!core.readIndex(request.id)) return;
    request.sentToLeader = core.leader;
    request.sentInTerm = core.term;
    request.ageTicks = 0;
  }
}

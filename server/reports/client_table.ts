/**
 * Counts the traffic of a node's clients. Connections with the same identity share a row. The row
 * remains after they close, so a client that opens a connection for each request is counted too.
 * The table is bounded, because each connection uses one row, and only a limited number of rows
 * without a connection are kept.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import { isTopicName } from "../../wire/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";

/** Rates cover the current window and the previous one. */
const WINDOW_MS = 10_000;
/** A row without a connection, or a topic without traffic, is deleted after this many windows. */
const KEPT_WINDOWS = 30;
/** Maximum number of rows without a connection. */
export const CLOSED_ROWS_MAX = 2000;
/**
 * Each row may have `perRowMin` topics, and more while the table has room. Other topics count only
 * in its total.
 */
const TOPICS = { perRowMin: 4, perRowMax: 1000, totalMax: 10_000 } as const;
/** Maximum lengths of the texts that clients choose. */
export const CLIENT_TEXT_CHARS_MAX = { name: 100, error: 200 } as const;

/** What tells clients apart. Texts are empty if they are unknown. */
export interface ClientIdentity {
  readonly protocol: "http" | "kafka" | "text";
  readonly clientId: string;
  readonly user: string;
  readonly address: string;
  readonly software: string;
}

/** Amounts, or amounts per second. Rejected messages count as produced. */
export interface Traffic {
  requests: number;
  producedMessages: number;
  producedBytes: number;
  consumedBytes: number;
}

/** Returns `a + b`, times `factor`. */
export function sumOfTraffic(a: Traffic, b: Traffic, factor: number = 1): Traffic {
  return {
    requests: (a.requests + b.requests) * factor,
    producedMessages: (a.producedMessages + b.producedMessages) * factor,
    producedBytes: (a.producedBytes + b.producedBytes) * factor,
    consumedBytes: (a.consumedBytes + b.consumedBytes) * factor,
  };
}

/** Returns the key of a row. */
export function clientKeyOf(
  { address, clientId, protocol, software, user }: ClientIdentity,
): string {
  return JSON.stringify([protocol, clientId, user, address, software]);
}

/** Copies the start of a text. A slice would keep all of it in memory. */
export function clipped(text: string, charsMax: number): string {
  return [...text.slice(0, charsMax).toWellFormed()].join("");
}

/** All zeros. */
export const NO_TRAFFIC: Readonly<Traffic> = {
  requests: 0,
  producedMessages: 0,
  producedBytes: 0,
  consumedBytes: 0,
};

/** The traffic of the last two windows in which a client or topic was active. */
class Counter {
  window = -Infinity;
  hasProduced = false;
  #current: Traffic = NO_TRAFFIC;
  #previous: Traffic = NO_TRAFFIC;

  /** Returns the amounts to increase. */
  at(window: number): Traffic {
    if (window !== this.window) {
      this.#previous = window === this.window + 1 ? this.#current : NO_TRAFFIC;
      this.#current = { ...NO_TRAFFIC };
      this.window = window;
    }
    return this.#current;
  }

  rates({ nowMs, sinceMs }: { nowMs: number; sinceMs: number }): Traffic {
    const first = Math.floor(nowMs / WINDOW_MS) - 1;
    if (this.window < first) return NO_TRAFFIC;
    const seconds = Math.max(1, (nowMs - Math.max(sinceMs, first * WINDOW_MS)) / 1000);
    return sumOfTraffic(
      this.#current,
      this.window > first ? this.#previous : NO_TRAFFIC,
      1 / seconds,
    );
  }
}

/** One client on one node. */
export interface ClientRow {
  readonly identity: ClientIdentity;
  readonly sinceMs: number;
  readonly total: Counter;
  readonly topics: Map<string, Counter>;
  connections: number;
  /** `atMs` is Unix time. */
  lastError: { text: string; atMs: number } | null;
}

/** Owns the rows of a node. Each connection's `ClientMeter` writes to it. */
export class ClientTable {
  /** The current window, as of the last {@link tick}. Counting reads no clock. */
  window = 0;
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly rows: Map<string, ClientRow> = new Map();
  /** The rows without a connection, least recently used first. */
  readonly #closed: Set<ClientRow> = new Set();
  #topicCount = 0;

  constructor(clock: Pick<Clock, "nowMs" | "wallMs">) {
    this.clock = clock;
  }

  /**
   * Advances the window, and deletes what has expired. Call it several times per second while there
   * are clients.
   */
  tick(): void {
    const window = Math.floor(this.clock.nowMs() / WINDOW_MS);
    if (window === this.window) return;
    this.window = window;
    const isOld = (counter: Counter) => counter.window < window - KEPT_WINDOWS;
    for (const row of this.#closed) if (isOld(row.total)) this.#delete(row);
    for (const { topics } of this.rows.values()) {
      for (const [name, counter] of topics) {
        if (isOld(counter) && topics.delete(name)) this.#topicCount--;
      }
    }
  }

  /** Adds a connection to its client's row. */
  open(identity: ClientIdentity): ClientRow {
    this.tick();
    const row = this.rows.getOrInsertComputed(clientKeyOf(identity), () => (
      {
        identity,
        sinceMs: this.clock.nowMs(),
        total: new Counter(),
        topics: new Map(),
        connections: 0,
        lastError: null,
      }
    ));
    row.connections++;
    this.#closed.delete(row);
    return row;
  }

  /**
   * Removes a connection. With `isHandshake`, it has only logged in under this identity, so the row
   * needn't stay.
   */
  close(row: ClientRow, { isHandshake = false }: { isHandshake?: boolean } = {}): void {
    if (--row.connections > 0) return;
    if (isHandshake && row.topics.size === 0 && row.lastError === null) return this.#delete(row);
    if (this.#closed.add(row).size > CLOSED_ROWS_MAX) {
      this.#delete(this.#closed.values().next().value!);
    }
  }

  /** Returns the counter of a partition's topic, or `undefined` if there is no room for it. */
  topicOf({ topics }: ClientRow, partition: string): Counter | undefined {
    const name = topicOfPartition(partition);
    const known = topics.get(name);
    const countMax = this.#topicCount < TOPICS.totalMax ? TOPICS.perRowMax : TOPICS.perRowMin;
    if (known || topics.size >= countMax || !isTopicName(name)) return known;
    this.#topicCount++;
    return topics.getOrInsert(clipped(name, Infinity), new Counter());
  }

  #delete(row: ClientRow): void {
    this.rows.delete(clientKeyOf(row.identity));
    this.#closed.delete(row);
    this.#topicCount -= row.topics.size;
  }
}

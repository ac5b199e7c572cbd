/**
 * Keeps a node's key indexes within their memory limit, with a fair share for each user.
 *
 * A _table_ is the set of key indexes of one topic. Eviction removes the least recently used table
 * of the user that uses the most memory (rule KL5 in docs/internals/compaction.md). A user with
 * less than an equal share of the memory therefore never loses a table to other users, and a user
 * without competition can use all the memory.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { RejectedError, UnavailableError } from "../../../common/mod.ts";
import { Table } from "./table.ts";

/** Idle time after which a table expires, in milliseconds. Expiry is checked on each request. */
const IDLE_MS = 600_000;
/** Time for which a table that exceeds the memory limit is not rebuilt, in milliseconds. */
const OVER_LIMIT_BACKOFF_MS = 600_000;
/** Time for which a table that exceeds its user's fair share is not rebuilt, in milliseconds. */
const OVER_SHARE_BACKOFF_MS = 60_000;
/**
 * Maximum number of users among whom the memory of one topic's key indexes is divided. The limit is
 * needed because tokens can name any number of users.
 */
const USERS_MAX = 1000;

/** A topic's keys do not fit into the node's memory for key indexes. */
export class TableTooLargeError extends RejectedError {}

/** The LRU cache of tables. `Tables` owns it. */
export class TableCache {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  /** The tables by topic id, least recently used first. */
  readonly #tables: Map<string, Table> = new Map();
  #usedBytes = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** Memory used by all tables, in bytes. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Returns the topic's table, creating it if necessary, and marks it as used by these users. */
  acquire({ name, topicId }: Pick<Table, "name" | "topicId">, users: Iterable<string>): Table {
    const nowMs = this.#clock.nowMs();
    for (const table of this.#tables.values()) {
      if (nowMs - table.usedMs <= IDLE_MS) break;
      this.#drop(table);
    }
    const cached = this.#tables.get(topicId);
    const isKept = cached !== undefined && nowMs < (cached.rejection?.untilMs ?? Infinity);
    const table = isKept ? cached : new Table(name, topicId);
    table.usedMs = nowMs;
    for (const user of users) table.users.add(user);
    while (table.users.size > USERS_MAX) table.users.delete(table.users.values().next().value!);
    this.#tables.delete(topicId);
    this.#tables.set(topicId, table);
    return table;
  }

  /**
   * Records that a table (the key indexes of one topic) has grown by `bytes`, and evicts tables
   * until all fit into the memory limit.
   *
   * @throws {TableTooLargeError} if this table does not fit.
   * @throws {UnavailableError} if it has already been evicted for another table.
   */
  recordGrowth(table: Table, bytes: number): void {
    if (table.rejection !== null) throw table.rejection.error;
    if (this.#tables.get(table.topicId) !== table) {
      throw new UnavailableError(`the key index of ${table.name} was evicted: retry`);
    }
    table.usedBytes += bytes;
    this.#usedBytes += bytes;
    const memory = `the node's limit of ${this.#bytesMax} bytes`;
    if (table.usedBytes > this.#bytesMax) throw this.#reject(table, memory, OVER_LIMIT_BACKOFF_MS);
    while (this.#usedBytes > this.#bytesMax) {
      const user = this.#largestUser();
      const oldest = this.#tables.values()
        .find((other) => other !== table && other.usedBytes > 0 && other.users.has(user)) ?? table;
      oldest.users.delete(user);
      if (oldest.users.size > 0) continue;
      if (oldest !== table) this.#drop(oldest);
      else throw this.#reject(table, `this user's share of ${memory}`, OVER_SHARE_BACKOFF_MS);
    }
  }

  #largestUser(): string {
    const bytesOf = new Map<string, number>();
    for (const { usedBytes, users } of this.#tables.values()) {
      for (const user of users) bytesOf.set(user, (bytesOf.get(user) ?? 0) + usedBytes);
    }
    return bytesOf.entries().reduce((largest, each) => each[1] > largest[1] ? each : largest)[0];
  }

  #drop(table: Table): void {
    this.#tables.delete(table.topicId);
    this.#usedBytes -= table.usedBytes;
  }

  #reject(table: Table, limit: string, backoffMs: number): Error {
    const error = new TableTooLargeError(
      `the key index of ${table.name} exceeds ${limit}: consume the topic instead, or raise --memory`,
    );
    table.rejection = { error, untilMs: this.#clock.nowMs() + backoffMs };
    this.#usedBytes -= table.usedBytes;
    table.usedBytes = 0;
    table.indexes = [];
    return error;
  }
}

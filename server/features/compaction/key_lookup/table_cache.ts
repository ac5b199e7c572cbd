/**
 * Keeps the tables of a node within its memory for tables, with a fair share for each user.
 *
 * ⛔ V5. The user whose tables take the most memory gives way, with the table that it asked for longest ago. So a user
 * with less than an equal share never loses a table to others, and a single user can have all the memory.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { RejectedError, UnavailableError } from "../../../common/mod.ts";
import { Table } from "./table.ts";

/** A table that nobody has asked for this long is dropped at the next question, in milliseconds. */
const IDLE_MS = 600_000;
/** A table that exceeds the whole memory is not read again for this long, in milliseconds. */
const TOO_LARGE_MS = 600_000;
/** The same for a table that exceeds its user's share. */
const OVER_SHARE_MS = 60_000;

/** The keys of a table don't fit into the node's memory for tables. */
export class TableTooLargeError extends RejectedError {}

/** Owned by `Tables`. */
export class TableCache {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  /** By topic id, in the order of their last question. */
  readonly #tables: Map<string, Table> = new Map();
  #usedBytes = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** Memory of all tables, in bytes. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Returns the topic's table, which may be new, and notes that the users have asked for it. */
  ask({ name, topicId }: Pick<Table, "name" | "topicId">, users: Iterable<string>): Table {
    const nowMs = this.#clock.nowMs();
    for (const table of this.#tables.values()) {
      if (nowMs - table.askedMs <= IDLE_MS) break;
      this.#drop(table);
    }
    const known = this.#tables.get(topicId);
    const isKept = known !== undefined && nowMs < (known.refusal?.untilMs ?? Infinity);
    const table = isKept ? known : new Table(name, topicId);
    table.askedMs = nowMs;
    for (const user of users) table.users.add(user);
    this.#tables.delete(topicId);
    this.#tables.set(topicId, table);
    return table;
  }

  /**
   * Notes that a table has grown, and evicts tables until all fit.
   *
   * @throws {TableTooLargeError} if this table must give way.
   * @throws {UnavailableError} if it was evicted for another one.
   */
  mustGrow(table: Table, bytes: number): void {
    if (table.refusal !== null) throw table.refusal.error;
    if (this.#tables.get(table.topicId) !== table) {
      throw new UnavailableError(`other tables need the memory for the keys of ${table.name} now`);
    }
    table.usedBytes += bytes;
    this.#usedBytes += bytes;
    const memory = `the ${this.#bytesMax} bytes that a node has for tables`;
    if (table.usedBytes > this.#bytesMax) throw this.#refuse(table, memory, TOO_LARGE_MS);
    while (this.#usedBytes > this.#bytesMax) {
      const user = this.#largestUser();
      const oldest = this.#tables.values()
        .find((other) => other !== table && other.usedBytes > 0 && other.users.has(user)) ?? table;
      oldest.users.delete(user);
      if (oldest.users.size > 0) continue;
      if (oldest !== table) this.#drop(oldest);
      else throw this.#refuse(table, `this user's share of ${memory}`, OVER_SHARE_MS);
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

  #refuse(table: Table, limit: string, forMs: number): Error {
    const error = new TableTooLargeError(
      `the keys of ${table.name} take more than ${limit}: read its messages, or raise --memory`,
    );
    table.refusal = { error, untilMs: this.#clock.nowMs() + forMs };
    this.#usedBytes -= table.usedBytes;
    table.usedBytes = 0;
    table.indexes = [];
    return error;
  }
}

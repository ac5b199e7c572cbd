/**
 * The memory of groups and cursors, as the coordinator shares it out. Each owner has a part of
 * the share `groups` of `--memory`. Who has no room left loses its oldest groups and cursors without members first, and only
 * then is refused.
 *
 * The table of cursors counts what is committed. Two things are added here: what groups keep in the
 * coordinator's memory, and what is being written.
 *
 * @module
 */

import { type Clock, type Logger, LogLimiter } from "../../../world/mod.ts";
import {
  bytesOf,
  type Cursors,
  GROUP_ITSELF,
  type Move,
  type OffsetTable,
  type StoredOffset,
} from "./offsets/mod.ts";
import { ANONYMOUS, type MetadataState } from "../../metadata/mod.ts";
import type { HeldRequest } from "./classic_group.ts";
import { GroupError } from "./group_error.ts";

/**
 * What a group takes in the coordinator's memory, without what its members say, bytes: measured by what a node grows, garbage
 * included.
 */
export const GROUP_BYTES = 9000;
/** A request in a buffer up to this size isn't counted, bytes: any connection may have one. So a full share stops no rebalance. */
const HELD_BYTES_FREE = 64 * 1024;
/** At least this part of what an owner has is forgotten at once: to look for the oldest takes time. */
const EVICTED_FRACTION = 1 / 8;
/** Who has nothing to forget is refused without another look for so long, milliseconds. */
const FULL_MS = 1000;
/** A request looks so often for room that others take at the same time. */
const ATTEMPTS = 10;
/** Estimate for one more attempt, in milliseconds. */
const RETRY_MS = 0.25;
/** It is logged at most so often that old groups were forgotten, milliseconds. */
const LOGGED_MS = 60_000;

/** The positions and saved states to forget, by the names of their groups. */
export type Forgetting = ReadonlyMap<string, readonly StoredOffset[]>;

/**
 * Finds what is to be forgotten. `isMeant` gets the name, and when a Kafka client has used it last; `null`: a text client has
 * moved this cursor. ⛔ What is committed from here on stays: see `OffsetAppend.forget()`.
 */
export async function findUnused(
  clock: Clock,
  table: OffsetTable,
  isMeant: (name: string, usedMs: number | null) => boolean,
): Promise<Forgetting> {
  const found = new Map<string, StoredOffset[]>();
  await clock.turns.forEach(table.places(), (position) => {
    const { cursor, note } = position;
    const savedMs = table.placeOf(GROUP_ITSELF, cursor)?.note?.committedMs ?? 0;
    if (!isMeant(cursor, note && Math.max(note.committedMs, savedMs))) return;
    const positions = found.get(cursor) ?? [];
    positions.push(position);
    found.set(cursor, positions);
  });
  return found;
}

/** The owner's share is full. */
export class GroupShareError extends GroupError {
  /** @param bytes How much more it would need. */
  constructor(readonly bytes: number, message: string) {
    super("full", message);
  }
}

/** What the shares need. */
export interface GroupSharesParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cursors: Pick<Cursors, "table">;
  readonly metadata: () => Pick<MetadataState, "format" | "users">;
  /** The owner of a group in the coordinator's memory. */
  readonly liveOwnerOf: (name: string) => string | undefined;
  /** Whether the group has members. */
  readonly hasMembers: (name: string) => boolean;
  /** Forgets those groups that still have no members. It calls `isIdle` right before it forgets one. */
  readonly forget: (groups: Forgetting, isIdle: (name: string) => boolean) => Promise<void>;
}

/** One per coordinator. */
export class GroupShares {
  readonly #parts: GroupSharesParts;
  /** Searches for room, by their owners. Those that found nothing stay for {@link FULL_MS}. */
  readonly #searches: Map<string, Promise<boolean>> = new Map();
  readonly #evictionLog = new LogLimiter({ intervalMs: LOGGED_MS });

  constructor(parts: GroupSharesParts) {
    this.#parts = parts;
  }

  /**
   * Whose share a group or cursor is part of: who made it, or else `caller`. What belongs to a removed user, or to
   * everybody, becomes part of the next user's share who uses it.
   */
  ownerOf(name: string, caller: string): string {
    const { cursors, liveOwnerOf } = this.#parts;
    const owner = liveOwnerOf(name) ?? cursors.table.names.get(name)?.owner ?? "";
    const isFree = owner === "" || owner === ANONYMOUS || this.#isRemoved(owner);
    return isFree && caller !== "" ? caller : owner;
  }

  /** Names of callers that are no users begin with `@`. */
  #isRemoved(owner: string): boolean {
    const { users } = this.#parts.metadata();
    return owner !== "" && owner !== ANONYMOUS && !owner.startsWith("@") &&
      !users.byName.has(owner);
  }

  #capacityFor(owner: string): number {
    const { cursors, metadata } = this.#parts;
    const quota = metadata().users.byName.get(owner)?.quota.groupBytes ?? null;
    return cursors.table.shares.capacityFor(owner, quota);
  }

  /** The owner has so much more now; less, if it is negative. */
  add(owner: string, bytes: number): void {
    this.#parts.cursors.table.shares.add(owner, bytes);
  }

  /** Makes a group in the coordinator's memory part of this owner's share. */
  give(group: { owner: string; readonly bytes: number }, owner: string): void {
    this.add(group.owner, -group.bytes);
    this.add(owner, group.bytes);
    group.owner = owner;
  }

  /** @throws {GroupShareError} if the owner can't have so much more. */
  mustHaveCapacity(owner: string, bytes: number): void {
    const { shares } = this.#parts.cursors.table;
    // Nobody's groups come from before there were owners.
    if (bytes <= 0 || owner === "" || this.#capacityFor(owner) >= bytes) return;
    const mib = (count: number) => `${Math.ceil(count / 1024 / 1024)} MiB`;
    throw new GroupShareError(
      bytes,
      `${owner} has no room for more groups and cursors: its own take ${
        mib(shares.usedBy(owner))
      }, and all ` +
        `together ${mib(shares.total)} of at most ${
          mib(shares.max)
        }. Delete some, or have an administrator set ` +
        `another share (walrus cli users quota <user> --group-bytes <bytes>) or a larger --memory`,
    );
  }

  /**
   * Counts the memory of a request until `ask` has answered it. ⛔ That may take half an hour, in which it must not keep the
   * room that all clients share for long requests.
   *
   * @throws {GroupShareError}
   */
  holding<T>(owner: string, held: HeldRequest | undefined, ask: () => Promise<T>): Promise<T> {
    if (held === undefined || held.bytes <= HELD_BYTES_FREE) return ask();
    this.mustHaveCapacity(owner, held.bytes);
    this.add(owner, held.bytes);
    let isAnswered = false;
    const answer = Promise.try(ask).finally(() => {
      isAnswered = true;
      this.add(owner, -held.bytes);
    });
    // Not if it is refused at once: it may look for room and come again.
    this.#parts.clock.soon(() => isAnswered || held.onCounted());
    return answer;
  }

  /** Writes moves of cursors. @throws {GroupShareError} if the owner has no room for them. */
  async write(
    owner: string,
    moves: readonly Move[],
    write: () => Promise<void>,
  ): Promise<void> {
    let bytes = moves.reduce((sum, move) => sum + bytesOf(move.cursor, move), 0);
    // Most moves are of cursors that exist. That is looked up only if it matters.
    if (this.#capacityFor(owner) < bytes) {
      bytes = Math.max(0, this.#parts.cursors.table.growthBy(moves));
      this.mustHaveCapacity(owner, bytes);
    }
    this.add(owner, bytes);
    try {
      await write();
    } finally {
      this.add(owner, -bytes);
    }
  }

  /** Does something that may need room, and makes some if there is none. */
  async within<T>(owner: () => string, task: () => Promise<T>): Promise<T> {
    for (let attempt = 1;; attempt++) {
      try {
        return await task();
      } catch (error) {
        if (!(error instanceof GroupShareError) || attempt === ATTEMPTS) throw error;
        if (!await this.#search(owner(), error.bytes)) throw error;
        // Hundreds of requests may have shared the search.
        await this.#parts.clock.turns.admit("request", RETRY_MS);
      }
    }
  }

  /** Returns whether there may be room now. Requests at the same time share a search. */
  #search(owner: string, bytes: number): Promise<boolean> {
    const known = this.#searches.get(owner);
    if (known !== undefined) return known;
    const search = this.#freeCapacity(owner, bytes);
    this.#searches.set(owner, search);
    const end = () => void this.#searches.delete(owner);
    search.then((isFound) => isFound ? end() : this.#parts.clock.after(FULL_MS, end), end);
    return search;
  }

  async #freeCapacity(owner: string, bytes: number): Promise<boolean> {
    const { clock, cursors: { table }, forget } = this.#parts;
    const missing = bytes - this.#capacityFor(owner);
    if (missing <= 0) return true;
    // ⛔ Y4: this node has a smaller budget than an earlier coordinator. That must not delete committed offsets.
    if (table.shares.total > table.shares.max) return false;
    const wanted = Math.max(missing, table.shares.usedBy(owner) * EVICTED_FRACTION);
    const oldest = await this.#oldest(owner, wanted);
    if (oldest.size === 0) return false;
    this.#log(owner, [...oldest.keys()]);
    // ⛔ The scans and the appends take several turns. A group that has committed meanwhile is the newest, and stays.
    const isIdle = (name: string) => table.names.get(name)?.usedAt === oldest.get(name);
    await forget(await findUnused(clock, table, (name) => oldest.has(name)), isIdle);
    return true;
  }

  #log(owner: string, names: readonly string[]): void {
    const { clock, logger } = this.#parts;
    if (!this.#evictionLog.admit(clock.nowMs())) return;
    logger.log("warn", "old groups and cursors were forgotten: their owner's share is full", {
      user: owner,
      groups: names.length,
      first: names[0]!,
    });
  }

  /** Returns the least recently used names of the owner and of removed users, with their `usedAt`, until they total `bytes`. */
  async #oldest(owner: string, bytes: number): Promise<Map<string, number>> {
    const { clock, cursors: { table }, hasMembers } = this.#parts;
    const unused: { name: string; bytes: number; usedAt: number }[] = [];
    await clock.turns.forEach(table.names, ([name, { bytes, owner: other, usedAt }]) => {
      const isMeant = other === owner || this.#isRemoved(other);
      if (isMeant && !hasMembers(name)) unused.push({ name, bytes, usedAt });
    });
    unused.sort((a, b) => a.usedAt - b.usedAt);
    const found = new Map<string, number>();
    for (let i = 0, sum = 0; i < unused.length && sum < bytes; i++) {
      found.set(unused[i]!.name, unused[i]!.usedAt);
      sum += unused[i]!.bytes + GROUP_BYTES;
    }
    return found;
  }
}

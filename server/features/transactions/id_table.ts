/**
 * The coordinator's in-memory table of transactional ids, which reflects committed records only. Each owner has a fair
 * share of the memory. An id is never evicted, because it fences earlier producers and has the outcome of its last
 * transaction. When an owner has used up its share, its new ids are rejected.
 *
 * @module
 */

import { StateShares } from "../../quotas/mod.ts";
import { poolBytes } from "../../common/mod.ts";
import { OpenTransactionShares } from "./open_transaction_shares.ts";
import type { TransactionalId } from "./transactional_id.ts";

/** The limits of an {@link IdTable}. */
export interface IdLimits {
  /** Memory limit for all ids, in bytes. An id uses about 640 bytes. */
  readonly memoryBytesMax?: number;
  /** Overrides the limit on open transactions per partition. */
  readonly openTransactionsMax?: number;
}

/** Holds the transactional ids and their memory accounting. The transaction coordinator owns and calls it. */
export class IdTable {
  readonly shares: StateShares;
  readonly openShares: OpenTransactionShares;
  /** All ids by name, each with the memory that is charged to its owner. */
  readonly #ids: Map<string, { id: TransactionalId; bytes: number; activeBytes: number }> =
    new Map();
  /** The ids with an open or completing transaction. */
  readonly #unfinished: Set<TransactionalId> = new Set();
  /** The idle ids by fair share, longest idle first. */
  readonly #idle: Map<string, Set<TransactionalId>> = new Map();

  constructor({ memoryBytesMax = poolBytes("transactionalIds"), openTransactionsMax }: IdLimits) {
    this.shares = new StateShares(memoryBytesMax);
    this.openShares = new OpenTransactionShares(openTransactionsMax);
  }

  get(name: string): TransactionalId | undefined {
    return this.#ids.get(name)?.id;
  }

  *all(): Iterable<TransactionalId> {
    for (const { id } of this.#ids.values()) yield id;
  }

  /** The ids with an open or completing transaction. */
  get unfinished(): ReadonlySet<TransactionalId> {
    return this.#unfinished;
  }

  /** The idle ids, in sets that are ordered longest idle first. */
  get idle(): Iterable<ReadonlySet<TransactionalId>> {
    return this.#idle.values();
  }

  /** Returns the idle ids of a fair share, longest idle first. The caller may remove each id during the iteration. */
  idleOf(share: string): Iterable<TransactionalId> {
    return this.#idle.get(share) ?? [];
  }

  /** Inserts or replaces an id. Call it again when the id becomes idle. */
  put(id: TransactionalId): void {
    const { share, sizeBytes: bytes, transactionBytes: activeBytes } = id;
    this.remove(id.name);
    this.#ids.set(id.name, { id, bytes, activeBytes });
    this.shares.add(share, bytes - activeBytes);
    this.shares.addActive(share, activeBytes);
    if (!id.isIdle) return void this.#unfinished.add(id);
    this.#idle.getOrInsertComputed(share, () => new Set()).add(id);
    this.openShares.release(id.name);
  }

  remove(name: string): void {
    const entry = this.#ids.get(name);
    if (entry === undefined) return;
    const { share } = entry.id;
    this.#ids.delete(name);
    this.shares.add(share, entry.activeBytes - entry.bytes);
    this.shares.addActive(share, -entry.activeBytes);
    this.#unfinished.delete(entry.id);
    const idle = this.#idle.get(share);
    idle?.delete(entry.id);
    if (idle?.size === 0) this.#idle.delete(share);
  }

  /** Whether the owner's share has capacity for a new or changed id. A transaction can always complete. */
  hasCapacityFor(id: TransactionalId): boolean {
    const { name, saved: { state }, share } = id, bytes = this.growthBy(id);
    if (bytes <= 0 || (state !== "empty" && state !== "open")) return true;
    return this.shares.capacityTo(this.#ids.has(name) ? "activate" : "create", share) >= bytes;
  }

  /** Returns the additional memory that {@link put} would charge to the id's owner, in bytes. */
  growthBy(id: TransactionalId): number {
    const entry = this.#ids.get(id.name);
    return id.sizeBytes - (entry?.id.share === id.share ? entry.bytes : 0);
  }
}

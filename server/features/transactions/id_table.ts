/**
 * The coordinator's in-memory table of transactional ids, which reflects committed records only. Each owner has a fair
 * share of the memory. When an owner has used up its share, its idle ids are evicted.
 *
 * Some applications, such as Flink's sink, create an id per checkpoint, and must not evict the ids of others. So idle
 * ids are classified by their number of transactions: none, one, or more. Eviction removes the longest-idle id of the
 * class with the most ids. It must not prefer ids without transactions, because every new id starts in that class.
 *
 * @module
 */

import { Shares } from "../../quotas/mod.ts";
import { shareBytes } from "../../common/mod.ts";
import { OpenTransactionShares } from "./open_transaction_shares.ts";
import { type TransactionalId, USES_MAX } from "./transactional_id.ts";

/** The limits of an {@link IdTable}. */
export interface IdLimits {
  /** Memory limit for all ids, in bytes. An id uses about 640 bytes. */
  readonly memoryBytesMax?: number;
  /** Overrides the limit on open transactions per partition. */
  readonly openTransactionsMax?: number;
}

/** Holds the transactional ids and their memory accounting. The transaction coordinator owns and calls it. */
export class IdTable {
  readonly shares: Shares;
  readonly openShares: OpenTransactionShares;
  /** All ids by name, each with the memory that is charged to its owner. */
  readonly #ids: Map<string, { id: TransactionalId; bytes: number }> = new Map();
  /** The ids with an open or completing transaction. */
  readonly #unfinished: Set<TransactionalId> = new Set();
  /** The idle ids by fair share and class, longest idle first. */
  readonly #idle: Map<string, readonly Set<TransactionalId>[]> = new Map();

  constructor({ memoryBytesMax = shareBytes("transactionalIds"), openTransactionsMax }: IdLimits) {
    this.shares = new Shares(memoryBytesMax);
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
    return this.#idle.values().flatMap((classes) => classes);
  }

  /** Yields the idle ids of a fair share in eviction order. The caller may remove each id during the iteration. */
  *evictable(share: string): Iterable<TransactionalId> {
    const cursors = (this.#idle.get(share) ?? []).map((ids) => ({ ids, oldest: ids.values() }));
    while (cursors.length > 0) {
      const largest = cursors.reduce((a, b) => b.ids.size > a.ids.size ? b : a);
      const { done, value } = largest.oldest.next();
      if (done) cursors.splice(cursors.indexOf(largest), 1);
      else yield value;
    }
  }

  /** Inserts or replaces an id. Call it again when the id becomes idle. */
  put(id: TransactionalId): void {
    const { share } = id;
    this.remove(id.name);
    this.#ids.set(id.name, { id, bytes: id.sizeBytes });
    this.shares.add(share, id.sizeBytes);
    if (!id.isIdle) return void this.#unfinished.add(id);
    const classes = this.#idle.get(share) ?? Array.from({ length: USES_MAX + 1 }, () => new Set());
    classes[id.saved.uses]!.add(id);
    this.#idle.set(share, classes);
    this.openShares.release(id.name);
  }

  remove(name: string): void {
    const entry = this.#ids.get(name);
    if (entry === undefined) return;
    const { share } = entry.id;
    this.#ids.delete(name);
    this.shares.add(share, -entry.bytes);
    this.#unfinished.delete(entry.id);
    const classes = this.#idle.get(share);
    classes?.[entry.id.saved.uses]?.delete(entry.id);
    if (classes?.every(({ size }) => size === 0)) this.#idle.delete(share);
  }

  /** Returns the additional memory that {@link put} would charge to the id's owner, in bytes. */
  growthBy(id: TransactionalId): number {
    const entry = this.#ids.get(id.name);
    return id.sizeBytes - (entry?.id.share === id.share ? entry.bytes : 0);
  }
}

/**
 * The transactional ids in the coordinator's memory, as committed entries tell them. Each owner has a share of
 * the memory for them. If an owner has no room left, its idle ids are evicted.
 *
 * Some programs, such as Flink's sink, make a new id for each checkpoint. They must not evict the ids of other programs. So
 * idle ids are in classes by their number of transactions: none, one, or more. The largest class loses the id that was idle
 * longest. The lowest class can't go first: a new id is in it until its first transaction begins.
 *
 * @module
 */

import { Shares } from "../../quotas/mod.ts";
import { shareBytes } from "../../common/mod.ts";
import { OpenTransactionShares } from "./open_transaction_shares.ts";
import { type TransactionalId, USES_MAX } from "./transactional_id.ts";

/** The limits of the table. */
export interface IdLimits {
  /** Memory of all ids, in bytes. An id takes about 640. */
  readonly memoryBytesMax?: number;
  /** Replaces the limit of a partition's open transactions. */
  readonly openTransactionsMax?: number;
}

/** One per coordinator. */
export class IdTable {
  readonly shares: Shares;
  readonly openShares: OpenTransactionShares;
  /** With what each takes of its owner's share. */
  readonly #ids: Map<string, { id: TransactionalId; bytes: number }> = new Map();
  /** Those whose transaction is open or ending. */
  readonly #unfinished: Set<TransactionalId> = new Set();
  /** The others by their shares and classes, the one that was idle longest first. */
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

  /** Those whose transaction is open or ending. */
  get unfinished(): ReadonlySet<TransactionalId> {
    return this.#unfinished;
  }

  /** The others, in sets that begin with the one that was idle longest. */
  get idle(): Iterable<ReadonlySet<TransactionalId>> {
    return this.#idle.values().flatMap((classes) => classes);
  }

  /** The idle ids of a share, in the order of their eviction. The caller may remove each one that it gets. */
  *evictable(share: string): Iterable<TransactionalId> {
    const left = (this.#idle.get(share) ?? []).map((ids) => ({ ids, oldest: ids.values() }));
    while (left.length > 0) {
      const largest = left.reduce((a, b) => b.ids.size > a.ids.size ? b : a);
      const { done, value } = largest.oldest.next();
      if (done) left.splice(left.indexOf(largest), 1);
      else yield value;
    }
  }

  /** Replaces the id of this name. Call it again when the id has become idle. */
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
    const known = this.#ids.get(name);
    if (known === undefined) return;
    const { share } = known.id;
    this.#ids.delete(name);
    this.shares.add(share, -known.bytes);
    this.#unfinished.delete(known.id);
    const classes = this.#idle.get(share);
    classes?.[known.id.saved.uses]?.delete(known.id);
    if (classes?.every(({ size }) => size === 0)) this.#idle.delete(share);
  }

  /** How much more of its owner's share this id would take than the one of its name does, bytes. */
  growthBy(id: TransactionalId): number {
    const known = this.#ids.get(id.name);
    return id.sizeBytes - (known?.id.share === id.share ? known.bytes : 0);
  }
}

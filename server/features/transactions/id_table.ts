/**
 * The coordinator's view of the transactional ids, which reflects committed records only.
 *
 * An id is kept here as an object (*loaded*) from the start of a transaction until the record of
 * its completion is written. An idle id exists only as its encoded record in the node's copy of the
 * offsets topic, and is decoded on each use.
 *
 * @module
 */

import type { StateShares } from "../../quotas/mod.ts";
import type { CommittedOffsets, StoredId } from "../groups/offsets/mod.ts";
import { OpenTransactionShares } from "./open_transaction_shares.ts";
import { TransactionalId } from "./transactional_id.ts";

/** Dependencies of an {@link IdTable}. */
export interface IdTableDeps {
  readonly committedOffsets: Pick<CommittedOffsets, "lostEnd" | "table">;
  /** Overrides the limit on open transactions per partition. */
  readonly openTransactionsMax?: number;
}

/**
 * Holds the loaded ids of one period as coordinator, and charges their memory. The transaction
 * coordinator owns it.
 */
export class IdTable {
  readonly shares: StateShares;
  readonly openShares: OpenTransactionShares;
  /**
   * See `CommittedOffsets.lostEnd`. It is the value at the load, because a later loss doesn't
   * affect the table.
   */
  lostEnd = 0;
  readonly #table: CommittedOffsets["table"];
  /** Each with the memory that is charged to its owner. */
  readonly #loaded: Map<string, { id: TransactionalId; bytes: number }> = new Map();
  readonly #unfinished: Set<TransactionalId> = new Set();
  #isClosed = false;

  constructor({ committedOffsets: { table }, openTransactionsMax }: IdTableDeps) {
    this.#table = table;
    this.shares = table.idQuotas;
    this.openShares = new OpenTransactionShares(openTransactionsMax);
  }

  /** ⛔ Call it within `SegmentOwner.serve()`, which ensures that the offset table is complete. */
  get(name: string): TransactionalId | undefined {
    const stored = this.#loaded.has(name) ? undefined : this.#table.transactionalIds.get(name);
    return stored === undefined ? this.loaded(name) : this.current(stored);
  }

  loaded(name: string): TransactionalId | undefined {
    return this.#loaded.get(name)?.id;
  }

  /** Returns the current state of an id in the offset table. */
  current(stored: StoredId): TransactionalId {
    const loaded = this.loaded(stored.name);
    if (loaded !== undefined) return loaded;
    const id = TransactionalId.decode(stored.name, stored);
    if (stored.offset < this.lostEnd) id.fenceAfterLoss();
    return id;
  }

  /** The ids with an open or completing transaction. */
  get unfinished(): ReadonlySet<TransactionalId> {
    return this.#unfinished;
  }

  /** Loads or replaces an id. Call it again when the id becomes idle. */
  put(id: TransactionalId): void {
    if (this.#isClosed) return;
    this.unload(id.name);
    this.#loaded.set(id.name, { id, bytes: id.sizeBytes });
    this.shares.addActive(id.share, id.sizeBytes);
    if (id.isIdle) this.openShares.release(id.name);
    else this.#unfinished.add(id);
  }

  /** ⛔ The offset table must have the id's current state. */
  unload(name: string): void {
    const entry = this.#loaded.get(name);
    if (entry === undefined) return;
    this.#loaded.delete(name);
    this.#unfinished.delete(entry.id);
    this.shares.addActive(entry.id.share, -entry.bytes);
  }

  /** Releases all charges. */
  close(): void {
    this.#isClosed = true;
    for (const name of this.#loaded.keys()) this.unload(name);
  }

  /**
   * Whether the owner's share has capacity for the change from `before` to `id`. A transaction can
   * always complete.
   */
  hasCapacityFor(id: TransactionalId, before: TransactionalId | undefined): boolean {
    const { saved: { state }, share } = id;
    const bytes = this.growthBy(id);
    if (before?.share !== share) {
      return this.shares.capacityTo(before === undefined ? "create" : "extend", share) >= bytes;
    }
    return bytes <= 0 || state !== "open" || this.shares.capacityTo("activate", share) >= bytes;
  }

  /** Returns the additional memory that {@link put} would charge to the id's owner, in bytes. */
  growthBy(id: TransactionalId): number {
    const entry = this.#loaded.get(id.name);
    return id.sizeBytes - (entry?.id.share === id.share ? entry.bytes : 0);
  }
}

/**
 * The transactional ids in the coordinator's memory, as committed entries tell them. Each owner has a share of
 * {@link ID_MEMORY_BYTES_MAX}. Who has no room left loses the ids that were idle longest: some programs, such as Flink's
 * sink, make a new id for each checkpoint.
 *
 * @module
 */

import { Shares } from "../quotas/mod.ts";
import type { TransactionalId } from "./transactional_id.ts";

/** Memory of all transactional ids of a cluster, bytes. An owner who is alone has room for about 100,000. */
export const ID_MEMORY_BYTES_MAX = 96 * 1024 * 1024;

/** One per coordinator. */
export class IdTable {
  readonly shares: Shares;
  /** With what each takes of its owner's share. */
  readonly #ids: Map<string, { id: TransactionalId; bytes: number }> = new Map();
  /** Those whose transaction is open or ending. */
  readonly #unfinished: Set<TransactionalId> = new Set();
  /** The others by their shares, the one that was idle longest first. */
  readonly #idle: Map<string, Set<TransactionalId>> = new Map();

  constructor(bytesMax: number = ID_MEMORY_BYTES_MAX) {
    this.shares = new Shares(bytesMax);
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

  /** The others by their shares, the one that was idle longest first. */
  get idle(): ReadonlyMap<string, ReadonlySet<TransactionalId>> {
    return this.#idle;
  }

  /** Replaces the id of this name. Call it again when the id has become idle. */
  put(id: TransactionalId): void {
    const { share } = id;
    this.remove(id.name);
    this.#ids.set(id.name, { id, bytes: id.sizeBytes });
    this.shares.add(share, id.sizeBytes);
    if (id.isIdle) this.#idle.set(share, (this.#idle.get(share) ?? new Set()).add(id));
    else this.#unfinished.add(id);
  }

  remove(name: string): void {
    const known = this.#ids.get(name);
    if (known === undefined) return;
    const { share } = known.id;
    this.#ids.delete(name);
    this.shares.add(share, -known.bytes);
    this.#unfinished.delete(known.id);
    const idle = this.#idle.get(share);
    if (idle?.delete(known.id) && idle.size === 0) this.#idle.delete(share);
  }

  /** How much more of its owner's share this id would take than the one of its name does, bytes. */
  growthBy(id: TransactionalId): number {
    const known = this.#ids.get(id.name);
    return id.sizeBytes - (known?.id.share === id.share ? known.bytes : 0);
  }
}

/**
 * Divides each partition's limit on open transactions into fair shares per user. The coordinator
 * enforces them, because a partition leader doesn't track which user a producer belongs to.
 *
 * @module
 */

import { type PartitionWithEpoch, UnavailableError } from "../../common/mod.ts";
import { Shares } from "../../quotas/mod.ts";
import { OPEN_TRANSACTIONS_MAX } from "../../replication/mod.ts";
import { highestUse, type LimitUse } from "../../metrics/mod.ts";
import type { TransactionalId } from "./transactional_id.ts";

/**
 * Counts transactions per partition and user, from when a partition is added until all markers are
 * written.
 */
export class OpenTransactionShares {
  readonly #max: number;
  readonly #byPartition: Map<string, Shares> = new Map();
  /** The owner and the counted partitions of each transactional id. */
  readonly #counted: Map<string, { owner: string; partitions: Set<string> }> = new Map();

  constructor(max: number = OPEN_TRANSACTIONS_MAX) {
    this.#max = max;
  }

  /** The highest number of open transactions in any partition. */
  get highestUse(): LimitUse {
    return highestUse(
      this.#byPartition.entries().map(([topic, { total }]) => ({ used: total, by: { topic } })),
    );
  }

  /**
   * @throws {UnavailableError} if the owner's fair share is full in one of the partitions.
   * Producers retry.
   */
  requireCapacity(
    { name, saved: { owner } }: TransactionalId,
    added: Iterable<PartitionWithEpoch>,
  ): void {
    const counted = this.#counted.get(name)?.partitions;
    for (const { partition } of added) {
      const shares = this.#byPartition.get(partition);
      if (shares === undefined || counted?.has(partition) || shares.capacityFor(owner) >= 1) {
        continue;
      }
      throw new UnavailableError(
        `user ${owner} has ${shares.usedBy(owner)} open transactions in ${partition}, ` +
          `which is its fair share of the limit of ${this.#max}: retry after some have completed`,
      );
    }
  }

  /** Counts the id's transaction in these partitions. It is idempotent. */
  add({ name, saved }: TransactionalId, added: Iterable<PartitionWithEpoch>): void {
    const counted = this.#counted.getOrInsert(name, { owner: saved.owner, partitions: new Set() });
    for (const { partition } of added) {
      if (counted.partitions.has(partition)) continue;
      counted.partitions.add(partition);
      const shares = this.#byPartition.getOrInsertComputed(partition, () => new Shares(this.#max));
      shares.add(counted.owner, 1);
    }
  }

  /** Stops counting the id's transaction, because it has completed or was never persisted. */
  release(name: string): void {
    const counted = this.#counted.get(name);
    if (counted === undefined) return;
    this.#counted.delete(name);
    for (const partition of counted.partitions) {
      const shares = this.#byPartition.get(partition)!;
      shares.add(counted.owner, -1);
      if (shares.total === 0) this.#byPartition.delete(partition);
    }
  }
}

/**
 * Divides each partition's limit of open transactions among their owners. The coordinator applies it: a partition's leader
 * doesn't know the users of its producers.
 *
 * @module
 */

import { type PartitionWithEpoch, UnavailableError } from "../../common/mod.ts";
import { Shares } from "../../quotas/mod.ts";
import { OPEN_TRANSACTIONS_MAX } from "../../replication/mod.ts";
import { highestUse, type LimitUse } from "../../metrics/mod.ts";
import type { TransactionalId } from "./transactional_id.ts";

/** Counts a coordinator's open transactions by user, from the first added partition until each has ended everywhere. */
export class OpenTransactionShares {
  readonly #max: number;
  readonly #byPartition: Map<string, Shares> = new Map();
  /** What is counted, by the name of the transactional id. */
  readonly #counted: Map<string, { owner: string; partitions: Set<string> }> = new Map();

  constructor(max: number = OPEN_TRANSACTIONS_MAX) {
    this.#max = max;
  }

  /** The open transactions of the partition that has the most. */
  get highestUse(): LimitUse {
    return highestUse(
      this.#byPartition.entries().map(([topic, { total }]) => ({ used: total, by: { topic } })),
    );
  }

  /** @throws {UnavailableError} if the id's owner has no room in one of the partitions. Producers retry. */
  mustHaveCapacity(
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
        `${owner} has ${shares.usedBy(owner)} open transactions in ${partition}, which is its ` +
          `share of at most ${this.#max}: retry when some have ended`,
      );
    }
  }

  /** Counts the id's transaction in these partitions, unless it is counted there. */
  add({ name, saved }: TransactionalId, added: Iterable<PartitionWithEpoch>): void {
    const counted = this.#counted.get(name) ?? { owner: saved.owner, partitions: new Set() };
    this.#counted.set(name, counted);
    for (const { partition } of added) {
      if (counted.partitions.has(partition)) continue;
      counted.partitions.add(partition);
      const shares = this.#byPartition.get(partition) ?? new Shares(this.#max);
      this.#byPartition.set(partition, shares);
      shares.add(counted.owner, 1);
    }
  }

  /** The id's transaction has ended, or was never stored. */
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

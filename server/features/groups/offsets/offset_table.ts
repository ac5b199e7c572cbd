/**
 * A node's view of the offsets topic (`offset_record.ts`): committed offsets, group states and
 * transactional ids. Idle groups and ids are in temporary files (docs/internals/groups.md).
 *
 * @module
 */

import { crc32cByTables } from "../../../../storage/mod.ts";
import { MEMORY_SCRATCH } from "../../../../world/mod.ts";
import { poolBytes } from "../../../common/mod.ts";
import { StateShares } from "../../../quotas/mod.ts";
import type { OffsetRecord, PartitionIdentity, TableKey } from "./offset_record.ts";
import type { StoredOffset } from "./stored_group.ts";
import { StoredGroups, type StoredGroupsDeps } from "./stored_groups.ts";
import { StoredIds } from "./stored_ids.ts";

/** Options of an {@link OffsetTable}. By default, it keeps its files in memory. */
export interface OffsetTableOptions extends Partial<StoredGroupsDeps> {
  /** The sizes of the pools `groups` and `transactionalIds`, in bytes. */
  readonly groupBytesMax?: number | undefined;
  readonly idBytesMax?: number | undefined;
}

/**
 * Holds the state that results from all records before `end`. Refreshes and the offset writer apply
 * records to it.
 */
export class OffsetTable {
  /** The offset of the next record to apply. */
  end = 0;
  /**
   * Segments below this number have been checked for data loss. The table holds no record that they
   * lost.
   */
  checkedSegment = 0;
  /**
   * Changes whenever the table loses its content. ⛔ A coordinator must then reload before it serves
   * a request.
   */
  version = 0;
  /**
   * Whether a temporary file has failed. Every access then throws `UnavailableError`, until
   * {@link clear}.
   */
  hasFailed = false;
  groups: StoredGroups;
  transactionalIds: StoredIds;
  /** Each owner's quota and usage. The coordinators add the memory of members and transactions. */
  readonly quotas: StateShares;
  readonly idQuotas: StateShares;
  readonly #deps: StoredGroupsDeps;

  constructor({ groupBytesMax, idBytesMax, ...deps }: OffsetTableOptions = {}) {
    this.quotas = new StateShares(groupBytesMax ?? poolBytes("groups"));
    this.idQuotas = new StateShares(idBytesMax ?? poolBytes("transactionalIds"));
    this.#deps = {
      scratch: MEMORY_SCRATCH,
      crc32c: crc32cByTables,
      ...deps,
      onFailure: (error) => {
        this.hasFailed = true;
        this.#close();
        deps.onFailure?.(error);
      },
    };
    this.groups = new StoredGroups(this.quotas, this.#deps);
    this.transactionalIds = new StoredIds(this.idQuotas, this.#deps);
  }

  /**
   * Clears the table, so that the topic is read again from the start. Iterations in progress fail.
   */
  clear(): void {
    this.#close();
    for (const each of [this.quotas, this.idQuotas]) each.clearStored();
    this.groups = new StoredGroups(this.quotas, this.#deps);
    this.transactionalIds = new StoredIds(this.idQuotas, this.#deps);
    this.hasFailed = false;
    this.end = 0;
  }

  #close(): void {
    this.version++;
    this.groups.close();
    this.transactionalIds.close();
  }

  /** Applies the next record, which is at `offset` in the offsets topic. */
  apply(record: OffsetRecord, offset: number, timestampMs: number = 0): void {
    if (record.kind === "offset") this.groups.apply(record, { at: offset, timestampMs });
    else this.transactionalIds.apply(record, offset);
    this.end = offset + 1;
  }

  /** Whether the table has a value for the record's key. */
  has(entry: OffsetRecord | TableKey): boolean {
    if (entry.kind === "offset") return this.offsetOf(entry.partition, entry.groupId) !== undefined;
    return entry.kind === "id" && this.transactionalIds.get(entry.name) !== undefined;
  }

  /** Returns a group's committed offset for a partition, with its commit metadata. */
  offsetOf(partition: PartitionIdentity, groupId: string): StoredOffset | undefined {
    return this.groups.offsetIn(this.groups.get(groupId), partition);
  }
}

/**
 * Reads a damaged segment's records from the backup, so that a salvage can use it like one more
 * replica (docs/internals/placement.md). The records may be in the segment's own object, or in the
 * *tail objects* that were uploaded while the segment was open.
 *
 * @module
 */

import { isObjectStoreError, MalformedError } from "../../../world/mod.ts";
import type { PartitionInfo, SegmentInfo } from "../../metadata/mod.ts";
import type { IntactRecords, IntactRun } from "../../replication/mod.ts";
import { readBlocks } from "./data_object.ts";
import { segmentIdOf } from "./names.ts";
import { BackupRecords, type BackupSource, type Part, type Wanted } from "./backup_records.ts";

/** Reads one segment in order, block by block, so that a corrupt block costs no other. */
export class BackupCopy {
  /** Whether a read has needed a block that the segment's object lacks. */
  isObjectDamaged = false;
  readonly #source: BackupSource;
  readonly #records: BackupRecords;
  readonly #wanted: Wanted;
  /** The unread blocks, the first one last. `null` before the first read. */
  #parts: Part<Wanted>[] | null = null;

  constructor(
    source: BackupSource,
    { partition, segment }: { partition: PartitionInfo; segment: SegmentInfo },
  ) {
    const id = segmentIdOf(partition, segment);
    const { length, sha256, stored } = segment;
    this.#source = source;
    this.#wanted = { id, stored, sha256, position: 0, end: length ?? Number.MAX_SAFE_INTEGER };
    this.#records = new BackupRecords(source, {
      tails: [],
      isNeeded: (chunk) => chunk.partition === id.partition && chunk.segment === id.segment,
    });
  }

  /**
   * Returns how far the tail objects cover an open segment, in positions and in offsets.
   * @throws {ObjectStoreError}
   */
  async end(): Promise<{ length: number; entries: number }> {
    const end = { length: 0, entries: 0 };
    for (const { block } of await this.#records.tailParts(this.#wanted)) {
      end.length = Math.max(end.length, block.position + block.count);
      end.entries = Math.max(end.entries, block.offset + block.messageCount);
    }
    return end;
  }

  /**
   * Returns the first intact block that ends after `position`.
   * @throws {ObjectStoreError} if the bucket fails.
   */
  async read(position: number): Promise<IntactRecords> {
    const parts = this.#parts ??= (await this.#records.objectParts(this.#wanted)).reverse();
    for (;;) {
      const part = parts.pop();
      const next = part ? part.block.position + part.block.count : this.#wanted.end;
      if (part !== undefined && next <= position) continue;
      // ⛔ As in a restore, a block is lost only if it is missing or corrupt twice.
      const run = part && (await this.#readBlock(part) ?? await this.#readBlock(part));
      if (run) return { runs: [run], next };
      if (!this.isObjectDamaged) {
        this.isObjectDamaged = true;
        for (const tail of await this.#records.tailParts(this.#wanted)) parts.push(tail);
        parts.sort((a, b) => b.block.position - a.block.position);
      } else if (part === undefined) return { runs: [], next };
    }
  }

  async #readBlock({ block, object }: Part<Wanted>): Promise<IntactRun | null> {
    try {
      const [records] = await readBlocks(this.#source, object, [block]);
      return { position: block.position, offset: block.offset, bytes: records!.bytes };
    } catch (error) {
      const isLost = isObjectStoreError(error, "missing") || isObjectStoreError(error, "invalid");
      if (isLost || error instanceof MalformedError) return null;
      throw error;
    }
  }
}

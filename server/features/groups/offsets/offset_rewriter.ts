/**
 * Repairs the offsets topic after a range of it was damaged. The coordinator still has the offsets
 * and transactional ids in its table, and appends them again (rule D8 in
 * docs/internals/placement.md).
 *
 * ⛔ Commits continue meanwhile, and the latest record for a key wins. So each value is read from
 * the table at the moment of its append, and a key is postponed while another append for it is in
 * flight. A rewritten record therefore never replaces a newer one, and the rewrite can safely be
 * interrupted at any point.
 *
 * @module
 */

import { type Clock, sleep } from "../../../../world/mod.ts";
import { REQUEST_TIMEOUT_MS, UnavailableError } from "../../../common/mod.ts";
import type { SegmentOwner } from "../coordination/mod.ts";
import type { CommittedOffsets, SegmentSwap } from "./committed_offsets.ts";
import type { TableKey } from "./offset_record.ts";
import {
  APPEND_BATCH_MESSAGES,
  type OffsetAppend,
  type OffsetWriter,
  PREPAID,
} from "./offset_writer.ts";
import { diskBytesOf } from "./stored_group.ts";

/** Maximum size of an append with several keys, in bytes. */
const BATCH_BYTES_MAX = 256 * 1024;
/** Delay before a key with a record in flight is checked again, in milliseconds. */
const IN_FLIGHT_WAIT_MS = 10;

/** Dependencies of an {@link OffsetRewriter}. */
export interface OffsetRewriterDeps {
  readonly clock: Clock;
  readonly committedOffsets: Pick<CommittedOffsets, "expectSalvage" | "lostEnd" | "table">;
  readonly log: SegmentOwner;
  readonly writer: OffsetWriter;
}

/** The records that one key needs. */
interface Rewrite {
  readonly sizeBytes: number;
  readonly addTo: (append: OffsetAppend) => void;
}

/**
 * Rewrites entries and tombstones on the coordinator. The node that salvages a segment calls it.
 */
export class OffsetRewriter {
  readonly #deps: OffsetRewriterDeps;
  /**
   * The last rewrite, unless it has failed. Rewriting a large table takes longer than the RPC
   * timeout, so a retried call waits for this rewrite instead of starting another.
   */
  #run: { end: number; version: number; done: Promise<void> } | null = null;

  constructor(deps: OffsetRewriterDeps) {
    this.#deps = deps;
  }

  /** The offset before which this node's table has read all records. Any node may have a table. */
  get heldEnd(): number {
    const { table } = this.#deps.committedOffsets;
    return table.hasFailed ? 0 : table.end;
  }

  /** Retains the table across the swap, however long the damage has blocked it. */
  expectSalvage(swap: SegmentSwap): void {
    this.#deps.committedOffsets.expectSalvage(swap);
  }

  /**
   * Like {@link rewriteEntries}, after a salvage has given up records before `end`. Rewrites no
   * transactional id.
   */
  async rewriteAfterSalvage(end: number): Promise<void> {
    // ⛔ D6. The fence depends on local metadata.
    if (this.#deps.committedOffsets.lostEnd < end) {
      throw new UnavailableError("the coordinator has not applied the salvage yet: retry");
    }
    await this.rewriteEntries(end);
  }

  /**
   * Durably rewrites all entries from before the offset `end`. Fails if the table can't read all
   * later records.
   */
  async rewriteEntries(end: number): Promise<void> {
    const { table } = this.#deps.committedOffsets;
    if (this.#run?.version !== table.version || this.#run.end < end) {
      this.#run = { end, version: table.version, done: this.#rewriteEntries(end) };
    }
    await this.#run.done.catch((error) => {
      this.#run = null;
      throw error;
    });
  }

  /** Durably writes a tombstone for each key that the table lacks. */
  async rewriteTombstones(keys: readonly TableKey[]): Promise<void> {
    await this.#write(keys, (key) => this.#tombstoneOf(key));
    await this.#deps.log.sync();
  }

  async #rewriteEntries(end: number): Promise<void> {
    const { clock, log } = this.#deps;
    const keys: TableKey[] = [];
    const flush = () => this.#write(keys.splice(0), (key) => this.#entryOf(key, end));
    await log.serve(() =>
      clock.scheduler.forEach(this.#keys(), (key) => {
        if (keys.push(key) === APPEND_BATCH_MESSAGES) return flush();
      })
    );
    await flush();
    await log.sync();
  }

  *#keys(): Generator<TableKey> {
    const { groups, transactionalIds } = this.#deps.committedOffsets.table;
    for (const { id: groupId, partitions } of groups.values()) {
      for (const partition of partitions) yield { kind: "offset", groupId, partition };
    }
    for (const { name } of transactionalIds.values()) yield { kind: "id", name };
  }

  #entryOf(key: TableKey, end: number): Rewrite | null {
    const { lostEnd, table } = this.#deps.committedOffsets;
    if (key.kind === "offset") {
      // `storedAt` is only a lower bound for the record's offset, so the start of the damage
      // excludes nothing.
      const stored = table.offsetOf(key.partition, key.groupId);
      if (stored === undefined || stored.storedAt >= end) return null;
      const { owner } = table.groups.get(key.groupId)!;
      return { sizeBytes: diskBytesOf(stored), addTo: (append) => append.repeat(stored, owner) };
    }
    const id = table.transactionalIds.get(key.name);
    // ⛔ Don't rewrite a transactional id whose last record precedes lost records (`lostEnd`). It
    // may be stale, so its producers are fenced (rule D6 in docs/internals/placement.md). A new
    // record would make it look current, and end that fencing.
    if (id === undefined || id.offset >= end || id.offset < lostEnd) return null;
    const { changes, name, state } = id;
    return {
      sizeBytes: [state, ...changes].reduce((sum, { length }) => sum + name.length + length, 0),
      addTo(append) {
        append.saveId(name, state.slice());
        changes.forEach((change, index) => append.saveChange(name, { change, index }));
      },
    };
  }

  #tombstoneOf(key: TableKey): Rewrite | null {
    if (this.#deps.committedOffsets.table.has(key)) return null;
    if (key.kind === "id") {
      return { sizeBytes: key.name.length, addTo: (append) => append.saveId(key.name, null) };
    }
    return {
      sizeBytes: key.groupId.length + key.partition.name.length,
      addTo: (append) => append.commit({ ...key, offset: null, commitMetadata: null }),
    };
  }

  async #write(
    keys: readonly TableKey[],
    rewriteOf: (key: TableKey) => Rewrite | null,
  ): Promise<void> {
    const { clock, log, writer } = this.#deps;
    let progressMs = clock.nowMs();
    for (let next = 0; next < keys.length;) {
      const first = next;
      await log.serve(() => {
        const append = writer.begin(PREPAID);
        for (let sizeBytes = 0; next < keys.length; next++) {
          const rewrite = rewriteOf(keys[next]!);
          if (rewrite === null) continue;
          if (writer.isInFlight(keys[next]!)) break;
          if (sizeBytes > 0 && sizeBytes + rewrite.sizeBytes > BATCH_BYTES_MAX) break;
          sizeBytes += rewrite.sizeBytes;
          rewrite.addTo(append);
        }
        return writer.append(append);
      });
      if (next > first) progressMs = clock.nowMs();
      else if (clock.nowMs() - progressMs < REQUEST_TIMEOUT_MS) {
        await sleep(clock, IN_FLIGHT_WAIT_MS);
      } else throw new UnavailableError("an append to the offsets topic is still in flight: retry");
    }
  }
}

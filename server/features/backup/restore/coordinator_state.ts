/**
 * What the topic of cursors said at a moment: the positions of groups, and which transactions were decided.
 *
 * A restore doesn't copy this topic. It writes the newest entry of each key into a new one, since most of them change.
 *
 * @module
 */

import type { Crc32c, RecordBatch } from "../../../../storage/mod.ts";
import type { Clock, Random } from "../../../../world/mod.ts";
import type { TransactionNumber } from "../../../common/mod.ts";
import {
  APPEND_BATCH_MESSAGES,
  encodeIdKey,
  encodeOffsetKey,
  encodePosition,
  GROUP_ITSELF,
  type Move,
  type OffsetTable,
  type PartitionIdentity,
  type StoredOffset,
} from "../../groups/offsets/mod.ts";
import { KeyedMessages, ValueBatches } from "../../../records/mod.ts";
import { TransactionalId } from "../../transactions/transactional_id.ts";

/** An append ends with the entry that reaches this length, bytes. */
const APPEND_BYTES = 256 * 1024;

/** What the new topic is written with. */
export interface RewriteParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly crc32c: Crc32c;
  /** Of the new cluster. */
  readonly newProducerId: () => bigint;
  /** The offset after the partition's last restored message; `null`: it isn't restored. */
  readonly endOf: (partition: PartitionIdentity) => number | null;
}

/** The state of the coordinator of groups and transactions. */
export class CoordinatorState {
  readonly #table: OffsetTable;
  /** Transactions from this number on have begun after the moment. */
  readonly #next: TransactionNumber;
  /** The last transaction of each id, if it is open or committed. */
  readonly #last: Map<TransactionNumber, "open" | "committed"> = new Map();

  /** @param next The number that a transaction would get whose entry follows those of the table. */
  constructor(table: OffsetTable, next: TransactionNumber) {
    this.#table = table;
    this.#next = next;
    for (const [name, stored] of table.transactionalIds) {
      const { state, transaction } = TransactionalId.decode(name, stored).saved;
      if (state === "open") this.#last.set(transaction, "open");
      if (state === "committing" || state === "committed") this.#last.set(transaction, "committed");
    }
  }

  /** The names of groups. */
  get groupCount(): number {
    return this.#table.names.size;
  }

  /** Whether the transaction was committed or aborted at the moment. */
  isDecided(transaction: TransactionNumber): boolean {
    return transaction < this.#next && this.#last.get(transaction) !== "open";
  }

  /** For a transaction that is open in a partition: its id begins no other one before it has ended there. */
  isCommitted(transaction: TransactionNumber): boolean {
    return this.#last.get(transaction) === "committed";
  }

  /** The records of the new topic. Each is valid until the next one is asked for. */
  *rewritten(parts: RewriteParts): Iterable<RecordBatch> {
    const wallMs = Math.round(parts.clock.wallMs());
    const batches = new ValueBatches(parts);
    let entries = new KeyedMessages();
    for (const [key, value] of this.#entries(parts, wallMs)) {
      entries.addMessage(key, value);
      if (entries.count < APPEND_BATCH_MESSAGES && entries.bytes.length < APPEND_BYTES) continue;
      yield batches.pack(entries, wallMs);
      entries = new KeyedMessages();
    }
    if (entries.count > 0) yield batches.pack(entries, wallMs);
  }

  *#entries(parts: RewriteParts, wallMs: number): Iterable<[Uint8Array, Uint8Array | null]> {
    const table = this.#table;
    for (const position of table.places()) {
      const move = restoredMove(position, { endOf: parts.endOf, wallMs });
      if (move === null) continue;
      yield [encodeOffsetKey(move), encodePosition(move, table.names.get(move.cursor)!.owner)];
    }
    for (const [name, stored] of table.transactionalIds) {
      const id = TransactionalId.decode(name, stored);
      id.restore({ wallMs, newProducerId: parts.newProducerId });
      yield [encodeIdKey(name), id.encode()];
    }
  }
}

/** `null`: its partition isn't restored. */
function restoredMove(
  { cursor, note, offset, partition }: StoredOffset,
  { endOf, wallMs }: Pick<RewriteParts, "endOf"> & { wallMs: number },
): Move | null {
  // ⛔ M8. Otherwise a cluster that was lost a week ago forgets all groups before their consumers are back.
  const renewed = note && { ...note, committedMs: wallMs };
  if (partition.name === GROUP_ITSELF.name) {
    // Members join again, and so ask for the restored positions.
    const metadata = JSON.stringify({ ...JSON.parse(note!.metadata), members: [] });
    return { cursor, partition, offset, note: { ...renewed!, metadata } };
  }
  const end = endOf(partition);
  // ⛔ Rule 10. A cursor behind the end would skip the next messages.
  return end === null ? null : { cursor, partition, offset: Math.min(offset, end), note: renewed };
}

/**
 * The transactional ids of the offset table. An id is resident while its transaction is open or
 * completing.
 *
 * @module
 */

import { ByteReader } from "../../../../world/mod.ts";
import type { StateShares } from "../../../quotas/mod.ts";
import { SpillMap, type SpillMapDeps } from "../spill/mod.ts";
import type { OffsetRecord } from "./offset_record.ts";
import { RECORD_BYTES, storedCharge, textBytes } from "./stored_charge.ts";

/** The stored records of a transactional id. */
export interface StoredId {
  readonly name: string;
  readonly state: Uint8Array;
  /** The changes to the open transaction since `state`, in log order. */
  readonly changes: Uint8Array[];
  /** The offset of the state record. */
  readonly offset: number;
}

/**
 * Whether the id is reserved for the broker, which uses such ids on behalf of non-Kafka clients.
 */
export function isReservedId(transactionalId: string): boolean {
  return transactionalId.startsWith("$");
}

/**
 * Returns the name of the memory quota that a transactional id counts toward. That is the user name
 * `owner`, with the prefix `$` if the broker has created the id for an HTTP transaction. Those ids
 * thus have a separate quota, and can't use up the quota for the same user's Kafka producers.
 */
export function shareOf(name: string, owner: string): string {
  return isReservedId(name) ? `$${owner}` : owner;
}

/** The indexes of `open`, `committing` and `aborting` in `TRANSACTION_STATES`. */
const UNFINISHED_STATES: readonly number[] = [1, 2, 3];

/**
 * Decodes the first fields of a state (`SAVED` in transactions/transactional_id.ts), for scans of
 * all ids.
 */
export function summarizeId(
  { name, state }: Pick<StoredId, "name" | "state">,
): { share: string; usedMs: number; isIdle: boolean } {
  const reader = new ByteReader(state);
  const share = shareOf(name, reader.string());
  const skipProducer = () => reader.u32() + reader.u32() + reader.u32();
  skipProducer();
  if (reader.bool()) skipProducer();
  reader.u32(); // timeout
  return { share, usedMs: reader.u64(), isIdle: !UNFINISHED_STATES.includes(reader.u8()) };
}

/**
 * Holds the ids, and charges them to their owners. `OffsetTable` owns it. Methods throw as those of
 * `SpillMap`.
 */
export class StoredIds {
  readonly #ids: SpillMap<StoredId>;
  readonly #quotas: Pick<StateShares, "addStored" | "max">;

  constructor(quotas: StateShares, deps: Omit<SpillMapDeps<StoredId>, "decode" | "encode">) {
    this.#quotas = quotas;
    this.#ids = new SpillMap<StoredId>({
      ...deps,
      encode: (writer, { offset, state }) => writer.u64(offset).raw(state),
      decode: (reader, name) => ({ name, offset: reader.u64(), state: reader.rest(), changes: [] }),
    });
  }

  get size(): number {
    return this.#ids.size;
  }

  get(name: string): StoredId | undefined {
    return this.#ids.get(name);
  }

  /** Yields all ids. The idle ones come first, in log order. */
  values(): Generator<StoredId, void, undefined> {
    return this.#ids.values();
  }

  /** The ids with an open or completing transaction. */
  get unfinished(): StoredId[] {
    return [...this.#ids.resident.values()];
  }

  isUnfinished(name: string): boolean {
    return this.#ids.resident.has(name);
  }

  apply(record: Exclude<OffsetRecord, { kind: "offset" }>, offset: number): void {
    const { name } = record;
    const ids = this.#ids;
    if (record.kind === "change") {
      // The id isn't open if compaction has kept only a later state record, which supersedes the
      // change.
      if (record.change) ids.resident.get(name)?.changes.push(record.change.slice());
      return;
    }
    const old = ids.take(name);
    const { state } = record;
    if (old !== undefined) this.#quotas.addStored(summarizeId(old).share, -this.#chargeOf(old));
    if (state === null) return;
    const id = { name, offset, state, changes: [] };
    const { isIdle, share } = summarizeId(id);
    this.#quotas.addStored(share, this.#chargeOf(id));
    if (isIdle) ids.addSpilled(name, id);
    else ids.add(name, { ...id, state: state.slice() });
  }

  /** Returns the bytes that an id is charged for as long as it exists. */
  #chargeOf({ name, state }: Pick<StoredId, "name" | "state">): number {
    return storedCharge(RECORD_BYTES + textBytes(name) + state.length, this.#quotas.max);
  }

  close(): void {
    this.#ids.close();
  }
}

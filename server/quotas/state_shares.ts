/**
 * Fair shares of the memory for durable state, such as groups and transactional ids.
 *
 * ⛔ This state is never deleted to make room (rule Y4 in docs/internals/memory.md). Instead, new
 * groups and ids are rejected before the memory is full, so that existing ones can still grow.
 *
 * @module
 */

import { capacityIn, Shares } from "./shares.ts";

/**
 * Why a user needs more memory for groups or transactions. The purpose decides how much the user
 * may fill: a part of the total memory, or of its own quota if it has one.
 *
 * | purpose | example | limit for a single user |
 * | ------- | ------- | ----------------------- |
 * | `create` | a new group or transactional id | two thirds of the memory, or three quarters of a quota |
 * | `extend` | an existing group's offset in another partition | eight ninths of the memory, or the entire quota |
 * | `activate` | members and open transactions | two thirds of the memory that stored state has left |
 */
export type MemoryPurpose = "create" | "extend" | "activate";

/** Fraction of a quota that new state may fill. */
const CREATE_FRACTION = 3 / 4;
/** Maximum ratio of a user's usage to the free capacity when existing state grows. */
const EXTEND_RATIO_MAX = 8;
/**
 * Fraction of a memory limit that group members and open transactions may always use. It applies
 * even if stored state, such as committed offsets, fills the whole limit because the limit was
 * lowered.
 */
const ACTIVE_FRACTION_MIN = 1 / 8;

/**
 * Tracks each owner's memory, in bytes. Active memory is the part that is released when the clients
 * stop.
 */
export class StateShares extends Shares {
  readonly #active: Shares = new Shares(Infinity);
  readonly #stored: Shares = new Shares(Infinity);

  /** Like {@link add}, for committed records. */
  addStored(owner: string, bytes: number): void {
    this.add(owner, bytes);
    this.#stored.add(owner, bytes);
  }

  /** Reverts all calls of {@link addStored}, before the records are loaded again. */
  clearStored(): void {
    for (const owner of this.#stored.owners) this.addStored(owner, -this.#stored.usedBy(owner));
  }

  /** Like {@link add}, for active memory. */
  addActive(owner: string, bytes: number): void {
    this.add(owner, bytes);
    this.#active.add(owner, bytes);
  }

  /**
   * Returns the owner's remaining capacity, which is negative if exceeded. A `quota` overrides the
   * fair share.
   */
  capacityTo(purpose: MemoryPurpose, owner: string, quota: number | null = null): number {
    if (purpose === "activate") return this.#activeCapacity(owner, quota);
    const { max, total } = this;
    const used = this.usedBy(owner);
    const capacity = this.capacityFor(owner, quota);
    if (purpose === "extend") {
      return quota === null ? capacityIn({ max, total, used }, EXTEND_RATIO_MAX) : capacity;
    }
    return quota === null ? capacity : Math.floor(CREATE_FRACTION * (used + capacity)) - used;
  }

  #activeCapacity(owner: string, quota: number | null): number {
    const { total } = this.#active;
    const used = this.#active.usedBy(owner);
    const max = activeBytesMax(this.max, this.total - total);
    if (quota === null) return capacityIn({ max, total, used });
    return Math.min(max - total, activeBytesMax(quota, this.usedBy(owner) - used) - used);
  }
}

function activeBytesMax(limitBytes: number, storedBytes: number): number {
  return Math.max(limitBytes - storedBytes, Math.floor(ACTIVE_FRACTION_MIN * limitBytes));
}

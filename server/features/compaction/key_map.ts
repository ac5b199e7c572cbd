/**
 * Maps each key to its latest offset. The hash table uses typed arrays, so its size is known
 * exactly, and millions of keys add no garbage collection load.
 *
 * ⛔ Keys are compared byte for byte. If only hashes were compared, a collision would delete a
 * message.
 *
 * | bytes | entry field |
 * | ----- | ----------- |
 * | 8 | offset, as a float64 |
 * | 4 | length of the key |
 * | n | the key |
 *
 * @module
 */

import { asU32 } from "../../../world/fixed_width.ts";

const LENGTH_AT = 8;
const KEY_AT = 12;
const SLOT_BYTES = 4;
const SLOTS_MIN = 64;

/** An open-addressing hash table. Methods take the key as `bytes[start, end)`. */
export class KeyMap {
  readonly #seed: number;
  /** Position of each slot's entry, or 0 for an empty slot. The load factor is at most 0.5. */
  #slots = new Uint32Array(SLOTS_MIN);
  #entries = new Uint8Array(SLOTS_MIN * KEY_AT);
  #view = new DataView(this.#entries.buffer);
  #end = 1;
  #size = 0;

  /** @param seed A random hash seed, which prevents clients from choosing colliding keys. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  /** Number of keys. */
  get size(): number {
    return this.#size;
  }

  /** Memory in use: 20 to 28 bytes per key, plus the key's length. */
  get usedBytes(): number {
    return this.#end + SLOT_BYTES * this.#slots.length;
  }

  /** Returns the key's offset, or −1 if the key is absent. */
  get(bytes: Uint8Array, start: number, end: number): number {
    const at = this.#slots[this.#slotOf(bytes, start, end)]!;
    return at === 0 ? -1 : this.#view.getFloat64(at, true);
  }

  set(bytes: Uint8Array, start: number, end: number, offset: number): void {
    const slot = this.#slotOf(bytes, start, end);
    this.#slots[slot] ||= this.#add(bytes, start, end);
    const at = this.#slots[slot]!;
    this.#view.setFloat64(at, offset, true);
    if (2 * this.#size > this.#slots.length) this.#growSlots();
  }

  /** Iterates over keys (as views) and offsets. The map may be modified during the iteration. */
  *entries(): Generator<[Uint8Array, number], void, undefined> {
    for (let at = 1; at < this.#end;) {
      const end = at + KEY_AT + this.#view.getUint32(at + LENGTH_AT, true);
      yield [this.#entries.subarray(at + KEY_AT, end), this.#view.getFloat64(at, true)];
      at = end;
    }
  }

  /** Returns the slot that contains the key, or the empty slot where it would be inserted. */
  #slotOf(bytes: Uint8Array, start: number, end: number): number {
    const slots = this.#slots;
    const entries = this.#entries;
    const mask = slots.length - 1;
    let hash = this.#seed;
    for (let i = start; i < end; i++) {
      hash = Math.imul(hash ^ bytes[i]!, 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    for (let slot = hash & mask;; slot = slot + 1 & mask) {
      const at = slots[slot]!;
      if (at === 0) return slot;
      if (this.#view.getUint32(at + LENGTH_AT, true) !== end - start) continue;
      let i = start;
      for (let own = at + KEY_AT; i < end && bytes[i] === entries[own]; own++) i++;
      if (i === end) return slot;
    }
  }

  #add(bytes: Uint8Array, start: number, end: number): number {
    const at = asU32(this.#end);
    this.#end += KEY_AT + end - start;
    if (this.#end > this.#entries.length) {
      // Doubling is cheap, because the operating system allocates pages on first write.
      const grown = new Uint8Array(2 * this.#end);
      grown.set(this.#entries.subarray(0, at));
      this.#entries = grown;
      this.#view = new DataView(grown.buffer);
    }
    this.#view.setUint32(at + LENGTH_AT, asU32(end - start), true);
    this.#entries.set(bytes.subarray(start, end), at + KEY_AT);
    this.#size++;
    return at;
  }

  #growSlots(): void {
    this.#slots = new Uint32Array(2 * this.#slots.length);
    for (let at = 1; at < this.#end;) {
      const end = at + KEY_AT + this.#view.getUint32(at + LENGTH_AT, true);
      this.#slots[this.#slotOf(this.#entries, at + KEY_AT, end)] = at;
      at = end;
    }
  }
}

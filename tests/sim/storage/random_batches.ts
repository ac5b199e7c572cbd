/**
 * Random batches of records. No two records are equal.
 *
 * @module
 */

import type { SeededRandom } from "../world/mod.ts";
import type { ModelRecord } from "./model_record.ts";

/** The size of a payload is random, below one of these bounds. */
const SMALL_BYTES_MAX = [20, 200, 1500] as const;
const LARGE_BYTES_MAX = 24_000;
const HUGE_BYTES = { min: 20_000, max: 60_000 };
const MESSAGES_MAX = 9;

/** Generates a sequence of random batches. */
export class RandomBatches {
  readonly #random: SeededRandom;
  /**
   * Random source for message attributes. If `null`, only plain entries and control records are
   * generated.
   */
  readonly #messages: SeededRandom | null;
  #serial = 0;

  constructor(random: SeededRandom, { isPlain }: { isPlain: boolean }) {
    this.#random = random;
    this.#messages = isPlain ? null : random.fork("messages");
  }

  /** With `isHuge`, the batch is one entry of `HUGE_BYTES`. */
  next({ isHuge = false } = {}): ModelRecord[] {
    const random = this.#random;
    if (isHuge) {
      const payload = this.#payloadOf(
        HUGE_BYTES.min + random.below(HUGE_BYTES.max - HUGE_BYTES.min),
      );
      return [{ kind: "entry", payload, positions: 1, timestampMs: -1 }];
    }
    const isLarge = random.below(40) === 0;
    const count = isLarge ? 1 + random.below(3) : 1 + random.below(6);
    const sizeMax = isLarge
      ? LARGE_BYTES_MAX
      : SMALL_BYTES_MAX[random.below(SMALL_BYTES_MAX.length)]!;
    return Array.from({ length: count }, () => {
      const payload = this.#payloadOf(random.below(sizeMax));
      const kind = random.below(5) === 0 ? "control" : "entry";
      return this.#maybeMessages({ kind, payload, positions: 1, timestampMs: -1 });
    });
  }

  #payloadOf(lengthBytes: number): Uint8Array {
    const payload = new Uint8Array(lengthBytes);
    const text = new TextEncoder().encode(`${this.#serial++} `);
    for (let at = 0; at < payload.length; at++) payload[at] = text[at % text.length]!;
    return payload;
  }

  #maybeMessages(record: ModelRecord): ModelRecord {
    const random = this.#messages;
    const kind = random?.pick(["entry", "batch", "blank"] as const) ?? "entry";
    if (record.kind === "control" || random === null || kind === "entry") return record;
    const positions = 1 + random.below(MESSAGES_MAX);
    // A gap has no bytes.
    const isGap = kind === "blank" && random.chance(0.5);
    const payload = isGap ? new Uint8Array(0) : record.payload;
    return { kind, payload, positions, timestampMs: random.below(2 ** 32) };
  }
}

/**
 * Keeps the inputs that have crashed the sandbox away from it. Each crash delays all of the node's
 * conversions.
 *
 * @module
 */

import { sha256Of } from "../../world/mod.ts";

/** Time after the last crash at which a quarantine ends, in milliseconds. */
const QUARANTINE_MS = 60_000;
/**
 * Number of crashes that affect only their own input. Each further one halves the size of the
 * accepted inputs.
 */
const ISOLATED_CRASHES_MAX = 6;

/** The crashes of one schema in one topic. `SchemaCodec` owns it. */
export class Quarantine {
  endMs = 0;
  /** The error of each rejected input. */
  reason = "";
  readonly #culprits: { length: number; sha256: string }[] = [];
  /** Number of inputs that are converted one by one, to find the culprit of a batch. */
  #suspects = 0;
  #crashes = 0;
  #inputBytesMax = Infinity;

  /**
   * Returns the first inputs, as far as they may be converted together. There are none if the first
   * is rejected.
   */
  admit(inputs: readonly Uint8Array[]): readonly Uint8Array[] {
    const batch = this.#suspects > 0 ? inputs.slice(0, 1) : inputs;
    this.#suspects = Math.max(0, this.#suspects - 1);
    const end = batch.findIndex((input) =>
      input.length > this.#inputBytesMax ||
      this.#culprits.some(({ length, sha256 }) =>
        length === input.length && sha256 === sha256Of(input)
      )
    );
    return end < 0 ? batch : batch.slice(0, end);
  }

  onCrash(
    batch: readonly Uint8Array[],
    { nowMs, reason }: { nowMs: number; reason: string },
  ): void {
    this.endMs = nowMs + QUARANTINE_MS;
    this.reason = reason;
    this.#crashes++;
    if (this.#crashes > ISOLATED_CRASHES_MAX) {
      this.#inputBytesMax = Math.ceil(Math.max(...batch.map(({ length }) => length)) / 2) - 1;
    } else if (batch.length > 1) this.#suspects = batch.length;
    else this.#culprits.push({ length: batch[0]!.length, sha256: sha256Of(batch[0]!) });
  }
}

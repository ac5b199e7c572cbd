/**
 * Checks the erasure guarantee of a simulated store: no file contains a record of a log that was
 * deleted before a successful eraser pass started, even after a later power loss.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { SimDrive } from "../world/mod.ts";
import type { LogModel } from "./log_model.ts";
import type { ModelRecord } from "./model_record.ts";

/**
 * A payload repeats its serial number (`random_batches.ts`). A shorter run than this could be part
 * of a header.
 */
const MARK = / (\d+) \1 \1 /g;

/** The serial numbers of the records of one store. */
export class ErasureModel {
  readonly #appended = new Map<LogModel, string[]>();
  readonly #deleted: string[] = [];
  #erased = new Set<string>();

  recordAppend(log: LogModel, batch: readonly ModelRecord[]): void {
    const marks = batch.flatMap(({ payload }) => marksIn(payload.subarray(0, 32)));
    this.#appended.set(log, [...this.#appended.get(log) ?? [], ...marks]);
  }

  recordDeletion(log: LogModel): void {
    this.#deleted.push(...this.#appended.get(log) ?? []);
  }

  /** Call it when a pass starts, and call the returned function when that pass succeeds. */
  beginPass(): () => void {
    const deleted = [...this.#deleted];
    return () => this.#erased = this.#erased.union(new Set(deleted));
  }

  /** Throws if a file contains an erased record. */
  check(drive: SimDrive): void {
    if (this.#erased.size === 0) return;
    for (const name of drive.names()) {
      const mark = marksIn(drive.copyFile(name)).find((mark) => this.#erased.has(mark));
      assert.equal(mark, undefined, `${name} has record ${mark}, which was erased`);
    }
  }
}

function marksIn(bytes: Uint8Array): string[] {
  return Array.from(Buffer.from(bytes).toString("latin1").matchAll(MARK), (match) => match[1]!);
}

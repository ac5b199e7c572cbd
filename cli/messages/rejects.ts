/**
 * The file of `put --rejects`. For each line of the input that can't be stored, it has a JSON
 * object with `line`, `reason`, and `text` or `base64`.
 *
 * @module
 */

import { isUtf8 } from "node:buffer";
import * as fs from "node:fs";
import { systemReason, UsageError } from "../common/mod.ts";
import { LoadError } from "./load.ts";
import { isSameFile } from "./load_recorder.ts";
import type { LoadFailure } from "./partition_load.ts";

/** Appends to the file, so that a resumed load keeps the earlier lines. */
export class Rejects {
  count = 0;

  /** @param others The input and the progress file. @throws {UsageError | LoadError} */
  constructor(readonly path: string, others: readonly (string | undefined)[]) {
    this.#append("");
    if (others.some((other) => other !== undefined && isSameFile(path, other))) {
      throw new UsageError("--rejects must not be the input or the progress file.");
    }
  }

  /** @throws {LoadError} */
  add({ error, line }: LoadFailure, bytes: Uint8Array): void {
    const content = isUtf8(bytes)
      ? { text: `${Buffer.from(bytes)}` }
      : { base64: bytes.toBase64() };
    this.#append(`${JSON.stringify({ line, reason: error.message, ...content })}\n`);
    this.count++;
  }

  #append(text: string): void {
    try {
      fs.appendFileSync(this.path, text);
    } catch (cause) {
      throw new LoadError(`Can't write ${this.path}: ${systemReason(cause)}.`, { cause });
    }
  }
}

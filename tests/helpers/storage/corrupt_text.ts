/**
 * Corrupts known content on a simulated drive.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { SimDrive } from "../../sim/world/mod.ts";

/** Flips a bit in each copy of `text` in the data files. */
export function corruptText(drive: SimDrive, text: string): void {
  let count = 0;
  for (const name of drive.names().filter((name) => name.startsWith("data-"))) {
    const content = new TextDecoder("latin1").decode(drive.copyFile(name));
    for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1)) {
      count++;
      drive.flipBit(name, at, 0);
    }
  }
  assert.ok(count > 0, `the drive contains "${text}"`);
}

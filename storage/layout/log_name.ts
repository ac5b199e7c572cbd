/**
 * Validation of log names.
 *
 * @module
 */

import { ForeignDirectoryError, TooLargeError, utf8Of } from "../common/mod.ts";
import type { LogImage } from "./store_image.ts";

/** Maximum length of a name, in UTF-8 bytes. */
const NAME_BYTES_MAX = 600;

/**
 * Validates a log name.
 * @throws {TooLargeError}
 * @throws {IllFormedTextError} if it would not survive a restart.
 */
export function validateLogName(name: string): void {
  const { length } = utf8Of(name, "A log's name");
  if (length > 0 && length <= NAME_BYTES_MAX) return;
  throw new TooLargeError(`A log name must have 1 to ${NAME_BYTES_MAX} bytes, but has ${length}.`);
}

/**
 * ⛔ Rejects duplicate log names. Only one of the logs could be looked up, and the other's space
 * would count as free.
 *
 * @throws {ForeignDirectoryError}
 */
export function validateUniqueNames(logs: readonly LogImage[]): void {
  const names = new Set<string>();
  for (const { name } of logs) {
    if (names.has(name)) {
      const shown = JSON.stringify(name);
      throw new ForeignDirectoryError(
        `The data directory contains two logs named ${shown}, which this version of Walrus never creates. ` +
          `No log was changed. Restore the directory from a replica or a backup; walrus verify lists both logs.`,
      );
    }
    names.add(name);
  }
}

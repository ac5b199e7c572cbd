/**
 * Formats errors as `ERR` responses.
 *
 * @module
 */

import { rethrowBug, wireMessage } from "../../common/mod.ts";

/**
 * Returns the message that follows `ERR `. Rethrows a bug, which closes the connection and is
 * logged.
 */
export function errorText(error: unknown): string {
  rethrowBug(error);
  return wireMessage(error);
}

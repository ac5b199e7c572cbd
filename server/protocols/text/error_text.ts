/**
 * The text of an `ERR` response.
 *
 * @module
 */

import { rethrowBug, wireMessage } from "../../common/mod.ts";

/** Returns the text after `ERR `. @throws the error itself if it is a bug: that ends the connection, and is logged. */
export function errorText(error: unknown): string {
  rethrowBug(error);
  return wireMessage(error);
}

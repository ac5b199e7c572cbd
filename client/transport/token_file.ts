/**
 * Reads the client's `tokenFile`, on Deno and Node. Simulations use the `token` option instead.
 *
 * @module
 */

import { resolve } from "node:path";
import { readConfigFile } from "../../world/real/config_file.ts";

/**
 * Returns a function that reads the file. A later change of the working directory doesn't affect
 * it.
 */
export function tokenFileReader(file: string): () => Promise<string> {
  const path = resolve(file);
  return () =>
    readConfigFile(path).catch(({ message }) => {
      throw new Error(`${path}: ${message}`);
    });
}

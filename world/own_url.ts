/**
 * Locates this code, also in a CommonJS bundle, where `import.meta` is empty.
 *
 * @module
 */

import { pathToFileURL } from "node:url";

declare const __filename: string;

/** Returns the URL of this file, or of the bundle that contains it. */
export function ownUrl(): string {
  return import.meta.url ?? pathToFileURL(__filename).href;
}

/**
 * The browser driver. Importing it requires the lock file of `mod.ts`.
 *
 * @module
 */

// deno-lint-ignore no-import-prefix
export * from "npm:playwright-core@1.66.1";

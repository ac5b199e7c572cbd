/**
 * The browser driver. Importing it requires the lock file of `mod.ts`.
 *
 * @module
 */

export * from "npm:playwright-core@1.66.1";

/**
 * TypeScript's compiler. Importing it requires the lock file of `mod.ts`.
 *
 * @module
 */

export { default } from "npm:typescript@6.0.3";

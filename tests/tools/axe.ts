/**
 * The accessibility checker. Importing it requires the lock file of `mod.ts`.
 *
 * @module
 */

export { default } from "npm:axe-core@4.14.1";

/**
 * The `walrus` command line. It may use every other component. Only `main.ts` and the scripts in `tools/` depend on
 * it.
 *
 * @module
 */

export { start } from "./start.ts";

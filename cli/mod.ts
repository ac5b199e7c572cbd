/**
 * The command line: everything that a person types and reads. It may use every other part; only `main.ts`
 * and the scripts in `tools/` use it.
 *
 * @module
 */

export { start } from "./start.ts";

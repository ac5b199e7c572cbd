/**
 * Benchmarks of the storage engine, which use only its public interface.
 * `deno task benchmarks storage` runs them.
 *
 * @module
 */

export { type Measured, Workbench, type WorkbenchOptions } from "./workbench.ts";
export { ROWS } from "./rows.ts";

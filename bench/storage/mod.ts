/**
 * Benchmarks of the storage engine, which use only its public interface.
 * `deno task benchmarks storage` runs them, and `deno task benchmarks compare-storage` compares the
 * results with other engines.
 *
 * @module
 */

export { type Measured, Workbench, type WorkbenchOptions } from "./workbench.ts";
export { ROWS } from "./rows.ts";

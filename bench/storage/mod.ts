/**
 * Measures the storage engine on this machine: `deno task benchmarks storage`.
 * `deno task benchmarks compare-storage` compares it with other engines. Uses only its public interface.
 *
 * @module
 */

export { type Measured, Workbench, type WorkbenchOptions } from "./workbench.ts";
export { ROWS } from "./rows.ts";

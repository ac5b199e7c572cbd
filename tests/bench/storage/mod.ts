/**
 * Measures the storage engine on this machine: `deno run -A tests/bench/storage/main.ts`.
 * `deno run -A tests/peers/storage.ts` compares it with other engines. Uses only its public interface.
 *
 * @module
 */

export { type Measured, Workbench, type WorkbenchOptions } from "./workbench.ts";
export { ROWS } from "./rows.ts";

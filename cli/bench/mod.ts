/**
 * `walrus bench`: a load generator that measures throughput and latency. This module loads only the
 * command's flags. `bench.ts` is imported when the command runs.
 *
 * @module
 */

export { makeBenchCommand } from "./bench_command.ts";

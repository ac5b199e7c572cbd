/**
 * What the public calls share: checks of their arguments, and the errors and the end of loops.
 * Uses `common/` and `transport/`.
 *
 * @module
 */

export type { NeedsChoice } from "./iteration.ts";
export { RunningWorkers } from "./running_workers.ts";
export { CLIENT } from "./signatures.ts";

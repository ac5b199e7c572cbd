/**
 * Simulates a whole Raft group from one seed, with faults of networks, disks and processes, and
 * checks the invariants after every step. Used by tests and by main.ts.
 *
 * @module
 */

export { Checker, InvariantError, type Observed } from "./checker.ts";
export { applyPersist, ModelDisk } from "./durable_model.ts";
export { formatEntry, formatMessage } from "./format.ts";
export { type SimOptions, type SimResult, simulate } from "./simulation.ts";

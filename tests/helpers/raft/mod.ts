/**
 * Helpers for Raft tests: simulated groups of nodes, an in-memory log store, a state machine, and a
 * runner for scenario files.
 *
 * @module
 */

export { ListMachine } from "./list_machine.ts";
export { MemoryLog, MemoryLogStore } from "./memory_log_store.ts";
export { type Member, NodeGroup } from "./node_group.ts";
export { Scenario } from "./scenario.ts";
export { DiskBackedGroup, type DiskBackedMember } from "./disk_backed_group.ts";

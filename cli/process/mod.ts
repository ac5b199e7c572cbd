/**
 * Prepares and tunes the process: runtime checks, V8 flags, signals, memory, open files and crash
 * reports. `start.ts` imports its few files directly, so that `walrus --version` stays fast.
 *
 * @module
 */

export { logCrashes } from "./crash_log.ts";
export { GarbageCollector } from "./garbage_collector.ts";
export { chooseMemoryBytes, readMemoryLimits } from "./memory_limit.ts";
export { watchMemory } from "./memory_watch.ts";
export { type ProcessSignals, StopRequest } from "./process_signals.ts";

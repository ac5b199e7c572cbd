/**
 * Raft consensus: a group of nodes agrees on a sequence of commands while a majority of them is
 * available. Walrus uses it only for metadata (docs/internals/metadata.md).
 *
 * `RaftCore` is a deterministic state machine without side effects. `RaftNode` drives it with a
 * clock, a durable log and a network. This module depends only on `world` and `storage`. The
 * comments cite two sources: Ongaro and Ousterhout, "In Search of an Understandable Consensus
 * Algorithm" (the paper, 2014), and Ongaro, "Consensus: Bridging Theory and Practice" (the thesis,
 * 2014).
 *
 * @example The core alone, as the sole voter of a group
 * ```ts
 * import { bootstrapState, RaftCore } from "./mod.ts";
 * import { SeededRandom } from "../tests/sim/world/mod.ts";
 *
 * const core = new RaftCore({ id: 1, random: new SeededRandom(1), restored: bootstrapState([1]) });
 * const applied: number[] = [];
 * const work = () => {
 *   for (let ready = core.takeReady(); ready !== null; ready = core.takeReady()) {
 *     // A real driver writes `ready.persist` to the disk and sends `ready.messages`.
 *     if (ready.persist !== null) core.onPersisted(ready.persist.completion);
 *     for (const entry of ready.committed) applied.push(entry.index);
 *   }
 * };
 * core.campaign();
 * work();
 * core.propose([new Uint8Array([42])]);
 * work();
 * // The group's configuration, the leader's first entry, the command.
 * if (applied.join() !== "1,2,3") throw new Error(`applied ${applied}`);
 * ```
 *
 * @module
 */

export { bootstrapState, RaftCore } from "./core.ts";
export { beginWithSnapshot, RAFT_LOG_NAME, RaftLogRemains } from "./durable_log.ts";
export * from "./errors.ts";
export { MAX_COMMAND_BYTES, MAX_SNAPSHOT_BYTES } from "./limits.ts";
export { MAX_VOTERS } from "./membership.ts";
export * from "./messages.ts";
export * from "./entry.ts";
export { decodeMessage, encodeMessage, isDurabilityClaim } from "./message_codec.ts";
export { RaftNode, type StateMachine } from "./node.ts";
export { majorityOf, majorityValue } from "./quorum.ts";
export type { RaftStatus } from "./status.ts";

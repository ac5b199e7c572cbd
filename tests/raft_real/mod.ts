/**
 * Raft on real processes, for `raft_real_test.ts` and `bench/raft/processes.ts`.
 *
 * @module
 */

export { MemberError, pause, ProcessGroup } from "./group.ts";
export type { MemberState } from "./member.ts";

/**
 * The status of a Raft node.
 *
 * @module
 */

import type { RaftCore } from "./core.ts";
import type { Role } from "./core_state.ts";
import { type Configuration, isVoter } from "./membership.ts";

/** The leader's view of one follower. */
export interface PeerProgress {
  /** Index of the last entry that is known to be durable on the follower. */
  readonly match: number;
  /** Whether the follower has replied since the last quorum check. */
  readonly recentlyActive: boolean;
}

/** An immutable copy of a node's status. */
export interface RaftStatus {
  readonly id: number;
  /** The node's role in the current term. */
  readonly role: Role;
  /** The latest known term. */
  readonly term: number;
  /** The current leader's id, or `null` if it is unknown. */
  readonly leader: number | null;
  /** Index of the last entry in the log. */
  readonly lastIndex: number;
  /** The commit index. */
  readonly committed: number;
  /** Index of the last applied entry. */
  readonly applied: number;
  /** The last snapshot's index, or 0. */
  readonly snapshotIndex: number;
  /** The last configuration in the log, committed or not. */
  readonly config: Configuration;
  /** Whether this node is a voter in `config`. */
  readonly voter: boolean;
  /** The progress of every other member. Empty unless this node is the leader. */
  readonly progress: ReadonlyMap<number, PeerProgress>;
  /** The error that stopped the node, or `null`. A failed node must be restarted. */
  readonly failure: Error | null;
}

/** Returns the status. A failed node is reported as a follower without a leader. */
export function statusOf(core: RaftCore, failure: Error | null): RaftStatus {
  const { state } = core;
  return {
    id: state.id,
    role: failure ? "follower" : state.role,
    term: state.term,
    leader: failure ? null : core.leader,
    lastIndex: state.log.lastIndex,
    committed: state.log.committed,
    applied: state.log.applied,
    snapshotIndex: state.snapshot?.index ?? 0,
    config: state.config,
    voter: isVoter(state.config, state.id),
    progress: new Map(
      [...state.progress].map(([id, { match, recentlyActive }]) => [id, { match, recentlyActive }]),
    ),
    failure,
  };
}

/** A string that changes whenever `onStatus` must be called. */
export function statusKey(core: RaftCore, failure: Error | null): string {
  const { role, state } = core;
  return `${role} ${state.term} ${state.leader} ${state.configs.index} ` +
    `${state.log.committed} ${state.log.applied} ${failure !== null}`;
}

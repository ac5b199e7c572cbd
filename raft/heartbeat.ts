/**
 * Leader heartbeats and the quorum check (thesis §6.2).
 *
 * @module
 */

import { type CoreState, NO_NODE } from "./core_state.ts";
import { RaftRollbackError } from "./errors.ts";
import type { Heartbeat } from "./messages.ts";
import { hasQuorum } from "./quorum.ts";

/**
 * Starts a new heartbeat round. The round suppresses elections, propagates the commit index, and
 * confirms leadership.
 */
export function broadcastHeartbeat(state: CoreState): void {
  state.heartbeatElapsed = 0;
  sendRound(state, state.progress.keys());
}

/** Starts a heartbeat round for the given members only. */
export function sendRound(state: CoreState, ids: Iterable<number>): void {
  state.round++;
  for (const id of ids) {
    const progress = state.progress.get(id);
    if (progress === undefined) continue;
    state.send({
      type: "Heartbeat",
      to: id,
      // Never beyond the index up to which the follower's log is known to match.
      committed: Math.min(progress.match, state.log.committed),
      round: state.round,
    });
  }
}

export function handleHeartbeat(state: CoreState, heartbeat: Heartbeat): void {
  const { committed, from } = heartbeat;
  const { lastIndex } = state.log;
  // ⛔ `committed` never exceeds what this node has acknowledged to the leader as durable, and
  // committed entries are never truncated. If the log is shorter, the disk has therefore lost
  // synced entries, and possibly votes too. The node must stop participating.
  if (committed > lastIndex) throw new RaftRollbackError({ leader: from, committed, lastIndex });
  state.log.commitTo(committed);
  // This reply needs no disk write, because it only confirms the node's current term. Any vote or
  // acknowledgement in this term was sent after the term became durable.
  state.send({ type: "HeartbeatReply", to: heartbeat.from, round: heartbeat.round });
}

/**
 * Runs once per election timeout. The leader steps down if no quorum has replied since the last
 * check.
 */
export function checkQuorum(state: CoreState): void {
  const isActive = (id: number) => id === state.id || !!state.progress.get(id)?.recentlyActive;
  if (!hasQuorum(state.config, isActive)) return state.becomeFollower(state.term, NO_NODE);
  for (const progress of state.progress.values()) progress.onChecked(state.log.committed);
}

/**
 * The leader's heartbeats, and its check that a quorum still answers (thesis §6.2).
 *
 * @module
 */

import { type CoreState, NO_NODE } from "./core_state.ts";
import { RaftRollbackError } from "./errors.ts";
import type { Heartbeat } from "./messages.ts";
import { hasQuorum } from "./quorum.ts";

/**
 * Starts a new heartbeat round. It prevents elections, tells followers the committed index, and asks them to confirm
 * the leader.
 */
export function broadcastHeartbeat(state: CoreState): void {
  state.heartbeatElapsed = 0;
  sendRound(state, state.progress.keys());
}

/** Starts a round that only these members get. */
export function sendRound(state: CoreState, ids: Iterable<number>): void {
  state.round++;
  for (const id of ids) {
    const progress = state.progress.get(id);
    if (progress === undefined) continue;
    state.send({
      type: "Heartbeat",
      to: id,
      // Only as far as the follower's log certainly equals ours.
      committed: Math.min(progress.match, state.log.committed),
      round: state.round,
    });
  }
}

export function handleHeartbeat(state: CoreState, heartbeat: Heartbeat): void {
  const { committed, from } = heartbeat;
  const { lastIndex } = state.log;
  // ⛔ This node acknowledged entries up to `committed` to the leader of this term, as durable, and committed entries
  // are never truncated. So its disk has lost them, and perhaps votes as well. It must not take part any more.
  if (committed > lastIndex) throw new RaftRollbackError({ leader: from, committed, lastIndex });
  state.log.commitTo(committed);
  // This reply needs no disk write. It only says that this node is in the term now. If it promised anything in this
  // term, the term became durable before the promise was sent.
  state.send({ type: "HeartbeatReply", to: heartbeat.from, round: heartbeat.round });
}

/** Runs once per election timeout. The leader steps down if no quorum has answered since the last check. */
export function checkQuorum(state: CoreState): void {
  const isActive = (id: number) => id === state.id || !!state.progress.get(id)?.recentlyActive;
  if (!hasQuorum(state.config, isActive)) return state.becomeFollower(state.term, NO_NODE);
  for (const progress of state.progress.values()) progress.onChecked(state.log.committed);
}

/**
 * Linearizable reads without a log entry (thesis §6.4).
 *
 * When a read arrives, the leader records its commit index and sends a heartbeat round. It grants
 * the read once a quorum has confirmed its leadership. A round that was sent before the read does
 * not count. A new leader's commit index may be stale until it commits an entry in its term, so
 * reads wait until then.
 *
 * Reads share rounds, and at most one round for reads is in flight. Consumers that poll idle
 * partitions cause hundreds of rounds per second. To save messages, a round goes only to the
 * members that were the first to acknowledge the previous round. If they do not reply, the next
 * tick sends a round to all members.
 *
 * @module
 */

import { assert, hasSlowAssertions } from "../world/mod.ts";
import type { CoreState } from "./core_state.ts";
import { broadcastHeartbeat, sendRound } from "./heartbeat.ts";
import type { ReadRequest } from "./messages.ts";
import { hasQuorum, quorumValue } from "./quorum.ts";

/** Leader only: accepts a read. Returns false if too many reads are pending. */
export function handleRead(
  state: CoreState,
  read: { from: number; requestId: number },
): boolean {
  if (state.pendingReads.length + state.earlyReads.length >= state.limits.pendingReads) {
    return false;
  }
  if (!hasCommittedInTerm(state)) {
    state.earlyReads.push(read);
    return true;
  }
  enqueue(state, read);
  return true;
}

/**
 * Handles a follower's read index request. The follower retries if it gets no reply.
 *
 * Like a heartbeat reply, the request proves that its sender was still in this term after the read
 * started. If the leader and the sender form a quorum, as with three voters, no round is needed.
 */
export function handleReadRequest(state: CoreState, { from, requestId }: ReadRequest): void {
  if (
    hasCommittedInTerm(state) && hasQuorum(state.config, (id) => id === state.id || id === from)
  ) {
    state.send({ type: "ReadReply", to: from, requestId, index: state.log.committed });
  } else handleRead(state, { from, requestId });
}

/** Resumes the reads that arrived before this leader committed an entry in its term. */
export function serveEarlyReads(state: CoreState): void {
  if (state.earlyReads.length === 0 || !hasCommittedInTerm(state)) return;
  const early = state.earlyReads;
  state.earlyReads = [];
  for (const read of early) enqueue(state, read);
}

function hasCommittedInTerm(state: CoreState): boolean {
  return state.log.termAt(state.log.committed) === state.term;
}

function enqueue(state: CoreState, read: { from: number; requestId: number }): void {
  assert(hasCommittedInTerm(state), "a read index includes the commits of all earlier terms");
  const isRoundInFlight = state.pendingReads.length > 0;
  // A round in flight was sent before this read arrived, so this read needs the next one.
  state.pendingReads.push({ ...read, index: state.log.committed, round: state.round + 1 });
  if (!isRoundInFlight) startRound(state);
}

/**
 * Grants the reads that the last confirmed round covers. Starts the next round if more reads are
 * pending.
 */
export function confirmReads(state: CoreState): void {
  const previousRound = state.quorumRound;
  state.quorumRound = Math.min(
    state.round,
    quorumValue(
      state.config,
      (id) => id === state.id ? state.round : state.progress.get(id)?.ackedRound ?? 0,
    ),
  );
  if (state.quorumRound > previousRound) {
    state.fastestPeers = [...state.progress.keys()]
      .filter((id) => state.progress.get(id)!.ackedRound >= state.quorumRound);
  }
  let count = 0;
  while (
    count < state.pendingReads.length && state.pendingReads[count]!.round <= state.quorumRound
  ) {
    const { from, requestId, index, round } = state.pendingReads[count]!;
    if (hasSlowAssertions()) {
      assert(
        isRoundConfirmed(state, round),
        "a quorum confirms the leader after a read has arrived",
      );
    }
    if (from === state.id) state.readGrants.push({ requestId, index });
    else state.send({ type: "ReadReply", to: from, requestId, index });
    count++;
  }
  if (count === 0) return;
  state.pendingReads.splice(0, count);
  // The remaining reads need the next round, which may not have been sent yet.
  if (state.pendingReads.length > 0 && state.pendingReads[0]!.round > state.round) {
    startRound(state);
  }
}

function isRoundConfirmed({ config, id: own, progress }: CoreState, round: number): boolean {
  return hasQuorum(config, (id) => id === own || (progress.get(id)?.ackedRound ?? 0) >= round);
}

function startRound(state: CoreState): void {
  const { config, id: own, fastestPeers } = state;
  if (hasQuorum(config, (id) => id === own || fastestPeers.includes(id))) {
    sendRound(state, fastestPeers);
  } else broadcastHeartbeat(state);
  // A single voter is its own quorum, so it gets no replies.
  confirmReads(state);
}

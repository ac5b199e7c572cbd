/**
 * Linearizable reads without a log entry (thesis §6.4).
 *
 * When a read arrives, the leader stores its committed index. Then it sends a heartbeat round, and answers the read
 * when a quorum has confirmed that it is still the leader. A round that was sent before the read proves nothing. A new
 * leader doesn't know what is committed until it commits an entry of its own term, so reads wait until then.
 *
 * Many reads share one round. At most one round for reads is in flight. It goes only to those who were the quickest
 * to confirm the last one: empty polls cause hundreds of rounds a second. If they don't answer, all get one at the next tick.
 *
 * @module
 */

import type { CoreState } from "./core_state.ts";
import { broadcastHeartbeat, sendRound } from "./heartbeat.ts";
import type { ReadRequest } from "./messages.ts";
import { hasQuorum, quorumValue } from "./quorum.ts";

/** On the leader: accepts a read. Returns false if too many reads are waiting. */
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
 * Handles a follower's request. If it gets no answer, it asks again.
 *
 * The request says what a reply to a heartbeat would: its sender was still in this term after the read began. If the two
 * are a quorum, as among three voters, no round is needed.
 */
export function handleReadRequest(state: CoreState, { from, requestId }: ReadRequest): void {
  if (
    hasCommittedInTerm(state) && hasQuorum(state.config, (id) => id === state.id || id === from)
  ) {
    state.send({ type: "ReadReply", to: from, requestId, index: state.log.committed });
  } else handleRead(state, { from, requestId });
}

/** Continues with reads that arrived before this leader committed an entry of its term. */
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
  const isRoundOut = state.pendingReads.length > 0;
  // A round in flight was sent before this read arrived, so this read needs the next one.
  state.pendingReads.push({ ...read, index: state.log.committed, round: state.round + 1 });
  if (!isRoundOut) startRound(state);
}

/** Answers the reads that the last confirmed round covers. If more reads are waiting, starts the next round. */
export function confirmReads(state: CoreState): void {
  const before = state.quorumRound;
  state.quorumRound = Math.min(
    state.round,
    quorumValue(
      state.config,
      (id) => id === state.id ? state.round : state.progress.get(id)?.ackedRound ?? 0,
    ),
  );
  if (state.quorumRound > before) {
    state.quickest = [...state.progress.keys()]
      .filter((id) => state.progress.get(id)!.ackedRound >= state.quorumRound);
  }
  let count = 0;
  while (
    count < state.pendingReads.length && state.pendingReads[count]!.round <= state.quorumRound
  ) {
    const { from, requestId, index } = state.pendingReads[count]!;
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

function startRound(state: CoreState): void {
  const { config, id: own, quickest } = state;
  if (hasQuorum(config, (id) => id === own || quickest.includes(id))) sendRound(state, quickest);
  else broadcastHeartbeat(state);
  // A single voter is its own quorum, so it gets no replies.
  confirmReads(state);
}

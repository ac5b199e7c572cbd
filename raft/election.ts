/**
 * Elections: timeouts, pre-votes (thesis §9.6), votes (§3.4, §3.6.1), and the lease that protects a
 * healthy leader from disruption (§4.2.3, §6.2).
 *
 * @module
 */

import { type CoreState, NO_NODE } from "./core_state.ts";
import { isVoter, members } from "./membership.ts";
import type { VoteReply, VoteRequest } from "./messages.ts";
import { voteResult } from "./quorum.ts";

/** The kind of campaign: a pre-vote, a real election, or an election for a leadership transfer. */
export type Campaign = "preVote" | "real" | "transfer";

/** Advances the election timer of a follower or candidate. */
export function tickElection(state: CoreState): void {
  state.electionElapsed++;
  const graceTicks = state.leader === NO_NODE ? 0 : state.limits.leaderGraceTicks;
  if (state.electionElapsed >= state.electionTimeout + graceTicks) return onTimeout(state);
  // Resend requests that have no reply (§3.4). They can be lost, or ignored under the old leader's
  // lease.
  if (state.role !== "follower" && state.electionElapsed % state.limits.heartbeatTicks === 0) {
    requestVotes(state);
  }
}

function onTimeout(state: CoreState): void {
  if (state.electable) return campaign(state, "preVote");
  state.resetElectionTimer();
  // No message arrived from the leader for a full timeout, so the leader is now unknown.
  state.leader = NO_NODE;
}

export function campaign(state: CoreState, kind: Campaign): void {
  if (kind === "preVote") state.becomePreCandidate();
  else state.becomeCandidate();
  state.transferElection = kind === "transfer";
  requestVotes(state);
  if (kind !== "preVote") return;
  // A node's own pre-vote counts immediately. Its own vote counts once it is durable
  // (onOwnVoteDurable).
  state.votes.set(state.id, true);
  maybeWin(state);
}

/** Sends vote requests to all voters that have not replied in the current election. */
function requestVotes(state: CoreState): void {
  const preVote = state.role === "preCandidate";
  for (const id of members(state.config)) {
    if (id === state.id || !isVoter(state.config, id) || state.votes.has(id)) continue;
    const request = {
      type: "VoteRequest" as const,
      to: id,
      term: preVote ? state.term + 1 : state.term,
      preVote,
      transfer: state.transferElection,
      lastIndex: state.log.lastIndex,
      lastTerm: state.log.lastTerm,
    };
    // Send real vote requests only once the log is durable. Otherwise this could happen:
    // 1. This node requests votes in term 5 with a log of ten entries, two of which are not yet
    //    durable.
    // 2. It crashes and restarts in term 4 with eight entries.
    // 3. It campaigns for term 5 again, and receives the votes that were granted to the log of ten
    //    entries.
    if (preVote) state.send(request);
    else state.sendWhenDurable(request);
  }
}

/** Called when this node's vote for itself is durable. */
export function onOwnVoteDurable(state: CoreState): void {
  state.votes.set(state.id, true);
  maybeWin(state);
}

/**
 * Whether to ignore a vote request because the leader is healthy. Without this check, a removed or
 * isolated node could depose a leader that all other nodes can reach (thesis §4.2.3).
 */
export function isLeaseHeld(state: CoreState, request: VoteRequest): boolean {
  if (request.transfer || state.leader === NO_NODE) return false;
  // A leader without a quorum steps down by itself.
  return state.role === "leader" ||
    // The lease is the time after the leader's last message in which vote requests are ignored. It
    // is one tick shorter than the minimum election timeout, because ticks are not synchronized
    // between nodes. With a full-length lease, this node could ignore the first candidate after a
    // leader fails.
    state.electionElapsed < state.leaderTimeoutTicks - 1;
}

/**
 * Breaks ties between pre-candidates. Returns true if this node is also a pre-candidate, with an
 * equal log and a higher id; it then ignores the request. Without a tie-breaker, both would win
 * their pre-votes and split the vote, leaving the group without a leader for another timeout. The
 * tie-breaker applies for only one heartbeat interval, because this node may be isolated.
 */
function winsTieBreak(state: CoreState, request: VoteRequest): boolean {
  return request.preVote && state.role === "preCandidate" && request.from < state.id &&
    state.electionElapsed < state.limits.heartbeatTicks &&
    request.lastIndex === state.log.lastIndex && request.lastTerm === state.log.lastTerm;
}

/** Handles a vote request for the current term, or a pre-vote request for a later one. */
export function handleVoteRequest(state: CoreState, request: VoteRequest): void {
  // The sender will retry.
  if (winsTieBreak(state, request)) return;
  const { preVote } = request;
  const canVote = state.vote === request.from ||
    (state.vote === NO_NODE && state.leader === NO_NODE) ||
    (preVote && request.term > state.term);
  const granted = canVote &&
    state.log.isUpToDate({ index: request.lastIndex, term: request.lastTerm });
  const reply = {
    type: "VoteReply" as const,
    to: request.from,
    // A granted pre-vote carries the requested term. A rejection carries this node's term.
    term: granted ? request.term : state.term,
    preVote,
    granted,
  };
  if (granted && !preVote) {
    state.vote = request.from;
    state.electionElapsed = 0;
    state.sendWhenDurable(reply);
  } else {
    state.send(reply);
  }
}

/** Handles a vote reply. The core has already checked its term. */
export function handleVoteReply(state: CoreState, reply: VoteReply): void {
  const expectedRole = reply.preVote ? "preCandidate" : "candidate";
  if (state.role !== expectedRole) return;
  // Ignore a grant for an earlier request, which was for another term.
  if (reply.preVote && reply.granted && reply.term !== state.term + 1) return;
  if (!state.votes.has(reply.from)) state.votes.set(reply.from, reply.granted);
  maybeWin(state);
}

/**
 * Starts the election of a leadership transfer. It skips the pre-vote and overrides leases (thesis
 * §3.10).
 */
export function handleTimeoutNow(state: CoreState): void {
  if (state.electable) campaign(state, "transfer");
}

function maybeWin(state: CoreState): void {
  const result = voteResult(state.config, state.votes);
  if (result === "pending") return;
  if (result === "lost") return state.becomeFollower(state.term, NO_NODE);
  if (state.role === "preCandidate") campaign(state, "real");
  // The node's own vote must be durable, so that a crash cannot lose the term in which it was
  // leader.
  else if (state.votes.get(state.id) === true) state.becomeLeader();
}

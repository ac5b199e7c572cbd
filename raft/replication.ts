/**
 * Log replication, on the leader and on followers (paper §5.3, §5.4.2; thesis §3.5, §3.6, §10.2.1).
 *
 * @module
 */

import { assert } from "../world/mod.ts";
import type { CoreState } from "./core_state.ts";
import type { Entry } from "./entry.ts";
import { afterCommit } from "./membership_change.ts";
import type { AppendReply, AppendRequest, HeartbeatReply } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { quorumValue } from "./quorum.ts";
import { entryBytes } from "./raft_log.ts";
import { confirmReads, serveEarlyReads } from "./read_index.ts";
import { startSnapshot } from "./snapshot_transfer.ts";

/**
 * Sends all entries that the in-flight windows allow. Runs once per `Ready`, not per proposal, so
 * that proposals are batched.
 */
export function flushAppends(state: CoreState): void {
  for (const [id, progress] of state.progress) {
    while (!progress.paused && hasUpdates(state, progress)) sendAppend(state, id, progress);
  }
}

function hasUpdates(state: CoreState, progress: Progress): boolean {
  return progress.state === "probe" || progress.next <= state.log.lastIndex ||
    progress.sentCommitted < state.log.committed;
}

function sendAppend(state: CoreState, id: number, progress: Progress): void {
  const prevIndex = progress.next - 1;
  const prevTerm = state.log.termAt(prevIndex);
  assert(progress.next >= 1, "the first entry has index 1");
  if (prevTerm === undefined) return startSnapshot(state, id, progress);
  const entries = state.log.slice(progress.next, state.limits.appendBytes);
  // The entries need not be durable on the leader yet. The leader counts toward the quorum only
  // once they are, and followers can form a majority without it (thesis §10.2.1).
  state.send({
    type: "AppendRequest",
    to: id,
    prevIndex,
    prevTerm,
    committed: state.log.committed,
    entries,
  });
  progress.sentCommitted = state.log.committed;
  if (progress.state === "probe") {
    progress.probeSent = true;
  } else if (entries.length > 0) {
    progress.next += entries.length;
    progress.inflight.add(progress.next - 1, sumBytes(entries));
  }
}

function sumBytes(entries: readonly Entry[]): number {
  let sum = 0;
  for (const entry of entries) sum += entryBytes(entry);
  return sum;
}

export function handleAppendReply(state: CoreState, reply: AppendReply): void {
  const progress = state.progress.get(reply.from);
  // No member can acknowledge entries that the leader lacks. Such a reply comes from another group.
  if (progress === undefined || reply.index > state.log.lastIndex) return;
  progress.onContact();
  if (reply.rejected) handleRejection(state, progress, reply);
  else handleAccepted(state, progress, reply);
}

function handleRejection(state: CoreState, progress: Progress, reply: AppendReply): void {
  // Ignore replies to earlier appends during a snapshot transfer.
  if (progress.state === "snapshot") return;
  if (progress.state === "replicate") {
    // Stale reply: the follower has since acknowledged this index.
    if (reply.index <= progress.match) return;
    // An earlier message was lost or reordered. Resume after the last acknowledged entry.
    return progress.becomeProbe(progress.match + 1);
  }
  if (reply.index !== progress.next - 1) return;
  const lastMatch = state.log.findConflictByTerm(reply.hintIndex, reply.hintTerm);
  progress.becomeProbe(Math.min(reply.index, lastMatch.index + 1));
}

function handleAccepted(state: CoreState, progress: Progress, reply: AppendReply): void {
  const advanced = progress.maybeMatch(reply.index);
  if (progress.state === "replicate") progress.inflight.freeTo(reply.index);
  else if (progress.state === "probe") {
    // A stale acknowledgement with a lower index is not the reply to the probe.
    if (advanced || reply.index === progress.next - 1) progress.becomeReplicate();
  } else if (progress.match >= Math.min(progress.snapshot!.index, state.log.baseIndex)) {
    progress.becomeReplicate();
  }
  if (!advanced) return;
  maybeCommit(state);
  if (state.transferee === reply.from) maybeSendTimeoutNow(state);
}

/**
 * Leader only: commits entries that are durable on a quorum. ⛔ Entries of earlier terms commit only
 * with an entry of the current term. Until then, another leader could overwrite them (paper §5.4.2,
 * figure 8; thesis §3.6.2).
 */
export function maybeCommit(state: CoreState): void {
  const index = Math.min(
    quorumValue(state.config, (id) => state.matchOf(id)),
    state.log.lastIndex,
  );
  if (index <= state.log.committed) return;
  if (state.log.termAt(index) !== state.term) return;
  for (let i = state.log.committed + 1; i <= index; i++) {
    state.uncommittedBytes -= entryBytes(state.log.entryAt(i)!);
  }
  state.commitAsLeader(index);
  serveEarlyReads(state);
  afterCommit(state);
}

/** Sends `TimeoutNow` to the transfer target once it has all entries (thesis §3.10). */
export function maybeSendTimeoutNow(state: CoreState): void {
  const progress = state.progress.get(state.transferee);
  if (progress !== undefined && progress.match === state.log.lastIndex) {
    state.send({ type: "TimeoutNow", to: state.transferee });
  }
}

export function handleHeartbeatReply(state: CoreState, reply: HeartbeatReply): void {
  const progress = state.progress.get(reply.from);
  if (progress === undefined || reply.round > state.round) return;
  progress.onContact();
  progress.ackedRound = Math.max(progress.ackedRound, reply.round);
  confirmReads(state);
  // The follower is reachable, so unacknowledged messages may have been lost. Resend, at most once
  // per heartbeat.
  progress.probeSent = false;
  if (progress.state !== "replicate") return;
  if (progress.inflight.full) progress.inflight.freeOldest();
  if (progress.match < state.log.lastIndex) sendAppend(state, reply.from, progress);
}

/** Follower only: handles an append from the current leader. */
export function handleAppend(state: CoreState, request: AppendRequest): void {
  const { log } = state;
  if (request.prevIndex < log.committed) {
    // The message starts before this node's commit index. Committed entries match the leader's
    // (leader completeness), so skip them, but still process the rest. The rest may be new: while
    // the local disk is stalled, the leader gets no reply, and keeps sending from the same index.
    const entries = request.entries.slice(log.committed - request.prevIndex);
    if (entries.length === 0) return state.acknowledge(request.from, log.committed);
    return handleAppend(state, {
      ...request,
      prevIndex: log.committed,
      prevTerm: log.termAt(log.committed)!,
      entries,
    });
  }
  if (log.termAt(request.prevIndex) !== request.prevTerm) {
    const hint = log.findConflictByTerm(request.prevIndex, request.prevTerm);
    return state.send({
      type: "AppendReply",
      to: request.from,
      rejected: true,
      index: request.prevIndex,
      hintIndex: hint.index,
      hintTerm: hint.term,
    });
  }
  const newEntries = dropConflicts(state, request.entries);
  state.appendEntries(newEntries);
  const newest = request.entries.at(-1);
  assert(
    newest === undefined || log.termAt(newest.index) === newest.term,
    "a follower acknowledges only entries that are in its log",
  );
  const last = request.prevIndex + request.entries.length;
  // Entries after `last` may come from a former leader. This message does not confirm them.
  log.commitTo(Math.min(request.committed, last));
  state.acknowledge(request.from, last);
}

/**
 * Removes conflicting entries, and returns the entries that are not in the log yet (paper, figure
 * 2, steps 3 and 4).
 */
function dropConflicts(state: CoreState, entries: readonly Entry[]): readonly Entry[] {
  for (let i = 0; i < entries.length; i++) {
    const { index, term } = entries[i]!;
    const own = state.log.termAt(index);
    if (own === undefined) return entries.slice(i);
    if (own !== term) {
      state.truncateFrom(index);
      return entries.slice(i);
    }
  }
  // The log already has all of them. Do not truncate later entries, because this message may be
  // stale.
  return [];
}

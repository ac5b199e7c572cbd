/**
 * Membership changes on the leader (thesis §4.1 – §4.3). At most one change is in progress. A
 * change of voters uses a joint configuration, and is completed by the node that is leader when
 * that configuration commits.
 *
 * @module
 */

import { type CoreState, NO_NODE } from "./core_state.ts";
import {
  encodeConfiguration,
  enterChange,
  isJoint,
  isVoter,
  leaveJoint,
  type MembershipChange,
} from "./membership.ts";
import { hasQuorum } from "./quorum.ts";

/**
 * The index of the change's entry, or the reason for rejecting it and whether a retry may succeed.
 */
export type ChangeResult =
  | { readonly ok: true; readonly index: number }
  | { readonly ok: false; readonly reason: string; readonly mayRetry: boolean };

/** Appends the change's first configuration. */
export function proposeChange(state: CoreState, change: MembershipChange): ChangeResult {
  const { log } = state;
  // ⛔ The latest configuration must be committed, so that active configurations never differ by
  // more than one change (thesis §4.1). An entry of the leader's own term must be committed too.
  // Otherwise a former leader's uncommitted change could still take effect (§4.1, the bug found in
  // 2015).
  const isAllowed = !isJoint(state.config) && state.configs.index <= log.committed &&
    log.termAt(log.committed) === state.term;
  if (!isAllowed) {
    const reason = "a previous membership change or the leader's first entry is not yet committed";
    return { ok: false, reason, mayRetry: true };
  }
  for (const id of change.promote ?? []) {
    const progress = state.progress.get(id);
    if (progress === undefined) continue;
    // Promoting a lagging learner could leave the group without a majority that can commit (thesis
    // §4.2.1).
    const lag = log.lastIndex - progress.match;
    if (progress.state !== "replicate" || lag > state.limits.promotionLag) {
      const reason = `node ${id} is ${lag} entries behind, too far to become a voter`;
      return { ok: false, reason, mayRetry: true };
    }
  }
  const next = enterChange(state.config, change);
  if (typeof next === "string") return { ok: false, reason: next, mayRetry: false };
  // Refuse a change of voters unless a quorum of the new configuration has recently responded. A
  // configuration applies as soon as it is in the log. If a majority of its voters were down,
  // nothing could commit and no leader could be elected, so the change could not be undone.
  const hasRecentContact = (id: number) =>
    id === state.id || !!state.progress.get(id)?.hasRecentContact;
  if (isJoint(next) && !hasQuorum(next, hasRecentContact)) {
    const reason = "a quorum of the new configuration is not reachable";
    return { ok: false, reason, mayRetry: true };
  }
  return { ok: true, index: state.appendAsLeader("config", encodeConfiguration(next)).index };
}

/** Leader only: advances a membership change after each commit. */
export function afterCommit(state: CoreState): void {
  if (state.configs.index > state.log.committed) return;
  if (isJoint(state.config)) {
    state.appendAsLeader("config", encodeConfiguration(leaveJoint(state.config)));
    return;
  }
  if (!isVoter(state.config, state.id)) stepDownRemoved(state);
}

/**
 * A removed or demoted leader remains leader until the configuration that excludes it commits
 * (thesis §4.2.2). It then transfers leadership to the voter with the longest log, so that the
 * group does not wait for an election timeout.
 */
function stepDownRemoved(state: CoreState): void {
  let best = NO_NODE;
  for (const id of state.config.voters) {
    const progress = state.progress.get(id);
    if (progress === undefined || progress.match < state.log.committed) continue;
    if (best === NO_NODE || progress.match > state.progress.get(best)!.match) best = id;
  }
  if (best !== NO_NODE) state.send({ type: "TimeoutNow", to: best });
  state.becomeFollower(state.term, NO_NODE);
}

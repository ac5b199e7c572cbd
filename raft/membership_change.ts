/**
 * Membership changes on the leader (thesis §4.1 – §4.3). There is at most one at a time. If voters change, it uses a
 * joint configuration. The node that leads when the joint one is committed finishes the change.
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

/** The index of the change's entry, or why it was refused and whether a later retry may succeed. */
export type ChangeResult =
  | { readonly ok: true; readonly index: number }
  | { readonly ok: false; readonly reason: string; readonly mayRetry: boolean };

/** Appends the change's first configuration. */
export function proposeChange(state: CoreState, change: MembershipChange): ChangeResult {
  const { log } = state;
  // ⛔ The last configuration must be committed, so that two configurations in use never differ by more than one change
  // (thesis §4.1). An entry of the leader's own term must be committed, too. Otherwise an older leader's uncommitted change
  // could still return (§4.1, the bug found in 2015).
  const isAllowed = !isJoint(state.config) && state.configs.index <= log.committed &&
    log.termAt(log.committed) === state.term;
  if (!isAllowed) {
    const reason =
      "another membership change, or the new leader's first entry, is not committed yet";
    return { ok: false, reason, mayRetry: true };
  }
  for (const id of change.promote ?? []) {
    const progress = state.progress.get(id);
    if (progress === undefined) continue;
    // If a voter lags too far, the group may lack a majority that can commit (thesis §4.2.1).
    const lag = log.lastIndex - progress.match;
    if (progress.state !== "replicate" || lag > state.limits.promotionLag) {
      const reason = `node ${id} is ${lag} entries behind, too far to become a voter`;
      return { ok: false, reason, mayRetry: true };
    }
  }
  const next = enterChange(state.config, change);
  if (typeof next === "string") return { ok: false, reason: next, mayRetry: false };
  // A configuration applies as soon as it is in the log. If its majority is dead, it can never be committed, no leader can
  // be elected, and so the change can't be undone.
  const isHeard = (id: number) => id === state.id || !!state.progress.get(id)?.isHeard;
  if (isJoint(next) && !hasQuorum(next, isHeard)) {
    const reason = "too few of the future voters are reachable";
    return { ok: false, reason, mayRetry: true };
  }
  return { ok: true, index: state.appendOwn("config", encodeConfiguration(next)).index };
}

/** On the leader, after each commit: takes the next step of a membership change. */
export function afterCommit(state: CoreState): void {
  if (state.configs.index > state.log.committed) return;
  if (isJoint(state.config)) {
    state.appendOwn("config", encodeConfiguration(leaveJoint(state.config)));
    return;
  }
  if (!isVoter(state.config, state.id)) stepDownRemoved(state);
}

/**
 * A removed or demoted leader leads until the configuration without its vote is committed (thesis §4.2.2). Then it lets the node with
 * the longest log take over, so that the group need not wait for an election timeout.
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

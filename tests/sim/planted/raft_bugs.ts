/**
 * Planted bugs (`planted/bugs.ts`) for Raft.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

/** The planted bugs of this file, by name. */
export const PLANTED_RAFT_BUGS: Readonly<Record<string, PlantedBug>> = {
  voteLeavesBeforeSync: {
    rule: "a vote is durable before it is sent",
    edits: [{
      file: "raft/election.ts",
      from: "    state.sendWhenDurable(reply);",
      to: "    state.send(reply);",
    }],
    scenario: "raft",
    seedsMax: 1000,
  },
  entriesAcknowledgedBeforeSync: {
    rule: "a follower persists entries before it acknowledges them",
    edits: [{
      file: "raft/core_state.ts",
      from: "    this.sendWhenDurable({",
      to: "    this.send({",
    }],
    scenario: "raft",
    seedsMax: 100,
  },
  olderTermCommitted: {
    rule: "a leader commits older entries only with one of its own term (figure 8 of the paper)",
    edits: [{
      file: "raft/replication.ts",
      from: "  if (state.log.termAt(index) !== state.term) return;\n",
      to: "",
    }],
    scenario: "raft",
    seedsMax: 1000,
    firstSeed: 2300,
  },
  conflictNotTruncated: {
    rule: "a follower removes entries that conflict with the leader's",
    edits: [{ file: "raft/replication.ts", from: "if (own !== term) {", to: "if (own < 0) {" }],
    scenario: "raft",
    seedsMax: 100,
  },
  snapshotWithoutReset: {
    rule: "a follower keeps its own entries only if a snapshot covers the same ones",
    edits: [{
      file: "raft/snapshot_transfer.ts",
      from: "if (log.termAt(chunk.index) === chunk.indexTerm) {",
      to: "if (log.termAt(chunk.index) !== undefined) {",
    }],
    scenario: "raft",
    seedsMax: 1000,
  },
  snapshotWithoutResetOnDisk: {
    rule: "a snapshot also discards conflicting entries on disk",
    edits: [{
      file: "raft/snapshot_transfer.ts",
      from: "state.snapshotToPersist = { snapshot, installed: true };",
      to: "state.snapshotToPersist = { snapshot, installed: false };",
    }],
    scenario: "raft",
    needsAssertion: true,
    seedsMax: 2000,
  },
  twoMembershipChanges: {
    rule: "a membership change starts only after the previous one is committed",
    edits: [{
      file: "raft/membership_change.ts",
      from: "  if (!isAllowed) {",
      to: "  if (!isAllowed && log.lastIndex < 0) {",
    }],
    scenario: "raft",
    seedsMax: 100,
  },
  readWithoutQuorum: {
    rule: "a leader serves a read only after a quorum confirms its leadership",
    edits: [{
      file: "raft/read_index.ts",
      from: "state.pendingReads[count]!.round <= state.quorumRound",
      to: "state.pendingReads[count]!.round > 0",
    }, {
      // An old leader usually steps down in time. A new leader doesn't have the current commit
      // index yet.
      file: "raft/read_index.ts",
      from: "  if (!hasCommittedInTerm(state)) {",
      to: "  if (state.term < 0) {",
    }],
    scenario: "raft",
    seedsMax: 100,
  },
};

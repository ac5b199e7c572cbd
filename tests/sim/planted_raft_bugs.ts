/**
 * The planted bugs (`planted_bugs.ts`) of Raft.
 *
 * @module
 */

import type { PlantedBug } from "./planted_bugs.ts";

/** By name. */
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
    rule: "a follower has entries durably before it acknowledges them",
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
    rule: "… also on its disk, or they are back after a restart",
    edits: [{
      file: "raft/snapshot_transfer.ts",
      from: "state.snapshotToPersist = { snapshot, installed: true };",
      to: "state.snapshotToPersist = { snapshot, installed: false };",
    }],
    scenario: "raft",
    seedsMax: 2000,
  },
  twoMembershipChanges: {
    rule: "a change of the members begins when the last one is committed",
    edits: [{
      file: "raft/membership_change.ts",
      from: "  if (!isAllowed) {",
      to: "  if (!isAllowed && log.lastIndex < 0) {",
    }],
    scenario: "raft",
    seedsMax: 100,
  },
  readWithoutQuorum: {
    rule: "a leader answers a read when a quorum has confirmed that it leads",
    edits: [{
      file: "raft/read_index.ts",
      from: "state.pendingReads[count]!.round <= state.quorumRound",
      to: "state.pendingReads[count]!.round > 0",
    }, {
      // An old leader mostly steps down in time. A new one doesn't know yet what is committed.
      file: "raft/read_index.ts",
      from: "  if (!hasCommittedInTerm(state)) {",
      to: "  if (state.term < 0) {",
    }],
    scenario: "raft",
    seedsMax: 100,
  },
};

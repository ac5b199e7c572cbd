/**
 * Planted bugs (`planted/bugs.ts`) for failure detection and leadership checks.
 *
 * @module
 */

import type { SituationName } from "../replication/failovers.ts";
import type { Edit, PlantedBug } from "./bugs.ts";
import { PLANTED_REASSIGNMENT_BUGS } from "./reassignment_bugs.ts";

const DETECTOR = "server/cluster/placement/failure_detector.ts";
const PEERS = "server/rpc/peers.ts";
const CONTROL_TEST = "server/rpc/control_link_test.ts";
const ABSENT_TEST = "tests/sim/damage/absent_replica_test.ts";
const UNPROVEN_WAIT = {
  file: "server/replication/recovery/recovery.ts",
  from: "waitedMs(info) < timeouts.unprovenWaitMs",
};
const CURSOR = "server/replication/leader/shared_cursor.ts";

/** Creates a bug that a situation in `failovers.ts` detects. */
function foundIn(situation: SituationName, rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "failovers", situation, seedsMax: 10 };
}

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, test: { file, filter }, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_FAILOVER_BUGS: Readonly<Record<string, PlantedBug>> = {
  ...PLANTED_REASSIGNMENT_BUGS,
  unprovenWaitsForever: {
    rule: "a majority with intact disks serves after a power loss",
    edits: [{ ...UNPROVEN_WAIT, to: "true" }],
    scenario: "lostMinority",
    seedsMax: 10,
  },
  unprovenCountsAtOnce: tested("an unproven replica counts only after a wait for the others", [
    ABSENT_TEST,
    "returns during the wait",
  ], { ...UNPROVEN_WAIT, to: "false" }),
  raftBehindRecords: tested("Raft messages don't wait behind records", [
    "tests/sim/replication/busy_connections_test.ts",
    "replication backlog",
  ], {
    file: "server/metadata/metadata.ts",
    from: "isControl: true",
    to: "isControl: false",
  }),
  controlOfOtherProcess: tested("a control connection needs its process's main connection", [
    CONTROL_TEST,
    "keeps one",
  ], {
    file: "server/rpc/rpc_server.ts",
    from: "!this.hasStreamOf(nodeId, nodeEpoch)",
    to: "!this.#streams.has(nodeId)",
  }),
  controlOutlivesMain: tested("a control connection ends with the main connection", [
    CONTROL_TEST,
    "keeps one",
  ], {
    file: "server/rpc/rpc_server.ts",
    from: "if (isStream) this.#controls.get(hello.nodeId)?.close(reason);",
    to: "",
  }),
  controlKeepsOldSecret: tested("a secret rotation closes old control connections", [
    CONTROL_TEST,
    "own handshake",
  ], {
    file: PEERS,
    from: "this.#control?.disconnect(matches, reason);",
    to: "",
  }),
  signSkipsFences: foundIn(
    "livingLeader",
    "a closed port shortens timeouts, but skips no recovery step",
    {
      file: "server/replication/follower/replicas.ts",
      from: "    const durable = this.#deps.fences.add(target);",
      to: "    const durable = Promise.resolve();",
    },
  ),
  endFromLease: foundIn("rejected", "a leader confirms its high watermark with a majority", {
    file: "server/replication/leader/leadership_check.ts",
    from: "if (isSoleVoter()) return CONFIRMED;",
    to: "if (clock) return CONFIRMED;",
  }),
  kafkaEndNotConfirmed: foundIn(
    "rejected",
    "a Kafka fetch confirms the high watermarks that it reports",
    {
      file: "server/protocols/kafka/apis/fetch.ts",
      from: "if (idle.needsConfirmation) await idle.confirm(round);",
      to: "",
    },
  ),
  wideGetNotConfirmed: foundIn(
    "manyPartitions",
    "a GET confirms the high watermarks of all partitions",
    {
      file: "server/controller/fetch/route_consume.ts",
      from: "if (isConfirmed && partitions.every(",
      to: "if (partitions.every(",
    },
  ),
  oldRoundCounts: foundIn("lateResponse", "a leadership check doesn't cover later reads", {
    file: "server/replication/leader/leadership_check.ts",
    from: "    this.#next = null;\n    this.#inFlight++;",
    to: "    if (this.#inFlight > 0) return;\n    this.#inFlight++;",
  }, {
    file: "server/replication/leader/leadership_check.ts",
    from: "      this.#send(this.#next);",
    to: "      this.#next = null;",
  }),
  emptyGetBlocks: foundIn("unanswered", "an empty GET doesn't block during its leadership check", {
    file: CURSOR,
    from: "void this.#respondEmpty(consumers);",
    to: "await this.#respondEmpty(consumers);",
  }, {
    file: CURSOR,
    from: "confirmHighWatermark(isEmpty)",
    to: "confirmHighWatermark(() => true)",
  }),
  callerIgnored: foundIn(
    "notReady",
    "a refused connection is ignored while the node is connected",
    {
      file: PEERS,
      from: " || this.#callers.has(nodeId)) return null;",
      to: ") return null;",
    },
  ),
  oldRefusalCounts: foundIn("notReady", "a refused connection is ignored after later contact", {
    file: PEERS,
    from: "link.refusedMs > this.lastContactMs(nodeId) ?",
    to: "link.refusedMs > 0 ?",
  }),
  oneSignSuffices: foundIn("oneWitness", "a majority of the voters must observe the closed port", {
    file: DETECTOR,
    from: ">= majorityOf(voters.length);",
    to: ">= 1;",
  }),
  leaderGivenUpOnRequest: foundIn(
    "oneWitness",
    "a voter abandons its leader only on its own evidence",
    {
      file: "raft/election.ts",
      from: "    state.electionElapsed < state.leaderTimeoutTicks - 1;",
      to: "    false;",
    },
  ),
  allCampaignAtOnce: foundIn("manyVoters", "voters campaign at staggered times", {
    file: "raft/node.ts",
    from: "if (before === 0) campaign();",
    to: "if (before >= 0) campaign();",
  }),
  newTermIsNoSilence: foundIn("newTerm", "a new term counts as a loss of contact", {
    file: "raft/quorum_contact.ts",
    from: "term !== this.#term || ",
    to: "",
  }),
  silenceBeforeProbe: foundIn(
    "lateElection",
    "the timeout applies only after a probe could complete",
    {
      file: DETECTOR,
      from: 'if (outage.probe?.state === "pending") return PROBE_POLL_MS;',
      to: "",
    },
    { file: DETECTOR, from: "      this.msUntilDown(node);\n", to: "" },
  ),
  stillNodeGetsSegments: foundIn("noNewSegment", "a paused node gets no new segment", {
    file: "server/cluster/placement/liveness.ts",
    from: "peers.hadContact(node.id, timeouts.failoverMs)",
    to: "peers.hadContact(node.id, timeouts.processPauseMs)",
  }),
  probeWithTls: foundIn("standstill", "the host is probed with plain TCP", {
    file: "server/rpc/port_probe.ts",
    from: "isPlain: true",
    to: "isPlain: false",
  }),
  noProbation: foundIn("standstill", "after a long pause, a node's timeout is one second", {
    file: DETECTOR,
    from: "isOnProbation ? timeouts.failoverMs : timeouts.processPauseMs",
    to: "timeouts.processPauseMs",
  }),
};

/**
 * The planted bugs (`planted_bugs.ts`) of the rules about when a failover begins, and about who may say where a partition
 * ends.
 *
 * @module
 */

import type { SituationName } from "./failovers.ts";
import type { Edit, PlantedBug } from "./planted_bugs.ts";
import { PLANTED_REASSIGNMENT_BUGS } from "./planted_reassignment_bugs.ts";

const DETECTOR = "server/cluster/placement/failure_detector.ts";
const PEERS = "server/rpc/peers.ts";
const CURSOR = "server/replication/leader/shared_cursor.ts";

/** A bug that one of the situations of `failovers.ts` finds. */
function foundIn(situation: SituationName, rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "failovers", situation, seedsMax: 10 };
}

/** By name. */
export const PLANTED_FAILOVER_BUGS: Readonly<Record<string, PlantedBug>> = {
  ...PLANTED_REASSIGNMENT_BUGS,
  signSkipsFences: foundIn("livingLeader", "a sign shortens waits, never steps", {
    file: "server/replication/follower/replicas.ts",
    from: "    const durable = this.#parts.fences.add(target);",
    to: "    const durable = Promise.resolve();",
  }),
  endFromLease: foundIn("rejected", "a leader asks a majority where its partition ends", {
    file: "server/replication/leader/leadership_check.ts",
    from: "if (isAlone()) return ANSWERED;",
    to: "if (clock) return ANSWERED;",
  }),
  kafkaEndNotConfirmed: foundIn("rejected", "Kafka's fetch confirms the ends that it reports", {
    file: "server/protocols/kafka/apis/fetch.ts",
    from: "if (round.hasUnconfirmedWatermarks) await round.confirmHighWatermarks();",
    to: "",
  }),
  wideGetNotConfirmed: foundIn("manyPartitions", "a GET confirms the ends of all partitions", {
    file: "server/partitions/read/consume.ts",
    from: "if (isAnswered && openSegments()",
    to: "if (openSegments()",
  }),
  oldRoundCounts: foundIn("lateResponse", "a question that was sent before doesn't count", {
    file: "server/replication/leader/leadership_check.ts",
    from: "    this.#next = null;\n    this.#unanswered++;",
    to: "    if (this.#unanswered > 0) return;\n    this.#unanswered++;",
  }, {
    file: "server/replication/leader/leadership_check.ts",
    from: "      this.#send(this.#next);",
    to: "      this.#next = null;",
  }),
  emptyGetBlocks: foundIn("unanswered", "an empty GET asks beside the others", {
    file: CURSOR,
    from: "return void this.#respondEmpty(consumers);",
    to: "return await this.#respondEmpty(consumers);",
  }, {
    file: CURSOR,
    from: "confirmHighWatermark(isEmpty)",
    to: "confirmHighWatermark(() => true)",
  }),
  callerIgnored: foundIn("notReady", "a refusal is no sign while the node's connection is open", {
    file: PEERS,
    from: " || this.#callers.has(nodeId)) return null;",
    to: ") return null;",
  }),
  oldRefusalCounts: foundIn("notReady", "a refusal is no sign if the node was heard after it", {
    file: PEERS,
    from: "link.refusedMs > this.lastContactMs(nodeId) ?",
    to: "link.refusedMs > 0 ?",
  }),
  oneSignSuffices: foundIn("oneWitness", "a majority of the voters must have the sign", {
    file: DETECTOR,
    from: ">= majorityOf(voters.length);",
    to: ">= 1;",
  }),
  leaderGivenUpOnRequest: foundIn("oneWitness", "a voter gives up its leader for its own sign", {
    file: "raft/election.ts",
    from: "    state.electionElapsed < state.limits.electionTicks - 1;",
    to: "    false;",
  }),
  allCampaignAtOnce: foundIn("manyVoters", "voters campaign in turn", {
    file: "raft/node.ts",
    from: "if (before === 0) campaign();",
    to: "if (before >= 0) campaign();",
  }),
  newTermIsNoSilence: foundIn("newTerm", "a new term counts as a silence", {
    file: "raft/quorum_contact.ts",
    from: "term !== this.#term || ",
    to: "",
  }),
  silenceBeforeProbe: foundIn("lateElection", "silence counts when the machine could answer", {
    file: DETECTOR,
    from: 'if (silence.probe?.state === "asked") return PROBE_POLL_MS;',
    to: "",
  }, { file: DETECTOR, from: "      this.msUntilDown(node);\n", to: "" }),
  stillNodeGetsSegments: foundIn("noNewSegment", "who stands still gets no new segment", {
    file: "server/cluster/placement/liveness.ts",
    from: "peers.hadContact(node.id, config.failoverMs)",
    to: "peers.hadContact(node.id)",
  }),
  probeWithTls: foundIn("standstill", "the machine is asked with plain TCP", {
    file: "server/rpc/port_probe.ts",
    from: "isPlain: true",
    to: "isPlain: false",
  }),
  noProbation: foundIn("standstill", "who stood still for long has only a second afterwards", {
    file: DETECTOR,
    from: "isOnProbation ? config.failoverMs : PROCESS_PAUSE_MS",
    to: "PROCESS_PAUSE_MS",
  }),
};

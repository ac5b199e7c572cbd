/**
 * Decides which findings fail the ordinary day.
 *
 * @module
 */

/** A duplicate is stored twice. A redelivery is stored once, and consumed twice. */
export type Kind =
  | "loss"
  | "reorder"
  | "duplicate"
  | "redelivery"
  | "stall"
  | "failed send"
  | "client log"
  | "exit"
  | "wrong content"
  | "memory"
  | "node warning"
  | "node error"
  | "failed step";

/** One observation, with the state of the cluster at its time. */
export interface Finding {
  /** A client, a node or a step. */
  readonly source: string;
  readonly kind: Kind;
  readonly text: string;
  /** Whether nodes of the last release run in this phase. */
  readonly hasOldNodes: boolean;
  /** Whether a node has just stopped, or the text names a removed node. */
  readonly isNearStop: boolean;
}

/** The sections of the report. Only the last one fails the run. */
export const VERDICTS = [
  "Also on Kafka",
  "With nodes of the last release",
  "Node warnings",
  "Failures",
] as const;

/** The effects of the rollovers of 0.2.0. Remove them after the next release. */
const OLD_FAULTS: readonly Kind[] = ["reorder", "duplicate", "redelivery"];

/** What clients do when a broker stops. Add an entry only if `main.ts --kafka` has shown it. */
const ON_KAFKA: readonly [source: RegExp, kind: Kind, text: RegExp][] = [
  [
    /^java-/,
    "client log",
    /Connection to node .* could not be established|not the correct coordinator/,
  ],
  [/^java-/, "client log", /NOT_LEADER_OR_FOLLOWER|NotLeaderOrFollowerException/],
  [/^(confluent-kafka|kcat|franz-go|kafka-go|sarama)$/, "client log", /connection refused/i],
  [/^kcat$/, "client log", /Disconnected \(after \d+ms in state UP/],
  [
    /^aiokafka$/,
    "client log",
    /Connect call failed|Connection at \S+ closed|NodeNotReadyError|StaleMetadata/,
  ],
  [/^kafka-python$/, "client log", /ECONNREFUSED|socket disconnected/],
  [
    /^(aiokafka|kafka-python)$/,
    "client log",
    /NotCoordinator|NotLeader|Marking the coordinator dead|not started or not valid/,
  ],
  [
    /^kafka-go$/,
    "client log",
    /broken pipe|closed network connection|Not Coordinator|Not Leader|Leader Not Available/,
  ],
  [/^sarama$/, "client log", /broken pipe|\bEOF$|not the leader/],
  [
    /^kafkajs$/,
    "client log",
    /\] Connection error: connect ECONNREFUSED|not the correct coordinator|not the leader|is loading/,
  ],
  // This producer is not idempotent by default.
  [/^confluent-kafka$/, "duplicate", /./],
  // These consumers rejoin when the coordinator moves, and resume at the committed offset.
  [/^(kafkajs|kafka-go)$/, "redelivery", /./],
  // This consumer fails when its leader or its coordinator moves.
  [
    /^platformatic$/,
    "client log",
    /^consume: uncaught: ((fetch|joinGroup) failed \d times|Request timed out)/,
  ],
  [/^platformatic$/, "exit", /^consume/],
  [/^platformatic$/, "stall", / took /],
];

/** Streams warns about its own defaults when it starts. */
const STREAMS_ADVICE =
  /Explicit naming for internal|exception handler is not enabled|Using an OS temp directory/;

/** Returns the section of the report for a finding. */
export function verdictOf(finding: Finding): typeof VERDICTS[number] {
  if (finding.kind === "node warning") return "Node warnings";
  if (finding.source === "java-streams" && STREAMS_ADVICE.test(finding.text)) {
    return "Also on Kafka";
  }
  const isOnKafka = ON_KAFKA.some(([source, kind, text]) =>
    source.test(finding.source) && kind === finding.kind && text.test(finding.text)
  );
  if (finding.isNearStop && isOnKafka) return "Also on Kafka";
  if (finding.hasOldNodes && OLD_FAULTS.includes(finding.kind)) {
    return "With nodes of the last release";
  }
  return "Failures";
}

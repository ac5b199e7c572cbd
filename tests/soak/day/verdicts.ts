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
  /** Whether a node has just stopped, or the text names a removed node. */
  readonly isNearStop: boolean;
  /** Whether a node has stopped since the last periodic metadata refresh. */
  readonly isAfterStop: boolean;
  /** Whether the balancer has just moved leaders. */
  readonly isNearBalancing: boolean;
}

/** The sections of the report. Only the last one fails the run. */
export const VERDICTS = [
  "Also on Kafka",
  "Node warnings",
  "Failures",
] as const;

type Pattern = readonly [source: RegExp, kind: Kind, text: RegExp];

/** What happens when a leader moves. */
const LEADER_MOVES: readonly Pattern[] = [
  [
    /^(aiokafka|kafka-python|kafka-go|sarama)$/,
    "client log",
    /^consume: .*(Not ?Leader|not the leader)/,
  ],
  // The reader logs one error, and reconnects. On Kafka, the error is Not Leader For Partition.
  [/^kafka-go$/, "client log", /reading partition .*: unexpected EOF$/],
  // The old leader forwards a batch with acks=0, which may then arrive late. Kafka drops it.
  [/^kafka-go$/, "reorder", /is stored after/],
];

/** What clients do when a broker stops. Add an entry only if Kafka has shown it, as in `main.ts --kafka`. */
const ON_KAFKA: readonly Pattern[] = [
  [
    /^java-/,
    "client log",
    /Connection to node .* could not be established|not the correct coordinator/,
  ],
  [/^java-/, "client log", /NOT_LEADER_OR_FOLLOWER|NotLeaderOrFollowerException/],
  [/^java-/, "client log", /retrying .* OUT_OF_ORDER_SEQUENCE_NUMBER|coordinator is loading/],
  [/^java-consumer$/, "client log", /Auto-commit of offsets .* failed/],
  [/^(confluent-kafka|kcat|franz-go|kafka-go|sarama)$/, "client log", /connection refused/i],
  [/^kcat$/, "client log", /Disconnected \(after \d+ms in state UP/],
  // The port closes while a new process connects. To see it on Kafka, run `kcat -L` in a loop.
  [/^kcat$/, "client log", /^produce: .* SSL handshake failed: (Disconnected|.*unexpected eof)/],
  // The same in a later step of the login. To see these on Kafka, also delay the requests.
  [/^kcat$/, "client log", /^produce: .*(Disconnected|unexpected eof).* state (APIVERSION|AUTH)_/],
  [/^kcat$/, "client log", /^produce: .* SASL .* failed: Local: Broker transport failure/],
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
  [/^kafka-go$/, "client log", /commit error: EOF|operation was canceled|Group Load In Progress/],
  [/^sarama$/, "client log", /broken pipe|\bEOF$|not the leader|broker not connected|closeNotify/],
  [
    /^kafkajs$/,
    "client log",
    /\] Connection error: connect ECONNREFUSED|not the correct coordinator|not the leader|is loading/,
  ],
  // On a busy host, a TLS handshake exceeds this client's timeout of 1 s. It then uses the closed socket.
  // To see these on Kafka, overload the host. For `write after end`, delay the handshakes by a second.
  [/^kafkajs$/, "client log", /Connection timeout|write after end|before secure TLS connection/],
  // kcat exits when it has seen each broker go down. Its next instance waits for the session timeout.
  [/^kcat$/, "client log", /^consume: .* All broker connections are down/],
  [/^kcat$/, "exit", /^consume/],
  [/^kcat$/, "stall", / took /],
  // This producer uses acks=0 by default.
  [/^kafka-go$/, "loss", /is not in the log/],
  // These producers are not idempotent by default.
  [/^(confluent-kafka|kafkajs)$/, "duplicate", /./],
  [/^confluent-kafka$/, "reorder", /is stored after/],
  // See `day.mjs`. To see it on Kafka, put a message for each partition into each send.
  [/^kafkajs$/, "failed send", /no broker acknowledged/],
  // These consumers rejoin when the coordinator moves, and resume at the committed offset.
  [/^(kafkajs|kafka-go|kcat|platformatic)$/, "redelivery", /./],
  // This consumer fails when its leader or its coordinator moves.
  [
    /^platformatic$/,
    "client log",
    /^consume: uncaught: ((fetch|joinGroup) failed \d times|.*Request timed out)/,
  ],
  // It never looks for a new coordinator. To see this on Kafka, pause it while its coordinator stops.
  [/^platformatic$/, "client log", /^consume: uncaught: .*\(reading 'host'\)/],
  [/^platformatic$/, "exit", /^consume/],
  [/^platformatic$/, "stall", / took /],
];

const CLOSED_WHILE_IDLE: Pattern = [/^sarama$/, "client log", /broken pipe$|metadata: EOF$/];

/** What clients log about themselves, with any broker. */
const OWN_WARNINGS: readonly Pattern[] = [
  [
    /^java-streams$/,
    "client log",
    /Explicit naming for internal|exception handler is not enabled|Using an OS temp directory/,
  ],
  [/^sarama$/, "client log", /consuming was taking too long/],
  [/^kafka-python$/, "client log", /It is blocking the event loop/],
  // kcat exits while it logs in on a spare connection. To see it on Kafka, delay one bootstrap address.
  [/^kcat$/, "client log", /^produce: .* SaslAuthenticateRequest failed: .* handle destroyed/],
];

/** Returns the section of the report for a finding. */
export function verdictOf(finding: Finding): typeof VERDICTS[number] {
  // No node of the day is impaired.
  const isFalseVerdict = /is impaired|lost leadership/.test(finding.text);
  if (finding.kind === "node warning" && !isFalseVerdict) return "Node warnings";
  const matches = ([source, kind, text]: Pattern) =>
    source.test(finding.source) && kind === finding.kind && text.test(finding.text);
  if (OWN_WARNINGS.some(matches)) return "Also on Kafka";
  if (finding.isAfterStop && matches(CLOSED_WHILE_IDLE)) return "Also on Kafka";
  if (finding.isNearStop && ON_KAFKA.some(matches)) return "Also on Kafka";
  if ((finding.isNearStop || finding.isNearBalancing) && LEADER_MOVES.some(matches)) {
    return "Also on Kafka";
  }
  return "Failures";
}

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
const ON_KAFKA: readonly [source: RegExp, kind: Kind, text: RegExp][] = [];

/** Returns the section of the report for a finding. */
export function verdictOf(finding: Finding): typeof VERDICTS[number] {
  if (finding.kind === "node warning") return "Node warnings";
  const isOnKafka = ON_KAFKA.some(([source, kind, text]) =>
    source.test(finding.source) && kind === finding.kind && text.test(finding.text)
  );
  if (finding.isNearStop && isOnKafka) return "Also on Kafka";
  if (finding.hasOldNodes && OLD_FAULTS.includes(finding.kind)) {
    return "With nodes of the last release";
  }
  return "Failures";
}

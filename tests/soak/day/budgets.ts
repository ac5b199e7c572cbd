/**
 * What each client may suffer at one stop or leader move: **twice its worst outcome on Kafka**.
 *
 * The sample is small. So it includes {@link EARLIER}, a stop includes the outcomes of moves, and
 * an effect on messages counts as at least one round of the load. An effect that Kafka has never
 * shown for a client has no budget.
 *
 * @module
 */

import type { Row } from "./record.ts";
import type { Outcome, Window } from "./windows.ts";

const MARGIN = 2;
/**
 * The load sends two messages to each of a client's three topics, and one request can hold them
 * all.
 */
const ROUND_MESSAGES = 6;

/**
 * Rare effects from earlier runs on Kafka, which a recording can miss. 1 means that nobody counted
 * them.
 */
export const EARLIER: readonly Row[] = [
  // The worst of three runs, each with three stops and six moves.
  { client: "confluent-kafka", cause: "stop", measure: "reorder", values: [17 / 3] },
  { client: "confluent-kafka", cause: "move", measure: "reorder", values: [7 / 6] },
  { client: "platformatic", cause: "stop", measure: "redelivery", values: [79 / 3] },
  { client: "platformatic", cause: "move", measure: "redelivery", values: [35 / 6] },
  { client: "kafkajs", cause: "stop", measure: "redelivery", values: [31 / 3] },
  { client: "kafka-go", cause: "stop", measure: "redelivery", values: [62 / 3] },
  // Its coordinator moves again before it has rejoined.
  { client: "kafka-go", cause: "stop", measure: "delayMs", values: [19_000] },
  // These producers are not idempotent by default.
  { client: "confluent-kafka", cause: "stop", measure: "duplicate", values: [1] },
  { client: "kafkajs", cause: "stop", measure: "duplicate", values: [1] },
  // See `day.mjs`.
  { client: "kafkajs", cause: "stop", measure: "failed send", values: [1] },
  // kcat exits when it has seen each broker go down. The other two values follow from its defaults:
  // the next instance waits for the session timeout, and repeats the messages of one commit
  // interval.
  { client: "kcat", cause: "stop", measure: "exit", values: [1] },
  { client: "kcat", cause: "stop", measure: "delayMs", values: [45_000] },
  { client: "kcat", cause: "stop", measure: "redelivery", values: [50] },
];

/**
 * Returns the budget of one window. A load with a `share` of the recorded rate gets that share of
 * the messages.
 */
export function budgetOf(
  { cause, client }: Pick<Window, "cause" | "client">,
  { kafka, share }: { kafka: readonly Row[]; share: number },
): Outcome {
  const budget: Outcome = {};
  for (const { measure, values, ...row } of kafka) {
    if (row.client !== client || (cause === "move" && row.cause === "stop")) continue;
    // Kafka also loses messages with acks=1. Walrus may lose only those with acks=0.
    if (measure === "loss" && client !== "kafka-go") continue;
    const countsMessages = measure !== "exit" && measure !== "delayMs";
    const recorded = Math.max(...values);
    const worst = countsMessages ? Math.max(share * recorded, ROUND_MESSAGES) : recorded;
    budget[measure] = Math.max(budget[measure] ?? 0, Math.ceil(MARGIN * worst));
  }
  return budget;
}

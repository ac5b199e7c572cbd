/**
 * Records the requests of producers and their outcomes.
 *
 * @module
 */

/**
 * `ok`: acknowledged. `failed`: definitely not appended. `unknown`: the connection closed, or the
 * error leaves open whether the value was appended.
 */
export type Outcome = "ok" | "failed" | "unknown";

/** One attempt to append one value. Values are unique in a history. */
export interface Attempt {
  readonly topic: string;
  readonly value: string;
  /** Name of the connection. Its attempts are appended and acknowledged in order. */
  readonly writer: string;
  readonly startMs: number;
  /** Time of the response. `Infinity` if the outcome is unknown. */
  endMs: number;
  outcome: Outcome;
}

/** All attempts of a test, in send order. Producers add to it, and `checkTopic()` reads it. */
export class History {
  readonly attempts: Attempt[] = [];
  readonly #nowMs: () => number;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /**
   * Records an attempt. Call it before sending the value. The outcome is unknown until `settle()`.
   */
  begin(attempt: Pick<Attempt, "topic" | "value" | "writer">): Attempt {
    const begun: Attempt = {
      ...attempt,
      startMs: this.#nowMs(),
      endMs: Infinity,
      outcome: "unknown",
    };
    this.attempts.push(begun);
    return begun;
  }

  /** Records an outcome. A value with an unknown outcome may be appended at any later time. */
  settle(attempt: Attempt, outcome: Outcome): void {
    attempt.outcome = outcome;
    if (outcome !== "unknown") attempt.endMs = this.#nowMs();
  }

  ofTopic(topic: string): Attempt[] {
    return this.attempts.filter((attempt) => attempt.topic === topic);
  }

  count(outcome: Outcome): number {
    return this.attempts.filter((attempt) => attempt.outcome === outcome).length;
  }
}

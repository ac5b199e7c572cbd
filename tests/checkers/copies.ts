/**
 * Checks the output of exactly-once copiers, as a `read_committed` consumer reads it. A copier
 * writes each input message to two topics in one transaction. The value of a copy is
 * `SOURCE ATTEMPT INTENT`: the partition and offset of the original, the transaction that copied
 * it, and whether the copier intended to `commit` or to `abort`.
 *
 * @module
 */

/** Records and checks the copies that one consumer has read. */
export class Copies {
  /** Violations found so far. */
  readonly failures: string[] = [];
  /** The attempt that wrote each copy, by topic and source. */
  readonly #attempts: ReadonlyMap<string, Map<string, string>>;

  constructor(topics: readonly [string, string]) {
    this.#attempts = new Map(topics.map((topic) => [topic, new Map()]));
  }

  /** Number of originals that were read from both topics, provided that there are no violations. */
  get count(): number {
    return Math.min(...[...this.#attempts.values()].map(({ size }) => size));
  }

  add(topic: string, copy: string): void {
    const [place, attempt, intent] = copy.split(" ") as [string, string, string];
    if (intent !== "commit") {
      this.failures.push(`${topic} exposes the aborted ${copy}`);
      return;
    }
    for (const [name, attempts] of this.#attempts) {
      const known = attempts.get(place);
      if (known === undefined || (name !== topic && known === attempt)) continue;
      this.failures.push(`${topic} has ${copy}, but ${name} already has it from ${known}`);
    }
    this.#attempts.get(topic)!.set(place, attempt);
  }

  /**
   * Returns all violations. Call it at the end of the test.
   *
   * @param places The partition and offset of every original.
   * @param outcomes The transaction outcomes that the copiers received, by attempt.
   */
  check(
    places: readonly string[],
    outcomes: ReadonlyMap<string, "committed" | "aborted">,
  ): string[] {
    const failures = [...this.failures];
    for (const [topic, attempts] of this.#attempts) {
      for (const place of places) {
        if (!attempts.has(place)) failures.push(`${topic} is missing ${place}`);
      }
      if (attempts.size > places.length) failures.push(`${topic} has copies without an original`);
      const seen = new Set(attempts.values());
      for (const [attempt, outcome] of outcomes) {
        if (seen.has(attempt) === (outcome === "committed")) continue;
        failures.push(`${attempt} was ${outcome}, but the content of ${topic} contradicts that`);
      }
    }
    return failures;
  }
}

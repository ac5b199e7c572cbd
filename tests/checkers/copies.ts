/**
 * Checks what readers of committed messages see of copiers. A copier writes each message of its input to two topics in one
 * transaction. A copy says `PLACE ATTEMPT FATE`: where the original is, which transaction has copied it, and whether that
 * was meant to `commit` or to `abort`.
 *
 * @module
 */

/** What one reader has seen. */
export class Copies {
  /** What must not have happened. */
  readonly failures: string[] = [];
  /** The attempt that has made each copy, by topic and place. */
  readonly #attempts: ReadonlyMap<string, Map<string, string>>;

  constructor(topics: readonly [string, string]) {
    this.#attempts = new Map(topics.map((topic) => [topic, new Map()]));
  }

  /** Number of originals that were seen in both topics, if nothing is wrong. */
  get count(): number {
    return Math.min(...[...this.#attempts.values()].map(({ size }) => size));
  }

  add(topic: string, copy: string): void {
    const [place, attempt, fate] = copy.split(" ") as [string, string, string];
    if (fate !== "commit") return void this.failures.push(`${topic} shows the aborted ${copy}`);
    for (const [name, attempts] of this.#attempts) {
      const known = attempts.get(place);
      if (known === undefined || (name !== topic && known === attempt)) continue;
      this.failures.push(`${topic} shows ${copy}, and ${name} has shown it from ${known}`);
    }
    this.#attempts.get(topic)!.set(place, attempt);
  }

  /**
   * Returns all that is wrong at the end.
   *
   * @param places Of all originals.
   * @param outcomes What copiers were told, by attempt.
   */
  check(
    places: readonly string[],
    outcomes: ReadonlyMap<string, "committed" | "aborted">,
  ): string[] {
    const failures = [...this.failures];
    for (const [topic, attempts] of this.#attempts) {
      for (const place of places) {
        if (!attempts.has(place)) failures.push(`${topic} lacks ${place}`);
      }
      if (attempts.size > places.length) failures.push(`${topic} has copies without an original`);
      const seen = new Set(attempts.values());
      for (const [attempt, outcome] of outcomes) {
        if (seen.has(attempt) === (outcome === "committed")) continue;
        failures.push(`${attempt} was ${outcome}, but ${topic} says otherwise`);
      }
    }
    return failures;
  }
}

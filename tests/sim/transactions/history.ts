/**
 * Records the actions and reads of the transactional clients, and checks them against the final
 * content of the partitions. It performs no I/O.
 *
 * A *job* copies its inputs to two partitions, and commits its offset in the same transaction. Its
 * inputs are consecutive numbers from 0, or the offsets of the committed messages in a partition. A
 * message is `job attempt input`.
 *
 * @module
 */

/** The input and the outputs of a job. */
export interface Job {
  readonly name: string;
  /** The input partition. If `null`, the job generates consecutive numbers. */
  readonly source: string | null;
  readonly outputs: readonly string[];
}

/** One transaction. */
export interface Attempt {
  readonly number: number;
  /** `asked`: a commit was sent, and may have taken effect. `committed`: it was acknowledged. */
  state: "open" | "asked" | "committed";
}

/** A message at its offset. */
export type ObservedMessage = readonly [offset: number, value: string];

/** The messages that a `read_committed` consumer received for the offsets `[from, to)`. */
export interface Reading {
  readonly reader: string;
  readonly partition: string;
  readonly from: number;
  readonly to: number;
  readonly messages: readonly ObservedMessage[];
}

/** The state after all transactions have completed. */
export interface FinalState {
  /** The committed messages of the jobs' partitions. */
  readonly partitions: ReadonlyMap<string, readonly ObservedMessage[]>;
  /** The committed offset of each job. */
  readonly positions: ReadonlyMap<string, number>;
}

/** The value of a non-transactional message. */
export const PLAIN_VALUE = "plain";

/** The transaction history of one simulation. The jobs and consumers write to it. */
export class TransactionHistory {
  readonly #attempts: Attempt[] = [];
  readonly #readings: Reading[] = [];
  readonly #onFailure: (message: string) => void;
  /** The time of the last acknowledged commit, by job. */
  readonly committedMs: Map<string, number> = new Map();

  constructor(onFailure: (message: string) => void) {
    this.#onFailure = onFailure;
  }

  /** Number of acknowledged commits. */
  get commits(): number {
    return this.#attempts.filter(({ state }) => state === "committed").length;
  }

  begin(): Attempt {
    const attempt: Attempt = { number: this.#attempts.length, state: "open" };
    this.#attempts.push(attempt);
    return attempt;
  }

  /**
   * Records a read. A transaction must not be visible before its producer has requested the commit.
   */
  read(reading: Reading): void {
    this.#readings.push(reading);
    for (const [offset, value] of reading.messages) {
      if (this.#attemptOf(value)?.state !== "open") continue;
      this.#onFailure(
        `${reading.reader} got "${value}" at ${offset} of ${reading.partition}, which is undecided or aborted`,
      );
    }
  }

  /** Returns the violations. */
  check(jobs: readonly Job[], final: FinalState): string[] {
    const all = [...final.partitions.values()].flat();
    const kept = new Set(all.map(([, value]) => this.#attemptOf(value)));
    const lost = this.#attempts.filter((attempt) =>
      attempt.state === "committed" && !kept.has(attempt)
    );
    return [
      ...lost.map(({ number }) => `transaction ${number} was committed, and has no messages`),
      ...jobs.flatMap((job) => problemsOf(job, final)),
      ...this.#readings.flatMap((reading) => {
        const { from, messages, partition, reader, to } = reading;
        // For a partition with a short retention, only the transactions are known.
        const expected = final.partitions.get(partition)?.filter(([at]) => from <= at && at < to) ??
          messages.filter(([, value]) => value === PLAIN_VALUE || kept.has(this.#attemptOf(value)));
        if (`${messages}` === `${expected}`) return [];
        return [
          `${reader} got [${messages}] from ${from} to ${to} of ${partition}, not [${expected}]`,
        ];
      }),
    ];
  }

  #attemptOf(value: string): Attempt | undefined {
    return this.#attempts[Number(value.split(" ")[1])];
  }
}

/**
 * Checks that each input below the committed offset is in both outputs once, in order, and from one
 * transaction.
 */
function problemsOf(
  { name, outputs, source }: Job,
  { partitions, positions }: FinalState,
): string[] {
  const position = positions.get(name)!;
  const inputs = source === null
    ? Array.from({ length: position }, (_, input) => input)
    : partitions.get(source)!.map(([offset]) => offset).filter((offset) => offset < position);
  const written = outputs.map((output) =>
    partitions.get(output)!.map(([, value]) => value).filter((value) =>
      value.startsWith(`${name} `)
    )
  );
  const problems = written.flatMap((values, index) => {
    const found = values.map((value) => Number(value.split(" ")[2]));
    if (`${found}` === `${inputs}`) return [];
    const at = [...found, -1].findIndex((input, at) => input !== inputs[at]);
    const actual = values[at];
    const output = outputs[index];
    const inputValue = inputs[at];
    return [
      `${name} is at ${position}. Its message ${at} in ${output} is "${actual}", and its input ${at} is ${inputValue}`,
    ];
  });
  const isSame = written.every((values) => `${values}` === `${written[0]}`);
  return isSame
    ? problems
    : [...problems, `the outputs of ${name} are from different transactions`];
}

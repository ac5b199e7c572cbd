/**
 * What the clients of transactions have done and seen, and whether that fits what the partitions have in the end. Pure.
 *
 * A *job* copies its inputs to two partitions, and commits its position in the same transaction. Its inputs are the numbers
 * from 0 on, or the offsets of the committed messages in a partition. A message is `job attempt input`.
 *
 * @module
 */

/** What a job reads and writes. */
export interface Job {
  readonly name: string;
  /** The partition that it reads; `null`: it counts. */
  readonly source: string | null;
  readonly outputs: readonly string[];
}

/** One transaction. */
export interface Attempt {
  readonly number: number;
  /** `asked`: a commit was sent, and may have had its effect. `committed`: it was acknowledged. */
  state: "open" | "asked" | "committed";
}

/** A message at its offset. */
export type Seen = readonly [offset: number, value: string];

/** What a reader of committed messages was told about the offsets `[from, to)`. */
export interface Reading {
  readonly reader: string;
  readonly partition: string;
  readonly from: number;
  readonly to: number;
  readonly messages: readonly Seen[];
}

/** What is there when all transactions have ended. */
export interface FinalState {
  /** The committed messages of the jobs' partitions. */
  readonly partitions: ReadonlyMap<string, readonly Seen[]>;
  /** The committed position of each job. */
  readonly positions: ReadonlyMap<string, number>;
}

/** A message that is in no transaction. */
export const PLAIN_VALUE = "plain";

/** One per simulation. */
export class TransactionHistory {
  readonly #attempts: Attempt[] = [];
  readonly #readings: Reading[] = [];
  readonly #onFailure: (message: string) => void;
  /** By job: when its last commit was acknowledged. */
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

  /** Notes what was read. Nobody can have committed a transaction whose producer hasn't asked for that. */
  read(reading: Reading): void {
    this.#readings.push(reading);
    for (const [offset, value] of reading.messages) {
      if (this.#attemptOf(value)?.state !== "open") continue;
      this.#onFailure(
        `${reading.reader} got "${value}" at ${offset} of ${reading.partition}, which is undecided or aborted`,
      );
    }
  }

  /** Returns the problems. */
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
        // Of a partition that forgets its messages only the transactions are known.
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

/** Each input before the job's position must be in both outputs once, in order, from the same transaction. */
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
    return [
      `${name} is at ${position}. Its message ${at} in ${outputs[index]} is "${
        values[at]
      }", and its input ${at} is ${inputs[at]}`,
    ];
  });
  const isSame = written.every((values) => `${values}` === `${written[0]}`);
  return isSame
    ? problems
    : [...problems, `the outputs of ${name} are from different transactions`];
}

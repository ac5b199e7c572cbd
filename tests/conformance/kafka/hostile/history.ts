/**
 * Records what the drivers of one client report, and compares it with the log.
 *
 * A driver is a program in `../clients/` that takes `BOOTSTRAP ROLE`, and runs until it is killed.
 *
 * - The role `produce` runs four loops. Each creates a producer, sends
 *   {@link MESSAGES_PER_PRODUCER} messages 10 ms apart, waits for their results, closes the
 *   producer, and repeats. Message N has the value `PRODUCER:N`, and goes to the topic at index N
 *   modulo 3 of {@link TOPICS}. Two loops enable idempotence if the library has it, and two use the
 *   library's default.
 * - The role `consume OFFSET` reads all topics from that offset. It reads one byte from stdin
 *   before it reports a message, so that the harness sets its pace. After the end of stdin, it runs
 *   at full speed.
 *
 * | line on stdout | meaning |
 * | -------------- | ------- |
 * | `opened PRODUCER KIND` | the driver creates a producer, which is `idempotent` or `plain` |
 * | `acked VALUE TOPIC OFFSET` | a message is acknowledged; the offset is negative if the library reports none |
 * | `failed VALUE TEXT` | the outcome of a message is unknown |
 * | `closed PRODUCER` | the driver has reported all messages of this producer |
 * | `consumed TOPIC OFFSET VALUE` | the consumer has delivered a message |
 * | `error TEXT` | the library has reported an error to the application |
 *
 * @module
 */

/**
 * Each topic has one partition, because only then can `PUT` rotate its leader. The drivers have the
 * same constant.
 */
export const TOPICS = ["orders-0", "orders-1", "orders-2"];
/** Number of messages that each producer sends. The drivers have the same constant. */
export const MESSAGES_PER_PRODUCER = 24;
/**
 * Matches errors that no leader kill may cause, because the log never loses a committed message.
 */
const TRUNCATION = /truncat|out.?of.?range|offset.?reset|data.?loss|lost records/i;

/** The values of each partition, in the order of {@link TOPICS} and by offset. */
export type Log = readonly (readonly string[])[];

interface Placed {
  /** The index in {@link TOPICS}. */
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

/** The reports of one driver process. Subclasses parse the lines of their role. */
export abstract class History {
  /** Errors that the library has reported to the application. */
  readonly errors: string[] = [];
  /** Violations that are evident without the log. */
  protected readonly violations: string[] = [];

  /** Records one line of the driver's output. */
  onLine(line: string): void {
    const [kind, ...words] = line.split(" ");
    if (kind === "error" || kind === "failed") {
      this.errors.push(line);
      if (TRUNCATION.test(line)) this.violations.push(line);
    }
    if (kind !== "error" && !this.record(kind!, words)) {
      this.violations.push(`invalid line: ${line}`);
    }
  }

  /** Returns the violations that are evident without the log. */
  problems(): readonly string[] {
    return this.violations;
  }

  /** Returns false if the role has no line of this kind. */
  protected abstract record(kind: string, words: readonly string[]): boolean;
}

/** The reports of a `produce` driver. */
export class ProducerHistory extends History {
  readonly acknowledged: Placed[] = [];
  /** The producers that are not closed yet. */
  readonly open: Set<string> = new Set();
  closedCount = 0;
  /** The values that were acknowledged or have failed. */
  readonly #reported: Set<string> = new Set();
  /** The producers that are not idempotent. */
  readonly #plain: Set<string> = new Set();

  protected record(kind: string, [name, ...details]: readonly string[]): boolean {
    if (kind === "opened") this.#open(name!, { isPlain: details[0] === "plain" });
    else if (kind === "closed") this.#close(name!);
    else if (kind === "acked" || kind === "failed") this.#reported.add(name!);
    else return false;
    if (kind === "acked") {
      const [topic, offset] = details;
      this.acknowledged.push({
        partition: TOPICS.indexOf(topic!),
        offset: Number(offset),
        value: name!,
      });
    }
    return true;
  }

  #open(producer: string, { isPlain }: { isPlain: boolean }): void {
    this.open.add(producer);
    if (isPlain) this.#plain.add(producer);
  }

  #close(producer: string): void {
    this.open.delete(producer);
    this.closedCount++;
    for (let n = 0; n < MESSAGES_PER_PRODUCER; n++) {
      if (!this.#reported.has(`${producer}:${n}`)) {
        this.violations.push(`${producer}:${n} has no result`);
      }
    }
  }

  /** Returns the acknowledged messages that are not in the log, or not at their reported offset. */
  compare(log: Log): string[] {
    return this.acknowledged.flatMap(({ offset, partition, value }) => {
      const values = log[partition]!;
      const found = values.indexOf(value);
      if (found < 0) return [`${value} was acknowledged, but is not in partition ${partition}`];
      if (offset < 0 || values[offset] === value) return [];
      return [`${value} was acknowledged at ${partition}/${offset}, but is at offset ${found}`];
    });
  }

  /**
   * Returns the duplicates, reorderings and gaps in the log. Only a message that has failed may be
   * missing before a later one of its producer. A kill causes retries, so only idempotent producers
   * are checked after one.
   */
  checkSequences(log: Log, { isAfterKill = false } = {}): string[] {
    const acknowledged = new Set(this.acknowledged.map(({ value }) => value));
    const hasFailed = (value: string) => this.#reported.has(value) && !acknowledged.has(value);
    const problems: string[] = [];
    for (const [partition, values] of log.entries()) {
      const next = new Map<string, number>();
      for (const [offset, value] of values.entries()) {
        const [producer, number] = value.split(":") as [string, string?];
        if (number === undefined) continue; // The harness wrote this message.
        if (isAfterKill && this.#plain.has(producer)) continue;
        let expected = next.get(producer) ?? partition;
        while (expected < Number(number) && hasFailed(`${producer}:${expected}`)) {
          expected += TOPICS.length;
        }
        if (expected !== Number(number)) {
          problems.push(`${partition}/${offset} is ${value}, expected ${producer}:${expected}`);
        }
        next.set(producer, Math.max(expected, Number(number) + TOPICS.length));
      }
    }
    return problems;
  }
}

/** The reports of a `consume` driver. */
export class ConsumerHistory extends History {
  readonly consumed: Placed[] = [];
  /** The next expected offset of each partition. */
  readonly positions: number[];
  /** Whether the consumer may deliver an offset again. It must never skip one. */
  mayRepeat = false;

  constructor(startOffset: number) {
    super();
    this.positions = TOPICS.map(() => startOffset);
  }

  protected record(kind: string, words: readonly string[]): boolean {
    if (kind !== "consumed") return false;
    const partition = TOPICS.indexOf(words[0]!);
    const offset = Number(words[1]);
    const expected = this.positions[partition]!;
    const isAllowedRepeat = this.mayRepeat && offset < expected;
    if (offset !== expected && !isAllowedRepeat) {
      this.violations.push(`received ${partition}/${offset}, expected offset ${expected}`);
    }
    if (!isAllowedRepeat) this.positions[partition] = offset + 1;
    this.consumed.push({ partition, offset, value: words[2]! });
    return true;
  }

  /** Returns the consumed messages that differ from the log. */
  compare(log: Log): string[] {
    return this.consumed.flatMap(({ offset, partition, value }) => {
      const stored = log[partition]?.[offset];
      return stored === value ? [] : [`received ${value} at ${partition}/${offset}, not ${stored}`];
    });
  }
}

/**
 * Checks the messages that the members of one consumer group processed, as their client libraries
 * report them.
 *
 * - No message is skipped.
 * - A message that was committed before the partition was assigned is not redelivered.
 * - A message is redelivered only if its previous consumer crashed, or lost the partition before it
 *   could commit.
 *
 * Reports from different members may arrive out of order. {@link GroupHistory} checks more, but
 * needs the generation of each commit, which client libraries don't expose.
 *
 * @module
 */

/** The group's progress in one partition. */
interface Progress {
  /** Offsets of the processed messages. */
  readonly handled: Set<number>;
  /** The highest processed offset plus one. */
  next: number;
  committed: number;
  /** The member that processed the highest offset. */
  member: string;
  /** Whether that member is unable to commit it. */
  isExcused: boolean;
}

/** One member's progress in a partition since its assignment. */
interface Reading {
  /** The committed offset at the time of the assignment. */
  readonly committed: number;
  /** The next expected offset. `null` before the first message. */
  next: number | null;
}

/** Records the assignments, deliveries and commits of one group, and collects violations. */
export class GroupWork {
  /** Number of distinct messages that were processed. */
  count = 0;
  /** Number of redeliveries. */
  repeated = 0;
  readonly #failures: string[] = [];
  readonly #progress: Map<number, Progress> = new Map();
  readonly #readings: Map<string, Reading> = new Map();
  /**
   * Redeliveries, by the member that should have committed them. It may report a failed commit
   * later.
   */
  readonly #unexplained: Map<string, string> = new Map();

  /** All violations so far. A later report may still resolve some of them. */
  get failures(): readonly string[] {
    const gaps = [...this.#progress].flatMap(([partition, { handled, next }]) => {
      if (handled.size === next) return [];
      const first = [...handled].sort((a, b) => a - b).findIndex((offset, i) => offset !== i);
      return [`no member processed offset ${first} of partition ${partition}`];
    });
    return [...this.#failures, ...this.#unexplained.values(), ...gaps];
  }

  /** Records that a partition was assigned to a member. */
  assigned(member: string, partition: number): void {
    const { committed } = this.#of(partition);
    this.#readings.set(`${member} ${partition}`, { committed, next: null });
  }

  /** Records that a member processed a message. */
  handled(member: string, partition: number, offset: number): void {
    const progress = this.#of(partition);
    const reading = this.#readings.get(`${member} ${partition}`);
    const what = `${member} processed offset ${offset} of partition ${partition}`;
    if (reading === undefined) {
      this.#failures.push(`${what}, which is not assigned to it`);
      return;
    }
    if (reading.next === null) this.#begin({ what, offset, reading, progress });
    else if (offset !== reading.next) this.#failures.push(`${what} after ${reading.next - 1}`);
    reading.next = offset + 1;
    if (progress.handled.has(offset)) this.repeated++;
    else this.count++;
    progress.handled.add(offset);
    if (offset >= progress.next) {
      Object.assign(progress, { next: offset + 1, member, isExcused: false });
    }
  }

  /** Checks the first message that a member reads from a newly assigned partition. */
  #begin({ what, offset, reading, progress }: {
    what: string;
    offset: number;
    reading: Reading;
    progress: Progress;
  }): void {
    if (offset < reading.committed) {
      this.#failures.push(`${what} again, after ${reading.committed} was committed`);
    } else if (progress.handled.has(offset) && !progress.isExcused) {
      this.#unexplained.set(progress.member, `${what} again, and ${progress.member} is alive`);
    }
  }

  /** Records an acknowledged commit. */
  committed(partition: number, offset: number): void {
    const progress = this.#of(partition);
    progress.committed = Math.max(progress.committed, offset);
  }

  /**
   * Records that a member can't commit its progress, because it crashed or was removed from the
   * group.
   */
  excuse(member: string): void {
    this.#unexplained.delete(member);
    for (const progress of this.#progress.values()) {
      if (progress.member === member) progress.isExcused = true;
    }
  }

  #of(partition: number): Progress {
    const progress = this.#progress.get(partition) ??
      { handled: new Set(), next: 0, committed: 0, member: "", isExcused: false };
    this.#progress.set(partition, progress);
    return progress;
  }
}

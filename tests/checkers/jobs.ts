/**
 * What the workers of a queue were told, and whether a queue may tell that. All times but dates are from one steady clock.
 *
 * @module
 */

/** A worker has a job. It is certain of that from `gotMs` to `untilMs`. */
export interface Hold {
  readonly job: string;
  readonly partition: number;
  readonly receipt: string;
  readonly askedMs: number;
  readonly gotMs: number;
  /** The date at `gotMs`. */
  readonly dateMs: number;
  untilMs: number;
}

/** What a worker has said about a job, and the result. */
export interface Said {
  readonly action: string;
  /** `done`, `leaseLost`, or any other: the outcome is unknown. */
  readonly code: string;
  /** The lease was certainly over. */
  readonly isLate: boolean;
  readonly askedMs: number;
  readonly respondedMs: number;
  readonly leaseMs: number;
}

/** The leader of a partition has died between these times. */
interface Death {
  readonly partition: number;
  readonly fromMs: number;
  readonly toMs: number;
}

interface JobRecord {
  readonly holds: Hold[];
  /** Its `deliver-after`. */
  dateMs: number;
  isStored: boolean;
  /** When the queue confirmed that. */
  acceptedMs: number;
  rejectedMs: number;
  mayBeAccepted: boolean;
}

/** See the top of this file. */
export class JobHistory {
  readonly #jobs: Map<string, JobRecord> = new Map();
  readonly #deaths: Death[] = [];
  readonly #counts: Map<string, number> = new Map();
  readonly #failures: string[] = [];
  #sentBackMs = Infinity;

  #of(job: string): JobRecord {
    const record = this.#jobs.get(job) ?? {
      holds: [],
      dateMs: 0,
      isStored: false,
      acceptedMs: Infinity,
      rejectedMs: Infinity,
      mayBeAccepted: false,
    };
    this.#jobs.set(job, record);
    return record;
  }

  /** Adds to a number of the {@link summary}. */
  count(what: string, more = 1): void {
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + more);
  }

  get summary(): string {
    return [...this.#counts].sort().map(([what, count]) => `${what}: ${count}`).join(", ");
  }

  sent(job: string, known: { dateMs: number; isStored: boolean }): void {
    Object.assign(this.#of(job), known);
  }

  taken(hold: Hold): Hold {
    this.#of(hold.job).holds.push(hold);
    return hold;
  }

  said(hold: Hold, { action, respondedMs, askedMs, code, isLate, leaseMs }: Said): void {
    const record = this.#of(hold.job);
    if (action !== "extend") hold.untilMs = Math.min(hold.untilMs, askedMs);
    else if (code === "done") hold.untilMs = askedMs + leaseMs;
    if (isLate && code === "done") this.count("late answers that counted");
    if (code === "leaseLost") return this.count("answers that were refused");
    if (action === "reject" && code === "done") record.rejectedMs = respondedMs;
    if (action !== "accept") return;
    if (code !== "done") record.mayBeAccepted = true;
    // A second `done` is no fault: the next leader only knows that the job is finished, and not by whom.
    else record.acceptedMs = Math.min(record.acceptedMs, respondedMs);
  }

  leaderDied(death: Death): void {
    this.#deaths.push(death);
  }

  /** From now on rejected jobs may come again. */
  sendsBack(nowMs: number): void {
    this.#sentBackMs = nowMs;
  }

  /** Returns the jobs that are lost. `letters`: the jobs with a dead letter; `null`: these were sent back. */
  unfinished(letters: ReadonlySet<string> | null): string[] {
    return [...this.#jobs].filter(([job, record]) => {
      if (letters?.has(job) || record.acceptedMs < Infinity) return false;
      if (letters !== null && record.rejectedMs < Infinity) return true;
      return !record.mayBeAccepted && (record.isStored || record.holds.length > 0);
    }).map(([job, record]) => `${job}: ${JSON.stringify(record)}`);
  }

  /** Call it once, at the end. Returns what no queue may do. */
  check(): string[] {
    for (const record of this.#jobs.values()) {
      const { acceptedMs, dateMs, holds, rejectedMs } = record;
      if (holds.length === 0) continue;
      this.count("jobs");
      if (holds.length > 1) this.count("jobs that came again");
      if (acceptedMs === Infinity) this.count("jobs whose accept got no answer");
      for (const [index, hold] of holds.entries()) {
        const fail = (what: string) => this.#failures.push(`${what}: ${JSON.stringify(record)}`);
        if (hold.dateMs < dateMs) fail("it came early");
        if (hold.askedMs > acceptedMs) fail("it came after it was accepted");
        if (hold.askedMs > rejectedMs && hold.gotMs < this.#sentBackMs) {
          fail("it came after it was rejected");
        }
        for (const earlier of holds.slice(0, index)) {
          if (hold.gotMs >= Math.min(earlier.untilMs, hold.untilMs)) continue;
          if (!this.#hasDiedBetween(earlier, hold)) fail("two workers had it");
          else this.count("jobs that two workers had after a leader had died");
        }
      }
    }
    return this.#failures;
  }

  #hasDiedBetween(earlier: Hold, later: Hold): boolean {
    const askedMs = Math.min(earlier.askedMs, later.askedMs);
    return this.#deaths.some(({ fromMs, partition, toMs }) =>
      partition === later.partition && toMs >= askedMs && fromMs <= later.gotMs
    );
  }
}

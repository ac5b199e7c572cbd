/**
 * Checks the responses to a queue's workers against the queue's guarantees. All times except
 * `dateMs` come from one monotonic clock.
 *
 * @module
 */

/**
 * One delivery of a job to a worker. The worker's lease is definitely valid from `receivedMs` to
 * `untilMs`.
 */
export interface Delivery {
  readonly job: string;
  readonly partition: number;
  readonly receipt: string;
  readonly requestedMs: number;
  readonly receivedMs: number;
  /** Wall-clock time at `receivedMs`. */
  readonly dateMs: number;
  untilMs: number;
}

/** A worker's acknowledgement or lease renewal, and its result. */
export interface Acknowledgement {
  readonly action: string;
  /** `done` or `leaseLost`. With any other code the outcome is unknown. */
  readonly code: string;
  /** Whether the lease had definitely expired. */
  readonly isLate: boolean;
  readonly requestedMs: number;
  readonly respondedMs: number;
  readonly leaseMs: number;
}

/** The interval in which the leader of a partition failed. */
interface LeaderFailure {
  readonly partition: number;
  readonly fromMs: number;
  readonly toMs: number;
}

interface JobRecord {
  readonly holds: Delivery[];
  /** The job's `walrus-deliver-after` time. */
  dateMs: number;
  isStored: boolean;
  /** Time at which the queue confirmed the accept. */
  acceptedMs: number;
  rejectedMs: number;
  mayBeAccepted: boolean;
}

/**
 * Records the deliveries and acknowledgements of all jobs in a queue. Workers add to it, and the
 * test checks it.
 */
export class JobHistory {
  readonly #jobs: Map<string, JobRecord> = new Map();
  readonly #deaths: LeaderFailure[] = [];
  readonly #counts: Map<string, number> = new Map();
  readonly #failures: string[] = [];
  #redriveMs = Infinity;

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

  /** Increments a counter of the {@link summary}. */
  count(what: string, more = 1): void {
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + more);
  }

  get summary(): string {
    return [...this.#counts].sort().map(([what, count]) => `${what}: ${count}`).join(", ");
  }

  sent(job: string, known: { dateMs: number; isStored: boolean }): void {
    Object.assign(this.#of(job), known);
  }

  acquired(hold: Delivery): Delivery {
    this.#of(hold.job).holds.push(hold);
    return hold;
  }

  recordAcknowledgement(
    hold: Delivery,
    { action, respondedMs, requestedMs, code, isLate, leaseMs }: Acknowledgement,
  ): void {
    const record = this.#of(hold.job);
    if (action !== "renew") hold.untilMs = Math.min(hold.untilMs, requestedMs);
    else if (code === "done") hold.untilMs = requestedMs + leaseMs;
    if (isLate && code === "done") this.count("late acknowledgements that succeeded");
    if (code === "leaseLost") return this.count("acknowledgements that were rejected");
    if (action === "reject" && code === "done") record.rejectedMs = respondedMs;
    if (action !== "accept") return;
    if (code !== "done") record.mayBeAccepted = true;
    // A second `done` is allowed: a new leader has the job's acknowledged state, but not the worker
    // that caused it.
    else record.acceptedMs = Math.min(record.acceptedMs, respondedMs);
  }

  recordLeaderFailure(death: LeaderFailure): void {
    this.#deaths.push(death);
  }

  /** Records a redrive. From now on, rejected jobs may be redelivered. */
  recordRedrive(nowMs: number): void {
    this.#redriveMs = nowMs;
  }

  /**
   * Returns the lost jobs. `letters` lists the dead-lettered jobs, and is `null` after a redrive.
   */
  unfinished(letters: ReadonlySet<string> | null): string[] {
    return [...this.#jobs].filter(([job, record]) => {
      if (letters?.has(job) || record.acceptedMs < Infinity) return false;
      if (letters !== null && record.rejectedMs < Infinity) return true;
      return !record.mayBeAccepted && (record.isStored || record.holds.length > 0);
    }).map(([job, record]) => `${job}: ${JSON.stringify(record)}`);
  }

  /** Returns all violations. Call it once, at the end of the test. */
  check(): string[] {
    for (const record of this.#jobs.values()) {
      const { acceptedMs, dateMs, holds, rejectedMs } = record;
      if (holds.length === 0) continue;
      this.count("jobs");
      if (holds.length > 1) this.count("redelivered jobs");
      if (acceptedMs === Infinity) this.count("jobs without a confirmed accept");
      for (const [index, hold] of holds.entries()) {
        const fail = (what: string) => this.#failures.push(`${what}: ${JSON.stringify(record)}`);
        if (hold.dateMs < dateMs) fail("delivered before it was due");
        if (hold.requestedMs > acceptedMs) fail("delivered after it was accepted");
        if (hold.requestedMs > rejectedMs && hold.receivedMs < this.#redriveMs) {
          fail("delivered after it was rejected");
        }
        for (const earlier of holds.slice(0, index)) {
          if (hold.receivedMs >= Math.min(earlier.untilMs, hold.untilMs)) continue;
          if (!this.#hasDiedBetween(earlier, hold)) fail("leased to two workers");
          else this.count("jobs leased to two workers after a leader failure");
        }
      }
    }
    return this.#failures;
  }

  #hasDiedBetween(earlier: Delivery, later: Delivery): boolean {
    const requestedMs = Math.min(earlier.requestedMs, later.requestedMs);
    return this.#deaths.some(({ fromMs, partition, toMs }) =>
      partition === later.partition && toMs >= requestedMs && fromMs <= later.receivedMs
    );
  }
}

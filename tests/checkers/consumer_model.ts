/**
 * The client side of the consumer protocol (KIP-848), as Java's consumer and librdkafka implement
 * it. It is a pure state machine: the caller sends the heartbeats, and decides how long each step
 * of the application takes.
 *
 * A real client is slow and forgetful, and a coordinator must be correct for such a client:
 *
 * - It applies one assignment at a time, and each takes several steps of the application.
 * - Its heartbeats continue meanwhile. It queues the newest assignment that it receives.
 * - A heartbeat lists its partitions only after it has completed an assignment, and after an error.
 *   The list is that of the last completed assignment, although the application may have moved on.
 *
 * @module
 */

/** The client that a {@link ConsumerModel} imitates. */
export type ModelClient = "java" | "librdkafka";

/** The fields of a heartbeat that depend on the member's state. */
export interface ModelHeartbeat<Partition> {
  readonly epoch: number;
  /** Whether the heartbeat has all fields. Otherwise it omits those that haven't changed. */
  readonly isFull: boolean;
  readonly owned: readonly Partition[] | null;
}

/** The state of one member, from its join until it leaves or is fenced. */
export class ConsumerModel<Partition> {
  epoch = 0;
  /** The partitions that the application consumes. */
  using: ReadonlySet<Partition> = new Set();
  /** The newest assignment that the member has received. */
  newest: ReadonlySet<Partition> = new Set();
  /**
   * The partitions that Kafka's protocol allows to have a second owner:
   *
   * 1. The member owns A, and is slow to apply an assignment that revokes nothing.
   * 2. It receives A and B, and queues that assignment or begins to apply it.
   * 3. The coordinator wants B back.
   * 4. The member confirms the assignment of step 1, or repeats that confirmation after an error.
   *    The coordinator takes the missing B for a revocation, and gives it away.
   * 5. The member goes on to consume B, until it has applied its next assignment.
   *
   * A partition is in this set from such a heartbeat until a response shows that the member still
   * has it. A partition that the coordinator has returned during its revocation never is.
   */
  readonly disclaimed: Set<Partition> = new Set();
  readonly #client: ModelClient;
  #queued: ReadonlySet<Partition> | null = null;
  #applying: ReadonlySet<Partition> | null = null;
  #completed: ReadonlySet<Partition> = new Set();
  /** The state of the heartbeat that confirms `#completed`. */
  #confirmation: "due" | "sent" | "done" = "done";
  #isFull = true;
  /** The completed partitions that the member was told to revoke, until a heartbeat omits them. */
  #revoking: ReadonlySet<Partition> = new Set();

  constructor(client: ModelClient) {
    this.#client = client;
  }

  /** Whether the member sends its next heartbeat at once, instead of after the interval. */
  get mustConfirm(): boolean {
    return this.#confirmation === "due";
  }

  /** Whether the member has confirmed the newest assignment. */
  get isReconciled(): boolean {
    return this.#queued === null && this.#applying === null && this.#confirmation === "done";
  }

  /**
   * Returns the next heartbeat. Call {@link onResponse} or {@link onError} before the one after.
   */
  heartbeat(): ModelHeartbeat<Partition> {
    const { epoch } = this;
    const isFull = this.#isFull;
    if (!isFull && !this.mustConfirm) return { epoch, isFull, owned: null };
    if (this.mustConfirm) this.#confirmation = "sent";
    const incomplete = new Set([...this.#applying ?? [], ...this.#queued ?? []]);
    for (const partition of incomplete.difference(this.#completed).difference(this.#revoking)) {
      this.disclaimed.add(partition);
    }
    this.#revoking = this.#revoking.intersection(this.#completed);
    return { epoch, isFull, owned: [...this.#completed] };
  }

  /** Handles a successful response. `partitions` is `null` if it has no assignment. */
  onResponse(epoch: number, partitions: readonly Partition[] | null): void {
    this.epoch = epoch;
    this.#isFull = false;
    if (this.#confirmation === "sent") this.#confirmation = "done";
    if (partitions !== null) this.#receive(new Set(partitions));
    for (const partition of this.newest) this.disclaimed.delete(partition);
    // librdkafka begins in its own thread. Java's consumer waits for the next poll.
    if (this.#client === "librdkafka") this.#maybeBegin();
  }

  /** Handles a retriable error, or the loss of the request or its response. */
  onError(): void {
    this.#isFull = true;
  }

  /**
   * Runs one step of the application, if one is due. An assignment takes three: it leaves the
   * queue, the application switches to it, and the application's callback returns.
   */
  step(): void {
    if (this.#applying === null) return this.#maybeBegin();
    if (this.using !== this.#applying) {
      this.using = this.#applying;
      return;
    }
    this.#completed = this.#applying;
    this.#applying = null;
    this.#confirmation = "due";
  }

  #receive(assignment: ReadonlySet<Partition>): void {
    if (areSame(assignment, this.newest)) return;
    this.newest = assignment;
    this.#revoking = this.#revoking.union(this.#completed.difference(assignment));
    // If the assignment changes and changes back, only Java's consumer confirms it once more.
    const isKnown = areSame(assignment, this.#applying ?? this.#completed);
    this.#queued = isKnown && this.#client === "librdkafka" ? null : assignment;
  }

  #maybeBegin(): void {
    const awaitsResponse = this.#client === "librdkafka" && this.#confirmation === "sent";
    if (this.#applying !== null || this.mustConfirm || awaitsResponse) return;
    this.#applying = this.#queued;
    this.#queued = null;
  }
}

function areSame<T>(a: ReadonlySet<T>, b: ReadonlySet<T>): boolean {
  return a.size === b.size && a.isSubsetOf(b);
}

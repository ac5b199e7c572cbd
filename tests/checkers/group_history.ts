/**
 * Records the responses to the members of one consumer group, and checks them for consistency. It
 * uses only the times at which clients sent requests and received responses, so the order in which
 * a node handles concurrent requests doesn't matter.
 *
 * - A commit from an old generation is never accepted after the partition was assigned in a newer
 *   generation.
 * - A partition has one owner in each generation.
 * - At each moment, at most one member consumes a partition. A member no longer counts once the
 *   coordinator may have removed it for a timeout.
 * - An offset fetch returns the last commit, or one whose outcome was unknown at the time. Commits
 *   are therefore never lost or rolled back.
 * - A member that resumes from the committed offset skips no message.
 *
 * With the KIP-848 protocol, members keep their partitions across epochs. The generation of a
 * commit is then the epoch in which the partition was assigned to the member.
 *
 * @module
 */

/** `refused`: the commit definitely had no effect. */
export type CommitOutcome = "ok" | "refused" | "unknown";

/** An offset commit for one partition. */
export interface GroupCommit {
  /** Unique id, which is sent as the commit's metadata. */
  readonly id: string;
  readonly partition: number;
  readonly offset: number;
  readonly generation: number;
  readonly startMs: number;
  /** Time of the response or of the timeout. `Infinity` while the commit is in flight. */
  endMs: number;
  /** The node that received the commit. */
  readonly coordinator: string;
  outcome: CommitOutcome;
  /** The newest generation in which the partition had been assigned when the commit was sent. */
  readonly newestGeneration: number;
}

/** The result of an offset fetch. */
export interface FoundCommit {
  /** −1 if no offset is committed. */
  readonly offset: number;
  /** Empty if no offset is committed. */
  readonly id: string;
}

/** The partitions that a member's application consumes. */
export interface Ownership {
  readonly partitions: readonly number[];
  /** The earliest time at which the coordinator may remove the member for a timeout. */
  readonly untilMs: number;
}

/**
 * Records the assignments, commits and offset fetches of one group, and reports violations to
 * `onFailure`.
 */
export class GroupHistory {
  readonly #onFailure: (message: string) => void;
  readonly #commits: Map<string, GroupCommit> = new Map();
  /** The owner of each partition, by partition and generation. */
  readonly #owners: Map<string, string> = new Map();
  /** The current ownership of each member, in its own view. */
  readonly #ownerships: Map<string, Ownership> = new Map();
  /** By partition: the offset below which all messages were processed. */
  readonly #handled: Map<number, number> = new Map();
  /** By partition: the newest generation in which it was assigned. */
  readonly #newest: Map<number, number> = new Map();
  /** By partition: the send time of the newest acknowledged commit. */
  readonly #lastAcknowledgedMs: Map<number, number> = new Map();

  constructor(onFailure: (message: string) => void) {
    this.#onFailure = onFailure;
  }

  /** Number of acknowledged commits. */
  get acknowledged(): number {
    return this.#acknowledged.length;
  }

  get #acknowledged(): GroupCommit[] {
    return [...this.#commits.values()].filter(({ outcome }) => outcome === "ok");
  }

  /** Whether every partition has an acknowledged commit that was sent at or after `sinceMs`. */
  hasProgressed(partitions: number, sinceMs: number): boolean {
    return this.#lastAcknowledgedMs.values().filter((ms) => ms >= sinceMs).toArray().length ===
      partitions;
  }

  /** Records a member's assignment. */
  assigned(generation: number, member: string, partitions: Iterable<number>): void {
    for (const partition of partitions) {
      this.#newest.set(partition, Math.max(this.#newest.get(partition) ?? -1, generation));
      const key = `${partition} in generation ${generation}`;
      const owner = this.#owners.get(key) ?? member;
      if (owner !== member) this.#onFailure(`${owner} and ${member} both own partition ${key}`);
      this.#owners.set(key, member);
    }
  }

  /** Records which partitions a member consumes from now on. */
  owns(member: string, ownership: Ownership, nowMs: number): void {
    this.#ownerships.delete(member);
    if (ownership.untilMs <= nowMs) return;
    for (const [other, { partitions, untilMs }] of this.#ownerships) {
      const shared = partitions.find((partition) => ownership.partitions.includes(partition));
      if (shared === undefined || untilMs <= nowMs) continue;
      this.#onFailure(`${other} and ${member} consume partition ${shared} at the same time`);
    }
    this.#ownerships.set(member, ownership);
  }

  /** Records that a member processed the offsets from `from` up to, but excluding, `to`. */
  handled(partition: number, { from, to }: { from: number; to: number }): void {
    const before = this.#handled.get(partition) ?? 0;
    if (from > before) {
      this.#onFailure(`offsets ${before} to ${from - 1} of partition ${partition} were skipped`);
    }
    this.#handled.set(partition, Math.max(before, to));
  }

  /** Records that a commit is being sent. */
  begin(
    commit: Pick<GroupCommit, "coordinator" | "generation" | "offset" | "partition">,
    startMs: number,
  ): GroupCommit {
    const begun: GroupCommit = {
      ...commit,
      id: `commit ${this.#commits.size + 1}`,
      startMs,
      endMs: Infinity,
      outcome: "unknown",
      newestGeneration: this.#newest.get(commit.partition) ?? -1,
    };
    this.#commits.set(begun.id, begun);
    return begun;
  }

  /** Records the outcome of a commit. */
  end(commit: GroupCommit, outcome: CommitOutcome, nowMs: number): void {
    commit.outcome = outcome;
    commit.endMs = nowMs;
    if (outcome !== "ok") return;
    const lastMs = this.#lastAcknowledgedMs.get(commit.partition) ?? -Infinity;
    this.#lastAcknowledgedMs.set(commit.partition, Math.max(lastMs, commit.startMs));
    if (commit.newestGeneration <= commit.generation) return;
    this.#onFailure(`${textOf(commit)} was accepted after generation ${commit.newestGeneration}`);
  }

  /** Checks the result of an offset fetch that was sent at `startMs`. */
  read(partition: number, { id, offset }: FoundCommit, startMs: number): void {
    const found = id === "" ? null : this.#commits.get(id);
    if (found === undefined || (found !== null && found.offset !== offset)) {
      return this.#onFailure(
        `offset ${offset} of partition ${partition} was never committed: ${id}`,
      );
    }
    if (found?.outcome === "refused") {
      this.#onFailure(`${textOf(found)} was rejected, but took effect`);
    }
    const later = this.#acknowledged.find((commit) =>
      commit.partition === partition && commit.endMs < startMs && isAfter(commit, found)
    );
    if (later === undefined) return;
    const what = found === null ? "nothing" : textOf(found);
    this.#onFailure(`${textOf(later)} was acknowledged, but a later fetch returned ${what}`);
  }
}

/**
 * Whether an acknowledged commit definitely follows `other`. `null` stands for the initial state.
 */
function isAfter(commit: GroupCommit, other: GroupCommit | null): boolean {
  if (other === null || commit.generation > other.generation) return true;
  if (commit.generation < other.generation || commit.startMs <= other.endMs) return false;
  // As in Kafka, a timed-out commit may still be applied later by the same coordinator. A new
  // coordinator fences it.
  return other.outcome === "ok" || commit.coordinator !== other.coordinator;
}

function textOf({ generation, id, offset, partition }: GroupCommit): string {
  return `${id} of ${offset} in partition ${partition} by generation ${generation}`;
}

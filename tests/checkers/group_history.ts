/**
 * What the members of one group were told, and whether it can be true. Times are those at which requests were sent and
 * answers received, so nothing depends on the order in which a node handles requests that are sent at the same time.
 *
 * - A commit of an old generation is never accepted after a member of a newer one has got the partition.
 * - A partition has one member in each generation.
 * - A read finds the last commit, or one whose outcome was unknown then. So commits are neither lost nor go back.
 * - Who goes on from there skips no message.
 *
 * By the protocol of KIP-848 members keep partitions while epochs pass. There the generation of a commit is the epoch in
 * which the member has got the partition.
 *
 * @module
 */

/** `refused`: certainly not done. */
export type CommitOutcome = "ok" | "refused" | "unknown";

/** One commit of one partition. */
export interface GroupCommit {
  /** Unique. The commit has it as its metadata. */
  readonly id: string;
  readonly partition: number;
  readonly offset: number;
  readonly generation: number;
  readonly startMs: number;
  /** When it was answered, or given up; `Infinity`: it is on its way. */
  endMs: number;
  /** The node that it was sent to. */
  readonly coordinator: string;
  outcome: CommitOutcome;
  /** The newest generation in which a member had got the partition when it was sent. */
  readonly newestGeneration: number;
}

/** What a read has returned. */
export interface FoundCommit {
  /** −1: nothing was committed. */
  readonly offset: number;
  /** "": nothing was committed. */
  readonly id: string;
}

/** The history of one group. */
export class GroupHistory {
  readonly #onFailure: (message: string) => void;
  readonly #commits: Map<string, GroupCommit> = new Map();
  /** Who has a partition in a generation. */
  readonly #owners: Map<string, string> = new Map();
  /** By partition: all messages before this offset were handled. */
  readonly #handled: Map<number, number> = new Map();
  /** The newest generation in which a member has got a partition. */
  readonly #newest: Map<number, number> = new Map();
  /** By partition: when the newest acknowledged commit was sent. */
  readonly #lastAcknowledgedMs: Map<number, number> = new Map();

  constructor(onFailure: (message: string) => void) {
    this.#onFailure = onFailure;
  }

  /** How many commits were acknowledged. */
  get acknowledged(): number {
    return this.#acknowledged.length;
  }

  get #acknowledged(): GroupCommit[] {
    return [...this.#commits.values()].filter(({ outcome }) => outcome === "ok");
  }

  /** Whether something was committed in each of the partitions since then. */
  hasProgressed(partitions: number, sinceMs: number): boolean {
    return this.#lastAcknowledgedMs.values().filter((ms) => ms >= sinceMs).toArray().length ===
      partitions;
  }

  /** A member has got its assignment. */
  assigned(generation: number, member: string, partitions: Iterable<number>): void {
    for (const partition of partitions) {
      this.#newest.set(partition, Math.max(this.#newest.get(partition) ?? -1, generation));
      const key = `${partition} in generation ${generation}`;
      const owner = this.#owners.get(key) ?? member;
      if (owner !== member) this.#onFailure(`${owner} and ${member} have partition ${key}`);
      this.#owners.set(key, member);
    }
  }

  /** A member has handled the messages from one offset up to another one. */
  handled(partition: number, { from, to }: { from: number; to: number }): void {
    const before = this.#handled.get(partition) ?? 0;
    if (from > before) {
      this.#onFailure(`nobody has handled ${before} to ${from - 1} of partition ${partition}`);
    }
    this.#handled.set(partition, Math.max(before, to));
  }

  /** A commit is being sent. */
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

  /** A commit was answered. */
  end(commit: GroupCommit, outcome: CommitOutcome, nowMs: number): void {
    commit.outcome = outcome;
    commit.endMs = nowMs;
    if (outcome !== "ok") return;
    const lastMs = this.#lastAcknowledgedMs.get(commit.partition) ?? -Infinity;
    this.#lastAcknowledgedMs.set(commit.partition, Math.max(lastMs, commit.startMs));
    if (commit.newestGeneration <= commit.generation) return;
    this.#onFailure(`${textOf(commit)} was accepted after generation ${commit.newestGeneration}`);
  }

  /** A read that was sent at that time has returned something. */
  read(partition: number, { id, offset }: FoundCommit, startMs: number): void {
    const found = id === "" ? null : this.#commits.get(id);
    if (found === undefined || (found !== null && found.offset !== offset)) {
      return this.#onFailure(`nobody has committed ${offset} of partition ${partition}: ${id}`);
    }
    if (found?.outcome === "refused") this.#onFailure(`${textOf(found)} was refused, and counts`);
    const later = this.#acknowledged.find((commit) =>
      commit.partition === partition && commit.endMs < startMs && isAfter(commit, found)
    );
    if (later === undefined) return;
    const what = found === null ? "nothing" : textOf(found);
    this.#onFailure(`${textOf(later)} was acknowledged, and a later read has found ${what}`);
  }
}

/** Whether an acknowledged commit certainly came after another one; `null`: the beginning. */
function isAfter(commit: GroupCommit, other: GroupCommit | null): boolean {
  if (other === null || commit.generation > other.generation) return true;
  if (commit.generation < other.generation || commit.startMs <= other.endMs) return false;
  // What was given up may still arrive at a node that goes on coordinating, as in Kafka. The next coordinator excludes it.
  return other.outcome === "ok" || commit.coordinator !== other.coordinator;
}

function textOf({ generation, id, offset, partition }: GroupCommit): string {
  return `${id} of ${offset} in partition ${partition} by generation ${generation}`;
}

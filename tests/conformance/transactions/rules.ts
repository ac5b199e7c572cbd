/**
 * The guards of the actions in `spec/Transactions.tla`, applied to the appends of coordinators and
 * partition leaders. Each violation carries the name of the corresponding rule in the
 * specification.
 *
 * @module
 */

import { need } from "../replication/violation.ts";

/**
 * A coordinator entry. `partitions` lists those in which the transaction is open or has no marker
 * yet.
 */
export interface IdEntry {
  readonly kind: "id";
  readonly name: string;
  readonly state: "idle" | "open" | "committing" | "aborting";
  readonly producerId: bigint;
  readonly epoch: number;
  readonly transaction: bigint;
  readonly partitions: readonly string[];
  /** The transaction's outcome, if it is decided. */
  readonly isCommit: boolean | null;
  /** The pending transactional offsets, each as `PARTITION GROUP`. */
  readonly pending: readonly string[];
}

/**
 * An entry that only adds to the open transaction. The specification models it as an entry with the
 * complete state.
 */
export interface Addition extends Pick<IdEntry, "name" | "partitions" | "pending"> {
  readonly kind: "added";
}

/** The transactional effect of a record. */
export type Step =
  | IdEntry
  | Addition
  | { readonly kind: "position"; readonly key: string }
  | { readonly kind: "batch"; readonly producerId: bigint; readonly epoch: number }
  | { readonly kind: "marker"; readonly producerId: bigint; readonly isCommit: boolean }
  | {
    readonly kind: "begins" | "ended";
    readonly producerId: bigint;
    readonly epoch: number;
    readonly transaction: bigint;
  };

/** The location of a record. */
export interface Place {
  /** Whether the record is committed, or was retained by a seal. */
  readonly isCommitted: () => boolean;
  /** Whether the record is in the current leader's log, or in an earlier segment. */
  readonly isInLog: () => boolean;
}

/** A step with its location. */
export type Placed<T = Step> = T & Place;

/** The specification's `table` after one record. */
interface Table {
  readonly open: bigint | null;
  readonly epoch: number;
  readonly ended: bigint;
}

/** Tracks the transactions of one cluster, and checks each append against the rules. */
export class TransactionRules {
  /** All coordinator entries, by transactional id and by transaction. */
  readonly #ids: Map<string, Placed<IdEntry>[]> = new Map();
  readonly #transactions: Map<bigint, Placed<IdEntry>[]> = new Map();
  /** Keyed by partition and producer. */
  readonly #tables: Map<string, Placed<Table>[]> = new Map();
  /**
   * Offset commits that followed a pending transactional offset and may supersede it, by offset key
   * and transaction.
   */
  readonly #laterMoves: Map<string, Map<bigint, Place[]>> = new Map();
  readonly #isDeleted: (partition: string) => boolean;

  constructor(isDeleted: (partition: string) => boolean) {
    this.#isDeleted = isDeleted;
  }

  /**
   * Checks one append. `partition` must be unique across recreated topics.
   * @throws {RejectedEventError}
   */
  append(partition: string, steps: readonly Placed[]): void {
    for (const [i, step] of steps.entries()) {
      if (step.kind === "id") this.#entry(step, steps);
      else if (step.kind === "added") this.#entry(this.#stateAfter(step), steps);
      else if (step.kind === "position") this.#moved(step);
      else if (step.kind === "begins") this.#begins(partition, step, steps[i + 1]);
      else if (step.kind === "ended") this.#ended(partition, step, steps[i + 1]);
      else if (step.kind === "batch") {
        const { epoch, open } = this.#table(partition, step.producerId);
        need(
          open !== null,
          "BeginWithBatch",
          `producer ${step.producerId} has no open transaction`,
        );
        need(epoch === step.epoch, "SameEpochContinues", `${open} has epoch ${epoch}`);
      } else if (step.kind === "marker") {
        need(steps[i - 1]?.kind === "ended", "AppendEnd", "a marker has no end record");
      }
    }
  }

  #stateAfter(added: Placed<Addition>): Placed<IdEntry> {
    const last = this.#ids.get(added.name)?.findLast(({ isInLog }) => isInLog());
    need(last?.state === "open", "DecidedOnce", `${added.name} has no open transaction`);
    const partitions = [...new Set([...last!.partitions, ...added.partitions])];
    const pending = [...new Set([...last!.pending, ...added.pending])];
    return { ...last!, ...added, kind: "id", partitions, pending };
  }

  #entry(entry: Placed<IdEntry>, append: readonly Step[]): void {
    const { name, transaction } = entry;
    const last = this.#ids.get(name)?.findLast(({ isInLog }) => isInLog());
    if (last !== undefined) {
      need(last.isCommitted(), "WaitsForUnknownOutcome", `the last entry of ${name} may be lost`);
      this.#mustFollow(entry, last, append);
    }
    push(this.#ids, name, entry);
    push(this.#transactions, transaction, entry);
    for (const key of entry.pending) {
      const moves = this.#laterMoves.get(key) ?? new Map();
      this.#laterMoves.set(key, moves.set(transaction, moves.get(transaction) ?? []));
    }
  }

  #moved(step: Placed<Step & { kind: "position" }>): void {
    for (const moves of this.#laterMoves.get(step.key)?.values() ?? []) moves.push(step);
  }

  #mustFollow(entry: IdEntry, last: IdEntry, append: readonly Step[]): void {
    const { transaction } = last;
    const isSame = entry.transaction === transaction;
    if (entry.state !== "idle" && !isSame) {
      need(entry.transaction > transaction, "NumberHasSegment", `${transaction} is not lower`);
    }
    // An idle id retains its transaction number, even if its producer later aborts an empty
    // transaction.
    if (isSame && last.isCommit !== null && entry.state !== "idle") {
      need(entry.isCommit === last.isCommit, "DecidedOnce", `${transaction} is already decided`);
    }
    for (const partition of last.partitions) {
      if ((isSame && entry.partitions.includes(partition)) || this.#isDeleted(partition)) continue;
      const isDone = this.#tables.get(`${partition} ${last.producerId}`)
        ?.some(({ ended, isCommitted }) => ended >= transaction && isCommitted());
      const rule = isSame ? "DoneIsCommitted" : "NextWaitsForDone";
      need(isDone === true, rule, `the end of ${transaction} is not committed in ${partition}`);
    }
    for (const key of isSame && entry.isCommit === true ? last.pending : []) {
      const isMoved = append.some((step) => step.kind === "position" && step.key === key);
      const isReplaced = this.#laterMoves.get(key)!.get(transaction)!.some(({ isInLog }) =>
        isInLog()
      );
      need(
        isMoved || isReplaced,
        "OffsetsWithDecision",
        `the commit of ${transaction} omits the offset ${key}`,
      );
    }
  }

  #begins(partition: string, step: Placed<Step & { kind: "begins" | "ended" }>, next?: Step): void {
    const { epoch, producerId, transaction } = step;
    // A single entry may both add the partition and decide, which bumps the epoch.
    const isJoined = this.#committed(transaction).some((entry) =>
      entry.partitions.includes(partition) && entry.producerId === producerId &&
      (entry.epoch === epoch || (entry.state !== "open" && entry.epoch === epoch + 1))
    );
    need(isJoined, "Joins", `no committed entry adds ${partition} to ${transaction}`);
    const { ended, open } = this.#table(partition, producerId);
    need(open === null, "NextWaitsForDone", `${open} is still open`);
    need(transaction > ended, "OnlyNewerOpens", `${ended} has already ended`);
    need(next?.kind === "batch", "BeginWithBatch", `${transaction} starts without a batch`);
    push(this.#tables, `${partition} ${producerId}`, { ...step, open: transaction, ended });
  }

  #ended(partition: string, step: Placed<Step & { kind: "begins" | "ended" }>, next?: Step): void {
    const { producerId, transaction } = step;
    const decision = this.#committed(transaction).find(({ isCommit }) => isCommit !== null);
    need(decision !== undefined, "DecisionIsCommittedFirst", `${transaction} isn't decided`);
    const before = this.#table(partition, producerId);
    const isOpen = before.open === transaction;
    const marker = next?.kind === "marker" ? next.isCommit : null;
    need(
      marker === (isOpen ? decision!.isCommit : null),
      "MarkerChecksTransaction",
      `the end of ${transaction} has the marker ${marker}, while ${before.open} is open`,
    );
    push(this.#tables, `${partition} ${producerId}`, {
      ...step,
      open: isOpen ? null : before.open,
      epoch: before.epoch,
      ended: transaction > before.ended ? transaction : before.ended,
    });
  }

  #committed(transaction: bigint): IdEntry[] {
    return this.#transactions.get(transaction)?.filter(({ isCommitted }) => isCommitted()) ?? [];
  }

  /**
   * Derives the table from the log alone. A leader whose in-memory state differs violates one of
   * the rules.
   */
  #table(partition: string, producerId: bigint): Table {
    return this.#tables.get(`${partition} ${producerId}`)?.findLast(({ isInLog }) => isInLog()) ??
      { open: null, epoch: 0, ended: 0n };
  }
}

function push<Key, Value>(lists: Map<Key, Value[]>, key: Key, value: Value): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else list.push(value);
}

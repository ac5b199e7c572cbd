/**
 * The conditions of the actions in `spec/Transactions.tla`, for what coordinators and leaders append. Each refusal has
 * the name of the rule that the specification can switch off.
 *
 * @module
 */

import { need } from "../replication/refusal.ts";

/** An entry of the coordinator. `partitions`: those in which the transaction is open, or hasn't ended yet. */
export interface IdEntry {
  readonly kind: "id";
  readonly name: string;
  readonly state: "idle" | "open" | "committing" | "aborting";
  readonly producerId: bigint;
  readonly epoch: number;
  readonly transaction: bigint;
  readonly partitions: readonly string[];
  /** Whether the transaction is decided, and how. */
  readonly isCommit: boolean | null;
  /** The groups' positions that wait for the decision, as `PARTITION GROUP`. */
  readonly pending: readonly string[];
}

/** An entry that only adds to the id's open transaction. In the specification it is an entry with the whole state. */
export interface Addition extends Pick<IdEntry, "name" | "partitions" | "pending"> {
  readonly kind: "added";
}

/** What a record says about transactions. */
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

/** Where a record is. */
export interface Place {
  /** Whether the record is committed, or a seal has kept it. */
  readonly isCommitted: () => boolean;
  /** Whether the leader that appends now has it in its log, or in an earlier segment. */
  readonly isInLog: () => boolean;
}

/** A step at its place. */
export type Placed<T = Step> = T & Place;

/** The specification's `table`, behind one record. */
interface Table {
  readonly open: bigint | null;
  readonly epoch: number;
  readonly ended: bigint;
}

/** The transactions of one cluster. */
export class TransactionRules {
  /** All entries of the coordinators by their ids, and by their transactions. */
  readonly #ids: Map<string, Placed<IdEntry>[]> = new Map();
  readonly #transactions: Map<bigint, Placed<IdEntry>[]> = new Map();
  /** By partition and producer. */
  readonly #tables: Map<string, Placed<Table>[]> = new Map();
  /** The moves that came after a transaction had a position pending, by position and transaction. They may replace it. */
  readonly #laterMoves: Map<string, Map<bigint, Place[]>> = new Map();
  readonly #isDeleted: (partition: string) => boolean;

  constructor(isDeleted: (partition: string) => boolean) {
    this.#isDeleted = isDeleted;
  }

  /** Checks one append. `partition` names no later one of its name. @throws {RefusedEventError} */
  append(partition: string, steps: readonly Placed[]): void {
    for (const [i, step] of steps.entries()) {
      if (step.kind === "id") this.#entry(step, steps);
      else if (step.kind === "added") this.#entry(this.#stateAfter(step), steps);
      else if (step.kind === "position") this.#moved(step);
      else if (step.kind === "begins") this.#begins(partition, step, steps[i + 1]);
      else if (step.kind === "ended") this.#ended(partition, step, steps[i + 1]);
      else if (step.kind === "batch") {
        const { epoch, open } = this.#table(partition, step.producerId);
        need(open !== null, "BeginWithBatch", `producer ${step.producerId} has nothing open`);
        need(epoch === step.epoch, "SameEpochContinues", `${open} has the epoch ${epoch}`);
      } else if (step.kind === "marker") {
        need(steps[i - 1]?.kind === "ended", "AppendEnd", "a marker comes without its end");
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
      need(entry.transaction > transaction, "NumberHasSegment", `${transaction} came before`);
    }
    // An idle id keeps the number, also when its producer aborts nothing after that.
    if (isSame && last.isCommit !== null && entry.state !== "idle") {
      need(entry.isCommit === last.isCommit, "DecidedOnce", `${transaction} is decided already`);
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
        `the commit of ${transaction} doesn't move ${key}`,
      );
    }
  }

  #begins(partition: string, step: Placed<Step & { kind: "begins" | "ended" }>, next?: Step): void {
    const { epoch, producerId, transaction } = step;
    // One entry may add the partition and decide, which raises the epoch.
    const isJoined = this.#committed(transaction).some((entry) =>
      entry.partitions.includes(partition) && entry.producerId === producerId &&
      (entry.epoch === epoch || (entry.state !== "open" && entry.epoch === epoch + 1))
    );
    need(isJoined, "Joins", `no committed entry adds ${partition} to ${transaction}`);
    const { ended, open } = this.#table(partition, producerId);
    need(open === null, "NextWaitsForDone", `${open} is still open`);
    need(transaction > ended, "OnlyNewerOpens", `${ended} has ended here`);
    need(next?.kind === "batch", "BeginWithBatch", `${transaction} begins without a batch`);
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
      "EndsNameTheirTransaction",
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

  /** By the log alone: a leader that knows more or less in its memory breaks one of the rules. */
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

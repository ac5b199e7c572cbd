/**
 * The Raft state machine for metadata. It applies commands and snapshots, and notifies listeners of
 * changes.
 *
 * @module
 */

import { hasSlowAssertions } from "../../world/mod.ts";
import { prepareAssertions } from "./invariants.ts";
import type { StateMachine } from "../../raft/mod.ts";
import { type Command, decodeCommand, METADATA_FORMAT_MIN } from "./command.ts";
import type { Change, Outcome } from "./outcome.ts";
import { decodeSnapshot, decodeSnapshotInSteps, encodeSnapshotInSteps } from "./snapshot.ts";
import { StateCapture } from "./state_capture.ts";
import { MetadataState, openSegmentOf } from "./state.ts";
import { topicOfPartition } from "./partition_name.ts";

/**
 * Called for each change. `null` means that a snapshot was installed, so anything may have changed.
 */
export type ChangeListener = (change: Change | null) => void;

/** A command from the Raft log, and its effects. */
export interface AppliedCommand {
  readonly index: number;
  readonly bytes: Uint8Array;
  readonly command: Command;
  readonly outcome: Outcome;
  readonly changes: readonly Change[];
}

/**
 * Bounds below which all segments are closed: sealed, deleted by retention, or deleted with their
 * topic.
 */
interface ClosedBounds {
  /** The exclusive bound for each existing partition. */
  open: ReadonlyMap<string, number>;
  /** The exclusive bound for the other partitions of an existing or recently deleted topic. */
  topics: ReadonlyMap<string, number>;
  /** The exclusive bound for all other topics. */
  firstMin: number;
}

/** Owns the {@link MetadataState} of one node. */
export class MetadataMachine implements StateMachine {
  #state = new MetadataState();
  #listeners: ChangeListener[] = [];
  readonly #followers: Set<(applied: AppliedCommand | null) => void> = new Set();
  /** Captures of the current state for the snapshots that are being encoded. */
  readonly #captures: Set<StateCapture> = new Set();
  /** Raft index of the last applied command. */
  #index = 0;
  /** Closed segments according to the latest durable snapshot. */
  #durable: ClosedBounds = { open: new Map(), topics: new Map(), firstMin: 0 };
  /** Closed segments according to a snapshot that is still being written. */
  #pending: { index: number; bounds: ClosedBounds } | null = null;

  /** The state after the last applied command. Callers must not modify it. */
  get state(): MetadataState {
    return this.#state;
  }

  /**
   * Whether this node will still know after any restart that the segment is no longer open. That is
   * so only if its last durable metadata snapshot shows it. Later commands don't count: Raft
   * doesn't persist its commit index, so a restarted node may not apply them at once.
   */
  isPermanentlyEnded(target: { partition: string; segment: number }): boolean {
    const { open, topics, firstMin } = this.#durable;
    const first = open.get(target.partition) ?? topics.get(topicOfPartition(target.partition));
    return target.segment < (first ?? firstMin);
  }

  /**
   * Adds a listener. Listeners run synchronously in `apply()`, in subscription order, so they must
   * be fast.
   */
  subscribe(listener: ChangeListener): void {
    this.#listeners.push(listener);
  }

  /** The Raft index of {@link state}. */
  get index(): number {
    return this.#index;
  }

  /**
   * Calls `follower` for each applied command, or with `null` for a snapshot. Returns a function to
   * unsubscribe.
   */
  follow(follower: (applied: AppliedCommand | null) => void): () => void {
    this.#followers.add(follower);
    return () => {
      this.#followers.delete(follower);
    };
  }

  apply(index: number, bytes: Uint8Array): Outcome {
    const changes: Change[] = [];
    const command = decodeCommand(bytes);
    this.#index = index;
    for (const capture of this.#captures) capture.onCommand(command);
    const assertApplied = hasSlowAssertions() ? prepareAssertions(this.#state, command) : null;
    const outcome = this.#state.apply(command, changes);
    assertApplied?.();
    for (const follower of this.#followers) follower({ index, bytes, command, outcome, changes });
    for (const change of changes) this.#notify(change);
    return outcome;
  }

  /** False while the node replays the entries that precede a conversion (rule UP5). */
  get canSnapshot(): boolean {
    return this.#state.format >= METADATA_FORMAT_MIN;
  }

  snapshot(): Generator<void, Uint8Array> {
    this.#pending = { index: this.#index, bounds: boundsOf(this.#state) };
    return this.encodeInSteps();
  }

  /**
   * Encodes the state as of the first step. Commands may be applied between steps. Call `return()`
   * to cancel.
   */
  *encodeInSteps(): Generator<void, Uint8Array> {
    const capture = new StateCapture(this.#state);
    this.#captures.add(capture);
    try {
      return yield* encodeSnapshotInSteps(this.#state, capture);
    } finally {
      this.#captures.delete(capture);
    }
  }

  restore(snapshot: Uint8Array, index: number): void {
    this.#replaceState(decodeSnapshot(snapshot), index);
  }

  *prepareRestore(snapshot: Uint8Array, index: number): Generator<void, () => void> {
    const state = yield* decodeSnapshotInSteps(snapshot);
    return () => this.#replaceState(state, index);
  }

  #replaceState(state: MetadataState, index: number): void {
    this.#state = state;
    // The captured state is no longer modified, so the captures need no further updates.
    this.#captures.clear();
    this.#index = index;
    this.#pending = { index, bounds: boundsOf(this.#state) };
    for (const follower of this.#followers) follower(null);
    this.#notify(null);
  }

  snapshotIsDurable(index: number): void {
    if (this.#pending === null || index < this.#pending.index) return;
    this.#durable = this.#pending.bounds;
    this.#pending = null;
  }

  #notify(change: Change | null): void {
    for (const listener of this.#listeners) listener(change);
  }
}

function boundsOf({ deleted, firstSegmentMin, partitions, topics }: MetadataState): ClosedBounds {
  const names = new Map(deleted);
  for (const { name, topicEpoch } of topics.values()) names.set(name, topicEpoch);
  const open = new Map<string, number>();
  for (const partition of partitions.values()) {
    open.set(partition.name, openSegmentOf(partition).number);
  }
  return { open, topics: names, firstMin: firstSegmentMin };
}

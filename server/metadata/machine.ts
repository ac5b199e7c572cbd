/**
 * Raft's state machine for metadata: applies commands and snapshots, and notifies listeners of changes.
 *
 * @module
 */

import type { StateMachine } from "../../raft/mod.ts";
import { type Command, decodeCommand } from "./command.ts";
import type { Change, Outcome } from "./outcome.ts";
import { decodeSnapshot, decodeSnapshotInSteps, encodeSnapshotInSteps } from "./snapshot.ts";
import { StateCapture } from "./state_capture.ts";
import { MetadataState, openSegmentOf } from "./state.ts";
import { topicOfPartition } from "./partition_name.ts";

/** Called for each change by a command. `null` after a snapshot: everything may have changed. */
export type ChangeListener = (change: Change | null) => void;

/** A command as it is in Raft's log, and what it has changed. */
export interface AppliedCommand {
  readonly index: number;
  readonly bytes: Uint8Array;
  readonly changes: readonly Change[];
}

/** Called for each applied command, before the listeners. */
export interface MachineWatch {
  onApplied: (index: number, command: Command, outcome: Outcome) => void;
  /** A snapshot has replaced everything up to that index. */
  onRestored: (index: number, state: MetadataState) => void;
}

/** Which segments have ended: sealed, trimmed, or deleted with their partition. */
interface Ended {
  /** For each existing partition, the segments before this number. */
  open: ReadonlyMap<string, number>;
  /** For all other partitions of an existing or recently deleted topic, the segments before this number. */
  topics: ReadonlyMap<string, number>;
  /** For all other names, the segments before this number. */
  firstMin: number;
}

/** Owns the {@link MetadataState} of one node. */
export class MetadataMachine implements StateMachine {
  #state = new MetadataState();
  #listeners: ChangeListener[] = [];
  readonly #followers: Set<(applied: AppliedCommand | null) => void> = new Set();
  /** Of the snapshots of the present state that are being encoded. */
  readonly #captures: Set<StateCapture> = new Set();
  readonly #watch: MachineWatch | undefined;
  /** The last command that was applied. */
  #index = 0;
  /** Ended segments in the newest snapshot that is on disk. */
  #durable: Ended = { open: new Map(), topics: new Map(), firstMin: 0 };
  /** Ended segments in a snapshot that is still being written. */
  #pending: { index: number; ended: Ended } | null = null;

  constructor(watch?: MachineWatch) {
    this.#watch = watch;
  }

  /** The state after the last applied command. Only this machine changes it. */
  get state(): MetadataState {
    return this.#state;
  }

  /**
   * Whether a snapshot on this node's disk says that the segment has ended. Then every later process knows it from the
   * start. Later commands don't count, since a process may have to learn them again: Raft doesn't persist its commit
   * index separately.
   */
  isPermanentlyEnded(target: { partition: string; segment: number }): boolean {
    const { open, topics, firstMin } = this.#durable;
    const first = open.get(target.partition) ?? topics.get(topicOfPartition(target.partition));
    return target.segment < (first ?? firstMin);
  }

  /** Adds a listener. Listeners run within `apply`, in the order of their subscription, so they must be quick. */
  subscribe(listener: ChangeListener): void {
    this.#listeners.push(listener);
  }

  /** The Raft index of {@link state}. */
  get index(): number {
    return this.#index;
  }

  /** Tells `follower` each command from now on; `null`: a snapshot has replaced the state. Call the result to end that. */
  follow(follower: (applied: AppliedCommand | null) => void): () => void {
    this.#followers.add(follower);
    return () => void this.#followers.delete(follower);
  }

  apply(index: number, bytes: Uint8Array): Outcome {
    const changes: Change[] = [];
    const command = decodeCommand(bytes);
    this.#index = index;
    for (const capture of this.#captures) capture.onCommand(command);
    const outcome = this.#state.apply(command, changes);
    this.#watch?.onApplied(index, command, outcome);
    for (const follower of this.#followers) follower({ index, bytes, changes });
    for (const change of changes) this.#notify(change);
    return outcome;
  }

  snapshot(): Generator<void, Uint8Array> {
    this.#pending = { index: this.#index, ended: endedBy(this.#state) };
    return this.encodeInSteps();
  }

  /** Encodes the state as it is at the first step. Commands may be applied between the steps. To give up, call `return()`. */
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
    // Nothing changes the state that they have captured any more.
    this.#captures.clear();
    this.#index = index;
    this.#pending = { index, ended: endedBy(this.#state) };
    this.#watch?.onRestored(index, this.#state);
    for (const follower of this.#followers) follower(null);
    this.#notify(null);
  }

  snapshotIsDurable(index: number): void {
    if (this.#pending === null || index < this.#pending.index) return;
    this.#durable = this.#pending.ended;
    this.#pending = null;
  }

  #notify(change: Change | null): void {
    for (const listener of this.#listeners) listener(change);
  }
}

function endedBy({ deleted, firstSegmentMin: firstMin, partitions, topics }: MetadataState): Ended {
  const names = new Map(deleted);
  for (const { name, topicEpoch } of topics.values()) names.set(name, topicEpoch);
  const open = new Map<string, number>();
  for (const partition of partitions.values()) {
    open.set(partition.name, openSegmentOf(partition).number);
  }
  return { open, topics: names, firstMin };
}

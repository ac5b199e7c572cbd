/**
 * Pending calls of a Raft node, each with a deadline. The node checks all deadlines on every tick,
 * so the calls need no timers.
 *
 * @module
 */

import { OutcomeUnknownError, ProposalDroppedError, RaftTimeoutError } from "./errors.ts";

/** A pending call. */
export interface Waiter<T> {
  resolve(value: T): void;
  reject(error: Error): void;
  readonly deadlineMs: number;
}

/** The result of a proposal. */
export interface Applied {
  /** Index of the command's entry. */
  readonly index: number;
  /** The return value of `StateMachine.apply` on this node. */
  readonly result: unknown;
}

/** A proposal that was not passed to the core yet. */
export interface QueuedProposal extends Waiter<Applied> {
  readonly command: Uint8Array;
  readonly check?: (() => void) | undefined;
}

/** Pending proposals, by the index of their entry. */
export class ProposalWaiters {
  #byIndex = new Map<number, Waiter<Applied> & { readonly term: number }>();

  get size(): number {
    return this.#byIndex.size;
  }

  add(index: number, waiter: Waiter<Applied> & { term: number }): void {
    // If another proposal still waits at this index, its entry was truncated from the local log. It
    // may yet be committed, because another node may have it and become leader (Raft paper, figure
    // 8). This node stops tracking it now, so its caller gets an unknown outcome.
    this.#byIndex.get(index)?.reject(
      new OutcomeUnknownError(
        `The command at entry ${index} was truncated from this node's log, but may still be committed.`,
      ),
    );
    this.#byIndex.set(index, waiter);
  }

  /** Settles the proposal that waits for this entry, if there is one. */
  onApplied(location: { index: number; term: number }, result: unknown): void {
    const waiter = this.#byIndex.get(location.index);
    if (waiter === undefined) return;
    this.#byIndex.delete(location.index);
    if (waiter.term === location.term) return waiter.resolve({ index: location.index, result });
    // Committed entries never change, so the proposed command will never be committed.
    waiter.reject(
      new ProposalDroppedError(
        `Another leader's entry was committed at index ${location.index}. Propose the command again.`,
      ),
    );
  }

  /** Rejects the proposals that an installed snapshot covers, because their outcome is unknown. */
  onInstalled(index: number): void {
    for (const [at, waiter] of this.#byIndex) {
      if (at > index) continue;
      this.#byIndex.delete(at);
      waiter.reject(
        new OutcomeUnknownError(
          `The outcome of the command at entry ${at} is unknown, because a snapshot up to entry ${index} replaced it.`,
        ),
      );
    }
  }

  expire(nowMs: number): void {
    for (const [index, waiter] of this.#byIndex) {
      if (waiter.deadlineMs > nowMs) continue;
      this.#byIndex.delete(index);
      waiter.reject(
        new OutcomeUnknownError(
          `The command at entry ${index} timed out, but may still be committed.`,
        ),
      );
    }
  }

  rejectAll(error: Error): void {
    for (const waiter of this.#byIndex.values()) waiter.reject(error);
    this.#byIndex.clear();
  }
}

/** A call that waits until `isMet` returns true. */
interface ConditionWaiter extends Waiter<void> {
  readonly isMet: () => boolean;
  readonly what: string;
}

/** Calls that wait for a condition. The node checks the conditions after each step. */
export class ConditionWaiters {
  #waiters: ConditionWaiter[] = [];

  get size(): number {
    return this.#waiters.length;
  }

  /** Resolves when `isMet` returns true. If `isMet` throws, it rejects with the same error. */
  wait(isMet: () => boolean, options: { deadlineMs: number; what: string }): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiter = { ...options, isMet, resolve, reject };
      if (isWaiting(waiter)) this.#waiters.push(waiter);
    });
  }

  check(): void {
    if (this.#waiters.length > 0) this.#waiters = this.#waiters.filter(isWaiting);
  }

  expire(nowMs: number): void {
    this.#waiters = this.#waiters.filter((waiter) => {
      if (waiter.deadlineMs > nowMs) return true;
      waiter.reject(new RaftTimeoutError(`Timed out waiting for ${waiter.what}.`));
      return false;
    });
  }

  rejectAll(error: Error): void {
    for (const waiter of this.#waiters.splice(0)) waiter.reject(error);
  }
}

/** Settles the call if its condition is met or throws. Returns whether it is still pending. */
function isWaiting(waiter: ConditionWaiter): boolean {
  try {
    if (!waiter.isMet()) return true;
    waiter.resolve();
  } catch (error) {
    waiter.reject(error as Error);
  }
  return false;
}

/**
 * Dead-letters the delayed messages that retention is about to delete. A Kafka producer can write a
 * delay that exceeds the retention, and an operator can lower the retention later. No worker could
 * ever receive such a message.
 *
 * The leader calls this module before each retention trim, with the offset at which the trim ends.
 * So nothing is predicted: the rule holds for every retention limit, and a message stays in its
 * queue if the limit is raised in time. The trim waits for as long as the work advances, which is
 * finite. It doesn't wait for a queue that can't write dead letters, because the disk would fill.
 *
 * @module
 */

import { type Clock, sleep } from "../../../world/mod.ts";
import { withLimit } from "../../common/mod.ts";
import type { DelayListReader } from "./delay_list_reader.ts";
import type { GapScanner } from "./gap_scanner.ts";
import type { QueueState } from "./queue_state.ts";
import type { CurrentTime, QueuePolicy, StoredList } from "./queue_types.ts";

/** Maximum time that a trim waits without progress, in milliseconds. */
const STALL_MS_MAX = 30_000;
/** Pause after a step that made no progress, in milliseconds. */
const POLL_MS = 20;
const CAUSE = "the topic's retention deletes the message before it is due";

/** One queue in one partition. */
export interface ExpiringQueue {
  readonly state: QueueState;
  readonly lists: DelayListReader;
  readonly gaps: GapScanner;
  readonly policy: () => QueuePolicy;
  /** Expires leases, and returns the time. */
  readonly update: () => CurrentTime;
  /** Starts to write the dead letters of the archiving runs. */
  readonly onRejected: (at: CurrentTime) => void;
  /** Counts the waiting messages before this offset as lost. */
  readonly loseBefore: (offset: number) => void;
}

/** Dead-letters the delayed messages of one queue before the offset `end`, in bounded steps. */
export class ExpiringJobs {
  readonly #queue: ExpiringQueue;
  readonly #end: number;
  /** The delay lists in which no such message is left. */
  readonly #searched = new Set<StoredList>();

  constructor(queue: ExpiringQueue, end: number) {
    this.#queue = queue;
    this.#end = end;
  }

  /** Changes whenever the work advances. */
  get progress(): string {
    const { runs, next } = this.#queue.state.stored;
    const archiving = runs.find(({ cause, first }) => cause !== null && first < this.#end)?.first;
    return `${Math.min(next, this.#end)} ${archiving} ${this.#searched.size}`;
  }

  /** Returns true if no message is left, and all dead letters are committed. */
  async step(): Promise<boolean> {
    const { gaps, lists, loseBefore, policy, state, update } = this.#queue;
    const end = this.#end;
    if (state.start >= end || !policy().hasDeadLetters) return true;
    const at = update();
    this.#reject(at);
    if (state.stored.runs.some(({ cause, first }) => cause !== null && first < end)) return false;
    const list = state.stored.lists.find((each) =>
      each.lowestOffset < end && each.lastMs > at.dateMs && !this.#searched.has(each)
    );
    if (list !== undefined) {
      const onAdmitted = () => this.#reject(at);
      if (!await lists.admitDelayed(list, { end, onAdmitted })) this.#searched.add(list);
      return false;
    }
    if (state.stored.next >= end) return true;
    const { firstDelayed, scannedEnd } = gaps.countsBefore(end, at);
    if (firstDelayed === null && scannedEnd >= end) return true;
    // A backlog stops the scan window. The trim deletes that backlog anyway.
    loseBefore(firstDelayed ?? scannedEnd);
    // Not awaited: a scan can take minutes, and the delayed messages that it passes need steps.
    void gaps.scan({ isForReport: true, trimEnd: end });
    return false;
  }

  #reject(at: CurrentTime): void {
    const { onRejected, policy, state } = this.#queue;
    if (state.rejectDelayed(this.#end, { at, policy: policy(), cause: CAUSE })) onRejected(at);
  }
}

/**
 * Runs the steps until they are done, or the trim can wait no longer. Failed steps are retried.
 *
 * @param open Loads the queue's state.
 */
export async function deadLetterExpiring(
  open: () => Promise<ExpiringJobs>,
  { clock, isClosed }: { clock: Clock; isClosed: () => boolean },
): Promise<void> {
  let jobs: ExpiringJobs | undefined;
  const step = async () => await (jobs ??= await open()).step();
  for (let untilMs = clock.nowMs() + STALL_MS_MAX; clock.nowMs() < untilMs && !isClosed();) {
    const before = jobs?.progress;
    const stepping = step().catch(() => false);
    if (!await withLimit(clock, untilMs - clock.nowMs(), stepping) || await stepping) return;
    if (jobs?.progress === before) await sleep(clock, POLL_MS);
    if (jobs?.progress !== before) untilMs = clock.nowMs() + STALL_MS_MAX;
  }
}

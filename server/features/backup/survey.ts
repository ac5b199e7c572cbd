/**
 * The questions of one round: how far is each partition? It also notes which segments a moment of these answers names.
 *
 * @module
 */

import { Backoff, sleep } from "../../../world/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import {
  type AppliedCommand,
  isBackedUp,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import type { BackupContext, LogEnd } from "./backup_calls.ts";

/** Partitions in one call. Its two sides take about a millisecond each. */
const QUERY_BATCH_SIZE = 1024;
/** How long steps 2 and 3 wait for a leader, milliseconds. While they wait, outputs get ahead of their inputs. */
const LATER_STEP_MS = 1000;
/** Before a leader is called again. */
const BACKOFF = new Backoff({ minMs: 10, maxMs: 1000 });

/** A log without records. */
export const NO_END: LogEnd = { position: 0, offset: 0, bytes: 0 };

/** Where a partition ends. */
export interface PartitionEnd extends LogEnd {
  readonly segment: number;
}

/** One partition in a round. */
export interface Surveyed {
  readonly info: PartitionInfo;
  /**
   * ⛔ M6. Its segments before step 1, without those that had their objects, and all that began since. Compaction and retention
   * change the list in metadata, and not this one. The last one is open.
   */
  readonly segments: SegmentInfo[];
  /** The beginning of its open segment, until it has answered. A topic that was imported meanwhile has sealed ones before. */
  first: PartitionEnd;
  second: PartitionEnd;
  isUnresponsive: boolean;
}

/** Since when something has failed for each partition, by the node's clock. */
export type FailingSince = Map<string, number>;

/** ⛔ Make it after metadata was refreshed in this round, and {@link close} it. */
export class Survey {
  readonly partitions: Map<string, Surveyed> = new Map();
  readonly indexBefore: number;
  readonly close: () => void;
  readonly #context: BackupContext;
  readonly #unresponsiveSinceMs: FailingSince;
  readonly #signal: AbortSignal;
  /** Those that were not backed up when they were first seen. */
  readonly #excluded: Set<PartitionInfo> = new Set();
  /** Why the answers make no moment. */
  #flaw: string | null = null;

  constructor(
    context: BackupContext,
    own: { unresponsiveSinceMs: FailingSince; signal: AbortSignal },
  ) {
    this.#context = context;
    this.#unresponsiveSinceMs = own.unresponsiveSinceMs;
    this.#signal = own.signal;
    this.indexBefore = context.machine.index;
    for (const info of context.metadata.state.partitions.values()) this.#add(info);
    for (const name of own.unresponsiveSinceMs.keys()) {
      if (!this.partitions.has(name)) own.unresponsiveSinceMs.delete(name);
    }
    this.close = context.machine.follow((applied) => this.#onApplied(applied));
  }

  /** Step 1. It waits for failovers. */
  queryFirstPass(): Promise<void> {
    return this.#ask([...this.partitions.values()], "first", Infinity);
  }

  /**
   * Steps 2 and 3. ⛔ M1: what says "done" is older than what was done. Otherwise `invoices` answers, a consumer writes an
   * invoice and commits its order, `$offsets` answers, and the restored order is done without its invoice.
   */
  async askAgain(): Promise<void> {
    await this.#confirm();
    const cursors = this.partitions.get(INTERNAL_OFFSETS_TOPIC);
    if (cursors !== undefined) {
      await this.#ask([cursors], "second", LATER_STEP_MS);
      cursors.first = cursors.second;
      await this.#confirm();
    }
    const others = [...this.partitions.values()].filter(({ info }) =>
      info.name !== INTERNAL_OFFSETS_TOPIC
    );
    await this.#ask(others, "second", LATER_STEP_MS);
  }

  /** Returns the partitions that metadata has now. @throws {UnavailableError} if the round must begin anew. */
  result(): Surveyed[] {
    if (this.#flaw !== null) throw new UnavailableError(this.#flaw);
    const result: Surveyed[] = [];
    for (const { name, topic } of this.#context.metadata.state.partitions.values()) {
      if (!isBackedUp(topic)) continue;
      const surveyed = this.partitions.get(name);
      if (surveyed === undefined) throw new UnavailableError(`${name} has just joined the backup`);
      result.push(surveyed);
    }
    return result;
  }

  #add(info: PartitionInfo): void {
    if (!isBackedUp(info.topic)) this.#excluded.add(info);
    if (this.#excluded.has(info)) return;
    const start = { ...NO_END, segment: openSegmentOf(info).number };
    const segments = info.segments.filter(({ stored }) => stored === null);
    this.partitions.set(info.name, {
      info,
      segments,
      first: start,
      second: start,
      isUnresponsive: false,
    });
  }

  #onApplied(applied: AppliedCommand | null): void {
    if (applied === null) this.#flaw = "a snapshot has replaced this node's metadata";
    for (const change of this.#flaw === null ? applied!.changes : []) {
      if (change.kind !== "partition") continue;
      const info = this.#context.metadata.state.partitions.get(change.partition);
      const known = this.partitions.get(change.partition);
      if (info === undefined) this.partitions.delete(change.partition);
      else if (known === undefined) this.#add(info);
      else if (known.segments.at(-1) !== openSegmentOf(info)) {
        // It may have answered more than it has now.
        if (known.segments.at(-1)!.mayHaveLost) this.#flaw = `${info.name} may have lost messages`;
        known.segments.push(openSegmentOf(info));
      }
    }
  }

  /** ⛔ M2. Otherwise a leader that was deposed, and doesn't know it, says 900 when its successor has acknowledged 950. */
  #confirm(): Promise<void> {
    return this.#context.metadata.refresh();
  }

  /** Each answer has all that was acknowledged before the confirmation that precedes this call. */
  async #ask(
    partitions: readonly Surveyed[],
    step: "first" | "second",
    patienceMs: number,
  ): Promise<void> {
    const { clock, random, silentMs } = this.#context;
    const deadlineMs = clock.nowMs() + patienceMs, sinceMs = this.#unresponsiveSinceMs;
    let left = partitions.map((partition) => ({ partition, open: partition.segments.at(-1)! }));
    for (let failures = 1; left.length > 0; failures++) {
      const ends = await this.#queryLeaders(left);
      left = left.filter(({ open, partition }) => {
        const { name } = partition.info, { number } = partition.segments.at(-1)!;
        // If it is sealed by now, all that was acknowledged in it is before the next one.
        const end = ends.get(open) ??
          (number > open.number ? { ...NO_END, segment: number } : null);
        if (end !== null) partition[step] = end;
        if (end !== null || this.partitions.get(name) !== partition) {
          sinceMs.delete(name);
          return false;
        }
        if (!sinceMs.has(name)) sinceMs.set(name, clock.nowMs());
        partition.isUnresponsive ||= clock.nowMs() - sinceMs.get(name)! >= silentMs;
        return !partition.isUnresponsive;
      });
      if (left.length === 0) return;
      if (this.#flaw !== null || clock.nowMs() > deadlineMs) {
        throw new UnavailableError(this.#flaw ?? `${left[0]!.partition.info.name} has no leader`);
      }
      await sleep(clock, Math.min(BACKOFF.delayMs(failures, random), silentMs / 4), this.#signal);
      await this.#confirm();
    }
  }

  async #queryLeaders(
    asked: readonly { partition: Surveyed; open: SegmentInfo }[],
  ): Promise<Map<SegmentInfo, PartitionEnd>> {
    const { call, clock, isLive } = this.#context;
    const ends = new Map<SegmentInfo, PartitionEnd>();
    const byLeader = Map.groupBy(asked, ({ open }) => open.leader);
    await Promise.all([...byLeader].map(async ([node, led]) => {
      for (let at = 0; at < led.length && isLive(node); at += QUERY_BATCH_SIZE) {
        if (at > 0) await clock.turns.next("background");
        const some = led.slice(at, at + QUERY_BATCH_SIZE);
        const names = some.map(({ open, partition }) =>
          [partition.info.name, open.number] as const
        );
        const answers = await call(node, "ends", names).catch(() => null);
        if (answers === null) return;
        for (const [i, { open }] of some.entries()) {
          if (answers[i]) ends.set(open, { ...answers[i], segment: open.number });
        }
      }
    }));
    return ends;
  }
}

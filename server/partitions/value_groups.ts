/**
 * Appends the values of text clients. What arrives for a partition in one turn of the event loop is one append, as in
 * `appends.ts`.
 *
 * With thousands of partitions each message is an append of its own. So the usual way has no promise, and looks a partition up
 * once: a writer of this node takes the values from where the client has them, or they join one list for their leader's node
 * (`forwarded_values.ts`). Whatever has to wait or to be tried again goes the way of {@link appendTo}.
 *
 * @module
 */

import { type AppendWaiter, RecordBatchBuilder } from "../../storage/mod.ts";
import { listOf, prefetcher } from "../../world/mod.ts";
import type { Values, ValueSink } from "../messages/mod.ts";
import { appendTo, COPIED_BYTES_MAX, GROUP_BYTES_MAX } from "./appends.ts";
import { type ForwardedAppend, ForwardedValues } from "./forwarded_values.ts";
import { type Lane, Lanes } from "./lanes.ts";
import { Outcomes } from "./outcomes.ts";
import { isNotLeading, type Routes } from "./routing/routes.ts";

/**
 * Values of one client, which waits for them without a promise. They must not change before it has the answer: the offset
 * of the first one, or why none is appended. `addTo` is called soon, and again for each further attempt. ⛔ None of the
 * methods may throw.
 */
export interface ValueAppend extends AppendWaiter, Values {
  /** The number of their partition in its topic. */
  readonly index: number;
  /** How many there are. */
  readonly count: number;
  /** At most so many. */
  readonly lengthBytes: number;
}

/** A group, its writer, and what that has. */
const prefetchGroups = prefetcher<ValueGroup>(3, (groups, { depth, end, start }) => {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= groups[at]!.prefetch(depth);
  return bits;
});

/** One per node. */
export class ValueGroups {
  readonly forwarded: ForwardedValues;
  readonly #lanes: Lanes;
  readonly #routes: Routes;
  /** What the next microtask appends. There may be thousands of partitions, so they share it. */
  #turn: ValueAppend[] = listOf();
  #turnLanes: Lane[] = listOf();
  readonly #outcomes: Outcomes<ValueGroup> = new Outcomes((group) => this.#passOn(group));

  constructor(routes: Routes) {
    this.#routes = routes;
    this.#lanes = new Lanes(routes);
    this.forwarded = new ForwardedValues(routes, this.#lanes);
  }

  /** Appends values of a client, together with those of others. Returns false, and does nothing, for an unknown partition. */
  append(topic: string, append: ValueAppend): boolean {
    const lane = this.#lanes.get(topic, append.index);
    if (lane === undefined) return false;
    this.#turnLanes.push(lane);
    if (this.#turn.push(append) === 1) queueMicrotask(this.#appendTurn);
    return true;
  }

  /** Ends the turn. */
  #takeGroups(): ValueGroup[] {
    const appends = this.#turn, lanes = this.#turnLanes;
    this.#turn = listOf();
    this.#turnLanes = listOf();
    const groups: ValueGroup[] = listOf();
    for (let index = 0; index < appends.length; index++) {
      const append = appends[index]!, lane = lanes[index]!;
      const isLong = append.lengthBytes > COPIED_BYTES_MAX;
      const known = isLong || lane.group >= groups.length ? undefined : groups[lane.group];
      if (known?.lane === lane && known.lengthBytes + append.lengthBytes <= GROUP_BYTES_MAX) {
        known.add(append);
        continue;
      }
      if (!isLong) lane.group = groups.length;
      groups.push(new ValueGroup(this.#outcomes, lane, append));
    }
    return groups;
  }

  readonly #appendTurn = (): void => {
    const groups = this.#takeGroups();
    for (let index = 0; index < groups.length; index++) {
      prefetchGroups(groups, index);
      const group = groups[index]!;
      // Whatever is wrong with one partition, the others wait for the same microtask.
      try {
        this.#append(group);
      } catch (error) {
        group.refuse(error);
      }
    }
    this.forwarded.send();
  };

  #append(group: ValueGroup): void {
    const lane = this.#lanes.renewed(group.lane);
    if (lane === undefined || lane.isCompacted) return this.#appendLater(group);
    group.lane = lane;
    const writer = this.#lanes.writerOf(lane);
    if (writer !== null) {
      group.baseOffset = writer.baseOffset;
      writer.appendFor(group, group);
    } else if (!this.forwarded.add(lane, group)) this.#appendLater(group);
  }

  #appendLater(group: ValueGroup): void {
    const records = new RecordBatchBuilder(group.lengthBytes);
    group.addTo(records);
    appendTo(this.#routes, group.lane.partition, records).then(
      ([firstOffset]) => group.answer(firstOffset as number),
      (error) => group.refuse(error),
    );
  }

  #passOn(group: ValueGroup): void {
    const { outcome } = group;
    if (typeof outcome === "number") {
      if (this.#routes.hasUnavailable) this.#routes.succeeded(group.lane.segment);
      group.answer(outcome);
    } else if (isNotLeading(outcome)) this.#appendLater(group);
    else group.refuse(outcome);
  }
}

/** The values of one or more clients for a partition. They stay where their clients have them. */
class ValueGroup implements ForwardedAppend {
  lane: Lane;
  count: number;
  lengthBytes: number;
  /** What must be added to the offset that it is told. */
  baseOffset = 0;
  /** The answer to its first attempt. */
  outcome: unknown = null;
  readonly #outcomes: Outcomes<ValueGroup>;
  readonly #first: ValueAppend;
  #others: ValueAppend[] | null = null;

  constructor(outcomes: Outcomes<ValueGroup>, lane: Lane, first: ValueAppend) {
    this.lane = lane;
    this.count = first.count;
    this.lengthBytes = first.lengthBytes;
    this.#outcomes = outcomes;
    this.#first = first;
  }

  prefetch(depth: number): number {
    if (depth > 0) return this.lane.writer?.prefetchAppend(depth - 1) ?? 0;
    return this.count + Number(this.#others === null) + this.#first.lengthBytes + this.lane.number;
  }

  add(append: ValueAppend): void {
    (this.#others ??= listOf()).push(append);
    this.count += append.count;
    this.lengthBytes += append.lengthBytes;
  }

  addTo(sink: ValueSink): void {
    this.#first.addTo(sink);
    if (this.#others === null) return;
    for (const append of this.#others) append.addTo(sink);
  }

  resolve(firstOffset: number): void {
    this.#outcomes.note(this, this.baseOffset + firstOffset);
  }

  reject(error: unknown): void {
    this.#outcomes.note(this, error);
  }

  /** Tells each client where its values begin. One that is answered may have others at once, so it is asked before. */
  answer(firstOffset: number): void {
    let next = firstOffset + this.#first.count;
    this.#first.resolve(firstOffset);
    if (this.#others === null) return;
    for (const append of this.#others) {
      const offset = next;
      next += append.count;
      append.resolve(offset);
    }
  }

  refuse(error: unknown): void {
    this.#first.reject(error);
    for (const append of this.#others ?? []) append.reject(error);
  }
}

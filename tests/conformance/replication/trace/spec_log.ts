/**
 * One partition's metadata and records in the specification's representation: `meta`, and a number per message.
 *
 * @module
 */

import type { Command } from "../../../../server/metadata/mod.ts";
import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";

/** The trace contains an event or value that the specification does not model. */
export class UntranslatableError extends Error {}

/** A command of `meta`. */
export interface MetaCommand {
  /** The Raft index. */
  index: number;
  op: "open" | "begin" | "seal";
  /** The segment that the command seals or starts to seal, or 0 if it creates the partition. */
  segment: number;
  length: number;
  count: number;
  /** The leader of the segment that the command opens. */
  leader: number;
  replicas: readonly number[];
  /** Whether its commit has been emitted as a step. */
  isTold: boolean;
}

/** The next segment's leader and replica set in a seal, or 0 and an empty set if unknown. */
export interface NextSegment {
  other: number;
  set: readonly number[];
}

type Learnt = TraceEvent & { kind: "learn" };

/** Tracks the metadata commands and records of one trace for the translator. */
export class SpecLog {
  readonly commands: MetaCommand[] = [];
  readonly #events: readonly TraceEvent[];
  readonly #partition: string;
  /** Each record and its number in the specification (0 for cursor moves), by segment and position. */
  readonly #records: Map<number, { record: number; id: number }[]> = new Map();
  #appended = 0;
  #isSyncedByDefault = true;
  #firstRetained = 0;

  constructor(events: readonly TraceEvent[], partition: string) {
    this.#events = events;
    this.#partition = partition;
    const start = events.find((event) => event.kind === "restart");
    if (start?.kind === "restart") this.#isSyncedByDefault = start.durability === "each";
  }

  /** Adds a command. Returns false if the specification does not model it, or if it has no effect. */
  learn({ index, command, isDone }: Learnt): boolean {
    if (!isDone || partitionOf(command) !== this.#partition) return false;
    if (command.kind === "trimPartition") this.#firstRetained = command.firstSegment;
    if (command.kind === "deleteTopic") throw new UntranslatableError("the topic is deleted");
    const isOpened = this.commands.length > 0;
    if (this.commands.some((known) => known.index === index)) return true;
    const rest = { index, length: 0, count: 0, leader: 0, replicas: [], isTold: false };
    if (command.kind === "createTopic" && !isOpened) {
      const { durability, firstSegment, partitions: [first] } = command;
      const { leader, replicas } = first!;
      if (firstSegment !== 1) {
        throw new UntranslatableError("the topic reuses a deleted topic's name");
      }
      const isSynced = durability === null ? this.#isSyncedByDefault : durability === "each";
      if (!isSynced) throw new UntranslatableError("the topic does not use fsync");
      this.commands.push({ ...rest, op: "open", segment: 0, leader, replicas });
      return true;
    }
    if (!isOpened) return false;
    const { segment } = command as { segment: number };
    if (command.kind === "beginSeal") {
      const isAgain = this.commands.some(({ op, segment: s }) => op === "begin" && s === segment);
      if (isAgain) return false;
      this.commands.push({ ...rest, op: "begin", segment });
      return true;
    }
    if (command.kind !== "sealSegment") return false;
    const { length, count, nextLeader: leader, nextReplicas: replicas } = command;
    this.#mustBeSpecs(segment, { leader, replicas });
    this.commands.push({ ...rest, op: "seal", segment, length, count, leader, replicas });
    return true;
  }

  #mustBeSpecs(segment: number, next: { leader: number; replicas: readonly number[] }): void {
    const opening = this.#opening(segment)!;
    if (next.replicas.length !== opening.replicas.length) {
      throw new UntranslatableError("the replication factor changes");
    }
    if (next.leader === opening.leader && next.replicas.length > 1) {
      throw new UntranslatableError("the same node leads the next segment");
    }
  }

  /** Returns the command that opened a segment. */
  #opening(segment: number): MetaCommand | undefined {
    return this.commands.find(({ op, segment: sealed }) =>
      op !== "begin" && sealed === segment - 1
    );
  }

  /** Returns the open segment after the given number of commands. */
  openAt(known: number): number {
    return 1 + this.commands.slice(0, known).filter(({ op }) => op === "seal").length;
  }

  isSealedAt(segment: number, known: number): boolean {
    return segment < this.openAt(known);
  }

  /** Returns a segment's sealed length, or 0 if no seal has committed. */
  lengthOf(segment: number): number {
    return this.commands.find(({ op, segment: s }) => op === "seal" && s === segment)?.length ?? 0;
  }

  /** Returns the open, non-sealing segment that a node leads after the given number of commands, or 0. */
  ledBy(node: number, known: number): number {
    const open = this.openAt(known);
    const isSealing = this.commands[known - 1]?.op === "begin";
    return !isSealing && this.#opening(open)?.leader === node ? open : 0;
  }

  holds(node: number, segment: number): boolean {
    return this.#opening(segment)?.replicas.includes(node) ?? false;
  }

  isAlone(segment: number): boolean {
    return this.#opening(segment)?.replicas.length === 1;
  }

  isTrimmed(segment: number): boolean {
    return segment < this.#firstRetained;
  }

  append(segment: number, position: number, records: readonly number[]): void {
    const known = this.#records.get(segment) ?? [];
    this.#records.set(segment, known);
    if (position !== known.length) throw new UntranslatableError("a position is overwritten");
    for (const record of records) known.push({ record, id: record > 0 ? ++this.#appended : 0 });
  }

  /** Removes records that a segment's only replica has lost. */
  truncate(segment: number, length: number): void {
    const known = this.#records.get(segment);
    if (known && known.length > length) known.length = length;
  }

  /** Returns the numbers of the messages from an offset on. 0 marks a message that differs from the written one. */
  entriesOf(segment: number, offset: number, records: readonly number[]): number[] {
    const entries = (this.#records.get(segment) ?? []).filter(({ id }) => id > 0);
    return records.map((record, i) => {
      const entry = entries[offset + i];
      return entry?.record === record ? entry.id : 0;
    });
  }

  /** Returns the next segment's placement from the seal that will commit, if that seal is of this kind. */
  sealOf(segment: number, by: "leader" | "failover"): NextSegment {
    for (const event of this.#events) {
      if (event.kind !== "learn" || !event.isDone) continue;
      const { command } = event;
      if (command.kind !== "sealSegment" || command.partition !== this.#partition) continue;
      if (command.segment !== segment) continue;
      if ((command.expectedNodeEpoch === null) !== (by === "failover")) break;
      return { other: command.nextLeader, set: command.nextReplicas };
    }
    return { other: 0, set: [] };
  }
}

/** Returns the partition that a command refers to. A topic's first partition has the topic's name. */
function partitionOf(command: Command): string | null {
  if ("partition" in command) return command.partition;
  return "topic" in command ? command.topic : null;
}

/**
 * The true history of all topics, from the nodes' trace events: each command of the metadata log once, in order, and
 * every record that any writer appended. What clients were told is compared with it, even after entries were trimmed
 * and topics deleted.
 *
 * A topic name has a new _life_ each time that the topic is deleted and created again. The number of its first segment
 * identifies a life.
 *
 * @module
 */

import {
  type Change,
  type Command,
  isFolded,
  logStartOffsetOf,
  MetadataState,
  type PartitionInfo,
  type SegmentInfo,
} from "../../server/metadata/mod.ts";
import { recordOfEntry, type TraceEvent } from "../../server/replication/segment/mod.ts";

/** Everything that was appended to one segment. */
export interface SegmentHistory {
  readonly topic: string;
  readonly number: number;
  /** The number of the first segment of the life that it belongs to. */
  readonly born: number;
  readonly baseOffset: number;
  /** What its writer appended, by position. Entries are positive numbers, moves of cursors are not. */
  readonly records: number[];
  /** How many records are committed, and how many of them are entries. */
  readonly committed: { length: number; entries: number };
  /** The number of entries. `null` while the segment is open. */
  count: number | null;
  /** When it was sealed, by the clock of the node that sealed it. 0 while it is open. */
  sealedMs: number;
  /** Whether its seal says that acknowledged entries may be missing. */
  mayHaveLost: boolean;
}

/** Where an entry was appended: it is entry `index` of the segment. */
export interface Place {
  readonly segment: SegmentHistory;
  readonly index: number;
}

/** A topic from its registration to its deletion. */
export interface Life {
  readonly topic: string;
  readonly born: number;
  /** Ordered by number. */
  readonly segments: SegmentHistory[];
  /** Whether this life has not been deleted. */
  isCurrent: boolean;
}

/** The oldest segments of a topic, after they were trimmed. */
export interface TrimmedSegments {
  readonly topic: PartitionInfo;
  readonly firstOffset: number;
  readonly removed: readonly SegmentHistory[];
}

/** Callbacks, called when something happens. */
export interface GroundTruthOptions {
  onTrim: (trim: TrimmedSegments) => void;
  /** Called once with each command that has changed metadata, after it was applied. */
  onCommand?: (command: Command) => void;
  onFailure: (message: string) => void;
}

/** One per simulation. */
export class GroundTruth {
  /** The metadata after the last command that any node has applied. */
  readonly state = new MetadataState();
  readonly #lives = new Map<string, Life[]>();
  readonly #segments = new Map<string, SegmentHistory>();
  readonly #options: GroundTruthOptions;
  /** The number of each topic's first segment. ⛔ It never decreases. */
  readonly #firstLeft = new Map<string, number>();
  #index = 0;
  #trimmed = 0;
  #deleted = 0;
  #swaps = 0;

  constructor(options: GroundTruthOptions) {
    this.#options = options;
  }

  /** How many segments were trimmed. */
  get trimmed(): number {
    return this.#trimmed;
  }

  /** How often a new log has replaced segments. */
  get swaps(): number {
    return this.#swaps;
  }

  /** How many topics were deleted. */
  get deleted(): number {
    return this.#deleted;
  }

  /** Takes a trace event of a node. */
  onEvent(event: TraceEvent): void {
    switch (event.kind) {
      case "learn":
        return this.#learn(event);
      case "append":
        return this.#append(event);
      case "commit":
        return this.#commit(event);
      case "openWriter":
        return this.#openWriter(event);
    }
  }

  /** All lives of a topic, the oldest first. */
  livesOf(topic: string): readonly Life[] {
    return this.#lives.get(topic) ?? [];
  }

  /** The current life of a topic, if the topic exists. */
  currentOf(topic: string): Life | undefined {
    return this.livesOf(topic).findLast((life) => life.isCurrent);
  }

  /** The offset after the last committed entry of a topic. */
  highWatermarkOf(topic: string): number {
    const open = this.currentOf(topic)?.segments.at(-1);
    return open ? open.baseOffset + open.committed.entries : 0;
  }

  /** The segment with that number, if it was ever opened. */
  segment(topic: string, number: number): SegmentHistory | undefined {
    return this.#segments.get(`${topic}/${number}`);
  }

  /** Where each entry was appended, in any life of the topic. */
  placesOf(topic: string): Map<number, Place> {
    const places = new Map<number, Place>();
    for (const { segments } of this.livesOf(topic)) {
      for (const segment of segments) {
        let index = 0;
        for (const record of segment.records) {
          if (record > 0) places.set(record, { segment, index: index++ });
        }
      }
    }
    return places;
  }

  #learn({ index, command, isDone }: TraceEvent & { kind: "learn" }): void {
    // Another node has already reported this command. tests/conformance/replication checks that both reports are equal.
    if (index <= this.#index) return;
    this.#index = index;
    const changes: Change[] = [];
    const { ok } = this.state.apply(command, changes);
    if (ok !== isDone) {
      this.#options.onFailure(
        `only one node has ${isDone ? "applied" : "rejected"} command ${index}`,
      );
    }
    if (ok && command.kind === "replaceSegments") this.#swaps++;
    for (const change of changes) if (change.kind === "partition") this.#look(change.partition);
    if (changes.length > 0) this.#options.onCommand?.(command);
  }

  #look(name: string): void {
    const lives = this.#lives.get(name) ?? [];
    this.#lives.set(name, lives);
    const topic = this.state.partitions.get(name);
    const current = lives.findLast(({ isCurrent }) => isCurrent);
    if (current && current.born !== topic?.topicEpoch) {
      current.isCurrent = false;
      this.#deleted++;
    }
    if (topic === undefined) return;
    let life = this.currentOf(name);
    if (life === undefined) {
      life = { topic: name, born: topic.topicEpoch, segments: [], isCurrent: true };
      lives.push(life);
    }
    // Only the last two segments can have changed.
    for (const info of topic.segments.slice(-2)) if (!isFolded(info)) this.#lookAt(life, info);
    // The last sealed one is missing in metadata if it was sealed without entries.
    const sealed = life.segments.at(-2);
    if (sealed) sealed.count ??= 0;
    this.#lookAtFirst(topic);
  }

  #lookAt(life: Life, info: SegmentInfo): void {
    const key = `${life.topic}/${info.number}`;
    let segment = this.#segments.get(key);
    if (segment === undefined) {
      segment = {
        topic: life.topic,
        number: info.number,
        born: life.born,
        baseOffset: info.baseOffset,
        records: [],
        committed: { length: 0, entries: 0 },
        count: null,
        sealedMs: 0,
        mayHaveLost: false,
      };
      this.#segments.set(key, segment);
      life.segments.push(segment);
    }
    segment.count = info.count;
    segment.sealedMs = info.sealedMs;
    segment.mayHaveLost = info.mayHaveLost;
  }

  #lookAtFirst(topic: PartitionInfo): void {
    const first = topic.segments[0]!.number;
    const before = this.#firstLeft.get(topic.name) ?? topic.topicEpoch;
    this.#firstLeft.set(topic.name, first);
    if (first < before) {
      this.#options.onFailure(
        `${topic.name} begins at segment ${first}, but was trimmed up to ${before}`,
      );
    }
    const from = Math.max(before, topic.topicEpoch);
    if (first <= from) return;
    // Segments without entries are dropped at any time.
    const removed = this.currentOf(topic.name)!.segments.slice(
      from - topic.topicEpoch,
      first - topic.topicEpoch,
    ).filter(({ count }) => count !== 0);
    if (removed.length === 0) return;
    this.#trimmed += removed.length;
    this.#options.onTrim({ topic, firstOffset: logStartOffsetOf(topic), removed });
  }

  #append(event: TraceEvent & { kind: "append" }): void {
    const segment = this.segment(event.partition, event.segment);
    if (segment === undefined) {
      return this.#options.onFailure(
        `a writer appends to ${event.partition}/${event.segment}, which was never opened`,
      );
    }
    const { records } = segment;
    // The only replica's writer resumes after a restart, where its log ends on disk.
    if (event.position < records.length) records.length = event.position;
    for (const record of event.records) records.push(record);
  }

  /**
   * After a failed write, the log on disk can be shorter than what was appended. Its length is known when it is
   * reopened.
   */
  #openWriter(event: TraceEvent & { kind: "openWriter" }): void {
    const segment = this.segment(event.partition, event.segment);
    if (segment === undefined) return;
    if (event.length < segment.records.length) segment.records.length = event.length;
    // The only replica has committed everything that it holds.
    this.#commit(event);
  }

  #commit(
    { partition, segment: number, length }: { partition: string; segment: number; length: number },
  ) {
    const { committed, records } = this.segment(partition, number)!;
    for (; committed.length < length; committed.length++) {
      if (records[committed.length]! > 0) committed.entries++;
    }
  }
}

/** The number that represents an entry in a {@link SegmentHistory}. */
export function recordOf(value: string): number {
  const bytes = new TextEncoder().encode(value);
  return recordOfEntry(bytes, 0, bytes.length);
}

/** The offset of an entry in its topic. */
export function offsetOf({ segment, index }: Place): number {
  return segment.baseOffset + index;
}

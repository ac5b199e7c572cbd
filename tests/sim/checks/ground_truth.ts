/**
 * The actual history of all topics, built from the nodes' trace events: each command of the
 * metadata log once and in order, and every record that any leader appended. Client responses are
 * checked against it, even after messages are trimmed and topics are deleted.
 *
 * A topic name starts a new _life_ each time the topic is recreated. The topic epoch identifies a
 * life.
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
} from "../../../server/metadata/mod.ts";
import { recordOfEntry, type TraceEvent } from "../../../server/replication/segment/mod.ts";

/** Everything that was appended to one segment. */
export interface SegmentHistory {
  readonly topic: string;
  readonly number: number;
  /** The topic epoch of the segment's topic. */
  readonly firstSegment: number;
  readonly baseOffset: number;
  /**
   * The records that its leader appended, by position. Messages are positive numbers; cursor
   * records are not.
   */
  readonly records: number[];
  /** Number of committed records, and number of messages among them. */
  readonly committed: { length: number; entries: number };
  /** The number of messages. `null` while the segment is open. */
  count: number | null;
  /** The seal time, by the clock of the node that sealed the segment. 0 while it is open. */
  sealedMs: number;
  /** Whether the seal reports possible data loss. */
  mayHaveLost: boolean;
}

/** The location of an appended message: a segment, and the message's index in it. */
export interface MessageLocation {
  readonly segment: SegmentHistory;
  readonly index: number;
}

/** A topic from its creation to its deletion. */
export interface TopicLife {
  readonly topic: string;
  readonly firstSegment: number;
  /** Ordered by number. */
  readonly segments: SegmentHistory[];
  /** True until the topic is deleted. */
  isCurrent: boolean;
}

/** The oldest segments of a topic, after they were trimmed. */
export interface TrimmedSegments {
  readonly topic: PartitionInfo;
  readonly firstOffset: number;
  readonly removed: readonly SegmentHistory[];
}

/** Options of {@link GroundTruth}. */
export interface GroundTruthOptions {
  /** An empty state of the newest build in the cluster. Default: of the working tree. */
  state?: MetadataState;
  onTrim: (trim: TrimmedSegments) => void;
  /** Called once with each command that has changed metadata, after it was applied. */
  onCommand?: (command: Command) => void;
  onFailure: (message: string) => void;
}

/** Owns the actual history of one simulation. It receives the trace events of all nodes. */
export class GroundTruth {
  /** The metadata after the last command that any node has applied. */
  readonly state: MetadataState;
  readonly #lives = new Map<string, TopicLife[]>();
  readonly #segments = new Map<string, SegmentHistory>();
  readonly #options: GroundTruthOptions;
  /** The number of each topic's oldest retained segment. It never decreases. */
  readonly #firstLeft = new Map<string, number>();
  #index = 0;
  #trimmed = 0;
  #deleted = 0;
  #swaps = 0;

  constructor(options: GroundTruthOptions) {
    this.#options = options;
    this.state = options.state ?? new MetadataState();
  }

  /** Number of trimmed segments. */
  get trimmed(): number {
    return this.#trimmed;
  }

  /** Number of times that compaction has replaced segments. */
  get swaps(): number {
    return this.#swaps;
  }

  /** Number of deleted topics. */
  get deleted(): number {
    return this.#deleted;
  }

  /** Handles a node's trace event. */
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

  /** Returns all lives of a topic, oldest first. */
  livesOf(topic: string): readonly TopicLife[] {
    return this.#lives.get(topic) ?? [];
  }

  /** The current life of a topic, if the topic exists. */
  currentOf(topic: string): TopicLife | undefined {
    return this.livesOf(topic).findLast((life) => life.isCurrent);
  }

  /** Returns the high watermark of a topic. */
  highWatermarkOf(topic: string): number {
    const open = this.currentOf(topic)?.segments.at(-1);
    return open ? open.baseOffset + open.committed.entries : 0;
  }

  /** The segment with that number, if it was ever opened. */
  segment(topic: string, number: number): SegmentHistory | undefined {
    return this.#segments.get(`${topic}/${number}`);
  }

  /** Returns the location of each appended message, in any life of the topic. */
  placesOf(topic: string): Map<number, MessageLocation> {
    const places = new Map<number, MessageLocation>();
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
    // Another node has already reported this command. tests/conformance/replication checks that
    // both reports are equal.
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
    if (current && current.firstSegment !== topic?.topicEpoch) {
      current.isCurrent = false;
      this.#deleted++;
    }
    if (topic === undefined) return;
    let life = this.currentOf(name);
    if (life === undefined) {
      life = { topic: name, firstSegment: topic.topicEpoch, segments: [], isCurrent: true };
      lives.push(life);
    }
    // Only the last two segments can have changed.
    for (const info of topic.segments.slice(-2)) if (!isFolded(info)) this.#lookAt(life, info);
    // The last sealed segment is not in metadata if it was sealed empty.
    const sealed = life.segments.at(-2);
    if (sealed) sealed.count ??= 0;
    this.#lookAtFirst(topic);
  }

  #lookAt(life: TopicLife, info: SegmentInfo): void {
    const key = `${life.topic}/${info.number}`;
    let segment = this.#segments.get(key);
    if (segment === undefined) {
      segment = {
        topic: life.topic,
        number: info.number,
        firstSegment: life.firstSegment,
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
    // Empty segments can be dropped at any time.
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
    // With a single replica, the leader resumes after a restart at the end of its log on disk.
    if (event.position < records.length) records.length = event.position;
    for (const record of event.records) records.push(record);
  }

  /**
   * After a failed write, the log on disk can be shorter than what was appended. Its length is
   * known once it is reopened.
   */
  #openWriter(event: TraceEvent & { kind: "openWriter" }): void {
    const segment = this.segment(event.partition, event.segment);
    if (segment === undefined) return;
    if (event.length < segment.records.length) segment.records.length = event.length;
    // With a single replica, all records in the log are committed.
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

/** Returns the number that represents a message in a {@link SegmentHistory}. */
export function recordOf(value: string): number {
  const bytes = new TextEncoder().encode(value);
  return recordOfEntry(bytes, 0, bytes.length);
}

/** Returns the offset of a message in its topic. */
export function offsetOf({ segment, index }: MessageLocation): number {
  return segment.baseOffset + index;
}

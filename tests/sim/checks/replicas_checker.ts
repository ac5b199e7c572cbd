/**
 * Compares the metadata and the replicas of all nodes.
 *
 * @module
 */

import {
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../../server/metadata/mod.ts";
import {
  logNameOf,
  parseSegmentLogName,
  segmentLogName,
  targetOf,
} from "../../../server/replication/segment/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { type Log, RecordReader } from "../../../storage/mod.ts";
import { type ObservedSeal, ReportedLosses } from "./reported_losses.ts";
import type { Machine } from "../machine.ts";
import { concatBytes } from "../../../world/mod.ts";

const READ_BYTES = 1024 * 1024;

/** The seal of a segment as it was first observed. It never changes. */
interface Seal {
  count: number;
  length: number;
  seenBy: string;
}

/**
 * Compares each node's metadata with all earlier observations. The simulation calls it
 * periodically.
 */
export class MetadataChecker {
  readonly #seals = new Map<string, Seal>();
  readonly #writers = new Map<string, string>();
  /** The shared cursor in the latest observed seal, by topic and topic epoch. */
  readonly #cursors = new Map<string, { segment: number; offset: number }>();
  readonly #onFailure: (message: string) => void;
  readonly #nowMs: () => number;
  /** The seals by topic, in the order in which they were observed. */
  readonly #seen = new Map<string, ObservedSeal[]>();
  #alarms = 0;

  constructor(nowMs: () => number, onFailure: (message: string) => void) {
    this.#nowMs = nowMs;
    this.#onFailure = onFailure;
  }

  /** Returns the possible data loss that a topic's seals report. */
  lossesOf(topic: string): ReportedLosses {
    return new ReportedLosses(this.#seen.get(topic) ?? []);
  }

  /** Number of seals that report possible data loss. */
  get alarms(): number {
    return this.#alarms;
  }

  /** Number of observed sealed segments. */
  get sealed(): number {
    return this.#seals.size;
  }

  check(machine: Machine): void {
    if (!machine.node) return;
    for (const topic of machine.node.inspect().metadata.partitions.values()) {
      // Only the last segments can have changed. `checkAll()` compares the others at the end.
      for (const segment of topic.segments.slice(-3)) this.#checkSegment(machine, topic, segment);
    }
  }

  checkAll(machine: Machine): void {
    if (!machine.node) return;
    for (const topic of machine.node.inspect().metadata.partitions.values()) {
      for (const segment of topic.segments) this.#checkSegment(machine, topic, segment);
    }
  }

  #checkSegment(machine: Machine, topic: PartitionInfo, segment: SegmentInfo): void {
    const name = `${topic.name}/${segment.number}`;
    if (segment.replicas.length > 1) {
      const writer = this.#writers.get(name) ?? segment.leaderNodeEpoch;
      this.#writers.set(name, writer);
      if (writer !== segment.leaderNodeEpoch) {
        this.#onFailure(`${name} has two writers in metadata`);
      }
    }
    // Compaction merges segments.
    if (segment.count === null || segment.length === null || segment.generation > 0) return;
    const { count, length } = segment;
    const seal = this.#seals.get(name) ?? { count, length, seenBy: machine.host };
    if (seal.count !== count || seal.length !== length) {
      this.#onFailure(
        `${name} is sealed at ${count}/${length} on ${machine.host}, ` +
          `but at ${seal.count}/${seal.length} on ${seal.seenBy}`,
      );
    }
    if (!this.#seals.has(name)) this.#checkNewSeal(topic, segment);
    this.#seals.set(name, seal);
  }

  #checkNewSeal(topic: PartitionInfo, segment: SegmentInfo): void {
    if (segment.mayHaveLost) this.#alarms++;
    const { number, mayHaveLost } = segment;
    const seen = this.#seen.get(topic.name) ?? [];
    seen.push({ number, mayHaveLost, atMs: this.#nowMs() });
    this.#seen.set(topic.name, seen);
    if (segment.number !== openSegmentOf(topic).number - 1) return;
    const { cursor: offset } = topic;
    const key = `${topic.name} ${segment.number}`;
    const life = `${topic.name} ${topic.topicEpoch}`;
    const newest = this.#cursors.get(life) ?? { segment: 0, offset: 0 };
    // A node with lagging metadata can show an older seal after a newer one was observed.
    const isOlder = segment.number < newest.segment;
    if (isOlder ? offset > newest.offset : offset < newest.offset) {
      this.#onFailure(
        `the cursor of ${key} is at ${offset}, but at ${newest.offset} in segment ${newest.segment}`,
      );
    }
    // `DeleteRecords` may have advanced the cursor into the open segment since the seal.
    if (offset > Math.max(segment.baseOffset + segment.count!, topic.deleteRecordsOffset)) {
      this.#onFailure(`the cursor of ${key} at ${offset} is beyond what was committed`);
    }
    if (!isOlder) this.#cursors.set(life, { segment: segment.number, offset });
  }
}

/** Returns a sealed replica on these machines that has the wrong length, or `null`. */
export function findPartialReplica(machines: readonly Machine[]): string | null {
  for (const machine of machines) {
    if (!machine.node) return `${machine.host} does not run`;
    for (const topic of machine.node.inspect().metadata.partitions.values()) {
      const partial = findPartialReplicaOf(topic, [machine]);
      if (partial !== null) return partial;
    }
  }
  return null;
}

/** Returns a sealed replica of one topic that has the wrong length, or `null`. */
export function findPartialReplicaOf(
  topic: PartitionInfo,
  machines: readonly Machine[],
): string | null {
  for (const { host, node, nodeId } of machines) {
    for (const segment of topic.segments) {
      const { length, number, replicas } = segment;
      if (length === null || !replicas.includes(nodeId)) continue;
      const end =
        node?.inspect().store.get(logNameOf(targetOf(topic.name, segment)))?.endPosition ?? 0;
      if (end === length) continue;
      return `${host} holds ${end} of ${length} records of ${topic.name}/${number}`;
    }
  }
  return null;
}

/** Reads all sealed replicas on a machine. Returns the first unreadable one, or `null`. */
export async function findCorruptReplica(machine: Machine): Promise<string | null> {
  if (!machine.node) return `${machine.host} does not run`;
  const { metadata, store } = machine.node.inspect();
  let corrupt: string | null = null; // continues after a failure, because reading a corrupt replica starts its repair
  for (const topic of metadata.partitions.values()) {
    for (const segment of topic.segments) {
      const { length, number, replicas } = segment;
      if (length === null || !replicas.includes(machine.nodeId)) continue;
      const log = store.get(logNameOf(targetOf(topic.name, segment)));
      if (log === undefined) continue; // not created yet, or still being copied
      try {
        await readAll(log);
      } catch (error) {
        corrupt ??= `${topic.name}/${number} on ${machine.host}: ${(error as Error).message}`;
      }
    }
  }
  return corrupt;
}

/** The messages of a topic, and the problems of its replicas. */
export interface TopicContent {
  entries: string[];
  problems: string[];
}

/**
 * Reads a topic from all its replicas, and compares them byte by byte. All `machines` must be up.
 */
export async function readTopic(
  machines: readonly Machine[],
  topic: PartitionInfo,
): Promise<TopicContent> {
  const problems: string[] = [];
  const entries: string[] = [];
  const { name } = topic;
  for (const segment of topic.segments) {
    const content = textsOf(await readReplicas(machines, name, segment, problems));
    if (segment.count !== null && content.length !== segment.count) {
      problems.push(
        `${name}/${segment.number} holds ${content.length} entries, sealed at ${segment.count}`,
      );
    }
    entries.push(...content);
  }
  return { entries, problems };
}

/** Returns a leftover replica of a trimmed or deleted segment, or `null`. */
export function findLeftover(machines: readonly Machine[], state: MetadataState): string | null {
  for (const { host, node } of machines) {
    if (!node) return `${host} does not run`;
    for (const { name } of node.inspect().store.list()) {
      const target = parseSegmentLogName(name);
      if (target !== null && state.isGone(target)) return `${host} still has ${name}`;
    }
  }
  return null;
}

/** Returns a machine whose metadata differs from the snapshot `expected`, or `null`. */
export function findOtherMetadata(
  machines: readonly Machine[],
  expected: Uint8Array,
): string | null {
  for (const { build, host, node } of machines) {
    if (!node) return `${host} does not run`;
    const found = build.metadata.encodeSnapshot(node.inspect().metadata);
    if (found.length !== expected.length || found.some((byte, at) => byte !== expected[at])) {
      return `the metadata of ${host} differs from what was committed`;
    }
  }
  return null;
}

/** Reads a segment from its replicas, and returns the records of the longest one. */
export async function readReplicas(
  machines: readonly Machine[],
  topic: string,
  segment: SegmentInfo,
  problems: string[] = [],
): Promise<Uint8Array> {
  const label = `${topic}/${segment.number}`;
  const { replicas } = segment;
  let best: { host: string; bytes: Uint8Array } | null = null;
  for (const machine of machines) {
    if (!segment.replicas.includes(machine.nodeId)) continue;
    const log = machine.node!.inspect().store.get(segmentLogName(topic, segment.number));
    // A corrupt replica of an open segment is repaired only after the segment is sealed.
    if (machine.isCorrupt && segment.count === null) continue;
    const hasMoved = () => !segment.replicas.includes(machine.nodeId);
    const bytes = await (log && readAll(log).catch((error) => {
      if (!hasMoved()) throw error;
    })) ?? new Uint8Array(0);
    if (hasMoved()) continue;
    const end = log?.endPosition ?? 0;
    if (segment.length !== null && end !== segment.length) {
      problems.push(`${label} has ${end} records on ${machine.host}, sealed at ${segment.length}`);
    }
    if (best) {
      const shorter = Math.min(bytes.length, best.bytes.length);
      const at = bytes.subarray(0, shorter).findIndex((byte, i) => byte !== best!.bytes[i]);
      if (at >= 0) problems.push(`${label} differs at byte ${at}: ${best.host}, ${machine.host}`);
    }
    if (!best || bytes.length > best.bytes.length) best = { host: machine.host, bytes };
  }
  // Its only replica may have moved to a machine that was already read.
  if (best === null && segment.replicas !== replicas) {
    return await readReplicas(machines, topic, segment, problems);
  }
  return best?.bytes ?? new Uint8Array(0);
}

/** Extracts and concatenates the Kafka record batches in encoded log records. */
export function batchesIn(records: Uint8Array): Uint8Array {
  const batches: Uint8Array[] = [];
  const reader = new RecordReader(records);
  while (reader.next()) if (reader.isBatch) batches.push(reader.payload());
  return concatBytes(batches);
}

async function readAll(log: Log): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (let position = log.startPosition; position < log.endPosition;) {
    const run = await log.read(position, { maxBytes: READ_BYTES });
    if (run.count === 0) break;
    parts.push(run.bytes.slice());
    position += run.count;
  }
  return concatBytes(parts);
}

function textsOf(bytes: Uint8Array): string[] {
  const decoder = new TextDecoder();
  const messages = messagesOf({ bytes, firstOffset: 0 });
  return messages.map(({ value }) => decoder.decode(value ?? undefined)).toArray();
}

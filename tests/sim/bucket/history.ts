/**
 * Records the requests and responses of a cluster's clients, and the actual content of its logs and
 * metadata. `checks.ts` compares each restore with this history. Times are simulated milliseconds.
 *
 * @module
 */

import { BatchWriter, type Message, messagesOf } from "../../../server/records/mod.ts";
import type { BatchProducer } from "../../../server/records/mod.ts";
import {
  type Command,
  isInternal,
  logStartOffsetOf,
  type MetadataState,
} from "../../../server/metadata/mod.ts";
import { parseSegmentObjectName } from "../../../server/features/backup/mod.ts";
import { DELIVER_AFTER } from "../../../server/features/queues/mod.ts";
import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import type { AppendEvent } from "../../conformance/transactions/checker.ts";
import { GroundTruth } from "../checks/ground_truth.ts";

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** The timing of a client request. */
export interface TimedRequest {
  readonly sentMs: number;
  /** When the request was acknowledged. `Infinity` if it never was. */
  doneMs: number;
}

/** The content of a produced message. */
export interface Content {
  readonly writer: string;
  /** The offset of the input message from which this message was derived. */
  readonly input?: number;
  readonly key?: string;
  readonly isTombstone?: boolean;
  /** The `walrus-deliver-after` header, in Unix milliseconds. */
  readonly dueMs?: number | undefined;
  /**
   * The timing of the transaction's commit. `sentMs` is `Infinity` until the commit is requested.
   */
  readonly transaction?: { sentMs: number; doneMs: number };
}

/** A produced message. Its first header contains its number. */
export interface Sent extends TimedRequest, Content {
  readonly number: number;
  /** See {@link textOf}. */
  readonly text: string;
}

/** An offset commit, or an advance of the shared cursor. */
export interface OffsetCommit extends TimedRequest {
  readonly offset: number;
}

/** A version of the metadata, and the time from which it applies. */
export interface Catalog {
  readonly sinceMs: number;
  /** See {@link catalogOf}. */
  readonly text: string;
  /** Log start offsets by `name~topicEpoch`. */
  readonly firstOffsets: ReadonlyMap<string, number>;
}

/** The history of one simulation. The clients and the nodes' trace events write to it. */
export class BucketHistory {
  readonly truth: GroundTruth;
  /** Produced messages by number. */
  readonly sent: Sent[] = [];
  /** Offset commits by group. */
  readonly moves: Map<string, OffsetCommit[]> = new Map();
  /** The time at which each queue message's acknowledgement was confirmed, by offset. */
  readonly finishedMs: Map<number, number> = new Map();
  readonly catalogs: Catalog[] = [];
  /** The watched segment objects that are not obsolete. See {@link watchObject}. */
  readonly neededObjects: Set<string> = new Set();
  /** See `GroundTruthOptions.onCommand`. */
  onCommand: (command: Command) => void = () => {};
  /**
   * The messages that each leader appended, by `partition segment` and relative offset. Excludes
   * transaction markers.
   */
  readonly #logs: Map<string, (Sent | undefined)[]> = new Map();
  readonly #nowMs: () => number;
  #index = 0;

  constructor(nowMs: () => number, onFailure: (message: string) => void) {
    this.#nowMs = nowMs;
    const onCommand = (command: Command) => this.onCommand(command);
    this.truth = new GroundTruth({ onTrim: () => {}, onCommand, onFailure });
  }

  /** Records messages before they are sent. Returns them with their record batch. */
  pack(
    contents: readonly Content[],
    { producer, timestampMs }: { producer?: BatchProducer | undefined; timestampMs: number },
  ): { messages: Sent[]; batch: Uint8Array } {
    const writer = new BatchWriter();
    const messages = contents.map((content, offset) => {
      const number = this.sent.length;
      const { dueMs, input = "", isTombstone, key } = content;
      const headers = [["number", number], ...dueMs ? [[DELIVER_AFTER, dueMs]] : []];
      const value = `${content.writer} ${input} ${"x".repeat(number * 7 % 40)}`;
      const message = {
        offset,
        timestampMs,
        key: key === undefined ? null : ENCODER.encode(key),
        value: isTombstone ? null : ENCODER.encode(value),
        headers: headers.map(([name, value]) => (
          { name: `${name}`, value: ENCODER.encode(`${value}`) }
        )),
      };
      writer.add(message);
      const times = { sentMs: this.#nowMs(), doneMs: Infinity };
      this.sent.push({ ...content, ...times, number, text: textOf(message) });
      return this.sent.at(-1)!;
    });
    const options = { leaderEpoch: -1, crc32c: crc32cByTables, producer };
    return { messages, batch: writer.finish(options) };
  }

  /** Records an offset commit before it is sent. */
  move(group: string, offset: number): OffsetCommit {
    const move = { offset, sentMs: this.#nowMs(), doneMs: Infinity };
    this.moves.set(group, [...this.moves.get(group) ?? [], move]);
    return move;
  }

  /** Returns the produced message that has the same number as this one. */
  find({ headers }: Message): Sent | undefined {
    return this.sent[Number(DECODER.decode(headers[0]?.value ?? undefined) || NaN)];
  }

  /**
   * Keeps a segment object in {@link neededObjects} until its segment is obsolete. A check at the
   * end would miss an empty segment that was dropped before a fold, because metadata doesn't list
   * the segments of a folded range.
   */
  watchObject(name: string): void {
    this.neededObjects.add(name);
    this.#dropObsoleteObjects();
  }

  #dropObsoleteObjects(): void {
    for (const name of this.neededObjects) {
      const id = parseSegmentObjectName(name);
      if (id === null || this.truth.state.isGone(id)) this.neededObjects.delete(name);
    }
  }

  onEvent(event: TraceEvent): void {
    this.truth.onEvent(event);
    if (event.kind !== "learn" || event.index <= this.#index) return;
    this.#index = event.index;
    this.#dropObsoleteObjects();
    const { state } = this.truth;
    const firstOffsets = new Map(
      state.partitions.values().map((each) => [
        `${each.name}~${each.topicEpoch}`,
        logStartOffsetOf(each),
      ]),
    );
    this.catalogs.push({ sinceMs: this.#nowMs(), text: catalogOf(state), firstOffsets });
  }

  /** Call it after {@link onEvent}. */
  onAppend({ batch, partition, position, segment }: AppendEvent): void {
    if (isInternal(partition)) return;
    const { records } = this.truth.segment(partition, segment)!;
    const firstOffset = records.slice(0, position).filter((record) => record > 0).length;
    const log = this.#logs.get(`${partition} ${segment}`) ?? [];
    this.#logs.set(`${partition} ${segment}`, log);
    log.length = firstOffset;
    for (const message of messagesOf({ bytes: batch.bytes, firstOffset })) {
      log[message.offset] = this.find(message);
    }
  }

  /** Returns the acknowledged messages that are in no log. */
  lost(): Sent[] {
    const names = new Set(this.#logs.keys().map((key) => key.split(" ")[0]!));
    const lives = [...names].flatMap((name) => this.truth.livesOf(name));
    const kept = new Set(
      lives.flatMap(({ firstSegment, topic }) => [...this.logOf(topic, firstSegment).values()]),
    );
    return this.sent.filter((sent) => sent.doneMs < Infinity && !kept.has(sent));
  }

  /** Returns the messages below a partition's high watermark by offset, including aborted ones. */
  logOf(partition: string, topicEpoch: number): Map<number, Sent> {
    const life = this.truth.livesOf(partition).find(({ firstSegment }) =>
      firstSegment === topicEpoch
    );
    const all = new Map<number, Sent>();
    life?.segments.forEach(({ baseOffset, committed, number }, at) => {
      const end = life.segments[at + 1]?.baseOffset ?? baseOffset + committed.entries;
      const log = this.#logs.get(`${partition} ${number}`)?.slice(0, end - baseOffset);
      log?.forEach((sent, index) => all.set(baseOffset + index, sent!));
    });
    return all;
  }
}

/** Formats all fields of a message except its offset. */
export function textOf({ headers, key, timestampMs, value }: Message): string {
  const text = (bytes: Uint8Array | null) => bytes && DECODER.decode(bytes);
  const named = headers.map(({ name, value }) => `${name}=${text(value)}`);
  return `${text(key)}: ${text(value)} at ${timestampMs} with ${named}`;
}

/** Formats the metadata that administrators create: topics, settings, ACLs and queues. */
export function catalogOf({ queues, topics, users }: MetadataState): string {
  return JSON.stringify([
    [...topics.values()].filter(({ name }) => !isInternal(name))
      .map(({ topicEpoch, name, partitions, replicationFactor, settings }) => [
        `${name}~${topicEpoch}`,
        `${partitions.length}x${replicationFactor}`,
        Object.entries(settings).sort().join(" "),
      ]).sort(),
    [...users.acls].map(([user, acls]) => [user, acls.map(({ name }) => name)]),
    [...queues.byId.values()].map(({ id, name }) => [id, name]),
  ]);
}

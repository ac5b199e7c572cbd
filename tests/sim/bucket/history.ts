/**
 * What the clients of a cluster have sent and were told, and what its logs and its metadata really were. Each restore is
 * compared with it (`checks.ts`). Times are the simulation's own, in milliseconds.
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
import { GroundTruth } from "../ground_truth.ts";

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** Something that a client has asked for. */
export interface Asked {
  readonly sentMs: number;
  /** `Infinity`: it was never told that it is done. */
  doneMs: number;
}

/** What a client puts into a message. */
export interface Content {
  readonly writer: string;
  /** The offset of the message that this one was made from. */
  readonly input?: number;
  readonly key?: string;
  readonly isTombstone?: boolean;
  /** Its `deliver-after`, milliseconds since 1970. */
  readonly dueMs?: number | undefined;
  /** Its commit. `sentMs` is `Infinity` until that is asked for. */
  readonly transaction?: { sentMs: number; doneMs: number };
}

/** One message. Its first header has its number. */
export interface Sent extends Asked, Content {
  readonly number: number;
  /** See {@link textOf}. */
  readonly text: string;
}

/** A group's commit, or the shared cursor's move. */
export interface Move extends Asked {
  readonly offset: number;
}

/** Metadata since a time. */
export interface Catalog {
  readonly sinceMs: number;
  /** See {@link catalogOf}. */
  readonly text: string;
  /** By `name~topicEpoch`. */
  readonly firstOffsets: ReadonlyMap<string, number>;
}

/** One per simulation. */
export class BucketHistory {
  readonly truth: GroundTruth;
  /** By number. */
  readonly sent: Sent[] = [];
  /** By group. */
  readonly moves: Map<string, Move[]> = new Map();
  /** When the acknowledgement of each job was answered, by its offset. */
  readonly finishedMs: Map<number, number> = new Map();
  readonly catalogs: Catalog[] = [];
  /** The watched segment objects that are not obsolete. See {@link watchObject}. */
  readonly neededObjects: Set<string> = new Set();
  /** See `GroundTruthOptions.onCommand`. */
  onCommand: (command: Command) => void = () => {};
  /** By `partition segment`: what its writer has appended, by offset in the segment. Markers are missing. */
  readonly #logs: Map<string, (Sent | undefined)[]> = new Map();
  readonly #nowMs: () => number;
  #index = 0;

  constructor(nowMs: () => number, onFailure: (message: string) => void) {
    this.#nowMs = nowMs;
    const onCommand = (command: Command) => this.onCommand(command);
    this.truth = new GroundTruth({ onTrim: () => {}, onCommand, onFailure });
  }

  /** Notes messages that are about to be sent, and returns them with their batch. */
  pack(
    contents: readonly Content[],
    { producer, timestampMs }: { producer?: BatchProducer | undefined; timestampMs: number },
  ): { messages: Sent[]; batch: Uint8Array } {
    const writer = new BatchWriter();
    const messages = contents.map((content, offset) => {
      const number = this.sent.length, { dueMs, input = "", isTombstone, key } = content;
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

  /** Notes a move that is about to be asked for. */
  move(group: string, offset: number): Move {
    const move = { offset, sentMs: this.#nowMs(), doneMs: Infinity };
    this.moves.set(group, [...this.moves.get(group) ?? [], move]);
    return move;
  }

  /** The message that was sent with the number of this one. */
  find({ headers }: Message): Sent | undefined {
    return this.sent[Number(DECODER.decode(headers[0]?.value ?? undefined) || NaN)];
  }

  /**
   * Keeps a segment object in {@link neededObjects} until its segment is obsolete. A check at the end would miss an empty
   * segment that was dropped before a fold, because metadata doesn't list the segments of a folded range.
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

  /** The acknowledged messages that no log has. */
  lost(): Sent[] {
    const names = new Set(this.#logs.keys().map((key) => key.split(" ")[0]!));
    const lives = [...names].flatMap((name) => this.truth.livesOf(name));
    const kept = new Set(lives.flatMap(({ born, topic }) => [...this.logOf(topic, born).values()]));
    return this.sent.filter((sent) => sent.doneMs < Infinity && !kept.has(sent));
  }

  /** The committed messages of a partition by their offsets, also those of aborted transactions. */
  logOf(partition: string, topicEpoch: number): Map<number, Sent> {
    const life = this.truth.livesOf(partition).find(({ born }) => born === topicEpoch);
    const all = new Map<number, Sent>();
    life?.segments.forEach(({ baseOffset, committed, number }, at) => {
      const end = life.segments[at + 1]?.baseOffset ?? baseOffset + committed.entries;
      const log = this.#logs.get(`${partition} ${number}`)?.slice(0, end - baseOffset);
      log?.forEach((sent, index) => all.set(baseOffset + index, sent!));
    });
    return all;
  }
}

/** All of a message but its offset. */
export function textOf({ headers, key, timestampMs, value }: Message): string {
  const text = (bytes: Uint8Array | null) => bytes && DECODER.decode(bytes);
  const named = headers.map(({ name, value }) => `${name}=${text(value)}`);
  return `${text(key)}: ${text(value)} at ${timestampMs} with ${named}`;
}

/** What administrators have made: topics, settings, rights and queues. */
export function catalogOf({ queues, topics, users }: MetadataState): string {
  return JSON.stringify([
    [...topics.values()].filter(({ name }) => !isInternal(name))
      .map(({ topicEpoch, name, partitions, replicationFactor, settings }) => [
        `${name}~${topicEpoch}`,
        `${partitions.length}x${replicationFactor}`,
        Object.entries(settings).sort().join(" "),
      ]).sort(),
    [...users.rights].map(([user, rights]) => [user, rights.map(({ name }) => name)]),
    [...queues.byId.values()].map(({ id, name }) => [id, name]),
  ]);
}

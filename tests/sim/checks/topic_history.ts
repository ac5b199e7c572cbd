/**
 * Compares the client responses for one topic with its actual history, and with its replicas at the
 * end.
 *
 * @module
 */

import { checkCursor, type Take } from "../../checkers/cursor.ts";
import { checkTopic, type Problem } from "../../checkers/topic.ts";
import type { Attempt } from "../../checkers/history.ts";
import {
  type GroundTruth,
  type MessageLocation,
  offsetOf,
  recordOf,
  type TopicLife,
} from "./ground_truth.ts";
import type { ReportedLosses } from "./reported_losses.ts";

/** One `PUT` or Produce request. */
export interface Sent {
  readonly topic: string;
  /** One attempt per message, in order. */
  readonly attempts: readonly Attempt[];
  /** A lower bound on the topic epoch in the node's metadata when it received the request. */
  readonly topicEpochMin: number;
  /** The offset in the Produce response, or `null` if it is unknown. */
  offset: number | null;
}

/** One Fetch response with messages. */
export interface ObservedFetch {
  readonly topic: string;
  /** The topic id that the request's leader epoch belongs to. Empty if the request had no epoch. */
  readonly topicId: string;
  readonly reader: string;
  readonly topicEpochMin: number;
  readonly offset: number;
  readonly values: readonly string[];
}

/** One `GET`. */
export interface SimTake extends Take {
  readonly topicEpochMin: number;
}

/** All recorded data about one topic. */
export interface TopicHistory {
  readonly topic: string;
  readonly groundTruth: GroundTruth;
  readonly sent: readonly Sent[];
  readonly seen: readonly ObservedFetch[];
  readonly takes: readonly SimTake[];
  /** The messages in the replicas at the end, starting at the log start offset. */
  readonly left: { readonly firstOffset: number; readonly entries: readonly string[] };
  readonly losses: ReportedLosses;
}

/** The result of checking a history. */
export interface HistoryReport {
  problems: string[];
  /** Number of acknowledged messages that were lost and reported by a seal. */
  lost: number;
}

/**
 * Checks each life of a topic:
 *
 * - everything that `checkTopic()` and `checkCursor()` check;
 * - a batch is complete, in one segment, and at the acknowledged offset;
 * - a client reads only committed messages, at their offsets;
 * - a node neither serves nor acknowledges messages of a topic after it has applied the topic's
 *   deletion;
 * - the replicas hold what was appended.
 */
export function checkHistory(history: TopicHistory): HistoryReport {
  return new HistoryChecker(history).check();
}

/** A life with all its messages, including trimmed ones. */
interface FullLife {
  readonly life: TopicLife;
  readonly entries: readonly string[];
  readonly offsets: ReadonlyMap<string, number>;
}

class HistoryChecker {
  readonly #history: TopicHistory;
  readonly #places: ReadonlyMap<number, MessageLocation>;
  readonly #placeOf = new Map<string, MessageLocation>();
  readonly #values = new Map<number, string>();
  readonly #lives = new Map<number, FullLife>();
  /** The topic epoch of each topic id. */
  readonly #topicEpochById = new Map<string, number>();
  readonly #problems: string[] = [];
  #lost = 0;

  constructor(history: TopicHistory) {
    this.#history = history;
    this.#places = history.groundTruth.placesOf(history.topic);
    for (const { attempts } of history.sent) {
      for (const { value } of attempts) {
        const record = recordOf(value);
        this.#values.set(record, value);
        const place = this.#places.get(record);
        if (place) this.#placeOf.set(value, place);
      }
    }
    for (const life of history.groundTruth.livesOf(history.topic)) {
      const entries = this.#contentOf(life);
      const offsets = new Map(entries.map((value, offset) => [value, offset]));
      this.#lives.set(life.firstSegment, { life, entries, offsets });
    }
  }

  check(): HistoryReport {
    this.#checkLeft();
    for (const full of this.#lives.values()) this.#checkLife(full);
    for (const sent of this.#history.sent) this.#checkSent(sent);
    // After data loss, other messages reuse the offsets of the lost ones.
    if (!this.#history.losses.hasAny) {
      for (const seen of this.#history.seen) this.#checkSeen(seen);
      for (const full of this.#lives.values()) this.#checkTakes(full);
      this.#checkTaken();
    }
    return { problems: this.#problems, lost: this.#lost };
  }

  /** Returns all messages of a life. Trimmed and deleted ones come from the leaders' appends. */
  #contentOf(life: TopicLife): string[] {
    const { firstOffset, entries: left } = this.#history.left;
    const entries: string[] = [];
    for (const segment of life.segments) {
      if (life.isCurrent && segment.baseOffset >= firstOffset) break;
      const records = segment.records.filter((record) => record > 0);
      for (const record of records.slice(0, segment.count ?? records.length)) {
        entries.push(this.#values.get(record) ?? `record ${record}`);
      }
    }
    return life.isCurrent ? [...entries.slice(0, firstOffset), ...left] : entries;
  }

  /** Checks that the replicas hold what leaders appended. An open segment may hold less. */
  #checkLeft(): void {
    const { left: { entries, firstOffset }, groundTruth, topic } = this.#history;
    const current = groundTruth.currentOf(topic);
    for (const [index, value] of entries.entries()) {
      const place = this.#placeOf.get(value);
      if (place === undefined) continue; // a phantom
      const { segment } = place;
      if (segment.firstSegment !== current?.firstSegment) {
        this.#add("resurrected", value, `exists, but was appended before its topic was deleted`);
      } else if (offsetOf(place) !== firstOffset + index && !this.#history.losses.hasAny) {
        this.#add(
          "moved",
          value,
          `is at ${firstOffset + index}, but was appended at ${offsetOf(place)}`,
        );
      }
    }
  }

  #checkLife({ life, entries }: FullLife): void {
    const { losses, sent } = this.#history;
    const attempts = sent.flatMap((request) => request.attempts).filter(({ value }) => {
      const place = this.#placeOf.get(value);
      return place ? place.segment.firstSegment === life.firstSegment : life.isCurrent;
    });
    const byValue = new Map(attempts.map((attempt) => [attempt.value, attempt]));
    for (const problem of checkTopic(attempts, entries)) {
      if (isLoss(problem) && losses.explain(byValue.get(problem.value)!)) this.#lost++;
      else this.#add(problem.kind, problem.value, problem.message);
    }
  }

  #checkSent(sent: Sent): void {
    const [first] = sent.attempts;
    const place = this.#placeOf.get(first!.value);
    if (first!.outcome === "ok" && place && place.segment.firstSegment < sent.topicEpochMin) {
      const message = `was acknowledged by a node that knew that its topic was deleted, and is ` +
        `in ${this.#history.topic}/${place.segment.number}`;
      this.#add("strayed", first!.value, message);
    }
    if (sent.attempts.length > 1 || sent.offset !== null) this.#checkBatch(sent);
  }

  #checkBatch({ attempts, offset }: Sent): void {
    const [{ value, writer }] = attempts as [Attempt];
    const places = attempts.map((attempt) => this.#placeOf.get(attempt.value));
    const { segment } = places.find((place) => place !== undefined) ?? {};
    const full = segment && this.#lives.get(segment.firstSegment);
    if (segment === undefined || full === undefined) return; // never appended
    const found = attempts.map((attempt) => full.offsets.get(attempt.value));
    const there = found.filter((at) => at !== undefined);
    if (there.length === 0) return;
    const name = `the batch of ${attempts.length} of ${writer}`;
    if (there.length < attempts.length) {
      return this.#add("torn", value, `${name}: only ${there.length} of them exist`);
    }
    if (found.some((at, index) => at !== found[0]! + index)) {
      return this.#add("torn", value, `${name} is at the offsets ${found}`);
    }
    if (places.some((place) => place?.segment !== segment)) {
      return this.#add("torn", value, `${name} is in more than one segment`);
    }
    if (offset !== null && offset !== found[0] && !this.#history.losses.hasAny) {
      this.#add("wrong offset", value, `${name} is at ${found[0]}, but ${offset} was answered`);
    }
  }

  #checkSeen({ topicEpochMin, offset, reader, topicId, values }: ObservedFetch): void {
    for (const [index, value] of values.entries()) {
      const at = offset + index;
      const place = this.#placeOf.get(value);
      if (place === undefined) {
        this.#add("phantom", value, `was read at ${at} by ${reader}, but was never appended`);
      } else if (place.segment.firstSegment < topicEpochMin) {
        this.#add(
          "resurrected",
          value,
          `was read at ${at} by ${reader} from a node that knew that its topic was deleted`,
        );
      } else if (offsetOf(place) !== at) {
        const message = `was read at ${at} by ${reader}, but was appended at ${offsetOf(place)}`;
        this.#add("moved", value, message);
      } else if (!this.#isOf(topicId, place)) {
        this.#add(
          "mixed",
          value,
          `was read at ${at} by ${reader}, but isn't in the topic ${topicId}`,
        );
      } else if (!this.#isCommitted(value, place)) {
        this.#add(
          "read before commit",
          value,
          `was read at ${at} by ${reader}, but is not committed`,
        );
      }
    }
  }

  /** Checks that a topic id always refers to the same topic epoch. */
  #isOf(topicId: string, { segment: { firstSegment } }: MessageLocation): boolean {
    if (!this.#topicEpochById.has(topicId)) this.#topicEpochById.set(topicId, firstSegment);
    return topicId === "" || this.#topicEpochById.get(topicId) === firstSegment;
  }

  #isCommitted(value: string, { segment, index }: MessageLocation): boolean {
    if (segment.count !== null) return index < segment.count;
    const full = this.#lives.get(segment.firstSegment)!;
    return !full.life.isCurrent || full.offsets.has(value);
  }

  #checkTakes({ life, entries }: FullLife): void {
    const takes = this.#history.takes.filter(({ outcome, value }) =>
      outcome === "unknown" ||
      (outcome === "ok" && this.#placeOf.get(value!)?.segment.firstSegment === life.firstSegment)
    );
    const { firstOffset } = this.#history.left;
    const options = { isDrained: life.isCurrent, firstOffset };
    for (const { kind, value, message } of checkCursor(takes, entries, options)) {
      this.#add(kind, value, message);
    }
  }

  #checkTaken(): void {
    for (const { topicEpochMin, outcome, reader, value } of this.#history.takes) {
      if (outcome !== "ok") continue;
      const place = this.#placeOf.get(value!);
      if (place === undefined) {
        this.#add("phantom", value!, `was consumed by ${reader}, but was never appended`);
      } else if (place.segment.firstSegment < topicEpochMin) {
        const message =
          `was consumed by ${reader} from a node that knew that its topic was deleted`;
        this.#add("resurrected", value!, message);
      }
    }
  }

  #add(kind: string, value: string, message: string): void {
    this.#problems.push(`${kind}: ${value.slice(0, 60)} ${message}`);
  }
}

function isLoss({ kind }: Problem): boolean {
  return kind === "lost";
}

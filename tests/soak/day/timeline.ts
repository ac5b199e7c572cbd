/**
 * The raw observations of a run. `timeline.jsonl` has one event on each line, so that a run can be
 * judged again.
 *
 * @module
 */

/**
 * A duplicate is stored twice. A redelivery is stored once, and consumed twice. A skip is stored,
 * and never consumed.
 */
export type Kind =
  | "loss"
  | "skip"
  | "reorder"
  | "duplicate"
  | "redelivery"
  | "stall"
  | "failed send"
  | "client log"
  | "exit"
  | "wrong content"
  | "memory"
  | "growth"
  | "node warning"
  | "node error"
  | "failed step";

/**
 * Something that a client, a node or a step did wrong. A missing message has the time of its send.
 */
export interface Finding {
  readonly type: "finding";
  readonly timeMs: number;
  readonly source: string;
  readonly kind: Kind;
  readonly text: string;
}

/**
 * Planned work that clients can notice. A stop lasts from the operator's command until the node is
 * back or removed.
 */
export interface Disruption {
  readonly type: "disruption";
  readonly timeMs: number;
  readonly endMs: number;
  readonly cause: "stop" | "move";
  /** The address of a removed node. It remains in the clients' bootstrap lists. */
  readonly removedAddress?: string;
}

/** The first delivery of a message. */
export interface Delivery {
  readonly type: "delivery";
  readonly timeMs: number;
  readonly sentMs: number;
  readonly client: string;
  /** `TOPIC/INDEX`. */
  readonly partition: string;
}

/** The resources of a node's process, after a full garbage collection. */
export interface Sample {
  readonly type: "sample";
  readonly timeMs: number;
  readonly node: string;
  readonly heapMiB: number;
  readonly buffersMiB: number;
  readonly residentMiB: number;
  readonly descriptors: number;
}

/** The start of a phase. */
export interface PhaseStart {
  readonly type: "phase";
  readonly timeMs: number;
  readonly name: string;
}

/** The rate of the load, as a fraction of its rate on Kafka. */
export interface Rate {
  readonly type: "rate";
  readonly timeMs: number;
  readonly share: number;
}

/** Any observation. */
export type DayEvent = Finding | Disruption | Delivery | Sample | PhaseStart | Rate;
/** All observations of a run. Its duration and the load's fixed rate bound their number. */
export type Timeline = readonly DayEvent[];

/** Returns the events of one type, oldest first. */
export function eventsOf<Type extends DayEvent["type"]>(
  timeline: Timeline,
  type: Type,
): Extract<DayEvent, { type: Type }>[] {
  return timeline.filter((each): each is Extract<DayEvent, { type: Type }> => each.type === type)
    .sort((a, b) => a.timeMs - b.timeMs);
}

/** Reads the timeline in the directory of a run. */
export function readTimeline(folder: string): Timeline {
  const lines = Deno.readTextFileSync(`${folder}/timeline.jsonl`).trim().split("\n");
  return lines.map((line) => JSON.parse(line));
}

/** Formats a time as in the logs. */
export function clockOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(11, 23);
}

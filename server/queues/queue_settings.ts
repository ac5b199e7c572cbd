/**
 * The settings of queues: one table for HTTP and for Kafka's share groups. They belong to the queue's name, as a group's
 * do, so the two of consumer groups are here, too. A few defaults depend on who has created the queue: Kafka's clients get Kafka's.
 *
 * @module
 */

import { Backoff, type Random } from "../../world/mod.ts";
import { InvalidSettingError } from "../common/mod.ts";
import {
  DEAD_LETTER_PREFIX,
  defaultLetterTopicOf,
  LETTER_COPY_SETTING,
  LETTER_TOPIC_SETTING,
  type QueueInfo,
  type TopicSettings,
} from "../metadata/mod.ts";
import type { QueuePolicy } from "./queue_types.ts";

/** The longest lease, milliseconds. It can be extended again and again. */
export const LEASE_MS_MAX: number = 12 * 3_600_000;
/** The longest delay, milliseconds. */
export const DELAY_MS_MAX: number = 366 * 86_400_000;

/** Delays differ by this part, so that what has failed together doesn't come back together. */
const JITTER = 0.2;
const DURATION =
  /^by_duration:P(?:(\d{1,5})D)?(?:T(?:(\d{1,7})H)?(?:(\d{1,9})M)?(?:(\d{1,10}(?:\.\d+)?)S)?)?$/i;

/** One row of the table. Values are texts. */
export interface QueueSetting {
  /** Its name for HTTP; `null`: only Kafka's groups have it. */
  readonly text: string | null;
  /** Its name for Kafka's clients, and in metadata. */
  readonly kafka: string;
  readonly type: "number" | "text" | "truth";
  readonly meaning: string;
  readonly default: string;
  /** The default for a share group, if that differs. */
  readonly kafkaDefault?: string;
  /** What it can be, for errors, and the check for that. */
  readonly values: readonly [words: string, holds: (value: string) => boolean];
}

const between = (min: number, max: number): Pick<QueueSetting, "type" | "values"> => ({
  type: "number",
  values: [
    `a whole number from ${min} to ${max}`,
    (value) => /^\d{1,15}$/.test(value) && Number(value) >= min && Number(value) <= max,
  ],
});
const oneOf = (...values: string[]): Pick<QueueSetting, "type" | "values"> => ({
  type: values[0] === "true" ? "truth" : "text",
  values: [values.join(" or "), (value) => values.includes(value)],
});

/** All settings, in the order in which they are shown. */
export const QUEUE_SETTINGS = {
  start: {
    ...{ text: "start", kafka: "share.auto.offset.reset", type: "text" },
    meaning: "where a new queue begins",
    ...{ default: "earliest", kafkaDefault: "latest" },
    values: [
      "earliest, latest, or a time ago such as by_duration:PT1H",
      (value) => /^(earliest|latest)$/.test(value) || (DURATION.test(value) && /\d/.test(value)),
    ],
  },
  leaseMs: {
    ...{ text: "lease_ms", kafka: "share.record.lock.duration.ms", default: "30000" },
    meaning: "how long a worker has a message, unless it asks for another time, milliseconds",
    ...between(100, LEASE_MS_MAX),
  },
  attempts: {
    ...{ text: "attempts", kafka: "share.delivery.count.limit", default: "5" },
    meaning: "after so many attempts a message is dead",
    ...between(1, 1000),
  },
  takenMax: {
    ...{ text: "taken_max", kafka: "share.partition.max.record.locks", default: "2000" },
    meaning: "messages of a partition that all workers together may have",
    ...between(1, 4000),
  },
  backoff: {
    ...{ text: "backoff", kafka: "share.release.backoff.mode" },
    meaning: "whether a message waits before its next attempt, and whether that time doubles",
    ...{ default: "exponential", kafkaDefault: "off", ...oneOf("off", "fixed", "exponential") },
  },
  backoffMs: {
    ...{ text: "backoff_ms", kafka: "share.release.backoff.ms", default: "2000" },
    meaning: "the first of these waits, milliseconds",
    ...between(0, DELAY_MS_MAX),
  },
  backoffMsMax: {
    ...{ text: "backoff_max_ms", kafka: "share.release.backoff.max.ms", default: "60000" },
    meaning: "the wait doubles up to this, milliseconds",
    ...between(0, DELAY_MS_MAX),
  },
  deadLetterTopic: {
    ...{ text: "dead_letter_topic", kafka: LETTER_TOPIC_SETTING, type: "text" },
    meaning: "the topic for dead messages; empty: they count as finished",
    ...{ default: `${DEAD_LETTER_PREFIX}{topic}.{queue}`, kafkaDefault: "" },
    values: [
      `empty, or the name of a topic that begins with ${DEAD_LETTER_PREFIX}`,
      (value) => /^(dlq\.[\w.-]{1,245})?$/.test(value),
    ],
  },
  copiesMessage: {
    text: "dead_letter_copy",
    kafka: LETTER_COPY_SETTING,
    meaning: "whether a dead letter has the key, value and headers of its message",
    ...{ default: "true", kafkaDefault: "false", ...oneOf("true", "false") },
  },
  sessionMs: {
    ...{ text: null, kafka: "share.session.timeout.ms", default: "45000" },
    meaning: "a member that is silent for so long is removed, milliseconds",
    ...between(1000, 300_000),
  },
  heartbeatMs: {
    ...{ text: null, kafka: "share.heartbeat.interval.ms", default: "5000" },
    meaning: "how often members send a heartbeat, milliseconds",
    ...between(100, 60_000),
  },
  mayRenew: {
    ...{ text: null, kafka: "share.renew.acknowledge.enable", default: "true" },
    meaning: "whether members may extend their leases",
    ...oneOf("true", "false"),
  },
  isolation: {
    ...{ text: null, kafka: "share.isolation.level", default: "read_committed" },
    meaning: "whether messages of open and aborted transactions are given out, too",
    ...oneOf("read_committed", "read_uncommitted"),
  },
  assignmentMs: {
    ...{ text: null, kafka: "share.assignment.interval.ms", default: "1000" },
    meaning: "partitions are assigned at once, whatever this says",
    ...between(0, 60_000),
  },
  consumerSessionMs: {
    ...{ text: null, kafka: "consumer.session.timeout.ms", default: "45000" },
    meaning:
      "group.protocol=consumer: a member that is silent for so long is removed, milliseconds",
    ...between(1000, 1_800_000),
  },
  consumerHeartbeatMs: {
    ...{ text: null, kafka: "consumer.heartbeat.interval.ms", default: "5000" },
    meaning: "group.protocol=consumer: how often members send a heartbeat, milliseconds",
    ...between(100, 60_000),
  },
} as const satisfies Record<string, QueueSetting>;

/**
 * Checks the settings in a request, and returns them by their names in metadata. `null`: back to the default.
 *
 * @throws {InvalidSettingError}
 */
export function parseQueueSettings(
  names: "text" | "kafka",
  entries: Iterable<{ readonly name: string; readonly value: string | null }>,
): Record<string, string | null> {
  const all: QueueSetting[] = Object.values(QUEUE_SETTINGS);
  const changes: Record<string, string | null> = {};
  for (const { name, value } of entries) {
    const setting = all.find((row) => row[names] === name);
    if (setting === undefined) {
      const known = all.flatMap((row) => row[names] ?? []).join(", ");
      const who = names === "kafka" ? "groups" : "queues";
      throw new InvalidSettingError(`${who} have no setting ${name}. They have: ${known}`);
    }
    const [words, holds] = setting.values;
    if (value !== null && !holds(value)) {
      throw new InvalidSettingError(`${name}=${value} is impossible: write ${words}`);
    }
    changes[setting.kafka] = value;
  }
  return changes;
}

/** The values that hold for one queue. */
export class QueueSettings implements QueuePolicy {
  readonly given: TopicSettings;
  readonly attemptsMax: number;
  readonly takenMax: number;
  readonly leaseMs: number;
  readonly hasDeadLetters: boolean;
  /** Messages of open and aborted transactions are given out, too. */
  readonly isUncommitted: boolean;
  readonly #queue: Pick<QueueInfo, "isShareGroup" | "name" | "topic">;
  readonly #random: Pick<Random, "nextU32">;

  constructor(
    queue: Pick<QueueInfo, "isShareGroup" | "name" | "topic">,
    { given, random }: { given: TopicSettings; random: Pick<Random, "nextU32"> },
  ) {
    this.given = given;
    this.#queue = queue;
    this.#random = random;
    this.attemptsMax = Number(this.valueOf(QUEUE_SETTINGS.attempts));
    this.takenMax = Number(this.valueOf(QUEUE_SETTINGS.takenMax));
    this.leaseMs = Number(this.valueOf(QUEUE_SETTINGS.leaseMs));
    this.hasDeadLetters = this.#written(QUEUE_SETTINGS.deadLetterTopic) !== "";
    this.isUncommitted = this.valueOf(QUEUE_SETTINGS.isolation) === "read_uncommitted";
  }

  valueOf(setting: QueueSetting): string {
    const value = this.#written(setting);
    const isDefault = value === QUEUE_SETTINGS.deadLetterTopic.default;
    return isDefault ? defaultLetterTopicOf(this.#queue) : value;
  }

  #written({ default: usual, kafka, kafkaDefault = usual }: QueueSetting): string {
    return this.given[kafka] ?? (this.#queue.isShareGroup ? kafkaDefault : usual);
  }

  delayMs(attempts: number): number {
    const mode = this.valueOf(QUEUE_SETTINGS.backoff);
    if (mode === "off") return 0;
    const firstMs = Number(this.valueOf(QUEUE_SETTINGS.backoffMs));
    const mostMs = Math.max(firstMs, Number(this.valueOf(QUEUE_SETTINGS.backoffMsMax)));
    const ms = new Backoff({ minMs: firstMs, maxMs: mostMs }).ceilingMs(
      mode === "fixed" ? 1 : attempts,
    );
    return ms * (1 + JITTER * (this.#random.nextU32() / 2 ** 31 - 1));
  }

  /** Where a queue begins that is created at this date: see `createQueue` in metadata. */
  fromMs(dateMs: number): number | null {
    const start = this.valueOf(QUEUE_SETTINGS.start);
    if (start === "earliest" || start === "latest") return start === "earliest" ? 0 : null;
    const [days, hours, minutes, seconds] = DURATION.exec(start)!.slice(1).map((n) =>
      Number(n ?? 0)
    );
    const agoMs = 1000 * (seconds! + 60 * (minutes! + 60 * (hours! + 24 * days!)));
    return Math.max(0, Math.round(dateMs - agoMs));
  }
}

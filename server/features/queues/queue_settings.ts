/**
 * Group settings: those of queues (Kafka's share groups), and two for consumer groups. They are
 * stored by group name. The defaults are Kafka's, except that every queue has dead letters. A
 * queue that was created over HTTP also has another start, and a backoff.
 *
 * @module
 */

import { DELAY_MS_MAX } from "../../../wire/deliver_after.ts";
import { Backoff, type Random } from "../../../world/mod.ts";
import {
  BOOLEAN,
  choice,
  defineSettings,
  type DescribedSetting,
  describeSettings,
  integer,
  InvalidSettingError,
  milliseconds,
  type Setting,
  type SettingValues,
  stringType,
  valueOf,
} from "../../common/mod.ts";
import {
  DEAD_LETTER_COPY_SETTING,
  DEAD_LETTER_PREFIX,
  DEAD_LETTER_TOPIC_SETTING,
  defaultDeadLetterTopicOf,
  type QueueInfo,
  retentionOf,
  type TopicInfo,
} from "../../metadata/mod.ts";
import type { QueuePolicy } from "./queue_types.ts";

/** Maximum lease duration, in milliseconds. A lease can be renewed any number of times. */
export const LEASE_MS_MAX: number = 12 * 3_600_000;
export { DELAY_MS_MAX };

/**
 * Relative jitter of the backoff, so that messages that fail together are not redelivered together.
 */
const JITTER = 0.2;
const DURATION =
  /^by_duration:P(?:(\d{1,5})D)?(?:T(?:(\d{1,7})H)?(?:(\d{1,9})M)?(?:(\d{1,10}(?:\.\d{1,9})?)S)?)?$/i;

/** All group settings. */
export const GROUP_SETTINGS = defineSettings("group", {
  start: {
    name: "share.auto.offset.reset",
    type: stringType(
      "earliest, latest, or by_duration:<ISO 8601 duration>, such as by_duration:PT1H",
      (text) => /^(earliest|latest)$/.test(text) || (DURATION.test(text) && /\d/.test(text)),
    ),
    default: "latest",
    description: "Where a new queue starts. Default over HTTP: earliest.",
    kafka: {
      default: "latest",
      difference: "Queues that are created over HTTP default to earliest.",
    },
  },
  leaseMs: {
    name: "share.record.lock.duration.ms",
    type: milliseconds(100, LEASE_MS_MAX),
    default: 30_000,
    description: "Duration of a worker's lease on a message, unless the request specifies one.",
    kafka: { default: "30000" },
  },
  attempts: {
    name: "share.delivery.count.limit",
    type: integer(1, 1000),
    default: 5,
    description: "Maximum number of delivery attempts before a message is dead-lettered.",
    kafka: { default: "5" },
  },
  acquiredMax: {
    name: "share.partition.max.record.locks",
    type: integer(1, 4000),
    default: 2000,
    description: "Maximum number of leased messages in each partition.",
    kafka: { default: "2000" },
  },
  backoff: {
    name: "share.release.backoff.mode",
    type: choice("off", "fixed", "exponential"),
    default: "off",
    description: "Backoff strategy for redeliveries. Default over HTTP: exponential.",
    kafka: null,
  },
  backoffMs: {
    name: "share.release.backoff.ms",
    type: milliseconds(0, DELAY_MS_MAX),
    default: 2000,
    description: "Backoff after the first failed attempt.",
    kafka: null,
  },
  backoffMsMax: {
    name: "share.release.backoff.max.ms",
    type: milliseconds(0, DELAY_MS_MAX),
    default: 60_000,
    description: "Upper bound of the exponential backoff.",
    kafka: null,
  },
  deadLetterTopic: {
    name: DEAD_LETTER_TOPIC_SETTING,
    type: stringType(
      `an empty string, or a topic name that starts with ${DEAD_LETTER_PREFIX}`,
      (text) => /^(dlq\.[\w.-]{1,245})?$/.test(text),
    ),
    default: "",
    description: "The dead-letter topic. Default: dlq.<topic>.<queue>. Empty drops failed jobs.",
    kafka: { default: "", difference: "Each queue defaults to a topic of its own." },
  },
  copiesMessage: {
    name: DEAD_LETTER_COPY_SETTING,
    type: BOOLEAN,
    default: true,
    description:
      "Whether dead letters include a copy of the message. Default: false for a share group with a chosen topic.",
    kafka: { default: "false" },
  },
  sessionMs: {
    name: "share.session.timeout.ms",
    type: milliseconds(1000, 300_000),
    default: 45_000,
    description: "Time without a heartbeat after which a share group removes a member.",
    kafka: { default: "45000" },
  },
  heartbeatMs: {
    name: "share.heartbeat.interval.ms",
    type: milliseconds(100, 60_000),
    default: 5000,
    description: "Heartbeat interval of a share group's members.",
    kafka: { default: "5000" },
  },
  mayRenew: {
    name: "share.renew.acknowledge.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether a share group's members may renew their leases.",
    kafka: { default: "true" },
  },
  isolation: {
    name: "share.isolation.level",
    type: choice("read_committed", "read_uncommitted"),
    default: "read_committed",
    description: "Whether messages of open and aborted transactions are delivered.",
    kafka: { default: "read_uncommitted" },
  },
  assignmentMs: {
    name: "share.assignment.interval.ms",
    type: milliseconds(0, 60_000),
    default: 1000,
    description: "Accepted for compatibility with Kafka. Partitions are assigned immediately.",
    isIgnored: true,
    kafka: { default: "1000", difference: "Has no effect." },
  },
  consumerSessionMs: {
    name: "consumer.session.timeout.ms",
    type: milliseconds(1000, 1_800_000),
    default: 45_000,
    description:
      "Session timeout of members with group.protocol=consumer. Default over HTTP: 10000.",
    kafka: { default: "45000" },
  },
  consumerHeartbeatMs: {
    name: "consumer.heartbeat.interval.ms",
    type: milliseconds(100, 60_000),
    default: 5000,
    description: "Heartbeat interval of members with group.protocol=consumer.",
    kafka: { default: "5000" },
  },
});

/** @throws {InvalidSettingError} if the topic would delete a job before such a delay ends. */
export function requireRetained(topic: TopicInfo, delay: { name: string; ms: number }): void {
  const { ms } = retentionOf(topic);
  if (ms === null || delay.ms <= ms) return;
  throw new InvalidSettingError(
    `${delay.name}=${delay.ms} exceeds retention.ms=${ms} of ${topic.name}, so the job would be ` +
      "deleted before it runs: shorten the delay, or raise the retention",
  );
}

/** The effective settings of one queue. */
export class QueueSettings implements QueuePolicy {
  /** The settings that were configured explicitly. */
  readonly overrides: SettingValues;
  readonly maxAttempts: number;
  readonly acquiredMax: number;
  readonly leaseMs: number;
  readonly hasDeadLetters: boolean;
  /** Whether messages of open and aborted transactions are delivered. */
  readonly isUncommitted: boolean;
  /** The defaults that override those in {@link GROUP_SETTINGS}. */
  readonly #defaults: SettingValues;
  readonly #random: Pick<Random, "nextU32">;

  constructor(
    queue: Pick<QueueInfo, "isShareGroup" | "name" | "topic">,
    { overrides, random }: { overrides: SettingValues; random: Pick<Random, "nextU32"> },
  ) {
    this.overrides = overrides;
    this.#defaults = {
      [DEAD_LETTER_TOPIC_SETTING]: defaultDeadLetterTopicOf(queue),
      // ⛔ As in Kafka, a chosen topic gets no copies. Its readers may lack rights on the source.
      ...queue.isShareGroup && DEAD_LETTER_TOPIC_SETTING in overrides &&
        { [DEAD_LETTER_COPY_SETTING]: "false" },
      ...!queue.isShareGroup && {
        [GROUP_SETTINGS.start.name]: "earliest",
        [GROUP_SETTINGS.backoff.name]: "exponential",
      },
    };
    this.#random = random;
    this.maxAttempts = this.valueOf(GROUP_SETTINGS.attempts);
    this.acquiredMax = this.valueOf(GROUP_SETTINGS.acquiredMax);
    this.leaseMs = this.valueOf(GROUP_SETTINGS.leaseMs);
    this.hasDeadLetters = this.valueOf(GROUP_SETTINGS.deadLetterTopic) !== "";
    this.isUncommitted = this.valueOf(GROUP_SETTINGS.isolation) === "read_uncommitted";
  }

  valueOf<Value>(setting: Setting<Value> & { readonly default: Value }): Value {
    return valueOf(setting, setting.name in this.overrides ? this.overrides : this.#defaults);
  }

  describe(): DescribedSetting[] {
    return describeSettings(GROUP_SETTINGS, { group: this.overrides, default: this.#defaults });
  }

  delayMs(attempts: number): number {
    const mode = this.valueOf(GROUP_SETTINGS.backoff);
    if (mode === "off") return 0;
    const minMs = this.valueOf(GROUP_SETTINGS.backoffMs);
    const maxMs = Math.max(minMs, this.valueOf(GROUP_SETTINGS.backoffMsMax));
    const ms = new Backoff({ minMs, maxMs }).ceilingMs(mode === "fixed" ? 1 : attempts);
    return ms * (1 + JITTER * (this.#random.nextU32() / 2 ** 31 - 1));
  }

  /**
   * Returns the start time of a queue created at `dateMs`: 0 for earliest, `null` for latest. See
   * `createQueue`.
   */
  fromMs(dateMs: number): number | null {
    const start = this.valueOf(GROUP_SETTINGS.start);
    if (start === "earliest" || start === "latest") return start === "earliest" ? 0 : null;
    const [days, hours, minutes, seconds] = DURATION.exec(start)!.slice(1).map((n) =>
      Number(n ?? 0)
    );
    const agoMs = 1000 * (seconds! + 60 * (minutes! + 60 * (hours! + 24 * days!)));
    return Math.max(0, Math.round(dateMs - agoMs));
  }
}

/**
 * The rules by which a topic's settings restrict its messages. A rule in {@link RULES} applies to
 * every protocol.
 *
 * Rules see a summary of the messages, and not their bytes, because each protocol gets that summary
 * at a different cost. `BatchChecks` must parse, and perhaps decompress, the batch of a Kafka
 * client or an HTTP request. `put_values.ts` knows it in advance: a `PUT` has no key and no
 * timestamp.
 *
 * @module
 */

import { TooLargeError } from "../../../storage/mod.ts";
import { explicitValueOf, type SettingValues, valueOf } from "../../common/mod.ts";
import { hasAppendTime, isCompacted, TOPIC_SETTINGS } from "../../metadata/mod.ts";
import { RecordBatchError } from "../../records/mod.ts";

/** What is known about the messages of one batch. */
export interface MessageSummary {
  /** The size of the batch as it is stored, in bytes. */
  readonly batchBytes: number;
  /** The indexes of the messages without a key. Empty if the records were not read. */
  readonly keyless: readonly number[];
  /** The oldest timestamp, in Unix milliseconds. `null` if it is unknown, or the node sets it. */
  readonly oldestMs: number | null;
  /** The newest timestamp, like `oldestMs`. */
  readonly newestMs: number | null;
}

/** What a rule may know besides the messages. */
export interface RuleContext {
  readonly topic: { readonly name: string; readonly settings: SettingValues };
  readonly time: RuleTime;
}

/** The wall clock, in Unix milliseconds. */
export interface RuleTime {
  /** An earlier reading, which is a lower bound of the current time. It saves most clock reads. */
  readonly lastMs: number;
  nowMs(): number;
}

interface TopicRule {
  /**
   * Whether the rule needs `keyless` or `oldestMs` with these settings. Each batch is then parsed
   * and decompressed, which costs throughput.
   */
  needsRecords(settings: SettingValues): boolean;
  /** Returns the error for the producer, or `null` if the messages obey the rule. */
  check(messages: MessageSummary, context: RuleContext): Error | null;
}

const RULES: readonly TopicRule[] = [
  {
    needsRecords: () => false,
    check({ batchBytes }, { topic }) {
      const bytesMax = explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, topic.settings);
      if (bytesMax === null || batchBytes <= bytesMax) return null;
      return new TooLargeError(
        `record batch of ${batchBytes} bytes exceeds the topic's max.message.bytes of ${bytesMax}`,
      );
    },
  },
  {
    needsRecords: (settings) => isCompacted({ settings }),
    check({ keyless }, { topic }) {
      if (keyless.length === 0 || !isCompacted(topic)) return null;
      const text =
        `${topic.name} is compacted: send messages with a key, as in walrus cli put --key, over HTTP or with a Kafka client`;
      return new RecordBatchError("INVALID_RECORD", text, keyless);
    },
  },
  // One message with a future timestamp, such as microseconds, would match every later lookup by
  // time.
  {
    needsRecords: () => false,
    check({ newestMs }, { time, topic: { settings } }) {
      if (newestMs === null) return null;
      const limitMs = valueOf(TOPIC_SETTINGS.timestampAfterMsMax, settings);
      if (newestMs <= time.lastMs + limitMs || hasAppendTime(settings)) return null;
      return timestampError(newestMs, { side: "after", limitMs, nowMs: time.nowMs() });
    },
  },
  {
    needsRecords: (settings) =>
      valueOf(TOPIC_SETTINGS.timestampBeforeMsMax, settings) < Infinity && !hasAppendTime(settings),
    check({ oldestMs }, { time, topic: { settings } }) {
      if (oldestMs === null || oldestMs < 0) return null; // -1 means "no timestamp"
      const limitMs = valueOf(TOPIC_SETTINGS.timestampBeforeMsMax, settings);
      if (limitMs === Infinity || hasAppendTime(settings)) return null;
      return timestampError(oldestMs, { side: "before", limitMs, nowMs: time.nowMs() });
    },
  },
];

/** Returns the error of the first rule that the messages break, or `null`. */
export function ruleViolationOf(messages: MessageSummary, context: RuleContext): Error | null {
  for (const rule of RULES) {
    const error = rule.check(messages, context);
    if (error !== null) return error;
  }
  return null;
}

/** Whether a topic with these settings has a rule that needs the records of each batch. */
export function rulesNeedRecords(settings: SettingValues): boolean {
  return RULES.some((rule) => rule.needsRecords(settings));
}

/** Returns the time for the rules. Each reading of `wallMs` also becomes its `lastMs`. */
export function ruleTimeOf(clock: { wallMs(): number }): RuleTime {
  const time = { lastMs: 0, nowMs: () => time.lastMs = Math.round(clock.wallMs()) };
  return time;
}

/** Returns an error if a timestamp is more than `limitMs` on the given side of the current time. */
function timestampError(
  timeMs: number,
  { limitMs, nowMs, side }: { side: "after" | "before"; limitMs: number; nowMs: number },
): Error | null {
  if ((side === "after" ? timeMs - nowMs : nowMs - timeMs) <= limitMs) return null;
  const text =
    `timestamp ${timeMs} is more than ${limitMs} ms ${side} the current time ${nowMs}: ` +
    `use Unix time in milliseconds, or raise the topic's message.timestamp.${side}.max.ms`;
  return new RecordBatchError("INVALID_TIMESTAMP", text);
}

/**
 * Decides which of a key's messages in several partitions is the newest. Pure.
 *
 * Offsets order only the messages of one partition, and timestamps come from the writers' clocks.
 * But if a topic has one partitioner, a key moves only when partitions are added. Its partition
 * then tells in which *era* it was written, which is the period of one partition count.
 *
 * For example, a topic grew from 2 to 3 partitions, and a key's hash is 4. Its message in partition
 * 0 (4 mod 2) is from the first era, so the one in partition 1 (4 mod 3) is newer.
 *
 * A partition can fit several eras. A compacted topic's segments are sealed when it grows, so the
 * times of those seals tell the eras apart. Only without them does the timestamp choose.
 *
 * No topic records its partitioner. So each usual one is tested against a sample of the topic's
 * keys. If the topic has keys of two partitioners, none fits, and the order is unknown.
 *
 * @module
 */

import { crc32 } from "node:zlib";
import { murmur2 } from "../../../../wire/mod.ts";
import type { EarlierCount } from "../../../metadata/mod.ts";

/** The usual partitioners. The partition is the hash modulo the partition count. */
export const HASHES: readonly ((key: Uint8Array) => number)[] = [
  // Java, franz-go, KafkaJS, kafka-python and Walrus.
  (key) => murmur2(key) & 0x7fff_ffff,
  // librdkafka.
  (key) => crc32(key),
  // FNV-1a: Sarama and kafka-go.
  (key) => Math.abs(key.reduce((hash, byte) => Math.imul(hash ^ byte, 0x0100_0193), -0x7ee3_623b)),
];

/** A few keys can fit a partitioner by chance. This many are taken as proof. */
const PROOF_KEYS_MIN = 8;
/**
 * How far a timestamp may lie after the end of its era, in milliseconds. A producer may take five
 * minutes to learn a new partition count, and its clock may be an hour ahead.
 */
const LATE_MS_MAX = 65 * 60_000;
/** Time from a growth to the seal that follows it, in milliseconds. */
const SEAL_MS_MAX = 1000;

/** A key's latest message in one partition. */
export interface Write {
  readonly partition: number;
  readonly timestampMs: number;
  /** The Unix times between which it was appended, by the nodes' clocks. Default: unknown. */
  readonly appended?: { readonly fromMs: number; readonly toMs: number };
}

/** What is known about the placement of a topic's keys. */
export interface Placement {
  readonly partitions: number;
  /** Newest first. */
  readonly earlierCounts: readonly EarlierCount[];
  /** Some keys of the topic, each with a partition that has it. */
  readonly sample: readonly { key: Uint8Array; partition: number }[];
}

/** Returns the write with the latest timestamp. */
export function latestOf<W extends Write>(writes: readonly W[]): W {
  return writes.reduce((latest, each) => each.timestampMs >= latest.timestampMs ? each : latest);
}

/** Returns the newest of a key's writes, or `null` if their order is unknown. */
export function newestWriteOf<W extends Write>(
  key: Uint8Array,
  writes: readonly W[],
  { earlierCounts, partitions, sample }: Placement,
): W | null {
  const current = { partitions, untilMs: Infinity };
  for (const hashOf of HASHES) {
    const moved = sample.map(({ key, partition }) => ({ hash: hashOf(key), partition }))
      .filter(({ hash, partition }) => hash % partitions !== partition);
    const isGuessed = earlierCounts.length === 0;
    const earlier = isGuessed ? guessedCounts(moved, partitions) : earlierCounts;
    const fits = moved.every(({ hash, partition }) =>
      earlier.some((era) => hash % era.partitions === partition)
    );
    if (!fits) continue;
    const hash = hashOf(key);
    const newest = newestByEra(writes, [current, ...earlier], (count, at) => hash % count === at);
    const isProven = isGuessed || sample.length >= PROOF_KEYS_MIN;
    if (newest !== null && (isProven || newest === latestOf(writes))) return newest;
  }
  // With an unknown partitioner, only the time of each growth separates the eras.
  return newestByEra(writes, [current, ...earlierCounts], (count, at) => at < count);
}

/**
 * Returns the earlier count that explains where the moved keys are, if there is one. A mirrored or
 * imported topic may have grown before it was copied.
 */
function guessedCounts(
  moved: readonly { hash: number; partition: number }[],
  partitions: number,
): EarlierCount[] {
  for (let count = 1; count < partitions && moved.length >= PROOF_KEYS_MIN; count++) {
    if (moved.every(({ hash, partition }) => hash % count === partition)) {
      // Partition 0 of a topic that never grew may simply have been named by its writer.
      return count === 1 ? [] : [{ partitions: count, untilMs: Infinity }];
    }
  }
  return [];
}

/**
 * Returns the only write of the newest era, or `null`. It is also `null` if another write came
 * after the end of its era and has a later timestamp: that is a second partitioner, or a producer
 * with an old partition count.
 *
 * @param eras Newest first.
 * @param fits Whether the key belongs in partition `at` of `count` partitions.
 */
function newestByEra<W extends Write>(
  writes: readonly W[],
  eras: readonly EarlierCount[],
  fits: (count: number, at: number) => boolean,
): W | null {
  const ages = writes.map((write) => {
    const { fromMs = 0, toMs = Infinity } = write.appended ?? {};
    const atMs = Math.min(Math.max(write.timestampMs, fromMs), toMs);
    const possible = [...eras.keys()].filter((age) =>
      fits(eras[age]!.partitions, write.partition) && atMs <= eras[age]!.untilMs + LATE_MS_MAX
    );
    return possible.find((age, index) => {
      const startMs = eras[age + 1]?.untilMs ?? 0;
      const isAfterOlder = fromMs >= (eras[possible[index + 1]!]?.untilMs ?? Infinity);
      return atMs >= startMs || (isAfterOlder && toMs > startMs + SEAL_MS_MAX);
    }) ?? possible.at(-1) ?? NaN;
  });
  const youngest = Math.min(...ages);
  const [newest, tie] = writes.filter((_, index) => ages[index] === youngest);
  if (newest === undefined || tie !== undefined) return null;
  const isContradicted = writes.some(({ appended, timestampMs }, index) => {
    const { untilMs } = eras[ages[index]!]!;
    const isLate = appended &&
      (appended.fromMs >= untilMs || appended.toMs > untilMs + SEAL_MS_MAX);
    return isLate && timestampMs > Math.max(newest.timestampMs, untilMs);
  });
  return isContradicted ? null : newest;
}

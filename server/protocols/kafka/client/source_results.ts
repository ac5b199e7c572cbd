/**
 * Validates the responses of a mirror's source, and converts them to the results of `Source`.
 *
 * @module
 */

import { EARLIEST_COMMIT } from "../../../features/groups/offsets/mod.ts";
import type {
  OrError,
  SourceCommit,
  SourceRecords,
  SourceTopic,
} from "../../../features/mirror/mod.ts";
import { hasId } from "../apis/names.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { errorName, excerpt, type SourceResponse } from "./source_apis.ts";

const TOPIC_NAME = /^[\w.-]{1,249}$/;
/**
 * Older versions of Metadata report stale epochs during a reassignment (KAFKA-9212). Java's client
 * ignores them too.
 */
const RELIABLE_EPOCHS = 9;
/** The `configSource` of a built-in default. */
const DEFAULT_CONFIG = 5;
const SETTINGS_MAX = 500;
const INVALID_OFFSET = { error: "the source sent an invalid offset" } as const;

/** Finds the entries of a response. Their order and their completeness are untrusted. */
export class Entries<Entry extends { readonly errorCode: number }> {
  /** `null` marks a duplicate. */
  readonly #byKey = new Map<string, Entry | null>();

  constructor(entries: Iterable<readonly [string, Entry]>) {
    for (const [key, entry] of entries) this.#byKey.set(key, this.#byKey.has(key) ? null : entry);
  }

  /** Converts the entry, unless it is missing, duplicated or has an error code. */
  result<Result>(key: string, convert: (entry: Entry) => Result): Result | { error: string } {
    const entry = this.#byKey.get(key);
    if (entry === undefined) return { error: "the source omitted it from the response" };
    if (entry === null) return { error: "the source listed it twice in the response" };
    if (entry.errorCode !== ERROR_CODES.NONE) return { error: errorName(entry.errorCode) };
    return convert(entry);
  }
}

/**
 * Returns a partition's key in {@link Entries}. A long topic name is cut, because each partition
 * would copy it.
 */
export function partitionKey(topic: string, index: number): string {
  return `${index} ${topic.slice(0, 250)}`;
}

/**
 * Returns the result if all offsets are from -1 to 2^52. The end of a batch that starts there is
 * still exact.
 */
export function checked<Result>(result: Result, offsets: readonly number[]): OrError<Result> {
  return offsets.every(isOffset) ? { ...result, error: null } : INVALID_OFFSET;
}

function isOffset(offset: number): boolean {
  return Number.isSafeInteger(offset) && offset >= -1 && offset <= 2 ** 52;
}

type TopicEntry = SourceResponse<"Metadata">["topics"][number];

/** Converts a topic of a Metadata response. */
export function topicOf(
  name: string,
  { entries, version }: { entries: Entries<TopicEntry>; version: number },
): SourceTopic {
  const found = entries.result(name, (topic) => {
    if (!TOPIC_NAME.test(name)) return { error: "INVALID_TOPIC_EXCEPTION" };
    const sorted = topic.partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex);
    if (sorted.length === 0 || sorted.some((each, index) => each.partitionIndex !== index)) {
      return { error: "the source sent duplicate or missing partition indexes" };
    }
    const partitions = sorted.map(({ leaderEpoch, leaderId }) => ({
      leader: Math.max(-1, leaderId),
      leaderEpoch: version < RELIABLE_EPOCHS ? -1 : Math.max(-1, leaderEpoch),
    }));
    const id = hasId(topic) ? topic.topicId : "";
    return { id, isInternal: topic.isInternal, partitions, error: null };
  });
  return Object.assign({ name: excerpt(name), id: "", isInternal: false, partitions: [] }, found);
}

/** Converts a topic of a DescribeConfigs response. Settings without a value are omitted. */
export function settingsOf(
  { configs }: SourceResponse<"DescribeConfigs">["results"][number],
): OrError<{ values: Record<string, string>; explicit: string[] }> {
  if (configs.length > SETTINGS_MAX) return { error: "the source sent too many settings" };
  const known = configs.filter(({ value }) => value !== null);
  return {
    error: null,
    values: Object.fromEntries(known.map(({ name, value }) => [name, value!])),
    explicit: known.filter((each) => each.configSource !== DEFAULT_CONFIG).map(({ name }) => name),
  };
}

/** Converts a partition of a Fetch response. */
export function recordsOf(
  partition: SourceResponse<"Fetch">["responses"][number]["partitions"][number],
): OrError<SourceRecords> {
  const { highWatermark, lastStableOffset, logStartOffset } = partition;
  const aborted = partition.abortedTransactions ?? [];
  const records = partition.records ?? new Uint8Array(0);
  return checked(
    { logStartOffset, lastStableOffset, highWatermark, aborted, records },
    [logStartOffset, lastStableOffset, highWatermark, ...aborted.map((each) => each.firstOffset)],
  );
}

/** Converts a group of an OffsetFetch response. */
export function commitsOf(
  { topics }: Pick<SourceResponse<"OffsetFetch">, "topics">,
): OrError<{ commits: SourceCommit[]; isStable: boolean }> {
  const commits: SourceCommit[] = [];
  let isStable = true;
  for (const { name: topic, partitions } of topics.filter(({ name }) => TOPIC_NAME.test(name))) {
    for (
      const { committedOffset: offset, errorCode, metadata, partitionIndex: index } of partitions
    ) {
      if (errorCode === ERROR_CODES.UNSTABLE_OFFSET_COMMIT) isStable = false;
      else if (errorCode !== ERROR_CODES.NONE) return { error: errorName(errorCode) };
      else if (!Number.isSafeInteger(offset) || index < 0) return INVALID_OFFSET;
      else if (offset >= 0 || offset === EARLIEST_COMMIT) {
        // The mirror raises 0 to the start of its copy.
        commits.push({ topic, index, offset: Math.max(0, offset), metadata: metadata ?? "" });
      }
    }
  }
  return { error: null, commits, isStable };
}

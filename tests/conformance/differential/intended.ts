/**
 * The intended differences from Kafka's responses. Any other difference fails the test. `deno task reference` copies
 * the list to docs/reference/kafka-differences.md.
 *
 * @module
 */

import type { Difference } from "./comparison.ts";
import { type Body, isStruct, textOf } from "./steps.ts";

/** An intended difference. The texts are Markdown. */
export interface Intended {
  readonly request: string;
  readonly kafka: string;
  readonly walrus: string;
  readonly reason: string;
  readonly matches: Matcher;
  /** Whether a sequence can continue, although the responses to a write differ. */
  readonly keepsState?: true;
}

type Matcher = (difference: Difference) => boolean;

/** Matches the whole of "API field: Kafka's value, Walrus's value". */
function like(pattern: RegExp, condition: Matcher = () => true): Matcher {
  const whole = new RegExp(`^(${pattern.source})$`);
  return (each) =>
    whole.test(
      `${each.api} ${each.field}: ${textOf(each.kafka)}, ${textOf(each.walrus)}`.replaceAll(
        '"',
        "",
      ),
    ) && condition(each);
}

function either(...matchers: Matcher[]): Matcher {
  return (each) => matchers.some((matches) => matches(each));
}

/** Searches the request's JSON. */
function sends(pattern: RegExp): Matcher {
  return ({ request }) => pattern.test(textOf(request));
}

function repeatsPartition(value: Body): boolean {
  if (!Array.isArray(value)) return isStruct(value) && Object.values(value).some(repeatsPartition);
  const indexes = value.flatMap((each) =>
    each.partition ?? each.partitionIndex ?? each.index ?? []
  );
  return new Set(indexes).size < indexes.length || value.some(repeatsPartition);
}

/** It shifts all later offsets, so `sequence.ts` detects its cause and ends the sequence. */
export const UNUSED_PARTITION: Intended = {
  request: "A transaction ends without a message in one of its partitions",
  kafka: "Writes a marker there",
  walrus: "Uses no offset there",
  reason: "No consumer needs that marker.",
  matches: () => false,
};

/** All intended differences. */
export const INTENDED: readonly Intended[] = [
  {
    request: "Produce, Fetch, ListOffsets or DeleteRecords lists a partition twice",
    kafka: "Ignores all but the last entry, or rejects them",
    walrus: "Handles each entry",
    reason: "No batch is dropped silently.",
    matches: like(
      /(Produce|Fetch|ListOffsets|DeleteRecords) .*/,
      ({ request }) => repeatsPartition(request),
    ),
  },
  {
    request: "Produce repeats a stored batch",
    kafka: "Returns its timestamp as the append time",
    walrus: "Returns -1, as the first time",
    reason: "The topic doesn't use `LogAppendTime`.",
    matches: like(/Produce logAppendTimeMs: \d+, -1/),
    keepsState: true,
  },
  {
    request: "ListOffsets without a leader epoch",
    kafka: "Returns an epoch",
    walrus: "Returns -1",
    reason: "Such a client doesn't validate its position.",
    matches: like(/ListOffsets leaderEpoch: set, -1/, sends(/"currentLeaderEpoch":(-1|0)/)),
  },
  {
    request: "ListOffsets by time, near a transaction marker",
    kafka: "May return the marker",
    walrus: "Returns only messages",
    reason: "A consumer can't read a marker.",
    matches: like(
      /ListOffsets (timestamp|offset|leaderEpoch): .*/,
      ({ kafkaItem }) => kafkaItem.timestamp === "now",
    ),
  },
  {
    request:
      "An old version uses a newer feature: a special timestamp, or a commit in a KIP-848 group",
    kafka: "`UNSUPPORTED_VERSION`",
    walrus: "Handles it",
    reason: "The meaning is clear.",
    matches: like(
      /(ListOffsets|OffsetCommit) error: UNSUPPORTED_VERSION, .*/,
      ({ version }) => version === "oldest",
    ),
  },
  {
    request: "DescribeProducers: the last timestamp",
    kafka: "That of the last message",
    walrus: "The time of the last append",
    reason: "Producers expire by the node's clock.",
    matches: like(/DescribeProducers lastTimestamp: .*, now/),
  },
  {
    request: "DescribeConfigs: the type of a 32-bit setting",
    kafka: "`INT`",
    walrus: "`LONG`",
    reason: "All integer settings have one type.",
    matches: like(/DescribeConfigs configType: 3, 5/),
  },
  {
    request: "A commit of a negative offset",
    kafka: "Stores it",
    walrus: "Deletes the committed offset",
    reason: "Consumers treat both as no offset.",
    matches: either(
      like(
        /OffsetFetch (committed\w+: .*, -1|metadata: note, )/,
        ({ kafkaItem }) => kafkaItem.committedOffset < 0,
      ),
      like(/OffsetFetch (topics|partitions): (?!.*committedOffset:\d).*, absent/),
    ),
  },
  {
    request: "A group that has no offsets, and never had members",
    kafka: "Exists until the next cleanup",
    walrus: "Doesn't exist",
    reason: "Rejected requests leave no state.",
    matches: like(
      /(DeleteGroups|OffsetDelete) error: NONE, GROUP_ID_NOT_FOUND|DescribeGroups groupState: Empty, Dead|ListGroups groups: .*protocolType:,.*, absent/,
    ),
  },
  {
    request: "A member's heartbeat or commit for a missing group",
    kafka: "`GROUP_ID_NOT_FOUND`",
    walrus: "`UNKNOWN_MEMBER_ID` or `ILLEGAL_GENERATION`",
    reason: "The consumer rejoins instead of failing. An empty group is dropped after a minute.",
    matches: like(
      /(ConsumerGroupHeartbeat|OffsetCommit) error: GROUP_ID_NOT_FOUND, (UNKNOWN_MEMBER_ID|ILLEGAL_GENERATION)|(Txn)?OffsetCommit error: UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION/,
    ),
  },
  {
    request: "A heartbeat has an empty rack, or SyncGroup omits the protocol",
    kafka: "Rejects it",
    walrus: "Treats it as unset",
    reason: "Neither affects the assignment.",
    matches: either(
      like(/ConsumerGroupHeartbeat error: INVALID_REQUEST, .*/, sends(/"rackId":""/)),
      like(/SyncGroup error: INCONSISTENT_GROUP_PROTOCOL, .*/, sends(/"protocol\w+":null/)),
    ),
  },
  UNUSED_PARTITION,
  {
    request: "Offsets in a transaction",
    kafka: "Requires AddOffsetsToTxn, and lists `__consumer_offsets`",
    walrus: "Accepts them in any open transaction, and lists no such partition",
    reason: "The decision and its offsets are one append.",
    matches: either(
      like(
        /TxnOffsetCommit error: INVALID_TXN_STATE, (NONE|OFFSET_METADATA_TOO_LARGE)/,
        ({ version }) => version === "oldest",
      ),
      like(/DescribeTransactions topics: .*__consumer_offsets.*, absent/),
    ),
  },
  {
    request: "A request with two faults, such as a stale member and an unknown topic",
    kafka: "Reports one",
    walrus: "May report the other",
    reason: "The protocol defines no order.",
    matches: either(
      like(/(Txn)?OffsetCommit error: UNKNOWN_TOPIC_OR_PARTITION, \w+_\w+/),
      like(
        /.*AlterConfigs error: INVALID_(CONFIG|REQUEST), UNKNOWN_TOPIC_OR_PARTITION/,
        ({ item }) => !item.startsWith("/a"),
      ),
    ),
  },
  {
    request: "An empty group id or transactional id",
    kafka: "`INVALID_GROUP_ID` or `INVALID_REQUEST`",
    walrus: "The other one, or the error for an unknown id",
    reason: "No client retries after any of them.",
    matches: like(
      /\w+ error: INVALID_(GROUP_ID|REQUEST), (INVALID_GROUP_ID|GROUP_ID_NOT_FOUND|INVALID_PRODUCER_ID_MAPPING|TRANSACTIONAL_ID_NOT_FOUND)/,
      sends(/(roupIds?|sNames|alIds?)":(\[[^\]]*)?""/),
    ),
  },
  {
    request: "Invalid input that Kafka doesn't handle",
    kafka: "`UNKNOWN_SERVER_ERROR`, a closed connection, or no response",
    walrus: "A regular response",
    reason: "The client learns what is wrong.",
    matches: like(
      /\w+ error: (UNKNOWN_SERVER_ERROR|a closed connection), [A-Z_]+|AlterConfigs error: no response, NONE/,
    ),
  },
];

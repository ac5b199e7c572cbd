/**
 * The intended differences from Kafka's responses. Any other difference fails the test.
 * `deno task reference` copies the noticeable ones to docs/reference/kafka-compatibility.md.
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
  /** Whether an application that uses a client library may notice it. */
  readonly isNoticeable?: true;
  readonly matches?: Matcher;
  /**
   * Whether the states diverge although the responses are equal. `summary` is "API version
   * response".
   */
  readonly divergesAt?: (
    summary: string,
    context: RequestContext,
  ) => boolean;
  /** Whether a sequence can continue, although the responses to a write differ. */
  readonly keepsState?: true;
}

type RequestContext = Pick<Difference, "hadOpenTransaction" | "known" | "request">;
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

function after(pattern: RegExp): Matcher {
  return ({ history }) => pattern.test(history);
}

/** Matches only after a KIP-848 member has joined a group that had a classic member. */
function inMixedGroup(pattern: RegExp, condition: Matcher = () => true): Matcher {
  return like(pattern, (each) => each.known.has("converted") && condition(each));
}

function repeatsPartition(value: Body): boolean {
  if (!Array.isArray(value)) return isStruct(value) && Object.values(value).some(repeatsPartition);
  const indexes = value.flatMap((each) =>
    each.partition ?? each.partitionIndex ?? each.index ?? []
  );
  return new Set(indexes).size < indexes.length || value.some(repeatsPartition);
}

/** Whether the request names the open transaction. */
function interrupts({ hadOpenTransaction, request }: RequestContext): boolean {
  return hadOpenTransaction && textOf(request.transactionalId) === '"<id>"';
}

/** A request has the producer's epoch, that epoch plus or minus one, or the constant 0. */
function hasWrongEpoch({ known, request: { producerEpoch } }: RequestContext): boolean {
  if (producerEpoch === 0) return known.get("producerEpoch") > 0;
  return /[+-]1>/.test(textOf(producerEpoch));
}

/** It shifts all later offsets, so `sequence.ts` detects its cause and ends the sequence. */
export const UNUSED_PARTITION: Intended = {
  request: "A transaction ends without a message in one of its partitions",
  isNoticeable: true,
  kafka: "Writes a marker there",
  walrus: "Uses no offset there",
  reason: "No consumer needs that marker.",
};

/** `sequence.ts` repeats such a fetch after that time, and then requires Kafka's value. */
export const STALE_WATERMARK: Intended = {
  request: "Fetch from a node other than the leader, while there is more to read",
  isNoticeable: true,
  kafka: "Rejects it, or reports the follower's watermark",
  walrus: "May respond with the leader's watermark of up to 250 ms ago, but never with a lag of 0",
  reason: "A replay would otherwise ask the leader with each fetch.",
};

/** All intended differences. */
export const INTENDED: readonly Intended[] = [
  STALE_WATERMARK,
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
    request: "ListOffsets by time, near a transaction marker",
    isNoticeable: true,
    kafka: "May return the marker",
    walrus: "Returns only messages",
    reason: "A consumer can't read a marker.",
    matches: like(
      /ListOffsets (timestamp|offset|leaderEpoch): .*/,
      ({ kafkaItem }) => kafkaItem.timestamp === "now",
    ),
  },
  {
    request: "ListOffsets for the largest timestamp, after DeleteRecords",
    isNoticeable: true,
    kafka: "May return a deleted message",
    walrus: "Returns a retained one",
    reason: "A consumer can't read the other.",
    matches: like(
      /ListOffsets (timestamp|offset|leaderEpoch): .*/,
      after(/^DeleteRecords[^]*"timestamp":-3.*\n(?![^])/m),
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
    isNoticeable: true,
    kafka: "That of the last message",
    walrus: "The time of the last append",
    reason: "Producers expire by the node's clock.",
    matches: like(/DescribeProducers lastTimestamp: .*, now/),
  },
  {
    request: "The settings in the response to CreateTopics",
    kafka: "As they were sent",
    walrus: "As DescribeConfigs returns them",
    reason: "A setting has one text.",
    matches: like(
      /CreateTopics value: .*/,
      ({ kafka, walrus }) =>
        kafka.replaceAll(" ", "").toLowerCase() === walrus || Number(kafka) === Number(walrus),
    ),
  },
  {
    request: "APPEND or SUBTRACT on a list that was set with spaces",
    kafka: "Compares elements with their spaces",
    walrus: "Ignores the spaces",
    reason: "Both describe the list without them.",
    matches: like(/DescribeConfigs value: .*/, after(/delete, compact[^]*"configOperation":[23]/)),
  },
  {
    request: "A segment limit or a duration of 0 or -1",
    isNoticeable: true,
    kafka: "`INVALID_CONFIG`",
    walrus: "May accept it",
    reason: "See the ranges in [Configuration](configuration.md).",
    matches: like(
      /\w+ error: INVALID_CONFIG, NONE/,
      sends(/"(segment.bytes|[\w.]+\.ms)","value":"(0|-1)"/),
    ),
  },
  {
    request: "DeleteTopics lists a topic by name and by id",
    kafka: "Returns one `INVALID_REQUEST`",
    walrus: "Returns it for both entries",
    reason: "Each entry gets a result.",
    matches: like(
      /DeleteTopics responses: .*/,
      ({ request }) => new Set(request.topics?.map(({ name }: Body) => name === null)).size > 1,
    ),
  },
  {
    request: "DescribeTopicPartitions: a topic with an error",
    kafka: "Doesn't count toward the page size",
    walrus: "Counts as one partition",
    reason: "It bounds the response.",
    matches: like(
      /DescribeTopicPartitions (topics|nextCursor|topicName|partitionIndex): .*/,
      ({ request }) => request.responsePartitionLimit <= 1 && request.topics.length > 1,
    ),
  },
  {
    request: "Metadata mixes topic ids and names",
    kafka: "Ignores the names",
    walrus: "Describes both",
    reason: "Each requested topic gets a result.",
    matches: like(
      /Metadata (topics: absent, .*|error: UNKNOWN_TOPIC_ID, INVALID_TOPIC_EXCEPTION)/,
      sends(/"topicId":"0{8}/),
    ),
  },
  {
    request: "OffsetFetch or DescribeConfigs lists a topic twice",
    kafka: "Returns two entries",
    walrus: "Returns one",
    reason: "It bounds the response.",
    matches: like(
      /(OffsetFetch|DescribeConfigs) (topics|partitions|results|configs): .*/,
      sends(/(ame":"[^"]*")[^}]*},{[^}]*\1/),
    ),
  },
  {
    request: "A commit of a negative offset other than -2",
    isNoticeable: true,
    kafka: "Stores it",
    walrus: "Deletes the committed offset",
    reason: "OffsetFetch then returns -1, so a consumer starts at the same position.",
    matches: either(
      like(
        /OffsetFetch (committed\w+: .*, -1|metadata: note, )/,
        ({ kafkaItem }) => kafkaItem.committedOffset < 0 && kafkaItem.committedOffset !== -2,
      ),
      like(/OffsetFetch (topics|partitions): (?!.*committedOffset:(\d|-2)).*, absent/),
    ),
  },
  {
    request: "A group that has no offsets, and never had members",
    kafka: "Exists until the next cleanup",
    walrus: "Doesn't exist",
    reason: "Kafka's cleanup also deletes it, so no client can rely on it.",
    matches: like(
      /(DeleteGroups|OffsetDelete) error: NONE, GROUP_ID_NOT_FOUND|DescribeGroups groupState: Empty, Dead|ListGroups groups: .*protocolType:,.*, absent/,
    ),
  },
  {
    request: "A group's first rebalance follows a rejected commit",
    kafka: "May report that the group doesn't exist",
    walrus: "Describes the group",
    reason: "It has members.",
    matches: (each) =>
      after(/^OffsetCommit .*4097 characters[^]*^JoinGroup/m)(each) && either(
        like(
          /DescribeGroups .*/,
          ({ kafkaItem, walrusItem }) =>
            /"Dead"|GROUP_ID_NOT_FOUND/.test(textOf(kafkaItem)) &&
            /Rebalance$/.test(walrusItem.groupState),
        ),
        // The oldest version has no state.
        like(/ListGroups groups: absent, .*groupState:(\w+Rebalance)?,.*/),
      )(each),
  },
  {
    request: "A rejected OffsetCommit lists a partition twice",
    kafka: "May return one error",
    walrus: "Returns a result for each entry",
    reason: "The entries can fail for different reasons.",
    matches: like(
      /OffsetCommit partitions: absent, .*/,
      ({ kafkaResponse, request }) =>
        repeatsPartition(request) && /"error":"(?!NONE)/.test(kafkaResponse),
    ),
  },
  {
    request: "A member's heartbeat or commit for a missing group",
    isNoticeable: true,
    kafka: "`GROUP_ID_NOT_FOUND`",
    walrus: "`UNKNOWN_MEMBER_ID` or `ILLEGAL_GENERATION`",
    reason: "The consumer rejoins instead of failing. An empty group is dropped after a minute.",
    matches: like(
      /(ConsumerGroupHeartbeat|OffsetCommit) error: GROUP_ID_NOT_FOUND, (UNKNOWN_MEMBER_ID|ILLEGAL_GENERATION)|(Txn)?OffsetCommit error: UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION/,
    ),
  },
  {
    request: "A member leaves, or repeats a JoinGroup or SyncGroup, while one waits",
    kafka: "Never responds to the first one",
    walrus: "Responds with an error",
    reason: "The request would block its connection.",
    matches: like(/(Join|Sync)Group error: no response, (REBALANCE_IN_PROGRESS|UNKNOWN_MEMBER_ID)/),
    keepsState: true,
  },
  {
    request: "DeleteGroups while the first member is joining",
    kafka: "Deletes the group",
    walrus: "`NON_EMPTY_GROUP`",
    reason: "That member needs the offsets.",
    matches: like(/DeleteGroups error: NONE, NON_EMPTY_GROUP/, after(/^JoinGroup/m)),
  },
  {
    request: "A KIP-848 member waits for partitions",
    kafka: "Sends a heartbeat every 5 s",
    walrus: "Every 500 ms",
    reason: "A rebalance ends sooner.",
    matches: like(/ConsumerGroupHeartbeat heartbeatIntervalMs: 5000, 500/),
    keepsState: true,
  },
  {
    request: "ConsumerGroupDescribe after a join that moves no partition",
    kafka: "`Reconciling`, until each member's next heartbeat",
    walrus: "`Stable`",
    reason: "The group epoch rises only with a new assignment.",
    matches: like(
      /ConsumerGroupDescribe groupState: Reconciling, Stable/,
      after(/"subscribedTopicNames":\["<missing>"\]/),
    ),
  },
  {
    request: "A static KIP-848 member repeats its join",
    kafka: "`UNRELEASED_INSTANCE_ID`",
    walrus: "Accepts it, if the member id is the same",
    reason: "The first response may have been lost.",
    matches: like(/ConsumerGroupHeartbeat error: UNRELEASED_INSTANCE_ID, NONE/),
  },
  {
    request: "A static KIP-848 member stops before it has revoked a partition",
    isNoticeable: true,
    kafka: "May keep it for that member",
    walrus: "Assigns it to its next owner",
    reason: "The member no longer consumes it.",
    matches: either(
      like(
        /ConsumerGroupHeartbeat (assignment: null, \{error:NONE,assigned:1\}|assigned: 0, 1)/,
        ({ known, request }) => known.get("stopped while revoking") && request.instanceId === null,
      ),
      // A classic member must rejoin to receive the partition.
      inMixedGroup(
        /Heartbeat error: NONE, REBALANCE_IN_PROGRESS/,
        ({ known }) => known.get("stopped while revoking"),
      ),
      inMixedGroup(
        /SyncGroup assignment: .*/,
        ({ kafka, known }) => known.get("stopped while revoking") && kafka.includes('"counts":[]'),
      ),
    ),
  },
  {
    request: "A classic member's assignment in a KIP-848 group",
    kafka: "Has the version of its subscription",
    walrus: "Has version 0",
    reason: "All versions have the same fields.",
    matches: inMixedGroup(
      /SyncGroup assignment: .*/,
      ({ kafka, walrus }) => kafka.replace(/"version":\d/, '"version":0') === walrus,
    ),
    keepsState: true,
  },
  {
    request: "A KIP-848 member joins a classic group whose sticky assignments have user data",
    isNoticeable: true,
    kafka: "`GROUP_ID_NOT_FOUND`",
    walrus: "Converts the group",
    reason: "librdkafka adds such data, but doesn't need it.",
    matches: like(
      /ConsumerGroupHeartbeat error: GROUP_ID_NOT_FOUND, NONE/,
      after(/^SyncGroup .*"cooperative-sticky".*userData:1/m),
    ),
  },
  {
    request: "A KIP-848 member joins a classic group during a rebalance",
    kafka: "May have discarded the previous assignments",
    walrus: "Validates them, and keeps the owners",
    reason: "A cooperative member may still consume its partitions.",
    matches: (each) =>
      each.known.get("is converting unsynced group") && either(
        like(/ConsumerGroupHeartbeat assigned: (1, 0|0, 2)/),
        like(
          /ConsumerGroupHeartbeat error: NONE, GROUP_ID_NOT_FOUND/,
          after(/"assignment":"(0,1,2|[^"]*userData:1)/),
        ),
      )(each),
    // Kafka's downgrade has replaced the owned partitions with the target assignment.
    divergesAt: (_, { known }) =>
      known.get("has consumer") && known.get("classic state") === "downgraded",
  },
  {
    request: "A removed classic member rejoins a KIP-848 group, and claims partitions",
    kafka: "Accepts it as a new member",
    walrus: "`UNKNOWN_MEMBER_ID`",
    reason: "It must discard its positions, because others may have consumed those partitions.",
    matches: inMixedGroup(
      /JoinGroup error: NONE, UNKNOWN_MEMBER_ID/,
      (each) => each.known.get("joined as new member") && sends(/owned:<classic/)(each),
    ),
  },
  {
    request: "The last KIP-848 member leaves before a classic member has reached the group epoch",
    kafka: "Rejects that member's requests with `ILLEGAL_GENERATION`",
    walrus: "Accepts its commits, and asks it to rejoin",
    reason: "It still owns its partitions.",
    matches: like(
      /(Heartbeat|SyncGroup) error: ILLEGAL_GENERATION, (REBALANCE_IN_PROGRESS|INCONSISTENT_GROUP_PROTOCOL)|(Txn)?OffsetCommit error: ILLEGAL_GENERATION, NONE/,
      ({ known, request }) =>
        known.get("classic state") === "downgraded" &&
        textOf(request.generationIdOrMemberEpoch ?? request.generationId) === '"<generation>"',
    ),
  },
  {
    request: "A member leaves a KIP-848 group, and another joins before the next heartbeat",
    kafka: "Computes one assignment",
    walrus: "Computes two, which may move other partitions",
    reason: "Each assignment is computed at once.",
    // The new member waits for a partition that has an owner, although another one is free.
    matches: like(
      /ConsumerGroupHeartbeat assigned: 1, 0/,
      (each) => each.known.get("follows leave") && sends(/"memberEpoch":0,/)(each),
    ),
    divergesAt: (summary, { known }) =>
      /^JoinGroup .*"NONE"/.test(summary) && known.get("left since heartbeat"),
  },
  {
    request: "A static classic member replaces the last KIP-848 member",
    kafka: "May convert the group without a rebalance",
    walrus: "Rebalances",
    reason: "The rebalance elects a leader that knows all subscriptions.",
    divergesAt: (_, { known }) => known.has("replaced by classic member"),
  },
  {
    request: "A KIP-848 heartbeat for a classic group, with the instance id of a classic member",
    kafka: "`GROUP_ID_NOT_FOUND`",
    walrus: "`FENCED_INSTANCE_ID`",
    reason: "Both are fatal in Java and librdkafka. This error names the cause.",
    matches: like(
      /ConsumerGroupHeartbeat error: GROUP_ID_NOT_FOUND, FENCED_INSTANCE_ID/,
      sends(/"instanceId":"/),
    ),
    keepsState: true,
  },
  {
    request: "A commit in a KIP-848 group with another member's instance id",
    kafka: "`UNKNOWN_MEMBER_ID`",
    walrus: "`FENCED_INSTANCE_ID`",
    reason: "A classic group responds in the same way.",
    matches: inMixedGroup(
      /(Txn)?OffsetCommit error: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID/,
      sends(/"groupInstanceId":"/),
    ),
  },
  {
    request: "JoinGroup with an unknown member id, for an empty KIP-848 group",
    kafka: "Rejects it, and deletes the group",
    walrus: "Rejects it",
    reason: "A rejected request has no effect.",
    divergesAt: (summary, { known }) =>
      /^JoinGroup .*UNKNOWN_MEMBER_ID/.test(summary) && known.get("is empty consumer group"),
  },
  {
    request: "DescribeGroups during a rebalance that follows an interrupted one, or a conversion",
    kafka: "Has no assignments, or the target assignments",
    walrus: "Has the members' last assignments",
    reason: "A cooperative member may still consume those partitions.",
    matches: like(
      /DescribeGroups memberAssignment: .*/,
      ({ kafka, kafkaItem, known }) =>
        kafkaItem.memberMetadata === "" && (kafka === "" || known.has("converted")),
    ),
  },
  {
    request: "OffsetFetch with a member id and the epoch -1",
    kafka: "Rejects it",
    walrus: "Returns the offsets",
    reason: "Any client may read them without a member id.",
    matches: like(
      /OffsetFetch error: (UNKNOWN_MEMBER_ID|STALE_MEMBER_EPOCH), NONE/,
      sends(/"memberEpoch":-1/),
    ),
  },
  {
    request: "LeaveGroup while a client has a member id, but has not joined",
    kafka: "Counts that client as a member",
    walrus: "Neither rebalances for it, nor keeps an empty group open",
    reason: "It has no partitions.",
    divergesAt: (_, { known }) => known.has("left before joining"),
  },
  {
    request: "A classic group's leader leaves",
    kafka: "Picks any member",
    walrus: "Picks the oldest member",
    reason: "The choice is free.",
    matches: like(/JoinGroup (leader|memberId|members): .*/, after(/^LeaveGroup/m)),
  },
  {
    request: "ConsumerGroupDescribe or ListGroups after a member has left",
    kafka: "`Assigning`, until the next heartbeat",
    walrus: "Has the new target assignment",
    reason: "It is computed at once.",
    matches: like(
      /ConsumerGroupDescribe .*|ListGroups groupState: Assigning, (Reconciling|Stable)/,
      ({ kafkaResponse }) => kafkaResponse.includes("Assigning"),
    ),
  },
  {
    request:
      "An empty rack or list of replica assignments, SyncGroup without a protocol, or half a producer id without a transactional id",
    kafka: "Rejects it",
    walrus: "Treats it as unset",
    reason: "These are the zero values of some clients.",
    matches: either(
      like(/ConsumerGroupHeartbeat error: INVALID_REQUEST, .*/, sends(/"rackId":""/)),
      like(/CreatePartitions error: INVALID_REPLICA_ASSIGNMENT, NONE/, sends(/"assignments":\[\]/)),
      like(/InitProducerId error: INVALID_REQUEST, NONE/, sends(/"transactionalId":null/)),
      like(/SyncGroup error: INCONSISTENT_GROUP_PROTOCOL, .*/, sends(/"protocol\w+":null/)),
    ),
  },
  UNUSED_PARTITION,
  {
    request: "InitProducerId during an open transaction",
    kafka: "Raises the epoch by one to three",
    walrus: "Raises it by one or two",
    reason: "Any higher epoch fences the old producer.",
    matches: like(
      /InitProducerId producerEpoch: .*/,
      ({ kafka, walrus }) => Math.abs(kafka - walrus) === 1 && walrus > 1,
    ),
  },
  {
    request: "InitProducerId with a wrong epoch, during an open transaction",
    kafka: "Aborts the transaction, and may accept the epoch",
    walrus: "Rejects a higher epoch. The transaction continues",
    reason: "A fenced producer can't disturb its successor.",
    matches: like(
      /InitProducerId error: NONE, PRODUCER_FENCED/,
      (each) => interrupts(each) && /\+1>/.test(textOf(each.request.producerEpoch)),
    ),
    // Kafka aborts the transaction even if it then rejects the epoch.
    divergesAt: (summary, context) =>
      /^InitProducerId .*PRODUCER_FENCED/.test(summary) && interrupts(context) &&
      hasWrongEpoch(context),
  },
  {
    request: "InitProducerId repeats the previous epoch, after a transaction in the new one",
    kafka: "Treats it as a retry",
    walrus: "`PRODUCER_FENCED`",
    reason: "The producer has received the new epoch, so the request is from another instance.",
    matches: like(
      /InitProducerId error: NONE, PRODUCER_FENCED/,
      after(
        /^InitProducerId .*"producerEpoch"[^]*^Add\w+ToTxn[^]*^InitProducerId .*"producerEpoch":("<producerEpoch -1>"|0).*\n(?![^])/m,
      ),
    ),
  },
  {
    request: "EndTxn commits with the epoch before an abort",
    isNoticeable: true,
    kafka: "`INVALID_TXN_STATE`",
    walrus: "`PRODUCER_FENCED`",
    reason: "After a transaction timeout, Kafka Streams recovers only from this error.",
    matches: like(/EndTxn error: INVALID_TXN_STATE, PRODUCER_FENCED/, sends(/"committed":true/)),
  },
  {
    request: "TxnOffsetCommit with the wrong transactional id",
    kafka: "Accepts it, if the producer has an open transaction",
    walrus: "`INVALID_PRODUCER_ID_MAPPING`",
    reason: "ACLs are checked for that id.",
    matches: like(
      /TxnOffsetCommit error: \w+, INVALID_PRODUCER_ID_MAPPING/,
      sends(/"transactionalId":"(<unused>)?"/),
    ),
  },
  {
    request: "A rejected TxnOffsetCommit, or an empty AddPartitionsToTxn",
    kafka: "May begin a transaction",
    walrus: "Begins none",
    reason: "There is nothing to commit.",
    divergesAt: (summary, { known }) =>
      !known.has("transaction stays open") &&
        /^TxnOffsetCommit newest .*(ILLEGAL_GENERATION|UNKNOWN_MEMBER_ID|METADATA_TOO_LARGE)/.test(
          summary,
        ) || /^AddPartitionsToTxn .*Below":\[\]/.test(summary),
  },
  {
    request: "Produce repeats a batch after InitProducerId has raised the epoch",
    kafka: "`INVALID_PRODUCER_EPOCH`",
    walrus: "May return the offset of the original",
    reason: "Nothing is stored, and the old epoch can't commit.",
    matches: like(
      /Produce error: INVALID_PRODUCER_EPOCH, NONE/,
      after(/^Produce .*<id>[^]*^InitProducerId[^]*^Produce .*<id>.*epoch:-1,.*\n(?![^])/m),
    ),
    // Later reads then verify that nothing was stored.
    keepsState: true,
  },
  {
    request: "Produce repeats a batch after its transaction has ended",
    kafka: "`INVALID_TXN_STATE`",
    walrus: "Returns the offset of the original",
    reason: "Nothing is stored.",
    matches: like(/Produce error: INVALID_TXN_STATE, NONE/, sends(/sequence:-/)),
  },
  {
    request:
      "A transactional batch follows one that was rejected for its epoch or its transaction's state, or was never sent",
    isNoticeable: true,
    kafka: "`OUT_OF_ORDER_SEQUENCE_NUMBER`",
    walrus:
      "Appends it, if it is the next one or the producer's [first](../internals/replication.md#the-first-batch)",
    reason: "A rejected batch has no effect.",
    matches: like(
      /Produce error: OUT_OF_ORDER_SEQUENCE_NUMBER, NONE/,
      either(
        after(/^Produce .*<id>.*epoch:1,[^]*^Produce/m),
        ({ known }) => !known.has("has stored batch"),
      ),
    ),
  },
  {
    request: "DescribeTransactions for a transaction with offsets",
    kafka: "Lists a partition of `__consumer_offsets`",
    walrus: "Lists no such partition",
    reason: "The decision and its offsets are one append.",
    matches: like(/DescribeTransactions topics: .*__consumer_offsets.*, absent/),
  },
  {
    request: "TxnOffsetCommit before KIP-890, without an AddOffsetsToTxn for its group",
    isNoticeable: true,
    kafka: "`INVALID_TXN_STATE`, unless an added group has the same coordinator partition",
    walrus: "The same, with one such partition. Accepts it if the transaction began before a " +
      "coordinator failover",
    reason: "AddOffsetsToTxn isn't stored. After a failover, a delayed request of an aborted " +
      "transaction can join the open one.",
    matches: either(
      like(
        /TxnOffsetCommit error: INVALID_TXN_STATE, (NONE|OFFSET_METADATA_TOO_LARGE)/,
        ({ history, version }) => version === "oldest" && history.includes("AddOffsetsToTxn"),
      ),
      like(
        /TxnOffsetCommit partitions: absent, .*/,
        ({ request, version }) => version === "oldest" && repeatsPartition(request),
      ),
    ),
  },
  {
    request: "An ACL that denies, or names a host",
    isNoticeable: true,
    kafka: "Stores it",
    walrus: "`INVALID_REQUEST`",
    reason: "See [authentication](../guides/authentication.md#differences-from-kafka).",
    matches: like(
      /CreateAcls (error: NONE, INVALID_REQUEST|results: .*)/,
      sends(/"permissionType":[12]|"host":"1|"operation":1,|Type":[12],"pr|resourceType":1/),
    ),
  },
  {
    request: "Two filters in DeleteAcls match the same ACL",
    kafka: "Lists it for both",
    walrus: "Lists it for the first",
    reason: "It bounds the response.",
    matches: like(
      /DeleteAcls (matchingAcls|filterResults): .*/,
      ({ request }) => request.filters.length > 1,
    ),
    keepsState: true,
  },
  {
    request: "A request with two faults, such as a stale member and an unknown topic",
    kafka: "Reports one",
    walrus: "May report the other",
    reason: "The protocol defines no order.",
    // Only Kafka issues a member id before it rejects a malformed subscription.
    divergesAt: (summary, { known, request }) =>
      /^JoinGroup .*MEMBER_ID_REQUIRED/.test(summary) && known.get("has consumer") &&
      textOf(request).includes('"metadata":"0,1,2"'),
    matches: either(
      like(
        /(Txn)?OffsetCommit error: (UNKNOWN_TOPIC_OR_PARTITION, \w+_\w+|\w+_\w+, OFFSET_METADATA_TOO_LARGE)/,
      ),
      like(/JoinGroup error: INVALID_SESSION_TIMEOUT, UNKNOWN_MEMBER_ID/),
      like(
        /JoinGroup error: MEMBER_ID_REQUIRED, INCONSISTENT_GROUP_PROTOCOL/,
        sends(/"metadata":"0,1,2"/),
      ),
      like(/ListOffsets error: UNSUPPORTED_VERSION, \w+_\w+/, sends(/"timestamp":-99/)),
      like(
        /Produce error: UNKNOWN_TOPIC_OR_PARTITION, INVALID_(REQUIRED_ACKS|RECORD)|Produce error: INVALID_RECORD, INVALID_REQUIRED_ACKS/,
      ),
      like(
        /CreateTopics error: (TOPIC_ALREADY_EXISTS|INVALID_\w+), (TOPIC_ALREADY_EXISTS|INVALID_\w+)/,
      ),
      like(
        /.*AlterConfigs error: INVALID_(CONFIG|REQUEST), UNKNOWN_TOPIC_OR_PARTITION/,
        ({ item }) => !item.startsWith("/a"),
      ),
    ),
  },
  {
    request: "A group with an empty id",
    isNoticeable: true,
    kafka: "Can have offsets",
    walrus: "`INVALID_GROUP_ID`",
    reason: "Kafka has deprecated it (KIP-289).",
    matches: like(/FindCoordinator error: NONE, INVALID_GROUP_ID/, sends(/""/)),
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
      /\w+ error: (UNKNOWN_SERVER_ERROR|a closed connection), [A-Z_]+|JoinGroup error: UNKNOWN_SERVER_ERROR, no response|(AlterConfigs|Produce) error: no response, NONE/,
    ),
  },
];

/**
 * Emulates `__consumer_offsets` for lag monitors (docs/internals/groups.md). Each fetch translates
 * the internal offsets topic into Kafka's format and preserves the offsets.
 *
 * Keys and values start with their version, followed by the fields of Kafka's `OffsetCommitKey`,
 * `OffsetCommitValue`, `GroupMetadataKey` and `GroupMetadataValue`. The schemas below define the
 * layout.
 *
 * @module
 */

import { concatBytes, runSync } from "../../../../world/mod.ts";
import {
  decodeOffsetRecord,
  EARLIEST_COMMIT,
  GROUP_STATE,
  type OffsetCommit,
} from "../../../features/groups/offsets/mod.ts";
import type { SavedClassic, SavedConsumers } from "../../../features/groups/mod.ts";
import {
  BatchWriter,
  type KafkaRecords,
  messagesOf,
  type StoredRecords,
} from "../../../records/mod.ts";
import { parsePartitionName } from "../../../metadata/mod.ts";
import { type Encodable, encodeFieldsInSteps, type Fields, WireWriter } from "../codec/mod.ts";
import type { Call } from "./api.ts";

/**
 * Limits of one read. Translation blocks other clients, and offset deltas in a batch must be below
 * 2^31.
 */
export const OFFSETS_READ_MAX = { bytes: 32 * 1024, count: 2 ** 30 } as const;

/** Returns the encoder for one version of a key or value. */
function encoderOf<const F extends Fields>(version: number, fields: F) {
  return (writer: WireWriter, value: Encodable<F>): Uint8Array => {
    writer.clear();
    writer.int16(version);
    runSync(encodeFieldsInSteps(fields, value, writer, { version, isFlexible: false }));
    return concatBytes(writer.parts());
  };
}

const OFFSET_KEY = encoderOf(1, { group: "string", topic: "string", partition: "int32" });
const OFFSET_VALUE = encoderOf(3, {
  offset: "int64",
  leaderEpoch: "int32",
  metadata: "string",
  committedMs: "int64",
});
const GROUP_KEY = encoderOf(2, { group: "string" });
const GROUP_VALUE = encoderOf(3, {
  protocolType: "string",
  generation: "int32",
  protocol: { type: "string", nullable: 0 },
  leader: { type: "string", nullable: 0 },
  savedMs: "int64",
  members: [{
    id: "string",
    instanceId: { type: "string", nullable: 0 },
    clientId: "string",
    clientHost: "string",
    rebalanceTimeoutMs: "int32",
    sessionTimeoutMs: "int32",
    metadata: "bytes",
    assignment: "bytes",
  }],
});

/**
 * Translates the messages from `offset` on. Omits transaction state, and records that the client
 * may not see, which leaves offset gaps.
 */
export function offsetsRecordsOf(
  stored: StoredRecords,
  { call, leaderEpoch, offset }: { call: Call; leaderEpoch: number; offset: number },
): KafkaRecords {
  const messages = [...messagesOf(stored, { offset })];
  const batch = new BatchWriter();
  const writer = new WireWriter();
  for (const message of messages) {
    const entry = decodeOffsetRecord(message);
    const isVisible = entry.kind === "offset" && call.broker.isOffsetVisible(entry);
    const fields = isVisible ? fieldsOf(entry, { writer, timestampMs: message.timestampMs }) : null;
    if (fields !== null) batch.addFields(message, fields);
    // The last record of this read must be hidden from the client, so send a placeholder at its
    // offset: a tombstone with an empty group and topic. A client advances only past records that
    // it receives, and lag monitors wait until they have reached the end offset.
    else if (message === messages.at(-1)) {
      batch.addFields(message, [OFFSET_KEY(writer, { group: "", topic: "", partition: -1 }), null]);
    }
  }
  const records = messages.length === 0
    ? []
    : [batch.finish({ leaderEpoch, crc32c: call.deps.crc32c })];
  return { records, aborted: [], isHidden: false };
}

/**
 * Returns the key and value, or `null` for the state of a KIP-848 group, which this format cannot
 * represent.
 */
function fieldsOf(
  { groupId: group, commitMetadata, offset, partition: { name } }: OffsetCommit,
  { timestampMs, writer }: { timestampMs: number; writer: WireWriter },
): [Uint8Array, Uint8Array | null] | null {
  if (name !== GROUP_STATE.name) {
    const { index: partition, topic } = parsePartitionName(name);
    const commit = commitMetadata ?? { leaderEpoch: -1, metadata: "", committedMs: timestampMs };
    const key = OFFSET_KEY(writer, { group, topic, partition });
    if (offset === null) return [key, null];
    const committed = commitMetadata?.isEarliest ? EARLIEST_COMMIT : offset;
    return [key, OFFSET_VALUE(writer, { offset: committed, ...commit })];
  }
  const key = GROUP_KEY(writer, { group });
  if (commitMetadata === null) return [key, null];
  const state: SavedClassic | SavedConsumers = JSON.parse(commitMetadata.metadata);
  if (state.kind !== "classic") return null;
  return [
    key,
    GROUP_VALUE(writer, {
      ...state,
      protocol: state.protocol || null,
      leader: state.leader || null,
      savedMs: commitMetadata.committedMs,
      members: state.members.map((member) => ({
        ...member,
        metadata: Uint8Array.fromBase64(member.metadata),
        assignment: Uint8Array.fromBase64(member.assignment),
      })),
    }),
  ];
}

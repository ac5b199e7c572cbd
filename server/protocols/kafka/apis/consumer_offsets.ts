/**
 * The messages of `__consumer_offsets`, which monitors of lag read (spec/DECISIONS.md, 36). They are made from the entries of
 * the topic of cursors when a client fetches them, and have the same offsets.
 *
 * Keys and values begin with their version, and have the fields of Kafka's `OffsetCommitKey`, `OffsetCommitValue`,
 * `GroupMetadataKey` and `GroupMetadataValue`. The tables below are their layout.
 *
 * @module
 */

import { concatBytes } from "../../../../world/mod.ts";
import { decodeEntry, GROUP_ITSELF, type Move } from "../../../features/groups/offsets/mod.ts";
import type { SavedClassic, SavedConsumers } from "../../../features/groups/mod.ts";
import {
  BatchWriter,
  type KafkaRecords,
  messagesOf,
  type StoredRecords,
} from "../../../records/mod.ts";
import { parsePartitionName } from "../../../metadata/mod.ts";
import {
  atOnce,
  type Encodable,
  encodeFieldsInSteps,
  type Fields,
  layoutOf,
  WireWriter,
} from "../codec/mod.ts";
import type { Call } from "./api.ts";

/** Limits of one read. Clients wait while it is translated, and the offsets in a batch differ by less than 2^31. */
export const OFFSETS_READ_MAX = { bytes: 32 * 1024, count: 2 ** 30 } as const;

/** Returns the encoder of one version of a key or value. */
function encoderOf<const F extends Fields>(version: number, fields: F) {
  const layout = layoutOf(fields);
  return (writer: WireWriter, value: Encodable<F>): Uint8Array => {
    writer.clear();
    writer.int16(version);
    atOnce(encodeFieldsInSteps<F>(layout, value, writer, { version, isFlexible: false }));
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

/** Translates the entries from an offset on. Those about transactional ids are gaps, as are those that the client may not see. */
export function offsetsRecordsOf(
  stored: StoredRecords,
  { call, leaderEpoch, offset }: { call: Call; leaderEpoch: number; offset: number },
): KafkaRecords {
  const messages = [...messagesOf(stored, { offset })];
  const batch = new BatchWriter();
  const writer = new WireWriter();
  for (const message of messages) {
    const entry = decodeEntry(message);
    const isShown = entry.kind === "move" && call.broker.showsCursor(entry);
    const fields = isShown ? fieldsOf(entry, { writer, timestampMs: message.timestampMs }) : null;
    if (fields !== null) batch.addFields(message, fields);
    // ⛔ No client gets over a gap at the end, and monitors wait until they have read the last offset. So this is the tombstone
    // of a position that nobody has.
    else if (message === messages.at(-1)) {
      batch.addFields(message, [OFFSET_KEY(writer, { group: "", topic: "", partition: -1 }), null]);
    }
  }
  const records = messages.length === 0
    ? []
    : [batch.finish({ leaderEpoch, crc32c: call.parts.crc32c })];
  return { records, aborted: [], isHidden: false };
}

/** The key and the value. `null`: it is the state of a group of KIP-848, which has no such form. */
function fieldsOf(
  { cursor: group, note, offset, partition: { name } }: Move,
  { timestampMs, writer }: { timestampMs: number; writer: WireWriter },
): [Uint8Array, Uint8Array | null] | null {
  if (name !== GROUP_ITSELF.name) {
    const { index: partition, topic } = parsePartitionName(name);
    const said = note ?? { leaderEpoch: -1, metadata: "", committedMs: timestampMs };
    const key = OFFSET_KEY(writer, { group, topic, partition });
    return [key, offset === null ? null : OFFSET_VALUE(writer, { offset, ...said })];
  }
  const key = GROUP_KEY(writer, { group });
  if (note === null) return [key, null];
  const state: SavedClassic | SavedConsumers = JSON.parse(note.metadata);
  if (state.kind !== "classic") return null;
  return [
    key,
    GROUP_VALUE(writer, {
      ...state,
      protocol: state.protocol || null,
      leader: state.leader || null,
      savedMs: note.committedMs,
      members: state.members.map((member) => ({
        ...member,
        metadata: Uint8Array.fromBase64(member.metadata),
        assignment: Uint8Array.fromBase64(member.assignment),
      })),
    }),
  ];
}

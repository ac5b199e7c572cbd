/**
 * Encodes messages between Raft nodes. All numbers are little-endian. u64 fields are at most 2^53
 * − 1.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | format version, 1 |
 * | 1 | type: the message's 1-based index in {@link FIELDS} |
 * | 4 | from |
 * | 4 | to |
 * | 8 | term |
 * | … | the type's {@link FIELDS} |
 *
 * A bool has 1 byte, and a u64 has 8. A byte string has a 4-byte length prefix. For configurations,
 * see membership.ts. Entries are a 4-byte count and then, for each entry: kind (1 byte: 0 command,
 * 1 noop, 2 config), term (8), length (4) and data. The first entry's index is prevIndex + 1.
 *
 * @module
 */

import {
  bool,
  ByteReader,
  ByteWriter,
  type Field,
  list,
  MalformedError,
  oneOf,
  struct,
  u64,
} from "../world/mod.ts";
import type { Entry, EntryKind } from "./entry.ts";
import { MAX_COMMAND_BYTES, MAX_MESSAGE_BYTES, MAX_SNAPSHOT_BYTES, MAX_TERM } from "./limits.ts";
import { CONFIGURATION, decodeConfiguration } from "./membership.ts";
import type { AppendRequest, Message, SnapshotChunk } from "./messages.ts";

const FORMAT = 1;

/** On the wire and on disk, a kind is encoded as its index in this list. */
export const ENTRY_KINDS: readonly EntryKind[] = ["command", "noop", "config"];

/**
 * Bytes that are decoded as a view. This is safe because `decodeMessage` copies the complete
 * message.
 */
const VIEW: Field<Uint8Array> = {
  write: (out, value) => out.bytes(value),
  read: (from) => from.bytes(),
};
/** `decodeMessage` adds the index. */
const ENTRY = struct<Omit<Entry, "index">>({ kind: oneOf(ENTRY_KINDS), term: u64, data: VIEW });

type FieldsOf<M extends Message> = Omit<M, "type" | "from" | "to" | "term">;

/** The fields that follow the header, for each message type. */
const FIELDS: { readonly [T in Message["type"]]: Field<FieldsOf<Extract<Message, { type: T }>>> } =
  {
    VoteRequest: struct({ preVote: bool, transfer: bool, lastIndex: u64, lastTerm: u64 }),
    VoteReply: struct({ preVote: bool, granted: bool }),
    AppendRequest: struct({
      prevIndex: u64,
      prevTerm: u64,
      committed: u64,
      // Unchecked cast: indexes are not sent. `checkedEntries()` adds them.
      entries: list(ENTRY) as unknown as Field<readonly Entry[]>,
    }),
    AppendReply: struct({ rejected: bool, index: u64, hintIndex: u64, hintTerm: u64 }),
    Heartbeat: struct({ committed: u64, round: u64 }),
    HeartbeatReply: struct({ round: u64 }),
    SnapshotChunk: struct({
      index: u64,
      indexTerm: u64,
      totalBytes: u64,
      offset: u64,
      config: CONFIGURATION,
      data: VIEW,
    }),
    SnapshotReply: struct({ index: u64, nextOffset: u64 }),
    TimeoutNow: struct({}),
    ReadRequest: struct({ requestId: u64 }),
    ReadReply: struct({ requestId: u64, index: u64 }),
  };
const TYPES = Object.keys(FIELDS) as Message["type"][];

/** Replies that are valid only if the sender's disk has not lost any vote, entry or term. */
const DURABILITY_CLAIMS: readonly (Message["type"] | undefined)[] = [
  "VoteReply",
  "AppendReply",
  "HeartbeatReply",
  "SnapshotReply",
];

/**
 * Whether the message claims that something is durable on the sender's disk. Reads only one byte.
 */
export function isDurabilityClaim(message: Uint8Array): boolean {
  return DURABILITY_CLAIMS.includes(TYPES[message[1]! - 1]);
}

/** Encodes a message in a new buffer. */
export function encodeMessage(message: Message): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(FORMAT).u8(TYPES.indexOf(message.type) + 1);
  writer.u32(message.from).u32(message.to).u64(message.term);
  // Unchecked cast: TypeScript cannot correlate a tag with its fields.
  FIELDS[message.type].write(writer, message as never);
  return writer.view;
}

/**
 * Decodes a message. The result does not share memory with `bytes`.
 *
 * @throws {MalformedError} if `encodeMessage` could not have produced the bytes.
 */
export function decodeMessage(bytes: Uint8Array): Message {
  if (bytes.length > MAX_MESSAGE_BYTES) {
    throw new MalformedError(
      `message size ${bytes.length} exceeds the limit of ${MAX_MESSAGE_BYTES} bytes`,
    );
  }
  const type = TYPES[bytes[1]! - 1];
  const hasData = type === "AppendRequest" || type === "SnapshotChunk";
  // Copy the data, because the network may reuse its buffer. One copy per message is ten times
  // faster than one per entry.
  const reader = new ByteReader(hasData ? bytes.slice() : bytes);
  const format = reader.u8();
  if (format !== FORMAT) {
    throw new MalformedError(`unsupported message format ${format}: expected ${FORMAT}`);
  }
  if (reader.u8() === 0 || type === undefined) {
    throw new MalformedError(`unknown message type ${bytes[1]}`);
  }
  const envelope = { from: reader.u32(), to: reader.u32(), term: reader.u64() };
  if (envelope.term > MAX_TERM) throw new MalformedError(`invalid term ${envelope.term}`);
  if (envelope.from === 0 || envelope.to === 0) throw new MalformedError("invalid node id 0");
  const message = { type, ...envelope, ...FIELDS[type].read(reader) } as Message;
  reader.end();
  if (message.type === "SnapshotChunk") checkSnapshotChunk(message);
  if (message.type !== "AppendRequest") return message;
  return { ...message, entries: checkedEntries(message) };
}

function checkSnapshotChunk(chunk: SnapshotChunk): void {
  const { data, index, indexTerm, offset, term, totalBytes } = chunk;
  if (totalBytes > MAX_SNAPSHOT_BYTES || offset + data.length > totalBytes) {
    throw new MalformedError(`invalid chunk at offset ${offset} of a ${totalBytes}-byte snapshot`);
  }
  if (index === 0 || indexTerm === 0 || indexTerm > term) {
    throw new MalformedError(`invalid snapshot at index ${index}, term ${indexTerm}`);
  }
}

/**
 * Assigns the entries' indexes and validates their terms. Terms never decrease in a log (thesis
 * §3.5), and never exceed the leader's term.
 */
function checkedEntries({ entries, prevIndex, prevTerm, term }: AppendRequest): Entry[] {
  return entries.map((entry, i) => {
    const minTerm = entries[i - 1]?.term ?? prevTerm;
    if (entry.term < minTerm || entry.term > term) {
      throw new MalformedError(`invalid entry term ${entry.term}: expected ${minTerm} to ${term}`);
    }
    if (entry.data.length > MAX_COMMAND_BYTES) {
      throw new MalformedError(
        `entry size ${entry.data.length} exceeds the limit of ${MAX_COMMAND_BYTES} bytes`,
      );
    }
    if (entry.kind === "config" && decodeConfiguration(entry.data).voters.length === 0) {
      throw new MalformedError("configuration has no voters");
    }
    return { ...entry, index: prevIndex + 1 + i };
  });
}

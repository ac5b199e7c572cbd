/**
 * Encodes the payload: the files that are appended to the launcher in the executable.
 * `launcher/payload.h` documents the layout.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { constants, zstdCompressSync } from "node:zlib";
import { asBigU64, assert, asU32, concatBytes } from "../world/mod.ts";

const MAGIC = "WALRUSX1";
const NAME_BYTES = 48;
const MEMBER_BYTES = 64;
const TRAILER_BYTES = 96;
const FOLDER_NAME_AT = 32;
const FOLDER_NAME_BYTES = 64;
/** Must match MEMBERS_MAX in `launcher/payload.h`. */
const MEMBERS_MAX = 256;
const HASH_CHARACTERS = 16;
/** Higher levels take minutes longer, and save only 10%. */
const ZSTD_LEVEL = 3;

const CODECS = { stored: 0, zstd: 1 } as const;
/** Compression codec of the payload. */
export type Codec = keyof typeof CODECS;

/** A file in the payload. */
export interface Member {
  name: string;
  bytes: Uint8Array;
  mode: number;
}

/** Returns the payload for a launcher that is `launcherLength` bytes long. */
export function encodePayload(
  members: readonly Member[],
  options: { codec: Codec; launcherLength: number; version: string },
): Uint8Array {
  const { codec, launcherLength, version } = options;
  assert(
    members.length > 0 && members.length <= MEMBERS_MAX,
    `a payload must have 1 to ${MEMBERS_MAX} members`,
  );
  const table = encodeTable(members);
  const bytes = concatBytes(members.map((member) => member.bytes));
  const stream = codec === "zstd" ? compress(bytes) : bytes;

  const trailer = new Uint8Array(TRAILER_BYTES);
  const view = new DataView(trailer.buffer);
  const hash = createHash("sha256").update(table).update(bytes).digest("hex");
  putText(trailer, { at: 0, text: MAGIC, capacity: MAGIC.length });
  view.setBigUint64(8, asBigU64(BigInt(launcherLength)), true);
  view.setBigUint64(16, asBigU64(BigInt(stream.length)), true);
  view.setUint32(24, asU32(CODECS[codec]), true);
  view.setUint32(28, asU32(members.length), true);
  const folder = `${version}-${hash.slice(0, HASH_CHARACTERS)}`;
  putText(trailer, { at: FOLDER_NAME_AT, text: folder, capacity: FOLDER_NAME_BYTES - 1 });
  return concatBytes([stream, table, trailer]);
}

function encodeTable(members: readonly Member[]): Uint8Array {
  const table = new Uint8Array(members.length * MEMBER_BYTES);
  const view = new DataView(table.buffer);
  members.forEach(({ name, bytes, mode }, i) => {
    const at = i * MEMBER_BYTES;
    assert(bytes.length > 0, "the launcher does not support empty members");
    putText(table, { at, text: name, capacity: NAME_BYTES - 1 });
    view.setBigUint64(at + NAME_BYTES, asBigU64(BigInt(bytes.length)), true);
    view.setUint32(at + NAME_BYTES + 8, asU32(mode), true);
  });
  return table;
}

function compress(bytes: Uint8Array): Uint8Array {
  return zstdCompressSync(bytes, {
    params: {
      [constants.ZSTD_c_compressionLevel]: ZSTD_LEVEL,
      [constants.ZSTD_c_checksumFlag]: 1,
    },
  });
}

function putText(
  target: Uint8Array,
  options: { at: number; text: string; capacity: number },
): void {
  const bytes = new TextEncoder().encode(options.text);
  assert(bytes.length <= options.capacity, `"${options.text}" exceeds the size of its field`);
  target.set(bytes, options.at);
}

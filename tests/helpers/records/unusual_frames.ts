/**
 * Writes LZ4 and gzip frames that no usual producer writes. They use each option of their format,
 * and many break one of its rules.
 *
 * @module
 */

import { crc32, deflateRawSync, deflateSync } from "node:zlib";
import { xxHash32 } from "../../../server/records/lz4_frame.ts";
import { concatBytes, type Random } from "../../../world/mod.ts";

/** Returns a frame of `content`, which may be invalid. */
export function unusualFrame(
  codec: "gzip" | "lz4",
  content: Uint8Array,
  random: Random,
): Uint8Array {
  const write = codec === "gzip" ? gzipMember : lz4Frame;
  const parts = random.below(6) === 0 ? split(content, random) : [content];
  let frame = concatBytes(parts.map((part) => write(part, random)));
  while (random.below(3) === 0) frame = damaged(frame, random);
  // The length in the last bytes of a gzip frame is checked first, and would hide other faults.
  if (random.below(10) > 0) return frame;
  return concatBytes([frame, new Uint8Array(random.below(2)), u32(content.length)]);
}

function damaged(frame: Uint8Array, random: Random): Uint8Array {
  const near = random.below(Math.min(frame.length, 24) + 1);
  const at = [near, frame.length - near, random.below(frame.length + 1)][random.below(3)]!;
  const removed = [0, 1, 1, 4, 8, frame.length][random.below(6)]!;
  const inserted = [
    Uint8Array.of((frame[at] ?? 0) ^ 1 << random.below(8)),
    Uint8Array.of(random.below(256)),
    new Uint8Array(random.below(9)),
    frame.subarray(at, at + 8),
  ][random.below(4)]!;
  return concatBytes([frame.subarray(0, at), inserted, frame.subarray(at + removed)]);
}

/** Returns two parts, of which one is often empty. */
function split(content: Uint8Array, random: Random): Uint8Array[] {
  const at = [0, content.length, random.below(content.length + 1)][random.below(3)]!;
  return [content.subarray(0, at), content.subarray(at)];
}

/** RFC 1952, or rarely the zlib format, which some decoders detect. */
function gzipMember(content: Uint8Array, random: Random): Uint8Array {
  if (random.below(30) === 0) return deflateSync(content);
  const flags = [0, random.below(32), random.below(32), random.below(256)][random.below(4)]!;
  const text = () => new Uint8Array([0, 3, 600][random.below(3)]!).fill(97);
  const extra = text();
  const header = concatBytes([
    Uint8Array.of(0x1f, 0x8b, 8, flags),
    u32(random.nextU32()),
    Uint8Array.of(random.below(256), random.below(256)),
    ...flags & 4 ? [u32(extra.length).subarray(0, 2), extra] : [],
    ...[8, 16].flatMap((flag) => flags & flag ? [text(), Uint8Array.of(0)] : []),
  ]);
  return concatBytes([
    header,
    u32(crc32(header)).subarray(0, flags & 2),
    deflateRawSync(content, { level: random.below(10) }),
    u32(crc32(content)),
    u32(content.length),
  ]);
}

function lz4Frame(content: Uint8Array, random: Random): Uint8Array {
  const rareBit = () => random.below(20) === 0 ? 1 << random.below(8) : 0;
  const flags = (0x60 | random.below(2) * (random.below(8) << 2)) ^ rareBit();
  const descriptor = concatBytes([
    Uint8Array.of(flags, 0x40 + 0x10 * random.below(2) * random.below(4) ^ rareBit()),
    ...flags & 8 ? [u32(random.below(10) === 0 ? 0 : content.length), u32(0)] : [],
    ...flags & 1 ? [u32(random.below(2))] : [],
  ]);
  const full = [content.subarray(0, 2 ** 16), content.subarray(2 ** 16)];
  const parts = random.below(3) === 0
    ? split(content, random)
    : full.filter(({ length }) => length);
  const blocks = parts.flatMap((part) => {
    const isPlain = random.below(5) === 0;
    const block = isPlain ? part : lz4Block(part, random);
    const length = u32(block.length + (isPlain ? 2 ** 31 : 0));
    return [length, block, ...flags & 16 ? [u32(xxHash32(block))] : []];
  });
  return concatBytes([
    u32(0x184d2204),
    descriptor,
    Uint8Array.of(xxHash32(descriptor) >>> 8),
    ...blocks,
    u32(0),
    ...flags & 4 ? [u32(xxHash32(content))] : [],
  ]);
}

/** Finds matches at short distances. The block may end with too few literals, or a late match. */
function lz4Block(content: Uint8Array, random: Random): Uint8Array {
  const parts: Uint8Array[] = [];
  const restOf = (length: number) =>
    length < 15 ? [] : [...Array(Math.floor((length - 15) / 255)).fill(255), (length - 15) % 255];
  const addLiterals = (literals: Uint8Array, matchCode: number) => {
    const token = Math.min(literals.length, 15) << 4 | Math.min(matchCode, 15);
    parts.push(Uint8Array.of(token, ...restOf(literals.length)), literals);
  };
  const end = content.length - random.below(12);
  let from = 0;
  for (let at = 1; at < end; at++) {
    const distance = 1 + random.below(Math.min(at, 8));
    const lengthMax = Math.min(end - at, [4, 20, 600][random.below(3)]!);
    let length = 0;
    while (length < lengthMax && content[at + length] === content[at + length - distance]) length++;
    if (length < 4) continue;
    addLiterals(content.subarray(from, at), length - 4);
    parts.push(Uint8Array.of(distance, 0, ...restOf(length - 4)));
    from = at + length;
    at = from - 1;
  }
  // The last token's match length means nothing.
  addLiterals(content.subarray(from), random.below(4) === 0 ? random.below(16) : 0);
  return concatBytes(parts);
}

function u32(value: number): Uint8Array {
  return new Uint8Array(Uint32Array.of(value).buffer);
}

/**
 * Finds the zstd frames of a batch (RFC 8878). The runtime decodes only the first frame of its
 * input, and reports no error if that one is cut off.
 *
 * @module
 */

const MAGIC = 0xfd2fb528;
/** The magic number of a skippable frame, without its last four bits. */
const SKIPPABLE_MAGIC = 0x184d2a5;
const BLOCK_BYTES_MAX = 128 * 1024;
const BLOCK_HEADER_BYTES = 3;
const DICTIONARY_BYTES = [0, 1, 2, 4] as const;
const CONTENT_SIZE_BYTES = [0, 2, 4, 8] as const;
const CHECKSUM_BYTES = 4;
/** The block types RLE and compressed. Type 0 is raw. */
const REPEATED = 1;
const COMPRESSED = 2;
/** Maximum number of frames. Clients write one, and each needs a decoder of its own. */
const FRAMES_MAX = 64;

/** A frame with content. */
export interface ZstdFrame {
  readonly bytes: Uint8Array;
  /** Its declared size, or else the sum of its blocks. A compressed one counts as maximum size. */
  readonly bytesMax: number;
  /** False for the rest of the input, if that is no complete frame. */
  readonly isWhole: boolean;
}

/** Returns the frames, without the skippable ones. */
export function zstdFramesOf(compressed: Uint8Array): ZstdFrame[] {
  const frames: ZstdFrame[] = [];
  for (let rest = compressed; rest.length > 0;) {
    const view = new DataView(rest.buffer, rest.byteOffset, rest.length);
    const magic = rest.length < 8 ? 0 : view.getUint32(0, true);
    const isSkippable = magic >>> 4 === SKIPPABLE_MAGIC;
    const { bytesMax, end } = magic === MAGIC && frames.length < FRAMES_MAX
      ? measureFrame(rest)
      : { bytesMax: 0, end: isSkippable ? 8 + view.getUint32(4, true) : Infinity };
    const isWhole = end <= rest.length;
    if (!isSkippable || !isWhole) frames.push({ bytes: rest.subarray(0, end), bytesMax, isWhole });
    rest = rest.subarray(end);
  }
  return frames;
}

function measureFrame(frame: Uint8Array): { bytesMax: number; end: number } {
  const numberAt = (at: number, length: number) =>
    frame.subarray(at, at + length).reduceRight((sum, byte) => 256 * sum + byte, 0);
  const descriptor = frame[4]!;
  const isSingle = (descriptor & 0x20) !== 0;
  const sizeAt = 5 + Number(!isSingle) + DICTIONARY_BYTES[descriptor & 3]!;
  const sizeBytes = CONTENT_SIZE_BYTES[descriptor >>> 6] || Number(isSingle);
  const declared = sizeBytes > 0 ? numberAt(sizeAt, sizeBytes) + (sizeBytes === 2 ? 256 : 0) : null;
  for (let at = sizeAt + sizeBytes, blockBytes = 0;;) {
    if (at + BLOCK_HEADER_BYTES > frame.length) {
      return { bytesMax: declared ?? blockBytes, end: Infinity };
    }
    const word = frame[at]! | frame[at + 1]! << 8 | frame[at + 2]! << 16;
    const kind = word >>> 1 & 3;
    const length = word >>> 3;
    blockBytes += kind === COMPRESSED ? BLOCK_BYTES_MAX : length;
    at += BLOCK_HEADER_BYTES + (kind === REPEATED ? 1 : length);
    if ((word & 1) === 0) continue;
    return { bytesMax: declared ?? blockBytes, end: at + (descriptor & 4 ? CHECKSUM_BYTES : 0) };
  }
}
